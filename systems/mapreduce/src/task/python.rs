//! The tasks of a Python job: one process gets all the input of a task, in batches.

use super::bad_records::Skipped;
use super::map::{Progress, open, source};
use super::tables::read_rows;
use crate::api::FileRange;
use crate::attempt::{Attempt, TaskError, TaskFiles};
use crate::input::{MapInput, RecordSource, TablePlan};
use crate::output::Part;
use crate::program::python::frames::{self, FRAME_BYTES, append_item};
use crate::program::python::{self, Feed, ParquetFiles, Reads, Results, describe_range};
use crate::rows::Batch;
use crate::shuffle::Sorted;

/// Maps a split into the attempt's output.
pub(super) fn map_only(
    attempt: &Attempt,
    input: &MapInput,
    files: &dyn TaskFiles,
) -> Result<(), TaskError> {
    write_output(attempt, files, |results| map(attempt, input, files, results))
}

/// Gives `work` the attempt's output to write to.
fn write_output(
    attempt: &Attempt,
    files: &dyn TaskFiles,
    work: impl FnOnce(Results<'_, '_>) -> Result<(), TaskError>,
) -> Result<(), TaskError> {
    let bytes = if attempt.spec.writes_with_pyarrow() {
        let mut tables = ParquetFiles::new(attempt, files);
        work(Results::Tables(&mut tables))?;
        tables.finish()?
    } else {
        let mut part = Part::create(attempt, files)?;
        work(Results::Lines(&mut part))?;
        part.finish()?
    };
    attempt.count("output_bytes", bytes);
    Ok(())
}

/// Maps a split.
pub(super) fn map(
    attempt: &Attempt,
    input: &MapInput,
    files: &dyn TaskFiles,
    results: Results<'_, '_>,
) -> Result<(), TaskError> {
    let written = if attempt.spec.reads_typed_rows() {
        let plan = TablePlan::load(files)?;
        let has_batches = attempt.spec.python_step().is_some_and(|step| step.has_batches);
        let encode = if has_batches { python::arrow_stream } else { python::plain_columns };
        let mut feed_rows = |feed: &mut Feed<'_>| {
            let send = |range: &FileRange, batch: &Batch| {
                if batch.rows() == 0 {
                    return Ok(());
                }
                let rows = encode(&plan.columns, batch).map_err(TaskError::input)?;
                feed.send(frames::FILE, &describe_range(attempt, range, None))?;
                feed.send(frames::COLUMNS, &rows)
            };
            read_rows(attempt, input, files, &plan, send)
        };
        python::run(attempt, files, &plan.columns, &mut feed_rows, results)?
    } else {
        let mut feed_split = |feed: &mut Feed<'_>| {
            let progress = Progress::new(attempt, input);
            Split { attempt, input, files, progress, skipped: Skipped::new(attempt) }.feed(feed)
        };
        let mut usual = TablePlan::default();
        if attempt.spec.reads_own_tables() {
            usual = TablePlan::load_if_stored(files)?;
        }
        python::run(attempt, files, &usual.columns, &mut feed_split, results)?
    };
    attempt.count("map_output_records", written);
    Ok(())
}

/// Reduces a partition into the attempt's output.
pub(super) fn reduce(
    attempt: &Attempt,
    input: &mut impl Sorted,
    files: &dyn TaskFiles,
) -> Result<(), TaskError> {
    write_output(attempt, files, |results| reduce_to(attempt, input, files, results))
}

/// Python is not started for an empty partition.
fn reduce_to(
    attempt: &Attempt,
    input: &mut impl Sorted,
    files: &dyn TaskFiles,
    results: Results<'_, '_>,
) -> Result<(), TaskError> {
    let mut frame = Vec::new();
    fill_with_groups(&mut frame, input)?;
    if frame.is_empty() {
        return Ok(());
    }
    let mut feed_all = |feed: &mut Feed<'_>| {
        while !frame.is_empty() {
            feed.send(frames::GROUPS, &frame)?;
            fill_with_groups(&mut frame, input)?;
        }
        Ok(())
    };
    let written = python::run(attempt, files, &[], &mut feed_all, results)?;
    attempt.count("output_records", written);
    Ok(())
}

fn fill_with_groups(frame: &mut Vec<u8>, input: &mut impl Sorted) -> Result<(), TaskError> {
    frame.clear();
    while frame.len() < FRAME_BYTES
        && let Some((_, key, values)) = input.next()?
    {
        append_item(frame, key);
        append_item(frame, values);
    }
    Ok(())
}

/// The input of a map task.
struct Split<'a> {
    attempt: &'a Attempt,
    input: &'a MapInput,
    files: &'a dyn TaskFiles,
    progress: Progress<'a>,
    skipped: Skipped<'a>,
}

impl<'a> Split<'a> {
    fn feed(mut self, feed: &mut Feed<'_>) -> Result<(), TaskError> {
        let reads = Reads::of(&self.attempt.spec);
        for range in &self.input.ranges {
            if reads == Reads::Parquet {
                self.serve_file(range, feed)?;
                continue;
            }
            feed.send(frames::FILE, &describe_range(self.attempt, range, None))?;
            match reads {
                _ if self.attempt.spec.wants_whole_files() => self.feed_whole(range, feed)?,
                Reads::Bytes | Reads::Texts => self.feed_records(range, feed)?,
                _ => self.feed_lines(range, feed)?,
            }
        }
        self.skipped.finish()
    }

    fn serve_file(&mut self, range: &FileRange, feed: &mut Feed<'_>) -> Result<(), TaskError> {
        let file = self.files.open(range)?;
        feed.send(frames::FILE, &describe_range(self.attempt, range, Some(file.size())))?;
        feed.serve(&*file)?;
        self.attempt.count("map_input_bytes", range.length);
        self.progress.end(range, false);
        Ok(())
    }

    fn feed_whole(&mut self, range: &FileRange, feed: &mut Feed<'_>) -> Result<(), TaskError> {
        let bytes_max = self.attempt.limits.record_bytes;
        if range.length > bytes_max as u64 {
            return Err(TaskError::too_long(range.shown_name(), bytes_max));
        }
        let mut frame = Vec::new();
        append_item(&mut frame, &self.files.open(range)?.read_all(range.span())?);
        self.attempt.count("map_input_bytes", range.length);
        self.attempt.count("map_input_records", 1);
        self.progress.end(range, false);
        feed.send(frames::RECORDS, &frame)
    }

    fn feed_lines(&mut self, range: &'a FileRange, feed: &mut Feed<'_>) -> Result<(), TaskError> {
        let source = source(self.attempt, self.files, range);
        let mut reader = open(self.attempt, source, RecordSource::blocks)?;
        reader.skip_bad_rows();
        while let Some((records, block)) = reader.next_block()? {
            self.progress.note(range, &reader, records, block.bytes.len())?;
            if !block.bytes.is_empty() {
                feed.send(frames::LINES, &block.bytes)?;
            }
        }
        self.progress.end(range, reader.is_open());
        self.skipped.end_range(self.attempt, source, &mut reader)
    }

    fn feed_records(&mut self, range: &FileRange, feed: &mut Feed<'_>) -> Result<(), TaskError> {
        let source = source(self.attempt, self.files, range);
        let mut reader = open(self.attempt, source, RecordSource::records)?;
        let mut record = Vec::new();
        loop {
            let mut frame = Vec::new();
            let mut records = 0;
            while frame.len() < FRAME_BYTES && reader.next_record(&mut record)?.is_some() {
                // The reader ends each text with a line feed.
                record.truncate(source.spec.settings.record_bytes.unwrap_or(record.len() - 1));
                append_item(&mut frame, &record);
                record.clear();
                records += 1;
            }
            if records == 0 {
                self.progress.end(range, false);
                return Ok(());
            }
            let bytes = frame.len() - records * size_of::<u32>();
            self.progress.note(range, &reader, records as u64, bytes)?;
            feed.send(frames::RECORDS, &frame)?;
        }
    }
}
