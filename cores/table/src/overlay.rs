//! Writes that are not in the table yet, over a view of what is.

use alloc::boxed::Box;
use alloc::collections::{BTreeSet, btree_set};
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::BuildHasher;
use core::iter::Peekable;
use core::ops::{Bound, Range};

use bytes::Bytes;
use foldhash::fast::RandomState;
use indexmap::IndexMap;
use indexmap::map::raw_entry_v1::{RawEntryApiV1, RawEntryMut};
use spin::{Mutex, Once};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::rows::{HeldValue, Rows, append, append_with};
use crate::{Batch, KeyRange, Order, Scan, TableError, View};

/// Bytes of the arena for each change that is expected.
const CHANGE_BYTES_EXPECTED: usize = 192;

/// Beyond this the arena grows only as it is filled.
const RESERVED_BYTES_MAX: usize = 60 << 10;

/// Buffered writes over a view: reads through the overlay see them. Memory grows with what is
/// written; the owner watches [`Overlay::bytes`] and commits in time.
pub struct Overlay<'a> {
    base: Base<'a>,
    /// Keys, and the values that were encoded in place.
    arena: Vec<u8>,
    /// By where their keys are in the arena, in the order of first changes; `None` for a key that is deleted.
    changes: IndexMap<Range<usize>, Option<HeldValue>, ()>,
    hasher: RandomState,
    /// Their keys in order, since the last scan that no change followed.
    sorted: Once<BTreeSet<Bytes>>,
    /// The order as an earlier scan needed it, of the first so many changes: the next scan goes on from
    /// there, and changes that no scan follows are never sorted. One thread uses an overlay, so nobody spins.
    sorted_before: Mutex<BTreeSet<Bytes>>,
    bytes: usize,
    /// Of the changes since it was last taken, if anybody wants it.
    hash: Option<u64>,
}

enum Base<'a> {
    Borrowed(&'a dyn View),
    Shared(Arc<dyn View>),
}

impl Base<'_> {
    fn view(&self) -> &dyn View {
        match self {
            Self::Borrowed(view) => *view,
            Self::Shared(view) => &**view,
        }
    }
}

/// Where the hash of a sequence of changes begins, and what tells a put from a delete in it.
const HASH_START: u64 = 0;
const HASH_PUT: u64 = 1;
const HASH_DELETE: u64 = 2;

impl<'a> Overlay<'a> {
    /// An overlay without changes.
    pub fn new(base: &'a dyn View) -> Self {
        Self::over(Base::Borrowed(base))
    }

    /// An overlay without changes that keeps its base alive.
    pub fn owning(base: Arc<dyn View>) -> Self {
        Self::over(Base::Shared(base))
    }

    fn over(base: Base<'a>) -> Self {
        Self {
            base,
            arena: Vec::new(),
            changes: IndexMap::default(),
            hasher: RandomState::default(),
            sorted: Once::new(),
            sorted_before: Mutex::default(),
            bytes: 0,
            hash: None,
        }
    }

    /// An overlay without changes that hashes those that come, see [`take_hash`](Self::take_hash).
    pub fn hashing(base: &'a dyn View) -> Self {
        Self { hash: Some(HASH_START), ..Self::new(base) }
    }

    /// The hash (XXH3, 64 bits, chained) of all changes since it was last taken, in the order in
    /// which they were made: every put with key and value, every delete with its key. It depends on
    /// nothing else. Always the same for an overlay that was not made to hash.
    pub fn take_hash(&mut self) -> u64 {
        self.hash.as_mut().map_or(HASH_START, |hash| core::mem::replace(hash, HASH_START))
    }

    /// Sets the value of a key.
    pub fn put(&mut self, key: impl Into<Bytes>, value: impl Into<Bytes>) {
        let key = append(&mut self.arena, &key.into());
        self.change(key, Some(HeldValue::Shared(value.into())));
    }

    /// As [`put`](Self::put), without an allocation: each function only appends its bytes. For small values,
    /// since they are copied when they are read.
    #[inline]
    pub fn put_with(&mut self, key: impl FnOnce(&mut Vec<u8>), value: impl FnOnce(&mut Vec<u8>)) {
        let value = append_with(&mut self.arena, value);
        let key = append_with(&mut self.arena, key);
        self.change(key, Some(HeldValue::InArena(value)));
    }

    /// Removes a key, if it exists.
    pub fn delete(&mut self, key: impl Into<Bytes>) {
        let key = append(&mut self.arena, &key.into());
        self.change(key, None);
    }

    /// Makes the changes of another overlay.
    pub fn extend(&mut self, changes: Rows) {
        for (key, mut value) in changes.writes {
            if let Some(HeldValue::InArena(range)) = &mut value {
                *range = append(&mut self.arena, &changes.arena[range.clone()]);
            }
            let key = append(&mut self.arena, &changes.arena[key]);
            self.change(key, value);
        }
    }

    /// Makes room for so many changes more, which is cheaper at once than bit by bit.
    pub fn reserve(&mut self, changes: usize) {
        self.changes.reserve(changes);
        self.arena.reserve(RESERVED_BYTES_MAX.min(changes * CHANGE_BYTES_EXPECTED));
    }

    /// Bytes of the keys and values that are buffered.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// How many keys are changed.
    pub fn len(&self) -> usize {
        self.changes.len()
    }

    /// Whether nothing is changed.
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// The changes as one batch, each key with `prefix` in front, in the order in which the keys
    /// were changed first.
    pub fn into_batch(self, prefix: &[u8]) -> Batch {
        let bytes = self.bytes;
        Batch::of(self.into_changes(), bytes).under(prefix)
    }

    /// The changes, in the order in which the keys were changed first, to [`extend`](Self::extend) another
    /// overlay with.
    pub fn into_changes(self) -> Rows {
        Rows { arena: self.arena, writes: self.changes.into_iter().collect() }
    }

    /// The keys that are changed, in the order in which they were changed first.
    pub fn keys(&self) -> impl Iterator<Item = &[u8]> {
        self.changes.keys().map(|key| &self.arena[key.clone()])
    }

    /// Checks the count of bytes and the order of keys against the changes. Looks at all of them, so
    /// it is for tests.
    ///
    /// # Panics
    /// When an invariant does not hold.
    pub fn check_invariants(&self) {
        let sizes = self.changes.iter();
        let sizes = sizes.map(|(key, value)| key.len() + value.as_ref().map_or(0, HeldValue::len));
        assert_eq!(self.bytes, sizes.sum::<usize>(), "the count of bytes equals the changes");
        let is_sorted = |key: &[u8]| self.sorted().contains(key);
        assert!(self.keys().all(is_sorted), "a scan sees every changed key");
    }

    fn sorted(&self) -> &BTreeSet<Bytes> {
        self.sorted.call_once(|| {
            let mut before = self.sorted_before.lock();
            let mut sorted = core::mem::take(&mut *before);
            let fresh = self.changes[sorted.len()..].keys();
            let fresh = fresh.map(|key| Bytes::copy_from_slice(&self.arena[key.clone()]));
            if sorted.is_empty() {
                // Many at once are sorted faster than one by one.
                return fresh.collect();
            }
            sorted.extend(fresh);
            assert_eq!(sorted.len(), self.changes.len(), "a scan sees every changed key");
            sorted
        })
    }

    /// The new value of a key, if that is changed.
    fn changed(&self, key: &[u8]) -> Option<Option<Bytes>> {
        let is_wanted = |other: &Range<usize>| self.arena[other.clone()] == *key;
        let (_, value) =
            self.changes.raw_entry_v1().from_hash(self.hasher.hash_one(key), is_wanted)?;
        Some(value.as_ref().map(|value| value.resolve(&self.arena).to_bytes()))
    }

    /// Changes the key that lies at the end of the arena.
    fn change(&mut self, key_at: Range<usize>, value: Option<HeldValue>) {
        let key = &self.arena[key_at.clone()];
        if let Some(hash) = &mut self.hash {
            *hash = match &value {
                Some(value) => {
                    let of_key = xxh3_64_with_seed(key, hash.wrapping_add(HASH_PUT));
                    xxh3_64_with_seed(value.resolve(&self.arena).as_slice(), of_key)
                }
                None => xxh3_64_with_seed(key, hash.wrapping_add(HASH_DELETE)),
            };
        }
        self.bytes += value.as_ref().map_or(0, HeldValue::len);
        if let Some(sorted) = core::mem::take(&mut self.sorted).try_into_inner() {
            *self.sorted_before.get_mut() = sorted;
        }
        let hash = self.hasher.hash_one(key);
        let is_same = |other: &Range<usize>| self.arena[other.clone()] == *key;
        match self.changes.raw_entry_mut_v1().from_hash(hash, is_same) {
            RawEntryMut::Occupied(mut entry) => {
                self.bytes -= entry.insert(value).as_ref().map_or(0, HeldValue::len);
                self.arena.truncate(key_at.start);
            }
            RawEntryMut::Vacant(entry) => {
                self.bytes += key.len();
                entry.insert_hashed_nocheck(hash, key_at, value);
            }
        }
    }
}

impl View for Overlay<'_> {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        match self.changed(key) {
            Some(value) => Ok(value),
            None => self.base.view().get(key),
        }
    }

    fn prefetch(&self, prefix: &[u8], keys: &[&[u8]]) {
        self.base.view().prefetch(prefix, keys);
    }

    fn scan(&self, range: KeyRange, order: Order) -> Scan<'_> {
        if range.is_empty() {
            return Box::new(core::iter::empty());
        }
        let bounds = (range.start.as_ref(), range.end.as_ref());
        let keys = self.sorted().range::<Bytes, (Bound<&Bytes>, Bound<&Bytes>)>(bounds);
        let keys = match order {
            Order::Ascending => Keys::Ascending(keys),
            Order::Descending => Keys::Descending(keys.rev()),
        };
        let base = self.base.view().scan(range, order).peekable();
        Box::new(MergedScan { base, overlay: self, changed: keys.peekable(), order })
    }
}

/// The changed keys of a range in the direction of the scan.
enum Keys<'a> {
    Ascending(btree_set::Range<'a, Bytes>),
    Descending(core::iter::Rev<btree_set::Range<'a, Bytes>>),
}

impl<'a> Iterator for Keys<'a> {
    type Item = &'a Bytes;

    fn next(&mut self) -> Option<Self::Item> {
        match self {
            Self::Ascending(keys) => keys.next(),
            Self::Descending(keys) => keys.next(),
        }
    }
}

struct MergedScan<'a> {
    base: Peekable<Scan<'a>>,
    overlay: &'a Overlay<'a>,
    changed: Peekable<Keys<'a>>,
    order: Order,
}

impl Iterator for MergedScan<'_> {
    type Item = Result<(Bytes, Bytes), TableError>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let Some(&changed) = self.changed.peek() else {
                return self.base.next();
            };
            match self.base.peek() {
                // The caller learns of the failure, and gets no changes out of their order.
                Some(Err(_)) => return self.base.next(),
                Some(Ok((key, _))) => {
                    let base_first = match self.order {
                        Order::Ascending => key < changed,
                        Order::Descending => key > changed,
                    };
                    if base_first {
                        return self.base.next();
                    }
                    if key == changed {
                        self.base.next();
                    }
                }
                None => {}
            }
            self.changed.next();
            if let Some(Some(value)) = self.overlay.changed(changed) {
                return Some(Ok((changed.clone(), value)));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::MemoryTable;

    fn hash(changes: impl FnOnce(&mut Overlay<'_>)) -> u64 {
        let table = MemoryTable::new();
        let mut overlay = Overlay::hashing(&table);
        changes(&mut overlay);
        overlay.check_invariants();
        overlay.take_hash()
    }

    #[test]
    fn the_hash_tells_every_sequence_of_changes_from_every_other() {
        let hashes = [
            hash(|_| {}),
            hash(|overlay| overlay.put("a", "")),
            hash(|overlay| overlay.put("", "a")),
            hash(|overlay| overlay.delete("a")),
            hash(|overlay| {
                overlay.delete("a");
                overlay.delete("");
            }),
            hash(|overlay| {
                overlay.put("a", "1");
                overlay.put("a", "2");
            }),
            hash(|overlay| {
                overlay.put("a", "2");
                overlay.put("a", "1");
            }),
            hash(|overlay| overlay.put("a", "2")),
            hash(|overlay| overlay.put("a2", "")),
        ];
        let distinct: alloc::collections::BTreeSet<_> = hashes.iter().collect();
        assert_eq!(distinct.len(), hashes.len());
    }

    #[test]
    fn a_value_that_is_encoded_in_place_is_like_any_other() {
        let table = MemoryTable::new();
        let mut scratch = Overlay::new(&table);
        scratch.put_with(|key| key.push(b'a'), |value| value.extend(b"first"));
        scratch.put_with(|key| key.push(b'a'), |value| value.push(b'1'));
        scratch.delete("b");
        let mut encoded = Overlay::hashing(&table);
        encoded.extend(scratch.into_changes());
        encoded.check_invariants();
        assert_eq!(encoded.get(b"a").unwrap().unwrap(), "1");

        let mut plain = Overlay::hashing(&table);
        plain.put("a", "1");
        plain.delete("b");
        assert_eq!(encoded.take_hash(), plain.take_hash());
        assert_eq!(encoded.into_batch(b"p"), plain.into_batch(b"p"));
    }

    #[test]
    fn the_hash_depends_on_nothing_but_the_changes_since_it_was_taken() {
        let table = MemoryTable::new();
        let mut overlay = Overlay::hashing(&table);
        overlay.put("a", "1");
        let first = overlay.take_hash();
        overlay.put("a", "1");
        assert_eq!(overlay.take_hash(), first);
        assert_eq!(overlay.take_hash(), hash(|_| {}));
        assert_eq!(Overlay::new(&table).take_hash(), hash(|_| {}));
    }
}
