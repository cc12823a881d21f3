//! The sort buffer: what a mapper emitted since the last spill.

use super::combine::{Sorted, SortedRecord};
use super::read::key_prefix;
use crate::attempt::TaskError;

/// Where a record is, with what decides most comparisons.
#[derive(Clone, Copy)]
struct Entry {
    /// Set just before the sort.
    prefix: u64,
    partition: u32,
    offset: u32,
    key_bytes: u32,
    value_bytes: u32,
}

/// Most bytes that a buffer may be given: offsets have 32 bits, and one largest record may lie on
/// top.
pub(super) const SORT_BYTES_MAX: usize = 1 << 30;

/// A buffer with more than this takes all its room at once, in place of copying itself as it grows.
const GROWN_BYTES_MAX: usize = 6 << 20;

/// Sorted records that are fetched into the cache together.
const PREFETCHED_RECORDS: usize = 64;

/// Records in one piece of memory, sorted through an index.
pub(super) struct SortBuffer {
    arena: Vec<u8>,
    entries: Vec<Entry>,
    bytes_max: usize,
}

impl SortBuffer {
    /// A buffer for `bytes_max` bytes of records and index.
    pub(super) fn new(bytes_max: usize) -> Self {
        let bytes_max = bytes_max.min(SORT_BYTES_MAX);
        Self { arena: Vec::new(), entries: Vec::new(), bytes_max }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Adds a record; false when it does not fit any more. An empty buffer takes any record.
    pub(super) fn push(&mut self, partition: u32, key: &[u8], value: &[u8]) -> bool {
        let bytes = key.len() + value.len() + size_of::<Entry>();
        let used = self.arena.len() + self.entries.len() * size_of::<Entry>();
        if !self.is_empty() && used + bytes > self.bytes_max {
            return false;
        }
        if self.arena.len() > GROWN_BYTES_MAX && self.arena.capacity() < self.bytes_max {
            self.arena.reserve_exact(self.bytes_max - self.arena.len());
        }
        let narrow = |number: usize| u32::try_from(number).expect("records and buffer are bounded");
        self.entries.push(Entry {
            prefix: 0,
            partition,
            offset: narrow(self.arena.len()),
            key_bytes: narrow(key.len()),
            value_bytes: narrow(value.len()),
        });
        self.arena.extend_from_slice(key);
        self.arena.extend_from_slice(value);
        true
    }

    /// Sorts, and gives the records out. The buffer is to be cleared afterwards.
    pub(super) fn sorted(&mut self) -> SortedRecords<'_> {
        let arena = &self.arena;
        for entry in &mut self.entries {
            entry.prefix = key_prefix(&arena[entry.offset as usize..], entry.key_bytes as usize);
        }
        // Comparing numbers needs no branches; only records with equal prefixes are looked at.
        self.entries.sort_unstable_by_key(|it| it.partition);
        for partition in self.entries.chunk_by_mut(|a, b| a.partition == b.partition) {
            partition.sort_unstable_by_key(|it| it.prefix);
            for equal in partition.chunk_by_mut(|a, b| a.prefix == b.prefix) {
                // Only records without a byte share an offset with another; they were first.
                equal.sort_unstable_by_key(|it| (key_of(arena, it), it.offset, it.value_bytes));
            }
        }
        SortedRecords { buffer: self, next: 0 }
    }

    pub(super) fn clear(&mut self) {
        self.arena.clear();
        self.entries.clear();
        // One huge record must not keep its memory for the rest of the task.
        self.arena.shrink_to(self.bytes_max);
    }
}

fn key_of<'a>(arena: &'a [u8], entry: &Entry) -> &'a [u8] {
    &arena[entry.offset as usize..][..entry.key_bytes as usize]
}

/// The records of a buffer in order.
pub(super) struct SortedRecords<'a> {
    buffer: &'a SortBuffer,
    next: usize,
}

impl SortedRecords<'_> {
    /// Reads the start, middle and end of the next records, so that their cache misses overlap.
    fn prefetch(&self) {
        let SortBuffer { arena, entries, .. } = self.buffer;
        let byte = |at: usize| arena.get(at).copied().unwrap_or_default();
        let touch = |all, entry: &Entry| {
            let (start, bytes) =
                (entry.offset as usize, entry.key_bytes as usize + entry.value_bytes as usize);
            all ^ byte(start) ^ byte(start + bytes / 2) ^ byte(start + bytes)
        };
        std::hint::black_box(entries[self.next..].iter().take(PREFETCHED_RECORDS).fold(0, touch));
    }
}

impl Sorted for SortedRecords<'_> {
    fn next(&mut self) -> Result<Option<SortedRecord<'_>>, TaskError> {
        let Some(entry) = self.buffer.entries.get(self.next) else { return Ok(None) };
        if self.next.is_multiple_of(PREFETCHED_RECORDS) {
            self.prefetch();
        }
        self.next += 1;
        let record = &self.buffer.arena[entry.offset as usize..];
        let (key, rest) = record.split_at(entry.key_bytes as usize);
        Ok(Some((entry.partition, key, &rest[..entry.value_bytes as usize])))
    }
}
