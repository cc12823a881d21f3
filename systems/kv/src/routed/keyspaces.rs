//! Where each keyspace is served from: this node's replica, or those of other nodes.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use onefold_kv_core::watch::RelayStatus;
use onefold_transport::Peers;
use onefold_types::{GroupId, NodeId};
use parking_lot::RwLock;
use tokio::sync::watch;

use super::Relay;
use super::calls::{CallSlots, RelayCounts};
use super::route::{Holders, Route, Routes};
use super::subscription::{Subscription, Subscriptions};
use crate::{LocalKv, Standing};

/// The keyspaces that a node answers for. Cheap to clone; clones share what they know.
#[derive(Clone, Default)]
pub struct Keyspaces {
    routes: Routes,
    relays: Arc<RwLock<BTreeMap<GroupId, Arc<Relay>>>>,
    slots: CallSlots,
    subscriptions: Arc<Subscriptions>,
    is_reserved: Arc<OnceLock<GroupFilter>>,
}

type GroupFilter = Box<dyn Fn(GroupId) -> bool + Send + Sync>;

impl Keyspaces {
    /// Tells which keyspaces have the logs of services, whose keys only nodes may change. Only the first call counts.
    pub fn reserve(&self, is_reserved: GroupFilter) {
        self.is_reserved.get_or_init(|| is_reserved);
    }

    pub(crate) fn is_reserved(&self, group: GroupId) -> bool {
        self.is_reserved.get().is_some_and(|is_reserved| is_reserved(group))
    }

    /// A keyspace is served from this replica from now on.
    pub fn set_local(&self, kv: LocalKv) {
        self.sender(kv.group()).send_replace(Route { replica: Some(kv), holders: None });
    }

    /// A keyspace is served through these nodes from now on, which are asked in this order.
    pub fn set_remote(&self, group: GroupId, nodes: Vec<NodeId>) {
        let holders = Arc::new(Holders::new(nodes));
        let (sender, mut left) = (self.sender(group), None);
        sender.send_modify(|route| {
            left = route.local().cloned();
            route.holders = Some(holders);
        });
        left.iter().for_each(LocalKv::release_watchers);
    }

    /// Has further requests, and the watches that are open, go to this holder first.
    pub fn prefer(&self, group: GroupId, node: NodeId) {
        if let Some(sender) = self.routes.by_group.read().get(&group) {
            sender.send_if_modified(|route| {
                route.holders.as_ref().inspect(|holders| holders.answered(node)).is_some()
            });
        }
    }

    /// This node has a replica that is not served from yet. It answers what only a leader can.
    pub fn add_replica(&self, kv: LocalKv) {
        self.sender(kv.group()).send_if_modified(|route| {
            let nobody = || Arc::new(Holders::new(Vec::new()));
            route.holders.get_or_insert_with(nobody);
            route.replica = Some(kv);
            false
        });
    }

    /// A keyspace is not answered for any more.
    pub fn forget(&self, group: GroupId) {
        if let Some(sender) = self.routes.by_group.write().remove(&group) {
            sender.send_replace(Route::default());
        }
        self.relays.write().remove(&group);
    }

    /// This node's replicas, the retired ones included.
    pub fn replicas(&self) -> Vec<LocalKv> {
        let by_group = self.routes.by_group.read();
        by_group.values().filter_map(|route| route.borrow().replica.clone()).collect()
    }

    /// This node's replicas that have data.
    pub fn all_local(&self) -> Vec<LocalKv> {
        self.replicas().into_iter().filter(|kv| !kv.is_retired()).collect()
    }

    /// The replica from which a keyspace is served, unless other nodes are asked.
    pub fn local(&self, group: GroupId) -> Option<LocalKv> {
        self.routes.local(group)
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

    /// What this node has counted of a keyspace that is elsewhere, as of the holders' last [standing](Self::standing).
    pub fn relay_counts(&self, group: GroupId) -> Option<RelayCounts> {
        let relay = self.relays.read().get(&group).cloned();
        Some(relay?.counts())
    }

    /// Asks the holders for a new [standing](Self::standing). Takes a second at most.
    pub async fn refresh_standing(&self, group: GroupId, peers: &Peers) {
        if let Some(route) = self.find(group) {
            self.relay(group, peers, &route).refresh_standing().await;
        }
    }

    /// Says whether the cluster's level has [`WatchSubscriptions`](onefold_types::Feature::WatchSubscriptions), as is
    /// assumed until this is called. Watches that poll go over to a subscription once it has.
    pub fn allow_subscriptions(&self, are_allowed: bool) {
        self.subscriptions.allow(are_allowed, &self.routes);
    }

    /// How the subscriptions stand that feed this node's watches of keyspaces elsewhere.
    pub fn subscription_statuses(&self) -> Vec<(GroupId, RelayStatus)> {
        self.subscriptions.statuses()
    }

    /// The subscription that serves new watches of a keyspace. None where this node's replica does, and where each
    /// has to poll.
    pub(crate) fn subscription(&self, group: GroupId, peers: &Peers) -> Option<Arc<Subscription>> {
        let route = self.find(group)?;
        self.subscriptions
            .find_or_start(group, peers, route, |route| self.relay(group, peers, route))
    }

    /// The routes of all keyspaces.
    pub(crate) fn routes(&self) -> &Routes {
        &self.routes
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
        let relay = Arc::new(Relay::new(group, peers.clone(), route.clone(), self.slots.clone()));
        relays.insert(group, relay.clone());
        relay
    }

    /// The route of a keyspace that is known, and its changes.
    pub(crate) fn find(&self, group: GroupId) -> Option<watch::Receiver<Route>> {
        self.routes.by_group.read().get(&group).map(watch::Sender::subscribe)
    }

    pub(super) fn sender(&self, group: GroupId) -> watch::Sender<Route> {
        self.routes.by_group.write().entry(group).or_default().clone()
    }
}
