//! One output file of typed rows, and those of its formats that are text.

use super::parquet::ParquetFile;
use super::text::TextFile;
use super::writer::{TableWriter, Writer};
use crate::api::{Column, ColumnType, JobDefinition, RowFormat};
use crate::attempt::{OutputFile, TaskError};
use crate::rows::json::append_json;
use crate::rows::{
    Batch, RowBuffer, Value, append_field, append_json_value, append_text, quote_if_needed,
};

/// Starts a file in the job's format.
pub(super) fn table_file<'a>(
    spec: &JobDefinition,
    columns: &[Column],
    file: Box<dyn OutputFile + 'a>,
) -> Result<Box<dyn TableWriter + 'a>, TaskError> {
    // An empty input has no columns, and Parquet needs one.
    let placeholder = [Column::new("empty", ColumnType::Null)];
    let Some(format) = spec.row_format() else {
        let columns = if columns.is_empty() { &placeholder } else { columns };
        return Ok(Box::new(ParquetFile::new(spec, columns, file)?));
    };
    let mut header = Vec::new();
    let mut printed = Vec::new();
    for (place, column) in columns.iter().enumerate() {
        let mut prefix = Vec::new();
        let mut kind = column.kind;
        match format {
            RowFormat::Delimited { delimiter, has_header } => {
                prefix.extend((place > 0).then_some(delimiter));
                if has_header {
                    let start = header.len();
                    header.extend_from_slice(column.name.as_bytes());
                    quote_if_needed(start, &mut header, delimiter);
                    header.push(if place + 1 < columns.len() { delimiter } else { b'\n' });
                }
            }
            RowFormat::Objects => {
                prefix.push(if place > 0 { b',' } else { b'{' });
                append_json(&column.name, &mut prefix);
                prefix.push(b':');
                // As in the objects that a mapper reads of Parquet.
                if kind == ColumnType::Json
                    && column.nested.is_none()
                    && spec.settings.output_format.is_none()
                {
                    kind = ColumnType::String;
                }
            }
            RowFormat::Fields | RowFormat::Lines => prefix.extend((place > 0).then_some(b'\t')),
        }
        printed.push((prefix, kind));
    }
    let mut file = Box::new(TextFile::new(spec, file)?);
    if !spec.drops_empty_parts() {
        file.write(std::mem::take(&mut header))?;
    }
    Ok(Box::new(TextTable { file, format, columns: columns.to_vec(), printed, header }))
}

struct TextTable<'a> {
    file: Box<TextFile<'a>>,
    format: RowFormat,
    columns: Vec<Column>,
    /// For each column, what stands before its value and the type that this is printed as.
    printed: Vec<(Vec<u8>, ColumnType)>,
    /// Empty once it is written.
    header: Vec<u8>,
}

impl TextTable<'_> {
    fn append_row(&self, rows: &RowBuffer, row: usize, out: &mut Vec<u8>) -> Result<(), String> {
        for ((prefix, kind), values) in self.printed.iter().zip(&rows.columns) {
            out.extend_from_slice(prefix);
            let value = values.get(row);
            match self.format {
                RowFormat::Objects => append_json_value(*kind, value, out)?,
                RowFormat::Fields => append_field(*kind, value, out)?,
                RowFormat::Lines => append_text(*kind, value, out)?,
                RowFormat::Delimited { delimiter, .. } => {
                    let start = out.len();
                    append_text(*kind, value, out)?;
                    if matches!(value, Value::Bytes(_)) {
                        quote_if_needed(start, out, delimiter);
                    }
                }
            }
        }
        out.extend((self.format == RowFormat::Objects).then_some(b'}'));
        out.push(b'\n');
        Ok(())
    }
}

impl TableWriter for TextTable<'_> {
    fn write(&mut self, batch: &Batch) -> Result<(), TaskError> {
        if batch.rows() == 0 {
            return Ok(());
        }
        let mut text = std::mem::take(&mut self.header);
        let rows = batch.to_rows(&self.columns).map_err(TaskError::input)?;
        text.reserve(rows.bytes());
        for row in 0..rows.rows() {
            self.append_row(&rows, row, &mut text).map_err(TaskError::input)?;
        }
        self.file.write(text)
    }

    fn finish(self: Box<Self>) -> Result<u64, TaskError> {
        self.file.finish()
    }
}
