//! Watching nodes that may share no group with this one.

use std::collections::BTreeSet;
use std::sync::Arc;

use onefold_types::NodeId;
use tokio::sync::watch;

use crate::liveness::LivenessMap;
use crate::shared::Shared;
use crate::shared::inbox::Event;

/// Has the host exchange beats with some nodes until it is dropped.
///
/// A node before 0.3.0 beats only with those that it shares a group with. In a cluster that has such a node, all
/// nodes share the system group.
pub struct LivenessWatch {
    shared: Arc<Shared>,
    nodes: BTreeSet<NodeId>,
}

impl LivenessWatch {
    pub(crate) const fn new(shared: Arc<Shared>) -> Self {
        Self { shared, nodes: BTreeSet::new() }
    }

    /// Watches these nodes in place of those before.
    pub fn set(&mut self, nodes: BTreeSet<NodeId>) {
        if nodes != self.nodes {
            let before = std::mem::replace(&mut self.nodes, nodes.clone());
            self.shared.inbox.report(Event::Watch { before, now: nodes });
        }
    }

    /// The lives of these nodes, and of all others that the host watches.
    pub fn lives(&self) -> watch::Receiver<LivenessMap> {
        self.shared.lives.subscribe()
    }
}

impl Drop for LivenessWatch {
    fn drop(&mut self) {
        self.set(BTreeSet::new());
    }
}
