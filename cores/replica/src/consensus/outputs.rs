//! Every way out of the core.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_raft::{
    Entry, Input, Membership, Output, Persist, Raft, RoleChange, SnapshotMark, StepError, Stepped,
};
use onefold_types::{GroupId, LogIndex, NodeId};

use super::Proposal;
use crate::divergence::Finding;
use crate::frames::FrameKind;
use crate::liveness::LivenessChange;
use crate::spool::Stretch;
use crate::{MemberProgress, ProposeError, ReadError};

/// Takes the outputs of a [`Consensus`](super::Consensus), in the order in which they must take effect.
/// None of them waits or fails: what becomes of one comes back as a [`Report`](super::Report).
pub trait Outputs {
    /// By what the driver knows a group.
    type Handle;
    /// Who waits for the answer to a command.
    type Proposer;
    /// Who waits to know what is committed.
    type Reader;

    /// Sends a frame. It may be lost.
    fn send(&mut self, to: NodeId, kind: FrameKind, frame: Bytes);
    /// Adds a write to the one append that follows this round.
    fn persist(&mut self, group: &Self::Handle, persist: Persist);
    /// Applies entries, and answers who waits for them; both in the order of the log.
    fn apply(
        &mut self,
        group: &Self::Handle,
        entries: Vec<Entry>,
        waiters: Vec<Waiter<Self::Proposer>>,
    );
    /// Replaces the state by the staged snapshot, after the entries before.
    fn install(&mut self, group: &Self::Handle, mark: SnapshotMark);
    /// Gives the state up, durably, with the entries that wait to be applied to it.
    fn discard(&mut self, group: &Self::Handle);
    /// Streams the present state to a follower.
    fn send_snapshot(&mut self, group: &Self::Handle, to: NodeId);
    /// Adds to the group's [spool](crate::spool), before any later read of it or sync of the table. A driver that
    /// lacks room leaves it out.
    fn write_spool(&mut self, group: &Self::Handle, stretch: Stretch);
    /// Reads the entries after this one from the spool, for a follower.
    fn read_spool(&mut self, group: &Self::Handle, to: NodeId, after: LogIndex);
    /// Removes the entries up to this one from the spool.
    fn trim_spool(&mut self, group: &Self::Handle, through: LogIndex);
    /// Makes the table durable.
    fn sync_table(&mut self);

    /// Tells a proposer why there is no answer.
    fn refuse(&mut self, proposer: Self::Proposer, error: ProposeError);
    /// Brings these again with the next round, before all others: the disk is behind.
    fn put_back(&mut self, proposals: Vec<Proposal<Self::Proposer>>);
    /// Tells a reader what must be applied before it reads.
    fn answer_read(&mut self, reader: Self::Reader, index: Result<LogIndex, ReadError>);

    /// Shows news of a group to those who use it.
    fn publish(&mut self, group: &Self::Handle, news: GroupChange<'_>);
    /// Shows that a neighbour fell silent, restarted or came back.
    fn neighbour_changed(&mut self, change: LivenessChange);
    /// Tells operators.
    fn log(&mut self, notice: Notice<'_>);

    /// Whether a proposer waits no longer.
    fn has_given_up(proposer: &Self::Proposer) -> bool;

    /// Whether a group's append to a follower that its majority does not need may wait for
    /// [`send_deferred`](super::Consensus::send_deferred).
    fn may_defer(&self, _group: &Self::Handle) -> bool {
        false
    }

    /// All that goes into a Raft core passes here, where the simulator checks its invariants.
    ///
    /// # Errors
    /// Those of [`Raft::step`].
    #[inline]
    fn step(
        &mut self,
        _group: &Self::Handle,
        raft: &mut Raft,
        input: Input,
    ) -> Result<Stepped, StepError> {
        raft.step(input)
    }

    /// Takes a core's output; the simulator overrides this to observe it.
    #[inline]
    fn take_output(&mut self, _group: &Self::Handle, raft: &mut Raft) -> Output {
        raft.take_output()
    }
}

/// Somebody waits for the answer of an entry.
pub struct Waiter<Proposer> {
    /// The entry.
    pub index: LogIndex,
    /// Who waits.
    pub reply: Proposer,
}

/// What changed in a group, beside the numbers that are [`Published`](crate::Published).
#[derive(Debug)]
pub enum GroupChange<'a> {
    /// Who leads.
    Leadership(RoleChange),
    /// Who belongs to it.
    Members(&'a Membership),
    /// How far the others are; `None` unless this replica leads.
    Progress(Option<BTreeMap<NodeId, MemberProgress>>),
    /// The nodes whose replicas have another history than this one.
    Forks(BTreeSet<NodeId>),
}

/// What is worth a line in the node's log.
#[derive(Debug)]
pub enum Notice<'a> {
    /// The replica of a group has another role, term or leader.
    Role(GroupId, RoleChange),
    /// A group's log was compacted through an index.
    Compacted(GroupId, LogIndex),
    /// The entries that a follower needs after its snapshot are no longer kept.
    SnapshotOvertaken(GroupId, NodeId),
    /// The replicas of a group differ.
    Found(GroupId, &'a Finding),
    /// A node's replica of a group has another history than this one.
    Forked(GroupId, NodeId),
    /// A node sends messages, and has not told its history for a long time.
    Uncompared(NodeId),
    /// A frame of a node does not decode, for this reason.
    Undecodable(NodeId, &'a str),
    /// A message of a node to a group was dropped.
    Dropped(NodeId, GroupId, Dropped),
}

/// Why a message was dropped.
#[derive(Debug)]
pub enum Dropped {
    /// Its group is not on this node.
    NotHosted,
    /// It answers a question that only members are asked.
    NotMember,
    /// It breaks a rule that every correct sender keeps.
    Malformed(StepError),
}
