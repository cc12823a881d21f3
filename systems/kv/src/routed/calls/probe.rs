//! Asks the holders how they stand. Only calls cause that, so an unused keyspace costs nothing.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use onefold_transport::{Peers, methods};
use onefold_types::tagged::Tagged;
use onefold_types::{GroupId, NodeId, Term};
use onefold_worker::spawn;
use parking_lot::{Mutex, MutexGuard};
use tokio::time::{Instant, timeout};

use super::compat;
use super::counts::{HolderCounts, RelayCounts};
use super::ranking::{Heard, Ranking};
use crate::Standing;

/// A holder that takes longer for a probe counts as silent.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// Time between two probes of a holder while calls wait or fail.
const URGENT_INTERVAL: Duration = Duration::from_millis(200);

/// The same while calls succeed, and no holder that answers is the leader.
const SEARCH_INTERVAL: Duration = Duration::from_secs(1);

/// The same while all is well. The term in an answer tells of an election sooner.
const CALM_INTERVAL: Duration = Duration::from_secs(10);

methods! {
    /// Tells how the replica stands from which the node that is asked serves a keyspace.
    100 pub(super) Probe "kv.standing" GroupId => Tagged<Standing>, Peer on Cluster;
}

/// Keeps the ranking of one keyspace's holders current. Cheap to clone; clones share it.
#[derive(Clone)]
pub(super) struct Prober {
    group: GroupId,
    peers: Peers,
    ranking: Arc<Mutex<Ranking>>,
    counts: Arc<Mutex<HolderCounts>>,
}

impl Prober {
    pub(super) fn new(group: GroupId, peers: Peers) -> Self {
        Self { group, peers, ranking: Arc::default(), counts: Arc::default() }
    }

    pub(super) fn counts(&self) -> RelayCounts {
        self.counts.lock().counts()
    }

    pub(super) fn ranking(&self) -> MutexGuard<'_, Ranking> {
        self.ranking.lock()
    }

    /// A call begins.
    pub(super) fn probe_if_due(&self) {
        let knows_leader = self.ranking().leader().is_some();
        if self.probe_each(if knows_leader { CALM_INTERVAL } else { SEARCH_INTERVAL }) {
            self.ranking().sort_by_distance(|node| self.peers.distance(node));
        }
    }

    /// A call waits, or has failed.
    pub(super) fn probe_urgently(&self) {
        self.probe_each(URGENT_INTERVAL);
    }

    /// A call was answered in this term.
    pub(super) fn note_term(&self, term: Term) {
        let known = self.ranking().term();
        if term > known {
            self.probe_urgently();
        }
    }

    /// Probes all holders, and waits for the leader's answer; without that, for all outcomes.
    pub(super) async fn probe_now(&self) {
        let nodes = self.ranking().nodes();
        let mut probes = FuturesUnordered::new();
        for node in nodes {
            probes.push(self.clone().probe(node));
        }
        while let Some(is_leader) = probes.next().await {
            if is_leader {
                return;
            }
        }
    }

    /// Says whether any holder was due.
    fn probe_each(&self, interval: Duration) -> bool {
        let due = self.ranking().take_due(Instant::now(), interval);
        for node in &due {
            spawn(self.clone().probe(*node));
        }
        !due.is_empty()
    }

    /// Notes how a holder stands, and answers whether it is the leader.
    async fn probe(self, node: NodeId) -> bool {
        let asked_at = Instant::now();
        let standing = timeout(PROBE_TIMEOUT, self.ask(node)).await.unwrap_or_default();
        if let Some(standing) = &standing {
            self.counts.lock().note(node, standing);
        }
        let mut ranking = self.ranking();
        ranking.note(node, Heard { asked_at, standing });
        ranking.leader() == Some(node)
    }

    /// Not on the connection of the requests, so that it does not wait behind them.
    async fn ask(&self, node: NodeId) -> Option<Standing> {
        let answer = self.peers.ask::<Probe>(node, &self.group, PROBE_TIMEOUT).await;
        let Some(standing) = compat::if_served(answer).ok()? else {
            return compat::standing(&self.peers, node, self.group, PROBE_TIMEOUT).await;
        };
        standing.decode().ok()
    }
}
