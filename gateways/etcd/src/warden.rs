//! What stands before etcd's own users and roles: the cluster's rights on a keyspace, and its audit log.

use std::fmt;
use std::net::SocketAddr;
use std::sync::{Arc, OnceLock};

use axum::http::Extensions;
use onefold_kv::{AuthError, Caller};
use onefold_tls::Subject;
use prost::Message;
use tonic::{Code, Status};

use crate::errors;
use crate::port::Client;

/// What a call needs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Need {
    /// It tells of the cluster, and of no key.
    Nothing,
    /// It reads the keyspace.
    Read,
    /// It changes keys or leases.
    Write,
    /// It is about the keyspace's users or all of its content.
    Own,
    /// It changes the cluster.
    Administer,
}

impl Need {
    fn of((service, method): (&str, &str)) -> Self {
        match (service, method) {
            ("Health", _) | (_, "MemberList" | "Status" | "Authenticate") => Self::Nothing,
            // What of a `Txn` or an `Alarm` changes something is checked when the message is known.
            (_, "Range" | "RangeStream" | "Txn" | "Watch" | "LeaseTimeToLive" | "LeaseLeases") => {
                Self::Read
            }
            (_, "Leader" | "Observe" | "Alarm" | "Hash" | "HashKV" | "AuthStatus") => Self::Read,
            ("KV" | "Lease" | "Lock" | "Election", _) => Self::Write,
            ("Auth", _) | (_, "Snapshot" | "Defragment") => Self::Own,
            _ => Self::Administer,
        }
    }
}

/// Service and method of a gRPC call. Those of the JSON gateway come by again as such.
fn method_of(path: &str) -> Option<(&str, &str)> {
    let (service, method) = path.get(1..)?.split_once('/')?;
    Some((service.rsplit_once('.')?.1, method))
}

/// Watches over one keyspace.
pub trait Warden: fmt::Debug + Send + Sync {
    /// Whether the holder of a certificate has that.
    fn allows(&self, subject: &Subject, need: Need) -> bool;

    /// Hears of each refused call, and of each that needs [`Need::Own`] or more.
    fn audit(&self, event: AuditEvent<'_>);
}

/// A call that was answered.
#[derive(Debug)]
pub struct AuditEvent<'a> {
    /// Whom the client's certificate names.
    pub subject: Option<&'a Subject>,
    /// The etcd user of its token.
    pub user: Option<&'a str>,
    /// Where it came from.
    pub from: SocketAddr,
    /// Such as `UserAdd`.
    pub method: &'a str,
    /// The user, role or member that it is about.
    pub target: Option<&'a str>,
    /// Why it failed.
    pub error: Option<&'a str>,
    /// Whether that was for who the caller is.
    pub is_refused: bool,
}

/// A watched call. Its handler finds it among the extensions, and adds what only that can know.
pub(crate) struct Watched {
    warden: Arc<dyn Warden>,
    client: Client,
    method: String,
    need: Need,
    user: OnceLock<String>,
    target: OnceLock<String>,
}

impl Watched {
    /// Nothing for a request that is no gRPC call.
    pub(crate) fn begin(
        warden: &Arc<dyn Warden>,
        path: &str,
        extensions: &Extensions,
    ) -> Option<Arc<Self>> {
        let (service, method) = method_of(path)?;
        let client = extensions.get::<Client>().expect("every connection names its client").clone();
        let (warden, need, method) = (warden.clone(), Need::of((service, method)), method.into());
        let (user, target) = Default::default();
        Some(Arc::new(Self { warden, client, method, need, user, target }))
    }

    /// Refuses a client that lacks what the method needs, or puts itself where the handler finds it.
    pub(crate) fn admit(self: &Arc<Self>, extensions: &mut Extensions) -> Result<(), Status> {
        self.require(self.need)?;
        extensions.insert(self.clone());
        Ok(())
    }

    pub(crate) fn of(extensions: &Extensions) -> Option<&Arc<Self>> {
        extensions.get()
    }

    pub(crate) fn require(&self, need: Need) -> Result<(), Status> {
        if self.client.subject.as_ref().is_none_or(|it| self.warden.allows(it, need)) {
            return Ok(());
        }
        Err(errors::status(AuthError::PermissionDenied.into()))
    }

    pub(crate) fn note_caller(&self, caller: &Caller) {
        if let Caller::User(proof) = caller {
            self.user.get_or_init(|| proof.name.clone());
        }
    }

    /// The first field of each such request names what it is about, and is never a password. Strings and
    /// numbers decode as messages of just that field.
    pub(crate) fn note_request(&self, request: &impl Message) {
        if self.need >= Need::Own || self.method == "Authenticate" {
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
        if is_refused || self.target.get().is_some() && self.need >= Need::Own {
            self.warden.audit(AuditEvent {
                subject: self.client.subject.as_deref(),
                user: self.user.get().map(String::as_str),
                from: self.client.address,
                method: &self.method,
                target: self.target.get().map(String::as_str),
                error: error.map(Status::message),
                is_refused,
            });
        }
    }
}
