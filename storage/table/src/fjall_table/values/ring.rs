//! Records in a circular log, found through a set-associative index. New records overwrite the oldest ones.
//!
//! A cache with an allocation for each entry waits for memory three times in a row at every hit, and fragments the
//! heap. This one waits twice, and can do so for many keys at once.
//!
//! ```text
//! record: stamp (8 bytes) | length of the key (2) | length of the value, or that there is none (2) | key | value
//! slot:   tag of the hash (16 bits) | position of the record (48 bits)
//! ```

use std::hint::black_box;

use crate::memory::{Piece, prefetch};

const HEAD_BYTES: usize = 12;

/// In place of the length of a value.
const ABSENT: u16 = u16::MAX;

/// Bytes of the log for each slot of the index.
const BYTES_PER_SLOT: usize = 128;

/// The slots of one set fill a line of the processor's cache.
const WAYS: usize = 8;

const POSITION_MASK: u64 = (1 << 48) - 1;

/// An unused slot. No record has this position.
const FREE: u64 = 0;

/// A key, and its value unless it has none.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Record<'a> {
    pub(super) stamp: u64,
    pub(super) key: &'a [u8],
    pub(super) value: Option<&'a [u8]>,
}

/// A record that was found.
pub(super) struct Hit<'a> {
    pub(super) record: Record<'a>,
    /// Whether it is overwritten soon, unless it is inserted again.
    pub(super) is_old: bool,
}

/// Has at most one record of a key, which is the one that was inserted last.
pub(super) struct Ring {
    sets: Vec<[u64; WAYS]>,
    /// Allocated as the first lap reaches them. No record spans two.
    pieces: Vec<Piece>,
    /// A power of two.
    capacity: u64,
    /// The position of the next record. It counts bytes over all laps.
    end: u64,
}

impl Record<'_> {
    fn bytes(&self) -> usize {
        HEAD_BYTES + self.key.len() + self.value.map_or(0, <[u8]>::len)
    }
}

impl Ring {
    /// A log of at most so many bytes, but at least 1 KiB. The index takes a sixteenth more.
    pub(super) fn new(bytes_max: u64) -> Self {
        let set_bytes = (WAYS * BYTES_PER_SLOT) as u64;
        let capacity = 1 << bytes_max.max(set_bytes).ilog2();
        let sets = vec![[FREE; WAYS]; (capacity / set_bytes) as usize];
        Self { sets, pieces: Vec::new(), capacity, end: capacity }
    }

    pub(super) fn get(&self, hash: u64, key: &[u8]) -> Option<Hit<'_>> {
        let (_, position) = self.find(hash, key)?;
        Some(Hit { record: self.record(position), is_old: self.is_old(position) })
    }

    /// Replaces the key's record. One that is too large is not kept.
    pub(super) fn insert(&mut self, hash: u64, record: Record<'_>) {
        let length = record.bytes();
        if let Some((_, position)) = self.find(hash, record.key)
            && !self.is_old(position)
            && length <= self.record(position).bytes()
        {
            return self.write(position, record);
        }
        self.remove(hash, record.key);
        if length >= usize::from(ABSENT) || length as u64 > self.capacity / 2 {
            return;
        }
        let position = self.allocate(length as u64);
        self.write(position, record);
        let set = self.set_of(hash);
        let oldest = self.sets[set].iter_mut().min_by_key(|slot| **slot & POSITION_MASK);
        *oldest.expect("a set has slots") = (hash & !POSITION_MASK) | position;
    }

    pub(super) fn remove(&mut self, hash: u64, key: &[u8]) {
        if let Some((way, _)) = self.find(hash, key) {
            let set = self.set_of(hash);
            self.sets[set][way] = FREE;
        }
    }

    /// Brings the records of these hashes into the processor's caches.
    pub(super) fn prefetch(&self, hashes: &[u64]) {
        for &hash in hashes {
            black_box(self.sets[self.set_of(hash)][0]);
        }
        let found = Vec::from_iter(hashes.iter().filter_map(|&hash| self.candidates(hash).next()));
        for &(_, position) in &found {
            black_box(self.bytes_from(position)[0]);
        }
        for (_, position) in found {
            prefetch(self.record(position).value.unwrap_or_default());
        }
    }

    fn set_of(&self, hash: u64) -> usize {
        hash as usize & (self.sets.len() - 1)
    }

    /// The ways and positions of the intact records whose hashes have this tag.
    fn candidates(&self, hash: u64) -> impl Iterator<Item = (usize, u64)> {
        let slots = self.sets[self.set_of(hash)].iter().enumerate();
        let tagged = slots.filter(move |(_, slot)| (**slot ^ hash) <= POSITION_MASK);
        let positions = tagged.map(|(way, slot)| (way, slot & POSITION_MASK));
        positions.filter(|(_, position)| self.end - position < self.capacity)
    }

    fn find(&self, hash: u64, key: &[u8]) -> Option<(usize, u64)> {
        self.candidates(hash).find(|(_, position)| self.record(*position).key == key)
    }

    fn is_old(&self, position: u64) -> bool {
        self.end - position > self.capacity / 4 * 3
    }

    fn allocate(&mut self, length: u64) -> u64 {
        if self.end > POSITION_MASK - self.capacity {
            *self = Self::new(self.capacity);
        }
        let piece_bytes = self.capacity.min(Piece::BYTES as u64);
        if self.end % piece_bytes + length > piece_bytes {
            self.end = self.end.next_multiple_of(piece_bytes);
        }
        let position = self.end;
        self.end += length;
        let (piece, _) = self.locate(position);
        if piece == self.pieces.len() {
            self.pieces.push(Piece::after(&self.pieces));
        }
        position
    }

    /// The piece of a position, and the offset within it.
    fn locate(&self, position: u64) -> (usize, usize) {
        let offset = (position & (self.capacity - 1)) as usize;
        (offset / Piece::BYTES, offset % Piece::BYTES)
    }

    fn bytes_from(&self, position: u64) -> &[u8] {
        let (piece, offset) = self.locate(position);
        &self.pieces[piece].bytes()[offset..]
    }

    #[inline]
    fn record(&self, position: u64) -> Record<'_> {
        let (head, rest) = self.bytes_from(position).split_at(HEAD_BYTES);
        let stamp = u64::from_le_bytes(*head.first_chunk().expect("a head begins with its stamp"));
        let (key, rest) = rest.split_at(u16::from_le_bytes([head[8], head[9]]).into());
        let value_bytes = u16::from_le_bytes([head[10], head[11]]);
        let value = (value_bytes != ABSENT).then(|| &rest[..value_bytes.into()]);
        Record { stamp, key, value }
    }

    fn write(&mut self, position: u64, record: Record<'_>) {
        let (piece, offset) = self.locate(position);
        let room = self.pieces[piece].room(offset..offset + record.bytes());
        let (head, rest) = room.split_at_mut(HEAD_BYTES);
        let value_bytes = record.value.map_or(ABSENT, |value| value.len() as u16);
        head[..8].copy_from_slice(&record.stamp.to_le_bytes());
        head[8..10].copy_from_slice(&(record.key.len() as u16).to_le_bytes());
        head[10..].copy_from_slice(&value_bytes.to_le_bytes());
        let (key, value) = rest.split_at_mut(record.key.len());
        key.copy_from_slice(record.key);
        value.copy_from_slice(record.value.unwrap_or_default());
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    /// Inserts and removes for several laps, with keys that share their hashes in pairs.
    fn compare_with_a_map(mut ring: Ring, value_bytes_max: u64) {
        let mut newest = BTreeMap::new();
        let mut hits = 0;
        for stamp in 0..5000_u64 {
            let random = xxh3_64(&stamp.to_le_bytes());
            let key = [random as u8];
            let hash = xxh3_64(&[key[0] / 2]);
            ring.prefetch(&[hash]);
            if let Some(Hit { record, .. }) = ring.get(hash, &key) {
                assert_eq!(newest[&key], (record.stamp, record.value.map(<[u8]>::to_vec)));
                hits += 1;
            }
            if stamp.is_multiple_of(11) {
                ring.remove(hash, &key);
                newest.remove(&key);
                continue;
            }
            let length = ((random >> 8) % value_bytes_max) as usize;
            let value = (!stamp.is_multiple_of(7)).then(|| vec![stamp as u8; length]);
            ring.insert(hash, Record { stamp, key: &key, value: value.as_deref() });
            newest.insert(key, (stamp, value));
        }
        assert!((100..4500).contains(&hits), "{hits}");
        let held: usize = ring.pieces.iter().map(|piece| piece.bytes().len()).sum();
        assert!(held as u64 <= ring.capacity);
    }

    #[test]
    fn a_hit_is_the_newest_record_of_its_key_whatever_was_evicted() {
        compare_with_a_map(Ring::new(8 << 10), 20);
        compare_with_a_map(Ring::new(8 << 10), 500);
        compare_with_a_map(Ring::new(4 << 20), 80_000);
    }

    #[test]
    fn positions_begin_anew_before_they_outgrow_their_bits() {
        let end = POSITION_MASK + 1 - (64 << 10);
        compare_with_a_map(Ring { end, ..Ring::new(8 << 10) }, 500);
    }
}
