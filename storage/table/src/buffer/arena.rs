//! The writes of a buffer, one behind the other in long pieces of memory.
//!
//! A hundred thousand allocations that live for seconds would make every other one miss the processor's caches.
//!
//! ```text
//! record: older position (4 bytes) | length of the key (2) | length of the value, or its kind (2) | key | value
//! ```

use std::hint::black_box;

use bytes::Bytes;

use crate::ValueRef;
use crate::memory::{Piece, prefetch};

const HEAD_BYTES: usize = 8;

/// Values from this length on are not copied. Their records hold their number instead.
const LARGE_BYTES: usize = 1 << 10;

/// In place of the length of a value.
const DELETED: u16 = u16::MAX;
const LARGE: u16 = u16::MAX - 1;

/// In place of an older position.
const NONE: u32 = u32::MAX;

/// Where a record begins. Later records have greater positions.
pub(super) type Position = u32;

#[derive(Default)]
pub(super) struct Arena {
    pieces: Vec<Piece>,
    /// Bytes that are used of the last piece.
    filled: usize,
    large: Vec<Bytes>,
}

/// One write.
pub(super) struct Record<'a> {
    /// The write of the same key before this one.
    pub(super) older: Option<Position>,
    pub(super) key: &'a [u8],
    /// `None` if the key is deleted.
    pub(super) value: Option<ValueRef<'a>>,
}

pub(super) fn narrow(count: usize) -> u32 {
    u32::try_from(count).expect("a buffer is flushed long before it has 4 GiB of records")
}

impl Arena {
    /// Above the positions of all records so far, and not above that of the next.
    pub(super) fn end(&self) -> usize {
        self.pieces.len().saturating_sub(1) * Piece::BYTES + self.filled
    }

    #[inline(always)]
    pub(super) fn append(&mut self, record: Record<'_>) -> Position {
        let number = narrow(self.large.len()).to_le_bytes();
        let (kind, value) = match record.value {
            None => (DELETED, &[][..]),
            Some(large) if large.as_slice().len() >= LARGE_BYTES => {
                self.large.push(large.to_bytes());
                (LARGE, &number[..])
            }
            Some(small) => (small.as_slice().len() as u16, small.as_slice()),
        };
        let key_bytes = u16::try_from(record.key.len()).expect("the sizes of a batch are checked");
        let length = HEAD_BYTES + record.key.len() + value.len();
        let (head, rest) = self.allocate(length).split_at_mut(HEAD_BYTES);
        head[..4].copy_from_slice(&record.older.unwrap_or(NONE).to_le_bytes());
        head[4..6].copy_from_slice(&key_bytes.to_le_bytes());
        head[6..].copy_from_slice(&kind.to_le_bytes());
        rest[..record.key.len()].copy_from_slice(record.key);
        rest[record.key.len()..].copy_from_slice(value);
        narrow(self.end() - length)
    }

    fn allocate(&mut self, length: usize) -> &mut [u8] {
        if self.pieces.is_empty() || self.filled + length > Piece::BYTES {
            self.pieces.push(Piece::after(&self.pieces));
            self.filled = 0;
        }
        let room = self.filled..self.filled + length;
        self.filled = room.end;
        self.pieces.last_mut().expect("the first piece was added above").room(room)
    }

    // Most callers need one field of it.
    #[inline(always)]
    pub(super) fn record(&self, position: Position) -> Record<'_> {
        let (head, rest) = self.bytes_from(position).split_at(HEAD_BYTES);
        let older = u32::from_le_bytes([head[0], head[1], head[2], head[3]]);
        let (key, rest) = rest.split_at(u16::from_le_bytes([head[4], head[5]]).into());
        let value = match u16::from_le_bytes([head[6], head[7]]) {
            DELETED => None,
            LARGE => {
                let number = u32::from_le_bytes([rest[0], rest[1], rest[2], rest[3]]);
                Some(ValueRef::Shared(&self.large[number as usize]))
            }
            length => Some(ValueRef::Borrowed(&rest[..length.into()])),
        };
        Record { older: (older != NONE).then_some(older), key, value }
    }

    /// Brings the beginnings of records into the processor's caches.
    pub(super) fn prefetch_keys(&self, positions: impl Iterator<Item = Position>) {
        for position in positions {
            black_box(self.bytes_from(position)[0]);
        }
    }

    /// The same for whole records.
    pub(super) fn prefetch(&self, positions: impl Iterator<Item = Position> + Clone) {
        self.prefetch_keys(positions.clone());
        for position in positions {
            if let Some(ValueRef::Borrowed(value)) = self.record(position).value {
                prefetch(value);
            }
        }
    }

    #[inline]
    fn bytes_from(&self, position: Position) -> &[u8] {
        let position = position as usize;
        &self.pieces[position / Piece::BYTES].bytes()[position % Piece::BYTES..]
    }
}
