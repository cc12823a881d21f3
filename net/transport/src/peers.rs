//! The outbound side: an address book, and connections made when they are needed.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use bytes::Bytes;
use onefold_authz::RequestContext;
use onefold_types::NodeId;
use tokio::runtime::Handle;

use crate::call::{Exchange, RawRequest, RawResponse, ResponseFuture};
use crate::in_process::InProcess;
use crate::link::{Context, Link};
use crate::sync::lock;
use crate::trouble::Troubles;
use crate::{CallError, Class, IdentityCell, Limits, Method, MethodId, Router, TransportStatus};

/// Most addresses without a node that are remembered; the one unused for longest is forgotten.
const ADDRESS_LINKS_MAX: usize = 256;

/// Round trips that a call to a distant node may take beyond its timeout: TCP, TLS and the hello take one each, and so
/// does the call.
const ROUND_TRIPS_ALLOWED: u32 = 4;

/// Where to dial instead of the address that a peer is known by: for networks that reach a node
/// through a relay of their own. Names, messages and the address book keep the known address.
pub type Routes = BTreeMap<String, String>;

/// Everybody that this process talks to. Cheap to clone; the connections close with the last clone.
#[derive(Clone)]
pub struct Peers {
    pub(crate) context: Arc<Context>,
    book: Arc<Mutex<Book>>,
    in_process: Option<Arc<InProcess>>,
}

#[derive(Default)]
struct Book {
    addresses: BTreeMap<NodeId, String>,
    nodes: BTreeMap<(NodeId, Class), Arc<Link>>,
    others: BTreeMap<(String, Class), Other>,
    slow: BTreeSet<NodeId>,
    distances: BTreeMap<NodeId, Duration>,
    /// Through which node each one is reached that does not answer directly.
    relays: BTreeMap<NodeId, NodeId>,
    /// Raised by each look-up among `others`.
    uses: u64,
}

impl Book {
    fn set_address(&mut self, node: NodeId, address: String) {
        if self.addresses.get(&node) != Some(&address) {
            self.nodes.retain(|(other, _), _| *other != node);
            self.addresses.insert(node, address);
        }
    }
}

/// One node, and the relay through which it is reached.
#[derive(Clone, Copy)]
pub(crate) struct Path {
    pub(crate) relay: NodeId,
    pub(crate) to: NodeId,
}

/// The link to an address called without a node.
struct Other {
    link: Arc<Link>,
    last_use: u64,
}

impl Peers {
    /// An empty address book for a process with this identity.
    ///
    /// # Panics
    /// When called outside a Tokio runtime. Later calls may come from any thread.
    pub fn new(identity: Arc<IdentityCell>, limits: Limits) -> Self {
        Self::with_routes(identity, limits, Routes::default())
    }

    /// The same, for a process that dials some addresses elsewhere.
    ///
    /// # Panics
    /// As [`new`](Self::new).
    pub fn with_routes(identity: Arc<IdentityCell>, limits: Limits, routes: Routes) -> Self {
        let context = Context {
            identity,
            limits,
            routes,
            status: Arc::default(),
            log_throttle: Arc::default(),
            runtime: Handle::current(),
            bulk_runtime: OnceLock::new(),
            troubles: Troubles::default(),
        };
        Self { context: Arc::new(context), book: Arc::default(), in_process: None }
    }

    /// Has this runtime drive the connections of [`Class::Bulk`] that are made from now on, so that they hold up no
    /// others. Only the first call counts.
    pub fn set_bulk_runtime(&self, runtime: Handle) {
        self.context.bulk_runtime.get_or_init(|| runtime);
    }

    /// The runtime for tasks that move much data: the one that [was set](Self::set_bulk_runtime), or the caller's.
    ///
    /// # Panics
    /// When there is neither.
    pub fn bulk_runtime(&self) -> Handle {
        self.context.bulk_runtime.get().cloned().unwrap_or_else(Handle::current)
    }

    /// Peers that know no node, and for which every address is `router`. Its interceptor sees each call as
    /// one that `client` made over an encrypted connection.
    #[must_use]
    pub fn in_process(&self, router: Arc<Router>, client: RequestContext) -> Self {
        let in_process = Some(Arc::new(InProcess { router, client }));
        Self { context: Arc::clone(&self.context), book: Arc::default(), in_process }
    }

    /// The former name of [`in_process`](Self::in_process).
    #[deprecated(since = "0.3.0", note = "use `in_process`")]
    #[must_use]
    pub fn within(&self, router: Arc<Router>, client: RequestContext) -> Self {
        self.in_process(router, client)
    }

    /// Enters or changes a node's address, `host:port`. A change closes the connections to the old
    /// address once their calls are answered.
    pub fn set_address(&self, node: NodeId, address: impl Into<String>) {
        lock(&self.book).set_address(node, address.into());
    }

    /// Changes a node's address if it is still the `former` one, and says whether it was.
    pub fn replace_address(&self, node: NodeId, former: Option<&str>, address: String) -> bool {
        let mut book = lock(&self.book);
        let is_unchanged = book.addresses.get(&node).map(String::as_str) == former;
        if is_unchanged {
            book.set_address(node, address);
        }
        is_unchanged
    }

    /// Forgets a node that was removed from the cluster.
    pub fn remove_address(&self, node: NodeId) {
        let mut book = lock(&self.book);
        book.nodes.retain(|(other, _), _| *other != node);
        book.addresses.remove(&node);
        book.relays.remove(&node);
    }

    /// The address of one node, if it is known.
    pub fn address(&self, node: NodeId) -> Option<String> {
        lock(&self.book).addresses.get(&node).cloned()
    }

    /// The whole address book.
    pub fn addresses(&self) -> BTreeMap<NodeId, String> {
        lock(&self.book).addresses.clone()
    }

    /// Tells which nodes are much slower than the others, this one included.
    pub fn set_slow(&self, nodes: BTreeSet<NodeId>) {
        lock(&self.book).slow = nodes;
    }

    /// Whether a node is among them. Callers that have a choice ask it last.
    pub fn is_slow(&self, node: NodeId) -> bool {
        lock(&self.book).slow.contains(&node)
    }

    /// Tells how long a round trip takes to each node in another zone. Every call to such a node gets a few of them
    /// beyond its timeout.
    pub fn set_distances(&self, distances: BTreeMap<NodeId, Duration>) {
        lock(&self.book).distances = distances;
    }

    /// The round trip to a node's zone; zero for the own zone.
    pub fn distance(&self, node: NodeId) -> Duration {
        lock(&self.book).distances.get(&node).copied().unwrap_or_default()
    }

    /// The round trip to the farthest zone.
    pub fn greatest_distance(&self) -> Duration {
        lock(&self.book).distances.values().copied().max().unwrap_or_default()
    }

    /// Whether any node is in another zone.
    pub fn has_other_zones(&self) -> bool {
        !lock(&self.book).distances.is_empty()
    }

    /// Sorts nodes of which any will do: the nearest first, and slow ones last. Equal ones keep their order.
    pub fn sort_by_preference(&self, nodes: &mut [NodeId]) {
        let book = lock(&self.book);
        nodes.sort_by_key(|node| (book.slow.contains(node), book.distances.get(node)));
    }

    /// The nodes that do not answer directly, each with the node through which it is reached.
    pub fn relays(&self) -> BTreeMap<NodeId, NodeId> {
        lock(&self.book).relays.clone()
    }

    /// Whether a node is reached through another one. Its address is of no use then.
    pub fn is_relayed(&self, node: NodeId) -> bool {
        self.relay(node).is_some()
    }

    pub(crate) fn set_relay(&self, node: NodeId, relay: Option<NodeId>) {
        let mut book = lock(&self.book);
        book.relays.remove(&node);
        book.relays.extend(relay.map(|relay| (node, relay)));
    }

    fn relay(&self, node: NodeId) -> Option<NodeId> {
        lock(&self.book).relays.get(&node).copied()
    }

    /// The way from a relay to the node is at most as long as the ways from here to both.
    pub(crate) fn allowing_for_distance(
        &self,
        timeout: Duration,
        node: NodeId,
        relay: Option<NodeId>,
    ) -> Duration {
        let detour = relay.map_or(Duration::ZERO, |relay| 2 * self.distance(relay));
        timeout.saturating_add(ROUND_TRIPS_ALLOWED * (self.distance(node) + detour))
    }

    /// Whether a connection of the class to the node, or to its relay, is open now.
    pub fn is_connected(&self, node: NodeId, class: Class) -> bool {
        let next = self.relay(node).unwrap_or(node);
        lock(&self.book).nodes.get(&(next, class)).is_some_and(|link| link.is_open())
    }

    /// Sends a one-way message among those that must not wait behind anything else; see
    /// [`send_by`](Self::send_by).
    pub fn send(&self, to: NodeId, method: MethodId, payload: Bytes) -> bool {
        self.send_by(to, Class::Consensus, method, payload)
    }

    /// Sends a one-way message, best effort, and never waits. Messages of one class arrive in their order,
    /// unless their connection breaks.
    ///
    /// False when it was dropped at once: address unknown, peer not reachable lately, queue full,
    /// or larger than a frame. True is no promise that it arrives.
    pub fn send_by(&self, to: NodeId, class: Class, method: MethodId, payload: Bytes) -> bool {
        let queued = if let Some(relay) = self.relay(to) {
            self.send_through(Path { relay, to }, class, method, &payload)
        } else {
            self.node_link(to, class).is_some_and(|link| {
                let queued = link.send(method, payload);
                if !queued {
                    link.failed();
                }
                link.note_trouble();
                queued
            })
        };
        let status = &self.context.status;
        if queued {
            status.one_way_total.increment();
        } else {
            status.one_way_dropped_total.increment();
        }
        queued
    }

    /// Calls a method of a node and waits for the answer: at most `timeout` in all, and what its distance takes.
    ///
    /// Dropping the future cancels the call. Nothing is tried twice. While an attempt to connect
    /// has just failed (for at most [`Limits::backoff_max`]) calls fail at once.
    ///
    /// # Errors
    /// See [`CallError`]; [`CallError::is_unsent`] tells whether trying again is harmless.
    pub fn call<M: Method>(
        &self,
        to: NodeId,
        class: Class,
        request: &M::Request,
        body: Bytes,
        timeout: Duration,
    ) -> ResponseFuture<'_, (M::Response, Bytes)> {
        let exchange = self.exchange(to, class, RawRequest::new::<M>(request, body), timeout);
        ResponseFuture { exchange, decode: RawResponse::with_body }
    }

    /// A small [`call`](Self::call): of [`Class::Call`], and without a body either way.
    ///
    /// # Errors
    /// As [`call`](Self::call).
    pub fn ask<M: Method>(
        &self,
        to: NodeId,
        request: &M::Request,
        timeout: Duration,
    ) -> ResponseFuture<'_, M::Response> {
        let request = RawRequest::new::<M>(request, Bytes::new());
        let exchange = self.exchange(to, Class::Call, request, timeout);
        ResponseFuture { exchange, decode: RawResponse::without_body }
    }

    /// Calls whatever node listens at an address: for clients, and for nodes that are being formed.
    ///
    /// # Errors
    /// As [`call`](Self::call).
    pub fn call_address<M: Method>(
        &self,
        address: &str,
        class: Class,
        request: &M::Request,
        body: Bytes,
        timeout: Duration,
    ) -> ResponseFuture<'_, (M::Response, Bytes)> {
        let exchange =
            self.exchange_at(address, class, RawRequest::new::<M>(request, body), timeout);
        ResponseFuture { exchange, decode: RawResponse::with_body }
    }

    fn exchange(
        &self,
        to: NodeId,
        class: Class,
        request: RawRequest,
        timeout: Duration,
    ) -> Exchange<'_> {
        Box::pin(async move {
            let relay = self.relay(to);
            let timeout = self.allowing_for_distance(timeout, to, relay);
            if let Some(relay) = relay {
                let path = Path { relay, to };
                return Box::pin(self.call_through(path, class, request, timeout)).await;
            }
            let link = self.node_link(to, class).ok_or_else(|| unknown(to))?;
            request.send(Arc::clone(&link), timeout).await.inspect_err(|_| link.note_trouble())
        })
    }

    pub(crate) fn exchange_at(
        &self,
        address: &str,
        class: Class,
        request: RawRequest,
        timeout: Duration,
    ) -> Exchange<'_> {
        match &self.in_process {
            Some(in_process) => Box::pin(in_process.call(request, timeout)),
            None => Box::pin(request.send(self.address_link(address, class), timeout)),
        }
    }

    /// What was sent and received so far.
    pub fn status(&self) -> Arc<TransportStatus> {
        Arc::clone(&self.context.status)
    }

    pub(crate) fn node_link(&self, node: NodeId, class: Class) -> Option<Arc<Link>> {
        let mut book = lock(&self.book);
        let Book { addresses, nodes, .. } = &mut *book;
        let address = addresses.get(&node)?;
        let link = nodes.entry((node, class)).or_insert_with(|| {
            Link::new(Arc::clone(&self.context), Some(node), address.clone(), class)
        });
        Some(Arc::clone(link))
    }

    fn address_link(&self, address: &str, class: Class) -> Arc<Link> {
        let mut book = lock(&self.book);
        book.uses += 1;
        let last_use = book.uses;
        let key = (address.to_owned(), class);
        if let Some(other) = book.others.get_mut(&key) {
            other.last_use = last_use;
            return Arc::clone(&other.link);
        }
        if book.others.len() >= ADDRESS_LINKS_MAX {
            let oldest = book.others.iter().min_by_key(|(_, other)| other.last_use);
            let oldest = oldest.map(|(key, _)| key.clone());
            book.others.remove(&oldest.expect("a full map has an oldest entry"));
        }
        let link = Link::new(Arc::clone(&self.context), None, address.to_owned(), class);
        book.others.insert(key, Other { link: Arc::clone(&link), last_use });
        link
    }
}

fn unknown(node: NodeId) -> CallError {
    let source = io::Error::new(io::ErrorKind::NotFound, "its address is not known");
    CallError::Unreachable { address: format!("node {node}"), source }
}
