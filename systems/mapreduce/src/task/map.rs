//! An attempt at a map task.

use std::path::Path;

use crate::api::{BYTES_NOT_UTF8, FileRange, Note, Program};
use crate::attempt::{Attempt, Part, TaskError, TaskFiles};
use crate::input::{LineBlock, LineBlocks, MapInput, Reading};
use crate::program::LineMapper;
use crate::program::grep::MatchCounter;
use crate::program::streaming::{self, CommandCombiner, MapLines, Records};
use crate::program::wordcount::WordCounter;
use crate::shuffle::{Collector, CollectorLimits, Combiner, SumCombiner};

/// Maps a split. The result lies in the file `output` for the reducers, or, in a job without
/// reducers, in the attempt's output file.
pub(crate) fn run_map<'a>(
    attempt: &'a Attempt,
    input: &MapInput,
    files: &'a dyn TaskFiles,
    output: &Path,
) -> Result<(), TaskError> {
    attempt.stop.check()?;
    streaming::fetch_side_files(attempt, files)?;
    if attempt.reduces == 0 {
        return run_map_only(attempt, input, files);
    }
    let combiner: Option<Box<dyn Combiner + '_>> = match &attempt.spec.program {
        Program::WordCount | Program::Grep { .. } => Some(Box::new(SumCombiner)),
        Program::Streaming { combiner: Some(command), .. } => {
            Some(Box::new(CommandCombiner::new(attempt, command)?))
        }
        Program::Streaming { combiner: None, .. } => None,
    };
    let limits = CollectorLimits::of(&attempt.limits);
    let stop = attempt.stop.clone();
    let mut collector = Collector::new(attempt.reduces, combiner, &attempt.scratch, limits, stop);
    match &attempt.spec.program {
        Program::WordCount => {
            let words = attempt.spec.words();
            let mut mapper = WordCounter::new(words, attempt.limits.count_bytes);
            map_natively(attempt, input, files, &mut mapper, &mut collector)?;
            attempt.count(BYTES_NOT_UTF8, mapper.not_utf8());
        }
        Program::Grep { pattern } => {
            let mut mapper = MatchCounter::new(pattern, attempt.limits.count_bytes)?;
            map_natively(attempt, input, files, &mut mapper, &mut collector)?;
        }
        Program::Streaming { mapper, .. } => {
            let mut sink = MapLines::new(Records::new(attempt)?, &mut collector);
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
    let Program::Streaming { mapper, .. } = &attempt.spec.program else {
        unreachable!("a valid job without reducers runs commands");
    };
    let mut part = Part::create(attempt, files)?;
    let mut sink = streaming::Verbatim::new(&mut part);
    map_by_command(attempt, input, files, mapper, &mut sink)?;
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
    let reading = Reading::of(&attempt.spec, attempt.limits.record_bytes);
    let mut progress = Progress::new(attempt, input);
    for range in &input.ranges {
        let mut blocks = open(attempt, files, range, &reading)?;
        while let Some(block) = blocks.next()? {
            progress.note(range, &block)?;
            mapper.map(&block, out)?;
        }
        progress.end(range, blocks.is_open());
    }
    mapper.finish(out)
}

/// Runs the command once for each range, so that it can tell from its environment which file it
/// reads. A range in which no line starts needs no run.
fn map_by_command(
    attempt: &Attempt,
    input: &MapInput,
    files: &dyn TaskFiles,
    command: &str,
    sink: &mut dyn streaming::LineSink,
) -> Result<(), TaskError> {
    let reading = Reading::of(&attempt.spec, attempt.limits.record_bytes);
    let mut progress = Progress::new(attempt, input);
    for range in &input.ranges {
        let mut blocks = open(attempt, files, range, &reading)?;
        let mut next = blocks.next()?;
        if next.is_none() {
            progress.end(range, false);
            continue;
        }
        let is_decoded = blocks.is_decoded();
        let folder = streaming::fresh_working_folder(attempt)?;
        let command = streaming::Command::mapper(attempt, command, &folder, range);
        let progress = &mut progress;
        let ran = command.run(
            move |stdin| {
                while let Some(block) = next {
                    progress.note(range, &block)?;
                    next = if stdin.write(&block.bytes)? { blocks.next()? } else { None };
                }
                // `wc -l` and `while read` would lose a last line without its end.
                if blocks.is_open() && blocks.is_text() {
                    stdin.write(b"\n")?;
                }
                progress.end(range, blocks.is_open());
                Ok(())
            },
            sink,
        );
        ran.map_err(|error| name_input(error, range, is_decoded))?;
    }
    Ok(())
}

/// Opens a range, and notes a file that is to be read as text and seems to be none.
fn open<'a>(
    attempt: &Attempt,
    files: &'a dyn TaskFiles,
    range: &'a FileRange,
    reading: &'a Reading,
) -> Result<LineBlocks<'a>, TaskError> {
    let blocks = LineBlocks::open(files, range, reading)?;
    if reading.is_text && !blocks.is_text() && range.offset == 0 {
        Note::NotText.add(&mut attempt.lock_counters(), range.shown_name());
    }
    Ok(blocks)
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
            "\nthe file was given to it as plain text; with --input-format raw it gets the bytes as \
             they are stored",
        );
    }
    TaskError::user(reason)
}

/// How much of a split has been read.
struct Progress<'a> {
    attempt: &'a Attempt,
    total: u64,
    /// Bytes of the ranges before the present one.
    before: u64,
}

impl<'a> Progress<'a> {
    fn new(attempt: &'a Attempt, input: &MapInput) -> Self {
        Self { attempt, total: input.bytes(), before: 0 }
    }

    fn note(&self, range: &FileRange, block: &LineBlock) -> Result<(), TaskError> {
        self.attempt.stop.check()?;
        self.attempt.count("map_input_records", block.feeds());
        self.attempt.count("map_input_bytes", block.bytes.len() as u64);
        let within = (block.offset - range.offset).min(range.length);
        self.attempt.note_progress(self.before + within, self.total);
        Ok(())
    }

    /// A range is read; its last line may have had no end.
    fn end(&mut self, range: &FileRange, is_open: bool) {
        self.attempt.count("map_input_records", u64::from(is_open));
        self.before += range.length;
        self.attempt.note_progress(self.before, self.total);
    }
}
