//! One group: its Raft core, and what the host keeps beside it.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::sync::atomic::Ordering;

use onefold_raft::{
    Body, Input, Message, Payload, Persist, Raft, ReadId, Role, RoleChange, SnapshotMark, Status,
    StepError, Stepped,
};
use onefold_types::{GroupId, LogIndex, NodeId, Term};

use super::forks::ComparedPeer;
use super::rebuilds::Rebuilds;
use super::retained::Retained;
use super::thrift::Thrift;
use super::time::aligned;
use super::unapplied::Unapplied;
use super::{Dropped, GroupChange, GroupSetup, Notice, Outputs};
use crate::divergence::HashComparator;
use crate::state::{Checkpoint, StateHash};
use crate::{History, HostConfig, Limits, MemberProgress, ProposeError, Published, ReplicaError};

/// One group: its core, and who waits for what.
pub(super) struct ConsensusGroup<O: Outputs> {
    pub(super) id: GroupId,
    pub(super) node: NodeId,
    pub(super) handle: O::Handle,
    pub(super) published: Arc<Published>,
    pub(super) raft: Raft,
    /// Proposals in the log of which it is not known yet whether they are committed.
    pub(super) waiters: BTreeMap<(LogIndex, Term), O::Proposer>,
    pub(super) reads: BTreeMap<ReadId, Vec<O::Reader>>,
    pub(super) last_read: ReadId,
    unapplied: Unapplied,
    retained: Retained,
    pub(super) thrift: Thrift,
    /// Followers that a snapshot is sent to.
    pub(super) sending: BTreeSet<NodeId>,
    /// Only the node's bound on memory compacts the log while there are any.
    pub(super) rebuilds: Rebuilds,
    /// The members as the host knows them, and whether they may have changed since.
    pub(super) members: BTreeSet<NodeId>,
    may_have_new_members: bool,
    pub(super) is_leading: bool,
    is_standing: bool,
    last_leader: Option<NodeId>,
    /// Ticks up to this one are withheld, see [`aligned`].
    withheld_until: u64,
    clock_micros: Option<u64>,
    /// Compares the states of the replicas.
    pub(super) hash_comparator: HashComparator,
    /// Where the state ends.
    pub(super) last_checkpoint: Checkpoint,
    /// The latest terms of the entries that were handed out to be applied.
    pub(super) history: History,
    /// The replicas whose histories were compared with that.
    pub(super) compared: BTreeMap<NodeId, ComparedPeer>,
    /// Syncs of the table up to this one began with another state than the present one.
    syncs_ignored: u64,
    /// An apply thread was told to install a staged snapshot.
    pub(super) is_installing: bool,
}

impl<O: Outputs> ConsensusGroup<O> {
    pub(super) fn new(setup: GroupSetup<O::Handle>, config: &HostConfig) -> Self {
        let GroupSetup { id, handle, published, raft, logged, last_checkpoint, history } = setup;
        let mut retained =
            Retained::after(LogIndex(raft.first_index().get() - 1), config.limits.keep_entries);
        let mut unapplied = Unapplied::default();
        let kept = raft.first_index()..=raft.last_index();
        for (index, bytes) in logged.into_iter().filter(|(index, _)| kept.contains(index)) {
            if index <= raft.applied_index() {
                retained.applied(index, bytes);
            } else {
                unapplied.logged(index, bytes);
            }
        }
        Self {
            hash_comparator: HashComparator::new(config.node),
            last_checkpoint,
            history,
            compared: BTreeMap::new(),
            syncs_ignored: 0,
            is_installing: false,
            id,
            node: config.node,
            handle,
            published,
            raft,
            waiters: BTreeMap::new(),
            reads: BTreeMap::new(),
            last_read: ReadId(0),
            unapplied,
            retained,
            thrift: Thrift::default(),
            sending: BTreeSet::new(),
            rebuilds: Rebuilds::default(),
            members: BTreeSet::new(),
            may_have_new_members: true,
            is_leading: false,
            is_standing: false,
            last_leader: None,
            withheld_until: 0,
            clock_micros: None,
        }
    }

    /// Steps the core with something that it may refuse.
    pub(super) fn try_step(&mut self, out: &mut O, input: Input) -> Result<Stepped, StepError> {
        out.step(&self.handle, &mut self.raft, input)
    }

    /// Steps the core with something that it must accept.
    pub(super) fn step(&mut self, out: &mut O, input: Input) -> Result<(), ReplicaError> {
        match self.try_step(out, input) {
            Ok(_) => Ok(()),
            Err(error) => Err(broken(self.id, &error)),
        }
    }

    /// Tells the core what time it is, once in a round.
    pub(super) fn set_clock(&mut self, out: &mut O, now_micros: Option<u64>) {
        if let Some(now) = now_micros
            && self.clock_micros != now_micros
        {
            self.clock_micros = now_micros;
            self.try_step(out, Input::Now(now)).expect("the time is never refused");
        }
    }

    /// One tick passed.
    pub(super) fn tick(&mut self, out: &mut O, tick: u64) -> Result<(), ReplicaError> {
        if tick <= self.withheld_until {
            return Ok(());
        }
        self.tick_rebuilds(out)?;
        self.step(out, Input::Tick)
    }

    /// Steps the core with a message of another node, or says why not.
    pub(super) fn receive(
        &mut self,
        out: &mut O,
        from: NodeId,
        message: Message,
        backlog_bytes_max: usize,
    ) -> Result<Option<Dropped>, ReplicaError> {
        // Requests are taken from anybody: this replica may not know yet who became a member.
        if is_answer(&message.body) && !self.raft.membership().contains(from) {
            return Ok(Some(Dropped::NotMember));
        }
        // A replica that applies too slowly takes no more entries; its leader will send them again.
        let is_append =
            matches!(&message.body, Body::Append { entries, .. } if !entries.is_empty());
        if is_append && self.unapplied.bytes() > backlog_bytes_max {
            return Ok(None);
        }
        if self.is_leading && message.term == self.raft.term() {
            self.thrift.note_answer(self.raft.membership(), from, &message.body);
        }
        let must_stand = matches!(message.body, Body::RequestPreVote { last_index, last_term }
            if self.published.is_retired() && self.log_end() > (last_term, last_index));
        match self.try_step(out, Input::Message { from, message }) {
            // A retired replica without a leader gets no ticks. It refuses this candidate, and may be the only
            // one that can be elected; then it hands over.
            Ok(_) if must_stand && self.raft.leader().is_none() => {
                self.step(out, Input::Campaign).map(|()| None)
            }
            Ok(_) => {
                self.feed(out, from, false);
                Ok(None)
            }
            Err(
                error @ (StepError::AcknowledgedEntriesLost { .. }
                | StepError::CommittedEntryReplaced { .. }),
            ) => Err(broken(self.id, &error)),
            Err(error) => Ok(Some(Dropped::Malformed(error))),
        }
    }

    /// Term and index of the last entry. Of two logs, the greater is more up to date (Raft paper, section 5.4.1).
    pub(super) fn log_end(&self) -> (Term, LogIndex) {
        let last = self.raft.last_index();
        (self.raft.term_at(last).unwrap_or_default(), last)
    }

    /// Bytes of entries in the log that are not applied yet.
    pub(super) fn backlog_bytes(&self) -> usize {
        self.unapplied.bytes()
    }

    /// The core asked for this to be written.
    pub(super) fn logged(&mut self, out: &mut O, persist: &Persist) {
        let mut may_differ = persist.truncate_from.is_some();
        for entry in &persist.entries {
            self.unapplied.logged(entry.index, entry.bytes());
            if matches!(entry.payload, Payload::Membership(_)) {
                self.published.counters.membership_changes_total.increment();
                may_differ = true;
            }
        }
        if may_differ {
            self.publish_membership(out);
        }
    }

    /// An apply round is done.
    pub(super) fn applied(
        &mut self,
        out: &mut O,
        index: LogIndex,
        bytes: usize,
    ) -> Result<(), ReplicaError> {
        self.step(out, Input::Applied(index))?;
        let counters = &self.published.counters;
        counters.entries_applied_total.add(self.retained.applied(index, bytes));
        counters.bytes_applied_total.add(bytes);
        self.unapplied.applied(index);
        Ok(())
    }

    pub(super) fn snapshot_installed(
        &mut self,
        out: &mut O,
        mark: SnapshotMark,
        hash: StateHash,
        syncs: u64,
    ) -> Result<(), ReplicaError> {
        let index = mark.index;
        self.step(out, Input::SnapshotInstalled(mark))?;
        self.retained.restart(index);
        self.unapplied.applied(index);
        self.publish_membership(out);
        self.published.counters.snapshots_installed_total.increment();
        self.is_installing = false;
        self.published.set_whole();
        // What syncs that began before say of the state is of another one.
        self.syncs_ignored = syncs;
        self.hash_comparator.rebuilt();
        self.last_checkpoint = Checkpoint { index, hash };
        // Whether they were executed is hidden in the snapshot.
        let later = self.waiters.split_off(&(index.next(), Term::ZERO));
        let hidden = core::mem::replace(&mut self.waiters, later);
        self.give_up(out, hidden, "this replica lost leadership and caught up by a snapshot");
        Ok(())
    }

    /// Whether the sync with this number tells what of the present state is durable.
    pub(super) fn may_compact(&self, sync: u64) -> bool {
        !self.raft.is_state_lost() && sync > self.syncs_ignored
    }

    /// The last entry that an ordinary compaction drops, if everything up to `durable` is durable in the table.
    pub(super) fn surplus(&self, limits: &Limits, durable: LogIndex) -> Option<LogIndex> {
        self.retained.surplus(limits.keep_bytes, limits.keep_entries as u64, durable)
    }

    pub(super) fn is_compaction_due(&self, limits: &Limits) -> bool {
        let is_long = self.retained.bytes() > limits.compact_after_bytes
            || self.retained.entries() > limits.compact_after_entries as u64;
        is_long && self.rebuilds.is_empty()
    }

    /// Everything up to `durable` is durable in the table: drops what need not be kept.
    pub(super) fn compact(
        &mut self,
        out: &mut O,
        durable: LogIndex,
        limits: &Limits,
    ) -> Result<(), ReplicaError> {
        self.compact_through(out, self.surplus(limits, durable))
    }

    /// Everything up to `durable` is durable in the table: keeps at most so much.
    pub(super) fn compact_to(
        &mut self,
        out: &mut O,
        durable: LogIndex,
        keep_bytes_max: usize,
        limits: &Limits,
    ) -> Result<(), ReplicaError> {
        let through = self.retained.excess(keep_bytes_max, durable);
        if let Some(through) = through {
            self.spool_through(out, through, limits)?;
        }
        self.compact_through(out, through)
    }

    fn compact_through(
        &mut self,
        out: &mut O,
        through: Option<LogIndex>,
    ) -> Result<(), ReplicaError> {
        let Some(through) = through else { return Ok(()) };
        self.step(out, Input::Compact(through))?;
        self.retained.compacted(through);
        self.published.counters.compactions_total.increment();
        out.log(Notice::Compacted(self.id, through));
        Ok(())
    }

    /// Bytes of applied entries that are kept.
    pub(super) fn retained_bytes(&self) -> usize {
        self.retained.bytes()
    }

    /// Publishes whether reads may be answered without asking anybody. Comes before what the core asks
    /// for is done.
    pub(super) fn publish_lease(&self) {
        self.published.lease.publish(self.raft.lease_held_until(), self.raft.commit_index());
    }

    /// Publishes where the group is.
    pub(super) fn publish(&self) {
        let counters = &self.published.counters;
        counters.commit_index.set_index(self.raft.commit_index());
        counters.retained_bytes.set(self.retained.bytes());
        counters.retained_entries.set(self.retained.entries() as usize);
        counters.unapplied_bytes.set(self.unapplied.bytes());
        self.published.last.set_index(self.raft.last_index());
    }

    /// Publishes who belongs to the group.
    pub(super) fn publish_membership(&mut self, out: &mut O) {
        out.publish(&self.handle, GroupChange::Members(self.raft.membership()));
        self.may_have_new_members = true;
        self.thrift = Thrift::default();
    }

    /// The members before, if they are others now.
    pub(super) fn take_new_members(&mut self) -> Option<BTreeSet<NodeId>> {
        if !core::mem::take(&mut self.may_have_new_members) {
            return None;
        }
        let is_retired = self.published.is_retired();
        let now = if is_retired { BTreeSet::new() } else { self.raft.membership().members() };
        (now != self.members).then(|| core::mem::replace(&mut self.members, now))
    }

    /// The group needs no ticks until something happens.
    pub(super) fn fell_quiet(&mut self, out: &mut O) {
        self.publish_progress(out);
        self.published.is_quiet.store(true, Ordering::Release);
        // The logs of leader and follower are equal and committed: what is not in them never will
        // be. What is in them may still wait for its turn to be applied here.
        let (group, leader) = (self.id, self.raft.leader());
        let never = self.waiters.split_off(&(self.raft.commit_index().next(), Term::ZERO));
        for reply in never.into_values() {
            out.refuse(reply, ProposeError::NotLeader { group, leader });
        }
    }

    /// Something happens again.
    pub(super) fn woke(&mut self, tick: u64, heartbeat_ticks: u32) {
        self.published.is_quiet.store(false, Ordering::Release);
        if self.is_leading {
            // The next tick brings a heartbeat.
            self.withheld_until = aligned(tick + 1, heartbeat_ticks) - 1;
        }
    }

    /// Publishes how far the members are, if this replica leads.
    pub(super) fn publish_progress(&self, out: &mut O) {
        if self.raft.role() == Role::Leader {
            let Status { followers, last_index, .. } = self.raft.status();
            let progress = followers.iter();
            let progress = progress.map(|(id, it)| (*id, MemberProgress::new(it, last_index)));
            out.publish(&self.handle, GroupChange::Progress(Some(progress.collect())));
        }
    }

    pub(super) fn role_changed(
        &mut self,
        out: &mut O,
        change: &RoleChange,
        tick: u64,
        heartbeat_ticks: u32,
    ) {
        let RoleChange { role, leader, .. } = *change;
        self.thrift = Thrift::default();
        self.forget_rebuilds(out);
        let counters = &self.published.counters;
        let was_standing = core::mem::replace(&mut self.is_standing, is_standing(role));
        if self.is_standing && !was_standing {
            counters.elections_total.increment();
        }
        if leader.is_some() && leader != self.last_leader {
            counters.leader_changes_total.increment();
            self.last_leader = leader;
        }
        let has_led = core::mem::replace(&mut self.is_leading, role == Role::Leader);
        if self.is_leading {
            counters.elections_won_total.increment();
            self.withheld_until = aligned(tick, heartbeat_ticks);
        }
        out.log(Notice::Role(self.id, *change));
        if role != Role::Leader {
            out.publish(&self.handle, GroupChange::Progress(None));
        }
        out.publish(&self.handle, GroupChange::Leadership(*change));
        if has_led && !self.is_leading && self.raft.is_disk_stalled() {
            // This node could not tell what became of them before its disk goes on.
            self.give_up_all_waiters(out, "the leader's disk stands still, and others take over");
        }
    }
}

/// Whether a message is one that only those send who were asked: members.
fn is_answer(body: &Body) -> bool {
    matches!(
        body,
        Body::PreVoteResponse { .. }
            | Body::VoteResponse { .. }
            | Body::AppendAccepted { .. }
            | Body::AppendRejected { .. }
            | Body::HeartbeatResponse { .. }
            | Body::SnapshotInstalled { .. }
            | Body::SnapshotMissing { .. }
            | Body::SnapshotWanted { .. }
            | Body::TermOver
    )
}

fn is_standing(role: Role) -> bool {
    matches!(role, Role::PreCandidate | Role::Candidate)
}

/// What a core refuses that only a bug, or a broken or rolled-back disk, can cause.
fn broken(group: GroupId, error: &StepError) -> ReplicaError {
    match error {
        StepError::CommittedEntryReplaced { .. } => ReplicaError::Forked { group },
        _ => ReplicaError::Consensus { group, reason: error.to_string() },
    }
}
