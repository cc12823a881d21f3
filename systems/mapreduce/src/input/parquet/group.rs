//! The chosen columns of one row group, a few rows at a time.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use arrow_array::Array;
use parquet::arrow::arrow_reader::{ParquetRecordBatchReader, RowGroups};
use parquet::column::page::{PageIterator, PageReader};
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{ParquetMetaData, RowGroupMetaData};

use super::bounds::{BatchPages, Reservation, entry_bytes};
use super::fault;
use super::pages::ParquetFile;
use super::schema::Projection;
use crate::rows::{BATCH_ROWS, Batch, Parts};

/// About the most that is decoded at once, if the rows of a group are alike.
const STEP_BYTES: u64 = 4 << 20;

/// Most bytes of one row. A dictionary can make a huge row of a small file.
const ROW_BYTES_MAX: usize = 512 << 20;

/// What an entry of an array takes at most, beside the bytes of a long value.
const ARRAY_ENTRY_BYTES: u64 = 16;

pub(super) struct GroupReader {
    /// `None` if no column is chosen.
    arrays: Option<ParquetRecordBatchReader>,
    /// For each leaf of the file.
    pages: Vec<Arc<BatchPages>>,
    /// For the arrays of a step.
    memory: Reservation,
    step_bytes: u64,
    rows_left: usize,
    /// What is left of the last step.
    batches: std::vec::IntoIter<Batch>,
}

impl GroupReader {
    pub(super) fn open(
        file: &ParquetFile,
        metadata: &ParquetMetaData,
        group: &RowGroupMetaData,
        projection: &Projection,
    ) -> Result<Self> {
        let rows = usize::try_from(group.num_rows())?;
        let mut row_bytes = 0_u64;
        let mut least_row_bytes = 0_u64;
        for chunk in projection.leaves.iter().map(|leaf| group.column(*leaf)) {
            let entry = entry_bytes(chunk.column_descr());
            let entries = u64::try_from(chunk.num_values())?.div_ceil(rows as u64).max(1);
            let stored = u64::try_from(chunk.uncompressed_size())? / rows as u64;
            row_bytes = row_bytes.saturating_add(stored.max(entries.saturating_mul(entry)));
            least_row_bytes += entry;
        }
        let step_rows = (STEP_BYTES / row_bytes.max(1)).clamp(1, BATCH_ROWS as u64);
        let step_bytes = step_rows * least_row_bytes;
        let mut memory = file.reservation();
        memory.resize(step_bytes)?;

        let pages = Vec::from_iter(group.columns().iter().map(|_| Arc::default()));
        let mut arrays = None;
        if !projection.leaves.is_empty() {
            let chunks = Chunks { file, metadata, group, rows, pages: &pages };
            let levels = &projection.levels;
            let step = rows.min(step_rows as usize);
            arrays = Some(ParquetRecordBatchReader::try_new_with_row_groups(
                levels, &chunks, step, None,
            )?);
        }
        Ok(Self { arrays, pages, memory, step_bytes, rows_left: rows, batches: Default::default() })
    }

    /// The next rows and their number, which a batch without columns cannot tell.
    pub(super) fn next(&mut self, projection: &Projection) -> Result<Option<(usize, Batch)>> {
        if self.arrays.is_none() {
            let rows = self.rows_left.min(BATCH_ROWS);
            self.rows_left -= rows;
            return Ok((rows > 0).then(|| (rows, Batch { columns: Vec::new() })));
        }
        if self.batches.len() == 0 {
            self.batches = self.read_step(projection)?.into_iter();
        }
        let Some(batch) = self.batches.next() else { return Ok(None) };
        if batch.rows() == 1 && batch.bytes() > ROW_BYTES_MAX {
            return Err(fault(format!("a row has over {} MiB", ROW_BYTES_MAX >> 20)));
        }
        Ok(Some((batch.rows(), batch)))
    }

    /// Nothing at the end of the group.
    fn read_step(&mut self, projection: &Projection) -> Result<Vec<Batch>> {
        let Some(read) = self.arrays.as_mut().and_then(Iterator::next) else {
            if self.rows_left > 0 {
                return Err(fault("a column has fewer rows than its row group"));
            }
            return Ok(Vec::new());
        };
        let read = read.map_err(|error| self.cause_of(error))?;
        let too_many = || fault("a column has more rows than its row group");
        self.rows_left = self.rows_left.checked_sub(read.num_rows()).ok_or_else(too_many)?;

        let entries: usize = read.columns().iter().map(|array| entries_of(array)).sum();
        let mut held_bytes = self.step_bytes.max(ARRAY_ENTRY_BYTES * entries as u64);
        for pages in projection.leaves.iter().map(|leaf| &self.pages[*leaf]) {
            pages.decoded_bytes.store(0, Ordering::Relaxed);
            held_bytes += pages.passed_bytes.swap(0, Ordering::Relaxed);
        }
        self.memory.resize(held_bytes)?;
        Ok(Batch { columns: projection.decode(read.columns())? }.into_small_ones())
    }

    /// The crate passes errors on as text, which would not tell a bad file from a node that is unreachable.
    fn cause_of(&self, error: arrow_schema::ArrowError) -> ParquetError {
        let of_pages = self.pages.iter().find_map(|pages| pages.failure.lock().take());
        of_pages.unwrap_or_else(|| match error {
            arrow_schema::ArrowError::ParquetError(text) => {
                fault(text.strip_prefix("Parquet error: ").unwrap_or(&text))
            }
            other => fault(other.to_string()),
        })
    }
}

fn entries_of(array: &dyn Array) -> usize {
    let parts = Parts::of(array).map(|parts| parts.arrays).unwrap_or_default();
    array.len() + parts.iter().map(|part| entries_of(part)).sum::<usize>()
}

/// Where the crate gets the pages of a row group.
struct Chunks<'a> {
    file: &'a ParquetFile,
    metadata: &'a ParquetMetaData,
    group: &'a RowGroupMetaData,
    rows: usize,
    pages: &'a [Arc<BatchPages>],
}

impl RowGroups for Chunks<'_> {
    fn num_rows(&self) -> usize {
        self.rows
    }

    fn column_chunks(&self, leaf: usize) -> Result<Box<dyn PageIterator>> {
        let pages =
            self.file.pages(self.group.column(leaf), self.rows, self.pages[leaf].clone())?;
        Ok(Box::new(OneChunk(Some(pages))))
    }

    fn row_groups(&self) -> Box<dyn Iterator<Item = &RowGroupMetaData> + '_> {
        Box::new(std::iter::once(self.group))
    }

    fn metadata(&self) -> &ParquetMetaData {
        self.metadata
    }
}

struct OneChunk(Option<Box<dyn PageReader>>);

impl Iterator for OneChunk {
    type Item = Result<Box<dyn PageReader>>;

    fn next(&mut self) -> Option<Self::Item> {
        self.0.take().map(Ok)
    }
}

impl PageIterator for OneChunk {}
