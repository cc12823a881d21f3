//! What all ways to store output have in common.

use crate::attempt::TaskError;
use crate::rows::Batch;

/// Stores lines.
pub(crate) trait Writer {
    /// Takes some bytes, which may end within a line.
    fn write(&mut self, bytes: Vec<u8>) -> Result<(), TaskError>;

    /// Makes all durable, and answers the bytes that are stored.
    fn finish(self: Box<Self>) -> Result<u64, TaskError>;
}

/// Stores typed rows.
pub(crate) trait TableWriter {
    /// Takes some rows, which have the columns that it was made for.
    fn write(&mut self, batch: &Batch) -> Result<(), TaskError>;

    /// Makes all durable, and answers the bytes that are stored.
    fn finish(self: Box<Self>) -> Result<u64, TaskError>;
}
