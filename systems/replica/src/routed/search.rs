//! Whom a node asks where a group is, and which answers it believes.

use std::collections::BTreeSet;
use std::time::Duration;

use onefold_types::{LogIndex, NodeId, Term};
use serde::{Deserialize, Serialize};

use crate::GroupStatus;

/// After so many answers the search goes back to the holder that it began with, so that the nodes stay spread
/// over the holders when one of those was away.
const ANSWERS_PER_HOLDER: usize = 30;

/// If the holders have not named the known leader or a later one in so many rounds, and one of them has an earlier
/// leader, then the group was rolled back.
const ROUNDS_BEFORE_ROLLBACK: usize = 3;

/// Who leads a group and who belongs to it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Location {
    pub(super) term: Term,
    pub(super) leader: Option<NodeId>,
    pub(super) voters: BTreeSet<NodeId>,
    pub(super) learners: BTreeSet<NodeId>,
}

impl Location {
    pub(super) fn of(status: &GroupStatus) -> Self {
        Self {
            term: status.term,
            leader: status.leader,
            voters: &status.voters | &status.outgoing,
            learners: status.learners.clone(),
        }
    }

    pub(super) fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }
}

/// What a node says when it is asked where a group is.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Answer {
    /// It is a member, and knows the log to be committed up to here.
    Member(Location, LogIndex),
    /// It is none, and asks these nodes itself.
    Ask(Vec<NodeId>),
    /// As `Member`, but its state is so far behind, or its node so slow, that it had better not be read.
    Lagging(Location, LogIndex),
}

/// What one node has found out about a group.
#[derive(Clone, Debug)]
pub(super) struct Search {
    node: NodeId,
    /// The latest answer of a member that has a leader.
    known: Option<(Location, LogIndex)>,
    /// The other nodes that are believed to vote.
    holders: Vec<NodeId>,
    /// The holder that gave `known`.
    source: Option<NodeId>,
    /// Calls since the last answer that named a leader.
    misses: usize,
    /// The place among the holders after that of the last one that was missed.
    next_place: usize,
    answers: usize,
    /// The holders in the nearest zone that has any.
    nearest: Vec<NodeId>,
}

impl Search {
    /// The search of `node`, whose own replica names these voters.
    pub(super) fn new(node: NodeId, voters: &BTreeSet<NodeId>) -> Self {
        let holders = voters.iter().copied().filter(|voter| *voter != node).collect();
        Self {
            node,
            known: None,
            holders,
            source: None,
            misses: 0,
            next_place: 0,
            answers: 0,
            nearest: Vec::new(),
        }
    }

    /// The latest location that had a leader.
    pub(super) fn location(&self) -> Option<&Location> {
        self.known.as_ref().map(|(location, _)| location)
    }

    /// Who leads, unless every holder has since failed to name a leader.
    pub(super) fn leader(&self) -> Option<NodeId> {
        self.location().filter(|_| !self.has_asked_all())?.leader
    }

    /// How far the log was committed at the last answer.
    pub(super) fn commit(&self) -> LogIndex {
        self.known.as_ref().map_or(LogIndex::ZERO, |(_, commit)| *commit)
    }

    pub(super) fn misses(&self) -> usize {
        self.misses
    }

    fn has_asked_all(&self) -> bool {
        self.misses >= self.holders.len().max(1)
    }

    /// Whether the group has gone on without this node, whose replica has applied so much. A replica that was
    /// cut off meanwhile does not learn that from its log.
    pub(super) fn excludes_replica(&self, applied: LogIndex) -> bool {
        let excludes = |(location, commit): &(Location, LogIndex)| {
            !location.contains(self.node) && *commit >= applied
        };
        self.known.as_ref().is_some_and(excludes)
    }

    /// The holders in the order in which requests try them: first the one that has answered last.
    pub(super) fn holders(&self) -> Vec<NodeId> {
        let mut holders = self.holders.clone();
        let first = holders.iter().position(|holder| Some(*holder) == self.source);
        let first = first.unwrap_or_else(|| self.home(holders.len()));
        holders.rotate_left(first);
        holders
    }

    /// Takes note of how far the holders are.
    pub(super) fn measure(&mut self, distance: impl Fn(NodeId) -> Duration) {
        let least = self.holders.iter().map(|holder| distance(*holder)).min();
        self.nearest.clone_from(&self.holders);
        self.nearest.retain(|holder| Some(distance(*holder)) == least);
    }

    /// Each node begins at another place.
    fn home(&self, count: usize) -> usize {
        self.node.get() as usize % count.max(1)
    }

    /// Whom to ask next. When no holder has helped, every other call goes to one of `all` nodes.
    pub(super) fn next(&self, all: impl FnOnce() -> Vec<NodeId>) -> Option<NodeId> {
        if self.holders.is_empty() || self.has_asked_all() && self.misses % 2 == 1 {
            let mut others = all();
            others.retain(|other| *other != self.node && !self.holders.contains(other));
            let turn = if self.holders.is_empty() { self.misses } else { self.misses / 2 };
            // The lowest numbers first: founders are the most likely holders.
            if let Some(other) = others.get(turn % others.len().max(1)) {
                return Some(*other);
            }
        }
        if self.misses > 0 || self.holders.len() < 2 {
            return self.holders.get(self.next_place % self.holders.len().max(1)).copied();
        }
        // A follower notices within an election when the leader dies; a call to the leader would only time out.
        let mut followers = self.holders.clone();
        followers.retain(|holder| Some(*holder) != self.leader());
        // Reads go to the holder that is asked here, so at home even the leader is better than a distant follower.
        if self.is_due_home() || self.source.is_some_and(|source| self.nearest.contains(&source)) {
            if followers.iter().any(|follower| self.nearest.contains(follower)) {
                followers.retain(|follower| self.nearest.contains(follower));
            } else if !self.nearest.is_empty() {
                followers.clone_from(&self.nearest);
            }
        }
        let place = match self.source.filter(|_| !self.is_due_home()) {
            Some(source) => followers.partition_point(|follower| *follower < source),
            None => self.home(followers.len()),
        };
        Some(followers[place % followers.len()])
    }

    fn is_distant(&self, holder: NodeId) -> bool {
        !self.nearest.is_empty() && !self.nearest.contains(&holder)
    }

    fn is_due_home(&self) -> bool {
        // The first answer has only told who the holders are.
        self.answers.is_multiple_of(ANSWERS_PER_HOLDER)
            || self.answers == 1 && self.source.is_some_and(|source| self.is_distant(source))
    }

    /// Takes in what a node has answered; none if it has not.
    pub(super) fn heard(&mut self, from: NodeId, answer: Option<Answer>) {
        let answer = match answer {
            // The last holder of a round is better than none.
            Some(Answer::Lagging(location, commit)) if self.misses + 1 >= self.holders.len() => {
                Some(Answer::Member(location, commit))
            }
            answer => answer,
        };
        if let Some(Answer::Member(location, _)) = &answer
            && location.leader.is_some()
            && self.holders.contains(&from)
            && self.misses >= ROUNDS_BEFORE_ROLLBACK * self.holders.len()
        {
            self.known = None;
        }
        match answer {
            Some(Answer::Member(location, commit)) if !self.is_stale(&location, commit) => {
                self.set_holders(location.voters.iter().copied());
                if location.leader.is_some() {
                    let commit = self.known.as_ref().map_or(commit, |known| known.1.max(commit));
                    (self.known, self.source) = (Some((location, commit)), Some(from));
                    (self.misses, self.answers) = (0, self.answers + 1);
                    return;
                }
            }
            // What another node believes counts only when the known holders do not help.
            Some(Answer::Ask(nodes))
                if (self.has_asked_all() || self.holders.is_empty())
                    && nodes.iter().any(|node| *node != self.node) =>
            {
                self.set_holders(nodes.into_iter());
            }
            _ => {}
        }
        self.misses += 1;
        if let Some(place) = self.holders.iter().position(|holder| *holder == from) {
            self.next_place = place + 1;
        }
    }

    fn is_stale(&self, location: &Location, commit: LogIndex) -> bool {
        self.known.as_ref().is_some_and(|(known, known_commit)| {
            location != known && (location.term, commit) < (known.term, *known_commit)
        })
    }

    fn set_holders(&mut self, nodes: impl Iterator<Item = NodeId>) {
        self.holders = nodes.filter(|node| *node != self.node).collect();
        self.holders.sort_unstable();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn nodes(ids: impl IntoIterator<Item = u64>) -> BTreeSet<NodeId> {
        ids.into_iter().map(NodeId).collect()
    }

    fn member(term: u64, leader: Option<u64>, voters: &[u64], commit: u64) -> Option<Answer> {
        let (leader, voters) = (leader.map(NodeId), nodes(voters.iter().copied()));
        let location = Location { term: Term(term), leader, voters, learners: BTreeSet::new() };
        Some(Answer::Member(location, LogIndex(commit)))
    }

    /// Asks as often as given in a cluster of twenty nodes, and says whom.
    fn ask(search: &mut Search, times: usize, answer: impl Fn(u64) -> Option<Answer>) -> Vec<u64> {
        let once = |_| {
            let node =
                search.next(|| nodes(1..=20).into_iter().collect()).expect("there are others");
            search.heard(node, answer(node.get()));
            node.get()
        };
        (0..times).map(once).collect()
    }

    #[test]
    fn nodes_spread_over_the_followers_and_stay_with_one() {
        let mut asked = Vec::new();
        for node in 6..=13 {
            let mut search = Search::new(NodeId(node), &nodes(1..=5));
            let all = ask(&mut search, 100, |_| member(1, Some(3), &[1, 2, 3, 4, 5], 9));
            assert_eq!(search.holders()[0].get(), all[99]);
            assert_eq!(all[ANSWERS_PER_HOLDER..].iter().collect::<BTreeSet<_>>().len(), 1);
            asked.push(all[99]);
        }
        asked.sort_unstable();
        assert_eq!(asked, [1, 1, 2, 2, 4, 4, 5, 5]);
    }

    #[test]
    fn a_group_is_found_whose_holders_have_all_changed() {
        let mut search = Search::new(NodeId(20), &nodes(1..=3));
        let asked = ask(&mut search, 8, |node| match node {
            1..=3 => None,
            11..=13 => member(7, Some(12), &[11, 12, 13], 90),
            _ => Some(Answer::Ask(nodes(11..=13).into_iter().collect())),
        });
        assert_eq!(search.leader(), Some(NodeId(12)), "{asked:?}");
        assert!(search.excludes_replica(LogIndex(90)));
        assert!(!search.excludes_replica(LogIndex(91)), "the replica may have been added since");
    }

    #[test]
    fn a_replica_that_was_left_behind_is_not_believed() {
        let mut search = Search::new(NodeId(9), &BTreeSet::new());
        search.heard(NodeId(4), member(3, Some(4), &[4, 5, 6], 50));
        search.heard(NodeId(1), member(3, Some(4), &[1, 4, 5], 40));
        search.heard(NodeId(2), member(2, Some(1), &[1, 2, 3], 30));
        assert_eq!(search.holders(), [4, 5, 6].map(NodeId));
        assert_eq!(search.leader(), Some(NodeId(4)));
    }

    #[test]
    fn a_group_that_was_rolled_back_to_an_earlier_term_is_found_again() {
        let mut search = Search::new(NodeId(9), &nodes(1..=3));
        ask(&mut search, 1, |_| member(7, Some(1), &[1, 2, 3], 90));
        let rolled_back = |node| member(4, Some(2), &[1, 2, 3], 50).filter(|_| node <= 3);
        ask(&mut search, 3, rolled_back);
        assert_eq!(search.leader(), None);
        ask(&mut search, 10, rolled_back);
        assert_eq!(search.leader(), Some(NodeId(2)));
        assert_eq!(search.commit(), LogIndex(50));
    }

    #[test]
    fn a_holder_that_lags_is_left_unless_all_do() {
        let lagging = |answer| match answer {
            Some(Answer::Member(location, commit)) => Some(Answer::Lagging(location, commit)),
            other => other,
        };
        let well = || member(1, Some(1), &[1, 2, 3], 5);
        let mut search = Search::new(NodeId(9), &nodes(1..=3));
        let first = ask(&mut search, 3, |_| well())[2];
        ask(&mut search, 4, |node| if node == first { lagging(well()) } else { well() });
        assert_ne!(search.holders()[0].get(), first);
        for _ in 0..10 {
            ask(&mut search, 1, |_| lagging(well()));
            assert_eq!(search.leader(), Some(NodeId(1)));
        }
    }

    #[test]
    fn the_leader_is_given_up_only_when_no_holder_names_one() {
        let mut search = Search::new(NodeId(9), &BTreeSet::new());
        search.heard(NodeId(1), member(1, Some(2), &[1, 2, 3], 5));
        let leaderless = |node| member(1, None, &[1, 2, 3], 5).filter(|_| node <= 3);
        ask(&mut search, 2, leaderless);
        assert_eq!(search.leader(), Some(NodeId(2)));
        let asked = ask(&mut search, 7, leaderless);
        assert_eq!(search.leader(), None);
        assert!([1, 2, 3].iter().all(|holder| asked.contains(holder)), "{asked:?}");
    }
}
