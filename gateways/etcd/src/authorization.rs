//! What is checked before etcd's own users and roles: the cluster's rights on a keyspace, and its audit log.

use std::sync::{Arc, OnceLock};

use axum::http::Extensions;
use onefold_authz::{Action, AuditEvent, Authorizer, Context, Outcome, RequestContext, Resource};
use onefold_kv::{AuthError, Caller};
use prost::Message;
use tonic::{Code, Status};

use crate::client::Client;
use crate::errors;

/// The action on its keyspace that a call needs. A call that is not listed is for administrators.
fn action_of(service: &str, method: &str) -> Action {
    match (service, method) {
        ("Health", _) | (_, "MemberList" | "Status" | "Authenticate") => Action::Connect,
        // What of a `Txn` or an `Alarm` changes something is checked when the message is known.
        (_, "Range" | "RangeStream" | "Txn" | "Watch" | "LeaseTimeToLive" | "LeaseLeases") => {
            Action::Read
        }
        (_, "Leader" | "Observe" | "Alarm" | "Hash" | "HashKV" | "AuthStatus") => Action::Read,
        ("KV" | "Lease" | "Lock" | "Election", _) => Action::Write,
        ("Auth", _) | (_, "Snapshot" | "Defragment") => Action::Own,
        _ => Action::Administer,
    }
}

/// Service and method of a gRPC call. Those of the JSON gateway come by again as such.
fn method_of(path: &str) -> Option<(&str, &str)> {
    let (service, method) = path.get(1..)?.split_once('/')?;
    Some((service.rsplit_once('.')?.1, method))
}

/// The node's authorizer, and the keyspace that it is asked about.
#[derive(Debug)]
pub struct Authorization {
    /// Decides, and keeps the audit log.
    pub authorizer: Arc<dyn Authorizer>,
    /// The keyspace's name.
    pub keyspace: String,
}

/// One call with its client. Its handler finds it among the extensions, and adds what only the handler can know.
pub(crate) struct CallContext {
    authorization: Arc<Authorization>,
    context: RequestContext,
    method: String,
    action: Action,
    user: OnceLock<String>,
    target: OnceLock<String>,
}

impl CallContext {
    /// Nothing for a request that is no gRPC call.
    pub(crate) fn begin(
        authorization: &Arc<Authorization>,
        path: &str,
        extensions: &Extensions,
    ) -> Option<Arc<Self>> {
        let (service, method) = method_of(path)?;
        let client = extensions.get::<Client>().expect("every connection names its client");
        let context = RequestContext::new(client.subject.as_deref().cloned(), client.address);
        let (authorization, action, method) =
            (authorization.clone(), action_of(service, method), method.into());
        let (user, target) = Default::default();
        Some(Arc::new(Self { authorization, context, method, action, user, target }))
    }

    /// Refuses a client that lacks what the method needs, or puts itself where the handler finds it.
    pub(crate) fn admit(self: &Arc<Self>, extensions: &mut Extensions) -> Result<(), Status> {
        self.require(self.action)?;
        extensions.insert(self.clone());
        Ok(())
    }

    pub(crate) fn of(extensions: &Extensions) -> Option<&Arc<Self>> {
        extensions.get()
    }

    pub(crate) fn require(&self, action: Action) -> Result<(), Status> {
        let Authorization { authorizer, keyspace } = &*self.authorization;
        let context = Context { is_etcd_api: true, ..Context::default() };
        let decision =
            authorizer.check(&self.context, action, Resource::Keyspace(keyspace), &context);
        // Clients know a denial by etcd's words.
        decision.map_err(|_| errors::status(AuthError::PermissionDenied.into()))
    }

    /// Whether the audit log records the call even if it is allowed.
    fn is_audited(&self) -> bool {
        matches!(self.action, Action::Own | Action::Administer)
    }

    pub(crate) fn note_caller(&self, caller: &Caller) {
        if let Caller::User(proof) = caller {
            self.user.get_or_init(|| proof.name.clone());
        }
    }

    /// The first field of each such request names what it is about, and is never a password. Strings and
    /// numbers decode as messages of just that field.
    pub(crate) fn note_request(&self, request: &impl Message) {
        if self.is_audited() || self.method == "Authenticate" {
            let bytes = request.encode_to_vec();
            let member = |_| u64::decode(&*bytes).map(|id| format!("{id:x}"));
            self.target.get_or_init(|| String::decode(&*bytes).or_else(member).unwrap_or_default());
        }
    }

    pub(crate) fn end(&self, status: Option<&Status>) {
        let error = status.filter(|it| it.code() != Code::Ok);
        let is_refused = error.is_some_and(|error| {
            let is = |words| error.message().starts_with(words);
            matches!(error.code(), Code::PermissionDenied | Code::Unauthenticated)
                || is("etcdserver: authentication failed")
                || is("etcdserver: user name is empty")
        });
        if is_refused || self.target.get().is_some() && self.is_audited() {
            let Authorization { authorizer, keyspace } = &*self.authorization;
            let (user, operation) = (self.user.get(), format!("etcd.{}", self.method));
            let context = RequestContext { user: user.cloned(), ..self.context.clone() };
            let target =
                serde_json::json!({ "keyspace": keyspace, "name": self.target.get(), "as": user });
            let outcome = Outcome::of(error.map(Status::message), is_refused);
            authorizer.record(AuditEvent::new(&context, &operation, target, outcome));
        }
    }
}
