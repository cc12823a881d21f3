//! What the readers of all input formats have in common.

use std::ops::Range;

use super::lines::LineBlocks;
use super::text::Reading;
use crate::api::{FileRange, JobDefinition};
use crate::attempt::{TaskError, TaskFiles};

/// Bytes of records that are gathered into a block.
pub(super) const BLOCK_BYTES: usize = 64 << 10;

/// What some bytes begin with.
pub(super) enum Frame {
    /// A record of so many stored bytes, which was appended to the output.
    Record(usize),
    /// So many bytes of no record; at least 1.
    Gap(usize),
    /// More bytes are needed to tell.
    Incomplete,
}

/// A range of a job's input, which can be read any number of times.
#[derive(Clone, Copy)]
pub(crate) struct RecordSource<'a> {
    pub(crate) files: &'a dyn TaskFiles,
    pub(crate) spec: &'a JobDefinition,
    pub(crate) range: &'a FileRange,
    pub(crate) record_bytes_max: usize,
}

impl<'a> RecordSource<'a> {
    pub(crate) fn reading(self) -> Reading {
        Reading::of(self.spec, self.record_bytes_max)
    }

    /// The lines that start within some bytes of a file of text, with their ends as they are.
    pub(super) fn unframed(self, span: Range<u64>) -> Result<LineBlocks<'a>, TaskError> {
        LineBlocks::open(self.files, self.range, span, &self.reading().unframed())
    }
}
