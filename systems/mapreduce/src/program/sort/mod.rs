//! The built-in job `sort`: one order over all part files (MapReduce paper, sections 2.3 and 5.3).

mod boundaries;
mod records;
mod row_keys;

use self::boundaries::Boundaries;
pub(crate) use self::boundaries::choose_boundaries;
use self::records::{Distinct, SortRecords, terminator};
use crate::api::FileRange;
use crate::attempt::{Attempt, TaskError, TaskFiles};
use crate::input::TablePlan;
use crate::output::{Part, create_table};
use crate::rows::{RowBuffer, RowDecoder, steps_of};
use crate::shuffle::{Collector, Sorted};

/// The mapper.
pub(crate) struct Sorter {
    records: SortRecords,
    boundaries: Boundaries,
}

impl Sorter {
    /// With a plan it takes rows, and else records.
    pub(crate) fn open(
        attempt: &Attempt,
        files: &dyn TaskFiles,
        plan: Option<&TablePlan>,
    ) -> Result<Self, TaskError> {
        let records = SortRecords::new(&attempt.spec, plan)?;
        Ok(Self { records, boundaries: Boundaries::load(attempt, files)? })
    }

    /// Says where the next rows or records come from.
    pub(crate) fn read_from(&mut self, range: &FileRange) {
        self.records.read_from(self.boundaries.rank_of(range));
    }

    pub(crate) fn map(&mut self, record: &[u8], out: &mut Collector<'_>) -> Result<(), TaskError> {
        let (key, value) = self.records.of_record(record);
        out.emit_to(self.boundaries.partition_of(key), key, value)
    }

    pub(crate) fn map_rows(
        &mut self,
        buffer: &RowBuffer,
        out: &mut Collector<'_>,
    ) -> Result<(), TaskError> {
        for rows in steps_of(buffer) {
            self.records.encode_rows(buffer, rows.clone());
            for row in rows {
                let (key, value) = self.records.of_row(buffer, row)?;
                out.emit_to(self.boundaries.partition_of(key), key, value)?;
            }
        }
        Ok(())
    }

    /// How many values were to be compared as numbers, and were none.
    pub(crate) fn not_numbers(&self) -> u64 {
        self.records.row_keys.not_numbers
    }
}

/// Writes sorted records.
pub(crate) fn reduce(
    attempt: &Attempt,
    input: &mut impl Sorted,
    part: &mut Part<'_>,
) -> Result<(), TaskError> {
    let terminator = terminator(&attempt.spec);
    let mut distinct = Distinct::new(&attempt.spec);
    while let Some((_, key, value)) = input.next()? {
        let Some(record) = distinct.content(key, value) else { continue };
        part.buffer().extend_from_slice(record);
        part.buffer().extend_from_slice(terminator);
        part.flush_if_full()?;
    }
    attempt.count("output_records", distinct.count);
    Ok(())
}

/// Writes sorted rows as the attempt's output.
pub(crate) fn reduce_rows(
    attempt: &Attempt,
    input: &mut impl Sorted,
    files: &dyn TaskFiles,
) -> Result<(), TaskError> {
    let plan = TablePlan::load(files)?;
    let columns = &plan.columns[..plan.width];
    let mut out = create_table(attempt, files, columns)?;
    let mut buffer = RowBuffer::new(columns);
    let mut decoder = RowDecoder::default();
    let changed = || TaskError::input("the job's columns were changed while it ran");
    let mut distinct = Distinct::new(&attempt.spec);
    while let Some((_, key, value)) = input.next()? {
        let Some(row) = distinct.content(key, value) else { continue };
        if !decoder.push(row) {
            continue;
        }
        decoder.decode(&mut buffer).ok_or_else(changed)?;
        if buffer.is_full() {
            out.write(&buffer.take())?;
        }
    }
    decoder.decode(&mut buffer).ok_or_else(changed)?;
    out.write(&buffer.take())?;
    attempt.count("output_records", distinct.count);
    attempt.count("output_bytes", out.finish()?);
    Ok(())
}
