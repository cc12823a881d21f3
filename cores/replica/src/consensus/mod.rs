//! Steps the Raft cores of all groups of a node, and says what is to be done for them.
//!
//! A driver works in rounds. In each it tells the time ([`Consensus::set_clock`]), what became of earlier
//! outputs ([`Consensus::report`]), what arrived ([`Consensus::take_in`]) and how many ticks passed
//! ([`Consensus::pass_ticks`]). [`Consensus::end_round`] then sends, persists and hands out once for all
//! groups: one frame for each node, one append to the log. All of that leaves through [`Outputs`].
//!
//! A round costs what the groups cost in which something happens. Quiet ones get no ticks; when all
//! are quiet, the driver sleeps from beat to beat, see [`crate::liveness`].

mod beats;
mod compaction;
mod dispatch;
mod divergence;
mod forks;
mod group;
mod inputs;
mod lifecycle;
mod neighbours;
mod outputs;
mod rebuilds;
mod requests;
mod retained;
mod thrift;
mod time;
mod unapplied;

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use onefold_raft::{Input, Raft};
use onefold_types::{GroupId, NodeId};

use self::forks::Comparisons;
use self::group::ConsensusGroup;
pub use self::inputs::{Arrived, Proposal, Report};
pub use self::lifecycle::GroupSetup;
use self::neighbours::Neighbours;
pub use self::outputs::{Dropped, GroupChange, Notice, Outputs, Waiter};
pub use self::requests::ChangeStep;
use crate::frames::{Comparison, Frame, messages};
use crate::liveness::Liveness;
use crate::metrics::NodeCounters;
use crate::state::Checkpoint;
use crate::{HostConfig, ReplicaError};

/// The groups of one node.
pub struct Consensus<O: Outputs> {
    config: Arc<HostConfig>,
    counters: Arc<NodeCounters>,
    groups: BTreeMap<GroupId, ConsensusGroup<O>>,
    /// The groups that need ticks: all that are not quiet.
    active: BTreeSet<GroupId>,
    /// Groups that were stepped since their output was taken.
    stepped: BTreeSet<GroupId>,
    neighbours: Neighbours,
    /// The nodes that the host's users want watched, whether they are neighbours or not.
    requested: Neighbours,
    liveness: Liveness,
    comparisons: Comparisons,
    /// Nodes that get beats even if they are not watched, and how many more.
    replies_due: BTreeMap<NodeId, u32>,
    frames: BTreeMap<NodeId, Frame>,
    /// What other nodes are to be told of this one's states.
    checkpoints: BTreeMap<NodeId, Vec<(GroupId, Checkpoint)>>,
    /// Bytes of applied entries that all groups keep.
    retained_bytes: usize,
    is_syncing: bool,
    /// How often the table was made durable, or is being.
    syncs: u64,
    ticks: u64,
    /// When the round began, if leases are used.
    now_micros: Option<u64>,
}

impl<O: Outputs> Consensus<O> {
    /// A node without groups. `process` tells this process from those before it on the same node.
    pub fn new(config: HostConfig, counters: Arc<NodeCounters>, process: u64) -> Self {
        Self {
            liveness: Liveness::new(process, config.election_ticks),
            comparisons: Comparisons::new(config.compares_histories),
            config: Arc::new(config),
            counters,
            groups: BTreeMap::new(),
            active: BTreeSet::new(),
            stepped: BTreeSet::new(),
            neighbours: Neighbours::default(),
            requested: Neighbours::default(),
            replies_due: BTreeMap::new(),
            frames: BTreeMap::new(),
            checkpoints: BTreeMap::new(),
            retained_bytes: 0,
            is_syncing: false,
            syncs: 0,
            ticks: 0,
            now_micros: None,
        }
    }

    /// The Raft core of a group, if it is here.
    pub fn raft(&self, group: GroupId) -> Option<&Raft> {
        self.groups.get(&group).map(|driven| &driven.raft)
    }

    /// What is known of the lives of the nodes that are watched.
    pub fn liveness(&self) -> &Liveness {
        &self.liveness
    }

    /// Something that was asked for is done.
    ///
    /// # Errors
    /// What stops the host.
    pub fn report(&mut self, out: &mut O, report: Report) -> Result<(), ReplicaError> {
        if report.group().is_some_and(|group| !self.groups.contains_key(&group)) {
            // The group was destroyed while this was under way.
            return Ok(());
        }
        match report {
            Report::Persisted(persists) => {
                for (group, sequence) in persists {
                    if self.groups.contains_key(&group) {
                        self.at(out, group).step(out, Input::Persisted(sequence))?;
                    }
                }
            }
            Report::Applied { group, bytes, last, checkpoints } => {
                self.retaining(out, group, |driven, out| driven.applied(out, last.index, bytes))?;
                self.note_checkpoints(out, group, last, checkpoints)?;
                self.sync_table_if_due(out, group);
            }
            Report::SnapshotInstalled(group, mark, hash, history) => {
                self.at(out, group).history = history;
                let syncs = self.syncs;
                self.retaining(out, group, |driven, out| {
                    driven.snapshot_installed(out, mark, hash, syncs)
                })?;
            }
            Report::SnapshotMissing(group, mark) => self.snapshot_missing(out, group, mark)?,
            Report::SnapshotSent(group, to, outcome) => {
                self.at(out, group).snapshot_sent(out, to, outcome)?;
            }
            Report::SpoolRead(group, to, stretch) => self.send_spooled(out, group, to, stretch)?,
            Report::TableSynced(durable) => self.compact(out, &durable)?,
        }
        Ok(())
    }

    /// Steps each group with its part of what arrived.
    ///
    /// # Errors
    /// What stops the host.
    pub fn take_in(
        &mut self,
        out: &mut O,
        arrived: Arrived<O::Proposer, O::Reader>,
    ) -> Result<(), ReplicaError> {
        for (from, beat) in arrived.beats {
            self.step_beat(out, from, beat)?;
        }
        for (from, made) in arrived.checkpoints {
            self.step_checkpoints(out, from, made)?;
        }
        for (from, frame) in arrived.frames {
            self.step_frame(out, from, &frame)?;
        }
        self.step_proposals(out, arrived.proposals);
        self.step_reads(out, arrived.reads);
        Ok(())
    }

    fn step_frame(&mut self, out: &mut O, from: NodeId, frame: &[u8]) -> Result<(), ReplicaError> {
        self.counters.frames_received_total.increment();
        if let Some(comparison) = Comparison::decode(frame) {
            return self.step_comparison(out, from, &comparison);
        }
        for message in messages(frame) {
            let (group, message) = match message {
                Ok(message) => message,
                Err(reason) => {
                    self.counters.frames_malformed_total.increment();
                    out.log(Notice::Undecodable(from, &reason));
                    break;
                }
            };
            self.counters.messages_received_total.increment();
            if !self.groups.contains_key(&group) {
                out.log(Notice::Dropped(from, group, Dropped::NotHosted));
                continue;
            }
            if !self.screen(out, group, from, &message.body) {
                continue;
            }
            let has_room = !self.is_retaining_too_much();
            let backlog_bytes_max = self.config.limits.backlog_bytes_max;
            let backlog_bytes_max = if has_room { backlog_bytes_max } else { 0 };
            if let Some(why) = self.at(out, group).receive(out, from, message, backlog_bytes_max)? {
                out.log(Notice::Dropped(from, group, why));
            }
        }
        Ok(())
    }

    /// The group, which knows what time it is, and will be asked for its output.
    fn at(&mut self, out: &mut O, group: GroupId) -> &mut ConsensusGroup<O> {
        let now_micros = self.now_micros;
        self.stepped.insert(group);
        let driven = self.groups.get_mut(&group).expect("only groups that are here are stepped");
        driven.set_clock(out, now_micros);
        driven
    }
}
