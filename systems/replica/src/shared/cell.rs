//! The state that the threads and the handles of one group share.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};

use bytes::Bytes;
use onefold_raft::{Entry, Membership, Payload, RoleChange};
use onefold_replica_core::Published;
use onefold_table::SpaceView;
use onefold_types::{ClusterTime, GroupId, LogIndex, NodeId, Timestamp};
use tokio::sync::watch;

use super::forwarding::{Commands, Reads};
use super::pauses::Pauses;
use super::queue::Queue;
use super::work::Work;
use super::{Shared, lock};
use crate::replicated_time::{Reading, ReplicatedTime};
use crate::state::{Generations, GroupState, seal_command, time_of_command};
use crate::{
    GroupMetrics, GroupStatus, Leadership, MemberProgress, ProposeError, Role, SessionTag, clock,
};

/// One group on this node.
pub(crate) struct GroupCell {
    pub(crate) id: GroupId,
    pub(crate) node: NodeId,
    /// What users call it, if it holds a keyspace and the catalog has been read.
    pub(crate) keyspace_name: Mutex<Option<String>>,
    /// The state in the table.
    pub(crate) generations: Arc<Generations>,
    /// Held while a generation is begun, or made the state.
    pub(crate) root: Mutex<()>,
    pub(crate) applied: watch::Sender<LogIndex>,
    /// The last entry that was held back to be applied with later ones.
    gathered: AtomicU64,
    /// To the thread that applies its entries.
    applier: OnceLock<Arc<Queue>>,
    pub(crate) leadership: watch::Sender<Leadership>,
    /// Of a [`RoutedGroup`](crate::RoutedGroup): the same while this node is a member, else what one has told it.
    pub(crate) routed_leadership: watch::Sender<Leadership>,
    pub(crate) published: Arc<Published>,
    role: AtomicU8,
    is_removed: AtomicBool,
    is_destroyed: AtomicBool,
    members: Mutex<Members>,
    /// The nodes whose replicas have another history than this one.
    pub(crate) forks: Mutex<BTreeSet<NodeId>>,
    /// When the last confirmed read began, by [`clock::monotonic_micros`], and what it saw: that is
    /// at most so old.
    confirmed: Mutex<Option<(u64, LogIndex)>>,
    time: Mutex<ReplicatedTime>,
    /// The time of the last command that was applied, in milliseconds.
    last_command_ms: AtomicU64,
    applied_term: AtomicU64,
    /// Set once this process has applied an entry of the current term, and so all that its log had at the start.
    is_replayed: AtomicBool,
    pub(crate) pauses: Pauses,
    pub(crate) forwarding_reads: Mutex<Reads>,
    pub(crate) forwarding_proposals: Mutex<Commands>,
}

/// Who belongs to a group, as its consensus thread sees it.
#[derive(Default)]
struct Members {
    now: Membership,
    /// Set once this node was a member.
    is_joined: bool,
    /// On the leader.
    progress: Option<BTreeMap<NodeId, MemberProgress>>,
}

impl GroupCell {
    pub(crate) fn new(node: NodeId, state: &GroupState) -> Self {
        let cell = Self {
            id: state.id(),
            node,
            keyspace_name: Mutex::default(),
            generations: state.generations().clone(),
            applied: watch::Sender::new(state.applied()),
            gathered: AtomicU64::default(),
            applier: OnceLock::new(),
            leadership: watch::Sender::new(Leadership::default()),
            routed_leadership: watch::Sender::default(),
            published: Arc::default(),
            root: Mutex::default(),
            role: AtomicU8::default(),
            is_removed: AtomicBool::default(),
            is_destroyed: AtomicBool::default(),
            members: Mutex::new(Members {
                is_joined: state.generations().formed().contains(node),
                ..Members::default()
            }),
            forks: Mutex::default(),
            confirmed: Mutex::new(None),
            time: Mutex::new(ReplicatedTime::new(state.time(), clock::monotonic_micros())),
            last_command_ms: state.time().get().into(),
            applied_term: AtomicU64::default(),
            is_replayed: AtomicBool::default(),
            pauses: Pauses::default(),
            forwarding_reads: Mutex::default(),
            forwarding_proposals: Mutex::default(),
        };
        cell.applied_time(state);
        cell
    }

    /// A thread applies its entries from now on.
    pub(crate) fn set_applier(&self, work: Arc<Queue>) {
        assert!(self.applier.set(work).is_ok(), "a group stays on its thread");
    }

    /// Hands work to the thread that applies its entries, once there is one.
    pub(crate) fn send_to_applier(&self, work: Work) {
        if let Some(last) = self.applier.get().and_then(|applier| applier.push(work)) {
            self.gathered_up_to(last);
        }
    }

    /// Waits until this replica has applied an index; no longer than it must.
    pub(crate) async fn reach(&self, wanted: LogIndex) {
        if *self.applied.borrow() >= wanted {
            return;
        }
        // The sender is in this cell.
        let _ = self.follow_applied().wait_for(|applied| *applied >= wanted).await;
    }

    /// Sees each index that is applied; nothing is gathered meanwhile.
    pub(crate) fn follow_applied(&self) -> watch::Receiver<LogIndex> {
        let updates = self.applied.subscribe();
        // What comes after this finds the subscription.
        self.send_to_applier(Work::Hurry { group: self.id });
        updates
    }

    pub(crate) fn gathered(&self) -> LogIndex {
        LogIndex(self.gathered.load(Ordering::Acquire))
    }

    pub(crate) fn gathered_up_to(&self, last: LogIndex) {
        self.gathered.fetch_max(last.get(), Ordering::AcqRel);
    }

    pub(crate) fn forget_gathered(&self) {
        self.gathered.store(0, Ordering::Release);
    }

    /// What the state machine sees of the state, as it is now.
    pub(crate) fn view(&self) -> SpaceView {
        self.generations.view()
    }

    pub(crate) fn last_command_time(&self) -> Timestamp {
        Timestamp(self.last_command_ms.load(Ordering::Relaxed))
    }

    /// Notes the date of the newest committed command. After an outage the state's own time lags behind it.
    pub(crate) fn note_command_time(&self, time: Timestamp) {
        self.last_command_ms.store(time.get(), Ordering::Relaxed);
    }

    /// Follows the time of a state that has applied entries.
    pub(crate) fn applied_time(&self, state: &GroupState) {
        let mut time = lock(&self.time);
        time.applied(state.time(), clock::monotonic_micros());
        if state.is_time_reversible() {
            time.allow_reversal();
        }
        self.last_command_ms.fetch_max(state.time().get(), Ordering::Relaxed);
        self.applied_term.store(state.applied_term().get(), Ordering::Release);
    }

    /// Puts a command into its envelope, with the time that it gets if this node leads.
    ///
    /// # Errors
    /// When it is too large; [`ProposeError::NotLeader`] when the time is not known, which is over
    /// as soon as a majority of the voters was heard of.
    pub(crate) fn seal(
        &self,
        shared: &Shared,
        session: Option<SessionTag>,
        command: &[u8],
    ) -> Result<Bytes, ProposeError> {
        let time = self.stamp(shared);
        let time = time.ok_or(ProposeError::NotLeader { group: self.id, leader: None })?;
        // Too large: the only reason that there is.
        seal_command(time, session, command)
            .inspect_err(|_| self.published.counters.proposals_too_large_total.increment())
    }

    fn stamp(&self, shared: &Shared) -> Option<ClusterTime> {
        // The last trusted time may still be in the log. Without it, wrong clocks would be believed.
        if !self.is_replayed.load(Ordering::Acquire) {
            if self.applied_term.load(Ordering::Acquire) < self.leadership.borrow().term.get() {
                return None;
            }
            self.is_replayed.store(true, Ordering::Release);
        }
        if self.has_no_time() {
            self.inherit_time(shared);
        }
        self.with_clocks(shared, ReplicatedTime::stamp)
    }

    /// The group's time now, if this node knows it.
    pub(crate) fn time(&self, shared: &Shared) -> Option<ClusterTime> {
        self.with_clocks(shared, |time, reading, now| time.peek(reading, now))
    }

    fn has_no_time(&self) -> bool {
        lock(&self.time).is_new()
    }

    /// A group that is formed while all clocks are wrong must not trust them more than the others do.
    fn inherit_time(&self, shared: &Shared) {
        let mut older = shared.groups.unretired().filter(|cell| !cell.has_no_time());
        if let Some(time) = older.find_map(|cell| cell.time(shared)) {
            lock(&self.time).begin(time, clock::monotonic_micros());
        }
    }

    fn with_clocks(
        &self,
        shared: &Shared,
        tell: impl FnOnce(&mut ReplicatedTime, &Reading, u64) -> Option<ClusterTime>,
    ) -> Option<ClusterTime> {
        let members = lock(&self.members);
        // Read under the lock: clocks that were read before a long wait for it would seem to have jumped.
        let mut clocks = lock(&shared.clocks);
        let now = clock::monotonic_micros();
        let reading = clocks.reading(self.node, &members.now.voters, clock::wall_micros(), now);
        drop(clocks);
        drop(members);
        let mut time = lock(&self.time);
        if shared.is_time_reversible.load(Ordering::Relaxed) {
            time.allow_reversal();
        }
        tell(&mut time, &reading, now)
    }

    /// Replaces what handles see of the members.
    pub(crate) fn set_membership(&self, membership: &Membership) {
        let mut members = lock(&self.members);
        members.now.clone_from(membership);
        let is_member = membership.contains(self.node);
        members.is_joined |= is_member;
        self.is_removed.store(members.is_joined && !is_member, Ordering::Release);
    }

    /// Replaces what handles see of the members' progress.
    pub(crate) fn set_progress(&self, progress: Option<BTreeMap<NodeId, MemberProgress>>) {
        lock(&self.members).progress = progress;
    }

    /// This node was a member, and is none any more.
    pub(crate) fn is_removed(&self) -> bool {
        self.is_removed.load(Ordering::Acquire)
    }

    /// The group is on this node no more.
    pub(crate) fn is_destroyed(&self) -> bool {
        self.is_destroyed.load(Ordering::SeqCst)
    }

    /// From now on nothing is served, and nothing more is written to the group's space.
    pub(crate) fn set_destroyed(&self) {
        self.is_destroyed.store(true, Ordering::SeqCst);
    }

    /// Who may know the leader, when this node is not told of it since it is no member: each of the
    /// members in turn.
    pub(crate) fn another_member(&self, attempt: usize) -> Option<NodeId> {
        let members = lock(&self.members);
        if members.now.contains(self.node) {
            return None;
        }
        let others = members.now.members();
        others.iter().nth(attempt % others.len().max(1)).copied()
    }

    /// A read that began at `since` was told that `index` is enough.
    pub(crate) fn confirm(&self, since: u64, index: LogIndex) {
        let mut confirmed = lock(&self.confirmed);
        if confirmed.is_none_or(|(before, _)| before < since) {
            *confirmed = Some((since, index));
        }
    }

    /// The last read that was confirmed.
    pub(crate) fn confirmed(&self) -> Option<(u64, LogIndex)> {
        *lock(&self.confirmed)
    }

    /// What is known of the group.
    pub(crate) fn status(&self) -> GroupStatus {
        let leadership = *self.leadership.borrow();
        let (membership, progress) = {
            let members = lock(&self.members);
            (members.now.clone(), members.progress.clone())
        };
        // In this order, each number is at most the next one.
        let applied = *self.applied.borrow();
        let commit = LogIndex(self.published.counters.commit_index.get()).max(applied);
        let last = self.published.last_index().max(commit);
        GroupStatus {
            group: self.id,
            node: self.node,
            role: role_from(self.role.load(Ordering::Acquire)),
            term: leadership.term,
            leader: leadership.leader,
            commit,
            applied,
            last,
            voters: membership.voters,
            outgoing: membership.outgoing,
            learners: membership.learners,
            joining: membership.joining,
            is_quiet: self.published.is_quiet(),
            is_state_lost: self.published.is_state_lost(),
            is_removed: self.is_removed(),
            progress,
        }
    }

    /// What was counted in the group.
    pub(crate) fn metrics(&self) -> GroupMetrics {
        let applied = *self.applied.borrow();
        let mut values = self.published.counters.values();
        values.applied_index = applied.get();
        values.commit_index = values.commit_index.max(applied.get());
        let progress = &lock(&self.members).progress;
        let in_flight = progress.iter().flat_map(BTreeMap::values).map(|it| it.in_flight_bytes);
        values.in_flight_bytes = in_flight.sum();
        values
    }

    /// Publishes who leads.
    pub(crate) fn set_leadership(&self, RoleChange { role, term, leader }: RoleChange) {
        let number = match role {
            onefold_raft::Role::Follower => 0,
            onefold_raft::Role::PreCandidate => 1,
            onefold_raft::Role::Candidate => 2,
            onefold_raft::Role::Leader => 3,
        };
        self.role.store(number, Ordering::Release);
        let is_self = role == onefold_raft::Role::Leader;
        let leadership = Leadership { leader, term, is_self };
        self.leadership.send_if_modified(|current| {
            let is_changed = *current != leadership;
            *current = leadership;
            is_changed
        });
    }
}

const fn role_from(number: u8) -> Role {
    match number {
        1 => Role::PreCandidate,
        2 => Role::Candidate,
        3 => Role::Leader,
        _ => Role::Follower,
    }
}

/// When the last command among these entries was proposed.
pub(crate) fn time_of_last_command<'a>(
    entries: impl DoubleEndedIterator<Item = &'a Entry>,
) -> Option<Timestamp> {
    entries.rev().find_map(|entry| match &entry.payload {
        Payload::Command(sealed) => time_of_command(sealed),
        Payload::Empty | Payload::Membership(_) => None,
    })
}
