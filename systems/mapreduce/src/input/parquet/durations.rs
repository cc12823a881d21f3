//! Finds the durations among a file's columns.

use std::panic::{AssertUnwindSafe, catch_unwind};

use arrow_schema::{DataType, TimeUnit};
use parquet::arrow::parquet_to_arrow_schema;
use parquet::file::metadata::FileMetaData;

/// The places of those columns, each with the digits that its unit has behind the second. Their values can be read
/// without Arrow's schema, so one that is damaged names none.
pub(super) fn of(file: &FileMetaData) -> Vec<(usize, u8)> {
    let read = || parquet_to_arrow_schema(file.schema_descr(), file.key_value_metadata());
    let Ok(Ok(schema)) = catch_unwind(AssertUnwindSafe(read)) else { return Vec::new() };
    let mut durations = Vec::new();
    for (place, field) in schema.fields().iter().enumerate() {
        let DataType::Duration(unit) = field.data_type() else { continue };
        let digits = match unit {
            TimeUnit::Second => 0,
            TimeUnit::Millisecond => 3,
            TimeUnit::Microsecond => 6,
            TimeUnit::Nanosecond => 9,
        };
        durations.push((place, digits));
    }
    durations
}
