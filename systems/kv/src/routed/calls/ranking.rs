//! Which holder is asked, by what each has last said of itself. Time comes in as an argument.

use std::time::Duration;

use onefold_types::{LogIndex, NodeId, Term};
use tokio::time::Instant;

use crate::Standing;

/// Which of the holders a call is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Choice {
    /// The leader; else one that follows it; else the one that has most.
    Leader,
    /// The same one for as long as it is well. Each node begins with another, which spreads the reads.
    Reader,
}

/// The holders of a keyspace, the preferred reader first.
#[derive(Default)]
pub(super) struct Ranking {
    holders: Vec<Holder>,
}

struct Holder {
    node: NodeId,
    /// The outcome of the latest probe that has one.
    heard: Option<Heard>,
    /// When a probe was last due.
    probed_at: Option<Instant>,
}

/// The outcome of a probe.
#[derive(Clone, Copy)]
pub(super) struct Heard {
    /// When the probe left.
    pub(super) asked_at: Instant,
    /// None if the holder did not answer.
    pub(super) standing: Option<Standing>,
}

/// How much a holder is good for, the worst first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Silent,
    StateLost,
    Leaderless { applied: LogIndex },
    Unknown,
    Led { term: Term, is_leader: bool },
}

impl Holder {
    fn standing(&self) -> Option<Standing> {
        self.heard?.standing
    }

    fn rank(&self) -> Rank {
        let Some(heard) = self.heard else { return Rank::Unknown };
        let Some(standing) = heard.standing else { return Rank::Silent };
        if standing.is_state_lost {
            return Rank::StateLost;
        }
        if !standing.has_leader {
            return Rank::Leaderless { applied: standing.applied };
        }
        Rank::Led { term: standing.term, is_leader: standing.leader == Some(self.node) }
    }

    fn is_silent(&self) -> bool {
        self.rank() == Rank::Silent
    }

    fn is_led(&self) -> bool {
        matches!(self.rank(), Rank::Led { .. })
    }

    /// Whether nothing is known against it as the reader.
    fn may_read(&self) -> bool {
        let has_caught_up = self.standing().is_some_and(|standing| standing.has_caught_up);
        self.heard.is_none() || (self.is_led() && has_caught_up)
    }
}

impl Ranking {
    /// Holders of which nothing is known yet.
    pub(super) fn new(nodes: &[NodeId]) -> Self {
        let holder = |node: &NodeId| Holder { node: *node, heard: None, probed_at: None };
        Self { holders: nodes.iter().map(holder).collect() }
    }

    pub(super) fn nodes(&self) -> Vec<NodeId> {
        self.holders.iter().map(|holder| holder.node).collect()
    }

    /// Whom a call asks next. None when it has `tried` all that are worth it.
    pub(super) fn choose(&self, choice: Choice, tried: &[NodeId]) -> Option<NodeId> {
        let are_all_silent = self.holders.iter().all(Holder::is_silent);
        let is_worth_it = |holder: &&Holder| {
            !tried.contains(&holder.node) && (are_all_silent || !holder.is_silent())
        };
        let candidates = self.holders.iter().filter(is_worth_it);
        if choice == Choice::Reader
            && let Some(reader) = candidates.clone().find(|holder| holder.may_read())
        {
            return Some(reader.node);
        }
        // Backwards, since the last of equals is the maximum.
        let best = candidates.rev().max_by_key(|holder| holder.rank())?;
        Some(best.node)
    }

    /// Whether a call that waits at `node` should leave it. Only another holder's answer says so: a call that is
    /// merely slow stays, and so adds no load.
    pub(super) fn is_outranked(&self, node: NodeId, choice: Choice, tried: &[NodeId]) -> bool {
        let mut answering = self.holders.iter().filter(|holder| holder.standing().is_some());
        let Some(current) = self.find(node).filter(|holder| !holder.is_silent()) else {
            return answering.next().is_some();
        };
        if choice == Choice::Reader && current.may_read() {
            return false;
        }
        answering.any(|other| {
            let reads_better = choice == Choice::Reader && other.may_read();
            !tried.contains(&other.node) && (reads_better || other.rank() > current.rank())
        })
    }

    /// Whether a node is a holder, and not known to be silent or without a leader.
    pub(super) fn may_be_led(&self, node: NodeId) -> bool {
        self.find(node).is_some_and(|holder| holder.rank() >= Rank::Unknown)
    }

    /// The holder that says it leads, unless another one knows of a later leader.
    pub(super) fn leader(&self) -> Option<NodeId> {
        let best = self.holders.iter().max_by_key(|holder| holder.rank())?;
        matches!(best.rank(), Rank::Led { is_leader: true, .. }).then_some(best.node)
    }

    /// What the best of the holders that answer has said.
    pub(super) fn best(&self) -> Option<Heard> {
        let answering = self.holders.iter().filter(|holder| holder.standing().is_some());
        answering.max_by_key(|holder| holder.rank())?.heard
    }

    /// The latest term that a holder has named.
    pub(super) fn term(&self) -> Term {
        let standings = self.holders.iter().filter_map(Holder::standing);
        standings.map(|standing| standing.term).max().unwrap_or_default()
    }

    /// The holders that were not probed within `interval`. They count as probed from now on.
    pub(super) fn take_due(&mut self, now: Instant, interval: Duration) -> Vec<NodeId> {
        let mut due = Vec::new();
        for holder in &mut self.holders {
            if holder.probed_at.is_none_or(|probed_at| now >= probed_at + interval) {
                holder.probed_at = Some(now);
                due.push(holder.node);
            }
        }
        due
    }

    /// Notes the outcome of a probe, unless that of a later one is there.
    pub(super) fn note(&mut self, node: NodeId, heard: Heard) {
        if let Some(holder) = self.holders.iter_mut().find(|holder| holder.node == node)
            && holder.heard.is_none_or(|known| known.asked_at <= heard.asked_at)
        {
            holder.heard = Some(heard);
        }
    }

    /// Puts a holder that has failed a call behind its equals. Calls that wait there stay.
    pub(super) fn put_last(&mut self, node: NodeId) {
        self.holders.sort_by_key(|holder| holder.node == node);
    }

    fn find(&self, node: NodeId) -> Option<&Holder> {
        self.holders.iter().find(|holder| holder.node == node)
    }
}

#[cfg(test)]
mod tests {
    use super::Choice::{Leader, Reader};
    use super::*;

    const ONE: NodeId = NodeId(1);
    const TWO: NodeId = NodeId(2);
    const THREE: NodeId = NodeId(3);

    fn led_by(leader: NodeId, term: u64) -> Option<Standing> {
        Some(Standing {
            has_leader: true,
            leader: Some(leader),
            term: Term(term),
            has_caught_up: true,
            ..Standing::default()
        })
    }

    fn leaderless(applied: u64) -> Option<Standing> {
        Some(Standing { applied: LogIndex(applied), ..Standing::default() })
    }

    fn ranked(standings: [Option<Standing>; 3]) -> Ranking {
        let mut ranking = Ranking::new(&[ONE, TWO, THREE]);
        for (node, standing) in [ONE, TWO, THREE].into_iter().zip(standings) {
            ranking.note(node, Heard { asked_at: Instant::now(), standing });
        }
        ranking
    }

    #[test]
    fn writes_go_to_the_latest_leader_and_reads_stay_where_they_are() {
        let unknown = Ranking::new(&[ONE, TWO, THREE]);
        assert_eq!(unknown.choose(Leader, &[]), Some(ONE));

        let ranking = ranked([led_by(THREE, 1); 3]);
        assert_eq!(ranking.choose(Leader, &[]), Some(THREE));
        assert_eq!(ranking.choose(Leader, &[THREE]), Some(ONE));
        assert_eq!(ranking.choose(Reader, &[]), Some(ONE));
        assert!(!ranking.is_outranked(ONE, Reader, &[]));
        assert!(ranking.is_outranked(ONE, Leader, &[]));
        assert!(!ranking.is_outranked(ONE, Leader, &[THREE]), "the leader has failed this call");

        let ranking = ranked([led_by(ONE, 1), led_by(THREE, 2), None]);
        assert_eq!(ranking.leader(), None, "the first does not know yet that it is deposed");
        assert_eq!(ranking.choose(Leader, &[]), Some(TWO));
    }

    #[test]
    fn a_silent_holder_is_left_and_asked_again_only_when_all_are_silent() {
        let ranking = ranked([None, led_by(THREE, 1), led_by(THREE, 1)]);
        assert!(ranking.is_outranked(ONE, Reader, &[TWO, THREE]));
        assert_eq!(ranking.choose(Reader, &[]), Some(TWO));
        assert_eq!(ranking.choose(Reader, &[TWO, THREE]), None);

        let mut ranking = ranked([None; 3]);
        assert!(!ranking.is_outranked(ONE, Leader, &[]));
        ranking.put_last(ONE);
        assert_eq!(ranking.choose(Leader, &[]), Some(TWO));
    }

    #[test]
    fn without_a_leader_the_holder_that_has_most_is_asked_and_equals_are_not_changed() {
        let ranking = ranked([leaderless(7), leaderless(9), leaderless(9)]);
        assert_eq!(ranking.choose(Reader, &[]), Some(TWO));
        assert!(ranking.is_outranked(ONE, Reader, &[]));
        assert!(!ranking.is_outranked(THREE, Reader, &[]));
    }

    #[test]
    fn a_probe_that_ends_late_does_not_undo_a_later_one() {
        let mut ranking = Ranking::new(&[ONE]);
        let first = Instant::now();
        let interval = Duration::from_secs(1);
        assert_eq!(ranking.take_due(first, interval), [ONE]);
        assert!(ranking.take_due(first + interval / 2, interval).is_empty());
        assert_eq!(ranking.take_due(first + interval, interval), [ONE]);
        ranking.note(ONE, Heard { asked_at: first + interval, standing: led_by(ONE, 1) });
        ranking.note(ONE, Heard { asked_at: first, standing: None });
        assert_eq!(ranking.leader(), Some(ONE));
    }
}
