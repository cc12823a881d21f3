//! Decides what services, jobs and scheduled backups may do, by the [`Permit`] that judges their owner's own calls.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use onefold_admin::{Access, Kind};
use onefold_authz::{Action, Agent, Authorizer, Denial, Principal, Request, Resource};
use onefold_files::FilesNode;
use onefold_kv::{
    AuthQuery, Caller, DeleteRangeRequest, Kv, KvError, LocalKv, Operation, RangeRequest,
    TxnRequest,
};
use onefold_node_core::catalog::DEFAULT_NAME;
use onefold_s3::Scope;
use serde_json::json;

use super::Security;
use super::audit::Deed;
use super::directory;
use super::doors::Door;
use super::permit::{Permit, s3_action};

struct NodeAuthorizer {
    door: Arc<Door>,
    system: LocalKv,
    /// The default keyspace.
    kv: LocalKv,
    files: Arc<dyn onefold_files::VersionedFiles>,
}

impl Security {
    /// None on a plain cluster, which authenticates nobody.
    pub fn authorizer(
        &self,
        system: &LocalKv,
        kv: &LocalKv,
        files: &FilesNode,
    ) -> Option<Arc<dyn Authorizer>> {
        self.ports.peer.as_ref()?;
        Some(Arc::new(NodeAuthorizer {
            door: self.door.clone(),
            system: system.clone(),
            kv: kv.clone(),
            files: Arc::new(files.files()),
        }))
    }

    /// Writes to the audit log how an allowed request ended.
    pub fn audit(&self, request: Request<'_>, error: Option<&str>) {
        self.door.audit.ended(&audit_event(request), error, false);
    }
}

#[async_trait]
impl Authorizer for NodeAuthorizer {
    async fn authorize(&self, request: Request<'_>) -> Result<(), Denial> {
        let permit = self.door.directory.with(|it| it.permit_of_owner(request.principal));
        let mut decision = self.decide(permit, request).await;
        if let Err(Denial::Denied(_)) = decision {
            // A denial is final for an order or a job, so it must not come from a replica that lags.
            let current = directory::load(&self.system, &self.door.directory, false).await;
            let permit = current.map_err(unavailable)?.permit_of_owner(request.principal);
            decision = self.decide(permit, request).await;
        }
        if let Err(Denial::Denied(reason)) = &decision {
            self.door.audit.refused(&audit_event(request), reason);
        }
        decision
    }
}

impl NodeAuthorizer {
    async fn decide(
        &self,
        permit: Option<Arc<Permit>>,
        Request { principal, action, resource, .. }: Request<'_>,
    ) -> Result<(), Denial> {
        let Principal { name, address, .. } = principal;
        let permit =
            permit.ok_or_else(|| Denial::Denied(format!("its owner {name} was removed")))?;
        let (bucket, scope) = match resource {
            _ if permit.is_admin() => return Ok(()),
            Resource::Cluster => return Err(Denial::Denied(format!("{name} is no administrator"))),
            Resource::Key(key) => return self.decide_key(&permit, action, key).await,
            Resource::File { bucket, key } => (bucket, Scope::Key(key)),
            Resource::Files { bucket, prefix } => (bucket, Scope::Below(prefix)),
        };
        permit.require_files(&*self.files, *address, (s3_action(action), bucket, scope)).await
    }

    async fn decide_key(&self, permit: &Permit, action: Action, key: &[u8]) -> Result<(), Denial> {
        let access = if action == Action::Read { Access::Read } else { Access::Write };
        permit.require(access, Kind::Keyspace, DEFAULT_NAME)?;
        let Some(caller) = permit.etcd_user(DEFAULT_NAME) else { return Ok(()) };
        match self.ask_etcd_roles(caller, action, Bytes::copy_from_slice(key)).await {
            Ok(()) => Ok(()),
            Err(error) if error.is_worth_another_try() || error.is_closed() => {
                Err(unavailable(error))
            }
            Err(error) => Err(Denial::Denied(format!("as the etcd user {}: {error}", permit.name))),
        }
    }

    /// The store checks the permissions of both branches of a transaction. So an operation in the branch that is
    /// not taken gets the store's own verdict, and changes nothing.
    async fn ask_etcd_roles(
        &self,
        caller: Caller,
        action: Action,
        key: Bytes,
    ) -> Result<(), KvError> {
        if !self.kv.auth().ask(AuthQuery::Status).await?.is_enabled {
            return Ok(());
        }
        let operation = match action {
            Action::Read => Operation::Range(RangeRequest::key(key)),
            // Both take the same permission, and a full keyspace does not refuse a deletion.
            Action::Write | Action::Delete => Operation::DeleteRange(DeleteRangeRequest::key(key)),
        };
        let probe = TxnRequest { failure: vec![operation], ..TxnRequest::default() };
        self.kv.on_behalf_of(caller).txn(probe).await.map(drop)
    }
}

fn unavailable(error: KvError) -> Denial {
    Denial::Unavailable(error.to_string())
}

fn audit_event(Request { principal, agent, action, resource }: Request<'_>) -> Deed {
    let mut target = match resource {
        Resource::Key(key) => json!({ "key": String::from_utf8_lossy(key) }),
        Resource::File { bucket, key } | Resource::Files { bucket, prefix: key } => {
            json!({ "path": format!("/{bucket}/{key}") })
        }
        Resource::Cluster => json!({}),
    };
    let action = match agent {
        Agent::Service(name) => {
            target["service"] = name.into();
            format!("service.{action}")
        }
        Agent::Job(job) => {
            target["job"] = job.into();
            format!("job.{action}")
        }
        Agent::BackupSchedule => "backup.run".to_owned(),
    };
    Deed::new(Some(&principal.subject()), principal.address, &action, target)
}
