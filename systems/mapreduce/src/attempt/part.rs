//! An output file while it is written.

use super::Attempt;
use super::error::TaskError;
use super::files::TaskFiles;
use crate::api::{Codec, JobSpec, Setting, TaskName};
use crate::job::AttemptId;
use crate::output::{self, Writer};

/// Bytes gathered before they go to the file system.
const WRITE_BYTES: usize = 1 << 20;

/// What the names begin with of the files that hold the records which map tasks have skipped.
pub(crate) const SKIPPED_PREFIX: &str = "_skipped-";

/// Writes an output file in large pieces.
pub(crate) struct Part<'a> {
    writer: Box<dyn Writer + 'a>,
    buffer: Vec<u8>,
    attempt: &'a Attempt,
}

impl<'a> Part<'a> {
    /// Starts the file of an attempt.
    pub(crate) fn create(
        attempt: &'a Attempt,
        files: &'a dyn TaskFiles,
    ) -> Result<Self, TaskError> {
        let writer =
            output::create(attempt, files, &temporary_name(attempt.task, attempt.attempt))?;
        Ok(Self { writer, buffer: Vec::with_capacity(WRITE_BYTES), attempt })
    }

    /// The buffer to append to; [`Self::flush_if_full`] is to be called every few kilobytes.
    pub(crate) fn buffer(&mut self) -> &mut Vec<u8> {
        &mut self.buffer
    }

    /// Sends the buffer on when it is full.
    pub(crate) fn flush_if_full(&mut self) -> Result<(), TaskError> {
        if self.buffer.len() >= WRITE_BYTES { self.flush() } else { Ok(()) }
    }

    /// Completes the file; its bytes.
    pub(crate) fn finish(mut self) -> Result<u64, TaskError> {
        self.flush()?;
        self.writer.finish()
    }

    fn flush(&mut self) -> Result<(), TaskError> {
        self.attempt.stop.proceed()?;
        if self.buffer.is_empty() || self.attempt.spec.setting(Setting::Parts) == Some("none") {
            self.buffer.clear();
            return Ok(());
        }
        self.writer.write(std::mem::replace(&mut self.buffer, Vec::with_capacity(WRITE_BYTES)))
    }
}

/// The name that an attempt's output has until it is committed.
pub(crate) fn temporary_name(task: TaskName, attempt: AttemptId) -> String {
    format!("part-{task}.{attempt}")
}

/// The name of a task's output file.
pub(crate) fn final_name(spec: &JobSpec, task: TaskName) -> String {
    let suffix =
        if spec.writes_parquet() { ".parquet" } else { spec.codec().map_or("", Codec::suffix) };
    if spec.is_on(Setting::ShortPartNames) {
        format!("part-{:05}{suffix}", task.index)
    } else {
        format!("part-{task}{suffix}")
    }
}
