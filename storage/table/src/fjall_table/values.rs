//! The values that were read from files lately, so that whoever needs a record again and again does not
//! search the tree for it each time.
//!
//! Files change only when buffers are flushed. A value is remembered with the count of flushes since which
//! it holds, so that snapshots of different ages can share the cache.
//!
//! A look costs what it waits for memory. So entries are found by a hash, and have key and value in one piece.

use std::hash::BuildHasher;
use std::sync::Arc;

use bytes::{Buf, Bytes};
use foldhash::fast::RandomState;
use parking_lot::RwLock;
use quick_cache::Weighter;
use quick_cache::sync::Cache;

use crate::TableError;

/// What an entry costs beside its key and value.
const ENTRY_BYTES: usize = 160;
/// Longer values are not kept: reading them costs more than finding them.
const VALUE_BYTES_MAX: usize = 32 << 10;
/// Bytes of an entry as it is expected; only how much is laid out at the start depends on it.
const ENTRY_BYTES_EXPECTED: u64 = 512;

/// Values by key, or that a key has none: nothing that the files do not hold.
pub(super) struct Values {
    /// By the hash of the key. Of two keys with the same hash, the later one is remembered.
    cache: Cache<u64, Known, Weigher, RandomState>,
    hasher: RandomState,
    /// Flushes that have begun. What was read from files before the last of them may be out of date.
    flushes: RwLock<u64>,
}

#[derive(Clone)]
struct Known {
    /// The key, then the value.
    pair: Arc<[u8]>,
    key_bytes: usize,
    has_value: bool,
    since: u64,
}

#[derive(Clone)]
struct Weigher;

impl Weighter<u64, Known> for Weigher {
    fn weight(&self, _: &u64, known: &Known) -> u64 {
        (ENTRY_BYTES + known.pair.len()) as u64
    }
}

impl Values {
    /// Nothing yet, and at most so many bytes.
    pub(super) fn new(bytes_max: u64) -> Self {
        let expected = usize::try_from(bytes_max / ENTRY_BYTES_EXPECTED).unwrap_or(usize::MAX);
        let (hasher, lifecycle) = Default::default();
        let cache = Cache::with(expected, bytes_max, Weigher, hasher, lifecycle);
        Self { cache, hasher: RandomState::default(), flushes: RwLock::default() }
    }

    /// The key's value after so many flushes: as it is remembered, else by `read`.
    pub(super) fn get(
        &self,
        key: &[u8],
        flushes: u64,
        read: impl FnOnce() -> Result<Option<Bytes>, TableError>,
    ) -> Result<Option<Bytes>, TableError> {
        let hash = self.hasher.hash_one(key);
        if let Some(Known { pair, key_bytes, has_value, since }) = self.cache.get(&hash)
            && since <= flushes
            && pair[..key_bytes] == *key
        {
            let mut value = Bytes::from_owner(pair);
            value.advance(key_bytes);
            return Ok(has_value.then_some(value));
        }
        let value = read()?;
        // Held until the value is in: a flush that begins finds it there.
        let begun = self.flushes.read();
        if *begun == flushes {
            self.keep(hash, key, value.as_deref(), flushes);
        }
        Ok(value)
    }

    /// Begins the next flush. Before anybody reads its files, each change of it must be told to the answer.
    pub(super) fn flush(&self) -> impl Fn(&[u8], Option<&[u8]>) + '_ {
        let mut begun = self.flushes.write();
        *begun += 1;
        let since = *begun;
        move |key, value| {
            let hash = self.hasher.hash_one(key);
            if self.cache.contains_key(&hash) {
                self.keep(hash, key, value, since);
            }
        }
    }

    fn keep(&self, hash: u64, key: &[u8], value: Option<&[u8]>, since: u64) {
        if value.is_some_and(|value| value.len() > VALUE_BYTES_MAX) {
            self.cache.remove(&hash);
        } else {
            let pair = [key, value.unwrap_or_default()].concat().into();
            let (key_bytes, has_value) = (key.len(), value.is_some());
            self.cache.insert(hash, Known { pair, key_bytes, has_value, since });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The value of the key `a` where the files have `stored`, and whether they were asked.
    fn get(values: &Values, flushes: u64, stored: &'static str) -> (Bytes, bool) {
        let mut is_asked = false;
        let read = || {
            is_asked = true;
            Ok(Some(stored.into()))
        };
        (values.get(b"a", flushes, read).unwrap().unwrap(), is_asked)
    }

    #[test]
    fn a_value_is_read_once_and_follows_flushes_while_older_snapshots_keep_theirs() {
        let values = Values::new(1 << 20);
        assert_eq!(get(&values, 0, "old"), ("old".into(), true));
        assert_eq!(get(&values, 0, "old"), ("old".into(), false));
        values.flush()(b"a", Some(b"new"));
        assert_eq!(get(&values, 0, "old"), ("old".into(), true));
        assert_eq!(get(&values, 1, "new"), ("new".into(), false));
        values.flush()(b"a", Some(&[0; VALUE_BYTES_MAX + 1]));
        assert_eq!(get(&values, 2, "long"), ("long".into(), true));
    }

    #[test]
    fn what_a_flush_overtakes_is_not_remembered() {
        let values = Values::new(1 << 20);
        let read = || {
            values.flush()(b"a", Some(b"new"));
            Ok(Some("old".into()))
        };
        assert_eq!(values.get(b"a", 0, read).unwrap().unwrap(), "old");
        assert_eq!(get(&values, 1, "new"), ("new".into(), true));
    }

    #[test]
    fn another_key_with_the_same_hash_is_not_taken_for_the_wanted_one() {
        let values = Values::new(1 << 20);
        values.keep(values.hasher.hash_one(&b"a"[..]), b"b", Some(b"other"), 0);
        assert_eq!(get(&values, 0, "own"), ("own".into(), true));
        assert_eq!(get(&values, 0, "own"), ("own".into(), false));
    }

    #[test]
    fn the_cache_stays_within_its_bytes() {
        let values = Values::new(64 << 10);
        for key in 0..10_000_u32 {
            values.get(&key.to_be_bytes(), 0, || Ok(Some(vec![0; 100].into()))).unwrap();
        }
        assert!((1..=64 << 10).contains(&values.cache.weight()));
    }
}
