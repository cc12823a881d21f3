//! The patrol: finds the files in which a node differs from the root, by their digests
//! (`docs/decisions/0093-patrol-by-digests.md`).
//!
//! ```text
//! heartbeat: digest of all files ─▶ branches that differ ─▶ leaves that differ ─▶ their files ─┬─▶ log the lost ones
//!                                                                                              └─▶ examine the others
//! ```
//!
//! Digests only choose where to look. What becomes of a file is decided from its report and its record, as with the
//! whole reports that nodes send until the root has digests. This file says when a round runs; `round` is the round.

mod round;

use alloc::collections::BTreeMap;
use core::time::Duration;

use onefold_files_api::FilesError;
use onefold_files_api::repairs::PatrolMetrics;
use onefold_files_chunkserver::Heartbeat;
use onefold_files_host::Host;
use onefold_files_namespace::{Query, Reply, StorageCommand};
use onefold_types::{Feature, NodeId};

use self::round::Round;
use super::Master;

/// The pause between two rounds on a node whose disks stay as they are.
const REST_MS: u64 = 10_000;

/// Files and digests that all nodes together report in a second: in their first rounds, and in later ones.
const FIRST_ROUND_PER_SECOND: u64 = 64_000;
const ROUTINE_PER_SECOND: u64 = 10_000;

/// Chunks that one command enters into the digests, and how long a tick goes on with that.
const BUILD_STEP: u32 = 256;
const BUILD_WORK: Duration = Duration::from_millis(250);

/// Soft state of the patrol.
#[derive(Default)]
pub(super) struct State {
    /// Whether the root's digests are known to cover all chunks.
    pub(super) is_on: bool,
    nodes: BTreeMap<NodeId, Progress>,
    /// Until when the work that was done uses up each of the two rates.
    first_rounds_until: Duration,
    routine_until: Duration,
    reported_files: u64,
}

/// Where the patrol is with one node.
#[derive(Default)]
struct Progress {
    /// Rises when the node starts or its disks change. That ends a round, whose findings are out of date.
    epoch: u64,
    /// Whether a round of this epoch has ended, so that all the node's losses are logged.
    is_compared: bool,
    is_running: bool,
    next_ms: u64,
    /// How many files the node lacks by its count, and that are not logged yet.
    unidentified: u64,
}

impl State {
    /// Whether any of the nodes may have losses that are not logged yet. No file is given up for one of theirs then.
    pub(super) fn doubts_any<'a>(&self, mut nodes: impl Iterator<Item = &'a NodeId>) -> bool {
        let is_compared = |node| self.nodes.get(node).is_some_and(|known| known.is_compared);
        self.is_on && !nodes.all(is_compared)
    }

    fn progress(&mut self, node: NodeId) -> &mut Progress {
        self.nodes.entry(node).or_default()
    }

    /// Charges a node's round for so many files or digests; answers how long it has to wait.
    fn charge(&mut self, node: NodeId, now: Duration, items: usize) -> Duration {
        let (until, per_second) = if self.progress(node).is_compared {
            (&mut self.routine_until, ROUTINE_PER_SECOND)
        } else {
            (&mut self.first_rounds_until, FIRST_ROUND_PER_SECOND)
        };
        let turn = now.max(*until);
        *until = turn + Duration::from_micros(items as u64 * 1_000_000 / per_second);
        turn - now
    }
}

impl<H: Host> Master<H> {
    /// Has the root build its digests once the cluster's level allows them, and then switches the patrol on.
    pub(super) async fn build_digests(&self, term: u64) -> Result<(), FilesError> {
        if self.state(term).patrol.is_on {
            return Ok(());
        }
        let mut is_complete = Query(&self.host.view()).digest_state()?.is_complete();
        let until = self.host.now() + BUILD_WORK;
        while !is_complete && self.host.allows(Feature::ChunkDigests) && self.host.now() < until {
            let step = StorageCommand::BuildDigests { limit: BUILD_STEP }.into();
            is_complete = self.host.run(&step).await? == Reply::Progress { more: false };
        }
        self.state(term).patrol.is_on = is_complete;
        Ok(())
    }

    /// Begins a round on the node of a heartbeat, if one is due.
    pub(super) fn patrol(&self, term: u64, heartbeat: &Heartbeat) {
        let Heartbeat { node, has_unread, .. } = *heartbeat;
        let now = self.now();
        let mut state = self.state(term);
        let may_begin = state.patrol.is_on && state.term == term && heartbeat.term == term;
        let progress = state.patrol.progress(node);
        if heartbeat.have_disks_changed {
            progress.epoch += 1;
            progress.is_compared = false;
        }
        let is_due = !progress.is_running && (!progress.is_compared || now >= progress.next_ms);
        let Some(digest) = heartbeat.digest.filter(|_| may_begin && is_due) else { return };
        progress.is_running = true;
        let round = Round { master: self.clone(), term, node, epoch: progress.epoch };
        drop(state);
        self.host.spawn(round.run(digest, has_unread));
    }

    /// Whether the holders that answer have all been compared with the root since their disks last changed.
    pub(super) fn are_losses_known(&self, term: u64, holders: &[NodeId]) -> bool {
        let nodes = self.nodes(term);
        let answering = holders.iter().filter(|node| nodes.alive.contains(node));
        !self.state(term).patrol.doubts_any(answering)
    }

    /// What the patrol has found, if this node leads.
    pub fn patrol_metrics(&self) -> Option<PatrolMetrics> {
        let term = self.host.term()?;
        let digests = Query(&self.host.view()).digest_state().ok()?;
        let alive = self.alive(term);
        let patrol = &mut self.state(term).patrol;
        let mut metrics = PatrolMetrics::default();
        metrics.compares_digests = patrol.is_on;
        metrics.lost_files = digests.lost.values().sum();
        metrics.reported_files = patrol.reported_files;
        for node in alive {
            metrics.lost_files += patrol.progress(node).unidentified;
            metrics.pending_nodes += u64::from(patrol.doubts_any([node].iter()));
        }
        Some(metrics)
    }
}
