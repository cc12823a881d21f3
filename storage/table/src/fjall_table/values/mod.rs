//! The values that were read from files lately, so that whoever needs a record again and again does not
//! search the tree for it each time.
//!
//! Files change only when buffers are flushed. A value is remembered with the count of flushes since which
//! it holds, so that snapshots of different ages can share the cache.

mod ring;

use std::hash::BuildHasher;

use bytes::Bytes;
use foldhash::fast::RandomState;
use parking_lot::RwLock;

use self::ring::{Hit, Record, Ring};
use crate::{TableError, with_joined};

/// Longer values are not kept: reading them costs more than finding them.
const VALUE_BYTES_MAX: usize = 32 << 10;

/// Values by key, or that a key has none: nothing that the files do not hold.
pub(super) struct Values {
    cache: RwLock<Cache>,
    hasher: RandomState,
}

struct Cache {
    /// Each record is stamped with the count of flushes since which it holds.
    ring: Ring,
    /// Flushes that have begun. What was read from files before the last of them may be out of date.
    flushes: u64,
}

impl Values {
    /// Nothing yet, and at most so many bytes of records.
    pub(super) fn new(bytes_max: u64) -> Self {
        let cache = Cache { ring: Ring::new(bytes_max), flushes: 0 };
        Self { cache: RwLock::new(cache), hasher: RandomState::default() }
    }

    /// The key's value after so many flushes: as it is remembered, else by `read`.
    pub(super) fn get(
        &self,
        key: &[u8],
        flushes: u64,
        read: impl FnOnce() -> Result<Option<Bytes>, TableError>,
    ) -> Result<Option<Bytes>, TableError> {
        let hash = self.hasher.hash_one(key);
        let mut remembered = None;
        if let Some(Hit { record, is_old }) = self.cache.read().ring.get(hash, key)
            && record.stamp <= flushes
        {
            let value = record.value.map(Bytes::copy_from_slice);
            if !is_old {
                return Ok(value);
            }
            remembered = Some(value);
        }
        let value = remembered.map_or_else(read, Ok)?;
        let mut cache = self.cache.write();
        if cache.flushes == flushes {
            cache.keep(hash, key, value.as_deref());
        }
        Ok(value)
    }

    /// Brings what it has of some keys under a prefix into the processor's caches.
    pub(super) fn prefetch(&self, prefix: &[u8], keys: &[&[u8]]) {
        let hash = |key: &&[u8]| with_joined(prefix, key, |whole| self.hasher.hash_one(whole));
        let hashes = Vec::from_iter(keys.iter().map(hash));
        self.cache.read().ring.prefetch(&hashes);
    }

    /// Begins the next flush. Before anybody reads its files, each change of it must be told to the answer.
    pub(super) fn flush(&self) -> impl Fn(&[u8], Option<&[u8]>) + '_ {
        self.cache.write().flushes += 1;
        move |key, value| {
            let hash = self.hasher.hash_one(key);
            if self.cache.read().ring.get(hash, key).is_some() {
                self.cache.write().keep(hash, key, value);
            }
        }
    }
}

impl Cache {
    fn keep(&mut self, hash: u64, key: &[u8], value: Option<&[u8]>) {
        if value.is_some_and(|value| value.len() > VALUE_BYTES_MAX) {
            self.ring.remove(hash, key);
        } else {
            self.ring.insert(hash, Record { stamp: self.flushes, key, value });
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
    fn a_value_that_is_read_again_and_again_outlasts_those_that_are_read_once() {
        let values = Values::new(64 << 10);
        get(&values, 0, "hot");
        for key in 0..1000_u32 {
            values.get(&key.to_be_bytes(), 0, || Ok(Some(vec![0; 4000].into()))).unwrap();
            assert_eq!(get(&values, 0, "hot"), ("hot".into(), false));
        }
    }
}
