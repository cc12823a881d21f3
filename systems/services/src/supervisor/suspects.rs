//! Tells a broken link from a lost node, before a service gives up its member in another zone.
//!
//! A site often fails some seconds after its link to another one. A member that went on alone meanwhile would have
//! answered what only its own site knows. So it waits for the relay while a third node reaches the silent one. The
//! limits of `onefold_pair` end that wait if no relay comes.

use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use onefold_types::NodeId;
use onefold_worker::spawn;
use parking_lot::Mutex;
use tokio::sync::Notify;

use super::Supervisor;

/// How long a third node may take to bring an echo, beside the distance. A failover between zones takes that much
/// longer if the lost machine does not even refuse connections.
const ECHO_TIMEOUT: Duration = Duration::from_millis(300);

/// Time between two questions about one node.
const ECHO_INTERVAL: Duration = Duration::from_millis(300);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Verdict {
    /// Others may still reach it.
    Open,
    Lost,
}

/// The distant members of services that this node misses.
#[derive(Default)]
pub(super) struct Suspects {
    verdicts: Mutex<BTreeMap<NodeId, Verdict>>,
    news: Notify,
}

impl Suspects {
    /// Whether a node is still waited for.
    pub(super) fn is_excused(&self, node: NodeId) -> bool {
        self.verdicts.lock().get(&node) == Some(&Verdict::Open)
    }

    /// Waits until a suspect was found lost since the last wait.
    pub(super) async fn news(&self) {
        self.news.notified().await;
    }
}

impl Supervisor {
    /// Begins to ask about each of the `missed` nodes that is the distant partner of a replica here.
    pub(super) fn examine_suspects(self: &Arc<Self>, missed: &BTreeSet<NodeId>) {
        let partners = self.all().into_iter().filter_map(|member| member.partner());
        let suspects = partners.filter(|node| missed.contains(node) && self.may_be_relayed(*node));
        let suspects = Vec::from_iter(suspects);
        let mut verdicts = self.suspects.verdicts.lock();
        verdicts.retain(|node, verdict| *verdict == Verdict::Open || missed.contains(node));
        for node in suspects {
            if let Entry::Vacant(unknown) = verdicts.entry(node) {
                unknown.insert(Verdict::Open);
                spawn(Arc::clone(self).examine(node));
            }
        }
    }

    /// Whether a node is in another zone, and a third zone can tell whether it lives.
    pub(super) fn may_be_relayed(&self, node: NodeId) -> bool {
        let is_far = self.is_far(node);
        let topology = self.topology.lock();
        is_far && topology.locations.survives_a_zone(topology.nodes.iter().copied())
    }

    /// Asks about a node until it is heard again, or nobody reaches it.
    async fn examine(self: Arc<Self>, node: NodeId) {
        while self.context.peers.is_behind_broken_link(node, ECHO_TIMEOUT).await {
            tokio::time::sleep(ECHO_INTERVAL).await;
            if self.leaves.load(Ordering::Relaxed) || !self.missed().contains(&node) {
                self.suspects.verdicts.lock().remove(&node);
                return;
            }
        }
        self.suspects.verdicts.lock().insert(node, Verdict::Lost);
        self.suspects.news.notify_one();
    }
}
