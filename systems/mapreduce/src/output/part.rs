//! An output file while it is written.

use super::{Writer, create};
use crate::api::Parts;
use crate::attempt::{Attempt, TaskError, TaskFiles, temporary_name};

/// Bytes gathered before they go to the file system.
const WRITE_BYTES: usize = 1 << 20;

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
        let writer = create(attempt, files, &temporary_name(attempt.task, attempt.attempt))?;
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
        if self.buffer.is_empty() || self.attempt.spec.settings.parts == Some(Parts::None) {
            self.buffer.clear();
            return Ok(());
        }
        self.writer.write(std::mem::replace(&mut self.buffer, Vec::with_capacity(WRITE_BYTES)))
    }
}
