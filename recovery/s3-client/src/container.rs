//! The credentials of a container's role ("Container credential provider", AWS SDKs and Tools Reference Guide).
//!
//! `object_store` knows only two of its forms: a relative URI without a token, and a full one with a token in a file.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use hyper::header::{AUTHORIZATION, HeaderValue};
use object_store::CredentialProvider;
use object_store::aws::AwsCredential;
use object_store::client::{HttpClient, HttpRequestBody};
use onefold_admin::Secret;
use onefold_types::retry::RetryPolicy;
use serde::Deserialize;
use tokio::sync::Mutex;

use crate::Variables;

/// What a relative URI is relative to.
const ECS_AGENT: &str = "http://169.254.170.2";
/// Credentials are renewed so long before they expire, as those of the library are.
const RENEWAL_TIME: Duration = Duration::from_mins(5);
/// Attempts after the first, while the service is down or busy.
const RETRIES_MAX: usize = 3;

/// Where a container's service of credentials is, and what it wants to be shown.
#[derive(Clone, Debug)]
pub(crate) struct Container {
    url: String,
    /// It is read for each call, and goes before the token.
    token_file: Option<String>,
    token: Option<Secret>,
}

impl Container {
    pub(crate) fn find(variable: Variables<'_>) -> Option<Self> {
        let relative = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI")
            .map(|path| format!("{ECS_AGENT}{path}"));
        Some(Self {
            url: relative.or_else(|| variable("AWS_CONTAINER_CREDENTIALS_FULL_URI"))?,
            token_file: variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
            token: variable("AWS_CONTAINER_AUTHORIZATION_TOKEN").map(Secret),
        })
    }

    pub(crate) fn provider(self, http: HttpClient) -> ContainerProvider {
        ContainerProvider { container: self, http, held: Mutex::default() }
    }

    async fn authorization(&self) -> Result<Option<HeaderValue>, String> {
        let token = match (&self.token_file, &self.token) {
            (Some(path), _) => {
                let read = tokio::fs::read_to_string(path).await;
                read.map_err(|error| format!("cannot read the token in {path:?}: {error}"))?
            }
            (None, Some(token)) => token.0.clone(),
            (None, None) => return Ok(None),
        };
        if !is_protected(&self.url) {
            return Err("its token would cross the network in the clear; use https".to_owned());
        }
        let value = HeaderValue::from_str(token.trim_start_matches('\u{feff}').trim());
        let mut value =
            value.map_err(|_| "its token has a line end or another control character")?;
        value.set_sensitive(true);
        Ok(Some(value))
    }
}

/// Whether a URL has TLS, or names this machine or the agent of ECS or EKS, as AWS's SDKs demand.
fn is_protected(url: &str) -> bool {
    let Ok(url) = url.parse::<hyper::Uri>() else { return false };
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    url.scheme_str() == Some("https")
        || ["localhost", "169.254.170.2", "169.254.170.23", "fd00:ec2::23"].contains(&host)
        || host.parse().is_ok_and(|address: std::net::IpAddr| address.is_loopback())
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Answer {
    access_key_id: String,
    secret_access_key: String,
    token: Option<String>,
    expiration: Option<String>,
}

#[derive(Debug)]
struct Held {
    credential: Arc<AwsCredential>,
    expires: Option<jiff::Timestamp>,
}

/// Fetches a container's credentials, and keeps them until they are about to expire.
#[derive(Debug)]
pub(crate) struct ContainerProvider {
    container: Container,
    http: HttpClient,
    /// Locked while the service is asked, so that it is asked once.
    held: Mutex<Option<Held>>,
}

enum Failure {
    MayPass(String),
    Final(String),
}

impl ContainerProvider {
    async fn fetch(&self) -> Result<Held, String> {
        let mut backoff = RetryPolicy::BACKGROUND.backoff();
        let mut retries = 0;
        loop {
            match self.ask().await {
                Ok(held) => return Ok(held),
                Err(Failure::MayPass(_)) if retries < RETRIES_MAX => retries += 1,
                Err(Failure::MayPass(reason) | Failure::Final(reason)) => return Err(reason),
            }
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }

    async fn ask(&self) -> Result<Held, Failure> {
        let request = hyper::Request::get(&self.container.url).body(HttpRequestBody::empty());
        let mut request = request.map_err(|_| Failure::Final("its URI is malformed".to_owned()))?;
        let authorization = self.container.authorization().await.map_err(Failure::Final)?;
        request.headers_mut().extend(authorization.map(|value| (AUTHORIZATION, value)));

        let unanswered = |error| Failure::MayPass(onefold_tls::root_cause(&error));
        let response = self.http.execute(request).await.map_err(unanswered)?;
        let status = response.status();
        if !status.is_success() {
            let may_pass =
                status.is_server_error() || status == hyper::StatusCode::TOO_MANY_REQUESTS;
            let failure = if may_pass { Failure::MayPass } else { Failure::Final };
            return Err(failure(format!("its service answers {status}")));
        }
        let body = response.into_body().bytes().await.map_err(unanswered)?;

        // The parser's words might quote a secret.
        let malformed = || Failure::Final("its service answers with no credentials".to_owned());
        let answer: Answer = serde_json::from_slice(&body).map_err(|_| malformed())?;
        let expires =
            answer.expiration.map(|time| time.parse()).transpose().map_err(|_| malformed())?;
        let Answer { access_key_id: key_id, secret_access_key: secret_key, token, .. } = answer;
        Ok(Held { credential: Arc::new(AwsCredential { key_id, secret_key, token }), expires })
    }
}

#[async_trait]
impl CredentialProvider for ContainerProvider {
    type Credential = AwsCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<AwsCredential>> {
        let mut held = self.held.lock().await;
        let is_fresh = |held: &&Held| {
            held.expires.is_none_or(|time| jiff::Timestamp::now() + RENEWAL_TIME < time)
        };
        if let Some(fresh) = held.as_ref().filter(is_fresh) {
            return Ok(fresh.credential.clone());
        }
        let fetched = self.fetch().await.map_err(|reason| object_store::Error::Generic {
            store: "S3",
            source: format!("the container's role: {reason}").into(),
        })?;
        Ok(held.insert(fetched).credential.clone())
    }
}
