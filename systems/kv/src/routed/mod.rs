//! A keyspace from any node, wherever its replicas are and while they move.
//!
//! ```text
//! keyspaces   a node's keyspaces: sets their routes, and keeps their relays and subscriptions
//! route       the route of each keyspace: the local replica, or the nodes to ask
//! watcher     a watch that goes on at the next revision when the route changes
//! calls       requests to those nodes: whom to ask, and when to ask another
//! writes      puts, deletions and transactions, which share calls and entries of the log
//! export      a keyspace's table, read from another node
//! ```
//!
//! Where a keyspace is elsewhere, one `subscription` feeds all its watches.

mod calls;
mod export;
mod keyspaces;
mod route;
mod subscription;
mod watcher;
mod writes;

use std::sync::Arc;

use async_trait::async_trait;
use onefold_kv_core::store::{Answer, Change, WriteRequest};
use onefold_transport::Peers;
use onefold_types::{Feature, GroupId};
use parking_lot::{Mutex, MutexGuard};
use tokio::sync::watch;

pub use self::calls::RelayCounts;
pub(crate) use self::calls::{Relay, RelayKv, register_holder_calls};
pub(crate) use self::export::register_exports;
pub use self::keyspaces::Keyspaces;
pub(crate) use self::route::{Holders, Route};
pub(crate) use self::subscription::{SubscribedWatcher, register_subscriptions};
use self::watcher::RoutedWatcher;
use self::writes::{Batcher, Destination, HasFeature};
pub(crate) use self::writes::{PutMany, WriteMany};
use crate::{
    Auth, AuthAnswer, AuthChange, AuthQuery, AuthToken, Caller, CompactRequest, CompactResponse,
    DeleteRangeRequest, DeleteRangeResponse, Export, HashResponse, HashScope, Header,
    ImportResponse, ImportStep, Kv, KvError, LeaseGrantRequest, LeaseGrantResponse, LeaseId,
    LeaseKeepAliveResponse, LeaseRevokeResponse, LeaseTimeToLiveRequest, LeaseTimeToLiveResponse,
    LeasesResponse, PutRequest, PutResponse, RangePart, RangePartRequest, RangeRequest,
    RangeResponse, StatusResponse, TxnRequest, TxnResponse, WatchBatch, WatchPoll, WatchRequest,
    Watcher,
};

/// A keyspace that takes the [route](Keyspaces) of the moment for each request. Cheap to clone.
#[derive(Clone)]
pub struct RoutedKv {
    inner: Arc<Inner>,
    caller: Caller,
}

struct Inner {
    keyspaces: Keyspaces,
    group: GroupId,
    peers: Peers,
    relay: Arc<Relay>,
    target: Mutex<Target>,
    has_feature: HasFeature,
}

/// The store for a route, made anew when that has changed.
struct Target {
    route: watch::Receiver<Route>,
    kv: Arc<dyn Kv>,
    batcher: Arc<Batcher>,
}

impl RoutedKv {
    /// The keyspace of `group`; `peers` reaches the nodes that hold it.
    pub fn new(keyspaces: &Keyspaces, group: GroupId, peers: Peers) -> Self {
        Self::batching(keyspaces, group, peers, |_| false)
    }

    /// The same, with concurrent writes in shared entries of the log, as far as the cluster's level `has_feature` for that.
    pub fn batching(
        keyspaces: &Keyspaces,
        group: GroupId,
        peers: Peers,
        has_feature: impl Fn(Feature) -> bool + Send + Sync + 'static,
    ) -> Self {
        let mut route = keyspaces.sender(group).subscribe();
        let relay = keyspaces.relay(group, &peers, &route);
        let has_feature: HasFeature = Arc::new(has_feature);
        let (kv, batcher) = store(&route.borrow_and_update(), &relay, &has_feature);
        let target = Mutex::new(Target { route, kv, batcher });
        let inner =
            Inner { keyspaces: keyspaces.clone(), group, peers, relay, target, has_feature };
        Self { inner: Arc::new(inner), caller: Caller::Trusted }
    }

    /// Whether this node's replica serves now.
    pub fn is_local(&self) -> bool {
        self.route().borrow().local().is_some()
    }

    /// The store that serves now.
    fn target(&self) -> Arc<dyn Kv> {
        let kv = self.current().kv.clone();
        if self.caller == Caller::Trusted { kv } else { kv.on_behalf_of(self.caller.clone()) }
    }

    fn current(&self) -> MutexGuard<'_, Target> {
        let Inner { relay, target, has_feature, .. } = &*self.inner;
        let mut target = target.lock();
        // Without its sender the keyspace is gone, and the last store says so.
        if target.route.has_changed().unwrap_or(false) {
            let route = target.route.borrow_and_update().clone();
            // Local reads and new watches wait for what clients wrote through other nodes.
            if let Some(local) = route.local() {
                local.note_seen(relay.seen());
            }
            (target.kv, target.batcher) = store(&route, relay, has_feature);
        }
        target
    }

    async fn write(&self, write: WriteRequest) -> Result<Answer, KvError> {
        let batcher = self.current().batcher.clone();
        let mut answer = batcher.write(&self.caller, write).await?;
        if let Some(header) = answer.header_mut() {
            // The replica that has answered may have left meanwhile.
            self.inner.relay.note_seen(header.revision);
        }
        Ok(answer)
    }

    /// The route, and its changes from now on.
    fn route(&self) -> watch::Receiver<Route> {
        let mut route = self.inner.target.lock().route.clone();
        route.mark_unchanged();
        route
    }

    fn for_caller(&self, caller: Caller) -> Self {
        Self { inner: self.inner.clone(), caller }
    }
}

fn store(
    route: &Route,
    relay: &Arc<Relay>,
    has_feature: &HasFeature,
) -> (Arc<dyn Kv>, Arc<Batcher>) {
    let batcher = |destination| Arc::new(Batcher::new(destination, has_feature.clone()));
    if let Some(local) = route.local() {
        return (Arc::new(local.clone()), batcher(Destination::Replica(local.clone())));
    }
    let kv = RelayKv::new(relay.clone(), Caller::Trusted);
    (Arc::new(kv.clone()), batcher(Destination::Holders(kv)))
}

#[async_trait]
impl Kv for RoutedKv {
    async fn range(&self, request: RangeRequest) -> Result<RangeResponse, KvError> {
        self.target().range(request).await
    }

    async fn range_part(&self, request: RangePartRequest) -> Result<RangePart, KvError> {
        self.target().range_part(request).await
    }

    async fn put(&self, request: PutRequest) -> Result<PutResponse, KvError> {
        PutRequest::response(self.write(WriteRequest::Put(request)).await?)
    }

    async fn delete_range(
        &self,
        request: DeleteRangeRequest,
    ) -> Result<DeleteRangeResponse, KvError> {
        DeleteRangeRequest::response(self.write(WriteRequest::DeleteRange(request)).await?)
    }

    async fn txn(&self, request: TxnRequest) -> Result<TxnResponse, KvError> {
        if request.is_read_only() {
            return self.target().txn(request).await;
        }
        TxnRequest::response(self.write(WriteRequest::Txn(request)).await?)
    }

    async fn compact(&self, request: CompactRequest) -> Result<CompactResponse, KvError> {
        self.target().compact(request).await
    }

    async fn status(&self) -> Result<StatusResponse, KvError> {
        self.target().status().await
    }

    async fn hash(&self, scope: HashScope) -> Result<HashResponse, KvError> {
        self.target().hash(scope).await
    }

    async fn lease_grant(&self, request: LeaseGrantRequest) -> Result<LeaseGrantResponse, KvError> {
        self.target().lease_grant(request).await
    }

    async fn lease_revoke(&self, id: LeaseId) -> Result<LeaseRevokeResponse, KvError> {
        self.target().lease_revoke(id).await
    }

    async fn lease_keep_alive(&self, id: LeaseId) -> Result<LeaseKeepAliveResponse, KvError> {
        self.target().lease_keep_alive(id).await
    }

    async fn lease_time_to_live(
        &self,
        request: LeaseTimeToLiveRequest,
    ) -> Result<LeaseTimeToLiveResponse, KvError> {
        self.target().lease_time_to_live(request).await
    }

    async fn leases(&self) -> Result<LeasesResponse, KvError> {
        self.target().leases().await
    }

    async fn watch_poll(&self, request: WatchPoll) -> Result<WatchBatch, KvError> {
        self.answer_poll(request).await
    }

    async fn import(&self, step: ImportStep) -> Result<ImportResponse, KvError> {
        self.target().import(step).await
    }

    async fn watch(&self, request: WatchRequest) -> Result<Box<dyn Watcher>, KvError> {
        Ok(Box::new(RoutedWatcher::start(self, request).await?))
    }

    async fn export(&self) -> Result<Export, KvError> {
        if self.is_local() {
            return self.target().export().await;
        }
        let Inner { group, peers, relay, .. } = &*self.inner;
        export::from_holder(peers, relay, *group, &self.caller).await
    }

    fn auth(&self) -> &dyn Auth {
        self
    }

    fn on_behalf_of(&self, caller: Caller) -> Arc<dyn Kv> {
        Arc::new(self.for_caller(caller))
    }
}

#[async_trait]
impl Auth for RoutedKv {
    async fn change(&self, change: AuthChange) -> Result<Header, KvError> {
        self.target().auth().change(change).await
    }

    async fn ask(&self, query: AuthQuery) -> Result<AuthAnswer, KvError> {
        self.target().auth().ask(query).await
    }

    async fn authenticate(&self, name: String, password: String) -> Result<AuthToken, KvError> {
        self.target().auth().authenticate(name, password).await
    }

    async fn identify(&self, token: &str) -> Result<Caller, KvError> {
        self.target().auth().identify(token).await
    }
}
