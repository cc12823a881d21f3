//! The input queues of the consensus thread.
//!
//! One lock and one condition variable over bounded queues of different kinds: what others ask for
//! is refused when a queue is full; what the host's own threads report is never dropped and never
//! waits, since the consensus thread may be waiting for them. Those reports are bounded by the work
//! that they answer. Groups share the room, see [`share`]: a busy one leaves some for others.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_raft::{MembershipChange, NotRevived, Position, Revive};
use onefold_replica_core::consensus::{self, Arrived, ChangeStep, GroupSetup, Report};
use onefold_replica_core::metrics::NodeCounters;
use onefold_types::{GroupId, LogIndex, NodeId, Term, share};
use tokio::sync::oneshot;

use super::cell::GroupCell;
use crate::liveness::Beat;
use crate::state::{Checkpoint, GroupState};
use crate::{ChangeError, Limits, ProposeError, ReadError, TransferError};

/// Most nodes whose beats wait.
const BEATS_MAX: usize = 1024;

/// Most checkpoints that wait.
const CHECKPOINTS_WAITING_MAX: usize = 64 << 10;

pub(crate) type Proposer = oneshot::Sender<Result<Bytes, ProposeError>>;
pub(crate) type Reader = oneshot::Sender<Result<LogIndex, ReadError>>;
pub(crate) type Proposal = consensus::Proposal<Proposer>;

/// A group between recovery and the consensus thread.
pub(crate) struct Restored {
    pub(crate) seat: GroupSetup<Arc<GroupCell>>,
    pub(crate) state: GroupState,
}

/// Something that the host's own threads and tasks report.
pub(crate) enum Event {
    /// All nodes can compare the histories of their replicas.
    RequireComparisons,
    /// Something that consensus asked for is done.
    Report(Report),
    /// A group that is durable on this node shall be taken part in.
    GroupCreated { restored: Box<Restored>, taken: oneshot::Sender<()> },
    /// A group that is destroyed in the table shall be taken part in no more.
    GroupDestroyed { group: GroupId, gone: oneshot::Sender<()> },
    /// A replica that has left its group shall give up its state.
    Retire { group: GroupId, left_by: (Term, LogIndex), reply: oneshot::Sender<bool> },
    /// Somebody compares the survivors of a group.
    Position { group: GroupId, reply: oneshot::Sender<Option<Position>> },
    /// A group shall go on from this replica without its majority.
    Revive { group: GroupId, order: Box<Revive>, reply: oneshot::Sender<Result<(), NotRevived>> },
    /// Somebody asked for other members.
    ChangeMembership {
        group: GroupId,
        change: MembershipChange,
        reply: oneshot::Sender<Result<ChangeStep, ChangeError>>,
    },
    /// A [`LivenessWatch`](crate::LivenessWatch) names other nodes.
    Watch { before: BTreeSet<NodeId>, now: BTreeSet<NodeId> },
    /// The round trip to each node in another zone.
    Distances(BTreeMap<NodeId, Duration>),
    /// Somebody asked to hand over leadership.
    Transfer { group: GroupId, to: NodeId, reply: oneshot::Sender<Result<(), TransferError>> },
}

impl From<Report> for Event {
    fn from(report: Report) -> Self {
        Self::Report(report)
    }
}

/// Everything that waited at one moment.
#[derive(Default)]
pub(crate) struct Round {
    pub(crate) events: Vec<Event>,
    pub(crate) arrived: Arrived<Proposer, Reader>,
    /// The host stops; there will be no further round.
    pub(crate) is_closed: bool,
}

#[derive(Default)]
struct Waiting {
    round: Round,
    /// Proposals that were taken already and came back; they are no reason for a round.
    put_back: Vec<Proposal>,
    /// Whether an event was reported that wakes the thread.
    has_reports: bool,
    frame_bytes: usize,
    proposal_bytes: usize,
    checkpoints: usize,
    /// What waits of each group.
    by_group: BTreeMap<GroupId, Held>,
    /// Whether the consensus thread waits, and nobody has woken it yet.
    is_sleeping: bool,
    /// Whether another thread does a round in its place.
    is_round_claimed: bool,
    /// Until when it sleeps.
    due: Option<Instant>,
    /// Why the inbox was closed.
    closed: Option<String>,
}

/// What waits of one group.
#[derive(Clone, Copy, Default)]
struct Held {
    proposals: usize,
    proposal_bytes: usize,
    reads: usize,
}

impl Waiting {
    fn is_empty(&self) -> bool {
        !self.has_reports
            && self.round.arrived.frames.is_empty()
            && self.round.arrived.proposals.is_empty()
            && self.round.arrived.reads.is_empty()
            && self.closed.is_none()
    }

    /// Makes room for a proposal.
    fn admit(&mut self, limits: &Limits, proposal: &Proposal) -> Result<(), ProposeError> {
        if let Some(reason) = &self.closed {
            return Err(ProposeError::Stopped { reason: reason.clone() });
        }
        let (group, bytes) = (proposal.group, proposal.command.len());
        let count = self.round.arrived.proposals.len() + self.put_back.len();
        let count_max = limits.proposals_waiting_max;
        let (total_bytes, bytes_max) = (self.proposal_bytes, limits.proposals_waiting_bytes_max);
        let held = self.by_group.entry(group).or_default();
        let has_room = share::allows(held.proposals, 1, count, count_max)
            && share::allows(held.proposal_bytes, bytes, total_bytes, bytes_max);
        if !has_room {
            return Err(ProposeError::Overloaded { group });
        }
        held.proposals += 1;
        held.proposal_bytes += bytes;
        self.proposal_bytes += bytes;
        Ok(())
    }

    /// Makes room for proposals, and answers those for which there is none.
    fn admit_all(&mut self, limits: &Limits, proposals: Vec<Proposal>) -> Vec<Proposal> {
        let mut admitted = Vec::with_capacity(proposals.len());
        for proposal in proposals {
            match self.admit(limits, &proposal) {
                Ok(()) => admitted.push(proposal),
                // Who asked may have given up.
                Err(error) => drop(proposal.reply.send(Err(error))),
            }
        }
        admitted
    }
}

/// The queue before the consensus thread.
pub(crate) struct Inbox {
    waiting: Mutex<Waiting>,
    arrived: Condvar,
    limits: Limits,
}

impl Inbox {
    pub(crate) fn new(limits: Limits) -> Self {
        Self { waiting: Mutex::default(), arrived: Condvar::new(), limits }
    }

    /// Reports something. After the inbox was closed nobody listens any more.
    pub(crate) fn report(&self, event: impl Into<Event>) {
        let mut waiting = self.lock();
        if waiting.closed.is_none() {
            waiting.round.events.push(event.into());
            waiting.has_reports = true;
            self.wake(waiting);
        }
    }

    /// As [`Self::report`] for what can wait until the next round, a tick away at most, and so wakes nobody.
    pub(crate) fn report_lazily(&self, report: Report) {
        let mut waiting = self.lock();
        if waiting.closed.is_none() {
            waiting.round.events.push(report.into());
        }
    }

    /// Hands over a frame of another node; false when it was dropped for lack of room.
    pub(crate) fn deliver(&self, from: NodeId, frame: Bytes) -> bool {
        let mut waiting = self.lock();
        let has_room = waiting.round.arrived.frames.len() < self.limits.messages_waiting_max
            && waiting.frame_bytes + frame.len() <= self.limits.messages_waiting_bytes_max;
        if waiting.closed.is_some() || !has_room {
            return false;
        }
        waiting.frame_bytes += frame.len();
        waiting.round.arrived.frames.push((from, frame));
        self.wake(waiting);
        true
    }

    /// Hands over a beat. It wakes nobody: the consensus thread looks at least at each beat of its
    /// own, and nothing is lost when only the last one counts.
    pub(crate) fn deliver_beat(&self, from: NodeId, beat: Beat) {
        let mut waiting = self.lock();
        let beats = &mut waiting.round.arrived.beats;
        if beats.len() < BEATS_MAX || beats.contains_key(&from) {
            beats.insert(from, beat);
        }
    }

    /// Hands over the checkpoints of another node, if there is room. As with beats, nobody is woken.
    pub(crate) fn deliver_checkpoints(&self, from: NodeId, made: Vec<(GroupId, Checkpoint)>) {
        let mut waiting = self.lock();
        if waiting.checkpoints + made.len() <= CHECKPOINTS_WAITING_MAX {
            waiting.checkpoints += made.len();
            waiting.round.arrived.checkpoints.push((from, made));
        }
    }

    /// How much waits.
    pub(crate) fn count(&self, counters: &NodeCounters) {
        let waiting = self.lock();
        counters
            .proposals_waiting
            .set(waiting.round.arrived.proposals.len() + waiting.put_back.len());
        counters.proposals_waiting_bytes.set(waiting.proposal_bytes);
        counters.reads_waiting.set(waiting.round.arrived.reads.len());
        counters.frames_waiting.set(waiting.round.arrived.frames.len());
        counters.frames_waiting_bytes.set(waiting.frame_bytes);
    }

    /// Queues a proposal.
    ///
    /// # Errors
    /// When there is no room, or the host stopped. The proposal is not executed then.
    pub(crate) fn propose(&self, proposal: Proposal) -> Result<(), ProposeError> {
        let mut waiting = self.lock();
        waiting.admit(&self.limits, &proposal)?;
        waiting.round.arrived.proposals.push(proposal);
        self.wake(waiting);
        Ok(())
    }

    /// Queues proposals that came together; those for which there is no room are answered so.
    pub(crate) fn propose_all(&self, proposals: Vec<Proposal>) {
        let mut waiting = self.lock();
        let mut admitted = waiting.admit_all(&self.limits, proposals);
        waiting.round.arrived.proposals.append(&mut admitted);
        self.wake(waiting);
    }

    /// Queues proposals again that came with the last round, before all others: they come with the next
    /// one that something else begins.
    pub(crate) fn put_back(&self, proposals: Vec<Proposal>) {
        let mut waiting = self.lock();
        let mut admitted = waiting.admit_all(&self.limits, proposals);
        waiting.put_back.append(&mut admitted);
    }

    /// Queues a read.
    ///
    /// # Errors
    /// When there is no room, or the host stopped.
    pub(crate) fn read(&self, group: GroupId, reader: Reader) -> Result<(), ReadError> {
        let mut guard = self.lock();
        let waiting = &mut *guard;
        if let Some(reason) = &waiting.closed {
            return Err(ReadError::Stopped { reason: reason.clone() });
        }
        let count = waiting.round.arrived.reads.len();
        let held = waiting.by_group.entry(group).or_default();
        if !share::allows(held.reads, 1, count, self.limits.reads_waiting_max) {
            return Err(ReadError::Overloaded { group });
        }
        held.reads += 1;
        waiting.round.arrived.reads.push((group, reader));
        self.wake(guard);
        Ok(())
    }

    /// Takes nothing any more; the consensus thread ends after what waits now.
    pub(crate) fn close(&self, reason: &str) {
        let mut waiting = self.lock();
        waiting.closed.get_or_insert_with(|| reason.to_owned());
        self.wake(waiting);
    }

    /// Why the inbox was closed, if it was.
    pub(crate) fn closed(&self) -> Option<String> {
        self.lock().closed.clone()
    }

    /// Waits until something waits, or the next round is due.
    pub(crate) fn sleep(&self) {
        let mut waiting = self.lock();
        while waiting.is_round_claimed || waiting.is_empty() {
            let now = Instant::now();
            let Some(due) = waiting.due.filter(|due| *due > now) else { break };
            waiting.is_sleeping = true;
            let woken = self.arrived.wait_timeout(waiting, due - now);
            (waiting, _) = woken.unwrap_or_else(PoisonError::into_inner);
            waiting.is_sleeping = false;
        }
    }

    /// True if the consensus thread sleeps and nothing waits. Nothing wakes it then until the caller
    /// [ends a round](Self::end_round).
    pub(crate) fn claim_round(&self) -> bool {
        let mut waiting = self.lock();
        waiting.is_round_claimed = waiting.is_sleeping && waiting.is_empty();
        waiting.is_round_claimed
    }

    /// A round is over, and says when the next one is due at the latest.
    pub(crate) fn end_round(&self, due: Instant) {
        let mut waiting = self.lock();
        waiting.is_round_claimed = false;
        let is_sooner = waiting.due.replace(due).is_none_or(|before| due < before);
        if is_sooner || !waiting.is_empty() {
            self.wake(waiting);
        }
    }

    /// Takes everything that waits.
    pub(crate) fn take(&self) -> Round {
        let mut waiting = self.lock();
        waiting.has_reports = false;
        waiting.frame_bytes = 0;
        waiting.proposal_bytes = 0;
        waiting.checkpoints = 0;
        waiting.by_group.clear();
        let is_closed = waiting.closed.is_some();
        let mut proposals = std::mem::take(&mut waiting.put_back);
        proposals.append(&mut waiting.round.arrived.proposals);
        waiting.round.arrived.proposals = proposals;
        Round { is_closed, ..std::mem::take(&mut waiting.round) }
    }

    /// Waking is a system call, and one who is woken under the lock sleeps again at once.
    fn wake(&self, mut waiting: MutexGuard<'_, Waiting>) {
        if !waiting.is_round_claimed && std::mem::take(&mut waiting.is_sleeping) {
            drop(waiting);
            self.arrived.notify_one();
        }
    }

    fn lock(&self) -> MutexGuard<'_, Waiting> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn inbox() -> Inbox {
        Inbox::new(Limits {
            proposals_waiting_max: 4,
            proposals_waiting_bytes_max: 20,
            messages_waiting_max: 1,
            reads_waiting_max: 4,
            ..Limits::default()
        })
    }

    #[test]
    fn what_was_put_back_or_mentioned_begins_no_round() {
        let inbox = inbox();
        inbox.propose(proposal(7)).expect("there is room");
        inbox.put_back(inbox.take().arrived.proposals);
        inbox.report_lazily(Report::Persisted(Vec::new()));
        assert!(inbox.lock().is_empty());
        inbox.propose(proposal(3)).expect("there is room");
        assert!(inbox.propose(proposal(5)).is_err(), "what was put back counts");
        let round = inbox.take();
        assert!(round.arrived.proposals.iter().map(|proposal| proposal.command.len()).eq([7, 3]));
        assert_eq!(round.events.len(), 1);
    }

    #[test]
    fn a_stand_in_wakes_the_sleeper_for_what_it_leaves_and_for_an_earlier_round() {
        let far = Instant::now() + std::time::Duration::from_hours(1);
        for leaves_something in [true, false] {
            let inbox = inbox();
            assert!(!inbox.claim_round(), "nobody sleeps");
            inbox.end_round(far);
            std::thread::scope(|scope| {
                scope.spawn(|| inbox.sleep());
                while !inbox.claim_round() {
                    std::thread::yield_now();
                }
                inbox.propose(proposal(1)).expect("there is room");
                assert!(inbox.lock().is_sleeping, "it is the stand-in's");
                if !leaves_something {
                    inbox.take();
                }
                inbox.end_round(if leaves_something { far } else { Instant::now() });
            });
        }
    }

    fn proposal(bytes: usize) -> Proposal {
        proposal_of(GroupId::KV, bytes)
    }

    fn proposal_of(group: GroupId, bytes: usize) -> Proposal {
        let (reply, _) = oneshot::channel();
        Proposal { group, command: vec![0; bytes].into(), reply }
    }

    #[test]
    fn proposals_are_bounded_in_number_and_bytes_until_they_are_taken() {
        let inbox = inbox();
        inbox.propose(proposal(6)).expect("there is room");
        let overloaded = Err(ProposeError::Overloaded { group: GroupId::KV });
        assert_eq!(inbox.propose(proposal(9)), overloaded);
        inbox.propose(proposal(4)).expect("there is room");
        assert_eq!(inbox.propose(proposal(0)), overloaded);
        assert_eq!(inbox.take().arrived.proposals.len(), 2);
        inbox.propose(proposal(20)).expect("there is room again");
    }

    #[test]
    fn a_busy_group_leaves_room_for_a_quiet_one() {
        let inbox = inbox();
        let (busy, quiet) = (GroupId(16), GroupId(17));
        while inbox.propose(proposal_of(busy, 5)).is_ok() {}
        inbox.propose(proposal_of(quiet, 5)).expect("the busy one may not take all the room");
        let read = |group| inbox.read(group, oneshot::channel().0);
        while read(busy).is_ok() {}
        read(quiet).expect("the busy one may not take all the room");
    }

    #[test]
    fn frames_beyond_the_bound_are_dropped_and_reports_never() {
        let inbox = inbox();
        assert!(inbox.deliver(NodeId(2), Bytes::new()));
        assert!(!inbox.deliver(NodeId(2), Bytes::new()));
        for index in 0..100 {
            let last = Checkpoint { index: LogIndex(index), ..Checkpoint::default() };
            let checkpoints = Vec::new();
            inbox.report(Report::Applied { group: GroupId::KV, bytes: 0, last, checkpoints });
        }
        let round = inbox.take();
        assert_eq!((round.arrived.frames.len(), round.events.len()), (1, 100));
    }

    #[test]
    fn the_last_beat_of_each_node_waits_for_the_next_round() {
        let inbox = inbox();
        for count in 1..=3 {
            inbox.deliver_beat(NodeId(2), Beat::new(7, count));
        }
        let round = inbox.take();
        assert_eq!(round.arrived.beats, BTreeMap::from([(NodeId(2), Beat::new(7, 3))]));
        assert!(inbox.take().arrived.beats.is_empty());
    }

    #[test]
    fn a_closed_inbox_says_why_and_keeps_what_waited() {
        let inbox = inbox();
        inbox.propose(proposal(1)).expect("there is room");
        inbox.close("the disk broke");
        inbox.close("another reason");
        let stopped = ProposeError::Stopped { reason: "the disk broke".to_owned() };
        assert_eq!(inbox.propose(proposal(1)), Err(stopped));
        let round = inbox.take();
        assert!(round.is_closed);
        assert_eq!(round.arrived.proposals.len(), 1);
    }
}
