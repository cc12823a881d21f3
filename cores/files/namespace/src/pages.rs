//! Long lists of extents in rows of their own, so that a write costs what it changes.
//!
//! In the row of an entry, an *indirect* extent may stand for a page of extents, as an indirect block does in an inode.
//! It has the page's number in the place of a chunk, [`INDIRECT`] plus the count of its extents as its offset, and
//! their bytes as its length. A page belongs to that one row, and a snapshot shares both with their layer. Only mounts'
//! writes and joins make pages, and every record that leaves the tree has all its extents.

use alloc::vec::Vec;
use core::ops::Range;

use onefold_files_api::content::{Content, Extent};
use onefold_table_core::{TableError, View};
use onefold_types::ChunkId;

use super::files::invalid;
use super::keys;
use super::records::{Entry, corrupt, decode, encode};
use super::state::{Applied, Change};

/// Beyond the end of any chunk.
const INDIRECT: u32 = 1 << 31;
/// Most extents of a page.
const PAGE_EXTENTS_MAX: usize = 128;
/// Fewer extents between two pages stay in the entry. At the file's end, where it grows, a whole page of them does.
const PAGE_EXTENTS_MIN: usize = 8;

fn is_indirect(extent: &Extent) -> bool {
    !extent.is_zeros() && extent.offset >= INDIRECT
}

/// The numbers of a content's pages.
pub(super) fn pages(content: &Content) -> impl Iterator<Item = u64> {
    content.extents.iter().filter(|it| is_indirect(it)).map(|it| it.chunk.0)
}

/// How many extents a content has, with those in its pages.
pub(super) fn extent_count(content: &Content) -> usize {
    let count = |it: &Extent| if is_indirect(it) { (it.offset - INDIRECT) as usize } else { 1 };
    content.extents.iter().map(count).sum()
}

/// Each extent with its range of the file.
pub(super) fn placed(content: &Content) -> impl Iterator<Item = (Range<u64>, &Extent)> {
    content.extents.iter().scan(content.inline.len() as u64, |end, extent| {
        let start = *end;
        *end += u64::from(extent.length);
        Some((start..*end, extent))
    })
}

/// The extents of one content that another does not have at the same place.
fn missing_from<'a>(one: &'a Content, other: &'a Content) -> impl Iterator<Item = &'a Extent> {
    let mut others = placed(other).peekable();
    placed(one).filter_map(move |(range, extent)| {
        while others.next_if(|(other, _)| other.end < range.end).is_some() {}
        (others.peek() != Some(&(range, extent))).then_some(extent)
    })
}

/// Puts the extents of some pages in the place of the indirect ones; answers the numbers of these pages.
fn expand_where(
    view: &dyn View,
    content: &mut Content,
    is_wanted: &dyn Fn(Range<u64>) -> bool,
) -> Result<Vec<u64>, TableError> {
    let (mut expanded, mut extents) = (Vec::new(), Vec::new());
    if pages(content).next().is_none() {
        return Ok(expanded);
    }
    for (range, extent) in placed(content) {
        if !is_indirect(extent) || !is_wanted(range) {
            extents.push(*extent);
            continue;
        }
        let page = view.get(&keys::page(extent.chunk.0))?;
        let page = page.ok_or_else(|| corrupt("file", "a page of its extents is missing"))?;
        extents.append(&mut decode("page", &page)?);
        expanded.push(extent.chunk.0);
    }
    content.extents = extents;
    Ok(expanded)
}

/// Leaves no indirect extent in a content.
pub(super) fn expand(view: &dyn View, content: &mut Content) -> Result<(), TableError> {
    expand_where(view, content, &|_| true).map(drop)
}

impl Entry {
    /// Decodes a row, and gives a file all its extents.
    pub(super) fn load(view: &dyn View, row: &[u8]) -> Result<Self, TableError> {
        let mut entry = Self::decode_paged(row)?;
        if let Self::File(file) = &mut entry {
            expand(view, &mut file.content)?;
        }
        Ok(entry)
    }
}

impl Change<'_> {
    /// [Expands](expand) the content of a row that is about to go or be replaced, and removes its pages.
    pub(super) fn take_pages(&mut self, content: &mut Content) -> Applied<()> {
        for page in expand_where(&self.table, content, &|_| true)? {
            self.table.delete(keys::page(page));
        }
        Ok(())
    }

    /// Replaces a content by another one, and counts the references of the extents in which they differ.
    pub(super) fn replace_content(&mut self, content: &mut Content, new: Content) -> Applied<()> {
        for extent in missing_from(&new, content) {
            self.chunks().reference_extent(extent, false)?;
        }
        for extent in missing_from(content, &new) {
            if is_indirect(extent) {
                return Err(invalid("the ranges of the write overlap").into());
            }
            self.chunks().unreference_extent(extent)?;
        }
        *content = new;
        Ok(())
    }

    /// Replaces the content of an entry's row by what `edit` makes of it. Only pages whose range `is_touched` are
    /// expanded for that; the others have to stay where they are.
    pub(super) fn edit_paged(
        &mut self,
        content: &mut Content,
        is_touched: &dyn Fn(Range<u64>) -> bool,
        edit: impl FnOnce(&Content) -> Applied<Content>,
    ) -> Applied<()> {
        let mut free = expand_where(&self.table, content, is_touched)?;
        self.replace_content(content, edit(content)?)?;
        let extents = core::mem::take(&mut content.extents);
        let mut runs = extents.chunk_by(|a, b| !is_indirect(a) && !is_indirect(b)).peekable();
        while let Some(run) = runs.next() {
            let extents_min =
                if runs.peek().is_some() { PAGE_EXTENTS_MIN } else { PAGE_EXTENTS_MAX };
            if run.len() < extents_min {
                content.extents.extend(run);
                continue;
            }
            for page in run.chunks(run.len().div_ceil(run.len().div_ceil(PAGE_EXTENTS_MAX))) {
                self.put_page(page, &mut free, &mut content.extents);
            }
        }
        free.into_iter().for_each(|page| self.table.delete(keys::page(page)));
        Ok(())
    }

    /// Stores extents as a page, or as several if one extent cannot be as long as all of them.
    fn put_page(&mut self, page: &[Extent], free: &mut Vec<u64>, into: &mut Vec<Extent>) {
        if page.len() < PAGE_EXTENTS_MIN {
            return into.extend(page);
        }
        let Some(length) = page.iter().try_fold(0, |sum: u32, it| sum.checked_add(it.length))
        else {
            return page
                .chunks(page.len().div_ceil(2))
                .for_each(|half| self.put_page(half, free, into));
        };
        let number = free.pop().unwrap_or_else(|| self.next_id());
        self.table.put(keys::page(number), encode(&page));
        into.push(Extent { chunk: ChunkId(number), offset: INDIRECT + page.len() as u32, length });
    }
}
