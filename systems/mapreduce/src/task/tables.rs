//! Map tasks that read typed rows.

use super::bad_records::Skipped;
use super::map::{Progress, source};
use crate::api::FileRange;
use crate::attempt::{Attempt, TaskError, TaskFiles};
use crate::input::{MapInput, RowReader, TablePlan};
use crate::output::create_table;
use crate::program::sort::Sorter;
use crate::rows::Batch;
use crate::shuffle::Collector;

/// Gives `take` the rows of a split.
pub(super) fn read_rows(
    attempt: &Attempt,
    input: &MapInput,
    files: &dyn TaskFiles,
    plan: &TablePlan,
    mut take: impl FnMut(&FileRange, &Batch) -> Result<(), TaskError>,
) -> Result<(), TaskError> {
    let mut progress = Progress::new(attempt, input);
    let mut skipped = Skipped::new(attempt);
    for range in &input.ranges {
        let source = source(attempt, files, range);
        let mut reader = RowReader::open(source, plan)?;
        if let Some(records) = reader.records() {
            records.skip_bad_rows();
        }
        while let Some(batch) = reader.next_batch()? {
            progress.note_consumed(range, reader.consumed(), batch.rows() as u64)?;
            take(range, &batch)?;
        }
        if let Some(records) = reader.records() {
            skipped.end_range(attempt, source, records)?;
        }
        attempt.count("map_input_bytes", range.length);
        progress.end(range, false);
    }
    skipped.finish()
}

/// The built-in job `convert`.
pub(super) fn convert(
    attempt: &Attempt,
    input: &MapInput,
    files: &dyn TaskFiles,
) -> Result<(), TaskError> {
    let plan = TablePlan::load(files)?;
    let mut out = create_table(attempt, files, &plan.columns)?;
    read_rows(attempt, input, files, &plan, |_, batch| {
        attempt.count("map_output_records", batch.rows() as u64);
        out.write(batch)
    })?;
    attempt.count("output_bytes", out.finish()?);
    Ok(())
}

pub(super) fn map_for_sort(
    attempt: &Attempt,
    input: &MapInput,
    files: &dyn TaskFiles,
    out: &mut Collector<'_>,
) -> Result<(), TaskError> {
    let plan = TablePlan::load(files)?;
    let mut sorter = Sorter::open(attempt, files, Some(&plan))?;
    read_rows(attempt, input, files, &plan, |range, batch| {
        sorter.read_from(range);
        sorter.map_rows(&batch.to_rows(&plan.columns).map_err(TaskError::input)?, out)
    })?;
    attempt.lock_warnings().not_numbers += sorter.not_numbers();
    Ok(())
}
