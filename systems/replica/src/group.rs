//! The handle of one group.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_raft::MembershipChange;
use onefold_table::SpaceView;
use onefold_types::{
    ClusterTime, GroupId, Leadership, LogIndex, NodeId, SessionTag, Term, Timestamp,
};
use tokio::sync::{oneshot, watch};
use tokio::time::{Instant, timeout_at};

use crate::command::{AnswerSize, Command, Consistency};
use crate::host::ShutdownGuard;
use crate::shared::cell::GroupCell;
use crate::shared::inbox::Event;
use crate::shared::{Shared, Unanswered, full_nodes, lock};
use crate::{
    ChangeError, GroupStatus, Pause, ProposeError, ReadError, TransferError, change, clock,
    propose, read,
};

/// How long a transfer of leadership may take before it is asked for again.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(1);

/// A group on this node. Works the same on every node that hosts the group, leader or not. Cheap to
/// clone.
#[derive(Clone)]
pub struct Group {
    pub(crate) shared: Arc<Shared>,
    pub(crate) cell: Arc<GroupCell>,
    /// The host runs for as long as anybody may use it.
    _life: Arc<ShutdownGuard>,
}

impl Group {
    pub(crate) fn new(shared: Arc<Shared>, cell: Arc<GroupCell>, life: Arc<ShutdownGuard>) -> Self {
        Self { shared, cell, _life: life }
    }

    /// The group's number.
    pub fn id(&self) -> GroupId {
        self.cell.id
    }

    /// Has the node's log call the group by the name of its keyspace.
    pub fn set_keyspace_name(&self, name: &str) {
        *lock(&self.cell.keyspace_name) = Some(name.to_owned());
    }

    /// Replicates a command and answers what the state machine answered.
    ///
    /// Any node may propose: the command is forwarded to the leader, and waits for one up to the
    /// deadline. With a session tag, attempts whose outcome is not known are repeated within the
    /// deadline, and the command is executed once. Without one they end as
    /// [`ProposeError::Unknown`].
    ///
    /// # Errors
    /// See [`ProposeError`]; [`ProposeError::is_not_executed`] tells whether another attempt is
    /// harmless.
    pub async fn propose(
        &self,
        command: Bytes,
        session: Option<SessionTag>,
        deadline: Duration,
    ) -> Result<Bytes, ProposeError> {
        self.propose_sized(command, session, AnswerSize::Any, deadline).await
    }

    /// As [`propose`](Self::propose), when the size of the answer is known: a small one costs less.
    ///
    /// # Errors
    /// As [`propose`](Self::propose).
    pub async fn propose_sized(
        &self,
        command: Bytes,
        session: Option<SessionTag>,
        answer: AnswerSize,
        deadline: Duration,
    ) -> Result<Bytes, ProposeError> {
        let command = Command { bytes: command, session, answer };
        propose::via_leader(&self.shared, &self.cell, self.leadership(), command, deadline).await
    }

    /// Waits while the node's [deadline for writes](crate::Host::set_write_deadline) has passed. Whoever proposes has
    /// to call this, since only the state machine's driver knows which commands are users' writes.
    ///
    /// # Errors
    /// The reason in words, when it is not moved in time.
    pub async fn pass_write_deadline(&self, wait_max: Duration) -> Result<(), &'static str> {
        if self.shared.write_deadline.pass(wait_max).await {
            return Ok(());
        }
        Err("a standby may be further behind than its --lag-max; see `onefold standby status`")
    }

    /// The voters whose full data directories keep the group from growing; mostly none. Whoever proposes has to
    /// ask, since only the state machine's driver knows which commands take room.
    pub fn blocked_by_full(&self) -> Vec<NodeId> {
        self.blocked_by_full_among(|| self.status().voters.into_iter().collect())
    }

    /// As [`blocked_by_full`](Self::blocked_by_full), for any group. `voters` is called only while a node is full.
    pub fn blocked_by_full_among(&self, voters: impl FnOnce() -> Vec<NodeId>) -> Vec<NodeId> {
        let full = self.shared.full_nodes.read().clone();
        if full.is_empty() {
            return Vec::new();
        }
        let is_down = |node| self.shared.lives.borrow().get(&node).is_some_and(|life| life.is_down);
        full_nodes::blocking(&voters(), &full, is_down)
    }

    /// A view of the group's state that is as fresh as `consistency` says. It does not change
    /// later.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn read(
        &self,
        consistency: Consistency,
        deadline: Duration,
    ) -> Result<SpaceView, ReadError> {
        read::read(&self.shared, &self.cell, consistency, deadline).await
    }

    /// Has the group's commands wait, for so long at most. Nothing where this node does not lead.
    pub fn pause(&self, time_max: Duration) -> Option<Pause> {
        Pause::begin(&self.shared, &self.cell, time_max)
    }

    /// The state that this replica has applied, as it is now. Unlike [`read`](Self::read), it does
    /// not refuse after the host has stopped, or while the state is lost: then it is empty.
    pub fn view(&self) -> SpaceView {
        self.cell.view()
    }

    /// The last entry that this replica has applied: a [`view`](Self::view) taken afterwards shows
    /// at least that.
    pub fn applied(&self) -> LogIndex {
        *self.cell.applied.borrow()
    }

    /// Sees each advance of [`applied`](Self::applied).
    pub fn applied_updates(&self) -> watch::Receiver<LogIndex> {
        self.cell.follow_applied()
    }

    /// Has this replica apply what it has [gathered](crate::StateMachine::may_gather), and waits for that up to
    /// `deadline`: a local read is then as fresh as if it did not gather.
    pub async fn apply_gathered(&self, deadline: Duration) {
        let gathered = self.cell.gathered();
        if self.applied() < gathered {
            // What is there then is better than nothing.
            let _ = tokio::time::timeout(deadline, self.cell.reach(gathered)).await;
        }
    }

    /// The group's time now. `None` unless this replica hears the clocks of a majority, or its own is plausible.
    pub fn time(&self) -> Option<ClusterTime> {
        self.cell.time(&self.shared)
    }

    /// The same, or else this node's clock. Not for a decision that destroys something.
    pub fn time_or_own_clock(&self) -> ClusterTime {
        self.time().unwrap_or_else(|| Timestamp(clock::wall_micros() / 1000).into())
    }

    /// What this replica knows of its group.
    pub fn status(&self) -> GroupStatus {
        self.cell.status()
    }

    /// Has a replica that has left the group give up its data. It keeps what it has promised as a voter, and
    /// becomes whole again by a snapshot if the node is added again. `left_by` is the term and the commit index of a
    /// leader that did not list this node. False if it was added again after that, leads or installs a snapshot, or
    /// if the host has stopped.
    pub async fn retire(&self, left_by: (Term, LogIndex)) -> bool {
        let (reply, answer) = oneshot::channel();
        self.shared.inbox.report(Event::Retire { group: self.cell.id, left_by, reply });
        answer.await.unwrap_or(false)
    }

    /// Whether the replica is [retired](Self::retire).
    pub fn is_retired(&self) -> bool {
        self.cell.published.is_retired()
    }

    /// Sees each change of leadership.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.cell.leadership.subscribe()
    }

    /// Whether this replica leads, as far as it knows: another one may have taken over already.
    pub fn is_leader(&self) -> bool {
        self.cell.leadership.borrow().is_self
    }

    /// Whether its host has stopped with an error. Status and leadership then stay as they last were.
    pub fn has_host_failed(&self) -> bool {
        self.shared.failure.borrow().is_some()
    }

    /// The leader, if that is another node and this one is known to be slow. A read is then answered there sooner
    /// than this replica has written and applied what the read must see.
    pub fn faster_leader(&self) -> Option<NodeId> {
        let leadership = *self.cell.leadership.borrow();
        let leader = leadership.leader.filter(|_| !leadership.is_self)?;
        self.shared.peers.is_slow(self.cell.node).then_some(leader)
    }

    /// Hands leadership to another voter and waits until it leads (Raft dissertation, section
    /// 3.10). Call it on the leader.
    ///
    /// # Errors
    /// See [`TransferError`].
    pub async fn transfer_leadership(
        &self,
        to: NodeId,
        deadline: Duration,
    ) -> Result<(), TransferError> {
        let group = self.cell.id;
        let until = Instant::now() + deadline;
        let mut leadership = self.leadership();
        let mut is_under_way = false;
        loop {
            match self.ask_to_transfer(to, until, deadline).await {
                Ok(()) => is_under_way = true,
                // The election that it caused is not over.
                Err(TransferError::NotLeader { leader, .. })
                    if is_under_way && leader.is_none_or(|leader| leader == to) => {}
                Err(error) => return Err(error),
            }
            // The core gives up after an election timeout, for instance when the one message that
            // matters is lost.
            let again = (Instant::now() + TRANSFER_TIMEOUT).min(until);
            let has_taken_over = leadership.wait_for(|now| now.leader == Some(to));
            if let Ok(Ok(_)) = timeout_at(again, has_taken_over).await {
                return Ok(());
            }
            if Instant::now() >= until {
                return Err(TransferError::TimedOut { group, to, waited: deadline });
            }
        }
    }

    /// Changes who belongs to the group, and waits until that is committed.
    ///
    /// Any node may ask; the request goes to the leader, and is repeated within the deadline. What
    /// is already so is left as it is, so asking twice changes nothing. Nodes that
    /// [join](MembershipChange::join) are learners when this returns; the leader makes voters of
    /// them by itself once they have caught up.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub async fn change_membership(
        &self,
        change: MembershipChange,
        deadline: Duration,
    ) -> Result<(), ChangeError> {
        change::via_leader(&self.shared, &self.cell, change, deadline).await
    }

    async fn ask_to_transfer(
        &self,
        to: NodeId,
        until: Instant,
        deadline: Duration,
    ) -> Result<(), TransferError> {
        let group = self.cell.id;
        let (reply, answer) = oneshot::channel();
        self.shared.inbox.report(Event::Transfer { group, to, reply });
        match self.shared.answer(answer, until).await {
            Ok(answer) => answer,
            Err(Unanswered::Stopped { reason }) => Err(TransferError::Stopped { reason }),
            Err(Unanswered::Late) => Err(TransferError::TimedOut { group, to, waited: deadline }),
        }
    }
}
