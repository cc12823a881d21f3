//! Finds the number of a key by its hash: open addressing with linear probing.
//!
//! A search costs what it waits for memory. Unlike the usual hash tables, this one can ask for the slots of many
//! searches at once. It never removes a key.

use std::hint::black_box;

const SLOTS_MIN: usize = 16;

/// At most half of its slots are used, and their count is a power of two.
pub(super) struct Index {
    slots: Vec<Slot>,
    keys: usize,
}

#[derive(Clone, Copy)]
struct Slot {
    hash: u32,
    number: u32,
}

const FREE: Slot = Slot { hash: 0, number: u32::MAX };

impl Default for Index {
    fn default() -> Self {
        Self::with_capacity(0)
    }
}

impl Index {
    pub(super) fn with_capacity(keys: usize) -> Self {
        Self { slots: vec![FREE; (2 * keys).next_power_of_two().max(SLOTS_MIN)], keys: 0 }
    }

    /// The first key with this hash that is the wanted one.
    pub(super) fn find(&self, hash: u32, is_wanted: impl Fn(u32) -> bool) -> Option<u32> {
        let mut at = self.wrap(hash as usize);
        loop {
            let slot = self.slots[at];
            if slot.number == FREE.number {
                return None;
            }
            if slot.hash == hash && is_wanted(slot.number) {
                return Some(slot.number);
            }
            at = self.wrap(at + 1);
        }
    }

    /// Adds a key that is not there yet.
    pub(super) fn insert(&mut self, hash: u32, number: u32) {
        if 2 * self.keys == self.slots.len() {
            self.grow();
        }
        let mut at = self.wrap(hash as usize);
        while self.slots[at].number != FREE.number {
            at = self.wrap(at + 1);
        }
        self.slots[at] = Slot { hash, number };
        self.keys += 1;
    }

    /// Brings the slots at which these searches begin into the processor's caches.
    pub(super) fn prefetch(&self, hashes: &[u32]) {
        for &hash in hashes {
            black_box(self.slots[self.wrap(hash as usize)].hash);
        }
    }

    fn grow(&mut self) {
        let smaller = std::mem::replace(self, Self::with_capacity(2 * self.keys));
        for slot in smaller.slots.into_iter().filter(|slot| slot.number != FREE.number) {
            self.insert(slot.hash, slot.number);
        }
    }

    fn wrap(&self, at: usize) -> usize {
        at & (self.slots.len() - 1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_with_equal_hashes_are_told_apart_across_the_end_and_through_growth() {
        let hash_of = |number: u32| u32::MAX - number % 3;
        let mut index = Index::default();
        for added in 0..100 {
            index.insert(hash_of(added), added);
            for wanted in 0..100 {
                let found = index.find(hash_of(wanted), |number| number == wanted);
                assert_eq!(found, (wanted <= added).then_some(wanted));
            }
        }
    }
}
