//! Authentication: which certificates and access keys are valid, and whose they are. The console's is in `console`.

use std::net::SocketAddr;
use std::sync::{Arc, Once};

use futures::future::BoxFuture;
use onefold_authz::{AuditEvent, AuditLog, Origin, Outcome, RequestContext, Subject};
use onefold_records::Consistency;
use onefold_s3::{
    AccessKeys, Account, KeyRefusal, KeyRequest, KeysUnavailable, ObjectOwnership, Secret,
    TemporaryKey,
};
use onefold_tls::{Authenticator, Revocation};
use onefold_transport::RemoteCode;
use onefold_types::Feature;
use serde_json::Value;

use crate::audit::AuditFiles;
use crate::directory::{Directory, Latest};
use crate::key_store::record::KeyUser;
use crate::{AccessControl, temporary_keys};

/// Checks client certificates against the users, in the handshakes of all ports.
#[derive(Debug)]
pub(crate) struct Certificates {
    pub(crate) directory: Arc<Latest>,
    pub(crate) audit: AuditFiles,
}

impl Authenticator for Certificates {
    fn authenticate(&self, subject: &Subject) -> Option<(Subject, Revocation)> {
        let (is_known, is_revoked) =
            self.directory.with(|it| (it.is_known(), it.is_revoked(subject)));
        // Any person's login may have been revoked. Nodes are let in: they bring the directory.
        let is_in_doubt =
            self.directory.is_unread() && subject.role != Some(onefold_authz::Role::Node);
        if let Some(admitted) = (!is_in_doubt).then(|| self.directory.admit(subject)).flatten() {
            return Some(admitted);
        }
        if !is_known {
            // Nobody knows yet. The connection ends without a verdict, and the client turns to another node.
            let revoked = Revocation::default();
            revoked.revoke();
            return Some((subject.clone(), revoked));
        }
        // The handshake's own line follows, with the address.
        let context =
            RequestContext { subject: Some(subject.clone()), user: None, origin: Origin::Unknown };
        let reason = if is_revoked { "the login was revoked" } else { "the user was removed" };
        let lapse = self.directory.with(|directory| directory.lapse_against(subject));
        let reason = lapse.as_deref().unwrap_or(reason);
        self.audit.record(AuditEvent::new(
            &context,
            "login",
            Value::Null,
            Outcome::Refused(reason),
        ));
        None
    }

    fn refused(&self, client: SocketAddr, port: u16, reason: &str) {
        let context = RequestContext::new(None, client);
        self.audit.record(AuditEvent::new(
            &context,
            "connect",
            port.into(),
            Outcome::Refused(reason),
        ));
    }
}

/// Looks up access keys for the S3 gateway.
pub(crate) struct S3Authenticator(pub(crate) Arc<AccessControl>);

fn unavailable(error: impl ToString) -> KeysUnavailable {
    KeysUnavailable { reason: error.to_string() }
}

/// What belongs to a permanent access key.
pub(crate) async fn secret_of_key(
    control: &AccessControl,
    access_key: &str,
) -> Result<Option<Secret>, KeysUnavailable> {
    match control.keys.secret(access_key).await.map_err(unavailable)? {
        Some((secret, Some(user))) => secret_of_user(control, secret, &user).await,
        found => Ok(found.map(|(secret, _)| secret)),
    }
}

/// Limits a secret to what a user may do now; nothing if the user was removed.
pub(crate) async fn secret_of_user(
    control: &AccessControl,
    secret: Secret,
    (name, number): &KeyUser,
) -> Result<Option<Secret>, KeysUnavailable> {
    let latest = &control.security.directory;
    let find = |directory: &Directory| directory.permissions(directory.find(name, *number)?);
    if let Some(user) = latest.with(find) {
        return Ok(Some(secret.with_user(user)));
    }
    // A program that goes on with a key of an expired user must not have all users read for each request.
    if let Some(reason) = latest.with(|known| known.lapse_of(&known.find(name, *number)?.record)) {
        return Ok(Some(secret.suspended(reason)));
    }
    let directory =
        latest.load(&control.system, Consistency::Linearizable).await.map_err(unavailable)?;
    let Some(entry) = directory.find(name, *number) else { return Ok(None) };
    if let Some(reason) = directory.damage_against(&entry.record.subject()) {
        return Err(KeysUnavailable { reason });
    }
    Ok(directory.permissions(entry).map(|user| secret.with_user(user)))
}

impl AccessKeys for S3Authenticator {
    fn secret<'a>(
        &'a self,
        access_key: &'a str,
    ) -> BoxFuture<'a, Result<Option<Secret>, KeysUnavailable>> {
        Box::pin(secret_of_key(&self.0, access_key))
    }

    fn secret_with_token<'a>(
        &'a self,
        access_key: &'a str,
        session_token: &'a str,
    ) -> BoxFuture<'a, Result<Secret, KeyRefusal>> {
        Box::pin(temporary_keys::secret(&self.0, access_key, session_token))
    }

    fn issue<'a>(
        &'a self,
        request: KeyRequest<'a>,
    ) -> BoxFuture<'a, Result<TemporaryKey, KeyRefusal>> {
        Box::pin(temporary_keys::issue(&self.0, request, self.audit_log()))
    }

    fn note_use(&self, access_key: &str) {
        self.0.keys.note_use(access_key);
    }

    fn accounts(&self) -> BoxFuture<'_, Result<Vec<Account>, KeysUnavailable>> {
        Box::pin(async move {
            let accounts = self.0.keys.accounts().await.map_err(unavailable)?;
            accounts.iter().map(|it| Account::named(&it.name).map_err(unavailable)).collect()
        })
    }

    fn object_ownership(&self) -> BoxFuture<'_, Result<ObjectOwnership, KeysUnavailable>> {
        Box::pin(async move { self.0.keys.usual_ownership().await.map_err(unavailable) })
    }

    fn obstacle_to_encryption(
        &self,
        is_managed: bool,
    ) -> BoxFuture<'_, Result<Option<String>, KeysUnavailable>> {
        Box::pin(async move {
            static WARNED: Once = Once::new();
            if is_managed && !self.0.is_encrypted_at_rest {
                WARNED.call_once(|| tracing::warn!("a client asks for SSE-S3, and without --encryption-key-file this node keeps the objects' keys in the clear"));
            }
            match self
                .0
                .cluster
                .require_feature(Feature::ObjectEncryption, "server-side encryption")
                .await
            {
                Err(error) if error.code == RemoteCode::Unavailable => {
                    Err(unavailable(error.message))
                }
                outcome => Ok(outcome.err().map(|error| error.message)),
            }
        })
    }

    fn has_feature(&self, feature: Feature) -> BoxFuture<'_, bool> {
        Box::pin(async move { self.0.cluster.has_feature(feature).await })
    }

    fn audit_log(&self) -> Option<&dyn AuditLog> {
        let security = &self.0.security;
        security.ports.https.as_ref()?;
        Some(&security.audit)
    }
}
