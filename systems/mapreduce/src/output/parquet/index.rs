//! The column index of a chunk: the bounds of each page, by which readers skip pages within a row group.

use parquet::basic::{BoundaryOrder, Type as Physical};
use parquet::errors::Result;
use parquet::file::metadata::ColumnIndexBuilder;
use parquet::file::page_index::column_index::ColumnIndexMetaData;

use super::statistics::Bounds;

/// What the footer says of a data page.
pub(super) struct PageSummary {
    pub(super) rows: usize,
    /// More than its rows where lists have several items.
    pub(super) entries: usize,
    pub(super) nulls: usize,
    pub(super) bounds: Bounds,
}

impl PageSummary {
    fn is_null(&self) -> bool {
        self.nulls == self.entries
    }
}

/// `None` if a page has values without bounds, such as NaN.
pub(super) fn column_index(
    pages: &[PageSummary],
    physical: Physical,
) -> Result<Option<ColumnIndexMetaData>> {
    let mut index = ColumnIndexBuilder::new(physical);
    let nans = matches!(physical, Physical::FLOAT | Physical::DOUBLE).then_some(0);
    for page in pages {
        let statistics = page.bounds.statistics(physical, page.nulls as u64);
        let [least, greatest] = match (statistics.min_bytes_opt(), statistics.max_bytes_opt()) {
            (Some(least), Some(greatest)) => [least.to_vec(), greatest.to_vec()],
            _ if page.is_null() => [Vec::new(), Vec::new()],
            _ => return Ok(None),
        };
        index.append(page.is_null(), least, greatest, page.nulls as i64, nans);
    }
    let bounds = pages.iter().filter(|page| !page.is_null()).map(|page| &page.bounds);
    if bounds.clone().is_sorted_by(|one, next| one.is_at_most(next)) {
        index.set_boundary_order(BoundaryOrder::ASCENDING);
    } else if bounds.is_sorted_by(|one, next| next.is_at_most(one)) {
        index.set_boundary_order(BoundaryOrder::DESCENDING);
    }
    index.build().map(Some)
}
