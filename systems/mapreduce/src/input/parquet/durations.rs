//! Finds the durations among a file's columns.

use std::panic::{AssertUnwindSafe, catch_unwind};

use arrow_schema::{DataType, TimeUnit};
use parquet::arrow::parquet_to_arrow_schema;
use parquet::file::metadata::FileMetaData;

/// The unit of each leaf that is a duration, as its digits behind the second. Values can be read without Arrow's
/// schema, so a damaged schema only means that no leaf is a duration.
pub(super) fn of_leaves(file: &FileMetaData) -> Vec<Option<u8>> {
    let read = || parquet_to_arrow_schema(file.schema_descr(), file.key_value_metadata());
    let Ok(Ok(schema)) = catch_unwind(AssertUnwindSafe(read)) else { return Vec::new() };
    let mut leaves = Vec::new();
    append_leaves(&DataType::Struct(schema.fields), &mut leaves);
    if leaves.len() == file.schema_descr().num_columns() { leaves } else { Vec::new() }
}

fn append_leaves(kind: &DataType, leaves: &mut Vec<Option<u8>>) {
    match kind {
        DataType::Struct(members) => {
            for member in members {
                append_leaves(member.data_type(), leaves);
            }
        }
        DataType::List(inner)
        | DataType::LargeList(inner)
        | DataType::FixedSizeList(inner, _)
        | DataType::Map(inner, _) => append_leaves(inner.data_type(), leaves),
        DataType::Duration(TimeUnit::Second) => leaves.push(Some(0)),
        DataType::Duration(TimeUnit::Millisecond) => leaves.push(Some(3)),
        DataType::Duration(TimeUnit::Microsecond) => leaves.push(Some(6)),
        DataType::Duration(TimeUnit::Nanosecond) => leaves.push(Some(9)),
        _ => leaves.push(None),
    }
}
