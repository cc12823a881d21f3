//! Ranges of a file that do not overlap, each a part of something that has bytes.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Range;

/// The bytes from `start` to `end` are those of `data` from `skip` on.
#[derive(Clone)]
pub(crate) struct Span<T> {
    pub(crate) start: u64,
    pub(crate) end: u64,
    pub(crate) skip: u64,
    pub(crate) data: T,
}

impl<T: Clone> Span<T> {
    pub(crate) fn new(start: u64, length: u64, data: T) -> Self {
        Self { start, end: start + length, skip: 0, data }
    }

    pub(crate) fn length(&self) -> u64 {
        self.end - self.start
    }

    /// Where it lies in its data.
    pub(crate) fn inner(&self) -> Range<u64> {
        self.skip..self.skip + self.length()
    }

    /// Splits off its first bytes.
    pub(crate) fn take_front(&mut self, length: u64) -> Self {
        let front = Self { end: self.start + length, ..self.clone() };
        self.start += length;
        self.skip += length;
        front
    }

    fn clipped(&self, range: &Range<u64>) -> Option<Self> {
        let (start, end) = (self.start.max(range.start), self.end.min(range.end));
        (start < end).then(|| Self {
            start,
            end,
            skip: self.skip + (start - self.start),
            data: self.data.clone(),
        })
    }
}

/// By their ends.
#[derive(Clone)]
pub(crate) struct Ranges<T>(BTreeMap<u64, Span<T>>);

impl<T: Clone> Ranges<T> {
    pub(crate) fn new() -> Self {
        Self(BTreeMap::new())
    }

    pub(crate) fn len(&self) -> usize {
        self.0.len()
    }

    /// Where the last one ends; zero if there is none.
    pub(crate) fn end(&self) -> u64 {
        self.0.last_key_value().map_or(0, |(end, _)| *end)
    }

    fn overlapping(&self, range: Range<u64>) -> impl Iterator<Item = &Span<T>> {
        let later = self.0.range(range.start.saturating_add(1)..).map(|(_, span)| span);
        later.take_while(move |span| span.start < range.end && !range.is_empty())
    }

    /// The parts that lie in a range, ascending.
    pub(crate) fn within(&self, range: Range<u64>) -> impl Iterator<Item = Span<T>> {
        self.overlapping(range.clone()).filter_map(move |span| span.clipped(&range))
    }

    pub(crate) fn remove(&mut self, range: Range<u64>) {
        for span in self.overlapping(range.clone()).cloned().collect::<Vec<_>>() {
            self.0.remove(&span.end);
            let rest = [span.clipped(&(0..range.start)), span.clipped(&(range.end..u64::MAX))];
            self.0.extend(rest.into_iter().flatten().map(|span| (span.end, span)));
        }
    }

    /// Puts a span over what is there.
    pub(crate) fn insert(&mut self, span: Span<T>) {
        if span.start < span.end {
            self.remove(span.start..span.end);
            let former = self.0.insert(span.end, span);
            assert!(former.is_none(), "what lay under a new span was removed");
        }
    }

    pub(crate) fn into_spans(self) -> impl Iterator<Item = Span<T>> {
        self.0.into_values()
    }

    pub(crate) fn check_invariants(&self) {
        let mut free_from = 0;
        for (end, span) in &self.0 {
            assert_eq!(*end, span.end, "a span is found by its end");
            assert!(span.start < span.end, "no span is empty");
            assert!(free_from <= span.start, "no two spans overlap");
            free_from = span.end;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_three_spans_leave_each_byte_to_the_last_that_has_it() {
        let mut all: Vec<Range<u64>> = Vec::new();
        for start in 0..5_u64 {
            all.extend((start..=5).map(|end| start..end));
        }
        let count = all.len();
        for choice in 0..count.pow(3) {
            let mut ranges = Ranges::new();
            let mut expected: BTreeMap<u64, (u32, u64)> = BTreeMap::new();
            for turn in 0..3_u32 {
                let range = all[choice / count.pow(turn) % count].clone();
                ranges.insert(Span::new(range.start, range.end - range.start, turn));
                ranges.check_invariants();
                expected.extend(range.clone().map(|at| (at, (turn, at - range.start))));
            }
            let mut found = BTreeMap::new();
            for span in ranges.into_spans() {
                for (at, inner) in (span.start..span.end).zip(span.inner()) {
                    found.insert(at, (span.data, inner));
                }
            }
            assert_eq!(found, expected);
        }
    }

    #[test]
    #[should_panic(expected = "no two spans overlap")]
    fn spans_that_overlap_are_noticed() {
        let mut ranges = Ranges::new();
        ranges.insert(Span::new(0, 5, ()));
        ranges.0.insert(9, Span::new(4, 5, ()));
        ranges.check_invariants();
    }
}
