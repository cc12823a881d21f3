//! Calls that show whether a node is there.
//!
//! They tell of nodes that this one does not exchange beats with, and find those that cannot be called although
//! their beats arrive: behind a firewall that lets nothing in, for example.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use futures::future::join_all;
use futures::stream::{FuturesOrdered, StreamExt};
use onefold_transport::{CallError, Class};
use onefold_types::NodeId;
use tokio::time::{Instant, sleep_until};

use super::{Supervisor, SystemLeader};
use crate::methods::{GetFront, NOTHING};
use crate::placement::choose;

/// How often a node is called, and how long it may take to answer.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);

/// Calls in a row without an answer after which a node is unreachable.
const MISSES_MAX: u32 = 2;

/// Candidates for a replica that are called at once. Dead nodes have no services, and so rank first.
const CANDIDATES_MAX: usize = 16;

/// Distances that differ by less make no node better than another.
const DISTANCE_STEP: Duration = Duration::from_millis(20);

impl Supervisor {
    /// The best node for a member whose other one is on `other`, among those that answer and are not `excluded`.
    pub(crate) async fn choose(
        &self,
        service: &str,
        mut excluded: BTreeSet<NodeId>,
        other: Option<NodeId>,
    ) -> Option<NodeId> {
        let (topology, services) = (self.topology.lock().clone(), self.catalog.get());
        let preferences = self.preferences.lock().clone();
        let rank = |node| {
            // This node is the primary, whose answers wait for its backup, or it was asked to deploy the service.
            let way = self.context.peers.distance(node);
            (preferences.rank(service, node), way.as_millis() / DISTANCE_STEP.as_millis())
        };
        let mut probes = FuturesOrdered::new();
        loop {
            while probes.len() < CANDIDATES_MAX
                && let Some(node) = choose(&topology, &excluded, &services, other, rank)
            {
                excluded.insert(node);
                probes.push_back(async move { self.answers(node).await.then_some(node) });
            }
            if let Some(node) = probes.next().await? {
                return Some(node);
            }
        }
    }

    /// Calls a node back that wants to know whether the leader of the system group reaches it.
    pub(crate) async fn call_back(&self, asker: NodeId) -> Result<(), &'static str> {
        if (self.leader)() != SystemLeader::This {
            return Err("this node does not lead the system group");
        }
        self.answers(asker).await.then_some(()).ok_or("the caller does not answer")
    }

    /// Keeps the set of unreachable nodes up to date for as long as the future is polled.
    pub(crate) async fn probe(&self) {
        let mut misses: BTreeMap<NodeId, u32> = BTreeMap::new();
        loop {
            let next_at = Instant::now() + PROBE_INTERVAL;
            let probe = |node| async move { (!self.answers(node).await).then_some(node) };
            let probes = self.probed().into_iter().map(probe);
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
        let roster = self.roster();
        let mut nodes = match (self.leader)() {
            SystemLeader::This => roster.members.clone(),
            _ => roster.own.iter().flat_map(|known| known.view.members()).collect(),
        };
        nodes.extend(self.all().iter().filter_map(|member| member.partner()));
        let silent = self.silent.lock();
        nodes.retain(|node| !silent.contains(node));
        nodes
    }

    /// Whether a node answers a call.
    async fn answers(&self, node: NodeId) -> bool {
        // Any method will do that every release answers. This class does not queue behind a service's log.
        let peers = &self.context.peers;
        let call = peers.call::<GetFront>(node, Class::Consensus, &(), NOTHING, PROBE_INTERVAL);
        node == self.context.node || matches!(call.await, Ok(_) | Err(CallError::Remote(_)))
    }
}
