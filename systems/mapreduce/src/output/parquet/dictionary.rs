//! The distinct values of a column chunk, for as long as they are few.

use xxhash_rust::xxh3::xxh3_64;

use super::encoding::{present_bytes, present_words};
use crate::api::ColumnType;
use crate::rows::{Value, Values};

const ENTRIES_MAX: usize = 32 << 10;
const BYTES_MAX: usize = 1 << 20;

/// Slots that are tried for one value. Values that collide more often get no dictionary.
const PROBES_MAX: usize = 64;

const SLOTS_PER_ENTRY_MIN: usize = 4;
const FREE: u16 = u16::MAX;

pub(super) struct Dictionary {
    pub(super) entries: Values,
    /// A hash table of indices with linear probing, whose size is a power of two. Empty once it has been given up.
    slots: Vec<u16>,
}

impl Dictionary {
    pub(super) fn new(kind: ColumnType) -> Self {
        let slots = if kind == ColumnType::Boolean { Vec::new() } else { vec![FREE; 1024] };
        Self { entries: Values::new(kind), slots }
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.entries.size() + size_of_val(&self.slots[..])
    }

    /// Makes `indices` those of a page's values. Answers false if the page is better off without them.
    pub(super) fn index(&mut self, values: &Values, indices: &mut Vec<u16>) -> bool {
        if self.slots.is_empty() {
            return false;
        }
        let known = self.entries.len();
        indices.clear();
        let fits = self.insert_all(values, indices).is_some();
        let are_nearly_all_new = 10 * (self.entries.len() - known) > 9 * indices.len();
        if !fits || are_nearly_all_new {
            self.entries.truncate(known);
            // A clone has no spare capacity.
            self.entries = self.entries.clone();
            self.slots = Vec::new();
            return false;
        }
        self.entries.len() > 0
    }

    /// The values that some indices stand for, each once.
    pub(super) fn distinct_bytes(&self, indices: &[u16]) -> impl Iterator<Item = &[u8]> {
        let mut is_used = vec![false; self.entries.len()];
        for &index in indices {
            is_used[usize::from(index)] = true;
        }
        let entries = present_bytes(&self.entries).zip(is_used);
        entries.filter_map(|(bytes, is_used)| is_used.then_some(bytes))
    }

    fn insert_all(&mut self, values: &Values, indices: &mut Vec<u16>) -> Option<()> {
        // Each loop knows what its values are.
        if values.kind().is_word() {
            for word in present_words(values) {
                indices.push(self.index_of(Value::Word(word))?);
            }
        } else {
            for bytes in present_bytes(values) {
                indices.push(self.index_of(Value::Bytes(bytes))?);
            }
        }
        Some(())
    }

    #[inline(always)]
    fn index_of(&mut self, value: Value<'_>) -> Option<u16> {
        let slot = self.find(value)?;
        match self.slots[slot] {
            FREE => self.insert(slot, value),
            index => Some(index),
        }
    }

    #[inline(always)]
    fn has_at(&self, index: usize, value: Value<'_>) -> bool {
        match value {
            Value::Word(word) => self.entries.words()[index] == word,
            _ => self.entries.get(index) == value,
        }
    }

    fn insert(&mut self, slot: usize, value: Value<'_>) -> Option<u16> {
        let index = self.entries.len();
        if index == ENTRIES_MAX || self.entries.size() > BYTES_MAX {
            return None;
        }
        self.entries.push(value);
        self.slots[slot] = index as u16;
        if SLOTS_PER_ENTRY_MIN * index >= self.slots.len() {
            self.slots = vec![FREE; 2 * self.slots.len()];
            for entry in 0..=index {
                let slot = self.find(self.entries.get(entry))?;
                self.slots[slot] = entry as u16;
            }
        }
        Some(index as u16)
    }

    /// The slot that has a value, or the free one for it.
    #[inline(always)]
    fn find(&self, value: Value<'_>) -> Option<usize> {
        let hash = match value {
            Value::Null => 0,
            Value::Word(word) => ((word ^ word >> 32) as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15),
            Value::Bytes(bytes) => xxh3_64(bytes),
        };
        let mut slot = (hash >> (64 - self.slots.len().trailing_zeros())) as usize;
        for _ in 0..PROBES_MAX {
            let index = self.slots[slot];
            if index == FREE || self.has_at(index.into(), value) {
                return Some(slot);
            }
            slot = (slot + 1) & (self.slots.len() - 1);
        }
        None
    }
}
