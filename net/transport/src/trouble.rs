//! What links tell the search for relays.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Mutex;

use onefold_types::NodeId;
use tokio::sync::Notify;

use crate::sync::lock;

/// Why there is no connection to a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Trouble {
    /// Packets to the node are lost.
    Silent,
    /// The attempt was rejected: by a firewall, or because the node is about to start.
    Rejected,
}

/// The nodes that a call or a message has lately found in trouble.
#[derive(Default)]
pub(crate) struct Troubles {
    by_node: Mutex<BTreeMap<NodeId, Trouble>>,
    news: Notify,
}

impl Troubles {
    pub(crate) fn note(&self, node: NodeId, trouble: Trouble) {
        if lock(&self.by_node).insert(node, trouble).is_none() {
            self.news.notify_one();
        }
    }

    pub(crate) fn take(&self, node: NodeId) -> Option<Trouble> {
        lock(&self.by_node).remove(&node)
    }

    pub(crate) fn nodes(&self) -> BTreeSet<NodeId> {
        lock(&self.by_node).keys().copied().collect()
    }

    /// Waits until a node was noted since the last wait.
    pub(crate) async fn news(&self) {
        self.news.notified().await;
    }
}
