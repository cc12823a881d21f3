//! Which holder is asked, by what each has last said of itself. Time comes in as an argument.

use std::time::Duration;

use onefold_types::{LogIndex, NodeId, Term};
use tokio::time::Instant;

use crate::Standing;

/// A holder that has applied so many entries fewer than another one knows to be committed is no reader.
const LAG_ENTRIES_MAX: u64 = 1_000;

/// Probes that leave within this time of each other are of one round, and their answers are compared.
const ROUND: Duration = Duration::from_millis(100);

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
    /// The last entry that any holder knew to be committed when this one was heard. A follower's own word does not
    /// do: it learns of commits only as far as its log goes.
    commit: LogIndex,
    /// Whether it lacked entries at one round and has applied none by the next, as when it waits for a snapshot.
    is_stalled: bool,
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
        self.heard.is_none() || (self.is_led() && has_caught_up && !self.lags())
    }

    /// None for a holder of release 0.3.0, which does not say it, and is probed with a linearizable read.
    fn applied(&self) -> Option<LogIndex> {
        let applied = self.standing()?.applied;
        (applied > LogIndex::ZERO).then_some(applied)
    }

    fn lags(&self) -> bool {
        let Some(applied) = self.applied() else { return false };
        self.is_stalled || self.commit.get().saturating_sub(applied.get()) > LAG_ENTRIES_MAX
    }

    fn note(&mut self, heard: Heard) {
        let is_next_round = self.heard.is_some_and(|known| heard.asked_at > known.asked_at + ROUND);
        let before = self.applied();
        self.heard = Some(heard);
        let stands_still =
            before.is_some_and(|applied| applied < self.commit) && self.applied() == before;
        self.is_stalled = stands_still && (is_next_round || self.is_stalled);
        // A revival may have taken the log back.
        self.commit = LogIndex::ZERO;
    }
}

impl Ranking {
    /// Holders of which nothing is known yet.
    pub(super) fn new(nodes: &[NodeId]) -> Self {
        let holder = |node: &NodeId| Holder {
            node: *node,
            heard: None,
            probed_at: None,
            commit: LogIndex::ZERO,
            is_stalled: false,
        };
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
            holder.note(heard);
        }
        self.share_commits();
    }

    /// Holds each holder to the commits that were named up to its own round. Later ones it could not have had.
    fn share_commits(&mut self) {
        let all_heard: Vec<Heard> = self.holders.iter().filter_map(|holder| holder.heard).collect();
        for holder in &mut self.holders {
            let Some(own) = holder.heard else { continue };
            let earlier = all_heard.iter().filter(|other| other.asked_at <= own.asked_at + ROUND);
            let commits =
                earlier.filter_map(|other| other.standing).map(|standing| standing.commit);
            holder.commit = commits.fold(holder.commit, LogIndex::max);
        }
    }

    /// Puts a holder that has failed a call behind its equals. Calls that wait there stay.
    pub(super) fn put_last(&mut self, node: NodeId) {
        self.holders.sort_by_key(|holder| holder.node == node);
    }

    /// Lets a near holder that has failed a call come before the far ones again.
    pub(super) fn sort_by_distance(&mut self, distance: impl Fn(NodeId) -> Duration) {
        self.holders.sort_by_cached_key(|holder| distance(holder.node));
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

    /// Notes that a holder, which follows the third one, has applied all that it knows to be committed.
    fn note_applied(ranking: &mut Ranking, node: NodeId, asked_at: Instant, index: u64) {
        let index = LogIndex(index);
        let standing =
            led_by(THREE, 1).map(|led| Standing { commit: index, applied: index, ..led });
        ranking.note(node, Heard { asked_at, standing });
    }

    #[test]
    fn a_follower_that_lags_far_or_stands_still_is_no_reader() {
        let mut ranking = Ranking::new(&[ONE, THREE]);
        let start = Instant::now();
        let round = |number: u32| start + 2 * ROUND * number;
        note_applied(&mut ranking, ONE, round(0), 10);
        note_applied(&mut ranking, THREE, round(0), 5_000);
        assert_eq!(ranking.choose(Reader, &[]), Some(THREE));
        assert!(ranking.is_outranked(ONE, Reader, &[]));

        note_applied(&mut ranking, THREE, round(1), 5_010);
        assert_eq!(ranking.choose(Reader, &[]), Some(THREE));
        note_applied(&mut ranking, ONE, round(1), 5_000);
        assert_eq!(ranking.choose(Reader, &[]), Some(ONE));

        note_applied(&mut ranking, ONE, round(2), 5_000);
        assert_eq!(ranking.choose(Reader, &[]), Some(THREE), "it has applied nothing for a round");

        note_applied(&mut ranking, ONE, round(3), 5_010);
        note_applied(&mut ranking, THREE, round(4), 9_000);
        assert_eq!(ranking.choose(Reader, &[]), Some(ONE), "its word is of an earlier round");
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
