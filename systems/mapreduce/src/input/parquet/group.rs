//! The chosen columns of one row group, a few rows at a time.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use arrow_array::{Array, RecordBatch};
use arrow_schema::ArrowError;
use parquet::arrow::arrow_reader::{ParquetRecordBatchReader, RowGroups};
use parquet::column::page::{PageIterator, PageReader};
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::{ColumnChunkMetaData, ParquetMetaData, RowGroupMetaData};

use super::bounds::{Reservation, StepPages, entry_bytes};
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

/// A step whose rows turn out too large is taken again with so many times fewer.
const STEP_DIVISOR: usize = 32;

/// A row group, and what is read of it.
#[derive(Clone, Copy)]
pub(super) struct Group<'a> {
    pub(super) file: &'a ParquetFile,
    pub(super) metadata: &'a ParquetMetaData,
    pub(super) number: usize,
    pub(super) projection: &'a Projection,
}

impl<'a> Group<'a> {
    fn description(self) -> &'a RowGroupMetaData {
        self.metadata.row_group(self.number)
    }

    fn chunks(self) -> impl Iterator<Item = &'a ColumnChunkMetaData> {
        self.projection.leaves.iter().map(move |leaf| self.description().column(*leaf))
    }

    /// How many of its rows are decoded at once.
    fn step_rows(self, rows: usize) -> Result<usize> {
        let mut row_bytes = 0_u64;
        for chunk in self.chunks() {
            let entries = u64::try_from(chunk.num_values())?.div_ceil(rows as u64).max(1);
            let decoded = entries.saturating_mul(entry_bytes(chunk.column_descr()));
            let stored = u64::try_from(chunk.uncompressed_size())? / rows as u64;
            row_bytes = row_bytes.saturating_add(stored.max(decoded));
        }
        Ok(((STEP_BYTES / row_bytes.max(1)) as usize).clamp(1, BATCH_ROWS).min(rows))
    }
}

/// Decodes a row group from its beginning, in steps of one size.
struct Steps {
    arrays: ParquetRecordBatchReader,
    pages: Arc<StepPages>,
    rows: usize,
    /// The memory for the arrays of a step, which take at least `least_bytes`.
    memory: Reservation,
    least_bytes: u64,
    decoded_rows: usize,
}

impl Steps {
    fn open(group: Group<'_>, rows: usize) -> Result<Self> {
        let row_bytes: u64 = group.chunks().map(|chunk| entry_bytes(chunk.column_descr())).sum();
        let least_bytes = rows as u64 * row_bytes;
        let mut memory = group.file.reservation();
        memory.resize(least_bytes)?;
        let pages = Arc::new(StepPages { has_one_row: rows == 1, ..StepPages::default() });
        let chunks = Chunks { group, pages: &pages };
        let levels = &group.projection.levels;
        let arrays =
            ParquetRecordBatchReader::try_new_with_row_groups(levels, &chunks, rows, None)?;
        Ok(Self { arrays, pages, rows, memory, least_bytes, decoded_rows: 0 })
    }

    fn next(&mut self) -> Result<Option<RecordBatch>> {
        let read = self.arrays.next().transpose().map_err(|error| self.cause_of(error))?;
        let Some(read) = read else { return Ok(None) };
        self.decoded_rows += read.num_rows();
        self.pages.entries_bytes.store(0, Ordering::Relaxed);
        let passed_bytes = self.pages.passed_bytes.swap(0, Ordering::Relaxed);
        let entries: usize = read.columns().iter().map(|array| entries_of(array)).sum();
        let array_bytes = self.least_bytes.max(ARRAY_ENTRY_BYTES * entries as u64);
        self.memory.resize(array_bytes + passed_bytes)?;
        Ok(Some(read))
    }

    /// The crate passes errors on as text, which would not tell a bad file from a node that is unreachable.
    fn cause_of(&self, error: ArrowError) -> ParquetError {
        self.pages.failure.lock().take().unwrap_or_else(|| match error {
            ArrowError::ParquetError(text) => {
                fault(text.strip_prefix("Parquet error: ").unwrap_or(&text))
            }
            other => fault(other.to_string()),
        })
    }
}

pub(super) struct GroupReader {
    /// `None` if no column is chosen.
    steps: Option<Steps>,
    rows: usize,
    /// The rows that have been taken from `steps`.
    rows_read: usize,
    /// What is left of the last step.
    batches: std::vec::IntoIter<Batch>,
}

impl GroupReader {
    /// The group has rows.
    pub(super) fn open(group: Group<'_>) -> Result<Self> {
        let rows = usize::try_from(group.description().num_rows())?;
        let mut steps = None;
        if !group.projection.leaves.is_empty() {
            steps = Some(Steps::open(group, group.step_rows(rows)?)?);
        }
        Ok(Self { steps, rows, rows_read: 0, batches: Default::default() })
    }

    /// The next rows and their number, which a batch without columns cannot tell.
    pub(super) fn next(&mut self, group: Group<'_>) -> Result<Option<(usize, Batch)>> {
        if group.projection.leaves.is_empty() {
            let rows = BATCH_ROWS.min(self.rows - self.rows_read);
            self.rows_read += rows;
            return Ok((rows > 0).then(|| (rows, Batch { columns: Vec::new() })));
        }
        if self.batches.len() == 0 {
            let Some(read) = self.read_step(group)? else { return Ok(None) };
            let columns = group.projection.decode(read.columns())?;
            self.batches = Batch { columns }.into_small_ones().into_iter();
        }
        let Some(batch) = self.batches.next() else { return Ok(None) };
        if batch.rows() == 1 && batch.bytes() > ROW_BYTES_MAX {
            return Err(fault(format!("a row has over {} MiB", ROW_BYTES_MAX >> 20)));
        }
        Ok(Some((batch.rows(), batch)))
    }

    fn read_step(&mut self, group: Group<'_>) -> Result<Option<RecordBatch>> {
        while let Some(steps) = &mut self.steps {
            match steps.next() {
                Ok(Some(_)) if steps.decoded_rows > self.rows => {
                    return Err(fault("a column has more rows than its row group"));
                }
                // They were read before the steps became shorter.
                Ok(Some(_)) if steps.decoded_rows <= self.rows_read => {}
                Ok(Some(read)) => {
                    let fresh = steps.decoded_rows - self.rows_read;
                    self.rows_read = steps.decoded_rows;
                    return Ok(Some(read.slice(read.num_rows() - fresh, fresh)));
                }
                Ok(None) if self.rows_read < self.rows => {
                    return Err(fault("a column has fewer rows than its row group"));
                }
                Ok(None) => break,
                Err(_) if steps.rows > 1 && steps.pages.are_too_large() => {
                    let rows = steps.rows.div_ceil(STEP_DIVISOR);
                    self.steps = None;
                    self.steps = Some(Steps::open(group, rows)?);
                }
                Err(error) => return Err(error),
            }
        }
        Ok(None)
    }
}

fn entries_of(array: &dyn Array) -> usize {
    let parts = Parts::of(array).map(|parts| parts.arrays).unwrap_or_default();
    array.len() + parts.iter().map(|part| entries_of(part)).sum::<usize>()
}

/// Where the crate gets the pages of a row group.
struct Chunks<'a> {
    group: Group<'a>,
    pages: &'a Arc<StepPages>,
}

impl RowGroups for Chunks<'_> {
    fn num_rows(&self) -> usize {
        self.group.description().num_rows() as usize
    }

    fn column_chunks(&self, leaf: usize) -> Result<Box<dyn PageIterator>> {
        let chunk = self.group.description().column(leaf);
        let pages = self.group.file.pages(chunk, self.num_rows(), self.pages.clone())?;
        Ok(Box::new(OneChunk(Some(pages))))
    }

    fn row_groups(&self) -> Box<dyn Iterator<Item = &RowGroupMetaData> + '_> {
        Box::new(std::iter::once(self.group.description()))
    }

    fn metadata(&self) -> &ParquetMetaData {
        self.group.metadata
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
