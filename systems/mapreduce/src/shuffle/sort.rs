//! The sort buffer: what a mapper emitted since the last spill.

use std::sync::Arc;

use super::combine::{Sorted, SortedRecord};
use super::read::key_prefix;
use super::spare::Spares;
use crate::api::JobId;
use crate::api::limits::SORT_BYTES_RANGE;
use crate::attempt::{Grant, MemoryPool, TaskError};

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

/// Bytes that a buffer asks of the pool at once.
const GRANT_STEP_BYTES: usize = 4 << 20;

/// Records with equal prefixes get their next bytes as prefixes if they are at least so many, up to this depth.
const REFINED_RECORDS_MIN: usize = 16;
const REFINED_BYTES_MAX: usize = 64;

/// Sorted records that are fetched into the cache together.
const PREFETCHED_RECORDS: usize = 64;

/// Records in one piece of memory, sorted through an index.
pub(super) struct SortBuffer {
    arena: Vec<u8>,
    entries: Vec<Entry>,
    bytes_max: usize,
    grant: Grant,
    /// Where its memory goes at its end.
    spares: Option<Arc<Spares>>,
}

/// What an empty buffer holds.
pub(super) struct SortMemory {
    arena: Vec<u8>,
    entries: Vec<Entry>,
    grant: Grant,
}

impl Drop for SortBuffer {
    fn drop(&mut self) {
        let Some(spares) = self.spares.take() else { return };
        self.clear();
        spares.give(SortMemory {
            arena: std::mem::take(&mut self.arena),
            entries: std::mem::take(&mut self.entries),
            grant: std::mem::replace(&mut self.grant, MemoryPool::of_node().grant(0)),
        });
    }
}

impl SortBuffer {
    /// A buffer for `bytes_max` bytes of records and index.
    pub(super) fn new(bytes_max: usize) -> Self {
        let bytes_max = bytes_max.min(SORT_BYTES_MAX);
        let grant = MemoryPool::of_node().grant(SORT_BYTES_RANGE.0);
        Self { arena: Vec::new(), entries: Vec::new(), bytes_max, grant, spares: None }
    }

    /// Lets an empty buffer take the memory that an earlier one of the job has left, and leave its own.
    pub(super) fn share_memory(&mut self, job: JobId) {
        assert!(self.is_empty(), "its records would be lost");
        let spares = Spares::of(job, self.bytes_max);
        if let Some(memory) = spares.take() {
            self.arena = memory.arena;
            self.entries = memory.entries;
            self.grant = memory.grant;
        }
        self.spares = Some(spares);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Adds a record; false when it does not fit any more. An empty buffer takes any record.
    #[inline]
    pub(super) fn push(&mut self, partition: u32, key: &[u8], value: &[u8]) -> bool {
        let bytes = key.len() + value.len() + size_of::<Entry>();
        let used = self.arena.len() + self.entries.len() * size_of::<Entry>();
        if used + bytes > self.grant.bytes() && !self.grow(used + bytes) && !self.is_empty() {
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

    /// Whether it has been granted so many bytes.
    fn grow(&mut self, bytes: usize) -> bool {
        bytes <= self.bytes_max
            && self.grant.resize(bytes.next_multiple_of(GRANT_STEP_BYTES).min(self.bytes_max))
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
            sort_by_prefixes(arena, partition, 0);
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

/// Sorts records whose keys agree in their first `depth` bytes, and whose prefixes are the bytes behind those.
fn sort_by_prefixes(arena: &[u8], entries: &mut [Entry], depth: usize) {
    entries.sort_unstable_by_key(|it| it.prefix);
    let depth = depth + size_of::<u64>();
    for equal in entries.chunk_by_mut(|a, b| a.prefix == b.prefix) {
        if equal.len() < REFINED_RECORDS_MIN || depth >= REFINED_BYTES_MAX {
            // Only records without a byte share an offset with another; they were first.
            equal.sort_unstable_by_key(|it| (key_of(arena, it), it.offset, it.value_bytes));
        } else if equal.iter().all(|entry| entry.key_bytes as usize <= depth) {
            // These keys differ at most in zeros at their ends.
            equal.sort_unstable_by_key(|it| (it.key_bytes, it.offset, it.value_bytes));
        } else {
            // One cache miss for each record, in place of two for each comparison.
            for entry in equal.iter_mut() {
                let rest = key_of(arena, entry).get(depth..).unwrap_or_default();
                entry.prefix = key_prefix(rest, rest.len());
            }
            sort_by_prefixes(arena, equal, depth);
        }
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn memory_passes_on_empty_and_is_freed_with_the_last_buffer_of_its_job() {
        let buffer = || {
            let mut buffer = SortBuffer::new(12_345);
            buffer.share_memory(JobId(1));
            buffer
        };
        let sibling = buffer();
        assert!(buffer().push(0, b"key", b"value"));
        let next = buffer();
        assert!(next.is_empty() && next.arena.is_empty() && next.grant.bytes() > 0);
        drop([sibling, next]);
        assert_eq!(buffer().grant.bytes(), 0);
    }

    #[test]
    fn keys_with_long_common_beginnings_sort_stably() {
        let record = |number: usize| {
            let mut key = vec![0; [3, 7, 8, 20, 70][number % 5]];
            key.push((number % 3) as u8);
            (key, number.to_le_bytes())
        };
        let mut records = Vec::from_iter((0..600).map(record));
        let mut buffer = SortBuffer::new(1 << 20);
        assert!(records.iter().all(|(key, value)| buffer.push(0, key, value)));
        records.sort_by(|a, b| a.0.cmp(&b.0));
        let mut sorted = buffer.sorted();
        for (key, value) in &records {
            assert_eq!(sorted.next().unwrap(), Some((0, &key[..], &value[..])));
        }
    }
}
