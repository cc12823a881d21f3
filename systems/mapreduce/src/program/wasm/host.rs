//! Answers the calls of a running module.

use std::collections::BTreeMap;

use onefold_mapreduce_core::module::{Abort, Host};

use super::bounds::{Bounds, Reservation};
use super::side_file::SideFile;
use super::{BATCH_BYTES, Input};
use crate::api::limits::{COUNTER_NAME_BYTES_MAX, USER_COUNTERS_MAX};
use crate::attempt::{Attempt, TaskError, quoted};
use crate::program::streaming::LineSink;
use crate::shuffle::Collector;

/// The group of a module's counters.
const COUNTERS: &str = "job";

/// In place of a pair's partition: the hash of its key chooses.
const BY_HASH: u32 = u32::MAX;

/// What `get` is asked for.
const PARAMETER: u32 = 0;
const SIDE_FILE: u32 = 1;
const PROPERTY: u32 = 2;

/// Where a module's output goes.
pub(crate) enum Sink<'a, 'c> {
    Pairs(&'a mut Collector<'c>),
    Lines(&'a mut dyn LineSink),
    /// Nowhere, like its counters and its log.
    Discard,
}

pub(super) struct TaskHost<'a, 's, 'c> {
    attempt: &'a Attempt,
    bounds: &'a Bounds,
    input: &'a mut dyn Input,
    sink: Sink<'s, 'c>,
    parameters: BTreeMap<String, String>,
    /// Whether the module has taken the input's current batch.
    is_consumed: bool,
    /// Output since it did.
    output_bytes: usize,
    /// The highest position at any tick.
    position: u64,
    memory: Reservation,
    /// Why the run was aborted.
    pub(super) error: Option<TaskError>,
}

impl<'a, 's, 'c> TaskHost<'a, 's, 'c> {
    pub(super) fn new(
        attempt: &'a Attempt,
        bounds: &'a Bounds,
        input: &'a mut dyn Input,
        sink: Sink<'s, 'c>,
    ) -> Self {
        let (output_bytes, position, memory, error) = Default::default();
        Self {
            attempt,
            bounds,
            input,
            sink,
            parameters: attempt.spec.parameters(),
            is_consumed: true,
            output_bytes,
            position,
            memory,
            error,
        }
    }

    fn or_abort<T>(
        &mut self,
        act: impl FnOnce(&mut Self) -> Result<T, TaskError>,
    ) -> Result<T, Abort> {
        act(self).map_err(|error| {
            self.error = Some(error);
            Abort
        })
    }

    fn note_output(&mut self, bytes: &[u8]) -> Result<(), TaskError> {
        self.output_bytes += bytes.len();
        self.bounds.check_output(self.output_bytes)
    }

    fn parameter(&self, name: &str) -> Option<String> {
        // As `-D` has stored it.
        let variable = name.replace(|it: char| !it.is_ascii_alphanumeric(), "_");
        self.parameters.get(name).or_else(|| self.parameters.get(&variable)).cloned()
    }

    fn property(&self, name: &str) -> Option<String> {
        match name {
            "file" => self.input.file().map(str::to_owned),
            "reducers" => Some(self.attempt.reduces.to_string()),
            "memory" => Some(self.bounds.memory_bytes.to_string()),
            _ => None,
        }
    }
}

impl Host for TaskHost<'_, '_, '_> {
    fn read(&mut self, buffer: &mut [u8]) -> Result<usize, Abort> {
        if std::mem::take(&mut self.is_consumed) {
            self.or_abort(|host| host.input.advance())?;
        }
        let batch = self.input.batch();
        if let Some(room) = buffer.get_mut(..batch.len()).filter(|_| !batch.is_empty()) {
            room.copy_from_slice(batch);
            (self.is_consumed, self.output_bytes) = (true, 0);
            self.attempt.stop.note_activity();
        }
        Ok(batch.len())
    }

    fn emit(&mut self, pairs: &[u8]) -> Result<(), Abort> {
        self.or_abort(|host| {
            host.note_output(pairs)?;
            match &mut host.sink {
                Sink::Pairs(collector) => collect(pairs, host.attempt, collector),
                Sink::Lines(_) => {
                    Err(TaskError::user("called `emit` in a task that has to `write`"))
                }
                Sink::Discard => Ok(()),
            }
        })
    }

    fn write(&mut self, lines: &[u8]) -> Result<(), Abort> {
        self.or_abort(|host| {
            host.note_output(lines)?;
            match &mut host.sink {
                Sink::Lines(sink) => pass_on(lines, host.attempt.limits.record_bytes, *sink),
                Sink::Pairs(_) => {
                    Err(TaskError::user("called `write` in a task that has to `emit`"))
                }
                Sink::Discard => Ok(()),
            }
        })
    }

    fn get(&mut self, kind: u32, name: &str, buffer: &mut [u8]) -> Result<Option<u64>, Abort> {
        let text = match kind {
            PARAMETER => self.parameter(name),
            PROPERTY => self.property(name),
            _ => None,
        };
        let found = match kind {
            SIDE_FILE => SideFile::find(self.attempt, name),
            _ => text.as_ref().map(|text| SideFile::Inline(text.as_bytes())),
        };
        let Some(found) = found else { return Ok(None) };
        if let Some(room) = buffer.get_mut(..found.size() as usize) {
            self.or_abort(|_| found.read(room))?;
        }
        Ok(Some(found.size()))
    }

    fn count(&mut self, name: &str, amount: u64) -> Result<(), Abort> {
        if matches!(self.sink, Sink::Discard) || self.attempt.count_for_user(COUNTERS, name, amount)
        {
            return Ok(());
        }
        self.error = Some(TaskError::user(format!(
            "cannot count {}: a task has up to {USER_COUNTERS_MAX} counters with names of up to \
             {COUNTER_NAME_BYTES_MAX} bytes; emit such counts as pairs",
            quoted(name.as_bytes())
        )));
        Err(Abort)
    }

    fn log(&mut self, line: &[u8]) {
        if !matches!(self.sink, Sink::Discard) {
            let mut log = self.attempt.lock_log();
            log.append(line);
            log.append(b"\n");
        }
    }

    fn grow(&mut self, bytes: u64) -> Result<(), Abort> {
        self.or_abort(|host| host.memory.grow_to(bytes, host.bounds))
    }

    fn tick(&mut self, position: u64) -> Result<(), Abort> {
        // A batch of slow records may take longer than the task's timeout.
        if position > self.position {
            self.position = position;
            self.attempt.stop.note_activity();
        }
        self.or_abort(|host| host.attempt.stop.check().and(host.bounds.check_time()))
    }
}

fn collect(mut pairs: &[u8], attempt: &Attempt, out: &mut Collector<'_>) -> Result<(), TaskError> {
    let (partitions, bytes_max) = (attempt.reduces, attempt.limits.record_bytes);
    while !pairs.is_empty() {
        match take_pair(&mut pairs) {
            Some((_, key, value)) if key.len().max(value.len()) > bytes_max => {
                let most = bytes_max >> 20;
                return Err(TaskError::user(format!("emitted a key or value of over {most} MiB")));
            }
            Some((BY_HASH, key, value)) => out.emit(key, value)?,
            Some((partition, key, value)) if partition < partitions => {
                out.emit_to(partition, key, value)?
            }
            Some((partition, key, _)) => {
                return Err(TaskError::user(format!(
                    "chose partition {partition} for the key {}, and the last is {}",
                    quoted(key),
                    partitions - 1
                )));
            }
            None => return Err(TaskError::user("emitted a batch that ends within a pair")),
        }
    }
    Ok(())
}

fn take_pair<'a>(pairs: &mut &'a [u8]) -> Option<(u32, &'a [u8], &'a [u8])> {
    let mut number = || Some(u32::from_le_bytes(pairs.split_off(..4)?.try_into().ok()?));
    let (partition, key, value) = (number()?, number()? as usize, number()? as usize);
    Some((partition, pairs.split_off(..key)?, pairs.split_off(..value)?))
}

/// Passes lines on in pieces, since a sink copies what it is given.
fn pass_on(mut lines: &[u8], bytes_max: usize, sink: &mut dyn LineSink) -> Result<(), TaskError> {
    while !lines.is_empty() {
        let from = lines.len().min(BATCH_BYTES) - 1;
        let Some(feed) = memchr::memchr(b'\n', &lines[from..]) else {
            return Err(TaskError::user("wrote a line without its line feed"));
        };
        if feed > bytes_max {
            return Err(TaskError::user(format!("wrote a line of over {} MiB", bytes_max >> 20)));
        }
        let (piece, rest) = lines.split_at(from + feed + 1);
        sink.lines(piece)?;
        lines = rest;
    }
    Ok(())
}
