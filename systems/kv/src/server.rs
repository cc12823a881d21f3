//! A node's side: it answers calls from the keyspaces that it hosts, and passes on those for others.

use std::pin::Pin;
use std::time::Duration;

use bytes::Bytes;
use onefold_kv_core::store::question::Page;
use onefold_transport::{CallError, Class, Method, Peers, RemoteCode, RemoteError, Router};
use onefold_types::{GroupId, SessionTag};

use crate::limits::{ANSWER_BYTES_MAX, WATCH_WAIT_MAX};
use crate::remote::error_of_call;
use crate::remote::methods::{
    AskAuth, At, Authenticate, ChangeAuth, Compact, DeleteRange, Hash, Identify, Import,
    KeepAliveHere, LeaseGrant, LeaseKeepAlive, LeaseRevoke, LeaseTimeToLive, Leases, LeftHere,
    Once, Part, Poll, Put, Range, RenewHere, Status, Txn,
};
use crate::routed::{
    Holders, PutMany, RelayKv, Route, SubscribedWatcher, WriteMany, register_exports,
    register_holder_calls, register_subscriptions,
};
use crate::{
    Auth, Caller, Keyspaces, Kv, KvError, LocalKv, RangePage, RangeRequest, TxnRequest,
    TxnResponse, WatchBatch, WatchPoll,
};

/// How long one of the other nodes may take to answer what is passed on to it, beside the time that
/// a request itself waits: a node that does not answer leaves time for another one.
const FORWARD_TIMEOUT: Duration = Duration::from_secs(2);

const RESERVED: &str = "this keyspace has the logs of durable services; `onefold service remove` deletes a service with its log";

/// Enters the methods through which other processes reach these keyspaces into a node's router.
/// `peers` reaches the nodes that have what this one has not.
pub fn register(keyspaces: &Keyspaces, peers: &Peers, router: &mut Router) {
    register_exports(keyspaces, router);
    register_holder_calls(keyspaces.routes(), router);
    register_subscriptions(keyspaces.routes(), router);
    let mut entry = Entry { keyspaces, peers, router };
    entry.on_any::<Range>(|kv, request| kv.answer_range(request));
    entry.on_any::<Part>(|kv, mut request| {
        request.bytes_max = request.bytes_max.min(ANSWER_BYTES_MAX as u64);
        kv.range_part(request)
    });
    entry.on_any::<Hash>(|kv, scope| kv.hash(scope));
    entry.on_write::<Put>(|kv, request| kv.put(request), |_| true);
    entry.on::<PutMany>(|kv, puts| Box::pin(kv.write(puts)));
    entry.on::<WriteMany>(|kv, batch| Box::pin(kv.write(batch)));
    entry.on_write::<DeleteRange>(|kv, request| kv.delete_range(request), |_| true);
    entry.on_write::<Txn>(|kv, request| kv.answer_txn(request), |txn| !txn.is_read_only());
    entry.on_any::<Compact>(|kv, request| kv.compact(request));
    entry.on_any::<LeaseGrant>(|kv, request| kv.lease_grant(request));
    entry.on_any::<LeaseRevoke>(|kv, id| kv.lease_revoke(id));
    entry.on_any::<LeaseKeepAlive>(|kv, id| kv.lease_keep_alive(id));
    entry.on_any::<LeaseTimeToLive>(|kv, request| kv.lease_time_to_live(request));
    entry.on_any::<Status>(|kv, ()| kv.status());
    entry.on_any::<Leases>(|kv, ()| kv.leases());
    entry.on_any::<Import>(|kv, step| kv.import(step));
    entry.on_any::<ChangeAuth>(|kv, change| kv.change(change));
    entry.on_any::<AskAuth>(|kv, query| kv.ask(query));
    entry.on_any::<Authenticate>(|kv, (name, password)| kv.authenticate(name, password));
    entry.on_any::<Identify>(|kv, token| Box::pin(async move { kv.identify(&token).await }));
    entry.on_leader::<KeepAliveHere>(|kv, id| Box::pin(kv.keep_alive_here(id)));
    entry.on_leader::<RenewHere>(|kv, ids| Box::pin(async move { kv.renew_here(&ids).await }));
    entry.on_leader::<LeftHere>(|kv, id| Box::pin(kv.left_here(id)));
    entry.on_waiting::<Poll>(
        |kv, poll| kv.watch_poll(poll),
        |at| at.request.wait.min(WATCH_WAIT_MAX),
        poll_subscription,
    );
}

/// A client's poll waits at this node's subscription, and takes no call at a holder meanwhile.
fn poll_subscription(
    keyspaces: &Keyspaces,
    peers: &Peers,
    at: &At<WatchPoll>,
) -> Option<Answering<'static, WatchBatch>> {
    let subscription = keyspaces.subscription(at.group, peers)?;
    let At { caller, request, .. } = at.clone();
    let seen = subscription.seen();
    Some(Box::pin(SubscribedWatcher::answer_poll(subscription, caller, request, seen)))
}

/// How a keyspace of this node answers a method.
type Handler<M> = fn(&LocalKv, Content<M>) -> Answering<'_, <M as Method>::Response>;
type Content<M> = <<M as Method>::Request as Envelope>::Content;
type Answering<'a, T> = Pin<Box<dyn Future<Output = Result<T, KvError>> + Send + 'a>>;

/// How it answers one of a client, whether or not this node has a replica.
type AnyHandler<M> = fn(&dyn Served, Content<M>) -> Answering<'_, <M as Method>::Response>;

/// A keyspace for another process, whose answers have to fit into one frame.
trait Served: Kv + Auth {
    fn answer_range(&self, request: RangeRequest) -> Answering<'_, RangePage>;

    fn answer_txn(&self, request: TxnRequest) -> Answering<'_, TxnResponse>;
}

impl Served for LocalKv {
    fn answer_range(&self, request: RangeRequest) -> Answering<'_, RangePage> {
        Box::pin(self.read(Page { request, bytes_max: ANSWER_BYTES_MAX }))
    }

    fn answer_txn(&self, request: TxnRequest) -> Answering<'_, TxnResponse> {
        Box::pin(self.txn_in_one_piece(request))
    }
}

impl Served for RelayKv {
    fn answer_range(&self, request: RangeRequest) -> Answering<'_, RangePage> {
        Box::pin(self.page(request))
    }

    fn answer_txn(&self, request: TxnRequest) -> Answering<'_, TxnResponse> {
        Box::pin(self.txn_in_one_piece(request))
    }
}

/// How a node without the keyspace answers a method, unless it has to pass the request on.
type Substitute<M> = fn(
    &Keyspaces,
    &Peers,
    &<M as Method>::Request,
) -> Option<Answering<'static, <M as Method>::Response>>;

struct Entry<'a> {
    keyspaces: &'a Keyspaces,
    peers: &'a Peers,
    router: &'a mut Router,
}

impl Entry<'_> {
    /// Has `answer` answer the method from this node's replica, or for a client through the holders.
    fn on_any<M: Method<Request: Envelope> + 'static>(&mut self, answer: AnyHandler<M>) {
        self.on_write::<M>(answer, |_| false);
    }

    /// The same for a method whose requests may change keys.
    fn on_write<M: Method<Request: Envelope> + 'static>(
        &mut self,
        answer: AnyHandler<M>,
        changes_keys: fn(&Content<M>) -> bool,
    ) {
        let keyspaces = self.keyspaces.clone();
        let peers = self.peers.clone();
        self.router.call::<M, _, _>(move |asker, request, _| {
            let (address, request) = request.into_parts();
            let is_of_client = asker.node.is_none();
            let kv =
                if is_of_client && changes_keys(&request) && keyspaces.is_reserved(address.group) {
                    Err(to_remote(KvError::closed(RESERVED)))
                } else {
                    served(&keyspaces, &peers, address, is_of_client)
                };
            async move {
                let kv = kv?;
                let response = answer(&*kv, request).await.map_err(to_remote)?;
                Ok((response, Bytes::new()))
            }
        });
    }

    /// Has `answer` answer the method for whichever keyspace a request names. What a client asks of a
    /// keyspace that is elsewhere is passed on.
    fn on<M: Method<Request: Envelope> + 'static>(&mut self, answer: Handler<M>) {
        self.on_waiting::<M>(answer, |_| Duration::ZERO, |_, _, _| None);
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
        substitute: Substitute<M>,
    ) {
        let (keyspaces, peers) = (self.keyspaces.clone(), self.peers.clone());
        self.router.call::<M, _, _>(move |asker, request, _| {
            let (group, wait) = (request.group(), wait(&request));
            let (changes, peers) = (keyspaces.find(group), peers.clone());
            let keyspaces = keyspaces.clone();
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
                            if let Some(answer) = substitute(&keyspaces, &peers, &request) {
                                return Ok((answer.await.map_err(to_remote)?, Bytes::new()));
                            }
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

/// The keyspace that answers a request now.
fn served(
    keyspaces: &Keyspaces,
    peers: &Peers,
    address: Address,
    is_of_client: bool,
) -> Result<Box<dyn Served>, RemoteError> {
    let Address { group, caller, session } = address;
    if let Some(kv) = keyspaces.local(group) {
        return Ok(Box::new(kv.for_caller(caller, session)));
    }
    // Nodes know where to ask; one that asks here knows an older state than this one.
    let route = keyspaces.find(group).filter(|_| is_of_client).ok_or_else(|| not_hosted(group))?;
    let relay = keyspaces.relay(group, peers, &route);
    Ok(Box::new(RelayKv::for_request(relay, caller, session)))
}

async fn answer_with<M: Method<Request: Envelope>>(
    answer: Handler<M>,
    kv: &LocalKv,
    request: M::Request,
) -> Result<(M::Response, Bytes), RemoteError> {
    let (address, request) = request.into_parts();
    let kv = kv.for_caller(address.caller, address.session);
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

/// The keyspace of a request, and for whom the other process asks. That is believed: on an encrypted port the
/// node's authorizer has seen to it.
struct Address {
    group: GroupId,
    caller: Caller,
    session: Option<SessionTag>,
}

/// What is around every request.
trait Envelope: Sync {
    type Content: Send;

    fn group(&self) -> GroupId;

    /// Whether it does no harm to send it twice.
    fn is_repeatable(&self) -> bool;

    fn into_parts(self) -> (Address, Self::Content);
}

impl<T: Send + Sync> Envelope for At<T> {
    type Content = T;

    fn group(&self) -> GroupId {
        self.group
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn into_parts(self) -> (Address, T) {
        (Address { group: self.group, caller: self.caller, session: None }, self.request)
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

    fn into_parts(self) -> (Address, T) {
        (Address { group: self.group, caller: self.caller, session: self.session }, self.request)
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
