//! What goes between this process and each node.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use onefold_types::{DurationHistogram, NodeId};

use crate::Counter;
use crate::sync::lock;

/// Most nodes that are counted for.
const NODES_MAX: usize = 1024;

/// What went over the connections with one node that the same side opened.
#[derive(Debug, Default)]
pub struct NodeTraffic {
    /// Bytes written to the node, headers included.
    pub sent_bytes: Counter,
    /// Bytes read from it, headers included.
    pub received_bytes: Counter,
    /// Messages that did not leave, and attempts to connect that failed (outbound only).
    pub failures_total: Counter,
    /// How long signs of life took there and back (outbound only).
    pub round_trips: DurationHistogram,
}

/// The traffic with every node that this process had to do with.
#[derive(Debug, Default)]
pub struct Traffic {
    nodes: Mutex<BTreeMap<NodeId, Arc<NodeTraffic>>>,
}

impl Traffic {
    /// The counters of one node; none before the first connection or attempt.
    pub fn of(&self, node: NodeId) -> Option<Arc<NodeTraffic>> {
        lock(&self.nodes).get(&node).cloned()
    }

    /// The counters of one node, to count with; nobody sees them if there are too many nodes.
    pub(crate) fn with(&self, node: NodeId) -> Arc<NodeTraffic> {
        let mut nodes = lock(&self.nodes);
        if nodes.len() >= NODES_MAX && !nodes.contains_key(&node) {
            return Arc::default();
        }
        Arc::clone(nodes.entry(node).or_default())
    }
}
