//! What is remembered for a while: a map that forgets its oldest entries.
//!
//! It may be large, and a checkpoint copies it. So copies share what did not change, and its hash is
//! carried along.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;

use rpds::RedBlackTreeMapSync;
use serde::{Deserialize, Serialize};

use super::digest::{Digested, fold};

/// Entries of the queue that are copied together, at most once after each copy of the map.
const BLOCK_ENTRIES: usize = 256;

#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(into = "Vec<(u64, K, V)>", from = "Vec<(u64, K, V)>")]
#[serde(bound(
    serialize = "K: Ord + Clone + Digested + Serialize, V: Clone + Digested + Serialize",
    deserialize = "K: Ord + Clone + Digested + Deserialize<'de>, V: Clone + Digested + Deserialize<'de>"
))]
pub(super) struct Aging<K: Ord, V> {
    entries: RedBlackTreeMapSync<K, Kept<V>>,
    /// The keys in the order in which they were put, also of what was replaced or removed since.
    queue: VecDeque<Arc<Vec<Queued<K>>>>,
    /// Those of the first block that are gone.
    dequeued: usize,
    /// The number of the next one.
    next: u64,
    /// Of all entries, in any order.
    digest: u64,
}

#[derive(Clone, Debug)]
struct Kept<V> {
    number: u64,
    at_ms: u64,
    value: V,
}

#[derive(Clone, Debug)]
struct Queued<K> {
    number: u64,
    at_ms: u64,
    key: K,
}

impl<K: Ord, V> Default for Aging<K, V> {
    fn default() -> Self {
        let (entries, queue) = (RedBlackTreeMapSync::new_sync(), VecDeque::new());
        Self { entries, queue, dequeued: 0, next: 0, digest: 0 }
    }
}

impl<K: Ord + Clone + Digested, V: Clone + Digested> Aging<K, V> {
    pub(super) fn len(&self) -> usize {
        self.entries.size()
    }

    pub(super) fn get(&self, key: &K) -> Option<&V> {
        self.entries.get(key).map(|kept| &kept.value)
    }

    /// The least key that is not below this one.
    pub(super) fn first_from(&self, key: K) -> Option<&K> {
        self.entries.range(key..).next().map(|(key, _)| key)
    }

    /// Puts a value in the place of the one that was there, as the youngest.
    pub(super) fn put(&mut self, key: K, value: V, at_ms: u64) -> Option<V> {
        let former = self.entries.get(&key).cloned();
        if let Some(Kept { at_ms, value, .. }) = &former {
            self.digest = self.digest.wrapping_sub(digest_of(&key, value, *at_ms));
        }
        let number = self.next;
        self.next += 1;
        self.digest = self.digest.wrapping_add(digest_of(&key, &value, at_ms));
        if self.queue.back().is_none_or(|block| block.len() >= BLOCK_ENTRIES) {
            self.queue.push_back(Arc::new(Vec::with_capacity(BLOCK_ENTRIES)));
        }
        if let Some(block) = self.queue.back_mut() {
            Arc::make_mut(block).push(Queued { number, at_ms, key: key.clone() });
        }
        self.entries.insert_mut(key, Kept { number, at_ms, value });
        former.map(|kept| kept.value)
    }

    pub(super) fn remove(&mut self, key: &K) -> Option<V> {
        let Kept { at_ms, value, .. } = self.entries.get(key)?.clone();
        self.digest = self.digest.wrapping_sub(digest_of(key, &value, at_ms));
        self.entries.remove_mut(key);
        Some(value)
    }

    /// Removes the oldest entry if it is to go, as the time when it was put says.
    pub(super) fn remove_oldest(&mut self, is_due: impl Fn(u64) -> bool) -> Option<(K, V)> {
        loop {
            let Queued { number, key, .. } =
                self.queue.front()?.get(self.dequeued).filter(|it| is_due(it.at_ms))?.clone();
            self.dequeued += 1;
            if self.dequeued >= BLOCK_ENTRIES {
                self.queue.pop_front();
                self.dequeued = 0;
            }
            if self.entries.get(&key).is_some_and(|kept| kept.number == number) {
                let value = self.remove(&key)?;
                return Some((key, value));
            }
        }
    }
}

fn digest_of(key: &impl Digested, value: &impl Digested, at_ms: u64) -> u64 {
    fold([key.digest(), value.digest(), at_ms])
}

impl<K: Ord, V> Digested for Aging<K, V> {
    fn digest(&self) -> u64 {
        self.digest
    }
}

impl<K: Ord + Clone, V: Clone> From<Aging<K, V>> for Vec<(u64, K, V)> {
    fn from(aging: Aging<K, V>) -> Self {
        let queued = aging.queue.iter().flat_map(|block| &**block).skip(aging.dequeued);
        let present = queued.filter_map(|Queued { number, at_ms, key }| {
            let kept = aging.entries.get(key).filter(|kept| kept.number == *number)?;
            Some((*at_ms, key.clone(), kept.value.clone()))
        });
        present.collect()
    }
}

impl<K: Ord + Clone + Digested, V: Clone + Digested> From<Vec<(u64, K, V)>> for Aging<K, V> {
    fn from(entries: Vec<(u64, K, V)>) -> Self {
        let mut aging = Self::default();
        for (at_ms, key, value) in entries {
            aging.put(key, value, at_ms);
        }
        aging
    }
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn the_oldest_go_first_and_the_hash_follows() {
        let mut aging: Aging<u64, u64> = Aging::default();
        aging.put(7, 70, 1);
        aging.put(8, 80, 2);
        let before = aging.digest();
        let copy = aging.clone();
        assert_eq!(aging.put(7, 71, 3), Some(70));
        assert_ne!(aging.digest(), before);
        assert_eq!((copy.get(&7), copy.digest()), (Some(&70), before));

        let bytes = postcard::to_allocvec(&aging).unwrap();
        let mut read: Aging<u64, u64> = postcard::from_bytes(&bytes).unwrap();
        assert_eq!(read.digest(), aging.digest());
        for aging in [&mut aging, &mut read] {
            assert_eq!(aging.remove_oldest(|at_ms| at_ms < 2), None);
            assert_eq!(aging.remove_oldest(|at_ms| at_ms < 3), Some((8, 80)));
            aging.remove(&7);
            assert_eq!((aging.len(), aging.digest()), (0, 0));
        }
    }

    #[test]
    fn many_come_and_go_in_their_order() {
        let mut aging: Aging<u64, ()> = Aging::default();
        for number in 0..10_000 {
            aging.put(number, (), number);
            let gone = aging.remove_oldest(|at_ms| at_ms + 1_000 <= number);
            assert_eq!(gone, number.checked_sub(1_000).map(|oldest| (oldest, ())));
        }
        assert_eq!(aging.len(), 1_000);
        assert!(aging.queue.len() <= 1_000 / BLOCK_ENTRIES + 2);
    }
}
