//! Counts of byte strings in bounded memory: the combiner of the built-in jobs, before anything is
//! sorted.

use std::hash::{BuildHasher, RandomState};

use crate::attempt::TaskError;
use crate::shuffle::{Collector, encode_count};

/// Keys up to this length are kept within their slot.
pub(super) const SHORT_BYTES: usize = 16;

/// Keys that are looked up together.
const BATCH_KEYS: usize = u64::BITS as usize;

/// Slots of an empty table.
const SLOTS_MIN: usize = 1 << 12;

/// A key of 1 to [`SHORT_BYTES`] bytes that neither begins nor ends with a zero byte, as two little-endian words
/// padded with zeros.
pub(super) type ShortKey = [u64; 2];

/// A [`ShortKey`] and its count, which is 0 in a free slot. Any other key is a hash whose low byte is 0, then its
/// offset and length in `long_keys`.
type Slot = [u64; 3];

/// A hash table with linear probing. A short key costs one access to memory.
pub(super) struct CountTable {
    slots: Vec<Slot>,
    keys: usize,
    long_keys: Vec<u8>,
    bytes_max: usize,
    /// Differ from table to table, so that no input can make all keys collide.
    seeds: [u64; 2],
}

fn is_long(low: u64) -> bool {
    low as u8 == 0
}

impl CountTable {
    /// An empty table for about `bytes_max` bytes.
    pub(super) fn new(bytes_max: usize) -> Self {
        let (slots, seeds) =
            (vec![[0; 3]; SLOTS_MIN], [0, 1].map(|it| RandomState::new().hash_one(it)));
        Self { slots, keys: 0, long_keys: Vec::new(), bytes_max, seeds }
    }

    fn hash(&self, [low, high]: ShortKey) -> u64 {
        mix(low ^ self.seeds[0], high ^ self.seeds[1])
    }

    /// The first slot to probe. It is taken from the high bits, so that growing writes the new slots in order.
    fn home(&self, key: ShortKey) -> usize {
        let spread = self.hash(key).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (spread >> (u64::BITS - self.slots.len().trailing_zeros())) as usize
    }

    /// Counts short keys. No branch depends on what the first probes find, so their cache misses overlap.
    pub(super) fn add_short_keys(&mut self, keys: &[ShortKey]) {
        for keys in keys.chunks(BATCH_KEYS) {
            let mut homes = [0; BATCH_KEYS];
            for (home, key) in homes.iter_mut().zip(keys) {
                *home = self.home(*key);
            }
            let slots = self.slots.as_mut_slice();
            std::hint::black_box(
                homes.iter().fold(0, |all, &home| all ^ slots[home][0] ^ slots[home][2]),
            );
            let mut missed = 0_u64;
            for (&home, key) in homes.iter().zip(keys).rev() {
                let [low, high, count] = &mut slots[home];
                let is_there = (*low ^ key[0]) | (*high ^ key[1]) == 0;
                *count = count.wrapping_add(u64::from(is_there));
                missed = missed << 1 | u64::from(!is_there);
            }
            while missed != 0 {
                self.add_short(keys[missed.trailing_zeros() as usize]);
                missed &= missed - 1;
            }
        }
    }

    /// Counts a key of any length.
    pub(super) fn add(&mut self, key: &[u8]) {
        let is_short = key.len() <= SHORT_BYTES && !matches!(key, [] | [0, ..] | [.., 0]);
        if is_short { self.add_short(padded(key)) } else { self.add_long(key) }
    }

    #[inline]
    fn add_short(&mut self, key: ShortKey) {
        let place = self.find(self.home(key), |held| held == key);
        self.count(place, key);
    }

    fn add_long(&mut self, key: &[u8]) {
        let step = |hash, [low, high]: ShortKey| self.hash([hash ^ low, high]);
        let hash = key.chunks(SHORT_BYTES).map(padded).fold(key.len() as u64, step) << 8;
        let place = self
            .find(self.home([hash, 0]), |[low, high]| low == hash && self.long_key(high) == key);
        let narrow = |number| u64::from(u32::try_from(number).expect("keys and table are bounded"));
        let span = narrow(self.long_keys.len()) << 32 | narrow(key.len());
        if self.count(place, [hash, span]) {
            self.long_keys.extend_from_slice(key);
        }
    }

    fn long_key(&self, span: u64) -> &[u8] {
        &self.long_keys[(span >> 32) as usize..][..span as u32 as usize]
    }

    /// The first slot from `place` on that is free or has the key.
    #[inline]
    fn find(&self, mut place: usize, is_key: impl Fn(ShortKey) -> bool) -> usize {
        loop {
            let [low, high, count] = self.slots[place];
            if (count == 0) | is_key([low, high]) {
                return place;
            }
            place = (place + 1) & (self.slots.len() - 1);
        }
    }

    /// Says whether the slot was free.
    #[inline]
    fn count(&mut self, place: usize, [low, high]: ShortKey) -> bool {
        let slot = &mut self.slots[place];
        if slot[2] > 0 {
            slot[2] += 1;
            return false;
        }
        *slot = [low, high, 1];
        self.keys += 1;
        if self.keys * 4 > self.slots.len() {
            self.make_room();
        }
        true
    }

    /// Probes are short in a sparse table. Beyond its bound it grows only if it must.
    fn make_room(&mut self) {
        let slots = self.slots.len();
        let size = match [4 * slots, 2 * slots].into_iter().find(|it| self.fits(*it)) {
            Some(size) => size,
            None if self.keys * 8 > slots * 7 => 2 * slots,
            None => return,
        };
        let old = std::mem::replace(&mut self.slots, vec![[0; 3]; size]);
        for slot @ [low, high, _] in old.into_iter().filter(|[.., count]| *count > 0) {
            let place = self.find(self.home([low, if is_long(low) { 0 } else { high }]), |_| false);
            self.slots[place] = slot;
        }
    }

    fn fits(&self, slots: usize) -> bool {
        slots * size_of::<Slot>() + self.long_keys.len() < self.bytes_max
    }

    /// Whether it is time to drain it.
    pub(super) fn is_full(&self) -> bool {
        self.keys * 3 > self.slots.len() * 2 || self.keys > 0 && !self.fits(self.slots.len())
    }

    /// Hands all counts to the collector and starts anew.
    pub(super) fn drain(&mut self, out: &mut Collector<'_>) -> Result<(), TaskError> {
        let mut value = Vec::new();
        std::mem::replace(self, Self::new(self.bytes_max)).for_each(|key, count| {
            encode_count(&mut value, count);
            out.emit(key, &value)
        })
    }

    pub(super) fn for_each<E>(
        &self,
        mut take: impl FnMut(&[u8], u64) -> Result<(), E>,
    ) -> Result<(), E> {
        self.slots.iter().filter(|[.., count]| *count > 0).try_for_each(|&[low, high, count]| {
            if is_long(low) {
                return take(self.long_key(high), count);
            }
            let key = u128::from(low) | u128::from(high) << 64;
            take(&key.to_le_bytes()[..SHORT_BYTES - key.leading_zeros() as usize / 8], count)
        })
    }
}

/// Up to sixteen bytes, padded with zeros.
fn padded(bytes: &[u8]) -> ShortKey {
    let mut padded = [0; SHORT_BYTES];
    padded[..bytes.len()].copy_from_slice(bytes);
    words_of(u128::from_le_bytes(padded))
}

#[inline]
pub(super) fn words_of(bytes: u128) -> ShortKey {
    [bytes as u64, (bytes >> 64) as u64]
}

/// Folds the 128-bit product of two words: every bit of the result depends on every bit of both.
#[inline]
fn mix(a: u64, b: u64) -> u64 {
    let product = u128::from(a) * u128::from(b);
    product as u64 ^ (product >> 64) as u64
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    fn counts(table: &CountTable) -> BTreeMap<Vec<u8>, u64> {
        let mut counts = BTreeMap::new();
        let enter = |key: &[u8], count| counts.insert(key.to_vec(), count).map_or(Ok(()), Err);
        table.for_each(enter).expect("a key has one slot");
        counts
    }

    proptest! {
        #[test]
        fn it_counts_like_a_map(keys in prop::collection::vec(
            prop_oneof![
                prop::collection::vec(0_u8..2, 0..20),
                prop::collection::vec(any::<u8>(), 0..50),
            ],
            0..500,
        )) {
            let mut table = CountTable::new(1 << 20);
            let mut expected = BTreeMap::new();
            for key in keys {
                table.add(&key);
                *expected.entry(key).or_insert(0) += 1;
            }
            prop_assert_eq!(counts(&table), expected);
        }
    }

    #[test]
    fn it_grows_and_says_when_it_is_full() {
        let mut table = CountTable::new(1 << 20);
        let mut added = 0_u64;
        while !table.is_full() {
            table.add(format!("key number {added} of many").as_bytes());
            table.add(added.to_string().as_bytes());
            added += 1;
        }
        assert!(added > 5000, "{added}");
        let counts = counts(&table);
        assert_eq!(counts.len() as u64, 2 * added);
        assert!(counts.values().all(|&count| count == 1));
    }
}
