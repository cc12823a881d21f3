//! The typed rows of a range, in each format of tables.

use super::parquet;
use super::plan::TablePlan;
use super::records::RecordReader;
use super::source::RecordSource;
use crate::attempt::TaskError;
use crate::rows::{Batch, RowBuffer};

/// Reads the rows that a range owns.
pub(crate) struct RowReader<'a> {
    plan: &'a TablePlan,
    format: Format<'a>,
}

enum Format<'a> {
    Text(Box<RecordReader<'a>>, RowBuffer),
    Parquet(Box<parquet::Rows<'a>>),
}

impl<'a> RowReader<'a> {
    pub(crate) fn open(source: RecordSource<'a>, plan: &'a TablePlan) -> Result<Self, TaskError> {
        let format = if source.spec.reads_parquet() {
            Format::Parquet(Box::new(parquet::Rows::open(source, Some(plan))?))
        } else {
            Format::Text(Box::new(source.open(true, Some(plan))?), RowBuffer::new(&plan.columns))
        };
        Ok(Self { plan, format })
    }

    /// The next rows; at least one. `None` is the end of the range.
    pub(crate) fn next_batch(&mut self) -> Result<Option<Batch>, TaskError> {
        match &mut self.format {
            Format::Text(reader, buffer) => {
                while reader.push_rows(self.plan, buffer)? && !buffer.is_full() {}
                Ok((buffer.rows() > 0).then(|| buffer.take()))
            }
            Format::Parquet(rows) => rows.next_batch(self.plan),
        }
    }

    /// Stored bytes that are done with.
    pub(crate) fn consumed(&self) -> u64 {
        match &self.format {
            Format::Text(reader, _) => reader.lines.consumed(),
            Format::Parquet(rows) => rows.consumed(),
        }
    }

    /// What finds the rows, if they are text.
    pub(crate) fn records(&mut self) -> Option<&mut RecordReader<'a>> {
        match &mut self.format {
            Format::Text(reader, _) => Some(reader),
            Format::Parquet(_) => None,
        }
    }
}
