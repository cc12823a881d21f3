//! A node's side: it answers calls from the keyspaces that it hosts, and passes on those for others.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use onefold_kv_core::store::question::Page;
use onefold_transport::{CallError, Class, Method, Peers, RemoteCode, RemoteError, Router};
use onefold_types::GroupId;

use crate::limits::{ANSWER_BYTES_MAX, WATCH_WAIT_MAX};
use crate::remote::error_of_call;
use crate::remote::methods::{
    AskAuth, At, Authenticate, ChangeAuth, Compact, DeleteRange, Hash, Identify, Import,
    KeepAliveHere, LeaseGrant, LeaseKeepAlive, LeaseRevoke, LeaseTimeToLive, Leases, LeftHere,
    Once, Part, Poll, Put, Range, RenewHere, Status, Txn,
};
use crate::routed::{Holders, PutMany, Route, register_exports};
use crate::{Auth, Keyspaces, Kv, KvError, LocalKv};

/// How long one of the other nodes may take to answer what is passed on to it, beside the time that
/// a request itself waits: a node that does not answer leaves time for another one.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(2);

/// Enters the methods through which other processes reach these keyspaces into a node's router.
/// `peers` reaches the nodes that have what this one has not.
pub fn register(keyspaces: &Keyspaces, peers: &Peers, router: &mut Router) {
    register_exports(keyspaces, router);
    let mut entry = Entry { keyspaces, peers, router };
    entry.on::<Range>(|kv, request| {
        Box::pin(kv.read(Page { request, bytes_max: ANSWER_BYTES_MAX }))
    });
    entry.on::<Part>(|kv, mut request| {
        request.bytes_max = request.bytes_max.min(ANSWER_BYTES_MAX as u64);
        kv.range_part(request)
    });
    entry.on::<Hash>(|kv, scope| kv.hash(scope));
    entry.on::<Put>(|kv, request| kv.put(request));
    entry.on::<PutMany>(|kv, puts| Box::pin(kv.write(puts)));
    entry.on::<DeleteRange>(|kv, request| kv.delete_range(request));
    entry.on::<Txn>(|kv, request| Box::pin(kv.txn_in_one_piece(request)));
    entry.on::<Compact>(|kv, request| kv.compact(request));
    entry.on::<LeaseGrant>(|kv, request| kv.lease_grant(request));
    entry.on::<LeaseRevoke>(|kv, id| kv.lease_revoke(id));
    entry.on::<LeaseKeepAlive>(|kv, id| kv.lease_keep_alive(id));
    entry.on::<LeaseTimeToLive>(|kv, request| kv.lease_time_to_live(request));
    entry.on::<Status>(|kv, ()| kv.status());
    entry.on::<Leases>(|kv, ()| kv.leases());
    entry.on::<Import>(|kv, step| kv.import(step));
    entry.on::<ChangeAuth>(|kv, change| kv.change(change));
    entry.on::<AskAuth>(|kv, query| kv.ask(query));
    entry.on::<Authenticate>(|kv, (name, password)| kv.authenticate(name, password));
    entry.on::<Identify>(|kv, token| Box::pin(async move { kv.identify(&token).await }));
    entry.on_leader::<KeepAliveHere>(|kv, id| Box::pin(kv.keep_alive_here(id)));
    entry.on_leader::<RenewHere>(|kv, ids| Box::pin(async move { kv.renew_here(&ids).await }));
    entry.on_leader::<LeftHere>(|kv, id| Box::pin(kv.left_here(id)));
    entry.on_waiting::<Poll>(
        |kv, poll| kv.watch_poll(poll),
        |at| at.request.wait.min(WATCH_WAIT_MAX),
    );
}

/// How a keyspace of this node answers a method.
type Handler<M> = fn(&LocalKv, Content<M>) -> Answering<'_, <M as Method>::Response>;
type Content<M> = <<M as Method>::Request as Envelope>::Content;
type Answering<'a, T> = Pin<Box<dyn Future<Output = Result<T, KvError>> + Send + 'a>>;

struct Entry<'a> {
    keyspaces: &'a Keyspaces,
    peers: &'a Peers,
    router: &'a mut Router,
}

impl Entry<'_> {
    /// Has `answer` answer the method for whichever keyspace a request names. What a client asks of a
    /// keyspace that is elsewhere is passed on.
    fn on<M: Method<Request: Envelope> + 'static>(&mut self, answer: Handler<M>) {
        self.on_waiting::<M>(answer, |_| Duration::ZERO);
    }

    /// Has the replica answer what is asked of the leader, which may lead before or after it is served from.
    fn on_leader<M: Method<Request: Envelope> + 'static>(&mut self, answer: Handler<M>) {
        let keyspaces = self.keyspaces.clone();
        self.router.call::<M, _, _>(move |_, request, _| {
            let group = request.group();
            let replica = keyspaces.find(group).and_then(|route| route.borrow().replica.clone());
            async move {
                answer_with::<M>(answer, &replica.ok_or_else(|| not_hosted(group))?, request).await
            }
        });
    }

    /// Registers the handler of a request that may `wait` so long for something to happen.
    fn on_waiting<M: Method<Request: Envelope> + 'static>(
        &mut self,
        answer: Handler<M>,
        wait: fn(&M::Request) -> Duration,
    ) {
        let (keyspaces, peers) = (self.keyspaces.clone(), self.peers.clone());
        self.router.call::<M, _, _>(move |asker, request, _| {
            let (group, wait) = (request.group(), wait(&request));
            let (changes, peers) = (keyspaces.find(group), peers.clone());
            async move {
                let mut changes = changes.ok_or_else(|| not_hosted(group))?;
                let route = changes.borrow_and_update().clone();
                let answering = async {
                    match route {
                        Route { replica: Some(kv), holders: None } => {
                            answer_with::<M>(answer, &kv, request).await
                        }
                        // Nodes know where to ask; one that asks here knows an older state than this one.
                        Route { holders: Some(holders), .. } if asker.node.is_none() => {
                            forward::<M>(&peers, &holders, &request, wait + FORWARD_TIMEOUT).await
                        }
                        _ => Err(not_hosted(group)),
                    }
                };
                tokio::select! {
                    biased;
                    answer = answering => answer,
                    // A replica that leaves hears of no more events. The caller asks again.
                    Ok(()) = changes.changed(), if !wait.is_zero() => Err(not_hosted(group)),
                }
            }
        });
    }
}

async fn answer_with<M: Method<Request: Envelope>>(
    answer: Handler<M>,
    kv: &LocalKv,
    request: M::Request,
) -> Result<(M::Response, Bytes), RemoteError> {
    let (kv, request) = request.open(kv);
    Ok((answer(&kv, request).await.map_err(to_remote)?, Bytes::new()))
}

fn not_hosted(group: GroupId) -> RemoteError {
    let text = format!("this node does not host the keyspace of group {group}");
    RemoteError::new(RemoteCode::Unavailable, text)
}

/// Asks one node after the other, beginning with the one that answered last. The caller tries again
/// itself, so that each is asked once.
async fn forward<M: Method<Request: Envelope>>(
    peers: &Peers,
    holders: &Holders,
    request: &M::Request,
    time: Duration,
) -> Result<(M::Response, Bytes), RemoteError> {
    let mut last = not_hosted(request.group());
    for node in holders.in_turn() {
        match peers.call::<M>(node, Class::Call, request, Bytes::new(), time).await {
            Ok(answer) => {
                holders.answered(node);
                return Ok(answer);
            }
            Err(CallError::Remote(error)) if error.code != RemoteCode::Unavailable => {
                return Err(error);
            }
            Err(CallError::Remote(error)) => last = error,
            // Whether it was executed is not known, unless it was never sent.
            Err(error) if !request.is_repeatable() && !error.is_unsent() => {
                return Err(to_remote(error_of_call(error)));
            }
            Err(error) => last = to_remote(error_of_call(error)),
        }
    }
    Err(last)
}

/// What is around every request.
trait Envelope: Sync {
    type Content: Send;

    fn group(&self) -> GroupId;

    /// Whether it does no harm to send it twice.
    fn is_repeatable(&self) -> bool;

    /// The request, and the keyspace for whom the other process asks. That is believed: on an
    /// encrypted port the node's authorizer has seen to it.
    fn open(self, kv: &LocalKv) -> (LocalKv, Self::Content);
}

impl<T: Send + Sync> Envelope for At<T> {
    type Content = T;

    fn group(&self) -> GroupId {
        self.group
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn open(self, kv: &LocalKv) -> (LocalKv, T) {
        (kv.for_caller(self.caller, None), self.request)
    }
}

impl<T: Send + Sync> Envelope for Once<T> {
    type Content = T;

    fn group(&self) -> GroupId {
        self.group
    }

    fn is_repeatable(&self) -> bool {
        self.session.is_some()
    }

    fn open(self, kv: &LocalKv) -> (LocalKv, T) {
        (kv.for_caller(self.caller, self.session), self.request)
    }
}

/// The store's error for the wire.
fn to_remote(error: KvError) -> RemoteError {
    let code = match &error {
        KvError::LeaseNotFound { .. } | KvError::KeyNotFound => RemoteCode::NotFound,
        KvError::LeaseExists { .. } => RemoteCode::AlreadyExists,
        KvError::Compacted { .. }
        | KvError::FutureRevision { .. }
        | KvError::Importing
        | KvError::ImportRefused { .. } => RemoteCode::Conflict,
        KvError::TimedOut { .. } => RemoteCode::DeadlineExceeded,
        KvError::Unavailable { .. } if !error.is_closed() => RemoteCode::Unavailable,
        KvError::Overloaded { .. } | KvError::NoSpace { .. } => RemoteCode::Overloaded,
        KvError::Internal { .. } => RemoteCode::Internal,
        KvError::Auth(_) => RemoteCode::Denied,
        _ => RemoteCode::Invalid,
    };
    RemoteError::new(code, error.to_string()).with_detail(&error)
}
