//! One provider as a node knows it: its endpoints and its keys (OpenID Connect Discovery).

use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_admin::Provider;
use onefold_worker::blocking;
use parking_lot::Mutex;
use reqwest::RequestBuilder;
use serde::Deserialize;
use tokio::sync::{OnceCell, Semaphore};

use crate::OidcError;
use crate::http::{self, secure_url};
use crate::token::{Claims, KeySet, TokenError};

/// Strangers can make a node read the keys again, by naming an unknown one. It does so at most this often.
const READ_INTERVAL_MIN: Duration = Duration::from_secs(2);
/// While the provider is down its keys stay in use for so long. It may have withdrawn one meanwhile.
const KEYS_AGE_MAX: Duration = Duration::from_hours(24);
/// Steps of sign-ins that wait for the provider at once. Anybody can ask for one.
const SIGN_INS_MAX: usize = 16;

/// The client of one provider.
pub struct Client {
    pub(crate) settings: Provider,
    http: OnceCell<reqwest::Client>,
    state: Mutex<State>,
    /// Held while the provider is read.
    reading: tokio::sync::Mutex<()>,
    pub(crate) sign_ins: Semaphore,
    /// Where the provider has last taken the client's secret.
    pub(crate) secret_place: Mutex<Option<SecretPlace>>,
}

/// The ways to send a client's secret (RFC 6749, section 2.3.1).
#[derive(Clone, Copy)]
pub(crate) enum SecretPlace {
    Header,
    Form,
}

#[derive(Default)]
struct State {
    published: Option<Arc<Published>>,
    /// When the last attempt to read that has begun or ended, and why it has failed.
    attempted: Option<Instant>,
    error: Option<String>,
}

/// What a provider publishes.
pub(crate) struct Published {
    pub(crate) metadata: Metadata,
    keys: KeySet,
    read: Instant,
}

/// The part of a provider's description that is used.
#[derive(Default, Deserialize)]
pub(crate) struct Metadata {
    issuer: String,
    jwks_uri: String,
    pub(crate) authorization_endpoint: Option<String>,
    pub(crate) token_endpoint: Option<String>,
    pub(crate) userinfo_endpoint: Option<String>,
    pub(crate) device_authorization_endpoint: Option<String>,
    pub(crate) token_endpoint_auth_methods_supported: Option<Vec<String>>,
}

impl Client {
    /// Connects to nothing yet.
    pub fn new(settings: Provider) -> Self {
        Self {
            settings,
            http: OnceCell::new(),
            state: Mutex::default(),
            reading: tokio::sync::Mutex::default(),
            sign_ins: Semaphore::new(SIGN_INS_MAX),
            secret_place: Mutex::default(),
        }
    }

    /// Why the last attempt to read the provider's keys has failed.
    pub fn error(&self) -> Option<String> {
        self.state.lock().error.clone()
    }

    /// Whether it has been read, and the last attempt has succeeded.
    pub fn is_up(&self) -> bool {
        let state = self.state.lock();
        state.published.is_some() && state.error.is_none()
    }

    /// Reads endpoints and keys, unless that was tried within `interval`.
    ///
    /// # Errors
    /// Why the last attempt has failed.
    pub async fn refresh(&self, interval: Duration) -> Result<(), OidcError> {
        let _reading = self.reading.lock().await;
        let attempted = self.state.lock().attempted;
        if attempted.is_none_or(|time| time.elapsed() >= interval) {
            // Also before it, since a caller who leaves cancels the attempt.
            self.state.lock().attempted = Some(Instant::now());
            let outcome = self.read().await;
            let mut state = self.state.lock();
            state.attempted = Some(Instant::now());
            state.error = outcome.as_ref().err().cloned();
            if let Ok(published) = outcome {
                state.published = Some(Arc::new(published));
            }
        }
        self.error().map_or(Ok(()), |reason| Err(self.unreachable(&reason)))
    }

    /// The claims of a token that a client has brought.
    ///
    /// # Errors
    /// Why the token is not valid, or why the keys are not known.
    pub async fn verify(&self, token: &str) -> Result<Claims, OidcError> {
        let audiences = self.settings.client_id.iter().chain(&self.settings.audiences);
        self.verify_for(token, &Vec::from_iter(audiences.map(String::as_str))).await
    }

    pub(crate) async fn verify_for(
        &self,
        token: &str,
        audiences: &[&str],
    ) -> Result<Claims, OidcError> {
        let issuer = &self.settings.issuer;
        let mut verified = self.published().await?.keys.verify(token, issuer, audiences);
        if matches!(verified, Err(TokenError::UnknownKey)) {
            // The provider may have rotated its keys.
            self.refresh(READ_INTERVAL_MIN).await?;
            verified = self.published().await?.keys.verify(token, issuer, audiences);
        }
        Ok(verified?)
    }

    /// What was read last; it waits for the provider only if there is nothing.
    pub(crate) async fn published(&self) -> Result<Arc<Published>, OidcError> {
        let recent = || {
            let published = self.state.lock().published.clone();
            published.filter(|published| published.read.elapsed() < KEYS_AGE_MAX)
        };
        if recent().is_none() {
            self.refresh(READ_INTERVAL_MIN).await?;
        }
        recent().ok_or_else(|| self.unreachable("its keys have not been read yet"))
    }

    pub(crate) fn unreachable(&self, reason: &str) -> OidcError {
        let name = &self.settings.name;
        OidcError::Unreachable(format!("the identity provider {name} cannot be used: {reason}"))
    }

    pub(crate) async fn http(&self) -> Result<&reqwest::Client, String> {
        let build = || {
            let authorities = self.settings.authorities.clone();
            blocking(move || http::client(authorities.as_deref()))
        };
        self.http.get_or_try_init(build).await
    }

    async fn read(&self) -> Result<Published, String> {
        let Provider { client_id, jwks_url, jwks_token, .. } = &self.settings;
        // Kubernetes' issuer is often a name that only its pods can resolve.
        let needs_metadata = client_id.is_some() || jwks_url.is_none();
        let metadata = if needs_metadata { self.discover().await? } else { Metadata::default() };
        let url = jwks_url.as_ref().unwrap_or(&metadata.jwks_uri);
        let mut request = self.http().await?.get(secure_url(url)?);
        if let Some(token) = jwks_token {
            request = request.bearer_auth(&token.0);
        }
        let keys = KeySet::parse(&get(request, url).await?);
        let keys = keys.map_err(|reason| format!("{url}: {reason}"))?;
        Ok(Published { metadata, keys, read: Instant::now() })
    }

    async fn discover(&self) -> Result<Metadata, String> {
        let issuer = &self.settings.issuer;
        secure_url(issuer)?;
        let url = format!("{}/.well-known/openid-configuration", issuer.trim_end_matches('/'));
        let document = get(self.http().await?.get(&url), &url).await?;
        let metadata: Metadata = serde_json::from_slice(&document)
            .map_err(|error| format!("{url} describes no OpenID provider: {error}"))?;
        if metadata.issuer != *issuer {
            return Err(format!(
                "it calls itself {:?}; give exactly that as the issuer",
                metadata.issuer
            ));
        }
        Ok(metadata)
    }
}

async fn get(request: RequestBuilder, url: &str) -> Result<Vec<u8>, String> {
    let (status, body) = http::send(request).await.map_err(|reason| format!("{url}: {reason}"))?;
    if status.is_success() { Ok(body) } else { Err(format!("{url} answers {status}")) }
}
