//! Where each keyspace is: on this node, or on others.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use onefold_types::{GroupId, NodeId};
use parking_lot::RwLock;

use crate::LocalKv;

/// The keyspaces that a node answers for. Cheap to clone; clones share what they know.
#[derive(Clone, Default)]
pub struct Keyspaces {
    places: Arc<RwLock<BTreeMap<GroupId, Location>>>,
}

/// Where a keyspace is.
#[derive(Clone)]
pub(super) enum Location {
    /// On this node.
    Local(LocalKv),
    /// On other nodes.
    Remote(Arc<Holders>),
}

/// The nodes that have a keyspace, any of which may be asked.
pub(super) struct Holders {
    nodes: Vec<NodeId>,
    /// The place of the one that answered last.
    current: AtomicUsize,
}

impl Holders {
    /// All of them, the one that answered last first.
    pub(super) fn in_turn(&self) -> impl Iterator<Item = NodeId> {
        let first = self.current.load(Ordering::Relaxed);
        self.nodes.iter().cycle().skip(first).take(self.nodes.len()).copied()
    }

    /// One of them answered.
    pub(super) fn answered(&self, node: NodeId) {
        if let Some(index) = self.nodes.iter().position(|holder| *holder == node) {
            self.current.store(index, Ordering::Relaxed);
        }
    }
}

impl Keyspaces {
    /// A keyspace is on this node from now on.
    pub fn set_local(&self, kv: LocalKv) {
        self.set(kv.group(), Location::Local(kv));
    }

    /// A keyspace is on these nodes, and not on this one: clients are answered through them.
    pub fn set_remote(&self, group: GroupId, nodes: Vec<NodeId>) {
        let holders = Holders { nodes, current: AtomicUsize::new(0) };
        self.set(group, Location::Remote(Arc::new(holders)));
    }

    /// A keyspace is not answered for any more.
    pub fn forget(&self, group: GroupId) {
        self.places.write().remove(&group);
    }

    /// The keyspaces that are on this node.
    pub fn all_local(&self) -> Vec<LocalKv> {
        let places = self.places.read();
        let here = |location: &Location| match location {
            Location::Local(kv) => Some(kv.clone()),
            Location::Remote(_) => None,
        };
        places.values().filter_map(here).collect()
    }

    pub(super) fn find(&self, group: GroupId) -> Option<Location> {
        self.places.read().get(&group).cloned()
    }

    fn set(&self, group: GroupId, location: Location) {
        self.places.write().insert(group, location);
    }
}
