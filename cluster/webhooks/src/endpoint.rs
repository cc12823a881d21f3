//! The HTTP client of one webhook.

use std::time::Duration;

use onefold_admin::{Secret, Webhook};
use reqwest::header::{AUTHORIZATION, CONTENT_TYPE, HeaderMap, HeaderValue};
use reqwest::redirect::Policy;
use reqwest::{Client, Url};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use tokio::sync::Semaphore;

const WEBHOOK_TIMEOUT: Duration = Duration::from_secs(30);

/// From one node to one webhook, each for another bucket.
const WEBHOOK_REQUESTS_MAX: usize = 16;

/// An answer is read only so that its connection can be used again.
const ANSWER_BYTES_MAX: usize = 64 << 10;

pub(crate) struct Endpoint {
    client: Client,
    url: Url,
    requests: Semaphore,
}

impl Endpoint {
    /// Connects to nothing yet. It may read the system's authorities from the disk.
    pub(crate) fn new(webhook: &Webhook) -> Result<Self, String> {
        let url = parse_url(&webhook.url)?;
        let roots = authorities(webhook.authorities.as_deref(), &url)?;
        let mut headers = HeaderMap::new();
        headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        if let Some(token) = &webhook.token {
            headers.insert(AUTHORIZATION, authorization(token)?);
        }
        let builder = Client::builder()
            .tls_backend_preconfigured(onefold_tls::external_client(roots))
            .user_agent(concat!("onefold/", env!("CARGO_PKG_VERSION")))
            .default_headers(headers)
            .timeout(WEBHOOK_TIMEOUT)
            // Only the administrator says where a node connects.
            .redirect(Policy::none())
            .no_proxy()
            .http1_only();
        let client = builder.build().map_err(describe)?;
        Ok(Self { client, url, requests: Semaphore::new(WEBHOOK_REQUESTS_MAX) })
    }

    /// Succeeds for any status from 200 to 299.
    pub(crate) async fn post(&self, body: String) -> Result<(), String> {
        let _permit = self.requests.acquire().await;
        let request = self.client.post(self.url.clone()).body(body);
        let mut response = request.send().await.map_err(describe)?;
        let mut read_bytes = 0;
        while read_bytes < ANSWER_BYTES_MAX
            && let Ok(Some(piece)) = response.chunk().await
        {
            read_bytes += piece.len();
        }
        let status = response.status();
        if status.is_success() { Ok(()) } else { Err(format!("the receiver answers {status}")) }
    }
}

fn parse_url(text: &str) -> Result<Url, &'static str> {
    let is_http = text.starts_with("http://") || text.starts_with("https://");
    let url = Url::parse(text).ok().filter(|_| is_http);
    let url = url.ok_or("the URL is malformed; write it like https://HOST:PORT/PATH")?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err("the URL has a user or a password; put `Basic BASE64` into a --token-file");
    }
    Ok(url)
}

fn authorities(pem: Option<&str>, url: &Url) -> Result<RootCertStore, &'static str> {
    let mut roots = RootCertStore::empty();
    let certificates = match (url.scheme(), pem) {
        ("http", None) => return Ok(roots),
        ("http", Some(_)) => return Err("--ca-bundle needs a URL with https"),
        (_, None) => rustls_native_certs::load_native_certs().certs,
        (_, Some(pem)) => CertificateDer::pem_slice_iter(pem.as_bytes()).flatten().collect(),
    };
    roots.add_parsable_certificates(certificates);
    if roots.is_empty() {
        return Err("no certificate authority was found; name a PEM file of one with --ca-bundle");
    }
    Ok(roots)
}

fn authorization(Secret(token): &Secret) -> Result<HeaderValue, &'static str> {
    let scheme = if token.contains(' ') { "" } else { "Bearer " };
    let value = HeaderValue::from_str(&format!("{scheme}{token}")).ok();
    let value = value.filter(|_| !token.is_empty() && token.is_ascii());
    let mut value = value.ok_or("the token must be one line of ASCII, and not empty")?;
    value.set_sensitive(true);
    Ok(value)
}

fn describe(error: reqwest::Error) -> String {
    if error.is_timeout() {
        return format!("the receiver does not answer within {} s", WEBHOOK_TIMEOUT.as_secs());
    }
    onefold_tls::root_cause(&error.without_url())
}
