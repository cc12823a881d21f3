//! The node's authorizer: it finds a principal's permissions and a bucket's rules, and has `onefold-authz` decide.

use std::fmt;
use std::net::IpAddr;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use bytes::Bytes;
use onefold_admin::NetworkGrant;
use onefold_authz::s3::{self, Attributes, Bucket};
use onefold_authz::{
    Action, Actor, Agent, AuditEvent, AuditLog, Authorizer, Context, Decision, Denial, Origin,
    Outcome, Permissions, Principal, Request, RequestContext, Resource, decide,
};
use onefold_etcd::Authorization;
use onefold_files::{FilesNode, LocalFiles};
use onefold_kv::{
    AuthQuery, Caller, DeleteRangeRequest, Kv, KvError, Operation, Proof, RangeRequest, RoutedKv,
    TxnRequest,
};
use onefold_node_core::catalog::DEFAULT_NAME;
use onefold_records::Consistency;
use onefold_services::NetworkRights;
use serde_json::json;

use crate::audit::AuditFiles;
use crate::directory::{Directory, Latest};
use crate::{Security, network, now};

/// The one implementation of [`Authorizer`].
pub(crate) struct NodeAuthorizer {
    directory: Arc<Latest>,
    audit: AuditFiles,
    /// Set once the node has opened them; its ports exist before.
    stores: OnceLock<Stores>,
}

struct Stores {
    system: RoutedKv,
    /// The default keyspace.
    kv: RoutedKv,
    files: LocalFiles,
}

impl Security {
    /// The authorizer for services, jobs and backups. None on a plain cluster, which authenticates nobody.
    pub fn authorizer(
        &self,
        system: &RoutedKv,
        kv: &RoutedKv,
        files: &FilesNode,
    ) -> Option<Arc<dyn Authorizer>> {
        let stores = || Stores { system: system.clone(), kv: kv.clone(), files: files.files() };
        self.authorizer.stores.get_or_init(stores);
        self.ports.peer.as_ref()?;
        Some(self.authorizer.clone())
    }

    /// What decides on the outgoing calls of services. None on a plain cluster.
    pub fn network_rights(&self) -> Option<Arc<dyn NetworkRights>> {
        self.ports.peer.as_ref()?;
        Some(self.authorizer.clone())
    }

    /// The authorizer for the etcd calls on a keyspace, if their port is encrypted.
    pub fn for_etcd(&self, keyspace: &str) -> Option<Arc<Authorization>> {
        self.ports.etcd.as_ref()?;
        Some(Arc::new(Authorization {
            authorizer: self.authorizer.clone(),
            keyspace: keyspace.to_owned(),
        }))
    }

    /// Writes to the audit log how an allowed request of a service, job or schedule ended.
    pub fn audit(&self, request: Request<'_>, error: Option<&str>) {
        self.authorizer.record_delegated(request, Outcome::of(error, false));
    }
}

impl AuditLog for NodeAuthorizer {
    fn record(&self, event: AuditEvent<'_>) {
        self.audit.record(event);
    }
}

#[async_trait]
impl Authorizer for NodeAuthorizer {
    fn check(
        &self,
        request: &RequestContext,
        action: Action,
        resource: Resource<'_>,
        context: &Context<'_>,
    ) -> Result<(), Denial> {
        let user = self.permissions_of(request);
        decide(actor(request, user.as_deref()), action, resource, context).into_result()
    }

    async fn authorize(&self, request: Request<'_>) -> Result<(), Denial> {
        if self.directory.is_unread() {
            self.directory
                .load(&self.stores()?.system, Consistency::Serializable)
                .await
                .map_err(unavailable)?;
        }
        let owner = self.directory.with(|it| it.permissions_of_owner(request.principal));
        let mut decision = self.decide_for_owner(owner, request).await;
        if let Err(Denial::Denied(_)) = decision {
            // A denial is final for an order or a job, so it must not come from a replica that lags.
            let current =
                self.directory.load(&self.stores()?.system, Consistency::Linearizable).await;
            let owner = current.map_err(unavailable)?.permissions_of_owner(request.principal);
            decision = self.decide_for_owner(owner, request).await;
        }
        if let Err(Denial::Denied(reason)) = &decision {
            self.record_delegated(request, Outcome::Refused(reason));
        }
        decision
    }
}

#[async_trait]
impl NetworkRights for NodeAuthorizer {
    async fn authorize(
        &self,
        owner: &Principal,
        service: &str,
        needed: &NetworkGrant,
    ) -> Result<(), Denial> {
        if self.directory.is_unread() {
            self.directory
                .load(&self.stores()?.system, Consistency::Serializable)
                .await
                .map_err(unavailable)?;
        }
        let decision = self.directory.with(|directory| {
            let user = directory
                .permissions_of_owner(owner)
                .ok_or_else(|| without_rights(directory, owner))?;
            network::require(directory, &user, needed).map(drop)
        });
        if let Err(Denial::Denied(reason)) = &decision {
            let target = json!({ "service": service, "grant": needed });
            let outcome = Outcome::Refused(reason);
            self.record(AuditEvent::new(&context_of(owner), "service.call", target, outcome));
        }
        decision
    }
}

/// Why an owner has no permissions at all.
fn without_rights(directory: &Directory, owner: &Principal) -> Denial {
    let reason = directory.why_without_rights(&owner.subject());
    Denial::Denied(reason.unwrap_or_else(|| format!("its owner {} was removed", owner.name)))
}

/// How the audit log names an owner.
fn context_of(owner: &Principal) -> RequestContext {
    RequestContext {
        subject: Some(owner.subject()),
        user: None,
        origin: Origin::Host(owner.address),
    }
}

/// The principal of a request, given what [`NodeAuthorizer::permissions_of`] found.
pub(crate) fn actor<'a>(request: &RequestContext, user: Option<&'a Permissions>) -> Actor<'a> {
    match (user, request.role()) {
        (Some(user), _) => Actor::User(user),
        (None, Some(_)) => Actor::Revoked,
        (None, None) => Actor::Anonymous,
    }
}

impl NodeAuthorizer {
    pub(crate) fn new(directory: Arc<Latest>, audit: AuditFiles) -> Self {
        Self { directory, audit, stores: OnceLock::new() }
    }

    pub(crate) fn permissions_of(&self, request: &RequestContext) -> Option<Arc<Permissions>> {
        self.directory.with(|it| it.permissions_of(request.subject.as_ref()?))
    }

    /// Why a request's user has no rights, although the user exists.
    pub(crate) fn why_without_rights(&self, request: &RequestContext) -> Option<String> {
        let subject = request.subject.as_ref()?;
        self.directory.with(|directory| directory.why_without_rights(subject))
    }

    /// The default keyspace.
    pub(crate) fn kv(&self) -> Result<&RoutedKv, Denial> {
        Ok(&self.stores()?.kv)
    }

    fn stores(&self) -> Result<&Stores, Denial> {
        self.stores.get().ok_or_else(|| Denial::Unavailable("the node is starting".to_owned()))
    }

    async fn decide_for_owner(
        &self,
        owner: Option<Arc<Permissions>>,
        Request { principal, action, resource, .. }: Request<'_>,
    ) -> Result<(), Denial> {
        let Some(owner) = owner else {
            return Err(self.directory.with(|directory| without_rights(directory, principal)));
        };
        let stores = self.stores()?;
        let rules = BucketRules::load(&stores.files, &owner, resource, principal.address).await?;
        rules.decide(Actor::User(&owner), action, resource).into_result()?;
        match (resource, etcd_caller(&owner, DEFAULT_NAME)) {
            (Resource::Key(key), Some(caller)) => {
                let keys = RangeRequest::key(Bytes::copy_from_slice(key));
                ask_etcd_roles(&stores.kv, &owner.name, caller, action, keys).await.map(drop)
            }
            _ => Ok(()),
        }
    }

    fn record_delegated(
        &self,
        Request { principal, agent, action, resource }: Request<'_>,
        outcome: Outcome<'_>,
    ) {
        let mut target = match resource {
            Resource::Key(key) => json!({ "key": String::from_utf8_lossy(key) }),
            Resource::File { bucket, key } | Resource::Files { bucket, prefix: key } => {
                json!({ "path": format!("/{bucket}/{key}") })
            }
            _ => json!({}),
        };
        let operation = match agent {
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
        self.record(AuditEvent::new(&context_of(principal), &operation, target, outcome));
    }
}

impl fmt::Debug for NodeAuthorizer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("NodeAuthorizer").finish_non_exhaustive()
    }
}

/// What a decision on files needs when the request does not come through the S3 API.
pub(crate) struct BucketRules {
    attributes: Attributes,
    bucket: Option<Bucket>,
}

impl BucketRules {
    /// Reads the rules of the resource's bucket, if it is in one and they bind the user.
    pub(crate) async fn load(
        files: &LocalFiles,
        user: &Permissions,
        resource: Resource<'_>,
        address: IpAddr,
    ) -> Result<Self, Denial> {
        Self::of_bucket(files, user, resource.bucket().filter(|_| !user.is_admin()), address).await
    }

    /// Reads the rules of a bucket, if there is one.
    pub(crate) async fn of_bucket(
        files: &LocalFiles,
        user: &Permissions,
        name: Option<&str>,
        address: IpAddr,
    ) -> Result<Self, Denial> {
        let bucket =
            match name {
                Some(name) => Some(onefold_s3::bucket_rules(files, name).await.map_err(
                    |denial| match denial {
                        Denial::Denied(what) => {
                            Denial::Denied(format!("{} may not do {what}", user.name))
                        }
                        unavailable @ Denial::Unavailable(_) => unavailable,
                    },
                )?),
                None => None,
            };
        Ok(Self { attributes: Attributes::new(address, true, now().as_secs()), bucket })
    }

    /// Sets `s3:prefix`, for an action on the bucket itself.
    pub(crate) fn with_prefix(mut self, prefix: &str) -> Self {
        self.attributes.query = vec![("prefix".to_owned(), prefix.to_owned())];
        self
    }

    pub(crate) fn decide<'a>(
        &self,
        actor: Actor<'a>,
        action: Action,
        resource: Resource<'_>,
    ) -> Decision<'a> {
        decide(actor, action, resource, &Context { s3: self.context(), ..Context::default() })
    }

    /// Nothing if no bucket's rules were read.
    pub(crate) fn context(&self) -> Option<s3::Context<'_>> {
        self.bucket.as_ref().map(|bucket| s3::Context::new(&self.attributes, bucket))
    }
}

/// The etcd user of this name, as the store knows a caller who has shown a certificate.
pub(crate) fn etcd_user(name: &str) -> Caller {
    Caller::User(Proof { name: name.to_owned(), revision: 0 }).let_in()
}

/// The etcd user whose roles narrow a user's grant on a keyspace.
pub(crate) fn etcd_caller(user: &Permissions, keyspace: &str) -> Option<Caller> {
    user.is_bound_by_etcd_roles(keyspace).then(|| etcd_user(&user.name))
}

/// Has the store judge an action by etcd's roles; says whether those are enabled.
///
/// The store checks the permissions of both branches of a transaction. So an operation in the branch that is not
/// taken gets the store's own verdict, and changes nothing.
pub(crate) async fn ask_etcd_roles(
    kv: &dyn Kv,
    name: &str,
    caller: Caller,
    action: Action,
    keys: RangeRequest,
) -> Result<bool, Denial> {
    let ask = async {
        if !kv.auth().ask(AuthQuery::Status).await?.is_enabled {
            return Ok(false);
        }
        let operation = match action {
            Action::Read => Operation::Range(keys),
            // A put and a deletion take the same permission, and a full keyspace does not refuse a deletion.
            _ => Operation::DeleteRange(DeleteRangeRequest {
                range_end: keys.range_end,
                ..DeleteRangeRequest::key(keys.key)
            }),
        };
        let probe = TxnRequest { failure: vec![operation], ..TxnRequest::default() };
        kv.on_behalf_of(caller).txn(probe).await.map(|_| true)
    };
    ask.await.map_err(|error: KvError| match error {
        _ if error.is_worth_another_try() || error.is_closed() => unavailable(error),
        KvError::Auth(onefold_kv::AuthError::InvalidToken) => Denial::Denied(format!(
            "as the etcd user {name}: the keyspace has no such user; add it with `onefold kv user create`"
        )),
        _ => Denial::Denied(format!("as the etcd user {name}: {error}")),
    })
}

fn unavailable(error: KvError) -> Denial {
    Denial::Unavailable(error.to_string())
}
