//! Recent writes in memory.
//!
//! Most records are written, perhaps read by their key, and never scanned before they go to a file. So a
//! write costs one insertion into a hash table, and keys are put in order only when somebody needs that.
//! Keys and small values are copied into long pieces of memory: a hundred thousand allocations that live for
//! seconds would make every other one miss the processor's caches.

use std::collections::BTreeMap;
use std::hash::BuildHasher;
use std::hint::black_box;
use std::ops::{Bound, Range};
use std::sync::Arc;

use bytes::Bytes;
use foldhash::fast::RandomState;
use indexmap::IndexMap;
use indexmap::map::raw_entry_v1::{RawEntryApiV1, RawEntryMut};
use parking_lot::{Mutex, RwLock, RwLockReadGuard};

use crate::{Batch, KeyRange, Operation, Order, Part};

/// What a write costs beside its key and value.
const WRITE_BYTES: usize = 64;

/// Values from this length on are not copied, and the pieces of memory that hold the others.
const LARGE_BYTES: usize = 1 << 10;
const PIECE_BYTES: usize = 64 << 10;

/// Keys that are sorted or merged before a writer that waits has its turn.
const STEP_KEYS: usize = 1024;

/// Keys whose memory a long scan asks for at once, and the bytes that the processor fetches together.
const FETCHED_KEYS: usize = 32;
const CACHE_LINE_BYTES: usize = 64;

/// A key and its new value, or that it is deleted.
pub(super) type Change = (Bytes, Option<Bytes>);

/// Writes, numbered in their order. Nothing is ever taken out, so a count of writes names a state.
#[derive(Default)]
pub(super) struct Buffer {
    writes: RwLock<Writes>,
}

#[derive(Default)]
struct Writes {
    /// For each key, by where it stands in `keys`, its newest write.
    newest: IndexMap<Range<u32>, Write, ()>,
    hasher: RandomState,
    keys: Vec<u8>,
    superseded: Vec<Write>,
    pieces: Vec<Vec<u8>>,
    large: Vec<Bytes>,
    /// The keys, by the prefix under which they were first written: a scan of one group sorts no other's.
    sections: BTreeMap<Bytes, Section>,
    bytes: usize,
}

#[derive(Clone, Copy)]
struct Write {
    number: u32,
    value: Value,
    /// Where among the superseded ones the write of the same key before this one is.
    older: Option<u32>,
}

#[derive(Clone, Copy)]
enum Value {
    Deleted,
    Small { piece: u32, start: u16, length: u16 },
    Large(u32),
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

fn narrow(count: usize) -> u32 {
    u32::try_from(count).expect("a buffer is flushed long before it has 4 GiB of keys")
}

fn within<'a>(keys: &'a [u8], key: &Range<u32>) -> &'a [u8] {
    &keys[key.start as usize..key.end as usize]
}

impl Writes {
    fn count(&self) -> usize {
        self.newest.len() + self.superseded.len()
    }

    /// Answers the place of the key if it is a new one.
    fn add(&mut self, prefix: &[u8], operation: Operation) -> Option<u32> {
        let start = self.keys.len();
        self.keys.extend_from_slice(prefix);
        self.keys.extend_from_slice(operation.key());
        let value = match operation {
            Operation::Put { value, .. } => self.keep(value),
            Operation::Delete { .. } => Value::Deleted,
        };
        let mut write = Write { number: narrow(self.count()), value, older: None };
        let (key, place) = (&self.keys[start..], narrow(self.newest.len()));
        let hash = self.hasher.hash_one(key);
        let entry = self.newest.raw_entry_mut_v1();
        match entry.from_hash(hash, |other| within(&self.keys, other) == key) {
            RawEntryMut::Occupied(mut entry) => {
                self.keys.truncate(start);
                write.older = Some(narrow(self.superseded.len()));
                self.superseded.push(entry.insert(write));
                None
            }
            RawEntryMut::Vacant(entry) => {
                entry.insert_hashed_nocheck(hash, narrow(start)..narrow(self.keys.len()), write);
                Some(place)
            }
        }
    }

    fn keep(&mut self, value: Bytes) -> Value {
        if value.len() >= LARGE_BYTES {
            self.large.push(value);
            return Value::Large(narrow(self.large.len() - 1));
        }
        if self.pieces.last().is_none_or(|piece| piece.len() + value.len() >= PIECE_BYTES) {
            self.pieces.push(Vec::with_capacity(PIECE_BYTES));
        }
        let last = self.pieces.len() - 1;
        let start = self.pieces[last].len() as u16;
        self.pieces[last].extend_from_slice(&value);
        Value::Small { piece: narrow(last), start, length: value.len() as u16 }
    }

    fn key(&self, place: u32) -> &[u8] {
        within(&self.keys, self.newest.get_index(place as usize).expect("keys keep their places").0)
    }

    /// What the first `count` writes left of the key whose newest write this is.
    fn value<'a>(&'a self, mut write: &'a Write, count: usize) -> Option<Option<Bytes>> {
        while write.number as usize >= count {
            write = &self.superseded[write.older? as usize];
        }
        Some(match write.value {
            Value::Deleted => None,
            Value::Large(at) => Some(self.large[at as usize].clone()),
            small @ Value::Small { .. } => Some(Bytes::copy_from_slice(self.small(small))),
        })
    }

    /// The bytes of a value that lies in a piece.
    fn small(&self, value: Value) -> &[u8] {
        let Value::Small { piece, start, length } = value else { return &[] };
        &self.pieces[piece as usize][start.into()..][..length.into()]
    }

    /// Brings keys and their values into the processor's caches. Keys in order lie all over the memory; reads that
    /// follow each other closely wait for it together.
    fn fetch(&self, places: &[u32]) {
        let entries = || places.iter().filter_map(|&place| self.newest.get_index(place as usize));
        black_box(entries().fold(0, |sum, (key, _)| sum ^ key.start));
        for (key, write) in entries() {
            let value = self.small(write.value);
            black_box(within(&self.keys, key).last().copied());
            for byte in value.iter().step_by(CACHE_LINE_BYTES).chain(value.last()) {
                black_box(*byte);
            }
        }
    }

    /// Places of a section in order. Most are told apart by the first bytes of their keys, without a look at those.
    fn sorted(&self, prefix: &[u8], places: &[u32]) -> Run {
        let entry = |&place: &u32| {
            let (key, mut first) = (&self.key(place)[prefix.len()..], [0; 16]);
            let length = key.len().min(first.len());
            first[..length].copy_from_slice(&key[..length]);
            (u128::from_be_bytes(first), key, place)
        };
        let mut entries: Vec<_> = places.iter().map(entry).collect();
        entries.sort_unstable();
        entries.into_iter().map(|(.., place)| place).collect()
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
    pub(super) fn successor(&self) -> Self {
        let writes = self.writes.read();
        let newest = IndexMap::with_capacity_and_hasher(writes.newest.len(), ());
        let keys = Vec::with_capacity(writes.keys.len());
        Self { writes: RwLock::new(Writes { newest, keys, ..Writes::default() }) }
    }

    /// Takes a batch, which readers see whole or not at all.
    pub(super) fn write(&self, batch: Batch) {
        let mut writes = self.writes.write();
        writes.bytes += batch.bytes() + batch.len() * WRITE_BYTES;
        for Part { prefix, operations } in batch.into_parts() {
            let mut new = Vec::with_capacity(operations.len());
            for operation in operations {
                new.extend(writes.add(&prefix, operation));
            }
            if !new.is_empty() {
                writes.sections.entry(prefix).or_default().places.extend(new);
            }
        }
    }

    /// How many writes there are.
    pub(super) fn count(&self) -> usize {
        self.writes.read().count()
    }

    /// About how much memory they take.
    pub(super) fn bytes(&self) -> usize {
        self.writes.read().bytes
    }

    /// What the first `count` writes did to a key, if anything.
    pub(super) fn get(&self, key: &[u8], count: usize) -> Option<Option<Bytes>> {
        let writes = self.writes.read();
        let is_it = |other: &Range<u32>| within(&writes.keys, other) == key;
        let found = writes.newest.raw_entry_v1().from_hash(writes.hasher.hash_one(key), is_it);
        writes.value(found?.1, count)
    }

    /// Puts all keys in order at once, which is cheaper than the steps of a scan. For a buffer that nobody
    /// writes to any more.
    pub(super) fn sort_all(&self) {
        let writes = self.writes.read();
        for (prefix, Section { places, runs }) in &writes.sections {
            let mut runs = runs.lock();
            if runs.first().is_none_or(|first| 2 * first.len() < places.len()) {
                *runs = vec![writes.sorted(prefix, places)];
            }
        }
    }

    /// What the first `count` writes did within a range; nothing if the range has none of the keys.
    pub(super) fn scan(
        self: &Arc<Self>,
        range: &KeyRange,
        order: Order,
        count: usize,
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
        (!left.is_empty()).then(|| Changes { buffer: self.clone(), left, order, count, passed: 0 })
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
pub(super) struct Changes {
    buffer: Arc<Buffer>,
    /// The next place of each run, and what is left behind it. The one that comes first stands last.
    left: Vec<(u32, Run, Range<usize>)>,
    order: Order,
    count: usize,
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
            if let Some(value) = writes.value(&writes.newest[place as usize], self.count) {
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
            states.push((buffer.count(), model.clone()));
            if round % 20 == 0 {
                buffer.sort_all();
            }
            let (count, state) = &states[draw(round + 1) as usize];
            let range = KeyRange::until(key(draw(9000))).rest_after(key(draw(3000)));
            let within = state.iter().filter(|(key, _)| range.contains(key));
            let within = within.map(|(key, value)| (key.clone(), value.clone()));
            let scan = |order| buffer.scan(&range, order, *count).into_iter().flatten();
            assert!(scan(Order::Ascending).eq(within.clone()));
            assert!(scan(Order::Descending).eq(within.rev()));
            for key in (0..200).map(|_| key(draw(8000))) {
                assert_eq!(buffer.get(&key, *count).as_ref(), state.get(&key));
            }
            for section in buffer.writes.read().sections.values() {
                assert!(section.runs.lock().is_sorted_by(|one, next| one.len() > 2 * next.len()));
            }
        }
    }
}
