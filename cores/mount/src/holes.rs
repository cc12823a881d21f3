//! `SEEK_DATA` and `SEEK_HOLE`.

use alloc::vec::Vec;
use core::ops::Range;

use onefold_files_api::content::Extent;
use onefold_files_api::sectors::{plain_size, stored_size};

use crate::file::Data;
use crate::ranges::Span;
use crate::{HandleId, Host, Mount, Result, Source};

/// What a seek looks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sought {
    /// Bytes that are stored.
    Data,
    /// Zeros that are not, or the end of the file.
    Hole,
}

/// The first window of a search, which doubles. So a seek costs as much as the way that it goes.
const WINDOW_BYTES_MIN: u64 = 1 << 20;

/// The holes of a range that ends with these extents.
fn holes_among(extents: &[Extent], end: u64) -> Vec<Range<u64>> {
    let mut start = end - extents.iter().map(|extent| u64::from(extent.length)).sum::<u64>();
    let mut holes = Vec::new();
    for extent in extents {
        let range = start..start + u64::from(extent.length);
        start = range.end;
        if extent.is_zeros() {
            holes.push(range);
        }
    }
    holes
}

/// The ranges of a span that are holes, ascending.
pub(crate) async fn holes_of<H: Host>(span: &Span<Data<H>>) -> Result<Vec<Range<u64>>> {
    let mut holes = Vec::new();
    match &span.data {
        Data::Zeros => holes.push(span.start..span.end),
        Data::Memory(_) => {}
        Data::Stored(stored) => {
            let in_file = |offset| offset - span.skip + span.start;
            let found = stored_holes(&*stored.get().await?, span.inner()).into_iter();
            holes.extend(found.map(|hole| in_file(hole.start)..in_file(hole.end)));
        }
    }
    Ok(holes)
}

/// The holes of a range of plain bytes.
fn stored_holes(source: &impl Source, range: Range<u64>) -> Vec<Range<u64>> {
    if source.key().is_none() {
        return holes_among(&source.extents(range.clone()), range.end);
    }
    let stored = stored_size(range.start)..stored_size(range.end);
    let holes = holes_among(&source.extents(stored.clone()), stored.end).into_iter();
    let holes = holes.map(|hole| plain_size(hole.start)..plain_size(hole.end));
    holes.filter(|hole| !hole.is_empty()).collect()
}

/// The first offset of a window that has what is sought. The holes ascend.
fn first_in(window: Range<u64>, holes: &[Range<u64>], sought: Sought) -> Option<u64> {
    if sought == Sought::Hole {
        return holes.first().map(|hole| hole.start);
    }
    let skip = |offset, hole: &Range<u64>| if hole.start == offset { hole.end } else { offset };
    Some(holes.iter().fold(window.start, skip)).filter(|offset| *offset < window.end)
}

impl<H: Host> Mount<H> {
    /// lseek(2): the first offset from this one on that has what is sought. Nothing stands for `ENXIO`.
    pub async fn seek(&self, handle: HandleId, offset: u64, sought: Sought) -> Result<Option<u64>> {
        self.seek_before(handle, offset..u64::MAX, sought).await
    }

    /// The same within a range, whose end counts as that of the file.
    pub(crate) async fn seek_before(
        &self,
        handle: HandleId,
        range: Range<u64>,
        sought: Sought,
    ) -> Result<Option<u64>> {
        let handle = self.readable(handle)?;
        let offset = range.start;
        let mut start = offset;
        loop {
            let length = (start - offset).max(WINDOW_BYTES_MIN);
            let window = start..start.saturating_add(length).min(range.end);
            let plan = self.plan_read(&handle.inode, &window).await?;
            let Some(end) = plan.last().map(|span| span.end) else {
                return Ok((sought == Sought::Hole && start > offset).then_some(start));
            };
            let mut holes = Vec::new();
            for span in plan {
                holes.extend(holes_of(&span).await?);
            }
            if let Some(found) = first_in(start..end, &holes, sought) {
                return Ok(Some(found));
            }
            start = end;
        }
    }
}
