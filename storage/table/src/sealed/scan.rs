//! Walking the tree of keys.

use std::ops::Bound;

use bytes::Bytes;

use super::Records;
use super::page::{Entry, ROOT};
use crate::{KeyRange, Order, TableError};

pub(super) struct Cursor {
    /// Of a snapshot.
    records: Records,
    range: KeyRange,
    order: Order,
    /// What is still to be visited, the next one last.
    ahead: Vec<Entry>,
}

impl Cursor {
    pub(super) fn new(records: Records, range: KeyRange, order: Order) -> Self {
        Self { records, range, order, ahead: vec![Entry { key: Bytes::new(), child: Some(ROOT) }] }
    }

    fn step(&mut self) -> Result<Option<(Bytes, Bytes)>, TableError> {
        while let Some(Entry { key, child }) = self.ahead.pop() {
            if let Some(child) = child {
                let page = self.records.page(child)?;
                let place = |bound: &Bound<Bytes>| match bound {
                    Bound::Included(key) | Bound::Excluded(key) => Some(page.place_of(key)),
                    Bound::Unbounded => None,
                };
                let first = place(&self.range.start).unwrap_or(0);
                let end = place(&self.range.end).map_or(usize::MAX, |last| last + 1);
                let entries = page.0.into_iter().take(end).skip(first);
                match self.order {
                    Order::Ascending => self.ahead.extend(entries.rev()),
                    Order::Descending => self.ahead.extend(entries),
                }
            } else if self.range.contains(&key) {
                let value = self.records.get(&key)?;
                return Ok(Some((
                    key,
                    value.ok_or_else(|| self.records.corrupt("a value is lost"))?,
                )));
            }
        }
        Ok(None)
    }
}

impl Iterator for Cursor {
    type Item = Result<(Bytes, Bytes), TableError>;

    fn next(&mut self) -> Option<Self::Item> {
        self.step().inspect_err(|_| self.ahead.clear()).transpose()
    }
}
