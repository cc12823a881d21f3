//! What stands before etcd's own users and roles: the cluster's rights on a keyspace, and its audit log.

use std::convert::Infallible;
use std::fmt;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, ready};

use axum::http::{Extensions, Request, Response, Uri};
use futures::future::{Either, Ready};
use onefold_kv::{AuthError, Caller};
use onefold_tls::Subject;
use prost::Message;
use tonic::body::Body;
use tonic::codegen::Service;
use tonic::service::Routes;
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
fn method_of(uri: &Uri) -> Option<(&str, &str)> {
    let (service, method) = uri.path().get(1..)?.split_once('/')?;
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
    uri: Uri,
    need: Need,
    user: OnceLock<String>,
    target: OnceLock<String>,
}

impl Watched {
    /// Nothing without a warden, and for a request that is no gRPC call.
    pub(crate) fn begin(
        warden: Option<&Arc<dyn Warden>>,
        client: &Client,
        uri: impl FnOnce() -> Uri,
    ) -> Option<Arc<Self>> {
        let (warden, uri) = (warden?.clone(), uri());
        let (need, client) = (Need::of(method_of(&uri)?), client.clone());
        let (user, target) = Default::default();
        Some(Arc::new(Self { warden, client, uri, need, user, target }))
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
        if self.need >= Need::Own || self.method() == "Authenticate" {
            let bytes = request.encode_to_vec();
            let member = |_| u64::decode(&*bytes).map(|id| format!("{id:x}"));
            self.target.get_or_init(|| String::decode(&*bytes).or_else(member).unwrap_or_default());
        }
    }

    fn method(&self) -> &str {
        method_of(&self.uri).unwrap_or_default().1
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
                method: self.method(),
                target: self.target.get().map(String::as_str),
                error: error.map(Status::message),
                is_refused,
            });
        }
    }
}

/// Services behind their warden, if they have one.
#[derive(Clone)]
pub(crate) struct Guarded {
    pub(crate) routes: Routes,
    pub(crate) warden: Option<Arc<dyn Warden>>,
}

type Answer = Result<Response<Body>, Infallible>;

impl Service<Request<Body>> for Guarded {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = Answering;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        // Routes are always ready.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Answering {
        let client = request.extensions().get().expect("every connection names its client");
        let watched = Watched::begin(self.warden.as_ref(), client, || request.uri().clone());
        if let Some(Err(status)) = watched.as_ref().map(|it| it.admit(request.extensions_mut())) {
            let answer = Either::Right(futures::future::ok(status.into_http()));
            return Answering { answer, watched };
        }
        Answering { answer: Either::Left(self.routes.call(request)), watched }
    }
}

/// A call on the way to its answer.
pub(crate) struct Answering {
    answer: Either<<Routes as Service<Request<Body>>>::Future, Ready<Answer>>,
    watched: Option<Arc<Watched>>,
}

impl Future for Answering {
    type Output = Answer;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Answer> {
        let Ok(response) = ready!(Pin::new(&mut self.answer).poll(context));
        if let Some(watched) = self.watched.take() {
            watched.end(Status::from_header_map(response.headers()).as_ref());
        }
        Poll::Ready(Ok(response))
    }
}

impl Drop for Answering {
    fn drop(&mut self) {
        if let Some(watched) = self.watched.take() {
            watched.end(Some(&Status::cancelled("the client left; it may be done all the same")));
        }
    }
}
