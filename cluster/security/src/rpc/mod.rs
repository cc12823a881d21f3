//! Authorizes and audits each call that a client makes at the peer port or through the console.
//!
//! A method declares an action on a kind of resource. The file for that kind finds the resource in the request, and
//! has `onefold-authz` decide. A method that the file does not know is for administrators.

mod audited;
mod cluster;
mod files;
mod jobs;
mod keyspaces;
mod links;
mod mounts;
mod services;
mod users;
mod withheld;

use std::sync::Arc;

use futures::future::BoxFuture;
use onefold_admin::RenewLogin;
use onefold_authz::{
    Action, Actor, AuditEvent, AuditLog, Context, Outcome, Permissions, Principal, RequestContext,
    Resource, ResourceKind, Role, decide,
};
use onefold_cipher::Key;
use onefold_part::audit::{AuditRules, Audited};
use onefold_transport::{EncodedAnswer, Interceptor, Method, PendingCall, RemoteCode, RemoteError};
use serde_json::Value;
use tokio::sync::OnceCell;

use crate::authorizer::actor;
use crate::{AccessControl, to_remote};

pub(crate) use services::reads_of_a_module;

type Answer = Result<EncodedAnswer, RemoteError>;

/// A call that is recorded only because it was refused.
const REFUSED: Audited = Audited { target: Value::Null, failure_in: |_| None };

pub(crate) struct Authorizing {
    control: Arc<AccessControl>,
    audit_rules: AuditRules,
    /// What capability tokens for the bytes of files are signed with.
    capability_secret: OnceCell<Key>,
}

/// One call of a user.
struct UserCall<'a> {
    control: &'a AccessControl,
    capability_secret: &'a OnceCell<Key>,
    context: &'a RequestContext,
    user: &'a Permissions,
    /// The method's name.
    operation: &'static str,
    /// The action that it declares.
    action: Action,
}

impl Authorizing {
    pub(crate) fn new(control: &Arc<AccessControl>, mut audit_rules: AuditRules) -> Self {
        audited::add_rules(control, &mut audit_rules);
        Self { control: control.clone(), audit_rules, capability_secret: OnceCell::new() }
    }

    async fn authorize_and_run(&self, context: &RequestContext, call: PendingCall) -> Answer {
        let Self { control, capability_secret, .. } = self;
        let (operation, action) = (call.name(), call.action());
        let Some(user) = control.security.authorizer.permissions_of(context) else {
            if let Err(mut refusal) =
                require(actor(context, None), action, Resource::Cluster, operation)
            {
                if let Some(reason) = control.security.authorizer.why_without_rights(context) {
                    refusal.message = reason;
                }
                return Err(refusal);
            }
            return call.run().await;
        };
        let asked =
            UserCall { control, capability_secret, context, user: &user, operation, action };
        match call.resource_kind() {
            ResourceKind::Cluster => asked.on_cluster(call).await,
            // These record an owner, also for an administrator.
            ResourceKind::Service => asked.on_service(call).await,
            ResourceKind::Job => asked.on_job(call).await,
            _ if mounts::METHODS.contains(&call.method) => asked.on_mount(call).await,
            _ if call.method == RenewLogin::ID => asked.renew_login(call).await,
            // Whoever may do this to the whole cluster needs no look at the request.
            _ if user.is_admin() => asked.on_everything(call).await,
            ResourceKind::Keyspace => asked.on_keyspace(call).await,
            ResourceKind::Keys => asked.on_keys(call).await,
            ResourceKind::Files => asked.on_files(call).await,
            ResourceKind::User => asked.on_user(call).await,
        }
    }
}

impl Interceptor for Authorizing {
    fn intercept<'a>(
        &'a self,
        context: &'a RequestContext,
        call: PendingCall,
    ) -> BoxFuture<'a, Answer> {
        Box::pin(async move {
            let (log, operation, method) = (&self.control.security.audit, call.name(), call.method);
            let audited = self.audit_rules.describe(&call);
            if let (Some(Audited { target, .. }), Some(Role::Admin | Role::Operator)) =
                (&audited, context.role())
            {
                log.record(AuditEvent::new(context, operation, target.clone(), Outcome::Asked));
            }
            let answer = self.authorize_and_run(context, call).await;
            let is_refused = answer
                .as_ref()
                .is_err_and(|it| it.code == RemoteCode::Denied || context.role().is_none());
            if let Some(Audited { target, failure_in }) = audited.or(is_refused.then_some(REFUSED))
            {
                let failure =
                    answer.as_ref().map_or_else(|error| Some(error.message.clone()), failure_in);
                let created = audited::created(method, &answer);
                let outcome = Outcome::of(failure.as_deref(), is_refused);
                log.record(AuditEvent { context, operation, target, outcome, created });
            }
            answer
        })
    }
}

fn require(
    actor: Actor<'_>,
    action: Action,
    resource: Resource<'_>,
    operation: &str,
) -> Result<(), RemoteError> {
    let context = Context { operation: Some(operation), ..Context::default() };
    decide(actor, action, resource, &context).into_result().map_err(to_remote)
}

impl UserCall<'_> {
    /// The user as the owner of what the call starts.
    fn owner(&self) -> Principal {
        let Permissions { name, role, number, .. } = self.user;
        let address = self.context.origin.address().ip();
        Principal { name: name.clone(), role: *role, number: *number, address }
    }

    /// Requires the declared action on a resource.
    fn require_on(&self, resource: Resource<'_>) -> Result<(), RemoteError> {
        self.require(self.action, resource)
    }

    fn require(&self, action: Action, resource: Resource<'_>) -> Result<(), RemoteError> {
        require(Actor::User(self.user), action, resource, self.operation)
    }

    /// Requires an administrator for `what`, which the denial names.
    fn require_admin(&self, what: &str) -> Result<(), RemoteError> {
        require(Actor::User(self.user), Action::Administer, Resource::Cluster, what)
    }

    /// Whether a listing shows a resource to the user.
    fn sees(&self, resource: Resource<'_>) -> bool {
        decide(Actor::User(self.user), Action::Monitor, resource, &Context::default()).is_allowed()
    }

    /// Runs a call without knowing which resources it touches, which takes an administrator.
    async fn on_everything(&self, call: PendingCall) -> Answer {
        self.require_admin(self.operation)?;
        self.require_on(Resource::Cluster)?;
        call.run().await
    }
}
