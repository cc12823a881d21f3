//! Requests to one provider, bounded in number, time and size.

use std::net::IpAddr;
use std::time::Duration;

use onefold_types::retry::RetryPolicy;
use reqwest::header::{ACCEPT, HeaderMap, HeaderValue};
use reqwest::redirect::Policy;
use reqwest::{RequestBuilder, StatusCode, Url};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::Value;

const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
const RETRIES_MAX: usize = 2;
const ANSWER_BYTES_MAX: usize = 512 << 10;

/// Builds the client. It may read the system's authorities from the disk.
pub(crate) fn client(authorities: Option<&str>) -> Result<reqwest::Client, String> {
    let certificates = match authorities {
        Some(pem) => CertificateDer::pem_slice_iter(pem.as_bytes()).flatten().collect(),
        None => rustls_native_certs::load_native_certs().certs,
    };
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(certificates);
    if roots.is_empty() && authorities.is_some() {
        return Err("--ca-bundle has no certificate; name a PEM file".to_owned());
    }
    let builder = reqwest::Client::builder()
        .tls_backend_preconfigured(onefold_tls::external_client(roots))
        .user_agent(concat!("onefold/", env!("CARGO_PKG_VERSION")))
        .default_headers(HeaderMap::from_iter([(
            ACCEPT,
            HeaderValue::from_static("application/json, */*"),
        )]))
        .timeout(REQUEST_TIMEOUT)
        // A redirect could take a secret elsewhere.
        .redirect(Policy::none())
        .no_proxy()
        .http1_only();
    builder.build().map_err(describe)
}

/// Reads a URL of a provider. Over plain HTTP, anybody on the way could put in keys of their own.
pub(crate) fn secure_url(text: &str) -> Result<Url, String> {
    let url =
        Url::parse(text).map_err(|_| format!("{text:?} is no URL; write https://HOST/PATH"))?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err("a provider's URL cannot have a user or a password".to_owned());
    }
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    let is_loopback =
        host == "localhost" || host.parse().is_ok_and(|address: IpAddr| address.is_loopback());
    match url.scheme() {
        "https" => Ok(url),
        "http" if is_loopback => Ok(url),
        _ => Err(format!("{text:?} is not encrypted; only a provider on loopback may lack https")),
    }
}

/// The status and the body of the answer. The request is repeated while the provider, or a proxy in front of it, says
/// that it is busy.
pub(crate) async fn send(request: RequestBuilder) -> Result<(StatusCode, Vec<u8>), String> {
    let mut backoff = RetryPolicy::BACKGROUND.backoff();
    for _ in 0..RETRIES_MAX {
        let (status, body) = send_once(request.try_clone().ok_or("its URL is malformed")?).await?;
        if !is_busy(status, &body) {
            return Ok((status, body));
        }
        tokio::time::sleep(backoff.next_pause()).await;
    }
    send_once(request).await
}

/// A `slow_down` of RFC 8628 may come with 429 too, and asks for a longer pause than ours.
pub(crate) fn is_busy(status: StatusCode, body: &[u8]) -> bool {
    let slows_down =
        || serde_json::from_slice::<Value>(body).is_ok_and(|answer| answer["error"] == "slow_down");
    matches!(status.as_u16(), 429 | 502..=504) && !slows_down()
}

async fn send_once(request: RequestBuilder) -> Result<(StatusCode, Vec<u8>), String> {
    let mut response = request.send().await.map_err(describe)?;
    let mut body = Vec::new();
    while let Some(piece) = response.chunk().await.map_err(describe)? {
        if body.len() + piece.len() > ANSWER_BYTES_MAX {
            return Err(format!("its answer has more than {ANSWER_BYTES_MAX} bytes"));
        }
        body.extend_from_slice(&piece);
    }
    Ok((response.status(), body))
}

fn describe(error: reqwest::Error) -> String {
    if error.is_timeout() {
        return format!("it does not answer within {} s", REQUEST_TIMEOUT.as_secs());
    }
    onefold_tls::root_cause(&error.without_url())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_may_lack_tls() {
        for url in ["https://id.example.com", "http://localhost:1/a", "http://[::1]:1"] {
            assert!(secure_url(url).is_ok(), "{url}");
        }
        for url in ["http://id.example.com", "javascript:alert(1)", "https://a:b@example.com", "id"]
        {
            assert!(secure_url(url).is_err(), "{url}");
        }
    }
}
