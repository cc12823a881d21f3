//! Changing the tree of keys, each page once for a batch. Pages go when they are empty; none are merged.

use bytes::Bytes;

use super::Records;
use super::leaf::{Change, Leaf};
use super::page::{Entry, Page, PageId, ROOT};
use crate::{Batch, TableError};

/// The record with the number of the page that was made last.
const LAST_PAGE: &[u8] = b"n";

/// Adds to `batch` what `changes`, by ascending key, do to the pages.
pub(super) fn change(
    records: &Records,
    changes: &[Change],
    batch: &mut Batch,
) -> Result<(), TableError> {
    let mut edit = Edit { records, batch, last_page: None };
    if let Some(root) = edit.changed(ROOT, changes)? {
        let mut top = root.split();
        while top.len() > 1 {
            let id = edit.new_page()?;
            top = Page(edit.store(id, Bytes::new(), top)?).split();
        }
        edit.store(ROOT, Bytes::new(), top)?;
    }
    // Also when the root stays as it is: pages further down may have been split.
    if let Some(last) = edit.last_page {
        records.put(batch, LAST_PAGE.to_vec(), &last.to_be_bytes());
    }
    Ok(())
}

struct Edit<'a> {
    records: &'a Records,
    batch: &'a mut Batch,
    /// Known once a page was made.
    last_page: Option<u64>,
}

impl Edit<'_> {
    /// What becomes of a page, if its parent has to store that. Those below it are stored.
    fn changed(&mut self, id: PageId, mut changes: &[Change]) -> Result<Option<Page>, TableError> {
        if changes.is_empty() {
            return Ok(None);
        }
        let Some(stored) = self.records.stored_page(id)? else {
            return self.changed_leaf(id, Leaf::default(), changes);
        };
        if let Some(leaf) = Leaf::of(&stored) {
            return self.changed_leaf(id, leaf, changes);
        }
        let page = Page::decode(&stored).ok_or_else(|| self.records.lost_page())?;
        let (mut after, mut is_changed) = (Vec::with_capacity(page.0.len() + 1), false);
        let mut entries = page.0.into_iter().peekable();
        while let Some(entry) = entries.next() {
            let child = entry.child.expect("it is no leaf");
            let count = entries
                .peek()
                .map_or(changes.len(), |next| changes.partition_point(|it| it.key < next.key));
            let (own, rest) = changes.split_at(count);
            changes = rest;
            match self.changed(child, own)?.map(Page::split) {
                None => after.push(entry),
                Some(pieces) => {
                    is_changed |= pieces.len() != 1;
                    after.extend(self.store(child, entry.key, pieces)?);
                }
            }
        }
        // The first child takes smaller keys too, and its pieces may begin before its own entry.
        if let Some(first) = after.first_mut() {
            first.key.clear();
        }
        Ok(is_changed.then_some(Page(after)))
    }

    /// A leaf that stays one page is stored at once, since its parent does not change.
    fn changed_leaf(
        &mut self,
        id: PageId,
        mut leaf: Leaf,
        changes: &[Change],
    ) -> Result<Option<Page>, TableError> {
        let is_changed = leaf.apply(changes).ok_or_else(|| self.records.lost_page())?;
        if !is_changed {
            return Ok(None);
        }
        if leaf.is_one_page() {
            self.records.put(self.batch, id.name(), &leaf.encode());
            return Ok(None);
        }
        leaf.to_page().map(Some).ok_or_else(|| self.records.lost_page())
    }

    /// Puts pieces in the place of a page whose keys begin at `from`, and says where they are.
    fn store(
        &mut self,
        id: PageId,
        from: Bytes,
        pieces: Vec<Page>,
    ) -> Result<Vec<Entry>, TableError> {
        if pieces.is_empty() {
            self.batch.delete(id.name());
        }
        let (mut first, mut entries) = (Some((from, id)), Vec::new());
        for piece in pieces {
            let (key, id) = match first.take() {
                Some(first) => first,
                None => (piece.0[0].key.clone(), self.new_page()?),
            };
            self.records.put(self.batch, id.name(), &piece.encode());
            entries.push(Entry { key, child: Some(id) });
        }
        Ok(entries)
    }

    fn new_page(&mut self) -> Result<PageId, TableError> {
        let last = match self.last_page {
            Some(last) => last,
            None => {
                self.records.read(LAST_PAGE)?.map_or(ROOT.0, |mut it| bytes::Buf::get_u64(&mut it))
            }
        };
        Ok(PageId(*self.last_page.insert(last + 1)))
    }
}
