//! An output file in Parquet, written a row group at a time.

use std::sync::Arc;

use parquet::basic::{Compression, LogicalType, TimeUnit, Type as Physical};
use parquet::column::writer::ColumnWriter;
use parquet::data_type::{ByteArray, FixedLenByteArray};
use parquet::errors::{ParquetError, Result};
use parquet::file::properties::WriterProperties;
use parquet::file::writer::SerializedFileWriter;
use parquet::schema::types::Type;

use super::rows::{self, RowWriter, Unescape};
use super::value::{self, INT64_DIGITS_MAX, Value};
use crate::api::{Codec, Column, ColumnType, JobDefinition};
use crate::attempt::{OutputFile, TaskError};

/// Memory for the values of a row group.
const GROUP_BYTES: usize = 32 << 20;

/// What a string takes beside its bytes: its handle and its allocation.
const STRING_OVERHEAD_BYTES: usize = 64;

pub(super) struct ParquetFile<'a> {
    file: Box<dyn OutputFile + 'a>,
    /// Its vector is emptied into the file after each row group.
    encoder: SerializedFileWriter<Vec<u8>>,
    columns: Vec<(Column<'a>, Values)>,
    unescape: Unescape,
    group_bytes: usize,
    /// A part that is to be dropped is recognised by having no byte.
    is_dropped: bool,
}

impl<'a> ParquetFile<'a> {
    pub(super) fn new(
        spec: &JobDefinition,
        columns: Vec<Column<'a>>,
        file: Box<dyn OutputFile + 'a>,
    ) -> Result<Self, TaskError> {
        Ok(Self {
            file,
            encoder: encoder(&columns, spec.codec()).map_err(not_encoded)?,
            columns: columns.into_iter().map(|it| (it, Values::default())).collect(),
            unescape: rows::unescape(spec),
            group_bytes: 0,
            is_dropped: spec.drops_empty_parts(),
        })
    }

    fn encode_group(&mut self) -> Result<()> {
        if std::mem::take(&mut self.group_bytes) == 0 {
            return Ok(());
        }
        let mut group = self.encoder.next_row_group()?;
        for (_, values) in &mut self.columns {
            let mut column = group.next_column()?.expect("the schema has each column");
            std::mem::take(values).encode(column.untyped())?;
            column.close()?;
        }
        group.close().map(drop)
    }

    fn store(&mut self) -> Result<(), TaskError> {
        self.encoder.flush().expect("a vector takes everything");
        self.file.write(std::mem::take(self.encoder.inner_mut()).into())
    }
}

impl RowWriter for ParquetFile<'_> {
    fn write(&mut self, line: &[u8]) -> Result<(), TaskError> {
        self.is_dropped = false;
        let fields = rows::fields(line, self.columns.len(), false)?;
        for ((column, values), field) in self.columns.iter_mut().zip(fields) {
            self.group_bytes +=
                values.push(value::parse(column, (self.unescape)(column.kind, field).as_deref())?);
        }
        if self.group_bytes < GROUP_BYTES {
            return Ok(());
        }
        self.encode_group().map_err(not_encoded)?;
        self.store()
    }

    fn finish(mut self) -> Result<u64, TaskError> {
        if self.is_dropped {
            return self.file.finish().map(|()| 0);
        }
        self.encode_group().and_then(|()| self.encoder.finish()).map_err(not_encoded)?;
        self.store()?;
        self.file.finish()?;
        Ok(self.encoder.bytes_written() as u64)
    }
}

fn not_encoded(error: ParquetError) -> TaskError {
    TaskError::user(format!("the output cannot be written as Parquet: {error}"))
}

fn encoder(columns: &[Column<'_>], codec: Option<Codec>) -> Result<SerializedFileWriter<Vec<u8>>> {
    let fields = columns.iter().map(|it| field(it).map(Arc::new)).collect::<Result<_>>()?;
    let schema = Type::group_type_builder("schema").with_fields(fields).build()?;
    let properties = WriterProperties::builder().set_compression(match codec {
        Some(Codec::Gzip) => Compression::GZIP(Default::default()),
        Some(Codec::Zstandard) => Compression::ZSTD(Default::default()),
        Some(Codec::Lz4) => Compression::LZ4_RAW,
        _ => Compression::SNAPPY,
    });
    SerializedFileWriter::new(Vec::new(), schema.into(), properties.build().into())
}

fn field(column: &Column<'_>) -> Result<Type> {
    let of = |physical, logical| {
        Type::primitive_type_builder(column.name, physical).with_logical_type(logical)
    };
    let builder = match column.kind {
        ColumnType::String => of(Physical::BYTE_ARRAY, Some(LogicalType::String)),
        ColumnType::Json => of(Physical::BYTE_ARRAY, Some(LogicalType::Json)),
        ColumnType::Binary => of(Physical::BYTE_ARRAY, None),
        ColumnType::Boolean => of(Physical::BOOLEAN, None),
        ColumnType::Int32 => of(Physical::INT32, None),
        ColumnType::Int64 => of(Physical::INT64, None),
        ColumnType::Float => of(Physical::FLOAT, None),
        ColumnType::Double => of(Physical::DOUBLE, None),
        ColumnType::Date => of(Physical::INT32, Some(LogicalType::Date)),
        ColumnType::Timestamp => {
            of(Physical::INT64, Some(LogicalType::timestamp(true, TimeUnit::MICROS)))
        }
        ColumnType::Decimal { precision, scale } => {
            let logical = Some(LogicalType::decimal(scale.into(), precision.into()));
            let builder = match precision {
                ..=INT64_DIGITS_MAX => of(Physical::INT64, logical),
                _ => of(Physical::FIXED_LEN_BYTE_ARRAY, logical).with_length(16),
            };
            builder.with_precision(precision.into()).with_scale(scale.into())
        }
    };
    builder.build()
}

/// One column of a row group, whose values are in the vector of its type.
#[derive(Default)]
struct Values {
    definitions: Vec<i16>,
    booleans: Vec<bool>,
    int32s: Vec<i32>,
    int64s: Vec<i64>,
    int128s: Vec<FixedLenByteArray>,
    floats: Vec<f32>,
    doubles: Vec<f64>,
    strings: Vec<ByteArray>,
}

impl Values {
    /// Answers about how many bytes of memory the value takes.
    fn push(&mut self, value: Option<Value>) -> usize {
        self.definitions.push(value.is_some().into());
        let bytes = match &value {
            Some(Value::Bytes(it)) => it.len() + STRING_OVERHEAD_BYTES,
            Some(Value::Int128(it)) => size_of_val(it) + STRING_OVERHEAD_BYTES,
            _ => size_of::<i64>(),
        };
        match value {
            None => {}
            Some(Value::Boolean(it)) => self.booleans.push(it),
            Some(Value::Int32(it)) => self.int32s.push(it),
            Some(Value::Int64(it)) => self.int64s.push(it),
            Some(Value::Int128(it)) => self.int128s.push(it.to_be_bytes().to_vec().into()),
            Some(Value::Float(it)) => self.floats.push(it),
            Some(Value::Double(it)) => self.doubles.push(it),
            Some(Value::Bytes(it)) => self.strings.push(it.into()),
        }
        bytes + size_of::<i16>()
    }

    fn encode(self, writer: &mut ColumnWriter<'_>) -> Result<usize> {
        use ColumnWriter::*;
        let levels = Some(&self.definitions[..]);
        match writer {
            BoolColumnWriter(it) => it.write_batch(&self.booleans, levels, None),
            Int32ColumnWriter(it) => it.write_batch(&self.int32s, levels, None),
            Int64ColumnWriter(it) => it.write_batch(&self.int64s, levels, None),
            FixedLenByteArrayColumnWriter(it) => it.write_batch(&self.int128s, levels, None),
            FloatColumnWriter(it) => it.write_batch(&self.floats, levels, None),
            DoubleColumnWriter(it) => it.write_batch(&self.doubles, levels, None),
            ByteArrayColumnWriter(it) => it.write_batch(&self.strings, levels, None),
            Int96ColumnWriter(_) => unreachable!("no column has this type"),
        }
    }
}
