//! A summary of a replica's log that outlasts compaction, by which two replicas find out whether their logs have forked.
//!
//! Raft takes two entries with the same term and index for the same entry (§5.3). That fails once a majority is rolled
//! back to older disks, and gives out terms and indexes a second time. So each replica keeps, for each of its latest terms,
//! the range of its entries and the digest of its first command. A command bears the time of its proposal, so the digest
//! tells two terms of one number apart.
//!
//! Each record is true by itself. A history with gaps may therefore miss a fork, but never reports one wrongly.

use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;

use onefold_raft::{Entry, Payload, Raft};
use onefold_types::{LogIndex, NodeId, Term};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// Most terms that a history covers.
const TERMS_MAX: usize = 128;

/// Identifies one command in a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct CommandDigest {
    term: Term,
    index: LogIndex,
    hash: u64,
}

impl CommandDigest {
    /// The digest of an entry, if that is a command.
    pub(crate) fn of(entry: &Entry) -> Option<Self> {
        let Payload::Command(command) = &entry.payload else { return None };
        Some(Self { term: entry.term, index: entry.index, hash: xxh3_64(command) })
    }

    fn contradicts(self, other: Self) -> bool {
        self.term == other.term && self.index == other.index && self.hash != other.hash
    }
}

/// Consecutive entries of one term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct TermRange {
    term: Term,
    first: LogIndex,
    last: LogIndex,
    first_command: Option<CommandDigest>,
}

impl TermRange {
    /// Whether the range has something else in the place of a command. A term has one leader, so two logs of one history
    /// never differ within a term, committed or not.
    fn contradicts(&self, command: CommandDigest) -> bool {
        let is_inside = (self.first..=self.last).contains(&command.index);
        let differs = |own: CommandDigest| command.index < own.index || own.contradicts(command);
        self.term == command.term && is_inside && self.first_command.is_none_or(differs)
    }
}

/// A position up to which a log was committed. Kept outside its group, it shows whether all replicas were rolled back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watermark(TermRange);

/// The latest terms of a log, the oldest first. The order of all fields in it is a format.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct History(VecDeque<TermRange>);

impl History {
    /// Takes in the next entry. Answers whether the history has to be stored again: otherwise
    /// [`resume`](Self::resume) can restore the change.
    pub(crate) fn record(&mut self, entry: &Entry) -> bool {
        if let Some(range) = self.0.back_mut()
            && range.term == entry.term
            && range.last.next() == entry.index
        {
            range.last = entry.index;
            if range.first_command.is_some() {
                return false;
            }
            range.first_command = CommandDigest::of(entry);
            return true;
        }
        if self.0.len() >= TERMS_MAX {
            self.0.pop_front();
        }
        self.0.push_back(TermRange {
            term: entry.term,
            first: entry.index,
            last: entry.index,
            first_command: CommandDigest::of(entry),
        });
        true
    }

    /// Extends a stored history to the last entry that was applied. It keeps a gap where a release that records no
    /// history has applied a term's first command.
    pub(crate) fn resume(&mut self, term: Term, applied: LogIndex) {
        if let Some(range) = self.0.back_mut()
            && range.term == term
            && range.first_command.is_some()
        {
            range.last = applied;
        }
    }

    /// The end of a history of committed entries; `None` while it is empty. Later terms without a command are left
    /// out, since they hold no write and look alike in every history.
    pub fn watermark(&self) -> Option<Watermark> {
        let with_command = self.0.iter().rfind(|range| range.first_command.is_some());
        with_command.or(self.0.back()).copied().map(Watermark)
    }

    /// Whether a history of committed entries lacks some of those up to the watermark. A replica that lags lacks
    /// them too, so only the history after a linearizable read proves a loss.
    pub fn has_lost(&self, Watermark(range): Watermark) -> bool {
        let marked = LogSummary::of_committed(Self([range].into()), BTreeSet::new());
        let own = LogSummary::of_committed(self.clone(), BTreeSet::new());
        own.commit < marked.commit || own.has_forked_from(&marked)
    }

    /// The term and the index of the last entry that was recorded.
    pub(crate) fn end(&self) -> (Term, LogIndex) {
        self.0.back().map(|range| (range.term, range.last)).unwrap_or_default()
    }
}

/// What a replica tells another one of its log.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogSummary {
    /// The history up to the end of the log, committed or not.
    pub(crate) history: History,
    pub(crate) commit: LogIndex,
    /// The commands at the ends of both logs. They show a fork within a term, which machines cause that are rolled back
    /// with their memory.
    pub(crate) samples: Vec<CommandDigest>,
    /// The group's voters in this history.
    pub(crate) voters: BTreeSet<NodeId>,
}

impl LogSummary {
    /// Most samples in a summary: one for each log.
    const SAMPLES_MAX: usize = 2;

    /// Summarizes a log that goes on from `history`, for a replica whose own log ends at `their_end`.
    pub fn new(mut history: History, raft: &Raft, their_end: Option<LogIndex>) -> Self {
        let (_, recorded) = history.end();
        let first = raft.first_index().max(recorded.next());
        let last = raft.last_index();
        for entry in raft.entries(first, last, usize::MAX) {
            history.record(&entry);
        }
        let mut samples = Vec::new();
        for index in their_end.into_iter().chain([last]) {
            samples.extend(raft.entries(index, index, 0).first().and_then(CommandDigest::of));
        }
        let voters = raft.membership().voters.clone();
        Self { history, commit: raft.commit_index(), samples, voters }
    }

    /// Summarizes only the entries that a replica has applied.
    pub fn of_committed(history: History, voters: BTreeSet<NodeId>) -> Self {
        let (_, commit) = history.end();
        Self { history, commit, samples: Vec::new(), voters }
    }

    /// Whether a replica can have sent it. Comparing takes quadratic time.
    pub fn is_bounded(&self) -> bool {
        self.history.0.len() <= TERMS_MAX && self.samples.len() <= Self::SAMPLES_MAX
    }

    /// Whether no run of Raft can have made both logs. The two summaries may be of any two moments.
    pub fn has_forked_from(&self, other: &Self) -> bool {
        self.contradicts(other) || other.contradicts(self)
    }

    fn contradicts(&self, other: &Self) -> bool {
        let has_other_command = other.commands().any(|command| {
            self.history.0.iter().any(|range| range.contradicts(command))
                || self.samples.iter().any(|sample| sample.contradicts(command))
        });
        // Along the committed entries, terms never go back.
        let has_later_term_sooner = self.committed().any(|own| {
            other.committed().any(|theirs| own.term > theirs.term && own.first <= theirs.last)
        });
        has_other_command || has_later_term_sooner
    }

    fn commands(&self) -> impl Iterator<Item = CommandDigest> {
        let first_commands = self.history.0.iter().filter_map(|range| range.first_command);
        first_commands.chain(self.samples.iter().copied())
    }

    fn committed(&self) -> impl Iterator<Item = TermRange> {
        let begun = self.history.0.iter().filter(|range| range.first <= self.commit);
        begun.map(|range| TermRange { last: range.last.min(self.commit), ..*range })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Each word is an entry: one digit for its term, and then its command, if it has one.
    fn entries(log: &str) -> Vec<Entry> {
        let entry = |(index, word): (u64, &str)| {
            let (term, command) = word.split_at(1);
            let payload = match command {
                "" => Payload::Empty,
                _ => Payload::Command(command.to_owned().into()),
            };
            Entry { term: Term(term.parse().unwrap()), index: LogIndex(index), payload }
        };
        (1..).zip(log.split(' ')).map(entry).collect()
    }

    fn summary(log: &str, commit: u64) -> LogSummary {
        let mut summary = LogSummary { commit: LogIndex(commit), ..LogSummary::default() };
        for entry in entries(log) {
            summary.history.record(&entry);
            summary.samples = Vec::from_iter(CommandDigest::of(&entry));
        }
        summary
    }

    #[test]
    fn logs_that_raft_can_make_have_not_forked() {
        let leader = summary("1 1a 1b 3 3c 3d", 6);
        for (log, commit) in [("1", 0), ("1 1a 1b 3", 4), ("1 1a 1b 1x 1y", 3), ("1 1a 2 2x", 2)] {
            assert!(!leader.has_forked_from(&summary(log, commit)), "{log}");
        }
    }

    #[test]
    fn a_fork_is_found_whichever_terms_the_two_sides_have_reached() {
        let original = summary("1 1a 2 2b 2c", 5);
        let forks = [
            ("1 1a 2 2x", 0),
            ("1 1a 2 2 2x 2y", 0),
            ("1 1a 2 2b 2x", 0),
            ("1 1a 3", 3),
            ("1 1a 1x", 3),
            ("1 1a 2 2b 3 3x 4 4y", 8),
        ];
        for (log, commit) in forks {
            assert!(original.has_forked_from(&summary(log, commit)), "{log}");
        }
    }

    #[test]
    fn a_watermark_is_lost_by_a_rollback_however_much_follows() {
        let watermark = summary("1 1a 2 2b 2c 3", 6).history.watermark().unwrap();
        for log in ["1 1a 2 2b 2c", "1 1a 2 2b 2c 2d", "1 1a 2 2b 2c 3 3d"] {
            assert!(!summary(log, 0).history.has_lost(watermark), "{log}");
        }
        for log in ["1 1a", "1 1a 2 2b", "1 1a 2 2x 2y 3", "1 1a 2 2b 3 3x 3y", "1 2 2x 2y 2z 2w"] {
            assert!(summary(log, 0).history.has_lost(watermark), "{log}");
        }
    }

    #[test]
    fn a_history_that_missed_any_entries_agrees_with_the_whole_one() {
        let log = "1 1a 1b 2 2 2c 2d 3 3e";
        let all = entries(log);
        for stop in 0..all.len() {
            for restart in stop.max(1)..all.len() {
                let mut running = History::default();
                let mut history = History::default();
                for entry in &all[..stop] {
                    if running.record(entry) {
                        history = running.clone();
                    }
                }
                history.resume(all[restart - 1].term, all[restart - 1].index);
                assert!(restart > stop || history == running, "a restart alone loses nothing");
                for entry in &all[restart..] {
                    history.record(entry);
                }
                let with_gap = LogSummary { history, ..summary(log, 9) };
                assert!(!with_gap.has_forked_from(&summary(log, 9)), "{stop}..{restart}");
            }
        }
    }
}
