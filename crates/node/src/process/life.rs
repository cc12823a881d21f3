//! What the node is at, from the first moment of its process to the last: whoever asks one of its
//! ports is told so while there is nothing else to answer.

use std::sync::Arc;

use parking_lot::Mutex;

use crate::joining::formation::Introduction;
use crate::node::Node;

/// What the node is at. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Life(Arc<Mutex<Phase>>);

/// One part of a node's life.
#[derive(Clone)]
pub(crate) enum Phase {
    /// It reads or checks this.
    Opening(&'static str),
    /// It wants to be a member of a cluster, and may wait for others.
    Joining(Introduction),
    /// It serves.
    Serving(Arc<Node>),
    /// It ends what was begun, and takes nothing new.
    Stopping(Arc<Node>),
}

impl Life {
    pub(crate) fn new(phase: Phase) -> Self {
        Self(Arc::new(Mutex::new(phase)))
    }

    pub(crate) fn set(&self, phase: Phase) {
        *self.0.lock() = phase;
    }

    /// What the node is at now.
    pub(crate) fn phase(&self) -> Phase {
        self.0.lock().clone()
    }
}

impl Phase {
    /// Why nobody is served; nothing if clients are.
    pub(crate) fn obstacle(&self) -> Option<String> {
        match self {
            Self::Opening(what) => Some(format!("starting: {what}")),
            Self::Joining(introduction) => {
                Some(format!("not a member of a cluster yet: {}", introduction.waits_for()))
            }
            Self::Serving(_) => None,
            Self::Stopping(_) => Some("stopping".to_owned()),
        }
    }

    /// The node, once its parts are open.
    pub(crate) fn node(self) -> Option<Arc<Node>> {
        match self {
            Self::Opening(_) | Self::Joining(_) => None,
            Self::Serving(node) | Self::Stopping(node) => Some(node),
        }
    }
}
