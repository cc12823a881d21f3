//! Where rights are asked for beside the peer port: in handshakes, at the etcd API and at S3.

use std::net::SocketAddr;
use std::sync::{Arc, Once};

use async_trait::async_trait;
use onefold_admin::{Access, Kind};
use onefold_etcd::{Need, Warden};
use onefold_s3::{Account, Credentials, CredentialsUnavailable, ObjectOwnership, Secret};
use onefold_tls::{Doorkeeper, Pass, Protocol, Role, Subject};
use onefold_transport::RemoteCode;
use serde_json::json;

use super::audit::{Audit, Deed};
use super::directory::{self, Directory, Latest};
use crate::AccessControl;

/// What all ports share.
#[derive(Debug)]
pub(super) struct Door {
    pub(super) directory: Latest,
    pub(super) audit: Audit,
}

impl Doorkeeper for Door {
    fn admit(&self, _: Protocol, subject: &Subject) -> Option<Pass> {
        let (pass, is_known) = self.directory.with(|it| (it.pass_of(subject), it.is_known()));
        if pass.is_none() && !is_known {
            // Nobody knows yet. The connection ends without a verdict, and the client turns to another node.
            let void = Pass::default();
            void.revoke();
            return Some(void);
        }
        if pass.is_none() {
            // The handshake's own line follows, with the address.
            self.audit.refused(
                &Deed::new(Some(subject), "", "login", json!(null)),
                "the user was removed",
            );
        }
        pass
    }

    fn refused(&self, client: SocketAddr, port: u16, reason: &str) {
        self.audit.refused(&Deed::new(None, client, "connect", json!(port)), reason);
    }
}

impl crate::Security {
    /// What judges the etcd calls on a keyspace, if their port is encrypted.
    pub fn etcd_warden(&self, keyspace: &str) -> Option<Arc<dyn Warden>> {
        self.ports.etcd.as_ref()?;
        Some(Arc::new(EtcdDoor { door: self.door.clone(), keyspace: keyspace.to_owned() }))
    }
}

#[derive(Debug)]
struct EtcdDoor {
    door: Arc<Door>,
    keyspace: String,
}

impl Warden for EtcdDoor {
    fn allows(&self, subject: &Subject, need: Need) -> bool {
        let access = match (subject.role, need) {
            // A certificate that was not made for Onefold is judged as etcd would.
            (None | Some(Role::Admin | Role::Node), _) | (_, Need::Nothing) => return true,
            (_, Need::Administer) => return false,
            (_, Need::Read) => Access::Read,
            (_, Need::Write) => Access::Write,
            (_, Need::Own) => Access::Own,
        };
        self.door
            .directory
            .with(|it| it.permit_of(subject))
            .is_some_and(|it| it.may(access, Kind::Keyspace, &self.keyspace))
    }

    fn audit(&self, event: onefold_etcd::AuditEvent<'_>) {
        let target = json!({ "keyspace": self.keyspace, "name": event.target, "as": event.user });
        let deed = Deed::new(event.subject, event.from, &format!("etcd.{}", event.method), target);
        self.door.audit.ended(&deed.or_by(event.user), event.error, event.is_refused);
    }
}

/// The node as the S3 gateway asks it.
pub(crate) struct S3Door(pub(crate) Arc<AccessControl>);

fn unavailable(error: impl ToString) -> CredentialsUnavailable {
    CredentialsUnavailable { reason: error.to_string() }
}

#[async_trait]
impl Credentials for S3Door {
    async fn secret(&self, access_key: &str) -> Result<Option<Secret>, CredentialsUnavailable> {
        let Some((secret, user)) = self.0.keys.secret(access_key).await.map_err(unavailable)?
        else {
            return Ok(None);
        };
        let Some((name, number)) = user else { return Ok(Some(secret)) };
        let find = |directory: &Directory| directory.permit(directory.find(&name, number)?);
        let permit = match self.0.security.door.directory.with(find) {
            None => find(&*directory::current(&self.0).await.map_err(unavailable)?),
            known => known,
        };
        Ok(permit.map(|it| secret.with_user(it.files.clone())))
    }

    async fn accounts(&self) -> Result<Vec<Account>, CredentialsUnavailable> {
        let accounts = self.0.keys.accounts().await.map_err(unavailable)?;
        accounts.iter().map(|it| Account::named(&it.name).map_err(unavailable)).collect()
    }

    async fn object_ownership(&self) -> Result<ObjectOwnership, CredentialsUnavailable> {
        self.0.keys.usual_ownership().await.map_err(unavailable)
    }

    async fn obstacle_to_encryption(
        &self,
        is_managed: bool,
    ) -> Result<Option<String>, CredentialsUnavailable> {
        static WARNED: Once = Once::new();
        if is_managed && !self.0.is_encrypted_at_rest {
            WARNED.call_once(|| tracing::warn!("a client asks for SSE-S3, and without --encryption-key-file this node keeps the objects' keys in the clear"));
        }
        match self.0.cluster.require_upgrade("server-side encryption").await {
            Err(error) if error.code == RemoteCode::Unavailable => Err(unavailable(error.message)),
            outcome => Ok(outcome.err().map(|error| error.message)),
        }
    }

    fn audit(&self, event: onefold_s3::AuditEvent<'_>) {
        let security = &self.0.security;
        if security.ports.https.is_some() {
            let deed = Deed::new(
                None,
                event.from,
                &format!("s3.{}", event.operation),
                json!(event.target),
            );
            security.door.audit.ended(&deed.or_by(event.user), event.error, event.status == 403);
        }
    }
}
