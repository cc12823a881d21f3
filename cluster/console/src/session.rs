//! Who asks.
//!
//! A session is sealed with a secret of the cluster and kept by the browser, so every node knows it
//! without a majority. It names a user or an access key and holds no rights: those are looked up for each
//! request. It has two halves, since a browser sends a cookie to every port of a host, and so to users'
//! services: the *proof* is kept in the storage of the page's origin.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use axum::response::IntoResponse;
use base64::prelude::{BASE64_URL_SAFE_NO_PAD as BASE64, Engine};
use futures::future::BoxFuture;
use hyper::header::{COOKIE, SET_COOKIE};
use hyper::{HeaderMap, StatusCode};
use onefold_authz::{AuditEvent, AuditLog, LoginId, Outcome, RequestContext, Role, Subject};
use onefold_cipher::Key;
use onefold_s3::Secret;
use onefold_transport::RemoteError;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::json;

use crate::front::ApiRequest;
use crate::reply::{Refusal, Reply, json, parse};

const SESSION_LIFETIME: Duration = Duration::from_secs(12 * 3600);
/// Of a request to sign in.
pub(crate) const SIGN_IN_BYTES_MAX: usize = 4 << 10;
pub(crate) const PROOF_HEADER: &str = "onefold-proof";

/// Authentication: what the node knows of users, keys and sessions. Links and access keys sign in without a majority.
pub trait Authenticator: Send + Sync {
    /// What all nodes seal sessions with.
    fn secret(&self) -> BoxFuture<'_, Result<Key, RemoteError>>;

    /// Uses up the code of a link, and says who made it.
    fn redeem<'a>(&'a self, code: &'a str) -> BoxFuture<'a, Result<Option<Subject>, RemoteError>>;

    /// The identity providers at which people can sign in.
    fn providers(&self) -> Vec<String>;

    /// The page of a provider that sends the browser back to `redirect_url`, and a ticket for that moment.
    fn begin_sign_in<'a>(
        &'a self,
        provider: &'a str,
        redirect_url: &'a str,
    ) -> BoxFuture<'a, Result<(String, String), RemoteError>>;

    /// Who has signed in there, and until which second, by the query with which the browser has come back.
    fn finish_sign_in<'a>(
        &'a self,
        ticket: &'a str,
        query: &'a str,
    ) -> BoxFuture<'a, Result<(Subject, u64), RemoteError>>;

    /// What holds for somebody now; nothing for a user who was removed, or a login that was revoked.
    fn user(&self, subject: &Subject) -> Option<Identity>;

    /// What such a user may do now.
    fn permissions(&self, subject: &Subject) -> Option<std::sync::Arc<onefold_authz::Permissions>>;

    /// The access key of this name; nothing for one that was removed.
    fn access_key<'a>(
        &'a self,
        name: &'a str,
    ) -> BoxFuture<'a, Result<Option<AccessKey>, RemoteError>>;

    /// Notes for so long that a session is over.
    fn end(&self, session: u64, remaining: Duration) -> BoxFuture<'_, Result<(), RemoteError>>;

    /// Whether that was noted.
    fn has_ended(&self, session: u64) -> BoxFuture<'_, Result<bool, RemoteError>>;

    /// What takes sign-ins, sign-outs and shared links.
    fn audit_log(&self) -> &dyn AuditLog;
}

/// As whom somebody's requests are judged.
pub struct Identity {
    /// A user's, or an access key's.
    pub name: String,
    /// For the cluster's calls. Without one, a session reaches only files.
    pub subject: Option<Subject>,
    /// For the S3 gateway.
    pub files: Secret,
}

/// What belongs to an access key.
pub struct AccessKey {
    /// Its secret.
    pub secret_key: String,
    /// What tells it from an earlier key with the same name and secret.
    pub number: u64,
    /// Whether it works only from the node's own machine.
    pub loopback_only: bool,
    /// Who shows it.
    pub identity: Identity,
}

/// Whom a session or a shared link stands for.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) enum Who {
    User {
        name: String,
        role: Option<Role>,
        number: Option<u64>,
        /// The login that asked for the link. The session ends when that is revoked.
        #[serde(default)]
        login: Option<LoginId>,
        #[serde(default)]
        generation: u32,
    },
    /// With a digest of its secret, and its number: a key of the same name is another one.
    Key {
        name: String,
        digest: String,
        /// None from a node of release 0.4.0.
        #[serde(default)]
        number: Option<u64>,
    },
}

impl From<Subject> for Who {
    fn from(Subject { name, role, user, login, generation }: Subject) -> Self {
        Self::User { name, role, number: user, login, generation }
    }
}

#[derive(Serialize, Deserialize)]
struct Claims {
    id: u64,
    who: Who,
    ends_s: u64,
}

/// A request's session, which holds.
pub(crate) struct Session {
    claims: Claims,
    pub(crate) identity: Identity,
}

impl Session {
    pub(crate) fn who(&self) -> Who {
        self.claims.who.clone()
    }
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Shown {
    Link(String),
    Key { access_key: String, secret_key: String },
    Provider { ticket: String, query: String },
}

#[derive(Deserialize)]
struct ProviderChoice {
    provider: String,
    redirect_url: String,
}

pub(crate) fn now_s() -> u64 {
    SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs()
}

/// Makes text that only nodes of one cluster can read or forge, and that serves one purpose.
pub(crate) struct Seal {
    key: Key,
    cluster: String,
}

impl Seal {
    pub(crate) fn close(&self, purpose: &str, value: &impl Serialize) -> String {
        let plain = serde_json::to_vec(value).expect("plain data always serializes");
        BASE64.encode(self.key.seal(self.context(purpose).as_bytes(), &plain))
    }

    pub(crate) fn open<T: DeserializeOwned>(&self, purpose: &str, text: &str) -> Option<T> {
        let plain = self.key.open(self.context(purpose).as_bytes(), &BASE64.decode(text).ok()?)?;
        serde_json::from_slice(&plain).ok()
    }

    /// A cluster that was restored from another one has that one's secret.
    fn context(&self, purpose: &str) -> String {
        format!("{purpose} {}", self.cluster)
    }

    fn digest(&self, secret_key: &str) -> String {
        BASE64.encode(self.key.derive("access key", secret_key.as_bytes()))
    }

    fn session(&self, cookie: &str, proof: &str, now_s: u64) -> Option<Claims> {
        let claims: Claims = self.open("cookie", cookie)?;
        (self.open("proof", proof) == Some(claims.id) && now_s < claims.ends_s).then_some(claims)
    }
}

impl ApiRequest {
    pub(crate) async fn seal(&self) -> Result<Seal, Refusal> {
        Ok(Seal {
            key: self.backend.authenticator.secret().await?,
            cluster: self.backend.cluster.to_string(),
        })
    }

    /// Nothing if the user or the key is gone.
    pub(crate) async fn identity(
        &self,
        seal: &Seal,
        who: &Who,
    ) -> Result<Option<Identity>, Refusal> {
        Ok(match who {
            &Who::User { ref name, role, number, login, generation } => self
                .backend
                .authenticator
                .user(&Subject { name: name.clone(), role, user: number, login, generation }),
            Who::Key { name, digest, number } => {
                let is_near = self.client.ip().to_canonical().is_loopback();
                let key = self.backend.authenticator.access_key(name).await?;
                key.filter(|it| {
                    seal.digest(&it.secret_key) == *digest
                        && number.is_none_or(|number| number == it.number)
                        && (is_near || !it.loopback_only)
                })
                .map(|it| it.identity)
            }
        })
    }

    pub(crate) async fn begin_sign_in(&self, body: &[u8]) -> Reply {
        let ProviderChoice { provider, redirect_url } = parse(body)?;
        let (url, ticket) =
            self.backend.authenticator.begin_sign_in(&provider, &redirect_url).await?;
        json(&json!({ "url": url, "ticket": ticket }))
    }

    pub(crate) async fn sign_in(&self, body: &[u8]) -> Reply {
        let seal = self.seal().await?;
        let mut ends_s = now_s() + SESSION_LIFETIME.as_secs();
        let (who, refusal) = match parse(body)? {
            Shown::Link(code) => (
                self.backend.authenticator.redeem(&code).await?.map(Who::from),
                "the link was used already, or has expired; `onefold console` prints a new one",
            ),
            Shown::Key { access_key, secret_key } => {
                let key = self.backend.authenticator.access_key(&access_key).await?;
                let digest = seal.digest(&secret_key);
                let who =
                    key.map(|key| Who::Key { name: access_key, digest, number: Some(key.number) });
                (
                    who,
                    "the access key or its secret is wrong, or the key works only on the node's own machine",
                )
            }
            Shown::Provider { ticket, query } => {
                let finished = self.backend.authenticator.finish_sign_in(&ticket, &query).await;
                if let Err(error) = &finished {
                    self.audit(None, "console.sign_in", None, Some(&error.message));
                }
                let (subject, sign_in_ends_s) = finished?;
                ends_s = ends_s.min(sign_in_ends_s);
                (Some(subject.into()), "the user has no rights now; ask an administrator")
            }
        };
        let identity = match &who {
            Some(who) => self.identity(&seal, who).await?,
            None => None,
        };
        self.audit(
            identity.as_ref(),
            "console.sign_in",
            None,
            identity.is_none().then_some(refusal),
        );
        let who = who.filter(|_| identity.is_some());
        let who = who.ok_or_else(|| Refusal::new(StatusCode::UNAUTHORIZED, refusal))?;
        let claims = Claims { id: rand::random(), who, ends_s };
        let cookie = self.cookie(&seal.close("cookie", &claims), SESSION_LIFETIME);
        let proof = json!({ "proof": seal.close("proof", &claims.id) });
        Ok(([(SET_COOKIE, cookie)], json(&proof)?).into_response())
    }

    pub(crate) async fn session(
        &self,
        headers: &HeaderMap,
        proof: Option<&str>,
    ) -> Result<Session, Refusal> {
        let over =
            || Refusal::new(StatusCode::UNAUTHORIZED, "the session has ended; sign in again");
        let proof = proof.ok_or_else(over)?;
        let (seal, name) = (self.seal().await?, self.cookie_name());
        // Other ports of the host can set cookies of the same name.
        let claims = (headers.get_all(COOKIE).iter())
            .flat_map(|line| line.as_bytes().split(|byte| *byte == b';'))
            .filter_map(|cookie| str::from_utf8(cookie).ok()?.trim().strip_prefix(&name))
            .find_map(|cookie| seal.session(cookie, proof, now_s()))
            .ok_or_else(over)?;
        if self.backend.authenticator.has_ended(claims.id).await? {
            return Err(over());
        }
        let identity = self.identity(&seal, &claims.who).await?.ok_or_else(over)?;
        Ok(Session { claims, identity })
    }

    pub(crate) fn describe(&self, Session { claims, identity }: &Session) -> Reply {
        json(&json!({
            "name": identity.name,
            "role": identity.subject.as_ref().and_then(|it| it.role),
            "is_user": identity.subject.as_ref().is_some_and(|it| it.user.is_some()),
            "ends_s": claims.ends_s,
            "cluster": self.backend.cluster.to_string(),
            "node": self.backend.node,
            "version": env!("CARGO_PKG_VERSION"),
        }))
    }

    pub(crate) async fn sign_out(&self, Session { claims, identity }: &Session) -> Reply {
        let remaining = Duration::from_secs(claims.ends_s.saturating_sub(now_s()) + 1);
        self.backend.authenticator.end(claims.id, remaining).await?;
        self.audit(Some(identity), "console.sign_out", None, None);
        Ok(([(SET_COOKIE, self.cookie("", Duration::ZERO))], json(&())?).into_response())
    }

    pub(crate) fn audit(
        &self,
        who: Option<&Identity>,
        action: &str,
        target: Option<&str>,
        refusal: Option<&str>,
    ) {
        let context = RequestContext::new(who.and_then(|it| it.subject.clone()), self.client);
        let context = RequestContext { user: who.map(|it| it.name.clone()), ..context };
        let event = AuditEvent::new(&context, action, json!(target), Outcome::of(refusal, true));
        self.backend.authenticator.audit_log().record(event);
    }

    /// With its `=`. It tells the port, so that consoles on one host do not take each other's place.
    fn cookie_name(&self) -> String {
        format!("onefold-{}=", self.port)
    }

    fn cookie(&self, value: &str, lifetime: Duration) -> String {
        let (name, seconds) = (self.cookie_name(), lifetime.as_secs());
        let secure = if self.is_encrypted { "; Secure" } else { "" };
        format!("{name}{value}; Max-Age={seconds}; Path=/api; HttpOnly; SameSite=Strict{secure}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_needs_its_two_halves_its_cluster_and_its_time() {
        let seal = Seal { key: Key::random(), cluster: "a".to_owned() };
        let who = Who::User {
            name: "ann".to_owned(),
            role: None,
            number: None,
            login: None,
            generation: 0,
        };
        let cookie = seal.close("cookie", &Claims { id: 7, who, ends_s: 100 });
        let proof = seal.close("proof", &7);
        assert!(seal.session(&cookie, &proof, 99).is_some());
        assert!(seal.session(&cookie, &proof, 100).is_none());
        assert!(seal.session(&cookie, &seal.close("proof", &8), 99).is_none());
        assert!(seal.session(&cookie, &seal.close("share", &7), 99).is_none());
        assert!(seal.session(&cookie[1..], &proof, 99).is_none());
        let restored = Seal { cluster: "b".to_owned(), ..seal };
        assert!(restored.session(&cookie, &proof, 99).is_none());
    }
}
