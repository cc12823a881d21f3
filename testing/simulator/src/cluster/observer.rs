//! Looks at every step of every Raft core: checks it, counts what is rare, and lays ambushes.

use onefold_raft::{
    Body, Entry, Input, Message, Output, Payload, Raft, ReadState, Role, StepError, Stepped,
};
use onefold_types::{NodeId, Term};

use super::{coverage::Branch, move_coverage, world::World};
use crate::violation::{Checked, Violation};

/// What changes of a core are counted by.
#[derive(Clone, Copy, PartialEq, Eq)]
struct RaftSummary {
    role: Role,
    term: Term,
    is_quiet: bool,
    leads_jointly: bool,
}

impl RaftSummary {
    fn of(core: &Raft) -> Self {
        let leads_jointly = core.role() == Role::Leader && core.membership().is_joint();
        Self { role: core.role(), term: core.term(), is_quiet: core.is_quiet(), leads_jointly }
    }
}

impl World {
    /// Steps a core of the node whose round it is.
    pub(super) fn observe_step(
        &mut self,
        group: usize,
        core: &mut Raft,
        input: Input,
    ) -> Result<Stepped, StepError> {
        match &input {
            Input::Now(_) => return core.step(input),
            Input::Message { from, message: Message { body: Body::RequestPreVote { .. }, .. } }
                if !core.membership().contains(*from) =>
            {
                self.coverage.hit(Branch::StrangerCampaigned)
            }
            _ => {}
        }
        let was_quiet = core.is_quiet();
        let is_down = matches!(input, Input::NodeDown(_));
        let is_command = matches!(input, Input::Propose(_));
        let is_applied = matches!(input, Input::Applied(_));
        let stepped = self.observe(group, core, |core| core.step(input));
        self.trace.add(&(
            self.stepping,
            core.role(),
            core.term(),
            core.commit_index(),
            core.last_index(),
        ));
        self.check(|world, id| {
            let durable = world.nodes.iter().map(|node| node.durable(group));
            world.checkers[group].stepped(id, core, durable)?;
            if is_applied {
                world.checkers[group].uses(id, core)?;
            }
            stepped.as_ref().err().map_or(Ok(()), |error| world.judge(id, group, error))
        });
        match &stepped {
            Ok(Stepped::Proposed { term, indexes }) if is_command => {
                self.proposed = Some((*indexes.end(), *term));
                if was_quiet {
                    self.coverage.hit(Branch::WokeByClient);
                }
            }
            Ok(Stepped::Proposed { .. }) => self.coverage.hit(Branch::ChangeBegun),
            _ if is_down && was_quiet && !core.is_quiet() => self.coverage.hit(Branch::WokeByDown),
            _ => {}
        }
        stepped
    }

    /// Lets a core do something, and sees what became of it.
    pub(super) fn observe<T>(
        &mut self,
        group: usize,
        core: &mut Raft,
        act: impl FnOnce(&mut Raft) -> T,
    ) -> T {
        let before = RaftSummary::of(core);
        let done = act(core);
        core.check_invariants();
        if RaftSummary::of(core) != before {
            self.changed(self.stepping, group, core, before);
        }
        done
    }

    fn changed(&mut self, id: NodeId, group: usize, core: &Raft, before: RaftSummary) {
        let after = RaftSummary::of(core);
        if !before.is_quiet && after.is_quiet {
            self.coverage.hit(match after.role {
                Role::Leader => Branch::FellQuiet,
                _ => Branch::FollowerQuiet,
            });
        }
        match (before.role, after.role) {
            (Role::Leader, Role::Follower) => {
                if before.term == after.term {
                    self.coverage.hit(Branch::SteppedDown);
                }
                if !core.membership().is_voter(id) {
                    self.coverage.hit(Branch::RemovedLeader);
                }
            }
            (Role::Candidate, Role::Leader) => {
                self.coverage.hit(Branch::Elected);
                // Another one: this node's core is lent out.
                if self.leader(group).is_some() {
                    self.coverage.hit(Branch::TwoLeaders);
                }
                if after.leads_jointly {
                    self.coverage.hit(Branch::JointInherited);
                }
                if core.is_state_lost() {
                    self.coverage.hit(Branch::LedWithoutState);
                }
                self.plan_ambush(id);
            }
            (Role::Candidate, Role::PreCandidate) => self.coverage.hit(Branch::SplitVote),
            _ => {}
        }
        if after.leads_jointly && !before.leads_jointly {
            self.ambush_change(id, group, core.membership());
        }
    }

    /// Which refusals are part of life, and which are violations.
    fn judge(&mut self, id: NodeId, group: usize, error: &StepError) -> Checked {
        match error {
            StepError::NotLeader { .. } | StepError::NotAVoter { .. } | StepError::NoVotersLeft => {
            }
            StepError::Overloaded => self.coverage.hit(Branch::Overloaded),
            StepError::Transferring { .. } => self.coverage.hit(Branch::Transferring),
            StepError::ChangeInProgress => self.coverage.hit(Branch::ChangeRefused),
            error => {
                let detail = format!("g{group} n{id}: {error}");
                return Err(Violation { invariant: "inputs are well-formed", detail });
            }
        }
        Ok(())
    }

    /// What a core asks for.
    pub(super) fn check_output(
        &mut self,
        id: NodeId,
        group: usize,
        core: &Raft,
        output: &Output,
    ) -> Checked {
        let is_vote = |(_, it): &(_, Message)| matches!(it.body, Body::VoteResponse { .. });
        if self.node(id).is_retired(group) && output.messages.iter().any(is_vote) {
            self.controller.coverage.hit(move_coverage::Branch::RetiredAskedForVote);
        }
        let durable = self.nodes[id.0 as usize - 1].durable(group);
        let (checker, coverage) = (&mut self.checkers[group], &mut self.coverage);
        for (to, message) in &output.messages {
            checker.sending(core, &durable, *to, message)?;
            if let Some(branch) = branch_of(core, message) {
                coverage.hit(branch);
            }
        }
        if let Some(persist) = &output.persist {
            checker.persisting(id, core, persist)?;
            if let Some(from) = persist.truncate_from {
                coverage.hit(Branch::LogTruncated);
                let is_lost = |entry: &&Entry| entry.index >= from.max(core.first_index());
                for entry in durable.stored.entries.iter().filter(is_lost) {
                    match entry.payload {
                        Payload::Membership(_) => coverage.hit(Branch::MembershipReverted),
                        Payload::Command(_) => coverage.hit(Branch::ProposalLost),
                        Payload::Empty => {}
                    }
                }
            }
        }
        for entry in &output.committed {
            checker.handed_out(id, entry)?;
            if let (Payload::Membership(new), Role::Leader) = (&entry.payload, core.role()) {
                coverage.hit(if new.is_joint() { Branch::JointEntered } else { Branch::JointLeft });
                if new.is_joint() && new.voters.is_superset(&new.outgoing) {
                    coverage.hit(Branch::VotersAdded);
                }
            }
        }
        for state in &output.read_states {
            coverage.hit(match state {
                ReadState::Ready { .. } => Branch::ReadConfirmed,
                ReadState::Failed { .. } => Branch::ReadFailed,
            });
        }
        Ok(())
    }
}

fn branch_of(core: &Raft, message: &Message) -> Option<Branch> {
    Some(match message.body {
        Body::PreVoteResponse { granted: false } => Branch::PreVoteRejected,
        Body::VoteResponse { granted: false } => Branch::VoteRejected,
        Body::TermOver => Branch::TermOver,
        Body::TimeoutNow => Branch::TimeoutNow,
        Body::Awake => Branch::Awake,
        Body::SnapshotWanted { .. } => Branch::SnapshotWanted,
        Body::AppendRejected { prev_index, hint_index, .. }
            if hint_index.next() < prev_index.min(core.last_index()) =>
        {
            Branch::FastBacktrack
        }
        _ => return None,
    })
}
