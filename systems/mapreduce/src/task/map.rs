//! An attempt at a map task.

use std::path::Path;
use std::time::Instant;

use onefold_sandbox::Session;

use super::bad_records::{Skipped, Trials};
use super::checkpoint::Checkpoint;
use super::module::map_by_module;
use super::python;
use super::tables;
use crate::api::limits::ATTEMPTS_FAILED_MAX;
use crate::api::{FileRange, JobProgram, Words};
use crate::attempt::{Attempt, TaskError, TaskFiles};
use crate::hive;
use crate::input::{MapInput, RecordReader, RecordSource, check_columns};
use crate::output::Part;
use crate::program::aggregate::Aggregator;
use crate::program::grep::MatchCounter;
use crate::program::keys::KeyEnd;
use crate::program::python::Results;
use crate::program::sort::Sorter;
use crate::program::streaming::{self, CommandCombiner, LineSink, MapLines, Records};
use crate::program::wasm::Sink;
use crate::program::wordcount::WordCounter;
use crate::program::{LineMapper, index};
use crate::shuffle::{Collector, CollectorLimits, Combiner, SumCombiner};

/// Records between two notes of progress.
const PROGRESS_RECORDS: u64 = 4096;

/// Maps a split. The result lies in the file `output` for the reducers, or, in a job without
/// reducers, in the attempt's output file.
pub(crate) fn run_map<'a>(
    attempt: &'a Attempt,
    input: &MapInput,
    files: &'a dyn TaskFiles,
    output: &Path,
) -> Result<(), TaskError> {
    attempt.stop.check()?;
    let checkpoint = Checkpoint::of(attempt, input, files)?;
    if let Some(checkpoint) = &checkpoint
        && checkpoint.restore(output)?
    {
        return Ok(());
    }
    streaming::fetch_side_files(attempt, files)?;
    if attempt.reduces == 0 {
        run_map_only(attempt, input, files)?;
    } else {
        map_for_reducers(attempt, input, files, output)?;
    }
    checkpoint.map_or(Ok(()), |checkpoint| checkpoint.store(output))
}

fn map_for_reducers(
    attempt: &Attempt,
    input: &MapInput,
    files: &dyn TaskFiles,
    output: &Path,
) -> Result<(), TaskError> {
    let combiner: Option<Box<dyn Combiner + '_>> = match &attempt.spec.program {
        JobProgram::Sort | JobProgram::Convert | JobProgram::Module { .. } => None,
        JobProgram::WordCount | JobProgram::Index | JobProgram::Grep { .. } => {
            Some(Box::new(SumCombiner))
        }
        JobProgram::Commands { .. } if attempt.spec.settings.aggregate => {
            Some(Box::new(Aggregator(attempt)))
        }
        JobProgram::Commands { combiner: Some(command), .. } => {
            Some(Box::new(CommandCombiner::new(attempt, command)?))
        }
        JobProgram::Commands { combiner: None, .. } | JobProgram::Python(_) => None,
    };
    let limits = CollectorLimits::of(&attempt.limits);
    let stop = attempt.stop.clone();
    let mut collector = Collector::new(attempt.reduces, combiner, &attempt.scratch, limits, stop);
    collector.share_memory(attempt.job);
    match &attempt.spec.program {
        JobProgram::Module { .. } => {
            map_by_module(attempt, input, files, Sink::Pairs(&mut collector))?
        }
        JobProgram::Convert => unreachable!("convert has no reducers"),
        JobProgram::Sort if attempt.spec.reads_typed_rows() => {
            tables::map_for_sort(attempt, input, files, &mut collector)?
        }
        JobProgram::Sort => map_for_sort(attempt, input, files, &mut collector)?,
        JobProgram::WordCount | JobProgram::Index => {
            let words = attempt.spec.settings.words.unwrap_or(Words::Ascii);
            let mut mapper = WordCounter::new(words, attempt.limits.count_bytes);
            map_natively(attempt, input, files, &mut mapper, &mut collector)?;
            attempt.lock_warnings().bytes_not_utf8 += mapper.not_utf8();
        }
        JobProgram::Python(_) => {
            python::map(attempt, input, files, Results::Pairs(&mut collector))?
        }
        JobProgram::Grep { pattern } => {
            let mut mapper = MatchCounter::new(pattern, attempt.limits.count_bytes)?;
            map_natively(attempt, input, files, &mut mapper, &mut collector)?;
        }
        JobProgram::Commands { mapper, .. } => {
            let records = Records::new(attempt, KeyEnd::of_mapper(&attempt.spec));
            let mut sink = MapLines::new(records, &mut collector);
            map_by_command(attempt, input, files, mapper, &mut sink)?;
        }
    }
    let (records, bytes) = (collector.emitted_records, collector.emitted_bytes);
    attempt.count("map_output_records", records);
    attempt.count("map_output_bytes", bytes);
    let (run, spilled) = collector.finish(output)?;
    attempt.count("spilled_records", spilled);
    attempt.count("map_output_stored_bytes", run.bytes());
    Ok(())
}

fn run_map_only(
    attempt: &Attempt,
    input: &MapInput,
    files: &dyn TaskFiles,
) -> Result<(), TaskError> {
    if attempt.spec.is_python() {
        return python::map_only(attempt, input, files);
    }
    if attempt.spec.program == JobProgram::Convert {
        return tables::convert(attempt, input, files);
    }
    let mut part = Part::create(attempt, files)?;
    let mut sink =
        streaming::PartLines::new(&mut part, &attempt.spec, KeyEnd::of_mapper(&attempt.spec));
    match &attempt.spec.program {
        JobProgram::Commands { mapper, .. } => {
            map_by_command(attempt, input, files, mapper, &mut sink)?
        }
        // The other built-in jobs have reducers.
        _ => map_by_module(attempt, input, files, Sink::Lines(&mut sink))?,
    }
    attempt.count("map_output_records", sink.lines());
    let bytes = part.finish()?;
    attempt.count("output_bytes", bytes);
    Ok(())
}

fn map_natively(
    attempt: &Attempt,
    input: &MapInput,
    files: &dyn TaskFiles,
    mapper: &mut dyn LineMapper,
    out: &mut Collector<'_>,
) -> Result<(), TaskError> {
    let mut progress = Progress::new(attempt, input);
    let mut skipped = Skipped::new(attempt);
    for range in &input.ranges {
        let mut reader = open(attempt, source(attempt, files, range), RecordSource::blocks)?;
        reader.skip_bad_rows();
        if attempt.spec.program == JobProgram::Index {
            mapper.finish(out)?;
            out.key_suffix = index::key_suffix(range.shown_name());
        }
        while let Some((records, mut block)) = reader.next_block()? {
            progress.note(range, &reader, records, block.bytes.len())?;
            if attempt.spec.settings.columns.is_some() && block.bytes.contains(&b'\\') {
                block.bytes = hive::plain_text(&block.bytes).into();
            }
            mapper.map(&block, out)?;
        }
        skipped.end_range(attempt, source(attempt, files, range), &mut reader)?;
        progress.end(range, reader.is_open());
    }
    skipped.finish()?;
    mapper.finish(out)
}

fn map_for_sort(
    attempt: &Attempt,
    input: &MapInput,
    files: &dyn TaskFiles,
    out: &mut Collector<'_>,
) -> Result<(), TaskError> {
    let mut sorter = Sorter::open(attempt, files, None)?;
    let (mut progress, mut record) = (Progress::new(attempt, input), Vec::new());
    for range in &input.ranges {
        let mut reader = open(attempt, source(attempt, files, range), RecordSource::records)?;
        sorter.read_from(range);
        loop {
            let (mut records, mut bytes) = (0, 0);
            while records < PROGRESS_RECORDS && reader.next_record(&mut record)?.is_some() {
                sorter.map(&record, out)?;
                (records, bytes) = (records + 1, bytes + record.len());
                record.clear();
            }
            progress.note(range, &reader, records, bytes)?;
            if records < PROGRESS_RECORDS {
                break;
            }
        }
        progress.end(range, false);
    }
    Ok(())
}

/// Runs the command for each range apart, so that it can tell from its environment which file it reads.
fn map_by_command(
    attempt: &Attempt,
    input: &MapInput,
    files: &dyn TaskFiles,
    command: &str,
    sink: &mut dyn LineSink,
) -> Result<(), TaskError> {
    let mut progress = Progress::new(attempt, input);
    let mut session = None;
    let mut skipped = Skipped::new(attempt);
    for range in &input.ranges {
        let trials = Trials { attempt, command, source: source(attempt, files, range) };
        let mut reader = open(attempt, trials.source, RecordSource::blocks)?;
        reader.skip_bad_rows();
        let ran = if attempt.spec.settings.skip_bad_records.is_some() {
            trials.map_skipping(&mut skipped, sink)
        } else {
            run_mapper(&trials, &mut session, &mut reader, &progress, sink)
                .and_then(|()| skipped.end_range(attempt, trials.source, &mut reader))
        };
        ran.map_err(|error| name_input(error, range, reader.lines.is_decoded()))?;
        progress.end(range, reader.is_open());
    }
    skipped.finish()
}

/// Runs the mapper once, unless no record starts in its range.
fn run_mapper(
    trials: &Trials<'_>,
    session: &mut Option<Session>,
    reader: &mut RecordReader<'_>,
    progress: &Progress<'_>,
    sink: &mut dyn LineSink,
) -> Result<(), TaskError> {
    let Trials { attempt, command, source: RecordSource { spec, range, .. } } = *trials;
    let mut next = reader.next_block()?;
    if next.is_none() {
        return Ok(());
    }
    let folder = match session {
        Some(_) => streaming::working_folder(attempt)?,
        None => streaming::fresh_working_folder(attempt)?,
    };
    let began = Instant::now();
    let ran = streaming::Command::mapper(attempt, command, &folder, range).run_in(
        session,
        move |stdin| {
            stdin.write(reader.header())?;
            while let Some((records, block)) = next {
                progress.note(range, reader, records, block.bytes.len())?;
                next = if stdin.write(&block.bytes)? { reader.next_block()? } else { None };
            }
            // `wc -l` and `while read` would lose a last line without its end.
            if reader.is_open() && reader.lines.is_text() {
                stdin.write(b"\n")?;
            }
            Ok(())
        },
        sink,
    );
    // The job is about to fail. One that bounds its attempts may not want its mapper run again.
    let is_last =
        attempt.attempt.number >= ATTEMPTS_FAILED_MAX && spec.settings.map_attempts.is_none();
    if let Err(TaskError::User { reason }) = &ran
        && is_last
        && !spec.wants_whole_files()
        && let Some(record) = trials.culprit(began.elapsed())
    {
        return Err(TaskError::user(format!("at {record}, {reason}")));
    }
    ran
}

pub(super) fn source<'a>(
    attempt: &'a Attempt,
    files: &'a dyn TaskFiles,
    range: &'a FileRange,
) -> RecordSource<'a> {
    RecordSource {
        files,
        spec: &attempt.spec,
        range,
        record_bytes_max: attempt.limits.record_bytes,
    }
}

/// Opens a range, and notes what its user should know about the file.
pub(super) fn open<'a>(
    attempt: &Attempt,
    source: RecordSource<'a>,
    how: fn(RecordSource<'a>) -> Result<RecordReader<'a>, TaskError>,
) -> Result<RecordReader<'a>, TaskError> {
    let (reader, RecordSource { spec, range, .. }) = (how(source)?, source);
    if spec.reads_rows_by_position() {
        check_columns(source, reader.column_names())?;
    }
    let is_text = source.reading().is_text;
    if is_text && !reader.lines.is_text() && range.offset == 0 {
        attempt.lock_warnings().not_text.add(range.shown_name());
    }
    if !is_text && spec.settings.encoding.is_some() && range.offset == 0 {
        attempt.lock_warnings().not_decoded.add(range.shown_name());
    }
    if is_text && spec.is_whole_table(&range.file) && range.length > spec.split_bytes {
        attempt.lock_warnings().whole_tables.add(range.shown_name());
    }
    Ok(reader)
}

/// Adds to the failure of a command what it was reading.
fn name_input(error: TaskError, range: &FileRange, is_decoded: bool) -> TaskError {
    if !matches!(error, TaskError::User { .. } | TaskError::TimedOut { .. }) {
        return error;
    }
    let name = range.shown_name();
    let mut reason = match range.offset {
        0 => format!("reading {name}: {error}"),
        offset => format!("reading {name} from byte {offset}: {error}"),
    };
    if is_decoded {
        reason.push_str(
            "\n(the file was given to it as plain text; with --input-format raw it gets the bytes as \
             they are stored)",
        );
    }
    TaskError::user(reason)
}

/// How much of a split has been read.
pub(super) struct Progress<'a> {
    attempt: &'a Attempt,
    total: u64,
    /// Bytes of the ranges before the present one.
    before: u64,
}

impl<'a> Progress<'a> {
    pub(super) fn new(attempt: &'a Attempt, input: &MapInput) -> Self {
        Self { attempt, total: input.bytes(), before: 0 }
    }

    pub(super) fn note(
        &self,
        range: &FileRange,
        reader: &RecordReader<'_>,
        records: u64,
        bytes: usize,
    ) -> Result<(), TaskError> {
        self.attempt.count("map_input_bytes", bytes as u64);
        self.note_consumed(range, reader.lines.consumed(), records)
    }

    /// Some more records are read, and so many stored bytes of a range in all.
    pub(super) fn note_consumed(
        &self,
        range: &FileRange,
        consumed: u64,
        records: u64,
    ) -> Result<(), TaskError> {
        self.attempt.stop.check()?;
        self.attempt.count("map_input_records", records);
        let within = consumed.min(range.length);
        self.attempt.note_progress(self.before + within, self.total);
        Ok(())
    }

    /// A range is read; its last line may have had no end.
    pub(super) fn end(&mut self, range: &FileRange, is_open: bool) {
        self.attempt.count("map_input_records", u64::from(is_open));
        self.before += range.length;
        self.attempt.note_progress(self.before, self.total);
    }
}
