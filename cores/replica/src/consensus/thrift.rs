//! Thrifty replication: which followers a leader needs for its majority (`docs/decisions/0094-thrifty-replication.md`).
//!
//! Appends to the others may wait, and then share one frame and one sync. To Raft that is a delay of the network.

use alloc::vec::Vec;

use onefold_raft::{Body, Membership};
use onefold_types::{LogIndex, NodeId};

/// The voters that have accepted entries first, in one term and with one membership.
#[derive(Default)]
pub(super) struct Thrift {
    /// The highest index that anybody has accepted, and who has.
    newest: LogIndex,
    accepted: Vec<NodeId>,
    /// The followers that last made a majority with the leader. Empty before there was one.
    quorum: Vec<NodeId>,
}

impl Thrift {
    pub(super) fn note_answer(&mut self, membership: &Membership, from: NodeId, body: &Body) {
        let &Body::AppendAccepted { matched } = body else { return };
        if membership.is_joint() || !membership.is_voter(from) {
            return;
        }
        if matched > self.newest {
            self.newest = matched;
            self.accepted.clear();
        }
        if matched < self.newest || self.accepted.contains(&from) {
            return;
        }
        self.accepted.push(from);
        if self.accepted.len() == membership.voters.len() / 2 {
            self.quorum.clone_from(&self.accepted);
        }
    }

    /// Whether a majority is likely to answer without this message.
    pub(super) fn can_spare(&self, to: NodeId, body: &Body) -> bool {
        matches!(body, Body::Append { .. }) && !self.quorum.is_empty() && !self.quorum.contains(&to)
    }
}

#[cfg(test)]
mod tests {
    use onefold_types::Term;

    use super::*;

    const HEARTBEAT: Body = Body::Heartbeat { commit: LogIndex::ZERO, read_round: 0 };
    const APPEND: Body = Body::Append {
        prev_index: LogIndex::ZERO,
        prev_term: Term::ZERO,
        entries: Vec::new(),
        commit: LogIndex::ZERO,
    };

    fn accepted(index: u64) -> Body {
        Body::AppendAccepted { matched: LogIndex(index) }
    }

    /// Node 1 leads five voters.
    fn answer(thrift: &mut Thrift, followers: &[u64], body: &Body) {
        let membership = Membership::of_voters((1..=5).map(NodeId));
        for follower in followers {
            thrift.note_answer(&membership, NodeId(*follower), body);
        }
    }

    fn needed(thrift: &Thrift, body: &Body) -> Vec<u64> {
        (2..=5).filter(|follower| !thrift.can_spare(NodeId(*follower), body)).collect()
    }

    #[test]
    fn all_are_needed_until_a_majority_of_voters_has_answered() {
        let mut thrift = Thrift::default();
        answer(&mut thrift, &[4, 4, 9], &accepted(1));
        assert_eq!(needed(&thrift, &APPEND), [2, 3, 4, 5]);
        answer(&mut thrift, &[2, 3, 5], &accepted(1));
        assert_eq!(needed(&thrift, &APPEND), [2, 4]);
        assert_eq!(needed(&thrift, &HEARTBEAT), [2, 3, 4, 5]);
    }

    #[test]
    fn a_follower_that_is_overtaken_is_replaced() {
        let mut thrift = Thrift::default();
        answer(&mut thrift, &[2, 3], &accepted(1));
        answer(&mut thrift, &[2], &accepted(2));
        answer(&mut thrift, &[4], &accepted(1));
        answer(&mut thrift, &[5, 3], &accepted(2));
        assert_eq!(needed(&thrift, &APPEND), [2, 5]);
    }
}
