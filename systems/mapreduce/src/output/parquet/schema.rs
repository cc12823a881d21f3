//! Parquet's types for those of columns.

use std::sync::Arc;

use arrow_schema::{DataType, Field, FieldRef, Fields, Schema};
use parquet::arrow::parquet_to_arrow_schema;
use parquet::basic::{ConvertedType, LogicalType, Repetition, TimeUnit, Type as Physical};
use parquet::errors::Result;
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};

use crate::api::{Column, ColumnType, Nested};

pub(super) fn of(columns: &[Column]) -> Result<Type> {
    Type::group_type_builder("schema").with_fields(members(columns)?).build()
}

/// Arrow's schema for a file, if it needs one to tell that some columns are durations.
pub(super) fn with_durations(columns: &[Column], stored: &TypePtr) -> Result<Option<Schema>> {
    if !columns.iter().any(Column::has_durations) {
        return Ok(None);
    }
    let plain = parquet_to_arrow_schema(&SchemaDescriptor::new(Arc::clone(stored)), None)?;
    Ok(Some(Schema::new(marked_members(columns, plain.fields()))))
}

fn marked_members(columns: &[Column], plain: &Fields) -> Fields {
    columns.iter().zip(plain).map(|(column, field)| marked(column, field)).collect()
}

/// The field of a column, with its durations marked.
fn marked(column: &Column, plain: &Field) -> FieldRef {
    let parts = column.nested.as_ref().map_or(&[][..], Nested::parts);
    let kind = match (column.duration_digits, plain.data_type()) {
        (Some(0), _) => DataType::Duration(arrow_schema::TimeUnit::Second),
        (Some(3), _) => DataType::Duration(arrow_schema::TimeUnit::Millisecond),
        (Some(6), _) => DataType::Duration(arrow_schema::TimeUnit::Microsecond),
        (Some(_), _) => DataType::Duration(arrow_schema::TimeUnit::Nanosecond),
        (None, DataType::Struct(members)) => DataType::Struct(marked_members(parts, members)),
        (None, DataType::List(item)) => DataType::List(marked(&parts[0], item)),
        (None, DataType::Map(entries, is_sorted)) => {
            DataType::Map(marked(column, entries), *is_sorted)
        }
        (None, other) => other.clone(),
    };
    Arc::new(plain.clone().with_data_type(kind))
}

fn members(columns: &[Column]) -> Result<Vec<TypePtr>> {
    columns.iter().map(|column| field(column, Repetition::OPTIONAL)).collect()
}

fn field(column: &Column, repetition: Repetition) -> Result<TypePtr> {
    let repeated = |name, fields| {
        let group = Type::group_type_builder(name).with_repetition(Repetition::REPEATED);
        group.with_fields(fields).build().map(|group| vec![Arc::new(group)])
    };
    let (logical, fields) = match &column.nested {
        None => return leaf(column, repetition).map(Arc::new),
        Some(Nested::Struct(columns)) => (None, members(columns)?),
        Some(Nested::List(item)) => {
            (Some(LogicalType::List), repeated("list", vec![field(item, Repetition::OPTIONAL)?])?)
        }
        Some(Nested::Map(pair)) => {
            let key = field(&pair[0], Repetition::REQUIRED)?;
            let value = field(&pair[1], Repetition::OPTIONAL)?;
            (Some(LogicalType::Map), repeated("key_value", vec![key, value])?)
        }
    };
    let group = Type::group_type_builder(&column.name).with_repetition(repetition);
    group.with_logical_type(logical).with_fields(fields).build().map(Arc::new)
}

fn leaf(column: &Column, repetition: Repetition) -> Result<Type> {
    let plain = |physical| Type::primitive_type_builder(&column.name, physical);
    let of = |physical, logical| plain(physical).with_logical_type(Some(logical));
    let unit = |digits| match digits {
        3 => TimeUnit::MILLIS,
        6 => TimeUnit::MICROS,
        _ => TimeUnit::NANOS,
    };
    let builder = match column.kind {
        ColumnType::Null => of(Physical::INT32, LogicalType::Unknown),
        ColumnType::String => of(Physical::BYTE_ARRAY, LogicalType::String),
        ColumnType::Json | ColumnType::Member => of(Physical::BYTE_ARRAY, LogicalType::Json),
        ColumnType::Binary => plain(Physical::BYTE_ARRAY),
        ColumnType::Boolean => plain(Physical::BOOLEAN),
        ColumnType::Integer { bits: 32, is_signed: true } => plain(Physical::INT32),
        ColumnType::Integer { bits: 64, is_signed: true } => plain(Physical::INT64),
        ColumnType::Integer { bits, is_signed } => {
            let physical = if bits == 64 { Physical::INT64 } else { Physical::INT32 };
            of(physical, LogicalType::integer(bits as i8, is_signed))
        }
        ColumnType::Float => plain(Physical::FLOAT),
        ColumnType::Double => plain(Physical::DOUBLE),
        ColumnType::Date => of(Physical::INT32, LogicalType::Date),
        ColumnType::Time { digits } => {
            let physical = if digits == 3 { Physical::INT32 } else { Physical::INT64 };
            of(physical, LogicalType::time(false, unit(digits)))
        }
        ColumnType::Timestamp { digits, is_utc } => {
            of(Physical::INT64, LogicalType::timestamp(is_utc, unit(digits)))
        }
        ColumnType::Uuid => of(Physical::FIXED_LEN_BYTE_ARRAY, LogicalType::Uuid).with_length(16),
        ColumnType::Interval => plain(Physical::FIXED_LEN_BYTE_ARRAY)
            .with_converted_type(ConvertedType::INTERVAL)
            .with_length(12),
        ColumnType::Decimal { precision, scale } => {
            let logical = LogicalType::decimal(scale.into(), precision.into());
            let builder = if column.kind.is_word() {
                of(Physical::INT64, logical)
            } else {
                of(Physical::FIXED_LEN_BYTE_ARRAY, logical).with_length(16)
            };
            builder.with_precision(precision.into()).with_scale(scale.into())
        }
    };
    builder.with_repetition(repetition).build()
}
