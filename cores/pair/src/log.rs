//! The entries that a member of a pair still needs: for the other one, and for undoing a fault.

use alloc::collections::VecDeque;

use bytes::Bytes;
use onefold_types::service::Position;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// What a log holds up to a position, in one number: two logs with the same mark at one position have the
/// same entries up to it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Mark {
    /// The last entry.
    pub position: Position,
    /// A hash over all entries up to it.
    pub chain: u64,
}

impl Mark {
    /// The mark after one more entry.
    #[must_use]
    pub fn followed_by(self, entry: &[u8]) -> Self {
        Self { position: self.position.next(), chain: xxh3_64_with_seed(entry, self.chain) }
    }
}

/// A part of a service's log, kept in memory.
#[derive(Clone, Debug, Default)]
pub struct Log {
    /// What is not kept any more.
    forgotten: Mark,
    entries: VecDeque<Kept>,
    /// Bytes of all entries that were ever appended here.
    appended_bytes: u64,
}

#[derive(Clone, Debug)]
struct Kept {
    /// The log's mark with this entry.
    mark: Mark,
    /// Bytes of the entries that were appended before this one.
    bytes_before: u64,
    entry: Bytes,
}

impl Log {
    /// A log that goes on after another one.
    pub const fn after(mark: Mark) -> Self {
        Self { forgotten: mark, entries: VecDeque::new(), appended_bytes: 0 }
    }

    /// The last entry.
    pub fn end(&self) -> Position {
        self.end_mark().position
    }

    /// The log up to its last entry.
    pub fn end_mark(&self) -> Mark {
        self.entries.back().map_or(self.forgotten, |kept| kept.mark)
    }

    /// The log up to a position, if that is still known.
    pub fn mark(&self, position: Position) -> Option<Mark> {
        match self.place(position) {
            0 => (position == self.forgotten.position).then_some(self.forgotten),
            place => Some(self.entries.get(place - 1)?.mark).filter(|it| it.position == position),
        }
    }

    /// The entry before the first that is kept.
    pub const fn forgotten(&self) -> Position {
        self.forgotten.position
    }

    /// Bytes of what is kept.
    pub fn bytes(&self) -> u64 {
        self.bytes_behind(self.forgotten())
    }

    /// Puts an entry at the end.
    pub fn append(&mut self, entry: Bytes) -> Position {
        let mark = self.end_mark().followed_by(&entry);
        let bytes_before = self.appended_bytes;
        self.appended_bytes += entry.len() as u64;
        self.entries.push_back(Kept { mark, bytes_before, entry });
        mark.position
    }

    /// The entries behind a position.
    ///
    /// # Panics
    /// When some of them are forgotten.
    pub fn behind(&self, position: Position) -> impl Iterator<Item = &Bytes> {
        assert!(position >= self.forgotten(), "entries are needed that were forgotten");
        self.entries.range(self.place(position)..).map(|kept| &kept.entry)
    }

    /// Bytes of the entries behind a position that are kept.
    pub fn bytes_behind(&self, position: Position) -> u64 {
        let first = self.entries.get(self.place(position));
        first.map_or(0, |kept| self.appended_bytes - kept.bytes_before)
    }

    /// Forgets the entries up to a position.
    pub fn forget(&mut self, up_to: Position) {
        let count = self.place(up_to);
        if let Some(last) = self.entries.drain(..count).last() {
            self.forgotten = last.mark;
        }
        let kept = self.end().0 - self.forgotten().0;
        assert_eq!(kept, self.entries.len() as u64, "the log has no holes");
    }

    /// Where the entry behind a position stands among those that are kept.
    fn place(&self, position: Position) -> usize {
        let place = position.0.saturating_sub(self.forgotten().0);
        usize::try_from(place).map_or(self.entries.len(), |place| place.min(self.entries.len()))
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn what_is_forgotten_leaves_its_mark() {
        let mut log = Log::default();
        for entry in [&b"a"[..], b"bc", b"def"] {
            log.append(Bytes::from_static(entry));
        }
        let (second, end) = (log.mark(Position(2)), log.end_mark());
        assert_eq!((log.bytes(), log.bytes_behind(Position(1))), (6, 5));
        log.forget(Position(2));
        assert_eq!((log.mark(Position(1)), log.mark(Position(2))), (None, second));
        assert_eq!((log.bytes(), log.bytes_behind(Position::ZERO)), (3, 3));
        assert_eq!(log.behind(Position(2)).collect::<Vec<_>>(), [&b"def"[..]]);
        log.forget(Position(9));
        assert_eq!((log.end_mark(), log.bytes(), log.forgotten()), (end, 0, Position(3)));

        // Another entry makes another log, whatever follows.
        let mut other = Log::after(Mark::default());
        for entry in [&b"x"[..], b"bc", b"def"] {
            other.append(Bytes::from_static(entry));
        }
        assert_ne!(other.end_mark(), end);
    }
}
