//! What this node tells the leader of its own slowness, and what it hears of all nodes in return.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use onefold_files_chunkserver::Slowness;
use onefold_transport::Peers;
use onefold_types::NodeId;
use parking_lot::RwLock;

/// How long a node stays slow after a leader last said so. A new leader has yet to hear of it.
const REMEMBERED_FOR: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(crate) struct SlowNodes {
    /// What this node is slow at, beside what its disks for chunks are.
    pub(crate) own: RwLock<Slowness>,
    heard: RwLock<BTreeMap<NodeId, (Slowness, Instant)>>,
}

impl SlowNodes {
    /// Takes up the answer to a heartbeat, and passes it on to all who call other nodes.
    pub(crate) fn hear(&self, slow: BTreeMap<NodeId, Slowness>, peers: &Peers) {
        let now = Instant::now();
        let mut heard = self.heard.write();
        heard.retain(|_, (_, at)| now.duration_since(*at) < REMEMBERED_FOR);
        heard.extend(slow.into_iter().map(|(node, slowness)| (node, (slowness, now))));
        let in_groups = heard.iter().filter(|(_, (slowness, _))| slowness.consensus);
        peers.set_slow(in_groups.map(|(node, _)| *node).collect());
    }

    pub(crate) fn reads_slowly(&self, node: NodeId) -> bool {
        self.heard.read().get(&node).is_some_and(|(slowness, _)| slowness.reads)
    }
}
