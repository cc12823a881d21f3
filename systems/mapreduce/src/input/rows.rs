//! The typed rows of a range, in each format of tables.

use super::parquet;
use super::plan::TablePlan;
use super::records::RecordReader;
use super::source::RecordSource;
use crate::attempt::TaskError;
use crate::rows::Batch;

/// Reads the rows that a range owns.
pub(crate) struct RowReader<'a> {
    plan: &'a TablePlan,
    format: Format<'a>,
}

enum Format<'a> {
    Text(Box<RecordReader<'a>>),
    Parquet(Box<parquet::Rows<'a>>),
}

impl<'a> RowReader<'a> {
    pub(crate) fn open(source: RecordSource<'a>, plan: &'a TablePlan) -> Result<Self, TaskError> {
        let format = if source.spec.reads_parquet() {
            Format::Parquet(Box::new(parquet::Rows::open(source, Some(plan))?))
        } else {
            Format::Text(Box::new(source.open(true, Some(plan))?))
        };
        Ok(Self { plan, format })
    }

    /// Adds rows until the batch is full, and answers how many. 0 is the end of the range.
    pub(crate) fn fill(&mut self, batch: &mut Batch) -> Result<usize, TaskError> {
        assert!(!batch.is_full(), "a full batch has to be passed on first");
        let before = batch.rows();
        let mut has_more = true;
        while has_more && !batch.is_full() {
            has_more = match &mut self.format {
                Format::Text(reader) => reader.push_rows(self.plan, batch)?,
                Format::Parquet(rows) => rows.push_rows(self.plan, batch)?,
            };
        }
        Ok(batch.rows() - before)
    }

    /// Stored bytes that are done with.
    pub(crate) fn consumed(&self) -> u64 {
        match &self.format {
            Format::Text(reader) => reader.lines.consumed(),
            Format::Parquet(rows) => rows.consumed(),
        }
    }

    /// What finds the rows, if they are text.
    pub(crate) fn records(&mut self) -> Option<&mut RecordReader<'a>> {
        match &mut self.format {
            Format::Text(reader) => Some(reader),
            Format::Parquet(_) => None,
        }
    }
}
