//! An output file in Parquet, written a row group at a time.

mod schema;

use std::sync::Arc;

use arrow_array::Array;
use arrow_schema::{Field, Schema};
use bytes::Bytes;
use parquet::arrow::add_encoded_arrow_schema_to_metadata;
use parquet::arrow::arrow_writer::{ArrowColumnWriter, ArrowRowGroupWriterFactory, compute_leaves};
use parquet::basic::Compression;
use parquet::column::writer::ColumnCloseResult;
use parquet::errors::Result;
use parquet::file::properties::WriterProperties;
use parquet::file::statistics::Statistics;
use parquet::file::writer::SerializedFileWriter;

use super::writer::TableWriter;
use crate::api::{Codec, Column, ColumnType, JobDefinition};
use crate::attempt::{OutputFile, TaskError, quoted};
use crate::rows::{BATCH_ROWS, Batch, Parts, byte_strings, structured, structured_type};

/// A row group ends with so many bytes of pages and dictionaries, or with so many rows.
const GROUP_BYTES: usize = 32 << 20;
const GROUP_ROWS: usize = 512 << 10;

/// Each row group fills a dictionary in vain for a column whose values seldom repeat.
const DICTIONARY_BYTES_MAX: usize = 128 << 10;

/// A wider table gets none: an empty one takes more memory than a column's share of a row group.
const DICTIONARIES_MAX: usize = 1000;

pub(super) struct ParquetFile<'a> {
    file: Box<dyn OutputFile + 'a>,
    /// Its vector is emptied into the file after each row group.
    encoder: SerializedFileWriter<Vec<u8>>,
    columns: Vec<Column>,
    groups: ArrowRowGroupWriterFactory,
    /// One for each leaf column, while a row group has rows.
    leaves: Vec<ArrowColumnWriter>,
    group_rows: usize,
    /// A part that is to be dropped is recognised by having no byte.
    is_dropped: bool,
}

impl<'a> ParquetFile<'a> {
    pub(super) fn new(
        spec: &JobDefinition,
        columns: &[Column],
        file: Box<dyn OutputFile + 'a>,
    ) -> Result<Self, TaskError> {
        let mut properties = properties(spec, columns.len());
        let schema = Arc::new(schema::of(columns).map_err(not_encoded)?);
        if let Some(arrow) = schema::with_durations(columns, &schema).map_err(not_encoded)? {
            add_encoded_arrow_schema_to_metadata(&arrow, &mut properties);
        }
        let encoder = SerializedFileWriter::new(Vec::new(), schema, properties.into());
        let encoder = encoder.map_err(not_encoded)?;
        let field = |column: &Column| Field::new(&column.name, structured_type(column), true);
        let fields = Schema::new(Vec::from_iter(columns.iter().map(field)));
        let groups = ArrowRowGroupWriterFactory::try_new(&encoder, Arc::new(fields));
        Ok(Self {
            file,
            groups: groups.map_err(not_encoded)?,
            encoder,
            columns: columns.to_vec(),
            leaves: Vec::new(),
            group_rows: 0,
            is_dropped: spec.drops_empty_parts(),
        })
    }

    fn encode_pages(&mut self, batch: &Batch) -> Result<(), TaskError> {
        if self.group_rows == 0 {
            let number = self.encoder.flushed_row_groups().len();
            self.leaves = self.groups.create_column_writers(number).map_err(not_encoded)?;
        }
        let mut writers = self.leaves.iter_mut();
        for (column, array) in self.columns.iter().zip(&batch.columns) {
            let array = structured(column, array).map_err(not_encoded)?;
            check_utf8(&column.name, column, &array)?;
            let field = Field::new(&column.name, array.data_type().clone(), true);
            let leaves = compute_leaves(&field, &array).map_err(not_encoded)?;
            for (leaf, writer) in leaves.iter().zip(&mut writers) {
                writer.write(leaf).map_err(not_encoded)?;
            }
        }
        self.group_rows += batch.rows();
        Ok(())
    }

    fn encode_group(&mut self) -> Result<()> {
        if std::mem::take(&mut self.group_rows) == 0 {
            return Ok(());
        }
        let mut group = self.encoder.next_row_group()?;
        for leaf in self.leaves.drain(..) {
            let mut chunk = leaf.close()?;
            drop_bounds_beside_nan(chunk.close_mut())?;
            chunk.append_to_row_group(&mut group)?;
        }
        group.close().map(drop)
    }

    fn store(&mut self) -> Result<(), TaskError> {
        self.encoder.flush().expect("a vector takes everything");
        let bytes = Bytes::from(std::mem::take(self.encoder.inner_mut()));
        self.file.write(bytes.clone())?;
        // If the file has kept none of them, the next row group needs no fresh pages.
        if let Ok(mut room) = bytes.try_into_mut() {
            room.clear();
            *self.encoder.inner_mut() = room.into();
        }
        Ok(())
    }
}

impl TableWriter for ParquetFile<'_> {
    fn write(&mut self, batch: &Batch) -> Result<(), TaskError> {
        if batch.rows() == 0 {
            return Ok(());
        }
        self.is_dropped = false;
        self.encode_pages(batch)?;
        let bytes: usize =
            self.leaves.iter().map(ArrowColumnWriter::get_estimated_total_bytes).sum();
        if bytes < GROUP_BYTES && self.group_rows < GROUP_ROWS {
            return Ok(());
        }
        self.encode_group().map_err(not_encoded)?;
        self.store()
    }

    fn finish(mut self: Box<Self>) -> Result<u64, TaskError> {
        if self.is_dropped {
            return self.file.finish().map(|()| 0);
        }
        self.encode_group().and_then(|()| self.encoder.finish()).map_err(not_encoded)?;
        self.store()?;
        self.file.finish()?;
        Ok(self.encoder.bytes_written() as u64)
    }
}

fn properties(spec: &JobDefinition, columns: usize) -> WriterProperties {
    let codec = match spec.codec() {
        Some(Codec::Gzip) => Compression::GZIP(Default::default()),
        Some(Codec::Zstandard) => Compression::ZSTD(Default::default()),
        Some(Codec::Lz4) => Compression::LZ4_RAW,
        _ => Compression::SNAPPY,
    };
    WriterProperties::builder()
        .set_compression(codec)
        .set_dictionary_enabled(columns <= DICTIONARIES_MAX)
        .set_dictionary_page_size_limit(DICTIONARY_BYTES_MAX)
        .set_write_batch_size(BATCH_ROWS)
        .set_data_page_row_count_limit(BATCH_ROWS)
        .build()
}

/// The crate's bounds leave NaN out. Readers for which it is the greatest number would then skip its rows.
fn drop_bounds_beside_nan(chunk: &mut ColumnCloseResult) -> Result<()> {
    let has_nan =
        |statistics: &&Statistics| statistics.nan_count_opt().is_some_and(|nans| nans > 0);
    let Some(statistics) = chunk.metadata.statistics().filter(has_nan) else { return Ok(()) };
    let nulls = statistics.null_count_opt();
    let unbounded = match statistics {
        Statistics::Float(_) => Statistics::float(None, None, None, nulls, false),
        _ => Statistics::double(None, None, None, nulls, false),
    };
    chunk.metadata = chunk.metadata.clone().into_builder().set_statistics(unbounded).build()?;
    chunk.column_index = None;
    Ok(())
}

/// Readers refuse a file whose strings are no UTF-8. `part` is the column of this name, or lies within it.
fn check_utf8(name: &str, part: &Column, array: &dyn Array) -> Result<(), TaskError> {
    if let (Some(nested), Some(parts)) = (&part.nested, Parts::of(array)) {
        let mut pairs = nested.parts().iter().zip(&parts.arrays);
        return pairs.try_for_each(|(part, array)| check_utf8(name, part, array));
    }
    let is_text = matches!(part.kind, ColumnType::String | ColumnType::Json);
    let Some(strings) = byte_strings(array).filter(|_| is_text) else { return Ok(()) };
    let mut texts = (0..array.len()).filter_map(|row| strings.get(row));
    let Some(culprit) = texts.find(|text| !text.is_ascii() && str::from_utf8(text).is_err()) else {
        return Ok(());
    };
    Err(TaskError::input(format!(
        "{} in the output column {name:?} is not valid UTF-8; name the input's --encoding",
        quoted(culprit)
    )))
}

fn not_encoded(error: impl std::fmt::Display) -> TaskError {
    TaskError::user(format!("the output cannot be written as Parquet: {error}"))
}
