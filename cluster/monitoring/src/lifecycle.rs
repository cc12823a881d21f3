//! The phase of a node, from the first moment of its process to the last. Its ports answer with the phase
//! while they have nothing else to answer.

use std::sync::Arc;

use onefold_membership::joining::probe::ProbeResponder;
use parking_lot::Mutex;

use crate::metrics::Metrics;

/// The current phase. Cheap to clone.
#[derive(Clone)]
pub struct Lifecycle(Arc<Mutex<Phase>>);

/// One phase of a node's process.
#[derive(Clone)]
pub enum Phase {
    /// It reads or checks this.
    Opening(&'static str),
    /// It wants to be a member of a cluster, and may wait for others.
    Joining(ProbeResponder),
    /// It serves.
    Serving(Arc<Metrics>),
    /// It ends what was begun, and takes nothing new.
    Stopping(Arc<Metrics>),
}

impl Lifecycle {
    /// Begins in this phase.
    pub fn new(phase: Phase) -> Self {
        Self(Arc::new(Mutex::new(phase)))
    }

    /// Enters another phase.
    pub fn set(&self, phase: Phase) {
        *self.0.lock() = phase;
    }

    /// Goes from serving to stopping.
    pub fn begin_stopping(&self) {
        let mut phase = self.0.lock();
        if let Phase::Serving(metrics) = &*phase {
            *phase = Phase::Stopping(metrics.clone());
        }
    }

    /// The phase now.
    pub fn phase(&self) -> Phase {
        self.0.lock().clone()
    }
}

impl Phase {
    /// Why nobody is served; nothing if clients are.
    pub fn obstacle(&self) -> Option<String> {
        match self {
            Self::Opening(what) => Some(format!("starting: {what}")),
            Self::Joining(responder) => {
                Some(format!("not a member of a cluster yet: {}", responder.waits_for()))
            }
            Self::Serving(_) => None,
            Self::Stopping(_) => Some("stopping".to_owned()),
        }
    }

    /// What the status and the metrics are read from, once the parts are open.
    pub(crate) fn metrics(self) -> Option<Arc<Metrics>> {
        match self {
            Self::Opening(_) | Self::Joining(_) => None,
            Self::Serving(metrics) | Self::Stopping(metrics) => Some(metrics),
        }
    }
}
