//! Signing a person in: in a browser by the code flow with PKCE (RFC 6749, RFC 7636), and at a terminal by the device
//! flow (RFC 8628).
//!
//! Nothing is kept between the steps. The caller seals a flow and gives it to the person's client, so that any node
//! can go on with it.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use onefold_admin::{DevicePrompt, Provider};
use reqwest::StatusCode;
use reqwest::header::CONTENT_TYPE;
use ring::digest::{SHA256, digest};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::OidcError;
use crate::client::{Client, SecretPlace};
use crate::http::{self, secure_url};
use crate::token::{Claims, TokenError};

const DEVICE_GRANT: &str = "urn:ietf:params:oauth:grant-type:device_code";
/// RFC 8628, section 3.2.
const POLL_SECONDS_DEFAULT: u64 = 5;

/// A sign-in in a browser that has begun. It holds secrets.
#[derive(Serialize, Deserialize)]
pub struct CodeFlow {
    redirect_url: String,
    state: String,
    nonce: String,
    verifier: String,
}

/// A sign-in at a terminal that has begun. It holds secrets.
#[derive(Serialize, Deserialize)]
pub struct DeviceFlow {
    device_code: String,
    verifier: String,
}

/// What the provider says of a [`DeviceFlow`].
pub enum DevicePoll {
    /// The person has not finished.
    Pending,
    /// The same, and the polls come too often.
    TooFast,
    /// The person has signed in.
    Done(Claims),
}

#[derive(Deserialize)]
struct DeviceAuthorization {
    device_code: String,
    user_code: String,
    verification_uri: Option<String>,
    /// Google's name for it. AD FS sends both.
    verification_url: Option<String>,
    verification_uri_complete: Option<String>,
    expires_in: Value,
    #[serde(default)]
    interval: Value,
}

/// Microsoft's older endpoints send numbers as text.
fn seconds(value: &Value) -> Option<u64> {
    value.as_u64().or_else(|| value.as_str()?.parse().ok())
}

#[derive(Deserialize)]
struct Tokens {
    id_token: Option<String>,
    access_token: Option<String>,
}

/// RFC 6749, section 5.2.
#[derive(Deserialize)]
struct ErrorAnswer {
    error: String,
    error_description: Option<String>,
}

fn random_text() -> String {
    BASE64.encode(rand::random::<[u8; 32]>())
}

fn challenge(verifier: &str) -> String {
    BASE64.encode(digest(&SHA256, verifier.as_bytes()))
}

impl Client {
    /// The URL to which the browser goes, and from which it comes back to `redirect_url`.
    ///
    /// # Errors
    /// When the provider signs no people in, or does not answer.
    pub async fn begin_code_flow(
        &self,
        redirect_url: &str,
    ) -> Result<(String, CodeFlow), OidcError> {
        let client_id = self.client_id()?;
        let published = self.published().await?;
        let mut url = self.endpoint(&published.metadata.authorization_endpoint, "the code flow")?;
        let flow = CodeFlow {
            redirect_url: redirect_url.to_owned(),
            state: random_text(),
            nonce: random_text(),
            verifier: random_text(),
        };
        url.query_pairs_mut().extend_pairs([
            ("response_type", "code"),
            ("client_id", client_id),
            ("scope", &self.scope()),
            ("redirect_uri", redirect_url),
            ("state", &flow.state),
            ("nonce", &flow.nonce),
            ("code_challenge", &challenge(&flow.verifier)),
            ("code_challenge_method", "S256"),
        ]);
        Ok((url.into(), flow))
    }

    /// Who has signed in, given the query of the URL to which the browser has come back.
    ///
    /// # Errors
    /// When that belongs to another sign-in, the provider refuses or does not answer, or its token is not valid.
    pub async fn finish_code_flow(
        &self,
        flow: &CodeFlow,
        query: &str,
    ) -> Result<Claims, OidcError> {
        let parameter = |name: &str| {
            let mut pairs = form_urlencoded::parse(query.as_bytes());
            pairs.find(|(found, _)| found == name).map(|(_, value)| value.into_owned())
        };
        // The code of another provider must not be sent to this one (RFC 9207).
        let is_of_other = parameter("iss").is_some_and(|issuer| issuer != self.settings.issuer);
        if is_of_other || parameter("state").as_ref() != Some(&flow.state) {
            let reason = "the provider's answer belongs to another sign-in; begin again";
            return Err(OidcError::Refused(reason.to_owned()));
        }
        let Some(code) = parameter("code") else {
            let error = parameter("error").unwrap_or_else(|| "no code".to_owned());
            let error_description = parameter("error_description");
            return Err(self.refusal(ErrorAnswer { error, error_description }));
        };
        let fields = [
            ("grant_type", "authorization_code"),
            ("code", &code),
            ("redirect_uri", &flow.redirect_url),
            ("code_verifier", &flow.verifier),
        ];
        let tokens = self.ask_for_tokens(&fields).await?.map_err(|error| self.refusal(error))?;
        self.claims_of(tokens, Some(&flow.nonce)).await
    }

    /// What the person has to do. The prompt has no ticket yet.
    ///
    /// # Errors
    /// When the provider has no device flow for the client, or does not answer.
    pub async fn begin_device_flow(&self) -> Result<(DevicePrompt, DeviceFlow), OidcError> {
        self.client_id()?;
        let published = self.published().await?;
        let url = &published.metadata.device_authorization_endpoint;
        let url = self.endpoint(url, "the device flow")?;
        let verifier = random_text();
        // Keycloak wants PKCE here too, from a client that has to use it. Others ignore it.
        let fields = [
            ("scope", &*self.scope()),
            ("code_challenge", &challenge(&verifier)),
            ("code_challenge_method", "S256"),
        ];
        let answer = self.post::<DeviceAuthorization>(url, &fields).await?;
        let answer = answer.map_err(|error| self.refusal(error))?;
        let mut prompt = DevicePrompt::default();
        let url = answer
            .verification_uri_complete
            .or(answer.verification_uri)
            .or(answer.verification_url);
        prompt.url = url.ok_or_else(|| self.unreachable("it names no page for the sign-in"))?;
        prompt.user_code = answer.user_code;
        prompt.interval_seconds = seconds(&answer.interval).unwrap_or(POLL_SECONDS_DEFAULT);
        prompt.valid_seconds = seconds(&answer.expires_in)
            .ok_or_else(|| self.unreachable("its code has no lifetime"))?;
        Ok((prompt, DeviceFlow { device_code: answer.device_code, verifier }))
    }

    /// Asks once whether the person has signed in.
    ///
    /// # Errors
    /// When the person has declined, the code has expired, the provider does not answer, or its token is not valid.
    pub async fn poll_device_flow(&self, flow: &DeviceFlow) -> Result<DevicePoll, OidcError> {
        let fields = [
            ("grant_type", DEVICE_GRANT),
            ("device_code", &flow.device_code),
            ("code_verifier", &flow.verifier),
        ];
        match self.ask_for_tokens(&fields).await? {
            Ok(tokens) => self.claims_of(tokens, None).await.map(DevicePoll::Done),
            Err(answer) if answer.error == "authorization_pending" => Ok(DevicePoll::Pending),
            Err(answer) if answer.error == "slow_down" => Ok(DevicePoll::TooFast),
            Err(answer) => Err(self.refusal(answer)),
        }
    }

    fn client_id(&self) -> Result<&str, OidcError> {
        self.settings.client_id.as_deref().ok_or_else(|| {
            let name = &self.settings.name;
            OidcError::Refused(format!(
                "the provider {name} signs no people in: it has no --client-id"
            ))
        })
    }

    fn scope(&self) -> String {
        let further = self.settings.scopes.iter().map(String::as_str);
        Vec::from_iter(["openid"].into_iter().chain(further.filter(|scope| *scope != "openid")))
            .join(" ")
    }

    fn endpoint(&self, url: &Option<String>, purpose: &str) -> Result<reqwest::Url, OidcError> {
        let name = &self.settings.name;
        let lacking =
            || OidcError::Refused(format!("the provider {name} does not offer {purpose}"));
        secure_url(url.as_deref().ok_or_else(lacking)?).map_err(|reason| self.unreachable(&reason))
    }

    fn refusal(&self, ErrorAnswer { error, error_description }: ErrorAnswer) -> OidcError {
        let name = &self.settings.name;
        let details = error_description.map(|text| format!(" ({text:?})")).unwrap_or_default();
        OidcError::Refused(format!("the provider {name} refuses the sign-in: {error:?}{details}"))
    }

    /// What the provider says of the person: in the ID token, and else at its UserInfo endpoint.
    async fn claims_of(&self, tokens: Tokens, nonce: Option<&str>) -> Result<Claims, OidcError> {
        let Provider { name, user_claim, groups_claim, .. } = &self.settings;
        let lacking = || OidcError::Refused(format!("the provider {name} has sent no ID token"));
        let client_id = self.client_id()?;
        let mut claims =
            self.verify_for(&tokens.id_token.ok_or_else(lacking)?, &[client_id]).await?;
        if nonce.is_some() && claims.text("nonce") != nonce {
            return Err(TokenError::Nonce.into());
        }
        // OpenID Connect Core, section 3.1.3.7.
        if claims.text("azp").is_some_and(|party| party != client_id) {
            return Err(TokenError::Audience(client_id.to_owned()).into());
        }
        let is_complete = claims.get(user_claim).is_some() && claims.get(groups_claim).is_some();
        let Some(access_token) = tokens.access_token.filter(|_| !is_complete) else {
            return Ok(claims);
        };
        match self.user_info(&access_token).await {
            Ok(Some(further)) => claims.complete(further)?,
            Ok(None) => {}
            // Many providers have it at another host, which a firewall may keep nodes from.
            Err(error) => claims.lacking = Some(error),
        }
        Ok(claims)
    }

    /// Nothing if the provider has no such endpoint (OpenID Connect Core, section 5.3).
    async fn user_info(&self, access_token: &str) -> Result<Option<Map<String, Value>>, OidcError> {
        let published = self.published().await?;
        let Some(url) = &published.metadata.userinfo_endpoint else { return Ok(None) };
        let unreachable = |reason: String| self.unreachable(&reason);
        let request =
            self.http().await.map_err(unreachable)?.get(secure_url(url).map_err(unreachable)?);
        let (status, body) =
            http::send(request.bearer_auth(access_token)).await.map_err(unreachable)?;
        let claims = serde_json::from_slice(&body).ok().filter(|_| status.is_success());
        claims
            .map(Some)
            .ok_or_else(|| unreachable(format!("{url} answers {status}, with no claims in JSON")))
    }

    async fn ask_for_tokens(
        &self,
        fields: &[(&str, &str)],
    ) -> Result<Result<Tokens, ErrorAnswer>, OidcError> {
        let url = self.endpoint(&self.published().await?.metadata.token_endpoint, "tokens")?;
        self.post(url, fields).await
    }

    /// Sends a form as the client (RFC 6749, section 2.3.1).
    async fn post<T: DeserializeOwned>(
        &self,
        url: reqwest::Url,
        fields: &[(&str, &str)],
    ) -> Result<Result<T, ErrorAnswer>, OidcError> {
        let busy = |_| self.unreachable("too many sign-ins wait for it at this node");
        let _permit = self.sign_ins.try_acquire().map_err(busy)?;
        let mut answer = None;
        for place in self.secret_places().await? {
            let (status, body) = answer.insert(self.send_form(&url, fields, place).await?);
            let error = serde_json::from_slice::<ErrorAnswer>(body).map(|answer| answer.error);
            if *status != StatusCode::UNAUTHORIZED
                && !error.is_ok_and(|error| error == "invalid_client")
            {
                *self.secret_place.lock() = Some(place);
                break;
            }
        }
        let (status, body) = answer.expect("there is always a place");
        // Some providers send their errors with 200.
        if let Ok(error) = serde_json::from_slice(&body)
            && !status.is_server_error()
            && !http::is_busy(status, &body)
        {
            return Ok(Err(error));
        }
        let answer = serde_json::from_slice(&body).ok().filter(|_| status.is_success());
        answer
            .map(Ok)
            .ok_or_else(|| self.unreachable(&format!("it answers {status}, and not as OAuth asks")))
    }

    /// The places to try. A provider lists those that it knows, and may hold each client to one of them.
    async fn secret_places(&self) -> Result<Vec<SecretPlace>, OidcError> {
        let published = self.published().await?;
        let mut methods = published.metadata.token_endpoint_auth_methods_supported.iter().flatten();
        if self.settings.client_secret.is_none()
            || !methods.any(|method| method == "client_secret_post")
        {
            return Ok(vec![SecretPlace::Header]);
        }
        Ok(match *self.secret_place.lock() {
            Some(SecretPlace::Header) => vec![SecretPlace::Header, SecretPlace::Form],
            // Providers disagree on how the header's parts are encoded, and agree on the form.
            _ => vec![SecretPlace::Form, SecretPlace::Header],
        })
    }

    async fn send_form(
        &self,
        url: &reqwest::Url,
        fields: &[(&str, &str)],
        place: SecretPlace,
    ) -> Result<(StatusCode, Vec<u8>), OidcError> {
        let unreachable = |reason: String| self.unreachable(&reason);
        let client_id = self.client_id()?;
        let mut request = self.http().await.map_err(unreachable)?.post(url.clone());
        let mut fields = fields.to_vec();
        fields.push(("client_id", client_id));
        match (&self.settings.client_secret, place) {
            (Some(secret), SecretPlace::Form) => fields.push(("client_secret", &secret.0)),
            (Some(secret), SecretPlace::Header) => {
                request = request.basic_auth(encode(client_id), Some(encode(&secret.0)))
            }
            (None, _) => {}
        }
        let form = form_urlencoded::Serializer::new(String::new()).extend_pairs(fields).finish();
        let request = request.header(CONTENT_TYPE, "application/x-www-form-urlencoded").body(form);
        http::send(request).await.map_err(unreachable)
    }
}

fn encode(text: &str) -> String {
    form_urlencoded::byte_serialize(text.as_bytes()).collect()
}
