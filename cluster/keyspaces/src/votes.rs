//! Whether etcd clients may change the members now: etcd's strict reconfiguration check.
//!
//! A cluster that lacks members is one failure away from standing still. An operator who adds one then mostly means
//! to replace the missing one, and should remove that first.

use onefold_admin::NodeState;
use onefold_etcd::ControlError;
use onefold_node_core::placement::World;
use onefold_types::{GroupId, NodeId};

/// The members whose votes count, at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Votes {
    /// Those that vote.
    started: usize,
    /// Those that will vote and have not come yet.
    expected: usize,
    /// Those that vote and answer.
    answering: usize,
}

impl Votes {
    /// Counts the votes in a group.
    ///
    /// # Errors
    /// When the group has no leader who could say who votes.
    pub(crate) fn count(world: &World, group: GroupId) -> Result<Self, ControlError> {
        let view = world.group(group);
        let voters = &view.ok_or_else(|| unhealthy("the group has no leader"))?.members.voters;
        let expected = world.registry.having(|state| state == NodeState::Invited);
        Ok(Self {
            started: voters.len(),
            expected: expected.filter(|record| !record.is_learner).count(),
            answering: voters.intersection(&world.up).count(),
        })
    }

    /// Refuses another member where a majority of the members, with it, would not be there.
    pub(crate) fn may_add(self, as_learner: bool) -> Result<(), ControlError> {
        let members = self.started + self.expected;
        // The way back from a single member that is left.
        let is_restored = self.started == 1 && members == 1;
        if !as_learner && !is_restored && self.started < majority(members + 1) {
            return Err(ControlError::TooFewStarted);
        }
        if members > 1 && self.answering < majority(members + 1) {
            return Err(unhealthy(
                "members that vote do not answer; start them, or remove those that are gone",
            ));
        }
        Ok(())
    }

    /// Refuses to remove a member that votes and answers where the others would have no majority.
    pub(crate) fn may_remove(self) -> Result<(), ControlError> {
        let rest = self.started + self.expected - 1;
        if self.started - 1 < majority(rest) {
            return Err(ControlError::TooFewStarted);
        }
        if self.answering - 1 < majority(rest) {
            return Err(unhealthy(
                "members that vote do not answer; start them, or remove those that are gone",
            ));
        }
        Ok(())
    }
}

/// Whether a node's own vote is one of those that the cluster lives on.
pub(crate) fn is_active_voter(world: &World, group: GroupId, node: NodeId) -> bool {
    world.up.contains(&node)
        && world.group(group).is_some_and(|view| view.members.voters.contains(&node))
}

fn majority(members: usize) -> usize {
    members / 2 + 1
}

pub(crate) fn unhealthy(reason: &str) -> ControlError {
    ControlError::Unavailable(reason.to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn votes(started: usize, expected: usize, answering: usize) -> Votes {
        Votes { started, expected, answering }
    }

    /// Whether a change is made, or else whether members are missing that have to start first.
    fn outcome(checked: Result<(), ControlError>) -> &'static str {
        match checked {
            Ok(()) => "made",
            Err(ControlError::TooFewStarted) => "not enough started",
            Err(_) => "unhealthy",
        }
    }

    #[test]
    fn a_member_is_added_where_a_majority_with_it_answers() {
        for (votes, expected) in [
            (votes(1, 0, 1), "made"),
            (votes(1, 1, 1), "not enough started"),
            (votes(2, 0, 2), "made"),
            (votes(3, 0, 3), "made"),
            (votes(3, 0, 2), "unhealthy"),
            (votes(3, 1, 3), "made"),
            (votes(3, 3, 3), "not enough started"),
            (votes(5, 0, 4), "made"),
            (votes(5, 0, 3), "unhealthy"),
        ] {
            assert_eq!(outcome(votes.may_add(false)), expected, "{votes:?}");
        }
        assert_eq!(outcome(votes(3, 3, 3).may_add(true)), "unhealthy");
    }

    #[test]
    fn a_member_is_removed_where_the_others_go_on() {
        for (votes, expected) in [
            (votes(2, 0, 2), "made"),
            (votes(3, 0, 3), "made"),
            (votes(3, 0, 2), "unhealthy"),
            (votes(2, 1, 2), "not enough started"),
            (votes(5, 0, 4), "made"),
            (votes(5, 0, 3), "unhealthy"),
        ] {
            assert_eq!(outcome(votes.may_remove()), expected, "{votes:?}");
        }
    }
}
