//! The nodes that this one exchanges beats with for the sake of services: the partners of its replicas, and the
//! primaries that it passes requests to.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use onefold_replica::LivenessWatch;
use onefold_types::NodeId;
use parking_lot::Mutex;

/// How long a node stays watched after it was last needed. A partner that just died is thus still known to be
/// silent when the next one is chosen, and the watch of a primary outlasts the pauses between requests.
const LINGER: Duration = Duration::from_secs(10);

pub(crate) struct Watched(Mutex<State>);

struct State {
    watch: LivenessWatch,
    until: BTreeMap<NodeId, Instant>,
}

impl Watched {
    pub(super) fn new(watch: LivenessWatch) -> Self {
        Self(Mutex::new(State { watch, until: BTreeMap::new() }))
    }

    /// Watches a node that is needed for this long.
    pub(crate) fn add(&self, node: NodeId, needed: Duration) {
        let end = Instant::now() + needed + LINGER;
        let State { watch, until } = &mut *self.0.lock();
        if let Some(known) = until.get_mut(&node) {
            *known = end.max(*known);
        } else {
            until.insert(node, end);
            watch.set(until.keys().copied().collect());
        }
    }

    pub(super) fn contains(&self, node: NodeId) -> bool {
        self.0.lock().until.contains_key(&node)
    }

    /// Stops watching the nodes that were not needed lately.
    pub(super) fn expire(&self) {
        let now = Instant::now();
        let State { watch, until } = &mut *self.0.lock();
        until.retain(|_, end| *end > now);
        watch.set(until.keys().copied().collect());
    }
}
