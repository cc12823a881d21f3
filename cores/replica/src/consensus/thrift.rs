//! Thrifty replication: which followers a leader needs for its majority (`docs/decisions/0094-thrifty-replication.md`).
//!
//! Messages to the others may wait, and then share one frame and one sync. To Raft that is a delay of the network.

use alloc::vec::Vec;

use onefold_raft::{Body, Membership};
use onefold_types::NodeId;

/// The voters that have answered first, for entries or for rounds of reads.
#[derive(Default)]
struct Fastest {
    /// The highest index or round that anybody has answered, and who has.
    newest: u64,
    answered: Vec<NodeId>,
    /// Those that last made a majority with the leader. Empty before there was one.
    quorum: Vec<NodeId>,
}

impl Fastest {
    /// True if this answer completes a majority, for which so many followers are `needed`.
    fn note(&mut self, from: NodeId, number: u64, needed: usize) -> bool {
        if number > self.newest {
            self.newest = number;
            self.answered.clear();
        }
        if number < self.newest || self.answered.contains(&from) {
            return false;
        }
        self.answered.push(from);
        let is_complete = self.answered.len() == needed;
        if is_complete {
            self.quorum.clone_from(&self.answered);
        }
        is_complete
    }

    fn excludes(&self, follower: NodeId) -> bool {
        !self.quorum.is_empty() && !self.quorum.contains(&follower)
    }
}

/// What a leader has seen in one term and with one membership.
#[derive(Default)]
pub(super) struct Thrift {
    appends: Fastest,
    /// Apart, since a follower with a slow disk answers heartbeats at once.
    heartbeats: Fastest,
}

impl Thrift {
    pub(super) fn note_answer(&mut self, membership: &Membership, from: NodeId, body: &Body) {
        if membership.is_joint() || !membership.is_voter(from) {
            return;
        }
        let needed = membership.voters.len() / 2;
        if let Body::HeartbeatResponse { read_round, .. } = body {
            self.heartbeats.note(from, *read_round, needed);
        } else if let Body::AppendAccepted { matched } = body
            && self.appends.note(from, matched.get(), needed)
        {
            // A heartbeat to another follower would take the appends along that wait for it.
            self.heartbeats.quorum.clone_from(&self.appends.quorum);
        }
    }

    /// Whether a majority is likely to answer without this message.
    pub(super) fn can_spare(&self, to: NodeId, body: &Body) -> bool {
        match body {
            Body::Append { .. } => self.appends.excludes(to),
            Body::Heartbeat { .. } => self.heartbeats.excludes(to),
            _ => false,
        }
    }
}

#[cfg(test)]
mod tests {
    use onefold_types::{LogIndex, Term};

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
        assert_eq!(needed(&thrift, &HEARTBEAT), [2, 4]);
        assert_eq!(needed(&thrift, &Body::TimeoutNow), [2, 3, 4, 5]);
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

    #[test]
    fn quick_heartbeats_say_nothing_of_a_disk() {
        let mut thrift = Thrift::default();
        answer(&mut thrift, &[2, 3], &accepted(1));
        answer(
            &mut thrift,
            &[4, 5],
            &Body::HeartbeatResponse { read_round: 1, promised_micros: 0 },
        );
        assert_eq!(needed(&thrift, &HEARTBEAT), [4, 5]);
        assert_eq!(needed(&thrift, &APPEND), [2, 3]);
    }
}
