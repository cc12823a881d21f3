//! Recent writes in memory.
//!
//! Most records are written, perhaps read by their key, and never scanned before they go to a file. So a
//! write costs one insertion into a hash table, and keys are put in order only when somebody needs that.

mod arena;
mod index;
mod merge;

use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::hint::black_box;
use std::ops::{Bound, Range};
use std::sync::Arc;

use bytes::Bytes;
use foldhash::fast::RandomState;
use parking_lot::{Mutex, RwLock, RwLockReadGuard};

use self::arena::{Arena, Position, Record, narrow};
use self::index::Index;
pub(crate) use self::merge::{changes_over, pairs_over};
use crate::{Batch, KeyRange, Order, Part, ValueRef};

/// The position behind all writes of a buffer, however many there will be.
pub(crate) const ALL: usize = usize::MAX;

/// What a write costs beside its key and value.
const WRITE_BYTES: usize = 64;

/// Most keys are shorter, with their prefix.
const KEY_BYTES_EXPECTED: usize = 128;

/// Keys that are sorted or merged before a writer that waits has its turn.
const STEP_KEYS: usize = 1024;

/// Keys whose memory is asked for at once.
const FETCHED_KEYS: usize = 32;

/// A key and its new value, or that it is deleted.
pub(crate) type Change = (Bytes, Option<Bytes>);

/// Writes in their order. Nothing is ever taken out, so the position behind a write names a state.
#[derive(Default)]
pub(crate) struct Buffer {
    writes: RwLock<Writes>,
}

#[derive(Default)]
struct Writes {
    arena: Arena,
    /// For each key its newest write. Keys keep their places here.
    newest: Vec<Position>,
    index: Index,
    hasher: RandomState,
    /// The keys, by the prefix under which they were first written: a scan of one group sorts no other's.
    sections: BTreeMap<Bytes, Section>,
    bytes: usize,
}

#[derive(Default)]
struct Section {
    /// Of its keys in [`Writes::newest`].
    places: Vec<u32>,
    /// The first so many of them, in order. Each run is more than twice as long as the next, so there are
    /// few, and a key is merged a logarithmic number of times. Locked before the writes are.
    runs: Arc<Mutex<Vec<Run>>>,
}

/// Places, in the order of their keys.
type Run = Arc<[u32]>;

/// A key while it is sorted. Most are told apart by their first bytes.
struct Sorted {
    /// Padded with zeros.
    first: u128,
    first_bytes: u32,
    /// Where the copy of its further bytes is.
    rest: Range<u32>,
    place: u32,
}

/// Puts one prefix in front of many keys, in one allocation.
struct Prefixed {
    bytes: Vec<u8>,
    prefix_bytes: usize,
}

impl Prefixed {
    fn new(prefix: &[u8]) -> Self {
        let mut bytes = Vec::with_capacity(KEY_BYTES_EXPECTED);
        bytes.extend_from_slice(prefix);
        Self { bytes, prefix_bytes: prefix.len() }
    }

    fn join(&mut self, key: &[u8]) -> &[u8] {
        self.bytes.truncate(self.prefix_bytes);
        self.bytes.extend_from_slice(key);
        &self.bytes
    }
}

impl Writes {
    #[inline]
    fn hash(&self, key: &[u8]) -> u32 {
        self.hasher.hash_one(key) as u32
    }

    fn hashes<'a>(&self, prefix: &mut Prefixed, keys: impl Iterator<Item = &'a [u8]>) -> Vec<u32> {
        keys.map(|key| self.hash(prefix.join(key))).collect()
    }

    fn find(&self, hash: u32, key: &[u8]) -> Option<u32> {
        self.index.find(hash, |place| self.key(place) == key)
    }

    fn add_part(&mut self, part: Part) {
        let mut prefix = Prefixed::new(&part.prefix);
        let hashes = self.hashes(&mut prefix, part.rows.iter().map(|(key, _)| key));
        let first_new = narrow(self.newest.len());
        let mut rows = part.rows.iter();
        for hashes in hashes.chunks(FETCHED_KEYS) {
            self.index.prefetch(hashes);
            for (&hash, (key, value)) in hashes.iter().zip(&mut rows) {
                self.add(hash, prefix.join(key), value);
            }
        }
        let new = first_new..narrow(self.newest.len());
        if !new.is_empty() {
            self.sections.entry(part.prefix).or_default().places.extend(new);
        }
    }

    fn add(&mut self, hash: u32, key: &[u8], value: Option<ValueRef<'_>>) {
        if let Some(place) = self.find(hash, key) {
            let newest = &mut self.newest[place as usize];
            *newest = self.arena.append(Record { older: Some(*newest), key, value });
        } else {
            self.index.insert(hash, narrow(self.newest.len()));
            self.newest.push(self.arena.append(Record { older: None, key, value }));
        }
    }

    #[inline]
    fn key(&self, place: u32) -> &[u8] {
        self.arena.record(self.newest[place as usize]).key
    }

    /// What the writes before `end` left of a key.
    fn value(&self, place: u32, end: usize) -> Option<Option<Bytes>> {
        let mut position = self.newest[place as usize];
        while position as usize >= end {
            position = self.arena.record(position).older?;
        }
        Some(self.arena.record(position).value.map(ValueRef::to_bytes))
    }

    /// Brings keys and their values into the processor's caches.
    fn fetch(&self, places: &[u32]) {
        let positions = places.iter().map(|&place| self.newest[place as usize]);
        black_box(positions.clone().max());
        self.arena.prefetch(positions);
    }

    /// Places of a section in order.
    fn sorted(&self, prefix: &[u8], places: &[u32]) -> Run {
        // Keys lie all over the memory, and long ones differ late. Their copies are compared within the caches.
        let mut keys = Vec::new();
        let mut entries = Vec::with_capacity(places.len());
        for places in places.chunks(FETCHED_KEYS) {
            self.arena.prefetch_keys(places.iter().map(|&place| self.newest[place as usize]));
            for &place in places {
                let key = &self.key(place)[prefix.len()..];
                let (early, late) = key.split_at(key.len().min(size_of::<u128>()));
                let mut first = [0; size_of::<u128>()];
                first[..early.len()].copy_from_slice(early);
                let start = narrow(keys.len());
                keys.extend_from_slice(late);
                entries.push(Sorted {
                    first: u128::from_be_bytes(first),
                    first_bytes: narrow(early.len()),
                    rest: start..narrow(keys.len()),
                    place,
                });
            }
        }
        let rest = |entry: &Sorted| {
            (entry.first_bytes, &keys[entry.rest.start as usize..entry.rest.end as usize])
        };
        entries.sort_unstable_by(|one, other| {
            one.first.cmp(&other.first).then_with(|| rest(one).cmp(&rest(other)))
        });
        entries.into_iter().map(|entry| entry.place).collect()
    }

    /// The part of a run whose keys lie in a range.
    fn part(&self, run: &Run, range: &KeyRange) -> Range<usize> {
        let before = |key: &[u8]| run.partition_point(|&place| self.key(place) < key);
        let through = |key: &[u8]| run.partition_point(|&place| self.key(place) <= key);
        let start = match &range.start {
            Bound::Included(key) => before(key),
            Bound::Excluded(key) => through(key),
            Bound::Unbounded => 0,
        };
        let end = match &range.end {
            Bound::Included(key) => through(key),
            Bound::Excluded(key) => before(key),
            Bound::Unbounded => run.len(),
        };
        start..end
    }
}

impl Buffer {
    /// An empty buffer with room for as many keys as this one has, so that it need not grow.
    pub(crate) fn successor(&self) -> Self {
        let keys = self.writes.read().newest.len();
        let newest = Vec::with_capacity(keys);
        let index = Index::with_capacity(keys);
        Self { writes: RwLock::new(Writes { newest, index, ..Writes::default() }) }
    }

    /// Takes a batch, which readers see whole or not at all.
    pub(crate) fn write(&self, batch: Batch) {
        let mut writes = self.writes.write();
        writes.bytes += batch.bytes() + batch.len() * WRITE_BYTES;
        for part in batch.into_parts() {
            writes.add_part(part);
        }
    }

    /// The position behind all writes so far; 0 if there are none.
    pub(crate) fn end(&self) -> usize {
        self.writes.read().arena.end()
    }

    /// About how much memory they take.
    pub(crate) fn bytes(&self) -> usize {
        self.writes.read().bytes
    }

    /// What the writes before `end` did to a key, if anything.
    pub(crate) fn get(&self, key: &[u8], end: usize) -> Option<Option<Bytes>> {
        let writes = self.writes.read();
        writes.value(writes.find(writes.hash(key), key)?, end)
    }

    /// Brings what it has of some keys under a prefix into the processor's caches, and leaves the other keys.
    pub(crate) fn prefetch(&self, prefix: &[u8], keys: &mut Vec<&[u8]>) {
        let writes = self.writes.read();
        let hashes = writes.hashes(&mut Prefixed::new(prefix), keys.iter().copied());
        writes.index.prefetch(&hashes);
        // Comparing the keys would wait for each in turn, and a wrong guess does no harm.
        let mut guesses = hashes.into_iter().map(|hash| writes.index.find(hash, |_| true));
        let mut places = Vec::with_capacity(keys.len());
        keys.retain(|_| {
            let place = guesses.next().flatten();
            places.extend(place);
            place.is_none()
        });
        writes.fetch(&places);
    }

    /// Puts all keys in order at once, which is cheaper than the steps of a scan. For a buffer that nobody
    /// writes to any more.
    pub(crate) fn sort_all(&self) {
        let writes = self.writes.read();
        for (prefix, Section { places, runs }) in &writes.sections {
            let mut runs = runs.lock();
            if runs.first().is_none_or(|first| 2 * first.len() < places.len()) {
                *runs = vec![writes.sorted(prefix, places)];
            }
        }
    }

    /// What the writes before `end` did within a range; nothing if the range has none of the keys.
    pub(crate) fn scan(
        self: &Arc<Self>,
        range: &KeyRange,
        order: Order,
        end: usize,
    ) -> Option<Changes> {
        let is_near = |prefix: &Bytes| match &range.start {
            Bound::Included(start) | Bound::Excluded(start) if start.starts_with(prefix) => true,
            _ => range.contains(prefix),
        };
        let writes = self.writes.read();
        let near = writes.sections.iter().filter(|(prefix, _)| is_near(prefix));
        let mut near: Vec<_> = near.map(|(prefix, it)| (prefix.clone(), it.runs.clone())).collect();
        drop(writes);
        if order == Order::Ascending {
            // So that each lines up at the end.
            near.reverse();
        }
        let mut left = Vec::new();
        for (prefix, runs) in near {
            let mut runs = runs.lock();
            let mut writes = self.writes.read();
            sort(&prefix, &mut runs, &mut writes);
            for run in &*runs {
                line_up(&mut left, order, &writes, run.clone(), writes.part(run, range));
            }
        }
        (!left.is_empty()).then(|| Changes { buffer: self.clone(), left, order, end, passed: 0 })
    }
}

/// Takes the keys of a section into its runs that are in none yet.
fn sort(prefix: &[u8], runs: &mut Vec<Run>, writes: &mut RwLockReadGuard<'_, Writes>) {
    let sorted = runs.iter().map(|run| run.len()).sum();
    for first in (sorted..writes.sections[prefix].places.len()).step_by(STEP_KEYS) {
        let places = &writes.sections[prefix].places[first..];
        let mut run = writes.sorted(prefix, &places[..places.len().min(STEP_KEYS)]);
        while let Some(before) = runs.pop_if(|before| before.len() <= 2 * run.len()) {
            run = merge(&before, &run, writes);
        }
        runs.push(run);
        RwLockReadGuard::bump(writes);
    }
}

fn merge<'a>(
    mut one: &'a [u32],
    mut other: &'a [u32],
    writes: &mut RwLockReadGuard<'_, Writes>,
) -> Run {
    let mut merged = Vec::with_capacity(one.len() + other.len());
    while let (Some(&first), Some(&second)) = (one.first(), other.first()) {
        let lower = if writes.key(first) < writes.key(second) { &mut one } else { &mut other };
        merged.extend(lower.split_off_first());
        if merged.len().is_multiple_of(STEP_KEYS) {
            RwLockReadGuard::bump(writes);
        }
    }
    merged.extend(one.iter().chain(other));
    merged.into()
}

/// The changes of a buffer within a range, in order.
pub(crate) struct Changes {
    buffer: Arc<Buffer>,
    /// The next place of each run, and what is left behind it. The one that comes first stands last.
    left: Vec<(u32, Run, Range<usize>)>,
    order: Order,
    end: usize,
    /// Keys so far.
    passed: usize,
}

/// Puts a part of a run among the others, by its first key.
fn line_up(
    left: &mut Vec<(u32, Run, Range<usize>)>,
    order: Order,
    writes: &Writes,
    run: Run,
    mut part: Range<usize>,
) {
    let is_ascending = order == Order::Ascending;
    let Some(next) = (if is_ascending { part.next() } else { part.next_back() }) else { return };
    let (place, key) = (run[next], writes.key(run[next]));
    // From the end, since a long run mostly stays first.
    let later = left.iter().rposition(|(other, ..)| (writes.key(*other) > key) == is_ascending);
    left.insert(later.map_or(0, |at| at + 1), (place, run, part));
}

impl Iterator for Changes {
    type Item = Change;

    fn next(&mut self) -> Option<Change> {
        loop {
            let (place, run, part) = self.left.pop()?;
            let writes = self.buffer.writes.read();
            self.passed += 1;
            if self.passed > FETCHED_KEYS && part.len().is_multiple_of(FETCHED_KEYS) {
                let mut ahead = run[part.clone()].chunks(FETCHED_KEYS);
                let is_ascending = self.order == Order::Ascending;
                writes.fetch(
                    if is_ascending { ahead.next() } else { ahead.next_back() }.unwrap_or(&[]),
                );
            }
            line_up(&mut self.left, self.order, &writes, run, part);
            if let Some(value) = writes.value(place, self.end) {
                return Some((Bytes::copy_from_slice(writes.key(place)), value));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn keys_that_differ_late_or_only_in_their_length_are_sorted() {
        let ending = |last: u8| (0..40).map(move |zeros| [vec![0; zeros], vec![last]].concat());
        let mut keys = Vec::from_iter(ending(1).chain(ending(0).rev()));
        let mut batch = Batch::new();
        for key in &keys {
            batch.put(key.clone(), "");
        }
        let buffer = Arc::new(Buffer::default());
        buffer.write(batch);
        keys.sort();
        let scanned = buffer.scan(&KeyRange::all(), Order::Ascending, buffer.end()).unwrap();
        assert!(scanned.map(|(key, _)| key).eq(keys));
    }

    #[test]
    fn every_earlier_state_is_that_of_a_map_however_scans_and_writes_alternate() {
        let mut draws = (0_u64..).map(|it| xxhash_rust::xxh3::xxh3_64(&it.to_le_bytes()));
        let mut draw = |below| draws.next().unwrap() % below;
        let key = |number: u64| Bytes::from(format!("{number:05}"));
        let (buffer, mut model) = (Arc::new(Buffer::default()), BTreeMap::new());
        let mut states = Vec::new();
        for round in 0..60 {
            // Each key can be written under three prefixes.
            let (mut batch, prefix) = (Batch::new(), &key(draw(8000))[..draw(3) as usize]);
            for _ in 0..draw(if round % 10 == 0 { 3000 } else { 40 }) {
                let rest = key(draw(8000)).slice(prefix.len()..);
                let value = (draw(4) > 0).then(|| vec![round as u8; draw(1100) as usize].into());
                model.insert(crate::joined(prefix, &rest), value.clone());
                match value {
                    Some(value) => batch.put(rest, value),
                    None => batch.delete(rest),
                }
            }
            buffer.write(batch.under(prefix));
            states.push((buffer.end(), model.clone()));
            if round % 20 == 0 {
                buffer.sort_all();
            }
            let (end, state) = &states[draw(round + 1) as usize];
            let range = KeyRange::until(key(draw(9000))).rest_after(key(draw(3000)));
            let within = state.iter().filter(|(key, _)| range.contains(key));
            let within = within.map(|(key, value)| (key.clone(), value.clone()));
            let scan = |order| buffer.scan(&range, order, *end).into_iter().flatten();
            assert!(scan(Order::Ascending).eq(within.clone()));
            assert!(scan(Order::Descending).eq(within.rev()));
            for key in (0..200).map(|_| key(draw(8000))) {
                buffer.prefetch(&key[..1], &mut vec![&key[1..]]);
                assert_eq!(buffer.get(&key, *end).as_ref(), state.get(&key));
            }
            for section in buffer.writes.read().sections.values() {
                assert!(section.runs.lock().is_sorted_by(|one, next| one.len() > 2 * next.len()));
            }
        }
    }
}
