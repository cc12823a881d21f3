//! What a chunkserver tells the leader, and when (GFS section 3.1: HeartBeat messages).

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use onefold_files_api::Scrub;
use onefold_files_layout::Digest;
use onefold_types::tagged::Record;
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
///
/// Its fields are tagged: an older leader skips a new one, and an older node leaves it at its default.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Heartbeat {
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
    /// How many of its disks take new chunks.
    pub writable_disks: u32,
    /// What it is slow at.
    pub slowness: Slowness,
    /// What other nodes read there since the last heartbeat.
    pub served: Served,
    /// How far they are verified.
    pub scrub: Scrub,
    /// Open chunks that writers on the node still use: their leases are renewed.
    pub writing: Vec<ChunkId>,
    /// Replicas that were found damaged and not replaced yet.
    pub damaged: Vec<ReplicaReport>,
    /// The next page of everything that the node has, from time to time, unless the leader compares digests.
    #[serde(with = "onefold_types::packed")]
    pub page: Option<ReportPage>,
    /// The digest of everything that the node has, once all its disks are listed.
    pub digest: Option<Digest>,
    /// Whether that digest lacks the lengths of files whose headers are not read yet.
    pub has_unread: bool,
    /// Whether the node has started, or a disk has come or gone, since this leader last answered.
    pub have_disks_changed: bool,
}

impl Record for Heartbeat {
    const NAME: &'static str = "a chunkserver's heartbeat";
}

/// What the leader answers to a [`Heartbeat`]. Its fields are tagged, too.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct HeartbeatAnswer {
    /// The term that it leads in.
    pub term: u64,
    /// The nodes that answer, and are slow at something.
    pub slow_nodes: BTreeMap<NodeId, Slowness>,
    /// Whether it asks for the files in which digests differ, and needs no pages.
    pub compares_digests: bool,
}

impl Record for HeartbeatAnswer {
    const NAME: &'static str = "the answer to a heartbeat";
}

/// What a node is much slower at than the others, as it tells the leader, and the leader all nodes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Slowness {
    /// Storing chunks, on whichever of its disks.
    pub writes: bool,
    /// Serving some of its chunks.
    pub reads: bool,
    /// Its part in Raft groups.
    pub consensus: bool,
}

/// All replicas of a node in a range of chunks. It travels as postcard, and so gains no field.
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
    /// The value of `disk_changes` in the last heartbeat that was answered.
    heard_disk_changes: Option<u64>,
    compares_digests: bool,
}

impl Reporter {
    /// How often a chunkserver tells that it lives.
    pub const INTERVAL: Duration = Duration::from_secs(1);

    /// How long a heartbeat may take.
    pub const TIMEOUT: Duration = Duration::from_secs(3);

    /// The next heartbeat in a cluster of so many `nodes`; the driver adds what was served and verified, and what is
    /// slow.
    pub fn report<W>(
        &mut self,
        replicas: &Replicas<W>,
        nodes: usize,
        free_bytes: u64,
        writing: Vec<ChunkId>,
    ) -> Heartbeat {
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
        let is_due = *self.quiet.get_or_insert(turn) == 0 && !self.compares_digests;
        let page = is_due.then(|| replicas.page(self.after, pace.page));
        self.period = 0;
        let page = page.filter(|(replicas, is_last)| *is_last || !replicas.is_empty());
        let page = page.map(|(replicas, is_last)| {
            self.through = replicas.last().filter(|_| !is_last).map(|report| report.chunk);
            self.period = period(replicas.len());
            ReportPage { after: self.after, through: self.through, replicas }
        });
        self.obeyed = replicas.term();
        Heartbeat {
            node: replicas.node,
            term: self.obeyed,
            free_bytes,
            used_bytes,
            chunks,
            writable_disks: replicas.writable_disks(),
            slowness: Slowness::default(),
            served: Served::default(),
            scrub: Scrub::default(),
            writing,
            damaged: replicas.damaged_page(DAMAGED_MAX),
            page,
            digest: replicas.digest(),
            has_unread: replicas.has_unread(),
            have_disks_changed: self.heard_disk_changes != Some(self.disk_changes),
        }
    }

    /// A leader has answered it. Says whether the next one is due at once: a new leader
    /// takes no report before the node obeys it.
    pub fn heard(&mut self, answer: &HeartbeatAnswer) -> bool {
        let term = answer.term;
        self.compares_digests = answer.compares_digests;
        if term != self.obeyed {
            (self.after, self.quiet, self.is_routine) = (None, None, false);
            return term > self.obeyed;
        }
        self.heard_disk_changes = Some(self.disk_changes);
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
    use onefold_types::{ChunkVersion, tagged};

    use super::*;
    use crate::Summary;

    #[test]
    fn a_heartbeat_keeps_its_format_and_skips_later_fields() {
        let replica = ReplicaReport {
            chunk: ChunkId(9),
            version: ChunkVersion(2),
            length: 5,
            sealed: true,
            damaged: false,
        };
        let heartbeat = Heartbeat {
            node: NodeId(3),
            term: 4,
            free_bytes: 5,
            used_bytes: 6,
            chunks: 7,
            writable_disks: 12,
            slowness: Slowness { writes: true, reads: true, consensus: true },
            served: Served { bytes: 1, chunks: vec![(ChunkId(9), 1)] },
            scrub: Scrub { runs: true, ..Scrub::default() },
            writing: vec![ChunkId(8)],
            damaged: vec![replica],
            page: Some(ReportPage { after: None, through: None, replicas: vec![replica] }),
            digest: Some(Digest { files: 1, hash: 2, bytes: 3 }),
            has_unread: true,
            have_disks_changed: true,
        };
        let stored = b"\xd9\xd9\xf7\x80\xb0\x64node\x03\x64term\x04\x6afree_bytes\x05\x6aused_bytes\x06\
            \x66chunks\x07\x6ewritable_disks\x0c\x65later\x01\
            \x68slowness\xa3\x66writes\xf5\x65reads\xf5\x69consensus\xf5\
            \x66served\xa2\x65bytes\x01\x66chunks\x81\x82\x09\x01\
            \x65scrub\xa5\x65began\x00\x64runs\xf5\x65bytes\x00\x6everified_bytes\x00\x67damaged\x00\
            \x67writing\x81\x08\
            \x67damaged\x81\xa5\x65chunk\x09\x67version\x02\x66length\x05\x66sealed\xf5\x67damaged\xf4\
            \x66digest\xa3\x65files\x01\x64hash\x02\x65bytes\x03\x6ahas_unread\xf5\x72have_disks_changed\xf5\
            \x64page\x49\x01\x00\x00\x01\x09\x02\x05\x01\x00";
        assert_eq!(tagged::decode::<Heartbeat>(stored).as_ref(), Ok(&heartbeat));
        assert_eq!(tagged::decode(&tagged::encode(&heartbeat)), Ok(heartbeat));
    }

    #[test]
    fn the_answer_keeps_its_format() {
        let slowness = Slowness { reads: true, ..Slowness::default() };
        let answer = HeartbeatAnswer {
            term: 4,
            slow_nodes: [(NodeId(2), slowness)].into(),
            compares_digests: true,
        };
        let stored = b"\xd9\xd9\xf7\x80\xa3\x64term\x04\x6aslow_nodes\xa1\x02\xa1\x65reads\xf5\
            \x70compares_digests\xf5";
        assert_eq!(tagged::decode::<HeartbeatAnswer>(stored).as_ref(), Ok(&answer));
        assert_eq!(tagged::decode(&tagged::encode(&answer)), Ok(answer));
    }

    #[test]
    fn pages_go_on_when_they_were_heard_and_begin_anew_for_another_leader() {
        let found = (1..=NEWS.page as u64 + 1).map(|chunk| (ChunkId(chunk), Summary::GONE));
        let replicas = Replicas::<()>::new(NodeId(1), found);
        let mut reporter = Reporter::default();
        let mut beat = |answer: Option<u64>| {
            let page = reporter.report(&replicas, 3, 0, Vec::new()).page;
            let answer = answer.map(|term| HeartbeatAnswer { term, ..HeartbeatAnswer::default() });
            let is_due = answer.is_some_and(|answer| reporter.heard(&answer));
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
                    reporter.heard(&HeartbeatAnswer::default());
                }
            }
            assert_eq!(pages.iter().sum::<usize>(), nodes, "each has sent one page");
            assert!(pages.iter().all(|n| n * NEWS.page <= NEWS.per_second), "{pages:?}");
        }
    }
}
