//! Who may call what at the peer port. What no file here allows is for administrators.

mod cluster;
mod files;
mod jobs;
mod keys;
mod targets;

use std::net::IpAddr;
use std::sync::Arc;

use async_trait::async_trait;
use onefold_admin::{
    Access, DeployService, Kind, OpenConsole, Redeem, SetBackupSchedule, TakeOverService,
    UpgradeService,
};
use onefold_authz::{Denial, Principal};
use onefold_cipher::Key;
use onefold_mapreduce::methods::SubmitMethod;
use onefold_tls::Role;
use onefold_transport::{
    Guard, HeldAnswer, HeldCall, Method, MethodId, RemoteCode, RemoteError, Visitor,
};
use tokio::sync::OnceCell;

use super::audit::Deed;
use super::permit::Permit;
use crate::AccessControl;

type Outcome = Result<HeldAnswer, RemoteError>;

/// What nodes call before they have a number, or through a client of their own. The router keeps the rest.
const OF_NODES: [&str; 6] = [
    "node.probe",
    "node.join",
    "node.exchange",
    "kv.lease_keep_alive_here",
    "kv.lease_left_here",
    "kv.lease_renew_here",
];

/// Calls that start work on the caller's behalf. It gets an owner, even if the caller is an administrator.
const DELEGATING: [MethodId; 5] = [
    SubmitMethod::ID,
    DeployService::ID,
    UpgradeService::ID,
    TakeOverService::ID,
    SetBackupSchedule::ID,
];

pub(super) struct PeerGuard {
    node: Arc<AccessControl>,
    /// What vouchers are made with.
    secret: OnceCell<Key>,
}

/// A user's call.
struct Visit<'a> {
    node: &'a AccessControl,
    secret: &'a OnceCell<Key>,
    permit: Arc<Permit>,
    from: IpAddr,
}

impl PeerGuard {
    pub(super) fn new(node: &Arc<AccessControl>) -> Self {
        Self { node: node.clone(), secret: OnceCell::new() }
    }

    async fn decide(&self, visitor: &Visitor, call: HeldCall) -> Outcome {
        let (Self { node, secret }, name) = (self, call.name());
        let system = name.split('.').next();
        if OF_NODES.contains(&name) {
            return denied(format!("only nodes of the cluster may call {name}"));
        }
        if call.method == OpenConsole::ID
            && let Some(subject) = visitor.subject.clone().filter(|it| it.role.is_some())
        {
            return HeldAnswer::new::<OpenConsole>(&super::console::link(node, subject));
        }
        if call.method == Redeem::ID
            || visitor.role() == Some(Role::Admin) && !DELEGATING.contains(&call.method)
        {
            return call.run().await;
        }
        let permit =
            node.security.door.directory.with(|it| it.permit_of(visitor.subject.as_ref()?));
        let Some(permit) = permit else {
            return denied(format!("{name} needs a certificate with a role; run `onefold login`"));
        };
        let visit = Visit { node, secret, permit, from: visitor.address.ip() };
        match system {
            Some("kv") => visit.keys(call).await,
            Some("files") => visit.files(call).await,
            Some("mapreduce") => visit.jobs(call).await,
            Some("s3") => visit.access_keys(call).await,
            Some("service") => visit.services(call).await,
            _ => visit.cluster(call).await,
        }
    }
}

#[async_trait]
impl Guard for PeerGuard {
    async fn pass(&self, visitor: &Visitor, call: HeldCall) -> Outcome {
        let (audit, name) = (&self.node.security.door.audit, call.name());
        let deed = |target| Deed::new(visitor.subject.as_ref(), visitor.address, name, target);
        let change = targets::of(&self.node, &call).map(deed);
        if let Some(change) =
            change.as_ref().filter(|_| matches!(visitor.role(), Some(Role::Admin | Role::Operator)))
        {
            audit.asked(change);
        }
        let method = call.method;
        let outcome = self.decide(visitor, call).await;
        let is_refused = outcome
            .as_ref()
            .is_err_and(|it| it.code == RemoteCode::Denied || visitor.role().is_none());
        if let Some(deed) = change.or_else(|| is_refused.then(|| deed(Default::default()))) {
            let deed = deed.made(targets::made(method, &outcome));
            audit.ended(&deed, targets::failure(method, &outcome).as_deref(), is_refused);
        }
        outcome
    }
}

fn denied<T>(reason: String) -> Result<T, RemoteError> {
    Err(RemoteError::new(RemoteCode::Denied, reason))
}

fn to_remote(denial: Denial) -> RemoteError {
    match denial {
        Denial::Denied(reason) => RemoteError::new(RemoteCode::Denied, reason),
        Denial::Unavailable(reason) => RemoteError::new(RemoteCode::Unavailable, reason),
    }
}

impl Visit<'_> {
    fn principal(&self) -> Principal {
        let Permit { name, role, number, .. } = &*self.permit;
        Principal { name: name.clone(), role: *role, number: *number, address: self.from }
    }

    fn beyond_role<T>(&self, what: &str) -> Result<T, RemoteError> {
        denied(format!(
            "the role {} does not allow {what}; ask an administrator",
            self.permit.role.name()
        ))
    }

    fn require(&self, access: Access, kind: Kind, name: &str) -> Result<(), RemoteError> {
        self.permit.require(access, kind, name).map_err(to_remote)
    }

    fn sees(&self, kind: Kind, name: &str) -> bool {
        self.permit.oversees() || self.permit.may(Access::Read, kind, name)
    }
}
