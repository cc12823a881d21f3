//! Finds the durations among a file's columns.

use std::panic::{AssertUnwindSafe, catch_unwind};

use arrow_schema::{DataType, TimeUnit};
use parquet::arrow::parquet_to_arrow_schema;
use parquet::file::metadata::FileMetaData;

/// For each leaf that is one, the digits that its unit has behind the second. Their values can be read without Arrow's
/// schema, so one that is damaged names none.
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
