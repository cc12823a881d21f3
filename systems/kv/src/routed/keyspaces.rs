//! Where each keyspace is served from: this node's replica, or those of other nodes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use onefold_transport::Peers;
use onefold_types::{GroupId, NodeId};
use parking_lot::RwLock;
use tokio::sync::watch;

use super::Relay;
use super::subscription::Subscriptions;
use crate::{LocalKv, Standing};

/// The keyspaces that a node answers for. Cheap to clone; clones share what they know.
#[derive(Clone, Default)]
pub struct Keyspaces {
    pub(super) routes: Arc<RwLock<BTreeMap<GroupId, watch::Sender<Route>>>>,
    relays: Arc<RwLock<BTreeMap<GroupId, Arc<Relay>>>>,
    pub(super) subscriptions: Arc<Subscriptions>,
}

/// How one keyspace is reached.
#[derive(Clone, Default)]
pub(crate) struct Route {
    /// This node's replica, also while it catches up or leaves.
    pub(crate) replica: Option<LocalKv>,
    /// Who is asked instead of it.
    pub(crate) holders: Option<Arc<Holders>>,
}

impl Route {
    /// The replica, if requests are served from it.
    pub(crate) fn local(&self) -> Option<&LocalKv> {
        self.replica.as_ref().filter(|_| self.holders.is_none())
    }
}

/// The nodes that have a keyspace, any of which may be asked.
pub(crate) struct Holders {
    nodes: Vec<NodeId>,
    /// The place of the one that answered last.
    current: AtomicUsize,
}

impl Holders {
    /// All of them, the one that answered last first.
    pub(crate) fn in_turn(&self) -> impl Iterator<Item = NodeId> {
        let first = self.current.load(Ordering::Relaxed);
        self.nodes.iter().cycle().skip(first).take(self.nodes.len()).copied()
    }

    /// One of them answered.
    pub(crate) fn answered(&self, node: NodeId) {
        if let Some(index) = self.nodes.iter().position(|holder| *holder == node) {
            self.current.store(index, Ordering::Relaxed);
        }
    }
}

impl Keyspaces {
    /// A keyspace is served from this replica from now on.
    pub fn set_local(&self, kv: LocalKv) {
        self.sender(kv.group()).send_replace(Route { replica: Some(kv), holders: None });
    }

    /// A keyspace is served through these nodes from now on, which are asked in this order.
    pub fn set_remote(&self, group: GroupId, nodes: Vec<NodeId>) {
        let holders = Arc::new(Holders { nodes, current: AtomicUsize::new(0) });
        let (sender, mut left) = (self.sender(group), None);
        sender.send_modify(|route| {
            left = route.local().cloned();
            route.holders = Some(holders);
        });
        left.iter().for_each(LocalKv::release_watchers);
    }

    /// Has further requests, and the watches that are open, go to this holder first.
    pub fn prefer(&self, group: GroupId, node: NodeId) {
        if let Some(sender) = self.routes.read().get(&group) {
            sender.send_if_modified(|route| {
                route.holders.as_ref().inspect(|holders| holders.answered(node)).is_some()
            });
        }
    }

    /// This node has a replica that is not served from yet. It answers what only a leader can.
    pub fn add_replica(&self, kv: LocalKv) {
        self.sender(kv.group()).send_if_modified(|route| {
            let nobody = || Arc::new(Holders { nodes: Vec::new(), current: AtomicUsize::new(0) });
            route.holders.get_or_insert_with(nobody);
            route.replica = Some(kv);
            false
        });
    }

    /// A keyspace is not answered for any more.
    pub fn forget(&self, group: GroupId) {
        if let Some(sender) = self.routes.write().remove(&group) {
            sender.send_replace(Route::default());
        }
        self.relays.write().remove(&group);
    }

    /// This node's replicas, the retired ones included.
    pub fn replicas(&self) -> Vec<LocalKv> {
        self.routes.read().values().filter_map(|route| route.borrow().replica.clone()).collect()
    }

    /// This node's replicas that have data.
    pub fn all_local(&self) -> Vec<LocalKv> {
        self.replicas().into_iter().filter(|kv| !kv.is_retired()).collect()
    }

    /// The replica from which a keyspace is served, unless other nodes are asked.
    pub fn local(&self, group: GroupId) -> Option<LocalKv> {
        self.routes.read().get(&group)?.borrow().local().cloned()
    }

    /// The nodes that are asked for a keyspace; none where it is served from here.
    pub fn holders(&self, group: GroupId) -> Vec<NodeId> {
        let holders = self.find(group).and_then(|route| route.borrow().holders.clone());
        holders.map(|it| it.in_turn().collect()).unwrap_or_default()
    }

    /// Waits until a keyspace is not served from this node's replica.
    pub async fn until_released(&self, group: GroupId) {
        if let Some(mut route) = self.find(group) {
            // It fails when the keyspace is forgotten.
            let _ = route.wait_for(|route| route.local().is_none()).await;
        }
    }

    /// What the best of a keyspace's holders has said of its replica a moment ago, if this node has asked.
    pub fn standing(&self, group: GroupId) -> Option<Standing> {
        let relay = self.relays.read().get(&group).cloned();
        relay?.standing()
    }

    /// Asks the holders for a new [standing](Self::standing). Takes a second at most.
    pub async fn refresh_standing(&self, group: GroupId, peers: &Peers) {
        if let Some(route) = self.find(group) {
            self.relay(group, peers, &route).refresh_standing().await;
        }
    }

    /// What this node's requests to the holders of a keyspace share. `route` is that keyspace's.
    pub(crate) fn relay(
        &self,
        group: GroupId,
        peers: &Peers,
        route: &watch::Receiver<Route>,
    ) -> Arc<Relay> {
        let mut relays = self.relays.write();
        if let Some(relay) = relays.get(&group).filter(|relay| relay.follows(route)) {
            return relay.clone();
        }
        let relay = Arc::new(Relay::new(group, peers.clone(), route.clone()));
        relays.insert(group, relay.clone());
        relay
    }

    /// The route of a keyspace that is known, and its changes.
    pub(crate) fn find(&self, group: GroupId) -> Option<watch::Receiver<Route>> {
        self.routes.read().get(&group).map(watch::Sender::subscribe)
    }

    pub(super) fn sender(&self, group: GroupId) -> watch::Sender<Route> {
        self.routes.write().entry(group).or_default().clone()
    }
}
