//! Requests to one bucket: addressed, signed, redirected and retried. Each must be harmless to repeat.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt;
use hyper::{HeaderMap, Method};
use object_store::aws::{AwsAuthorizer, AwsCredentialProvider};
use object_store::client::HttpClient;
use onefold_admin::S3Target;
use parking_lot::Mutex;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::Url;
use serde::Deserialize;
use tokio::time::timeout;

use crate::error::{one_line, retry_after};
use crate::settings::{BUCKET_PLACEHOLDER, is_plain};
use crate::{Backoff, Error, Response, Role, Variables, credentials, http};

/// How long a store may send nothing.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// A backup's pack at 100 KiB/s.
const UPLOAD_TIMEOUT: Duration = Duration::from_secs(240);
const REDIRECTS_MAX: u32 = 5;
const PROBE_BYTES_MAX: usize = 1 << 20;
const REFUSAL_BYTES_MAX: usize = 64 << 10;

/// What Signature Version 4 encodes.
const IN_QUERY: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const IN_PATH: &AsciiSet = &IN_QUERY.remove(b'/');

/// A request; by default a GET of the bucket.
#[derive(Default)]
pub struct Request<'a> {
    /// Of HTTP.
    pub method: Method,
    /// The whole key.
    pub key: &'a str,
    /// Not encoded.
    pub query: Vec<(&'static str, String)>,
    /// Names are in lower case.
    pub headers: Vec<(&'a str, String)>,
    /// It is not signed: send a `content-md5` with it.
    pub body: Bytes,
}

/// A client of one bucket.
pub struct Client {
    target: S3Target,
    http: HttpClient,
    credentials: AwsCredentialProvider,
    had_credentials: AtomicBool,
    /// The one that the store has named last.
    region: Mutex<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Refusal {
    code: String,
    message: String,
    region: Option<String>,
}

pub(crate) fn has_dot_segment(key: &str) -> bool {
    key.split('/').any(|name| name == "." || name == "..")
}

pub(crate) fn url(target: &S3Target, region: &str, request: &Request<'_>) -> Result<Url, Error> {
    if has_dot_segment(request.key) {
        return Err(Error::DotSegment);
    }
    let bucket = &target.bucket;
    let aws = if region.starts_with("cn-") { "amazonaws.com.cn" } else { "amazonaws.com" };
    let endpoint = target.endpoint.as_deref().and_then(|it| it.split(['?', '#']).next());
    let base = match endpoint.map(|it| it.trim().trim_end_matches('/')) {
        Some(it) if it.contains(BUCKET_PLACEHOLDER) => it.replace(BUCKET_PLACEHOLDER, bucket),
        Some(it) => format!("{it}/{bucket}"),
        // AWS's certificates do not cover a name with dots, and old buckets have names that no host can have.
        None if bucket.contains(|c| matches!(c, '.' | '_' | 'A'..='Z')) => {
            format!("https://s3.{region}.{aws}/{bucket}")
        }
        None => format!("https://{bucket}.s3.{region}.{aws}"),
    };
    let mut url = format!("{base}/{}", utf8_percent_encode(request.key, IN_PATH));
    for (at, (name, value)) in request.query.iter().enumerate() {
        let separator = if at == 0 { '?' } else { '&' };
        url += &format!("{separator}{name}={}", utf8_percent_encode(value, IN_QUERY));
    }
    let usable = |mut url: Url| {
        // They would become a second `Authorization` header.
        url.set_username("").and(url.set_password(None)).ok()?;
        matches!(url.scheme(), "http" | "https").then_some(url)
    };
    Url::parse(&url).ok().and_then(usable).ok_or_else(|| {
        Error::Setup("the S3 endpoint is not a URL; write it like https://HOST:PORT".into())
    })
}

impl Client {
    /// Sends nothing yet. A target without an access key uses `role`, or else the role of this process.
    ///
    /// # Errors
    /// When the endpoint or a proxy is malformed, or there are no authorities or credentials.
    pub fn new(
        target: &S3Target,
        role: Option<Role>,
        variable: Variables<'_>,
    ) -> Result<Self, Error> {
        let is_https = url(target, &target.region, &Request::default())?.scheme() == "https";
        let http = http::connect(target, is_https, variable)?;
        let credentials = credentials::provider(target, role, &http, variable)?;
        Ok(Self {
            target: target.clone(),
            http,
            credentials,
            had_credentials: false.into(),
            region: target.region.clone().into(),
        })
    }

    /// The bucket and the prefix.
    pub fn target(&self) -> &S3Target {
        &self.target
    }

    /// A successful answer, whose body is still to be [read](next_bytes).
    ///
    /// # Errors
    /// That of the last attempt.
    pub async fn send(&self, request: &Request<'_>) -> Result<Response, Error> {
        let mut backoff = Backoff::default();
        loop {
            match Box::pin(self.follow_redirects(request)).await {
                Ok(response) => return Ok(response),
                Err(error) => backoff.wait(error).await?,
            }
        }
    }

    /// A successful answer with its body.
    ///
    /// # Errors
    /// That of the last attempt, or when the body is longer than `bytes_max`.
    pub async fn fetch(
        &self,
        request: &Request<'_>,
        bytes_max: usize,
    ) -> Result<(HeaderMap, Bytes), Error> {
        let mut backoff = Backoff::default();
        loop {
            let mut response = self.send(request).await?;
            match collect(&mut response, bytes_max).await {
                Ok(body) => return Ok((response.into_parts().0.headers, body)),
                Err(error) => backoff.wait(error).await?,
            }
        }
    }

    /// Finds out whether the bucket is there and the credentials work.
    ///
    /// # Errors
    /// That of the last attempt.
    pub async fn probe(&self) -> Result<(), Error> {
        let prefix = self.target.prefix.clone();
        let query = vec![("list-type", "2".into()), ("max-keys", "1".into()), ("prefix", prefix)];
        self.fetch(&Request { query, ..Request::default() }, PROBE_BYTES_MAX).await.map(drop)
    }

    async fn follow_redirects(&self, request: &Request<'_>) -> Result<Response, Error> {
        let (mut location, mut redirects) = (None, 0);
        loop {
            let region = self.region.lock().clone();
            let url = location.clone().map_or_else(|| url(&self.target, &region, request), Ok)?;
            let mut response = self.send_once(request, &url, &region).await?;
            if response.status().is_success() {
                return Ok(response);
            }
            let body = collect(&mut response, REFUSAL_BYTES_MAX).await.unwrap_or_default();
            let Refusal { code, message, region: named } =
                quick_xml::de::from_reader(&body[..]).unwrap_or_default();
            let (status, headers) = (response.status().as_u16(), response.headers());
            let header = |name| headers.get(name)?.to_str().ok();
            let is_redirect = matches!(status, 301 | 302 | 307 | 308);
            let named = header("x-amz-bucket-region")
                .map(str::to_owned)
                .or(named)
                .filter(|it| (is_redirect || status == 400) && *it != region && is_plain(it));
            let next = header("location")
                .and_then(|it| url.join(it).ok())
                .filter(|it| is_redirect && ["https", url.scheme()].contains(&it.scheme()));
            if named.is_none() && next.is_none() || redirects == REDIRECTS_MAX {
                return Err(Error::Refused {
                    status,
                    code,
                    message,
                    retry_after: retry_after(headers),
                });
            }
            if let Some(named) = named {
                *self.region.lock() = named;
            }
            (location, redirects) = (next.or(location), redirects + 1);
        }
    }

    async fn send_once(
        &self,
        request: &Request<'_>,
        url: &Url,
        region: &str,
    ) -> Result<Response, Error> {
        let no_credentials = |why: &str| {
            let why = format!("the role gives no credentials: {}", one_line(why));
            // A role that has worked is set up well, and its service may come back.
            if self.had_credentials.load(Ordering::Relaxed) {
                Error::Connection(why)
            } else {
                Error::Setup(why)
            }
        };
        let credential = timeout(STALL_TIMEOUT, self.credentials.get_credential())
            .await
            .map_err(|_| no_credentials("its service does not answer"))?
            .map_err(|error| no_credentials(&error.to_string()))?;
        self.had_credentials.store(true, Ordering::Relaxed);
        let mut builder = hyper::Request::builder().method(&request.method).uri(url.as_str());
        for (name, value) in &request.headers {
            builder = builder.header(*name, value.as_bytes());
        }
        let mut signed = builder
            .body(request.body.clone().into())
            .map_err(|error| Error::Setup(error.to_string()))?;
        AwsAuthorizer::new(&credential, "s3", region)
            .with_sign_payload(request.body.is_empty())
            .try_authorize(&mut signed, None)
            .map_err(|error| Error::Setup(error.to_string()))?;
        if matches!(request.method, Method::PUT | Method::POST) {
            // S3 wants it also for an empty body, where hyper leaves it out.
            signed.headers_mut().insert("content-length", request.body.len().into());
        }
        let origin = || url.origin().ascii_serialization();
        let limit = if request.body.is_empty() { STALL_TIMEOUT } else { UPLOAD_TIMEOUT };
        timeout(limit, self.http.execute(signed))
            .await
            .map_err(|_| Error::Connection(format!("{} does not answer", origin())))?
            .map_err(|error| Error::of_connection(&origin(), &error))
    }
}

/// The next bytes of a body; none at its end.
///
/// # Errors
/// When it stalls or breaks off.
pub async fn next_bytes(response: &mut Response) -> Result<Option<Bytes>, Error> {
    let frame = timeout(STALL_TIMEOUT, response.body_mut().frame()).await;
    let frame = frame.map_err(|_| Error::Connection("S3's answer has stalled".into()))?.transpose();
    let frame = frame.map_err(|error| Error::of_connection("S3's answer broke off", &error))?;
    Ok(frame.and_then(|frame| frame.into_data().ok()))
}

async fn collect(response: &mut Response, bytes_max: usize) -> Result<Bytes, Error> {
    let mut body = BytesMut::new();
    while let Some(bytes) = next_bytes(response).await? {
        if body.len() + bytes.len() > bytes_max {
            return Err(Error::Malformed(format!("answer has more than {bytes_max} bytes")));
        }
        body.extend_from_slice(&bytes);
    }
    Ok(body.freeze())
}
