//! Two replicas exchange Raft messages only after they have compared their [histories](crate::history)
//! (`docs/decisions/0106-forks.md`).
//!
//! Replicas whose logs have forked ignore each other, so neither can depose or overwrite the other. One that has a
//! majority against it stops its host.

use alloc::collections::{BTreeMap, BTreeSet};

use onefold_raft::{Body, Membership, Role};
use onefold_types::{GroupId, LogIndex, NodeId};

use super::group::ConsensusGroup;
use super::{Consensus, GroupChange, Notice, Outputs};
use crate::ReplicaError;
use crate::frames::{Comparison, ComparisonKind, FrameKind};
use crate::history::LogSummary;

/// For so many election timeouts after a node has met the first other one, it waits for the rest before it is elected.
/// Were it rolled back, one of them could have entries that its election would lose.
const STARTUP_ELECTION_TIMEOUTS: u64 = 10;

/// A node that was silent for so many beats is compared anew, since it may have taken part in another history.
const ABSENCE_BEATS: u32 = 50;

/// A node that sends messages for so many election timeouts, and no summary, is reported.
const UNANSWERED_ELECTION_TIMEOUTS: u64 = 20;

/// The comparisons of all groups of a node.
#[derive(Default)]
pub(super) struct Comparisons {
    is_required: bool,
    /// The groups that may have a member left to ask.
    unfinished: BTreeSet<GroupId>,
    /// Who was asked since the last beat. Nobody is asked more often.
    asked: BTreeSet<(GroupId, NodeId)>,
    /// The tick at which the first summary came.
    first_contact: Option<u64>,
    /// For how many beats each silent node has been so.
    absences: BTreeMap<NodeId, u32>,
    /// Since which tick the messages of each node are dropped for want of its summary.
    unanswered: BTreeMap<NodeId, u64>,
}

impl Comparisons {
    pub(super) fn new(is_required: bool) -> Self {
        Self { is_required, ..Self::default() }
    }

    /// Has the group's members asked with the next beat, so that no election has to wait for that.
    pub(super) fn schedule(&mut self, group: GroupId) {
        if self.is_required {
            self.unfinished.insert(group);
        }
    }

    /// Whether a replica may exchange messages with that of another node.
    pub(super) fn admits<O: Outputs>(&self, driven: &ConsensusGroup<O>, node: NodeId) -> bool {
        match driven.compared.get(&node) {
            Some(peer) => !peer.has_forked,
            None => !self.is_required || !driven.has_history(),
        }
    }

    /// Asks a node for its summary, unless that was just done.
    pub(super) fn ask<O: Outputs>(
        &mut self,
        out: &mut O,
        driven: &ConsensusGroup<O>,
        node: NodeId,
    ) {
        if !self.asked.insert((driven.id, node)) {
            return;
        }
        let known = driven.compared.get(&node);
        let kind = known.map_or(ComparisonKind::FirstRequest, |_| ComparisonKind::Request);
        let summary = driven.summary(known.map(|peer| peer.last_index));
        let request = Comparison { group: driven.id, kind, summary };
        out.send(node, FrameKind::Messages, request.encode());
    }
}

/// What the last comparison with another replica has shown.
#[derive(Clone, Copy)]
pub(super) struct ComparedPeer {
    has_forked: bool,
    commit: LogIndex,
    last_index: LogIndex,
    /// The end of the entries that the peer had at first, and that are not committed here yet. This log may still turn
    /// out otherwise there, so the comparison is repeated.
    unverified_through: Option<LogIndex>,
}

impl<O: Outputs> Consensus<O> {
    /// From now on replicas talk only to those whose histories fit theirs. All nodes must be able to answer.
    pub fn require_comparisons(&mut self) {
        self.comparisons.is_required = true;
        self.comparisons.unfinished.extend(self.groups.keys());
    }

    /// Asks for the summaries that are missing; once a beat.
    pub(super) fn continue_comparisons(&mut self, out: &mut O) {
        self.forget_absent_peers();
        self.comparisons.asked.clear();
        for group in core::mem::take(&mut self.comparisons.unfinished) {
            let Some(driven) = self.groups.get(&group) else { continue };
            for &node in &driven.members {
                let known = driven.compared.get(&node);
                let is_due = known.is_none_or(|peer| peer.unverified_through.is_some());
                if is_due && node != driven.node && !self.liveness.is_down(node) {
                    self.comparisons.ask(out, driven, node);
                    self.comparisons.schedule(group);
                }
            }
        }
    }

    fn forget_absent_peers(&mut self) {
        let absences = &mut self.comparisons.absences;
        absences.retain(|node, _| self.liveness.is_down(*node));
        for node in self.liveness.down() {
            let beats = absences.entry(node).or_default();
            *beats = beats.saturating_add(1);
            if *beats != ABSENCE_BEATS {
                continue;
            }
            for driven in self.groups.values_mut() {
                driven.compared.retain(|other, peer| *other != node || peer.has_forked);
            }
        }
    }

    /// Whether a message may go to the Raft core of a group that is here. Raft repeats those that may not.
    pub(super) fn screen(
        &mut self,
        out: &mut O,
        group: GroupId,
        from: NodeId,
        body: &Body,
    ) -> bool {
        let driven = &self.groups[&group];
        let is_admitted = self.comparisons.admits(driven, from);
        let is_stranger = self.comparisons.is_required && !driven.compared.contains_key(&from);
        if !is_admitted || is_stranger {
            self.comparisons.ask(out, driven, from);
        }
        if !is_admitted && is_stranger {
            let since = self.comparisons.unanswered.entry(from).or_insert(self.ticks);
            let patience = UNANSWERED_ELECTION_TIMEOUTS * u64::from(self.config.election_ticks);
            if self.ticks >= *since + patience {
                *since = self.ticks;
                out.log(Notice::Uncompared(from));
            }
        }
        let is_pre_vote = matches!(body, Body::PreVoteResponse { granted: true });
        is_admitted && (!is_pre_vote || self.may_be_elected(driven))
    }

    /// A replica that lacks committed entries gets no majority, unless that was rolled back with it. It then leaves
    /// the election to the voter that has them, and nothing forks.
    fn may_be_elected(&self, driven: &ConsensusGroup<O>) -> bool {
        let patience = STARTUP_ELECTION_TIMEOUTS * u64::from(self.config.election_ticks);
        let is_starting = self.config.compares_histories
            && driven.has_history()
            && self.comparisons.first_contact.is_none_or(|tick| self.ticks < tick + patience);
        let voters = &driven.raft.membership().voters;
        voters.iter().all(|voter| match driven.compared.get(voter) {
            Some(peer) => peer.has_forked || peer.commit <= driven.raft.last_index(),
            None => *voter == driven.node || !is_starting,
        })
    }

    /// Takes in the summary of another replica, and answers it.
    pub(super) fn step_comparison(
        &mut self,
        out: &mut O,
        from: NodeId,
        comparison: &Comparison,
    ) -> Result<(), ReplicaError> {
        let Comparison { group, kind, summary: ref theirs } = *comparison;
        let Some(driven) = self.groups.get_mut(&group) else { return Ok(()) };
        self.comparisons.unanswered.remove(&from);
        self.comparisons.first_contact.get_or_insert(self.ticks);
        self.comparisons.schedule(group);

        let known = driven.compared.get(&from).copied();
        let (last_term, last_index) = theirs.history.end();
        let own = driven.summary(Some(last_index));
        let leads_their_term =
            driven.raft.role() == Role::Leader && driven.raft.term() == last_term;
        let has_forked = own.has_forked_from(theirs)
            || (leads_their_term && last_index > driven.raft.last_index());
        let unverified_through = match known.filter(|_| kind != ComparisonKind::FirstRequest) {
            Some(peer) => peer.unverified_through.map(|index| index.min(last_index)),
            None => Some(last_index),
        };
        let unverified_through = unverified_through.filter(|index| *index > own.commit);
        let peer =
            ComparedPeer { has_forked, commit: theirs.commit, last_index, unverified_through };
        driven.compared.insert(from, peer);

        let is_news = has_forked != known.is_some_and(|peer| peer.has_forked);
        // Only the longer log has both samples, so the other side may not have seen the fork yet.
        if kind != ComparisonKind::Answer || (is_news && has_forked) {
            let answer = Comparison { group, kind: ComparisonKind::Answer, summary: own };
            out.send(from, FrameKind::Messages, answer.encode());
        }
        let forked = driven.forked_peers();
        let members = driven.raft.membership();
        // A request may come from a removed node that is not refused yet. Such a node is never asked, so it never answers.
        let their_voters =
            if kind == ComparisonKind::Answer { &theirs.voters } else { &members.voters };
        if has_forked && is_outvoted(members, &forked, their_voters) {
            return Err(ReplicaError::Forked { group });
        }
        if is_news && has_forked {
            out.log(Notice::Forked(group, from));
        }
        if is_news {
            out.publish(&driven.handle, GroupChange::Forks(forked));
        }
        Ok(())
    }
}

/// Whether a replica has to leave the group to the `forked` ones.
///
/// Where the two histories have different voters, each side can have a majority of its own. So both count by the same
/// voters: the more numerous, or else those with the newer nodes.
fn is_outvoted(
    own: &Membership,
    forked: &BTreeSet<NodeId>,
    their_voters: &BTreeSet<NodeId>,
) -> bool {
    let by_count = their_voters.len().cmp(&own.voters.len());
    let precedence = by_count.then(their_voters.iter().rev().cmp(own.voters.iter().rev()));
    let allies = their_voters.difference(forked).filter(|voter| own.contains(**voter)).count();
    own.is_quorum(forked) || (precedence.is_gt() && 2 * allies < their_voters.len())
}

impl<O: Outputs> ConsensusGroup<O> {
    /// The nodes whose replicas have another history than this one.
    pub(super) fn forked_peers(&self) -> BTreeSet<NodeId> {
        self.compared.iter().filter(|(_, peer)| peer.has_forked).map(|(node, _)| *node).collect()
    }

    /// A replica that is new, retired or waits for a snapshot has nothing that another history could destroy.
    fn has_history(&self) -> bool {
        self.raft.last_index() > LogIndex::ZERO && !self.raft.is_state_lost()
    }

    /// Summarizes the log for a replica whose own log ends at `their_end`.
    fn summary(&self, their_end: Option<LogIndex>) -> LogSummary {
        if !self.has_history() {
            return LogSummary { commit: self.raft.commit_index(), ..LogSummary::default() };
        }
        LogSummary::new(self.history.clone(), &self.raft, their_end)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(bits: u64) -> BTreeSet<NodeId> {
        (0..5).filter(|place| bits & (1 << place) != 0).map(|place| NodeId(place + 1)).collect()
    }

    #[test]
    fn of_two_histories_with_a_majority_each_exactly_one_goes_on() {
        let memberships = Vec::from_iter((1..32).map(nodes).map(Membership::of_voters));
        let mut conflicts = 0;
        for split in 1..31 {
            let left = nodes(split);
            let right = nodes(!split);
            for of_left in memberships.iter().filter(|members| members.is_quorum(&left)) {
                for of_right in memberships.iter().filter(|members| members.is_quorum(&right)) {
                    let stops_left = is_outvoted(of_left, &right, &of_right.voters);
                    let stops_right = is_outvoted(of_right, &left, &of_left.voters);
                    assert_ne!(stops_left, stops_right, "{left:?} {of_left:?} {of_right:?}");
                    conflicts += 1;
                }
            }
        }
        assert!(conflicts > 1000);
    }

    #[test]
    fn a_node_from_before_its_group_grew_stops_at_the_first_contact() {
        let alone = Membership::of_voters(nodes(0b1));
        assert!(is_outvoted(&alone, &nodes(0b10), &nodes(0b111)));
        let three = Membership::of_voters(nodes(0b111));
        assert!(!is_outvoted(&three, &nodes(0b11000), &nodes(0b11111)));
    }
}
