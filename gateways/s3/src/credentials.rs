//! Access keys: who holds them, and how the signature check gets at them.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use futures::future::BoxFuture;
use onefold_authz::s3::{Account, Requester};
use onefold_authz::{AuditEvent, AuditLog, Origin, Outcome, Permissions, RequestContext};
use onefold_types::Feature;
use parking_lot::Mutex;
use s3s::auth::{S3Auth, SecretKey};
use s3s::{S3Error, S3Result, s3_error};
use serde::Serialize;
use thiserror::Error;

use crate::object_ownership::ObjectOwnership;
use crate::policy::Policy;
use crate::temporary::{KeyRefusal, KeyRequest, TemporaryKey};

/// Longest access key that is looked up; longer ones do not exist.
const ACCESS_KEY_BYTES_MAX: usize = 128;

const NO_TEMPORARY_KEYS: &str = "this server has no temporary keys";

/// What belongs to an access key.
#[derive(Clone)]
pub struct Secret {
    key: String,
    loopback_only: bool,
    policy: Option<String>,
    account: Account,
    user: Option<Arc<Permissions>>,
    /// The name that policies know it by, if it is temporary or has replaced another key.
    principal: Option<String>,
    /// Only a temporary key has any.
    session_policies: Vec<String>,
    suspension: Option<String>,
}

impl Secret {
    /// The secret access key, and whether it works only for clients on the node's own machine.
    pub fn new(key: impl Into<String>, loopback_only: bool) -> Self {
        Self {
            key: key.into(),
            loopback_only,
            policy: None,
            account: Account::default(),
            user: None,
            principal: None,
            session_policies: Vec::new(),
            suspension: None,
        }
    }

    /// The secret access key.
    pub fn key(&self) -> &str {
        &self.key
    }

    /// Whose key it is.
    pub fn account(&self) -> &Account {
        &self.account
    }

    /// The permissions of its user, if it has one.
    pub fn user(&self) -> Option<&Permissions> {
        self.user.as_deref()
    }

    /// The name that policies know it by, if that is not its own or its user's.
    pub fn principal(&self) -> Option<&str> {
        self.principal.as_deref()
    }

    /// Has policies know it by the name of a key that it has replaced.
    #[must_use]
    pub fn with_principal(self, principal: Option<String>) -> Self {
        Self { principal, ..self }
    }

    /// Whether it [does not work now](Self::suspended).
    pub fn is_suspended(&self) -> bool {
        self.suspension.is_some()
    }

    /// Makes it a key that exists and does not work now, for a reason that its holder is told.
    #[must_use]
    pub fn suspended(self, reason: String) -> Self {
        Self { suspension: Some(reason), ..self }
    }

    /// A temporary key with a secret of its own. It acts as `principal`, whose rights this one has, and each of the
    /// policies narrows it.
    #[must_use]
    pub fn temporary(self, key: String, principal: String, session_policies: Vec<String>) -> Self {
        Self { key, principal: Some(principal), session_policies, ..self }
    }

    /// Limits the key to what a policy allows, one that
    /// [`check_key_policy`](crate::check_key_policy) takes.
    #[must_use]
    pub fn with_policy(self, policy: Option<String>) -> Self {
        Self { policy, ..self }
    }

    /// Makes the key one of this account instead of the first.
    #[must_use]
    pub fn with_account(self, account: Account) -> Self {
        Self { account, ..self }
    }

    /// Limits the key to what its user may do.
    #[must_use]
    pub fn with_user(self, user: Arc<Permissions>) -> Self {
        Self { user: Some(user), ..self }
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Secret").field("loopback_only", &self.loopback_only).finish_non_exhaustive()
    }
}

/// The keys cannot be looked up now: the cluster has no leader, or is overloaded.
#[derive(Clone, Debug, Error)]
#[error("access keys cannot be looked up now: {reason}; try again")]
pub struct KeysUnavailable {
    /// Why not.
    pub reason: String,
}

/// Authentication: where the secrets of access keys are found. It decides nothing.
pub trait AccessKeys: Send + Sync {
    /// The secret of an access key; `None` when there is no such key. Called for every request.
    ///
    /// # Errors
    /// [`KeysUnavailable`], which the client sees as `ServiceUnavailable` and retries.
    fn secret<'a>(
        &'a self,
        access_key: &'a str,
    ) -> BoxFuture<'a, Result<Option<Secret>, KeysUnavailable>>;

    /// The secret of an access key whose request has a session token. Called for every such request.
    ///
    /// # Errors
    /// When the token is not valid for this key.
    fn secret_with_token<'a>(
        &'a self,
        _access_key: &'a str,
        _session_token: &'a str,
    ) -> BoxFuture<'a, Result<Secret, KeyRefusal>> {
        Box::pin(async { Err(KeyRefusal::InvalidToken(NO_TEMPORARY_KEYS.to_owned())) })
    }

    /// Issues a temporary key.
    ///
    /// # Errors
    /// When the client's proof does not hold, or it asks for more than it can have.
    fn issue<'a>(
        &'a self,
        _request: KeyRequest<'a>,
    ) -> BoxFuture<'a, Result<TemporaryKey, KeyRefusal>> {
        Box::pin(async { Err(KeyRefusal::Invalid(NO_TEMPORARY_KEYS.to_owned())) })
    }

    /// The accounts that have keys. Called when a list or a policy names one.
    ///
    /// # Errors
    /// As for [`secret`](Self::secret).
    fn accounts(&self) -> BoxFuture<'_, Result<Vec<Account>, KeysUnavailable>> {
        Box::pin(async move { Ok(vec![Account::default()]) })
    }

    /// Who gets the objects of buckets that are created without a word about it.
    ///
    /// # Errors
    /// As for [`secret`](Self::secret).
    fn object_ownership(&self) -> BoxFuture<'_, Result<ObjectOwnership, KeysUnavailable>> {
        Box::pin(async move { Ok(ObjectOwnership::default()) })
    }

    /// Why no object can be encrypted now, with a key that the cluster manages or with a client's.
    ///
    /// # Errors
    /// As for [`secret`](Self::secret).
    fn obstacle_to_encryption(
        &self,
        _is_managed: bool,
    ) -> BoxFuture<'_, Result<Option<String>, KeysUnavailable>> {
        Box::pin(async move { Ok(None) })
    }

    /// Hears of each request with a valid signature. It must not wait.
    fn note_use(&self, _access_key: &str) {}

    /// Whether the cluster's level is known to have a feature.
    fn has_feature(&self, _feature: Feature) -> BoxFuture<'_, bool> {
        Box::pin(async move { true })
    }

    /// What takes each refused request, and each that changes a bucket or who may do what with an object.
    fn audit_log(&self) -> Option<&dyn AuditLog> {
        None
    }
}

/// Why an access key does not work for a client.
#[derive(Clone, Debug, Error)]
#[error("{0}")]
pub struct UnusableKey(pub(crate) String);

/// How a client is connected.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Peer {
    pub(crate) address: IpAddr,
    pub(crate) is_encrypted: bool,
}

impl Peer {
    /// The scheme of the URLs that this client is given.
    pub(crate) fn scheme(&self) -> &'static str {
        if self.is_encrypted { "https" } else { "http" }
    }
}

/// The credentials as one connection's signature checks see them.
#[derive(Clone)]
pub(crate) struct ConnectionAuth {
    credentials: Arc<dyn AccessKeys>,
    /// The client of the request at hand: a proxy sends those of many on one connection.
    peer: Arc<Mutex<Peer>>,
    /// The key that was looked up last, with its policy: that of the request at hand, since a connection
    /// has one at a time.
    found: Arc<Mutex<Option<Found>>>,
    /// What that request is.
    operation: Arc<Mutex<String>>,
    tokens: Arc<Mutex<Tokens>>,
}

/// What is known of the tokens of the request at hand.
#[derive(Default)]
struct Tokens {
    session_token: Option<String>,
    /// Why a token was refused, for the audit log.
    refusal: Option<String>,
}

struct Found {
    user: Option<Arc<Permissions>>,
    access_key: String,
    /// The permanent key behind a temporary one; otherwise the key itself.
    principal: String,
    secret_key: SecretKey,
    account: Account,
    policy: Option<Arc<Policy>>,
    session_policies: Vec<Arc<Policy>>,
    /// Whether the request's signature has proved right.
    is_verified: bool,
}

impl ConnectionAuth {
    pub(crate) fn new(credentials: Arc<dyn AccessKeys>, peer: Peer) -> Self {
        Self {
            credentials,
            peer: Arc::new(peer.into()),
            found: Arc::default(),
            operation: Arc::default(),
            tokens: Arc::default(),
        }
    }

    /// How the client is connected.
    pub(crate) fn peer(&self) -> Peer {
        *self.peer.lock()
    }

    pub(crate) fn set_peer(&self, peer: Peer) {
        *self.peer.lock() = peer;
    }

    /// Says which session token the request at hand has. Clients send an empty one for none.
    pub(crate) fn set_session_token(&self, token: Option<String>) {
        self.tokens.lock().session_token = token.filter(|token| !token.is_empty());
    }

    pub(crate) fn session_token(&self) -> Option<String> {
        self.tokens.lock().session_token.clone()
    }

    /// Has the node issue a temporary key.
    pub(crate) async fn issue(&self, request: KeyRequest<'_>) -> S3Result<TemporaryKey> {
        self.credentials.issue(request).await.map_err(|refusal| self.refuse(&refusal))
    }

    fn refuse(&self, refusal: &KeyRefusal) -> S3Error {
        if refusal.is_audited() {
            self.tokens.lock().refusal = Some(refusal.to_string());
        }
        refusal.to_s3_error()
    }

    /// Makes a key that of the request at hand.
    ///
    /// # Errors
    /// When it does not work for this client, or is damaged.
    fn hold(&self, access_key: &str, secret: Secret) -> S3Result<SecretKey> {
        if secret.loopback_only && !self.peer().address.to_canonical().is_loopback() {
            return Err(s3_error!(
                AccessDenied,
                "this access key works only on the machine of the node itself; \
                 create one for remote clients with `onefold s3 key create`"
            ));
        }
        if let Some(reason) = secret.suspension {
            return Err(self.refuse(&KeyRefusal::Denied(reason)));
        }
        let shared = |parsed: Result<Policy, _>| {
            parsed.map(Arc::new).map_err(|error: onefold_authz::s3::PolicyError| {
                tracing::warn!(access_key, %error, "the policy of an access key is damaged");
                s3_error!(InternalError, "the policy of the access key is damaged; create it again")
            })
        };
        let policy = secret.policy.as_deref().map(Policy::of_key).map(shared).transpose()?;
        let session_policies =
            secret.session_policies.iter().map(|text| shared(Policy::of_session(text)));
        let session_policies = session_policies.collect::<S3Result<_>>()?;
        let (access_key, account) = (access_key.to_owned(), secret.account);
        let secret_key = SecretKey::from(secret.key);
        let found = Found {
            principal: secret.principal.unwrap_or_else(|| access_key.clone()),
            access_key,
            secret_key: secret_key.clone(),
            account,
            user: secret.user,
            policy,
            session_policies,
            is_verified: false,
        };
        *self.found.lock() = Some(found);
        Ok(secret_key)
    }

    /// Whoever holds the key whose secret was just looked up and verified.
    ///
    /// # Errors
    /// `InternalError` if it was another one.
    pub(crate) fn requester(
        &self,
        access_key: &str,
        auth_type: &'static str,
    ) -> S3Result<Requester> {
        let mut found = self.found.lock();
        let found = found.as_mut().filter(|found| found.access_key == access_key);
        let found = found.ok_or_else(|| s3_error!(InternalError, "the key was not looked up"))?;
        found.is_verified = true;
        self.credentials.note_use(access_key);
        let of_key = || Requester {
            access_key: Some(found.principal.clone()),
            account: Some(found.account.clone()),
            ..Requester::default()
        };
        Ok(Requester {
            auth_type: Some(auth_type),
            policy: found.policy.clone(),
            session_policies: found.session_policies.clone(),
            ..found.user.clone().map_or_else(of_key, Requester::of_user)
        })
    }

    /// The holder of a key whom somebody else has authenticated.
    pub(crate) fn assume(
        &self,
        access_key: &str,
        secret: Secret,
    ) -> Result<Requester, UnusableKey> {
        let requester =
            self.hold(access_key, secret).and_then(|_| self.requester(access_key, "REST-HEADER"));
        requester.map_err(|error| UnusableKey(error.message().unwrap_or_default().to_owned()))
    }

    /// The key with which `requester` has signed the request at hand.
    pub(crate) fn held_key(&self, requester: &Requester) -> HeldKey {
        let found = self.found.lock();
        let found = found.as_ref().filter(|_| requester.access_key.is_some());
        HeldKey {
            credentials: Arc::clone(&self.credentials),
            peer: self.peer(),
            key: found.map(|found| (found.access_key.clone(), found.secret_key.clone())),
            session_token: self.session_token(),
            is_signature_v2: requester.is_signature_v2,
        }
    }

    /// Who has signed the request at hand. A wrong signature is nobody's.
    pub(crate) fn signer(&self) -> Signer {
        let found = self.found.lock();
        let Some(found) = found.as_ref().filter(|found| found.is_verified) else {
            return Signer::default();
        };
        let has_parent_key = found.user.is_none() && found.principal != found.access_key;
        Signer {
            parent_key: has_parent_key.then(|| found.principal.clone()),
            user: found.user.as_ref().map(|user| user.name.clone()),
            access_key: Some(found.access_key.clone()),
            account: Some(found.account.name().to_owned()),
        }
    }

    pub(crate) fn note_operation(&self, name: &str) {
        name.clone_into(&mut self.operation.lock());
    }

    /// The operation of the current request; its HTTP method until the operation is known.
    pub(crate) fn operation(&self) -> impl std::ops::Deref<Target = String> {
        self.operation.lock()
    }

    /// Forgets the request at hand, after telling the audit log of it if that wants it.
    pub(crate) fn end_request(
        &self,
        (bucket, key): (&str, &str),
        status: u16,
        error: Option<&str>,
    ) {
        let found = self.found.lock().take();
        let Tokens { refusal, .. } = std::mem::take(&mut *self.tokens.lock());
        let Some(log) = self.credentials.audit_log() else { return };
        let operation = &*self.operation.lock();
        let changes =
            ["Put", "Create", "Delete"].iter().find_map(|verb| operation.strip_prefix(verb));
        let rules = [
            "Bucket",
            "PublicAccess",
            "ObjectAcl",
            "ObjectLock",
            "ObjectLegalHold",
            "ObjectRetention",
        ];
        // Strangers must not be able to fill the log of changes with their failures.
        let is_known = found.is_some() || error.is_none();
        let is_refused = status == 403 || refusal.is_some();
        if is_refused
            || is_known && changes.is_some_and(|what| rules.iter().any(|it| what.starts_with(it)))
        {
            // A key that does not exist may be a mistyped secret, and is not named.
            let user = found.map(|it| it.user.map_or(it.principal, |user| user.name.clone()));
            let context =
                RequestContext { subject: None, user, origin: Origin::Host(self.peer().address) };
            let target = format!("/{bucket}/{key}");
            let outcome = Outcome::of(refusal.as_deref().or(error), is_refused);
            let is_of_sts = operation.starts_with("AssumeRole") || operation == "GetCallerIdentity";
            let api = if is_of_sts { "sts" } else { "s3" };
            log.record(AuditEvent::new(
                &context,
                &format!("{api}.{operation}"),
                target.into(),
                outcome,
            ));
        }
    }
}

/// Whose signature a request has.
#[derive(Default, Serialize)]
pub(crate) struct Signer {
    pub(crate) user: Option<String>,
    pub(crate) access_key: Option<String>,
    /// The permanent key that a temporary one came from, if there is no user to name.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) parent_key: Option<String>,
    pub(crate) account: Option<String>,
}

/// The key in the header of a request whose answer may outlast the key's rights.
pub(crate) struct HeldKey {
    credentials: Arc<dyn AccessKeys>,
    pub(crate) peer: Peer,
    /// None for an anonymous client.
    key: Option<(String, SecretKey)>,
    session_token: Option<String>,
    is_signature_v2: bool,
}

impl HeldKey {
    /// Its holder, with the rights that the key and its user have now.
    ///
    /// # Errors
    /// When the key was removed, has another secret, or cannot be looked up.
    pub(crate) async fn requester(&self) -> S3Result<Requester> {
        let Some((access_key, secret_key)) = &self.key else { return Ok(Requester::default()) };
        let auth = ConnectionAuth::new(Arc::clone(&self.credentials), self.peer);
        auth.set_session_token(self.session_token.clone());
        if auth.get_secret_key(access_key).await?.expose() != secret_key.expose() {
            return Err(s3_error!(AccessDenied, "the access key has been replaced"));
        }
        let requester = auth.requester(access_key, "REST-HEADER")?;
        Ok(Requester { is_signature_v2: self.is_signature_v2, ..requester })
    }
}

#[async_trait]
impl S3Auth for ConnectionAuth {
    async fn get_secret_key(&self, access_key: &str) -> S3Result<SecretKey> {
        let unknown =
            || s3_error!(InvalidAccessKeyId, "the access key does not exist in this cluster");
        if access_key.len() > ACCESS_KEY_BYTES_MAX {
            return Err(unknown());
        }
        if let Some(token) = self.session_token() {
            let secret = self.credentials.secret_with_token(access_key, &token).await;
            return self.hold(access_key, secret.map_err(|refusal| self.refuse(&refusal))?);
        }
        let found = self.credentials.secret(access_key).await;
        let secret =
            found.map_err(|error| s3_error!(ServiceUnavailable, "{error}"))?.ok_or_else(unknown)?;
        self.hold(access_key, secret)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct OneKey {
        loopback_only: bool,
    }

    impl AccessKeys for OneKey {
        fn secret<'a>(
            &'a self,
            _: &'a str,
        ) -> BoxFuture<'a, Result<Option<Secret>, KeysUnavailable>> {
            Box::pin(async move { Ok(Some(Secret::new("secret", self.loopback_only))) })
        }
    }

    #[tokio::test]
    async fn a_key_for_loopback_works_only_there() {
        let works = async |peer: &str, loopback_only: bool| {
            let auth = ConnectionAuth::new(
                Arc::new(OneKey { loopback_only }),
                Peer { address: peer.parse().unwrap(), is_encrypted: false },
            );
            auth.get_secret_key("key").await.is_ok()
        };
        for peer in ["127.0.0.1", "127.9.9.9", "::1", "::ffff:127.0.0.1"] {
            assert!(works(peer, true).await, "{peer}");
        }
        for peer in ["10.0.0.1", "0.0.0.0", "::", "::ffff:10.0.0.1"] {
            assert!(!works(peer, true).await, "{peer}");
            assert!(works(peer, false).await, "{peer}");
        }
    }

    #[test]
    fn a_secret_is_never_shown() {
        assert!(!format!("{:?}", Secret::new("hunter2", false)).contains("hunter2"));
    }
}
