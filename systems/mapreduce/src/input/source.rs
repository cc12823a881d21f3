//! What the readers of all input formats have in common.

use std::ops::Range;

use super::lines::LineBlocks;
use super::text::Reading;
use crate::api::{FileRange, JobDefinition};
use crate::attempt::{TaskError, TaskFiles};
use crate::hive::FolderColumn;

/// Bytes of records that are gathered into a block.
pub(super) const BLOCK_BYTES: usize = 64 << 10;

/// What some bytes begin with.
pub(super) enum Frame {
    /// A record of so many stored bytes, which was appended to the output.
    Record(usize),
    /// So many bytes of no record; at least 1.
    Gap(usize),
    /// So many bytes of a malformed row, and what is wrong with it. The next row begins behind them.
    Bad(usize, String),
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

    /// The columns that whole rows get from the file's path. Rows of CSV that are written as they are read get none.
    pub(super) fn folder_columns(self) -> Vec<FolderColumn> {
        let settings = &self.spec.settings;
        let is_as_read = self.spec.sorts_rows()
            && settings.output_format.is_none()
            && settings.output_folders.is_none();
        if is_as_read { Vec::new() } else { FolderColumn::of(self.range.shown_name()) }
    }

    /// The lines that start within some bytes of a file of text, with their ends as they are.
    pub(super) fn unframed(self, span: Range<u64>) -> Result<LineBlocks<'a>, TaskError> {
        LineBlocks::open(self.files, self.range, span, &self.reading().unframed())
    }
}
