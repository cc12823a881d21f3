//! What a chunkserver tells the leader, and when (GFS section 3.1: HeartBeat messages).

use alloc::vec::Vec;
use core::time::Duration;

use onefold_files_api::Scrub;
use onefold_types::{ChunkId, NodeId};
use serde::{Deserialize, Serialize};

use super::{ReplicaReport, Replicas, Served};

/// How fast a round of reports goes. The leader looks up the record of each replica.
struct Pace {
    /// Replicas in one page.
    page: usize,
    /// Replicas that all nodes together report in a second.
    per_second: usize,
}

/// Of a round with news: the first one for a leader, or after a disk came or went.
const NEWS: Pace = Pace { page: 16_000, per_second: 64_000 };

/// Of the rounds that repeat it for ever.
const ROUTINE: Pace = Pace { page: 1_000, per_second: 10_000 };

/// Heartbeats between two rounds of reports once a leader has heard everything.
const QUIET_HEARTBEATS: usize = 10;

/// Damaged replicas in one heartbeat.
const DAMAGED_MAX: usize = 100;

/// A chunkserver tells that it lives, and a part of what it has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeartbeatRequest {
    /// Who tells it.
    pub node: NodeId,
    /// When the node looked at its replicas, no leader before this term could change them any more.
    pub term: u64,
    /// What its disks have free.
    pub free_bytes: u64,
    /// Data in its replicas.
    pub used_bytes: u64,
    /// How many these are.
    pub chunks: u64,
    /// What other nodes read there since the last heartbeat.
    pub served: Served,
    /// How far they are verified.
    pub scrub: Scrub,
    /// Open chunks that writers on the node still use: their leases are renewed.
    pub writing: Vec<ChunkId>,
    /// Replicas that were found damaged and not replaced yet.
    pub damaged: Vec<ReplicaReport>,
    /// The next page of everything that the node has, from time to time.
    pub page: Option<ReportPage>,
}

/// What a node is much slower at than the others, as it tells the leader, and the leader all nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Slowness {
    /// Storing chunks, on whichever of its disks.
    pub writes: bool,
    /// Serving some of its chunks.
    pub reads: bool,
    /// Its part in Raft groups.
    pub consensus: bool,
}

/// All replicas of a node in a range of chunks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReportPage {
    /// The range starts after this chunk, or with the first.
    pub after: Option<ChunkId>,
    /// The range ends with this chunk, or with the last.
    pub through: Option<ChunkId>,
    /// By ascending chunk.
    pub replicas: Vec<ReplicaReport>,
}

/// Goes through a node's replicas page by page, at the node's share of what the leader can take. A new
/// leader, who knows nothing yet, needs a new one.
#[derive(Debug, Default)]
pub struct Reporter {
    /// Where the next page starts.
    after: Option<ChunkId>,
    /// Where the page ends that was sent last.
    through: Option<ChunkId>,
    /// The term that the node obeyed then.
    obeyed: u64,
    /// Heartbeats before the next page; none until it is known when the first is due.
    quiet: Option<usize>,
    /// Heartbeats from the page that was sent last to the next one; zero if there was none to send.
    period: usize,
    /// Whether the leader has heard a whole round since the disks last changed.
    is_routine: bool,
    disk_changes: u64,
}

impl Reporter {
    /// How often a chunkserver tells that it lives.
    pub const INTERVAL: Duration = Duration::from_secs(1);

    /// How long a heartbeat may take.
    pub const TIMEOUT: Duration = Duration::from_secs(3);

    /// The next heartbeat in a cluster of so many `nodes`; the driver adds what was served and verified.
    pub fn report<W>(
        &mut self,
        replicas: &Replicas<W>,
        nodes: usize,
        free_bytes: u64,
        writing: Vec<ChunkId>,
    ) -> HeartbeatRequest {
        let (chunks, used_bytes) = replicas.used();
        if core::mem::replace(&mut self.disk_changes, replicas.disk_changes)
            != replicas.disk_changes
        {
            (self.after, self.quiet, self.is_routine) = (None, self.quiet.and(Some(0)), false);
        }
        let pace = if self.is_routine { ROUTINE } else { NEWS };
        let period = |reported: usize| (reported * nodes).div_ceil(pace.per_second).max(1);
        // All nodes greet a new leader at once, but take turns with their first pages.
        let turn = replicas.node.0 as usize % period(pace.page.min(chunks as usize));
        let is_due = *self.quiet.get_or_insert(turn) == 0;
        let page = is_due.then(|| replicas.page(self.after, pace.page));
        self.period = 0;
        let page = page.filter(|(replicas, is_last)| *is_last || !replicas.is_empty());
        let page = page.map(|(replicas, is_last)| {
            self.through = replicas.last().filter(|_| !is_last).map(|report| report.chunk);
            self.period = period(replicas.len());
            ReportPage { after: self.after, through: self.through, replicas }
        });
        self.obeyed = replicas.term();
        HeartbeatRequest {
            node: replicas.node,
            term: self.obeyed,
            free_bytes,
            used_bytes,
            chunks,
            served: Served::default(),
            scrub: Scrub::default(),
            writing,
            damaged: replicas.damaged_page(DAMAGED_MAX),
            page,
        }
    }

    /// The leader of this term has answered it. Says whether the next one is due at once: a new leader
    /// takes no report before the node obeys it.
    pub fn heard(&mut self, term: u64) -> bool {
        if term != self.obeyed {
            (self.after, self.quiet, self.is_routine) = (None, None, false);
            return term > self.obeyed;
        }
        self.quiet = self.quiet.map(|quiet| {
            if quiet > 0 {
                return quiet - 1;
            }
            if self.period == 0 {
                return 0;
            }
            self.after = self.through;
            self.is_routine |= self.after.is_none();
            let rest = if self.after.is_none() { QUIET_HEARTBEATS } else { 0 };
            rest.max(self.period - 1)
        });
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Summary;

    #[test]
    fn pages_go_on_when_they_were_heard_and_begin_anew_for_another_leader() {
        let found = (1..=NEWS.page as u64 + 1).map(|chunk| (ChunkId(chunk), Summary::GONE));
        let replicas = Replicas::<()>::new(NodeId(1), found);
        let mut reporter = Reporter::default();
        let mut beat = |answer: Option<u64>| {
            let page = reporter.report(&replicas, 3, 0, Vec::new()).page;
            let is_due = answer.is_some_and(|term| reporter.heard(term));
            (page.map(|page| (page.after, page.through)), is_due)
        };
        let border = Some(ChunkId(NEWS.page as u64));
        let (first, last) = (Some((None, border)), Some((border, None)));
        assert_eq!(beat(None), (first, false));
        assert_eq!(beat(Some(0)), (first, false));
        assert_eq!(beat(Some(0)), (last, false));
        (0..QUIET_HEARTBEATS).for_each(|_| assert_eq!(beat(Some(0)), (None, false)));
        let routine = |pages| Some(ChunkId(pages * ROUTINE.page as u64));
        assert_eq!(beat(Some(0)), (Some((None, routine(1))), false));
        assert_eq!(beat(Some(1)), (Some((routine(1), routine(2))), true));
        assert_eq!(beat(None), (first, false));
    }

    #[test]
    fn a_new_leader_gets_the_reports_of_any_number_of_nodes_at_an_even_rate() {
        for nodes in [12, 24, 100] {
            let found = (1..=NEWS.page as u64 + 1).map(|chunk| (ChunkId(chunk), Summary::GONE));
            let mut replicas = Replicas::<()>::new(NodeId(1), found);
            let mut pages = vec![0; (nodes * NEWS.page).div_ceil(NEWS.per_second)];
            for node in 1..=nodes {
                replicas.node = NodeId(node as u64);
                let mut reporter = Reporter::default();
                for count in &mut pages {
                    let page = reporter.report(&replicas, nodes, 0, Vec::new()).page;
                    *count += usize::from(page.is_some());
                    reporter.heard(0);
                }
            }
            assert_eq!(pages.iter().sum::<usize>(), nodes, "each has sent one page");
            assert!(pages.iter().all(|n| n * NEWS.page <= NEWS.per_second), "{pages:?}");
        }
    }
}
