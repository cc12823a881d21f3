//! Where this node finds the groups `system` and `files`: at its own replicas, or at the five nodes that hold them.

use std::time::Duration;

use onefold_kv::{Keyspaces, LocalKv, RoutedKv};
use onefold_node_core::placement::assignments::{Assignment, Assignments};
use onefold_replica::{Group, Route, RoutedGroup};
use onefold_transport::{Peers, Router};
use onefold_types::{GroupId, NodeId};
use onefold_worker::Worker;
use parking_lot::Mutex;

use crate::records::WatchedRecords;

/// Time between two looks at the holders' addresses.
const ADDRESS_INTERVAL: Duration = Duration::from_secs(2);

type Addressed = Vec<(NodeId, Option<String>)>;

/// The routes of the two groups. That of the default keyspace is set with those of the other keyspaces.
pub struct OwnRoutes {
    /// The group of the cluster's records.
    pub system: RoutedGroup,
    /// The namespace of files.
    pub files: RoutedGroup,
    node: NodeId,
    peers: Peers,
    pub(crate) stores: Keyspaces,
    /// The store over this node's replica of the system group.
    replica: LocalKv,
    /// The nodes that `stores` was last told to ask, with their addresses; none while it serves from here.
    remote: Mutex<Option<Addressed>>,
}

impl OwnRoutes {
    /// Routes the groups of these replicas, and enters the system keyspace into `stores`.
    pub(crate) fn new(
        [system, files]: [Group; 2],
        replica: LocalKv,
        stores: Keyspaces,
        peers: Peers,
    ) -> Self {
        let node = system.status().node;
        let (system, files) = (RoutedGroup::new(system), RoutedGroup::new(files));
        stores.set_local(replica.clone());
        let routes = Self { system, files, node, peers, stores, replica, remote: Mutex::default() };
        routes.route_store();
        routes
    }

    /// The system keyspace, wherever it is.
    pub(crate) fn system_keyspace(&self) -> RoutedKv {
        RoutedKv::new(&self.stores, GroupId::SYSTEM, self.peers.clone())
    }

    /// Tells other nodes where the groups are.
    pub fn register(&self, router: &mut Router) {
        RoutedGroup::register(&[&self.system, &self.files], router);
    }

    /// The groups of which this node knows no leader.
    pub fn leaderless(&self) -> impl Iterator<Item = GroupId> {
        let groups = [&self.system, &self.files].into_iter();
        groups.filter(|it| it.leadership().borrow().leader.is_none()).map(|it| it.replica().id())
    }

    /// Follows the assignment and the route of the system group. Never ends.
    pub async fn follow(&self, assignments: &WatchedRecords<Assignment>, worker: &Worker) {
        let (mut assigned, mut route) = (assignments.subscribe(), self.system.route());
        loop {
            let busy = worker.busy();
            self.assign(&assigned.borrow_and_update());
            route.mark_unchanged();
            self.route_store();
            drop(busy);
            tokio::select! {
                _ = assigned.changed() => {}
                _ = route.changed() => {}
                () = tokio::time::sleep(ADDRESS_INTERVAL) => {}
            }
        }
    }

    fn assign(&self, assignments: &Assignments) {
        let is_wanted = assignments.holders().is_none_or(|nodes| nodes.contains(&self.node));
        self.system.set_wanted(is_wanted);
        self.files.set_wanted(is_wanted);
    }

    fn route_store(&self) {
        let route = self.system.route().borrow().clone();
        let remote = match &route {
            Route::Local => None,
            Route::Remote(nodes) => {
                Some(nodes.iter().map(|node| (*node, self.peers.address(*node))).collect())
            }
        };
        let mut current = self.remote.lock();
        if *current == remote {
            return;
        }
        *current = remote;
        match route {
            Route::Local => self.stores.set_local(self.replica.clone()),
            Route::Remote(nodes) => self.stores.set_remote(GroupId::SYSTEM, nodes.to_vec()),
        }
    }
}
