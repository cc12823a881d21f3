//! A table of metadata, stored in pages of one block each.

use std::collections::{BTreeMap, BTreeSet};
use std::mem;
use std::ops::{Index, IndexMut};

use onefold_pair::limits::CHUNK_BYTES;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use super::blocks::{Blocks, Slot};

/// What a table holds.
pub(super) trait Row: Serialize + DeserializeOwned {
    /// Most bytes that postcard takes for `Some(row)`. It decides the numbers of rows, so it is a stored format.
    const BYTES_MAX: usize;
}

/// The number of a row, made of its page's slot and its place in the page.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct RowId(pub(super) u32);

/// Rows that keep their numbers. A page is freed with its last row.
#[derive(Debug)]
pub(super) struct Table<T> {
    pages: BTreeMap<Slot, Vec<Option<T>>>,
    with_room: BTreeSet<Slot>,
    /// The pages whose blocks are out of date.
    dirty: BTreeSet<Slot>,
    len: usize,
}

impl<T> Default for Table<T> {
    fn default() -> Self {
        Self { pages: BTreeMap::new(), with_room: BTreeSet::new(), dirty: BTreeSet::new(), len: 0 }
    }
}

impl<T: Row> Table<T> {
    const PAGE_ROWS: usize = CHUNK_BYTES / T::BYTES_MAX;

    fn id(slot: Slot, place: usize) -> RowId {
        RowId((slot.0 as usize * Self::PAGE_ROWS + place) as u32)
    }

    fn locate(id: RowId) -> (Slot, usize) {
        (Slot(id.0 / Self::PAGE_ROWS as u32), id.0 as usize % Self::PAGE_ROWS)
    }

    pub(super) fn len(&self) -> usize {
        self.len
    }

    /// How many new blocks so many more rows take.
    pub(super) fn blocks_for(&self, rows: usize) -> usize {
        (self.len + rows).div_ceil(Self::PAGE_ROWS).saturating_sub(self.pages.len())
    }

    pub(super) fn get(&self, id: RowId) -> Option<&T> {
        let (slot, place) = Self::locate(id);
        self.pages.get(&slot)?[place].as_ref()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (RowId, &T)> {
        self.pages.iter().flat_map(|(slot, page)| {
            let rows = page.iter().enumerate();
            rows.filter_map(|(place, row)| Some((Self::id(*slot, place), row.as_ref()?)))
        })
    }

    pub(super) fn insert(&mut self, row: T, blocks: &mut Blocks) -> RowId {
        let slot = self.with_room.pop_first().unwrap_or_else(|| blocks.allocate());
        let page = self.pages.entry(slot).or_default();
        page.resize_with(Self::PAGE_ROWS, || None);
        let place = page.iter().position(Option::is_none).expect("the page has room");
        page[place] = Some(row);
        if page[place..].iter().any(Option::is_none) {
            self.with_room.insert(slot);
        }
        self.dirty.insert(slot);
        self.len += 1;
        Self::id(slot, place)
    }

    pub(super) fn remove(&mut self, id: RowId, blocks: &mut Blocks) -> T {
        let (slot, place) = Self::locate(id);
        let page = self.pages.get_mut(&slot).expect("the page exists");
        let row = page[place].take().expect("the row exists");
        self.len -= 1;
        if page.iter().any(Option::is_some) {
            self.with_room.insert(slot);
            self.dirty.insert(slot);
        } else {
            self.pages.remove(&slot);
            self.with_room.remove(&slot);
            self.dirty.remove(&slot);
            blocks.release(slot);
        }
        row
    }

    /// Writes the changed pages to their blocks, and returns the slots of all pages.
    pub(super) fn store(&mut self, blocks: &mut Blocks) -> Vec<Slot> {
        for slot in mem::take(&mut self.dirty) {
            let block = blocks.write(slot);
            block.fill(0);
            let mut end = 0;
            for row in &self.pages[&slot] {
                end += postcard::to_slice(row, &mut block[end..]).expect("rows are bounded").len();
            }
        }
        self.pages.keys().copied().collect()
    }

    /// Claims and reads the pages that [`Self::store`] wrote. `None` if they are damaged.
    pub(super) fn load(slots: &[Slot], blocks: &mut Blocks) -> Option<Self> {
        let mut table = Self::default();
        for slot in slots {
            let mut decoder = postcard::Deserializer::from_bytes(blocks.claim(*slot)?);
            let mut page = Vec::with_capacity(Self::PAGE_ROWS);
            for _ in 0..Self::PAGE_ROWS {
                page.push(Option::<T>::deserialize(&mut decoder).ok()?);
            }
            let rows = page.iter().flatten().count();
            if rows == 0 {
                return None;
            }
            if rows < Self::PAGE_ROWS {
                table.with_room.insert(*slot);
            }
            table.len += rows;
            table.pages.insert(*slot, page);
        }
        Some(table)
    }
}

impl<T: Row> Index<RowId> for Table<T> {
    type Output = T;

    fn index(&self, id: RowId) -> &T {
        self.get(id).expect("the row exists")
    }
}

impl<T: Row> IndexMut<RowId> for Table<T> {
    fn index_mut(&mut self, id: RowId) -> &mut T {
        let (slot, place) = Self::locate(id);
        self.dirty.insert(slot);
        let page = self.pages.get_mut(&slot).expect("the page exists");
        page[place].as_mut().expect("the row exists")
    }
}
