//! What the core is told.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_raft::{PersistSequence, SnapshotMark, SnapshotOutcome};
use onefold_types::{GroupId, LogIndex, NodeId};

use crate::History;
use crate::liveness::Beat;
use crate::spool::Stretch;
use crate::state::{Checkpoint, StateHash};

/// What became of an [output](super::Outputs).
#[derive(Debug)]
pub enum Report {
    /// One append to the log is durable.
    Persisted(Vec<(GroupId, PersistSequence)>),
    /// An apply round is done.
    Applied {
        /// The group.
        group: GroupId,
        /// Bytes of its entries.
        bytes: usize,
        /// Where it ended.
        last: Checkpoint,
        /// Those that it passed, oldest first.
        checkpoints: Vec<Checkpoint>,
    },
    /// A staged snapshot now is the state, which has this hash and this history.
    SnapshotInstalled(GroupId, SnapshotMark, StateHash, History),
    /// There was no such staged snapshot.
    SnapshotMissing(GroupId, SnapshotMark),
    /// A snapshot was delivered to a follower, or not.
    SnapshotSent(GroupId, NodeId, SnapshotOutcome),
    /// What the spool has for a follower; nothing if it lacks the next entry.
    SpoolRead(GroupId, NodeId, Option<Stretch>),
    /// What each group had applied is durable in the table.
    TableSynced(BTreeMap<GroupId, LogIndex>),
}

impl Report {
    /// The group, if it is about a single one.
    pub(super) fn group(&self) -> Option<GroupId> {
        match self {
            Self::Applied { group, .. }
            | Self::SnapshotInstalled(group, ..)
            | Self::SnapshotMissing(group, ..)
            | Self::SpoolRead(group, ..)
            | Self::SnapshotSent(group, ..) => Some(*group),
            Self::Persisted(_) | Self::TableSynced(_) => None,
        }
    }
}

/// What came from other nodes and from clients since the last round.
pub struct Arrived<P, R> {
    /// The last beat of each node that sent any.
    pub beats: BTreeMap<NodeId, Beat>,
    /// Checkpoints of other nodes.
    pub checkpoints: Vec<(NodeId, Vec<(GroupId, Checkpoint)>)>,
    /// Frames of Raft messages, as they came.
    pub frames: Vec<(NodeId, Bytes)>,
    /// Commands.
    pub proposals: Vec<Proposal<P>>,
    /// Who asks what is committed now.
    pub reads: Vec<(GroupId, R)>,
}

impl<P, R> Default for Arrived<P, R> {
    fn default() -> Self {
        Self {
            beats: BTreeMap::new(),
            checkpoints: Vec::new(),
            frames: Vec::new(),
            proposals: Vec::new(),
            reads: Vec::new(),
        }
    }
}

/// A command that waits for its place in a log.
pub struct Proposal<Proposer> {
    /// The group.
    pub group: GroupId,
    /// In its [envelope](crate::state::seal_command).
    pub command: Bytes,
    /// Who waits for its answer.
    pub reply: Proposer,
}
