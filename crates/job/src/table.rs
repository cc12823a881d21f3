//! The hash table in which a map task combines.
//!
//! In WebAssembly, `memcmp` goes byte by byte and `memcpy` calls the runtime, which makes a general table slow
//! for short keys. Here such a key is two numbers within its slot. Lookups are made several at a time, so that
//! their cache misses overlap.

use std::hint::black_box;
use std::num::NonZeroU32;

use crate::Combiner;

const SLOTS_MIN: usize = 256;

/// The longest key that a slot holds.
const SHORT_BYTES_MAX: usize = 16;

/// Pairs that are looked up together.
const WAITING_MAX: usize = 32;

/// A combiner with the table's loop compiled for it, which saves an indirect call for each pair.
pub(crate) trait TableCombiner<V>: Combiner<V> {
    fn settle(&self, table: &mut Table<V>);
}

impl<V, C: Combiner<V>> TableCombiner<V> for C {
    fn settle(&self, table: &mut Table<V>) {
        table.settle(self);
    }
}

/// Open addressing with linear probing, at most half full.
pub(crate) struct Table<V> {
    slots: Vec<Option<Slot<V>>>,
    long_keys: Vec<u8>,
    entries: usize,
    /// Pairs with short keys that are not combined yet.
    waiting: Vec<Slot<V>>,
}

struct Slot<V> {
    /// The [`ends`] of a short key; of a long one, its start in `long_keys` and 0.
    key: (u64, u64),
    length: u32,
    /// Never zero, so that an empty slot needs no tag.
    hash: NonZeroU32,
    value: V,
}

impl<V> Table<V> {
    pub(crate) fn new() -> Self {
        let slots = (0..SLOTS_MIN).map(|_| None).collect();
        Self { slots, long_keys: Vec::new(), entries: 0, waiting: Vec::new() }
    }

    /// The memory that its entries need, without what values own.
    pub(crate) fn bytes(&self) -> usize {
        self.long_keys.len() + 2 * self.entries * size_of::<Slot<V>>()
    }

    /// Takes a pair, and says whether it is time to [`settle`](Self::settle) and to check the size.
    #[inline]
    pub(crate) fn add(&mut self, key: &[u8], value: V, combiner: &dyn TableCombiner<V>) -> bool {
        if key.len() > SHORT_BYTES_MAX {
            self.add_long(key, value, combiner);
            return true;
        }
        let (key, length) = (ends(key), key.len() as u32);
        self.waiting.push(Slot { key, length, hash: hash(length.into(), key), value });
        self.waiting.len() == WAITING_MAX
    }

    /// Combines the pairs that wait.
    fn settle(&mut self, combiner: &impl Combiner<V>) {
        let mut waiting = std::mem::take(&mut self.waiting);
        // WebAssembly has no prefetch, but loads on which no branch depends serve as one.
        black_box(waiting.iter().filter(|new| self.slots[self.home(new.hash)].is_some()).count());
        for new in waiting.drain(..) {
            let at = self.find(new.hash, |slot| (slot.key, slot.length) == (new.key, new.length));
            match &mut self.slots[at] {
                Some(slot) => combiner.combine(&mut slot.value, new.value),
                None => self.insert(at, new),
            }
        }
        self.waiting = waiting;
    }

    /// Empties a table that is settled.
    pub(crate) fn drain(&mut self, mut take: impl FnMut(&[u8], V)) {
        assert!(self.waiting.is_empty());
        for Slot { key, length, value, .. } in self.slots.iter_mut().filter_map(Option::take) {
            match length as usize {
                length @ ..=SHORT_BYTES_MAX => take(&from_ends(key, length)[..length], value),
                length => take(&self.long_keys[key.0 as usize..][..length], value),
            }
        }
        self.long_keys.clear();
        self.entries = 0;
    }

    fn add_long(&mut self, key: &[u8], value: V, combiner: &dyn TableCombiner<V>) {
        let (words, length) = (key[8..].as_chunks().0.iter().copied(), key.len() as u32);
        let hash = hash(words.map(u64::from_le_bytes).fold(length.into(), mix), ends(key));
        let at = self.find(hash, |slot| {
            (slot.hash, slot.length) == (hash, length)
                && self.long_keys[slot.key.0 as usize..].starts_with(key)
        });
        if let Some(slot) = &mut self.slots[at] {
            return combiner.combine(&mut slot.value, value);
        }
        self.insert(at, Slot { key: (self.long_keys.len() as u64, 0), length, hash, value });
        self.long_keys.extend_from_slice(key);
    }

    fn home(&self, hash: NonZeroU32) -> usize {
        (hash.get() >> 1) as usize & (self.slots.len() - 1)
    }

    /// The slot that matches, or else the empty one where it would be.
    #[inline]
    fn find(&self, hash: NonZeroU32, matches: impl Fn(&Slot<V>) -> bool) -> usize {
        let mut at = self.home(hash);
        while self.slots[at].as_ref().is_some_and(|slot| !matches(slot)) {
            at = (at + 1) & (self.slots.len() - 1);
        }
        at
    }

    #[inline(never)]
    fn insert(&mut self, at: usize, slot: Slot<V>) {
        self.slots[at] = Some(slot);
        self.entries += 1;
        if 2 * self.entries > self.slots.len() {
            let larger = (0..2 * self.slots.len()).map(|_| None).collect();
            for slot in std::mem::replace(&mut self.slots, larger).into_iter().flatten() {
                let at = self.find(slot.hash, |_| false);
                self.slots[at] = Some(slot);
            }
        }
    }
}

/// The first and the last bytes of a key, which may overlap.
#[inline]
fn ends(key: &[u8]) -> (u64, u64) {
    if let Some((first, last)) = key.first_chunk().zip(key.last_chunk()) {
        (u64::from_le_bytes(*first), u64::from_le_bytes(*last))
    } else if let Some((first, last)) = key.first_chunk().zip(key.last_chunk()) {
        (u32::from_le_bytes(*first).into(), u32::from_le_bytes(*last).into())
    } else if let Some(&last) = key.last() {
        (u16::from_le_bytes([key[0], key[key.len() / 2]]).into(), last.into())
    } else {
        (0, 0)
    }
}

/// Bytes that begin with the short key which has these ends.
fn from_ends((first, last): (u64, u64), length: usize) -> [u8; SHORT_BYTES_MAX] {
    let last_bytes = [8, 4, 1].into_iter().find(|bytes| length >= *bytes).unwrap_or(0);
    (u128::from(first) | u128::from(last) << (8 * (length - last_bytes))).to_le_bytes()
}

#[inline]
fn hash(seed: u64, (first, last): (u64, u64)) -> NonZeroU32 {
    // Numbers differ in the highest bytes of a word, which one round does not bring all the way down.
    NonZeroU32::MIN | mix(mix(mix(seed, first), last), 0) as u32
}

#[inline]
fn mix(hash: u64, word: u64) -> u64 {
    let product = (hash ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    product ^ (product >> 32)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_that_differ_in_one_byte_or_in_length_keep_their_values_in_order() {
        let key = |length: u8, set: u8| (0..length).map(|at| u8::from(at == set)).collect();
        let mut keys: Vec<Vec<u8>> =
            (0..50).flat_map(|length| (0..=length).map(move |set| key(length, set))).collect();
        let (mut table, append) =
            (Table::new(), |total: &mut u32, digit| *total = *total * 10 + digit);
        for (key, digit) in [1, 2, 3].iter().flat_map(|digit| keys.iter().map(|key| (key, *digit)))
        {
            if table.add(key, digit, &append) {
                table.settle(&append);
            }
        }
        table.settle(&append);
        let mut drained = Vec::new();
        table.drain(|key, total| drained.push((key.to_vec(), total)));
        drained.sort();
        keys.sort();
        assert!(keys.into_iter().map(|key| (key, 123)).eq(drained));
        assert_eq!(table.bytes(), 0);
    }
}
