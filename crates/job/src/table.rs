//! The hash table in which a map task combines.
//!
//! In WebAssembly, `memcmp` goes byte by byte and `memcpy` calls the runtime, which makes a general table slow
//! for short keys. Here a slot identifies a key of up to 16 bytes by itself, and no key is allocated.

use std::num::NonZeroU32;

const SLOTS_MIN: usize = 256;

/// The longest key that its [`ends`] and its length identify.
const SHORT_BYTES_MAX: usize = 16;

/// Open addressing with linear probing, at most half full.
pub(crate) struct Table<V> {
    slots: Vec<Option<Slot<V>>>,
    keys: Vec<u8>,
    entries: usize,
}

struct Slot<V> {
    ends: (u64, u64),
    /// Where the key lies in `keys`, counted from 1 so that an empty slot needs no tag.
    start: NonZeroU32,
    length: u32,
    value: V,
}

impl<V> Slot<V> {
    fn key<'a>(&self, keys: &'a [u8]) -> &'a [u8] {
        &keys[self.start.get() as usize - 1..][..self.length as usize]
    }
}

impl<V> Table<V> {
    pub(crate) fn new() -> Self {
        Self { slots: (0..SLOTS_MIN).map(|_| None).collect(), keys: Vec::new(), entries: 0 }
    }

    /// Its memory when it is as full as it gets, without what values own.
    pub(crate) fn bytes(&self) -> usize {
        self.keys.len() + 2 * self.entries * size_of::<Slot<V>>()
    }

    #[inline]
    pub(crate) fn get_mut(&mut self, key: &[u8]) -> Option<&mut V> {
        let (ends, mask) = (ends(key), self.slots.len() - 1);
        let mut at = hash(key, ends) & mask;
        loop {
            let slot = self.slots[at].as_ref()?;
            if slot.ends == ends
                && slot.length as usize == key.len()
                && (key.len() <= SHORT_BYTES_MAX || slot.key(&self.keys) == key)
            {
                return self.slots[at].as_mut().map(|slot| &mut slot.value);
            }
            at = (at + 1) & mask;
        }
    }

    /// Adds a key that it does not have.
    #[inline(never)]
    pub(crate) fn insert(&mut self, key: &[u8], value: V) {
        if 2 * self.entries == self.slots.len() {
            let larger = (0..2 * self.slots.len()).map(|_| None).collect();
            for slot in std::mem::replace(&mut self.slots, larger).into_iter().flatten() {
                self.place(slot);
            }
        }
        let start = NonZeroU32::MIN.saturating_add(self.keys.len() as u32);
        self.keys.extend_from_slice(key);
        self.entries += 1;
        self.place(Slot { ends: ends(key), start, length: key.len() as u32, value });
    }

    pub(crate) fn drain(&mut self, mut take: impl FnMut(&[u8], V)) {
        for slot in self.slots.iter_mut().filter_map(Option::take) {
            take(slot.key(&self.keys), slot.value);
        }
        self.keys.clear();
        self.entries = 0;
    }

    fn place(&mut self, slot: Slot<V>) {
        let mask = self.slots.len() - 1;
        let mut at = hash(slot.key(&self.keys), slot.ends) & mask;
        while self.slots[at].is_some() {
            at = (at + 1) & mask;
        }
        self.slots[at] = Some(slot);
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

#[inline]
fn hash(key: &[u8], (first, last): (u64, u64)) -> usize {
    let mix = |hash: u64, word: u64| {
        let product = (hash ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        product ^ (product >> 32)
    };
    let mut hash = mix(mix(key.len() as u64, first), last);
    if key.len() > SHORT_BYTES_MAX {
        hash = key[8..].as_chunks().0.iter().copied().map(u64::from_le_bytes).fold(hash, mix);
    }
    // Numbers differ in the highest bytes of a word, which one round does not bring all the way down.
    mix(hash, 0) as usize
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_that_differ_in_any_one_byte_or_in_length_stay_apart() {
        let key = |length: u8, set: u8| (0..length).map(|at| u8::from(at == set)).collect();
        let keys: Vec<Vec<u8>> =
            (0..50).flat_map(|length| (0..=length).map(move |set| key(length, set))).collect();
        let mut table = Table::new();
        for (number, key) in keys.iter().enumerate() {
            assert_eq!(table.get_mut(key), None);
            table.insert(key, number);
        }
        for (number, key) in keys.iter().enumerate() {
            assert_eq!(table.get_mut(key).copied(), Some(number));
        }
        let mut drained = vec![vec![9]; keys.len()];
        table.drain(|key, number| drained[number] = key.to_vec());
        assert_eq!((drained, table.bytes()), (keys, 0));
    }
}
