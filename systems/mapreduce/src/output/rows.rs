//! Output lines as the rows of a table.

use std::borrow::Cow;

use memchr::memchr_iter;

use super::writer::{TableWriter, Writer};
use crate::api::{Column, ColumnType, JobDefinition, OutputTable};
use crate::attempt::{Attempt, TaskError, quoted};
use crate::hive;
use crate::rows::{RowBuffer, Value, Values, misfit};

/// A [`Writer`] of whole lines, without their ends.
pub(super) trait RowWriter {
    fn write(&mut self, line: &[u8]) -> Result<(), TaskError>;

    fn finish(self) -> Result<u64, TaskError>;
}

/// Finds the lines for a [`RowWriter`].
pub(super) struct Rows<W> {
    writer: W,
    line: Vec<u8>,
    line_bytes_max: usize,
}

impl<W> Rows<W> {
    pub(super) fn new(attempt: &Attempt, writer: W) -> Self {
        Self { writer, line: Vec::new(), line_bytes_max: attempt.limits.record_bytes }
    }
}

impl<W: RowWriter> Writer for Rows<W> {
    fn write(&mut self, bytes: Vec<u8>) -> Result<(), TaskError> {
        let mut start = 0;
        for end in memchr_iter(b'\n', &bytes) {
            self.line.extend_from_slice(&bytes[start..end]);
            // Python's `csv` ends lines with both.
            self.writer.write(self.line.strip_suffix(b"\r").unwrap_or(&self.line))?;
            self.line.clear();
            start = end + 1;
        }
        self.line.extend_from_slice(&bytes[start..]);
        if self.line.len() > self.line_bytes_max {
            return Err(TaskError::too_long("a row of the output", self.line_bytes_max));
        }
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<u64, TaskError> {
        assert!(self.line.is_empty(), "every program ends its last line");
        self.writer.finish()
    }
}

/// Makes typed rows of lines.
pub(super) struct ParsedLines<'a> {
    attempt: &'a Attempt,
    /// Fields that had escapes.
    unescaped: u64,
    table: OutputTable,
    unescape: Unescape,
    buffer: RowBuffer,
    writer: Box<dyn TableWriter + 'a>,
}

impl<'a> ParsedLines<'a> {
    pub(super) fn new(
        attempt: &'a Attempt,
        table: OutputTable,
        create: impl FnOnce(&[Column]) -> Result<Box<dyn TableWriter + 'a>, TaskError>,
    ) -> Result<Self, TaskError> {
        let mut columns = table.columns.clone();
        // A folder is named as the line has it, so that `month=03` keeps its zero.
        for &at in &table.folders {
            columns[at].kind = ColumnType::String;
        }
        Ok(Self {
            table,
            attempt,
            unescaped: 0,
            unescape: unescape(&attempt.spec),
            buffer: RowBuffer::new(&columns),
            writer: create(&columns)?,
        })
    }
}

impl RowWriter for ParsedLines<'_> {
    fn write(&mut self, line: &[u8]) -> Result<(), TaskError> {
        let fields = fields(line, self.table.columns.len(), false)?;
        for ((column, values), field) in
            self.table.columns.iter().zip(&mut self.buffer.columns).zip(fields)
        {
            let text = (self.unescape)(column.kind, field);
            self.unescaped += u64::from(text.as_ref().is_some_and(|text| text.len() < field.len()));
            if values.kind() != column.kind {
                push_text(column, text.as_deref(), &mut Values::new(column.kind))?;
            }
            push_text(column, text.as_deref(), values)?;
        }
        if self.buffer.is_full() {
            self.writer.write(&self.buffer.take())?;
        }
        Ok(())
    }

    fn finish(mut self) -> Result<u64, TaskError> {
        let spec = &self.attempt.spec;
        if spec.has_commands() && !spec.pipes_fields() {
            self.attempt.lock_warnings().unescaped_fields += self.unescaped;
        }
        self.writer.write(&self.buffer.take())?;
        self.writer.finish()
    }
}

/// Appends the value of a field, or null.
pub(super) fn push_text(
    column: &Column,
    text: Option<&[u8]>,
    values: &mut Values,
) -> Result<(), TaskError> {
    let Some(text) = text else {
        values.push(Value::Null);
        return Ok(());
    };
    values.push_text(text).ok_or_else(|| {
        TaskError::input(format!(
            "{}; change it, or its type in --output-columns",
            misfit(column, text)
        ))
    })
}

/// The `count` fields of a line. If the table `is_open`, the rest of the line may follow as one more.
pub(super) fn fields(line: &[u8], count: usize, is_open: bool) -> Result<Vec<&[u8]>, TaskError> {
    let mut fields = Vec::with_capacity(count + 1);
    fields.extend(line.splitn(count + 1, |byte| *byte == b'\t'));
    // The shuffle puts a tab behind a line that is all key.
    if fields.get(count).is_some_and(|rest| rest.is_empty()) {
        fields.pop();
    }
    if fields.len() == count || (is_open && fields.len() > count) {
        return Ok(fields);
    }
    let (found, line) = (memchr_iter(b'\t', line).count() + 1, quoted(line));
    Err(TaskError::input(format!(
        "the output has {count} columns, and the line {line} has {found}; put a tab between values"
    )))
}

/// Finds the value of a field; `None` is null.
pub(super) type Unescape = fn(ColumnType, &[u8]) -> Option<Cow<'_, [u8]>>;

/// Text that a built-in job has found has no escapes. JSON has only its own, unless it may come from the fields of a table.
pub(super) fn unescape(spec: &JobDefinition) -> Unescape {
    if spec.is_python() || (spec.pipes_fields() && (spec.has_user_code() || spec.is_sort())) {
        |_, field| hive::field_value(field)
    } else if spec.has_user_code() {
        |kind, field| match kind {
            ColumnType::Json if field != hive::NULL => Some(field.into()),
            _ => hive::field_value(field),
        }
    } else {
        |_, field| Some(field.into())
    }
}
