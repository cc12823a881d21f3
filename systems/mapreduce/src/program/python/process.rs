//! One run of the runtime: one thread feeds it, and another takes its answers.

use std::collections::BTreeMap;
use std::io::PipeReader;
use std::ops::Range;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

use bytes::Bytes;
use serde::Deserialize;

use super::files::ParquetFiles;
use super::frames::{self, malformed};
use super::order::describe_task;
use super::runtime::write_python_runtime;
use super::schema::check_schema;
use crate::api::{COUNTER_GROUP, Column, PythonStep, RESERVED_NAME};
use crate::attempt::{
    Attempt, InputFile, NO_ROWS_NAME, OutputFile, SKIPPED_PREFIX, TaskError, TaskFiles,
};
use crate::output::{Part, store_numeric_columns};
use crate::program::streaming::{Command, Input, working_folder};
use crate::shuffle::{Collector, partition_of};

/// Most bytes of a side input as it is stored. Every task holds all of it.
const SIDE_INPUT_BYTES_MAX: u64 = 256 << 20;

/// Where the results of a task go.
pub(crate) enum Results<'a, 'o> {
    Pairs(&'a mut Collector<'o>),
    Lines(&'a mut Part<'o>),
    Tables(&'a mut ParquetFiles<'o>),
}

/// What pyarrow asks for: a range of the current file, or nothing more of it.
type Request = Option<Range<u64>>;

/// The runtime's input. Once it reads no more, all methods fail with [`TaskError::Stopped`].
pub(crate) struct Feed<'a> {
    stdin: &'a mut Input,
    requests: Receiver<Request>,
    is_closed: bool,
}

impl Feed<'_> {
    pub(crate) fn send(&mut self, kind: u8, payload: &[u8]) -> Result<(), TaskError> {
        let length = u32::try_from(payload.len())
            .map_err(|_| TaskError::too_long("a batch of its input", u32::MAX as usize))?;
        let mut header = [kind; 5];
        header[1..].copy_from_slice(&length.to_le_bytes());
        self.write(&header)?;
        self.write(payload)
    }

    fn begin(&mut self, order: &str, side_input: Option<Vec<u8>>) -> Result<(), TaskError> {
        self.send(frames::TASK, order.as_bytes())?;
        side_input.map_or(Ok(()), |bytes| self.send(frames::SIDE_INPUT, &bytes))
    }

    /// Sends the ranges of a file that are asked for, until the next file is.
    pub(crate) fn serve(&mut self, file: &dyn InputFile) -> Result<(), TaskError> {
        while let Some(range) = self.requests.recv().map_err(|_| self.close())? {
            if range.start > range.end || range.end > file.size() {
                return Err(malformed());
            }
            let mut pieces = file.read(range);
            while let Some(piece) = pieces.next()? {
                self.write(&piece)?;
            }
        }
        Ok(())
    }

    fn write(&mut self, bytes: &[u8]) -> Result<(), TaskError> {
        if self.stdin.write(bytes)? { Ok(()) } else { Err(self.close()) }
    }

    fn close(&mut self) -> TaskError {
        self.is_closed = true;
        TaskError::Stopped
    }
}

/// Runs the job's step for one attempt, and answers how many records it has written to the output.
pub(crate) fn run(
    attempt: &Attempt,
    files: &dyn TaskFiles,
    input_columns: &[Column],
    feed_all: &mut (dyn FnMut(&mut Feed<'_>) -> Result<(), TaskError> + Send),
    results: Results<'_, '_>,
) -> Result<u64, TaskError> {
    let step = attempt.spec.python_step().expect("only Python jobs come here");
    let order = describe_task(attempt, step, input_columns)?.to_string();
    let side_input = read_side_input(step, files)?;
    let folder = working_folder(attempt)?;
    let runtime = folder.join(RESERVED_NAME);
    write_python_runtime(&runtime).map_err(|source| TaskError::disk("write", &runtime, source))?;
    // The runtime waits for the answer to each request.
    let (sender, requests) = sync_channel(1);
    let mut answers = Answers { attempt, files, results, skipped: None, totals: None };
    Command::python(attempt, &folder).exchange(
        &mut None,
        move |stdin| {
            let mut feed = Feed { stdin, requests, is_closed: false };
            let fed = feed.begin(&order, side_input).and_then(|()| feed_all(&mut feed));
            if feed.is_closed { Ok(()) } else { fed }
        },
        |stdout| answers.take_all(stdout, sender),
    )?;
    answers.finish()
}

/// The side input of a step, as it is stored.
pub(crate) fn read_side_input(
    step: &PythonStep,
    files: &dyn TaskFiles,
) -> Result<Option<Vec<u8>>, TaskError> {
    let Some(path) = step.side_input_path() else { return Ok(None) };
    files.authorize_read(&path)?;
    let removed = || TaskError::input("its side input was removed while the job ran");
    let file = files.open_path(&path)?.ok_or_else(removed)?;
    if file.size() > SIDE_INPUT_BYTES_MAX {
        return Err(TaskError::input(format!(
            "its side input has {} bytes, at most {SIDE_INPUT_BYTES_MAX} are allowed; join by a key instead",
            file.size()
        )));
    }
    file.read_all(0..file.size()).map(Some)
}

/// The last frame.
#[derive(Deserialize)]
struct Totals {
    rows_read: u64,
    written: u64,
    counters: BTreeMap<String, u64>,
}

struct Answers<'a, 'r, 'o> {
    attempt: &'a Attempt,
    files: &'a dyn TaskFiles,
    results: Results<'r, 'o>,
    /// The records on which `map` has failed.
    skipped: Option<Box<dyn OutputFile + 'a>>,
    totals: Option<Totals>,
}

impl Answers<'_, '_, '_> {
    /// Drops `requests` at its end, which wakes the feeding thread.
    fn take_all(
        &mut self,
        mut stdout: PipeReader,
        requests: SyncSender<Request>,
    ) -> Result<(), TaskError> {
        let bytes_max = self.attempt.limits.record_bytes + frames::FRAME_BYTES;
        let mut payload = Vec::new();
        while let Some(kind) = frames::read(&mut stdout, bytes_max, &mut payload)? {
            self.attempt.stop.proceed()?;
            let request = match kind {
                frames::READ => Some(frames::parse(&payload)?),
                frames::NEXT_FILE => None,
                _ => {
                    self.take(kind, &payload)?;
                    continue;
                }
            };
            requests.try_send(request).map_err(|_| malformed())?;
        }
        drop(requests);
        Ok(())
    }

    fn take(&mut self, kind: u8, mut payload: &[u8]) -> Result<(), TaskError> {
        match (kind, &mut self.results) {
            (frames::PAIRS | frames::PLACED_PAIRS, Results::Pairs(collector)) => {
                let reduces = self.attempt.reduces;
                while !payload.is_empty() {
                    let key = frames::take_item(&mut payload)?;
                    let values = frames::take_item(&mut payload)?;
                    let partition = if kind == frames::PAIRS {
                        partition_of(key, reduces)
                    } else {
                        let named = key.first_chunk().copied().map(u32::from_be_bytes);
                        named.filter(|partition| *partition < reduces).ok_or_else(malformed)?
                    };
                    collector.emit_to(partition, key, values)?;
                }
            }
            (frames::OUTPUT, Results::Lines(part)) => {
                part.buffer().extend_from_slice(payload);
                part.flush_if_full()?;
            }
            (frames::BEGIN_FILE, Results::Tables(tables)) => {
                tables.begin(&frames::parse::<Vec<String>>(payload)?)?;
            }
            (frames::WRITE, Results::Tables(tables)) => tables.write(payload)?,
            (frames::NO_ROWS, Results::Tables(_)) => {
                let path = self.files.temporary(NO_ROWS_NAME);
                self.files.create_once(&path, Bytes::copy_from_slice(payload))?;
            }
            (frames::SCHEMA, _) => check_schema(self.attempt, self.files, payload)?,
            (frames::NUMBERS, _) => {
                let names: Vec<String> = frames::parse(payload)?;
                store_numeric_columns(self.attempt, self.files, names.iter())?;
            }
            (frames::SKIPPED, _) => self.keep_skipped(payload)?,
            (frames::ALIVE, _) => {}
            (frames::DONE, _) => self.totals = Some(frames::parse(payload)?),
            (frames::FAILED, _) => {
                self.attempt.lock_log().append(&[payload, b"\n"].concat());
                // The error of a user's code would get the command put in front.
                return Err(TaskError::input(String::from_utf8_lossy(payload)));
            }
            _ => return Err(malformed()),
        }
        Ok(())
    }

    fn keep_skipped(&mut self, record: &[u8]) -> Result<(), TaskError> {
        self.attempt.lock_warnings().skipped_records += 1;
        let file = match &mut self.skipped {
            Some(file) => file,
            none => {
                // The reader of a table has a file of its own for the rows that do not parse.
                let name = format!("{SKIPPED_PREFIX}{}-map", self.attempt.task);
                none.insert(self.files.create(&self.files.temporary(&name))?)
            }
        };
        file.write(Bytes::copy_from_slice(record))
    }

    fn finish(self) -> Result<u64, TaskError> {
        let ended = || TaskError::user("Python ended before its task was done; call no os._exit");
        let Totals { rows_read, written, mut counters } = self.totals.ok_or_else(ended)?;
        self.attempt.count("map_input_records", rows_read);
        // First, since the rounds would end if it were one too many.
        let rounds = self.attempt.spec.python_step().and_then(|step| step.flow.rounds.as_ref());
        let decisive =
            rounds.and_then(|rounds| counters.remove_entry(rounds.while_counter.as_ref()?));
        for (name, amount) in decisive.into_iter().chain(counters) {
            if !self.attempt.count_for_user(COUNTER_GROUP, &name, amount) {
                self.attempt.lock_warnings().refused_counts += 1;
            }
        }
        self.skipped.map_or(Ok(()), OutputFile::finish)?;
        Ok(written)
    }
}
