//! A set of keys that is small enough to travel with every call.

use alloc::vec::Vec;
use core::mem;

use bytes::Bytes;
use serde::{Deserialize, Serialize};

use crate::KeySpan;

/// Most runs of keys in a cover.
const RUNS_MAX: usize = 32;

/// Most bytes of the key at which a run starts or ends.
const BOUND_BYTES_MAX: usize = 128;

/// A set of keys that includes every span that was added, and perhaps more: when it has too many runs, their bounds are
/// cut to ever shorter prefixes until enough of them have merged.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Cover {
    /// In order. They neither overlap nor touch.
    runs: Vec<Run>,
    /// By how much its bounds are shorter than [`BOUND_BYTES_MAX`] allows.
    #[serde(skip)]
    bytes_cut: usize,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Run {
    start: Bytes,
    end: End,
}

/// The order of the variants makes `Never` the largest.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
enum End {
    Before(Bytes),
    Never,
}

impl Cover {
    /// The keys of a span and no others, however long its bounds are.
    pub(super) fn exactly(span: &KeySpan) -> Self {
        Self { runs: Vec::from([Run::of(span)]), bytes_cut: 0 }
    }

    /// All keys.
    pub(super) fn everything() -> Self {
        Self::exactly(&KeySpan::From(Bytes::new()))
    }

    /// How many runs of consecutive keys it has.
    pub(super) fn runs(&self) -> usize {
        self.runs.len()
    }

    pub(super) fn contains(&self, key: &[u8]) -> bool {
        self.run_with(key).is_some()
    }

    /// Whether it has every key of a span.
    pub(super) fn includes(&self, span: &KeySpan) -> bool {
        let Some(run) = self.run_with(span.start()) else { return false };
        match span {
            KeySpan::One(_) => true,
            KeySpan::From(_) => run.end == End::Never,
            KeySpan::Between { end, .. } => run.end.reaches(end),
        }
    }

    /// Adds the keys of a span that is not empty.
    pub(super) fn add(&mut self, span: &KeySpan) {
        if self.includes(span) {
            return;
        }
        self.insert(Run::of(span).shortened(BOUND_BYTES_MAX - self.bytes_cut));
        // Bounds of no bytes make one run of all keys, so this ends.
        while self.runs.len() > RUNS_MAX {
            self.coarsen();
        }
    }

    fn run_with(&self, key: &[u8]) -> Option<&Run> {
        let started = self.runs.partition_point(|run| run.start[..] <= *key);
        self.runs[..started].last().filter(|run| run.end.is_after(key))
    }

    /// Joins a run with those that it overlaps or touches.
    fn insert(&mut self, mut new: Run) {
        let first = self.runs.partition_point(|run| !run.end.reaches(&new.start));
        let beyond = self.runs.partition_point(|run| new.end.reaches(&run.start));
        for run in self.runs.drain(first..beyond) {
            new.start = new.start.min(run.start);
            new.end = new.end.max(run.end);
        }
        self.runs.insert(first, new);
    }

    /// Takes a byte off the longest bounds. Later spans get no longer ones, so that further keys of the same kind
    /// seldom change the cover.
    fn coarsen(&mut self) {
        self.bytes_cut += 1;
        for run in mem::take(&mut self.runs) {
            self.insert(run.shortened(BOUND_BYTES_MAX - self.bytes_cut));
        }
    }
}

impl Run {
    fn of(span: &KeySpan) -> Self {
        let end = match span {
            KeySpan::One(key) => End::Before([&key[..], &[0]].concat().into()),
            KeySpan::From(_) => End::Never,
            KeySpan::Between { end, .. } => End::Before(end.clone()),
        };
        Self { start: span.start().clone(), end }
    }

    /// At least the same keys, between short bounds. These are copies, so that they keep no request in memory.
    fn shortened(self, bytes_max: usize) -> Self {
        let start = Bytes::copy_from_slice(&self.start[..self.start.len().min(bytes_max)]);
        let end = match self.end {
            End::Before(end) if end.len() > bytes_max => End::of_prefix(&end[..bytes_max]),
            End::Before(end) => End::Before(Bytes::copy_from_slice(&end)),
            End::Never => End::Never,
        };
        Self { start, end }
    }
}

impl End {
    /// Where the keys with a prefix end.
    fn of_prefix(prefix: &[u8]) -> Self {
        let end = KeySpan::prefix_end(prefix);
        if matches!(end[..], [0]) { Self::Never } else { Self::Before(end) }
    }

    /// Whether a run that has started goes on to include this key.
    fn is_after(&self, key: &[u8]) -> bool {
        match self {
            Self::Before(end) => end[..] > *key,
            Self::Never => true,
        }
    }

    /// Whether a run that has started includes all keys before this one.
    fn reaches(&self, key: &[u8]) -> bool {
        match self {
            Self::Before(end) => end[..] >= *key,
            Self::Never => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn one(key: String) -> KeySpan {
        KeySpan::One(key.into())
    }

    /// Keys that meet often, some of them longer than a bound may be.
    fn key() -> impl Strategy<Value = Bytes> {
        let byte = proptest::sample::select(vec![0_u8, 1, 2, 3, 4, 254, 255]);
        let tail = proptest::collection::vec(byte, 1..5);
        let head = proptest::sample::select(vec![0, 0, 0, BOUND_BYTES_MAX - 2]);
        (head, tail).prop_map(|(head, tail)| Bytes::from([vec![255; head], tail].concat()))
    }

    fn span() -> impl Strategy<Value = KeySpan> {
        let with_prefix = |key: Bytes| KeySpan::parse(&key, &KeySpan::prefix_end(&key));
        prop_oneof![9 => key().prop_map(KeySpan::One), 1 => key().prop_map(with_prefix)]
    }

    #[test]
    fn few_spans_are_covered_exactly() {
        let mut cover = Cover::default();
        cover.add(&KeySpan::Between { start: "b".into(), end: "d".into() });
        cover.add(&KeySpan::Between { start: "d".into(), end: "f".into() });
        cover.add(&KeySpan::One("h".into()));
        cover.add(&KeySpan::From("x".into()));
        let keys = ["a", "b", "d", "f", "h", "h0", "w", "z"];
        let covered: Vec<&str> =
            keys.into_iter().filter(|key| cover.contains(key.as_bytes())).collect();
        assert_eq!(covered, ["b", "d", "h", "z"]);
        assert_eq!(cover.runs(), 3);
        assert!(cover.includes(&KeySpan::Between { start: "c".into(), end: "f".into() }));
        assert!(!cover.includes(&KeySpan::Between { start: "c".into(), end: "g".into() }));
        assert!(!cover.includes(&KeySpan::From("h".into())));
    }

    #[test]
    fn many_keys_of_one_kind_change_the_cover_seldom_and_leave_others_out() {
        let mut cover = Cover::default();
        let mut changes = 0;
        for number in 0..100_000 {
            let span = one(format!("idle/{number:06}"));
            changes += usize::from(!cover.includes(&span));
            cover.add(&span);
        }
        assert!(changes < 2_000, "{changes} changes");
        assert!(cover.contains(b"idle/000000") && !cover.contains(b"busy"));
    }

    proptest! {
        #[test]
        fn a_cover_stays_small_and_loses_no_span(
            spans in proptest::collection::vec(span(), 0..120),
            probes in proptest::collection::vec(key(), 20),
        ) {
            let mut cover = Cover::default();
            for span in &spans {
                cover.add(span);
            }
            prop_assert!(cover.runs() <= RUNS_MAX);
            for pair in cover.runs.windows(2) {
                prop_assert!(!pair[0].end.reaches(&pair[1].start));
            }
            for span in &spans {
                prop_assert!(cover.includes(span));
                for key in probes.iter().chain([span.start()]) {
                    prop_assert_eq!(Cover::exactly(span).contains(key), span.contains(key));
                    prop_assert!(cover.contains(key) || !span.contains(key));
                }
            }
        }
    }
}
