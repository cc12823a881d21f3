//! How a keyspace is reached: through this node's replica, or through the nodes that hold it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use onefold_types::{GroupId, NodeId};
use parking_lot::RwLock;
use tokio::sync::watch;

use crate::LocalKv;

/// The route of each keyspace that a node answers for. Cheap to clone; clones share the routes.
#[derive(Clone, Default)]
pub(crate) struct Routes {
    pub(super) by_group: Arc<RwLock<BTreeMap<GroupId, watch::Sender<Route>>>>,
}

impl Routes {
    /// The replica from which a keyspace is served, unless other nodes are asked.
    pub(super) fn local(&self, group: GroupId) -> Option<LocalKv> {
        self.by_group.read().get(&group)?.borrow().local().cloned()
    }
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
    /// These nodes, to be asked in this order.
    pub(super) fn new(nodes: Vec<NodeId>) -> Self {
        Self { nodes, current: AtomicUsize::new(0) }
    }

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
