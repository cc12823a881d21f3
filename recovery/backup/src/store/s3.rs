//! Objects in a bucket of any S3: four calls, signed by `rusty-s3`.

use std::error::Error as _;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use http_body_util::{BodyExt, Full, Limited};
use hyper::{Request, StatusCode};
use hyper_rustls::{HttpsConnector, HttpsConnectorBuilder};
use hyper_util::client::legacy::Client;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioExecutor;
use md5::{Digest, Md5};
use onefold_admin::S3Target;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use rusty_s3::{Bucket, Method, UrlStyle};
use serde::Deserialize;

use super::{Listed, OBJECT_BYTES_MAX, Store};
use crate::Error;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(10);
/// A pack at 100 KiB/s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(240);
const SIGNATURE_SECONDS: u64 = 900;
/// Pauses begin at this and double: 12 seconds in all.
const FIRST_PAUSE: Duration = Duration::from_millis(200);
const ATTEMPTS_MAX: u32 = 7;
/// Of what a server says of a failure.
const MESSAGE_CHARS_MAX: usize = 300;

pub(super) struct S3 {
    target: S3Target,
    bucket: Bucket,
    client: Client<HttpsConnector<HttpConnector>, Full<Bytes>>,
}

/// Query and headers are sorted by name, as the signature wants them.
struct Call<'a> {
    method: Method,
    key: &'a str,
    query: &'a [(&'a str, &'a str)],
    headers: &'a [(&'a str, &'a str)],
    body: Bytes,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Refusal {
    code: String,
    message: String,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Page {
    #[serde(default)]
    contents: Vec<Object>,
    is_truncated: bool,
    next_continuation_token: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Object {
    key: String,
    size: u64,
    last_modified: String,
}

impl S3 {
    pub(super) fn new(target: &S3Target) -> Result<Self, Error> {
        let (endpoint, style) = match &target.endpoint {
            Some(endpoint) => (endpoint.clone(), UrlStyle::Path),
            None => (
                format!("https://s3.{}.amazonaws.com", target.region),
                // AWS's certificates do not cover a name with dots.
                if target.bucket.contains('.') { UrlStyle::Path } else { UrlStyle::VirtualHost },
            ),
        };
        let bucket = endpoint.parse().ok().and_then(|url| {
            Bucket::new(url, style, target.bucket.clone(), target.region.clone()).ok()
        });
        let bucket = bucket.ok_or_else(|| {
            Error::Target("the S3 endpoint is no URL; write it like https://HOST:PORT".into())
        })?;
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        let connector = HttpsConnectorBuilder::new()
            .with_tls_config(tls(target, bucket.base_url().scheme() == "https")?)
            .https_or_http()
            .enable_http1()
            .wrap_connector(tcp);
        let client = Client::builder(TokioExecutor::new()).build(connector);
        Ok(Self { target: target.clone(), bucket, client })
    }

    /// The body of a good answer. Every call here can be repeated.
    async fn call(&self, call: Call<'_>) -> io::Result<Bytes> {
        let mut attempt = 0;
        loop {
            let answer = tokio::time::timeout(REQUEST_TIMEOUT, self.send(&call)).await;
            let (error, may_pass) = match answer.unwrap_or_else(|late| Err(late.into())) {
                Ok((status, body)) if status.is_success() => return Ok(body),
                Ok((StatusCode::RANGE_NOT_SATISFIABLE, _)) => return Ok(Bytes::new()),
                Ok((status, body)) => refusal(status, &body),
                Err(error) => (error, true),
            };
            attempt += 1;
            if !may_pass || attempt == ATTEMPTS_MAX {
                return Err(error);
            }
            tracing::debug!(%error, attempt, "a call of the target of backups is repeated");
            tokio::time::sleep(FIRST_PAUSE * (1 << (attempt - 1))).await;
        }
    }

    async fn send(&self, call: &Call<'_>) -> io::Result<(StatusCode, Bytes)> {
        let url = rusty_s3::signing::sign(
            &jiff::Timestamp::now(),
            call.method,
            self.bucket.object_url(call.key),
            &self.target.access_key,
            &self.target.secret_key.0,
            self.target.session_token.as_ref().map(|token| token.0.as_str()),
            &self.target.region,
            SIGNATURE_SECONDS,
            call.query.iter().copied(),
            call.headers.iter().copied(),
        );
        let mut request = Request::builder().method(call.method.to_str()).uri(url.as_str());
        for (name, value) in call.headers {
            request = request.header(*name, *value);
        }
        if matches!(call.method, Method::Put) {
            // S3 wants it also for an empty body, where hyper leaves it out.
            request = request.header("content-length", call.body.len());
        }
        let request = request.body(Full::new(call.body.clone())).map_err(io::Error::other)?;
        let answer = self.client.request(request).await.map_err(|error| {
            // The URL holds a signature, and so stays out of this.
            let cause = std::iter::successors(error.source(), |cause| (*cause).source()).last();
            let cause = cause.map_or_else(|| error.to_string(), ToString::to_string);
            let origin = url.origin().ascii_serialization();
            io::Error::other(format!("{origin}: {cause}; check the endpoint and its certificate"))
        })?;
        let status = answer.status();
        let body = Limited::new(answer.into_body(), OBJECT_BYTES_MAX).collect().await;
        Ok((status, body.map_err(io::Error::other)?.to_bytes()))
    }

    async fn object(
        &self,
        method: Method,
        name: &str,
        headers: &[(&str, &str)],
        body: Bytes,
    ) -> io::Result<Bytes> {
        let key = format!("{}{name}", self.target.prefix);
        self.call(Call { method, key: &key, query: &[], headers, body }).await
    }
}

fn tls(target: &S3Target, is_used: bool) -> Result<ClientConfig, Error> {
    let mut roots = RootCertStore::empty();
    if is_used {
        roots.add_parsable_certificates(match &target.authorities {
            Some(pem) => CertificateDer::pem_slice_iter(pem.as_bytes()).flatten().collect(),
            None => rustls_native_certs::load_native_certs().certs,
        });
        if roots.is_empty() {
            let reason = "no authority for https is known; name a file of PEM with --ca-bundle";
            return Err(Error::Target(reason.into()));
        }
    }
    #[expect(deprecated, reason = "the provider of every other connection")]
    let provider = Arc::new(rustls::crypto::ring::default_provider());
    Ok(ClientConfig::builder_with_provider(provider)
        .with_safe_default_protocol_versions()
        .expect("the provider has cipher suites for each version")
        .with_root_certificates(roots)
        .with_no_client_auth())
}

/// What a server's refusal means, and whether it may pass.
fn refusal(status: StatusCode, body: &[u8]) -> (io::Error, bool) {
    let Refusal { code, message } = quick_xml::de::from_reader(body).unwrap_or_default();
    let (kind, advice) = match (status.as_u16(), code.as_str()) {
        (_, "NoSuchKey") => (ErrorKind::NotFound, ""),
        (_, "NoSuchBucket") => (ErrorKind::Other, "; create the bucket first"),
        (412, _) => (ErrorKind::AlreadyExists, ""),
        (501, _) => (ErrorKind::Unsupported, ""),
        (507, _) => (ErrorKind::StorageFull, ""),
        (_, code) if code.contains("Quota") => (ErrorKind::StorageFull, ""),
        (401 | 403, _) => (ErrorKind::Other, "; check the access key, its rights and the clock"),
        (301 | 307, _) | (_, "AuthorizationQueryParametersError") => {
            (ErrorKind::Other, "; check the region")
        }
        _ => (ErrorKind::Other, ""),
    };
    let may_pass = kind == ErrorKind::Other
        && (status.is_server_error()
            || matches!(status.as_u16(), 408 | 409 | 429)
            || ["RequestTimeout", "BadDigest"].contains(&code.as_str()));
    let said: String = format!("{code} {message}").chars().take(MESSAGE_CHARS_MAX).collect();
    let said = said.trim().replace(char::is_control, " ");
    (io::Error::new(kind, format!("S3 answers {} {said}{advice}", status.as_u16())), may_pass)
}

/// The payload is not signed; with this the server sees damage on the way.
fn md5(content: &[u8]) -> String {
    STANDARD.encode(Md5::digest(content))
}

#[async_trait]
impl Store for S3 {
    async fn put(&self, name: &str, content: Bytes) -> io::Result<()> {
        let md5 = md5(&content);
        self.object(Method::Put, name, &[("content-md5", &md5)], content).await.map(drop)
    }

    async fn put_new(&self, name: &str, content: Bytes) -> io::Result<()> {
        let md5 = md5(&content);
        let headers = [("content-md5", md5.as_str()), ("if-none-match", "*")];
        match self.object(Method::Put, name, &headers, content.clone()).await {
            Err(error) if error.kind() == ErrorKind::AlreadyExists => Ok(()),
            Err(error) if error.kind() == ErrorKind::Unsupported => self.put(name, content).await,
            written => written.map(drop),
        }
    }

    async fn get(&self, name: &str, range: Option<Range<u64>>) -> io::Result<Bytes> {
        let range = range.map(|range| format!("bytes={}-{}", range.start, range.end - 1));
        let header = range.as_deref().map(|range| ("range", range));
        self.object(Method::Get, name, header.as_slice(), Bytes::new()).await
    }

    async fn list(&self, folder: &str) -> io::Result<Vec<Listed>> {
        let prefix = format!("{}{folder}/", self.target.prefix);
        let no_listing = |reason: String| io::Error::other(format!("S3's listing {reason}"));
        let (mut listed, mut token) = (Vec::new(), None::<String>);
        loop {
            let from = token.as_deref().map(|token| ("continuation-token", token));
            let query: Vec<_> =
                from.into_iter().chain([("list-type", "2"), ("prefix", &prefix)]).collect();
            let body = Bytes::new();
            let call = Call { method: Method::Get, key: "", query: &query, headers: &[], body };
            let page: Page = quick_xml::de::from_reader(&self.call(call).await?[..])
                .map_err(|error| no_listing(format!("cannot be read: {error}")))?;
            for object in page.contents {
                let Some(name) = object.key.strip_prefix(&prefix) else { continue };
                let written: jiff::Timestamp =
                    object.last_modified.parse().map_err(|_| no_listing("lacks a time".into()))?;
                let written_ms = written.as_millisecond();
                listed.push(Listed { name: name.to_owned(), bytes: object.size, written_ms });
            }
            if !page.is_truncated {
                return Ok(listed);
            }
            if page.next_continuation_token.is_none() || page.next_continuation_token == token {
                return Err(no_listing("does not go on".into()));
            }
            token = page.next_continuation_token;
        }
    }

    async fn delete(&self, name: &str) -> io::Result<()> {
        match self.object(Method::Delete, name, &[], Bytes::new()).await {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.map(drop),
        }
    }
}
