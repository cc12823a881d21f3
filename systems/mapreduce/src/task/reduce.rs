//! An attempt at a reduce task, once its input is here.

use super::nothing::reduce_nothing;
use super::python;
use crate::api::JobProgram;
use crate::attempt::{Attempt, TaskError, TaskFiles, quoted};
use crate::output::Part;
use crate::program::aggregate::Aggregator;
use crate::program::keys::KeyEnd;
use crate::program::streaming::{self, Layout};
use crate::program::{index, sort, wasm};
use crate::shuffle::{Merge, Sorted, SortedRecord, Source, decode_count, merge_passes};

/// Records between two notes of progress.
const PROGRESS_RECORDS: u64 = 4096;

/// Records from which on a key may be worth a warning.
const LARGE_KEY_RECORDS: u64 = 100_000;

/// Bytes of `key<TAB>value` lines handed to a command at once.
const FEED_BYTES: usize = 64 << 10;

/// What the mappers wrote for one partition.
pub(crate) struct ReduceInput {
    /// By ascending map task.
    pub(crate) segments: Vec<Source>,
    /// Records in them.
    pub(crate) records: u64,
    /// Whether the reducer is to run although there are none: see [`super::may_reduce_nothing`].
    pub(crate) reduces_nothing: bool,
}

/// Reduces one partition. The result is the attempt's output file.
pub(crate) fn run_reduce(
    attempt: &Attempt,
    input: ReduceInput,
    files: &dyn TaskFiles,
) -> Result<(), TaskError> {
    let ReduceInput { segments, records, reduces_nothing } = input;
    attempt.stop.check()?;
    streaming::fetch_side_files(attempt, files)?;
    let sources =
        merge_passes(segments, attempt.limits.merge_ways, &attempt.scratch, &attempt.stop)?;
    let merge = Merge::open(sources, attempt.task.index, attempt.stop.clone())?;
    let layout = Layout::of_reducer(&attempt.spec);
    let mut input = Input {
        attempt,
        merge,
        layout,
        read: 0,
        records,
        is_lent: false,
        sampled: (Vec::new(), 0),
        large_key: None,
    };
    if attempt.spec.is_sort() && attempt.spec.reads_typed_rows() {
        sort::reduce_rows(attempt, &mut input, files)?;
        attempt.count("reduce_input_records", input.read);
        return Ok(());
    }
    if attempt.spec.is_python() {
        python::reduce(attempt, &mut input, files)?;
        input.report();
        return Ok(());
    }
    let mut part = Part::create(attempt, files)?;
    match &attempt.spec.program {
        JobProgram::Python(_) => unreachable!("Python writes its output itself"),
        JobProgram::Module { .. } => wasm::reduce(attempt, &mut input, &mut part)?,
        JobProgram::Sort => sort::reduce(attempt, &mut input, &mut part)?,
        JobProgram::Convert => unreachable!("convert has no reducers"),
        JobProgram::Index => attempt.count("output_records", index::reduce(&mut input, &mut part)?),
        JobProgram::Commands { .. } if attempt.spec.settings.aggregate => {
            Aggregator(attempt).reduce(&mut input, &mut part)?
        }
        JobProgram::WordCount | JobProgram::Grep { .. } => reduce_by_sum(&mut input, &mut part)?,
        JobProgram::Commands { reducer: Some(command), .. } if reduces_nothing => {
            reduce_nothing(attempt, command, &mut part)?;
        }
        JobProgram::Commands { reducer: Some(command), .. } => {
            reduce_by_command(&mut input, command, &mut part)
                .map_err(|error| input.name_key(error))?;
        }
        JobProgram::Commands { reducer: None, .. } => copy_records(&mut input, &mut part)?,
    }
    input.report();
    let bytes = part.finish()?;
    attempt.count("output_bytes", bytes);
    Ok(())
}

struct Input<'a> {
    attempt: &'a Attempt,
    merge: Merge,
    layout: Layout<'a>,
    read: u64,
    records: u64,
    /// Whether the present record was handed out by `next`.
    is_lent: bool,
    /// The key at the last note of progress, and the records read when it was first seen at one.
    sampled: (Vec<u8>, u64),
    /// The key with the most records so far, if these are many.
    large_key: Option<(String, u64)>,
}

impl Input<'_> {
    /// Counts what was read, and names a key that had most of it.
    fn report(self) {
        self.attempt.count("reduce_input_records", self.read);
        if let Some((key, records)) = self.large_key.filter(|(_, records)| *records > self.read / 2)
        {
            self.attempt.lock_warnings().large_keys.insert(key, records);
        }
    }

    fn advance(&mut self) -> Result<(), TaskError> {
        self.merge.advance()?;
        self.read += 1;
        if self.read.is_multiple_of(PROGRESS_RECORDS) {
            self.attempt.note_progress(self.read, self.records);
            self.sample_key();
        }
        Ok(())
    }

    /// Measures large keys without a look at every record.
    fn sample_key(&mut self) {
        // These keys are no text that a warning could show.
        if self.attempt.spec.settings.has_sort_flags() {
            return;
        }
        let Some((key, value)) = self.merge.peek() else { return };
        let (key, _) = self.layout.pair(key, value);
        if key != self.sampled.0 {
            self.sampled = (key.to_vec(), self.read);
        }
        let records = self.read - self.sampled.1;
        if records > self.large_key.as_ref().map_or(LARGE_KEY_RECORDS, |(_, most)| *most) {
            self.large_key = Some((quoted(key), records));
        }
    }

    /// Adds to the failure of a reducer the key that may have been too much for it.
    fn name_key(&self, error: TaskError) -> TaskError {
        match (&error, &self.large_key) {
            (TaskError::User { .. } | TaskError::TimedOut { .. }, Some((key, records))) => {
                TaskError::user(format!(
                    "after {records} or more records of the key {key}: {error}"
                ))
            }
            _ => error,
        }
    }
}

impl Sorted for Input<'_> {
    fn next(&mut self) -> Result<Option<SortedRecord<'_>>, TaskError> {
        if self.is_lent {
            self.advance()?;
        }
        let record = self.merge.peek();
        self.is_lent = record.is_some();
        Ok(record.map(|(key, value)| (self.attempt.task.index, key, value)))
    }
}

fn reduce_by_sum(input: &mut Input<'_>, part: &mut Part<'_>) -> Result<(), TaskError> {
    let mut groups = 0;
    let mut digits = Vec::new();
    while let Some((key, _)) = input.merge.peek() {
        let start = part.buffer().len();
        part.buffer().extend_from_slice(key);
        let end = part.buffer().len();
        let mut sum = 0_u64;
        while let Some((key, value)) = input.merge.peek() {
            if key != &part.buffer()[start..end] {
                break;
            }
            sum = sum.saturating_add(decode_count(value)?);
            input.advance()?;
        }
        part.buffer().push(b'\t');
        append_decimal(part.buffer(), &mut digits, sum);
        part.buffer().push(b'\n');
        part.flush_if_full()?;
        groups += 1;
    }
    input.attempt.count("reduce_input_groups", groups);
    input.attempt.count("output_records", groups);
    Ok(())
}

fn append_decimal(out: &mut Vec<u8>, digits: &mut Vec<u8>, mut number: u64) {
    digits.clear();
    loop {
        digits.push(b'0' + (number % 10) as u8);
        number /= 10;
        if number == 0 {
            break;
        }
    }
    out.extend(digits.iter().rev());
}

fn copy_records(input: &mut Input<'_>, part: &mut Part<'_>) -> Result<(), TaskError> {
    let layout = Layout::of_output(&input.attempt.spec);
    while let Some((key, value)) = input.merge.peek() {
        layout.append_line(part.buffer(), key, value);
        part.flush_if_full()?;
        input.advance()?;
    }
    input.attempt.count("output_records", input.read);
    Ok(())
}

fn reduce_by_command(
    input: &mut Input<'_>,
    command: &str,
    part: &mut Part<'_>,
) -> Result<(), TaskError> {
    // Most reducers print their last key at the end, also if they saw none. Hadoop drops that, too.
    if input.merge.peek().is_none() {
        return Ok(());
    }
    let attempt = input.attempt;
    let folder = streaming::working_folder(attempt)?;
    let mut sink =
        streaming::PartLines::new(part, &attempt.spec, KeyEnd::of_reducer(&attempt.spec));
    streaming::Command::reducer(attempt, command, &folder).run(
        |stdin| {
            let mut lines = Vec::with_capacity(FEED_BYTES + 1024);
            while let Some((key, value)) = input.merge.peek() {
                input.layout.append_line(&mut lines, key, value);
                if lines.len() >= FEED_BYTES {
                    if !stdin.write(&lines)? {
                        return Ok(());
                    }
                    lines.clear();
                }
                input.advance()?;
            }
            stdin.write(&lines)?;
            Ok(())
        },
        &mut sink,
    )?;
    attempt.count("output_records", sink.lines());
    Ok(())
}
