//! What clients ask of a group, and who waits for which answer.

use alloc::borrow::ToOwned;
use alloc::collections::BTreeMap;
use alloc::string::ToString;
use alloc::vec::Vec;

use onefold_raft::{
    Entry, Input, MembershipChange, ReadState, Role, RoleChange, StepError, Stepped,
};
use onefold_types::{GroupId, LogIndex, NodeId, Term, share};

use super::group::ConsensusGroup;
use super::{Consensus, GroupChange, Outputs, Proposal, Waiter};
use crate::{ChangeError, Limits, ProposeError, ReadError, TransferError};

/// What the leader's core says to a change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ChangeStep {
    /// Everything is so, and committed.
    Done,
    /// This entry begins it.
    Begun(LogIndex),
    /// This change or another one is under way, or the leader is new.
    Busy,
}

impl<O: Outputs> Consensus<O> {
    pub(super) fn step_proposals(&mut self, out: &mut O, proposals: Vec<Proposal<O::Proposer>>) {
        if proposals.is_empty() {
            return;
        }
        let Limits { unsynced_bytes_max, backlog_bytes_max, .. } = self.config.limits;
        let unsynced_bytes = self.counters.unsynced_bytes.get() as usize;
        let mut by_group: BTreeMap<GroupId, Vec<_>> = BTreeMap::new();
        for proposal in proposals {
            by_group.entry(proposal.group).or_default().push(proposal);
        }
        for (group, proposals) in by_group {
            if !self.groups.contains_key(&group) {
                refuse(out, proposals, &ProposeError::NotHosted { group });
                continue;
            }
            let has_room = !self.is_retaining_too_much();
            let driven = self.at(out, group);
            let own_bytes = driven.published.unsynced.get() as usize;
            if !share::allows(own_bytes, 0, unsynced_bytes, unsynced_bytes_max) {
                // The end of what the disk is doing begins the next round.
                out.put_back(proposals);
                continue;
            }
            if !has_room || driven.backlog_bytes() > backlog_bytes_max {
                driven.published.counters.proposals_refused_total.add(proposals.len());
                refuse(out, proposals, &ProposeError::Overloaded { group });
                continue;
            }
            driven.propose(out, proposals);
        }
    }

    pub(super) fn step_reads(&mut self, out: &mut O, reads: Vec<(GroupId, O::Reader)>) {
        let mut by_group: BTreeMap<GroupId, Vec<_>> = BTreeMap::new();
        for (group, reply) in reads {
            by_group.entry(group).or_default().push(reply);
        }
        for (group, replies) in by_group {
            if self.groups.contains_key(&group) {
                self.at(out, group).read(out, replies);
            } else {
                answer(out, replies, &Err(ReadError::NotHosted { group }));
            }
        }
    }

    /// Takes the next step towards other members.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub fn change_membership(
        &mut self,
        out: &mut O,
        group: GroupId,
        change: MembershipChange,
    ) -> Result<ChangeStep, ChangeError> {
        if !self.groups.contains_key(&group) {
            return Err(ChangeError::NotHosted { group });
        }
        match self.at(out, group).try_step(out, Input::ChangeMembership(change)) {
            Ok(Stepped::Done) => Ok(ChangeStep::Done),
            Ok(Stepped::Proposed { indexes, .. }) => Ok(ChangeStep::Begun(*indexes.start())),
            Err(StepError::NotLeader { leader }) => Err(ChangeError::NotLeader { group, leader }),
            Err(StepError::Transferring { to }) => {
                Err(ChangeError::NotLeader { group, leader: Some(to) })
            }
            Err(StepError::ChangeInProgress | StepError::Overloaded) => Ok(ChangeStep::Busy),
            Err(error) => Err(ChangeError::Refused { group, reason: error.to_string() }),
        }
    }

    /// Begins to hand over leadership.
    ///
    /// # Errors
    /// See [`TransferError`].
    pub fn transfer(
        &mut self,
        out: &mut O,
        group: GroupId,
        to: NodeId,
    ) -> Result<(), TransferError> {
        if !self.groups.contains_key(&group) {
            return Err(TransferError::NotLeader { group, leader: None });
        }
        match self.at(out, group).try_step(out, Input::TransferLeadership(to)) {
            Ok(_) => Ok(()),
            Err(StepError::NotLeader { leader }) => Err(TransferError::NotLeader { group, leader }),
            Err(error) => Err(TransferError::Refused { group, to, reason: error.to_string() }),
        }
    }
}

impl<O: Outputs> ConsensusGroup<O> {
    /// Appends the commands of one round.
    pub(super) fn propose(&mut self, out: &mut O, mut proposals: Vec<Proposal<O::Proposer>>) {
        // Who gave up already need not wait, and its command need not be executed.
        proposals.retain(|proposal| !O::has_given_up(&proposal.reply));
        if proposals.is_empty() {
            return;
        }
        let count = proposals.len();
        let commands = proposals.iter().map(|proposal| proposal.command.clone()).collect();
        match self.try_step(out, Input::Propose(commands)) {
            Ok(Stepped::Proposed { term, indexes }) => {
                self.published.counters.proposals_accepted_total.add(count);
                let mut index = *indexes.start();
                for proposal in proposals {
                    self.waiters.insert((index, term), proposal.reply);
                    index = index.next();
                }
            }
            Ok(Stepped::Done) => unreachable!("proposals are answered with their indexes"),
            Err(error) => {
                self.published.counters.proposals_refused_total.add(count);
                refuse(out, proposals, &self.propose_error(&error));
            }
        }
    }

    fn propose_error(&self, error: &StepError) -> ProposeError {
        let group = self.id;
        match error {
            StepError::NotLeader { leader } => ProposeError::NotLeader { group, leader: *leader },
            StepError::Transferring { to } => ProposeError::NotLeader { group, leader: Some(*to) },
            _ => ProposeError::Overloaded { group },
        }
    }

    /// Who waits for these committed entries. Who waits for another entry at one of their indexes
    /// learns that its command never comes: the log holds one entry at an index (Raft paper,
    /// section 5.3).
    pub(super) fn take_waiters(
        &mut self,
        out: &mut O,
        committed: &[Entry],
    ) -> Vec<Waiter<O::Proposer>> {
        if self.waiters.is_empty() {
            return Vec::new();
        }
        let mut waiters = Vec::new();
        for entry in committed {
            while let Some(first) = self.waiters.first_entry() {
                let (index, term) = *first.key();
                if index > entry.index {
                    break;
                }
                let reply = first.remove();
                if (index, term) == (entry.index, entry.term) {
                    waiters.push(Waiter { index, reply });
                } else {
                    let (group, leader) = (self.id, self.raft.leader());
                    out.refuse(reply, ProposeError::NotLeader { group, leader });
                }
            }
        }
        waiters
    }

    /// A node that was removed while it led hears of the group no more: what became of commands that
    /// were not committed by then, others know.
    pub(super) fn give_up_waiters_if_removed(&mut self, out: &mut O) {
        if self.waiters.is_empty() || self.is_leading || self.raft.membership().contains(self.node)
        {
            return;
        }
        let uncommitted = (self.raft.commit_index().next(), Term::ZERO);
        let lost = self.waiters.split_off(&uncommitted);
        self.give_up(out, lost, "this node was removed from the group before it was committed");
    }

    pub(super) fn give_up_all_waiters(&mut self, out: &mut O, reason: &str) {
        let waiters = core::mem::take(&mut self.waiters);
        self.give_up(out, waiters, reason);
    }

    /// The group is on this node no more: whoever waits for it learns that.
    pub(super) fn end(&mut self, out: &mut O) {
        let group = self.id;
        self.give_up_all_waiters(out, "the group was destroyed on this node");
        for replies in core::mem::take(&mut self.reads).into_values() {
            answer(out, replies, &Err(ReadError::NotHosted { group }));
        }
        self.is_leading = false;
        out.publish(&self.handle, GroupChange::Progress(None));
        let nobody = RoleChange { role: Role::Follower, term: self.raft.term(), leader: None };
        out.publish(&self.handle, GroupChange::Leadership(nobody));
    }

    pub(super) fn give_up(
        &self,
        out: &mut O,
        waiters: BTreeMap<(LogIndex, Term), O::Proposer>,
        reason: &str,
    ) {
        let group = self.id;
        self.published.counters.proposals_unknown_total.add(waiters.len());
        for reply in waiters.into_values() {
            out.refuse(reply, ProposeError::Unknown { group, reason: reason.to_owned() });
        }
    }

    pub(super) fn forget_waiters_that_gave_up(&mut self) {
        self.waiters.retain(|_, reply| !O::has_given_up(reply));
    }

    /// Asks once what is committed, for all the reads of a round.
    pub(super) fn read(&mut self, out: &mut O, replies: Vec<O::Reader>) {
        self.last_read.0 += 1;
        self.published.counters.reads_total.add(replies.len());
        match self.try_step(out, Input::ReadIndex(self.last_read)) {
            Ok(_) => {
                self.reads.insert(self.last_read, replies);
            }
            Err(error) => {
                let group = self.id;
                let error = match error {
                    StepError::NotLeader { leader } => ReadError::NotLeader { group, leader },
                    _ => ReadError::Overloaded { group },
                };
                answer(out, replies, &Err(error));
            }
        }
    }

    pub(super) fn answer_reads(&mut self, out: &mut O, states: Vec<ReadState>) {
        for state in states {
            let (id, outcome) = match state {
                ReadState::Ready { id, index } => (id, Ok(index)),
                ReadState::Failed { id } => {
                    let (group, leader) = (self.id, self.raft.leader());
                    (id, Err(ReadError::NotLeader { group, leader }))
                }
            };
            let replies = self.reads.remove(&id).unwrap_or_default();
            answer(out, replies, &outcome);
        }
    }
}

/// Answers all of them with the same error.
fn refuse<O: Outputs>(out: &mut O, proposals: Vec<Proposal<O::Proposer>>, error: &ProposeError) {
    for proposal in proposals {
        out.refuse(proposal.reply, error.clone());
    }
}

fn answer<O: Outputs>(out: &mut O, replies: Vec<O::Reader>, outcome: &Result<LogIndex, ReadError>) {
    for reply in replies {
        out.answer_read(reply, outcome.clone());
    }
}
