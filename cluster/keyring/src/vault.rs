//! The HTTP client of Vault's transit engine ("Transit secrets engine (API)" and "Token auth method (API)" in
//! Vault's reference).

use std::io::Read;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use onefold_cipher::Key;
use onefold_files::encryption::KeyError;
use onefold_types::retry::RetryPolicy;
use onefold_worker::blocking;
use reqwest::header::{HeaderMap, HeaderValue, LOCATION};
use reqwest::redirect::Policy;
use reqwest::{Client, Response, StatusCode, Url};
use rustls::RootCertStore;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

/// Three calls fit into the time that an administrator's command waits.
const VAULT_TIMEOUT: Duration = Duration::from_secs(3);
const REDIRECTS_MAX: usize = 3;
/// Attempts after the first, while Vault answers that it is behind or busy.
const RETRIES_MAX: usize = 5;
const RETRY_POLICY: RetryPolicy =
    RetryPolicy::doubling(Duration::from_millis(100), Duration::from_secs(1));
const ANSWER_BYTES_MAX: usize = 64 << 10;
const TOKEN_BYTES_MAX: u64 = 16 << 10;
/// Of Vault's own words in an error.
const REASON_CHARS_MAX: usize = 200;

/// How a node reaches Vault.
#[derive(Clone, Debug)]
pub struct VaultConfig {
    /// The URL of the server.
    pub address: String,
    /// It is read for each call, so an agent may replace it.
    pub token_file: PathBuf,
    /// The authorities to trust; the system's without it.
    pub ca_bundle: Option<PathBuf>,
    /// The namespace of the engine and the token, in a Vault that has several.
    pub namespace: Option<String>,
    /// Where the transit engine is mounted.
    pub mount: String,
    /// Whether a URL with `http` may name another machine.
    pub allows_plaintext: bool,
}

/// A node's connections to Vault.
#[derive(Debug)]
pub struct VaultClient {
    client: Client,
    /// Up to `/v1`.
    base: String,
    mount: String,
    token_file: PathBuf,
    allows_plaintext: bool,
    requests: AtomicU64,
    failures: AtomicU64,
}

impl VaultClient {
    /// Connects to nothing yet, and does not read the token.
    ///
    /// # Errors
    /// With the flag that is wrong.
    pub fn new(config: VaultConfig) -> Result<Self, String> {
        let url = parse_address(&config)?;
        let mount = config.mount.trim_matches('/');
        if !mount.split('/').all(is_segment) {
            return Err("--vault-transit-mount is no path; write it like transit".to_owned());
        }
        let mut headers = HeaderMap::new();
        // Vault's proxy can be set to refuse requests without it.
        headers.insert("x-vault-request", HeaderValue::from_static("true"));
        if let Some(namespace) = &config.namespace {
            let path =
                Some(namespace.trim_matches('/')).filter(|path| path.split('/').all(is_segment));
            let value = path.and_then(|path| HeaderValue::from_str(path).ok());
            headers.insert(
                "x-vault-namespace",
                value.ok_or("--vault-namespace is no path; write it like admin/storage")?,
            );
        }
        let roots = authorities(config.ca_bundle.as_deref(), &url)?;
        let builder = Client::builder()
            .tls_backend_preconfigured(onefold_tls::external_client(roots))
            .user_agent(concat!("onefold/", env!("CARGO_PKG_VERSION")))
            .default_headers(headers)
            // `follow_redirects` decides where the token may go.
            .redirect(Policy::none())
            .no_proxy()
            .http1_only();
        Ok(Self {
            client: builder.build().map_err(describe)?,
            base: format!("{}/v1", url.as_str().trim_end_matches('/')),
            mount: mount.to_owned(),
            token_file: config.token_file,
            allows_plaintext: config.allows_plaintext,
            requests: AtomicU64::default(),
            failures: AtomicU64::default(),
        })
    }

    /// All calls so far, and those that have failed.
    pub(crate) fn counts(&self) -> (u64, u64) {
        (self.requests.load(Ordering::Relaxed), self.failures.load(Ordering::Relaxed))
    }

    /// The ciphertext of a new secret.
    pub(crate) async fn generate(&self, key: &str) -> Result<String, KeyError> {
        let answer = self.transit("datakey/wrapped", key, json!({ "bits": 256 })).await?;
        ciphertext_in(&answer)
    }

    pub(crate) async fn decrypt(&self, key: &str, ciphertext: &str) -> Result<Key, KeyError> {
        let answer = self.transit("decrypt", key, json!({ "ciphertext": ciphertext })).await?;
        let plaintext = answer["data"]["plaintext"].as_str();
        plaintext.and_then(|text| Key::parse(text.as_bytes())).ok_or_else(not_vault)
    }

    /// The same secret under the newest version of the transit key.
    pub(crate) async fn rewrap(&self, key: &str, ciphertext: &str) -> Result<String, KeyError> {
        ciphertext_in(&self.transit("rewrap", key, json!({ "ciphertext": ciphertext })).await?)
    }

    /// Checks the token, and renews it once half of its time is over. If it is going to end all the same, answers
    /// the seconds that it has left and those that it began with.
    pub(crate) async fn keep_token_alive(&self) -> Result<Option<(u64, u64)>, KeyError> {
        let answer = self.call("auth/token/lookup-self", None).await?;
        let token = &answer["data"];
        let left_s = token["ttl"].as_u64().ok_or_else(not_vault)?;
        let lifetime_s = token["creation_ttl"].as_u64().unwrap_or(0);
        if token["renewable"] != true {
            // A token without an end has a TTL of 0.
            return Ok((left_s > 0).then_some((left_s, lifetime_s)));
        }
        if left_s > lifetime_s / 2 {
            return Ok(None);
        }
        let renewed = self.call("auth/token/renew-self", Some(json!({}))).await?;
        // Vault grants less than was asked for when the token nears its maximum TTL.
        let granted_s =
            renewed["auth"]["lease_duration"].as_u64().filter(|granted_s| *granted_s < lifetime_s);
        Ok(granted_s.map(|granted_s| (granted_s, lifetime_s)))
    }

    async fn transit(&self, operation: &str, key: &str, body: Value) -> Result<Value, KeyError> {
        if !is_segment(key) {
            return Err(KeyError::Malformed);
        }
        self.call(&format!("{}/{operation}/{key}", self.mount), Some(body)).await
    }

    async fn call(&self, path: &str, body: Option<Value>) -> Result<Value, KeyError> {
        self.requests.fetch_add(1, Ordering::Relaxed);
        let body = body.map(|body| body.to_string());
        let late = |_| {
            KeyError::Unavailable(format!(
                "Vault does not answer within {} s",
                VAULT_TIMEOUT.as_secs()
            ))
        };
        let answer =
            timeout(VAULT_TIMEOUT, self.send(path, body.as_deref())).await.map_err(late).flatten();
        self.failures.fetch_add(answer.is_err().into(), Ordering::Relaxed);
        answer
    }

    /// A standby that cannot pass a request on names the active server. Only the same call is made there, and never
    /// with less protection.
    async fn follow_redirects(&self, path: &str, body: Option<&str>) -> Result<Response, KeyError> {
        let token_file = self.token_file.clone();
        let token = blocking(move || read_token(&token_file)).await?;
        let mut url =
            Url::parse(&format!("{}/{path}", self.base)).map_err(|_| KeyError::Malformed)?;
        for _ in 0..=REDIRECTS_MAX {
            let request = match body {
                Some(body) => self.client.post(url.clone()).body(body.to_owned()),
                None => self.client.get(url.clone()),
            };
            let response =
                request.header("x-vault-token", token.clone()).send().await.map_err(unanswered)?;
            if response.status() != StatusCode::TEMPORARY_REDIRECT {
                return Ok(response);
            }
            let location = response.headers().get(LOCATION).and_then(|value| value.to_str().ok());
            let next =
                location.and_then(|location| url.join(location).ok()).ok_or_else(not_vault)?;
            let is_protected = next.scheme() == "https"
                || url.scheme() == "http" && (self.allows_plaintext || is_loopback(&next));
            if !is_protected || !next.path().ends_with(&format!("/{path}")) {
                return Err(KeyError::Unavailable(
                    "Vault redirects to another path, or to an address without https; check its api_addr".to_owned(),
                ));
            }
            url = next;
        }
        Err(KeyError::Unavailable(
            "Vault's servers redirect to each other; none is active".to_owned(),
        ))
    }

    async fn send(&self, path: &str, body: Option<&str>) -> Result<Value, KeyError> {
        let mut response = self.follow_redirects(path, body).await?;
        let mut backoff = RETRY_POLICY.backoff();
        for _ in 0..RETRIES_MAX {
            // With 412, a standby does not have a new token or key yet.
            if !matches!(response.status().as_u16(), 412 | 429 | 502) {
                break;
            }
            sleep(backoff.next_pause()).await;
            response = self.follow_redirects(path, body).await?;
        }
        let status = response.status();
        let answer = read_json(response).await?;
        if status.is_success() {
            return Ok(answer);
        }
        let words = answer["errors"][0].as_str().unwrap_or("no reason is given").split_whitespace();
        let words: String =
            Vec::from_iter(words).join(" ").chars().take(REASON_CHARS_MAX).collect();
        let reason = format!("Vault answers {path} with {status}: {words}");
        match status {
            StatusCode::BAD_REQUEST | StatusCode::FORBIDDEN | StatusCode::NOT_FOUND => {
                Err(KeyError::Refused(reason))
            }
            // Also a Vault that is sealed, or limits the rate.
            _ => Err(KeyError::Unavailable(reason)),
        }
    }
}

/// Whether a name can stand in a path as it is.
fn is_segment(name: &str) -> bool {
    let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    !matches!(name, "" | "." | "..") && name.bytes().all(is_plain)
}

fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|ip: std::net::IpAddr| ip.is_loopback())
}

fn parse_address(config: &VaultConfig) -> Result<Url, &'static str> {
    let is_plain = |url: &Url| {
        matches!(url.scheme(), "http" | "https")
            && url.username().is_empty()
            && url.password().is_none()
            && url.query().is_none()
            && url.fragment().is_none()
    };
    let url = Url::parse(&config.address).ok().filter(is_plain);
    let url = url.ok_or("--vault-address is malformed; write it like https://HOST:8200")?;
    if url.scheme() == "http" && !is_loopback(&url) && !config.allows_plaintext {
        return Err(
            "--vault-address would send keys over the network in the clear; use https, or add --allow-plaintext",
        );
    }
    Ok(url)
}

fn authorities(bundle: Option<&Path>, url: &Url) -> Result<RootCertStore, String> {
    let mut roots = RootCertStore::empty();
    let certificates = match (url.scheme(), bundle) {
        ("http", None) => return Ok(roots),
        ("http", Some(_)) => return Err("--vault-ca-bundle needs an address with https".into()),
        (_, None) => rustls_native_certs::load_native_certs().certs,
        (_, Some(path)) => CertificateDer::pem_file_iter(path)
            .map_err(|error| format!("cannot read --vault-ca-bundle {path:?}: {error}"))?
            .map_while(Result::ok)
            .collect(),
    };
    roots.add_parsable_certificates(certificates);
    if roots.is_empty() {
        return Err(
            "no authority for Vault was found; name a PEM file with --vault-ca-bundle".into()
        );
    }
    Ok(roots)
}

fn read_token(path: &Path) -> Result<HeaderValue, KeyError> {
    let mut text = String::new();
    let read = std::fs::File::open(path)
        .and_then(|file| file.take(TOKEN_BYTES_MAX).read_to_string(&mut text));
    read.map_err(|error| {
        KeyError::Unavailable(format!("cannot read --vault-token-file: {error}"))
    })?;
    let token = text.trim_start_matches('\u{feff}').trim();
    let value = HeaderValue::from_str(token).ok().filter(|_| !token.is_empty());
    let malformed = || KeyError::Unavailable("--vault-token-file must hold one token".to_owned());
    let mut value = value.ok_or_else(malformed)?;
    value.set_sensitive(true);
    Ok(value)
}

/// Null for what is no JSON, such as the page of a proxy.
async fn read_json(mut response: Response) -> Result<Value, KeyError> {
    let mut body = Vec::new();
    while let Some(piece) = response.chunk().await.map_err(unanswered)? {
        body.extend_from_slice(&piece);
        if body.len() > ANSWER_BYTES_MAX {
            return Err(not_vault());
        }
    }
    Ok(serde_json::from_slice(&body).unwrap_or_default())
}

fn ciphertext_in(answer: &Value) -> Result<String, KeyError> {
    answer["data"]["ciphertext"].as_str().map(str::to_owned).ok_or_else(not_vault)
}

fn not_vault() -> KeyError {
    KeyError::Unavailable("what answers at --vault-address does not answer as Vault".to_owned())
}

fn unanswered(error: reqwest::Error) -> KeyError {
    KeyError::Unavailable(format!("Vault does not answer: {}", describe(error)))
}

fn describe(error: reqwest::Error) -> String {
    onefold_tls::root_cause(&error.without_url())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_leave_the_machine_only_encrypted_unless_that_is_waived() {
        let is_taken = |address: &str, allows_plaintext| {
            let config = VaultConfig {
                address: address.to_owned(),
                token_file: PathBuf::new(),
                ca_bundle: None,
                namespace: None,
                mount: String::new(),
                allows_plaintext,
            };
            parse_address(&config).is_ok()
        };
        for address in ["https://vault.invalid", "http://localhost:8200/", "http://[::1]:8200"] {
            assert!(is_taken(address, false), "{address}");
        }
        for address in ["http://vault.invalid", "vault.invalid:8200", "https://a:b@vault.invalid"] {
            assert!(!is_taken(address, false), "{address}");
        }
        assert!(is_taken("http://vault.invalid", true));
    }
}
