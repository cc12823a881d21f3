//! What a table consists of at one moment: buffers over files.

use std::iter;
use std::sync::Arc;

use bytes::Bytes;

use super::tree::Files;
use super::values::Values;
use crate::buffer::{ALL, Buffer, Change, changes_over, pairs_over};
use crate::{KEY_BYTES_MAX, KeyRange, Order, Scan, TableError, View};

/// Of each key, the uppermost layer that knows it tells the value.
#[derive(Clone)]
pub(super) struct Layers {
    /// The buffer that takes writes.
    pub(super) active: Arc<Buffer>,
    /// Those that wait to be flushed, oldest first.
    pub(super) frozen: Vec<Arc<Buffer>>,
    /// How often buffers had been flushed when these were the files.
    pub(super) flushes: u64,
    pub(super) values: Arc<Values>,
    pub(super) files: Arc<Files>,
}

impl Layers {
    /// The value of a key now.
    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        self.get_before(key, ALL)
    }

    fn get_before(&self, key: &[u8], end: usize) -> Result<Option<Bytes>, TableError> {
        // The tree panics when it is asked for a key that cannot be.
        if key.len() > KEY_BYTES_MAX {
            return Ok(None);
        }
        let frozen = || self.frozen.iter().rev().find_map(|buffer| buffer.get(key, ALL));
        match self.active.get(key, end).or_else(frozen) {
            Some(value) => Ok(value),
            None => self.values.get(key, self.flushes, || self.files.get(key)),
        }
    }

    /// As [`View::prefetch`].
    pub(super) fn prefetch(&self, prefix: &[u8], keys: &[&[u8]]) {
        let mut missing = keys.to_vec();
        for buffer in self.frozen.iter().chain([&self.active]).rev() {
            buffer.prefetch(prefix, &mut missing);
        }
        self.values.prefetch(prefix, &missing);
    }

    /// What is not flushed yet.
    pub(super) fn buffered_bytes(&self) -> u64 {
        self.frozen.iter().chain([&self.active]).map(|buffer| buffer.bytes() as u64).sum()
    }

    /// All that the frozen buffers change, in the order of the keys.
    pub(super) fn frozen_changes(&self) -> impl Iterator<Item = Result<Change, TableError>> {
        self.frozen.iter().for_each(|buffer| buffer.sort_all());
        let frozen = self.frozen.iter().map(|buffer| (buffer, ALL));
        changes_over(iter::empty(), frozen, &KeyRange::all(), Order::Ascending)
    }
}

/// One state of a table, in which each batch is whole or absent.
pub(super) struct Snapshot {
    layers: Arc<Layers>,
    /// The writes of the active buffer before this position belong to it.
    end: usize,
}

impl Snapshot {
    pub(super) fn of(layers: Arc<Layers>) -> Self {
        Self { end: layers.active.end(), layers }
    }

    /// As [`View::scan`], and it may outlive the snapshot.
    pub(super) fn pairs(&self, range: KeyRange, order: Order) -> Scan<'static> {
        let range = range.of_possible_keys();
        if range.is_empty() {
            return Box::new(iter::empty());
        }
        let Layers { active, frozen, files, .. } = &*self.layers;
        let buffers = frozen.iter().map(|buffer| (buffer, ALL)).chain([(active, self.end)]);
        let mut pairs = pairs_over(files.scan(range.clone(), order), buffers, &range, order);
        let mut unstarted = Some(files.clone());
        Box::new(iter::from_fn(move || match unstarted.take() {
            Some(files) => files.slow_seeks().time(|| pairs.next()),
            None => pairs.next(),
        }))
    }
}

impl View for Snapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        self.layers.get_before(key, self.end)
    }

    fn scan(&self, range: KeyRange, order: Order) -> Scan<'_> {
        self.pairs(range, order)
    }
}
