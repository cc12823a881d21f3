//! Finding nodes that cannot be called although their beats arrive: those behind a firewall that lets
//! nothing in, for example.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use onefold_transport::{CallError, Class};
use onefold_types::NodeId;
use tokio::time::{Instant, sleep_until};

use super::{Supervisor, SystemLeader};
use crate::methods::{GetFront, NOTHING};

/// How often a node is called, and how long it may take to answer.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Calls in a row without an answer after which a node is unreachable.
const MISSES_MAX: u32 = 2;

impl Supervisor {
    /// Keeps the set of unreachable nodes up to date for as long as the future is polled.
    pub(crate) async fn probe(&self) {
        let mut misses: BTreeMap<NodeId, u32> = BTreeMap::new();
        loop {
            let next_at = Instant::now() + PROBE_INTERVAL;
            let probes = self.probed().into_iter().map(|node| self.misses_probe(node));
            let missed = join_all(probes).await.into_iter().flatten();
            misses = missed
                .map(|node| (node, misses.get(&node).map_or(1, |count| count.saturating_add(1))))
                .collect();
            let unreachable = misses.iter().filter(|(_, count)| **count >= MISSES_MAX);
            *self.unreachable.lock() = unreachable.map(|(node, _)| *node).collect();
            sleep_until(next_at).await;
        }
    }

    /// The nodes whose absence this one would act on, unless they are known to be silent.
    fn probed(&self) -> BTreeSet<NodeId> {
        let (own, services) = (self.context.node, self.catalog.get());
        let leads = (self.leader)() == SystemLeader::This;
        let views = services.values().map(|known| known.view);
        let mut nodes: BTreeSet<NodeId> =
            views.filter(|view| leads || view.names(own)).flat_map(|view| view.members()).collect();
        nodes.extend(self.all().iter().filter_map(|member| member.partner()));
        if leads && !services.is_empty() {
            // Any of them may be appointed.
            nodes.extend(&self.topology.lock().nodes);
        }
        let silent = self.silent.lock();
        nodes.retain(|node| *node != own && !silent.contains(node));
        nodes
    }

    /// The node, if it does not answer a call.
    async fn misses_probe(&self, node: NodeId) -> Option<NodeId> {
        // Any method will do that every release answers. This class does not queue behind a service's log.
        let peers = &self.context.peers;
        match peers.call::<GetFront>(node, Class::Consensus, &(), NOTHING, PROBE_INTERVAL).await {
            Ok(_) | Err(CallError::Remote(_)) => None,
            Err(_) => Some(node),
        }
    }
}
