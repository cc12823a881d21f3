//! The look at a job's first table before any task runs.

use super::columns::store_columns;
use super::source::RecordSource;
use super::split::MapInput;
use super::survey::{plan_table, store_usual_columns};
use super::{parquet, table};
use crate::api::JobDefinition;
use crate::attempt::{TaskError, TaskFiles};

/// Checks a job's first table, and stores its columns.
pub(crate) fn expect_columns(
    spec: &JobDefinition,
    splits: &[MapInput],
    files: &dyn TaskFiles,
) -> Result<(), TaskError> {
    if spec.reads_own_tables() {
        return store_usual_columns(spec, splits, files);
    }
    if spec.reads_with_pyarrow() {
        return Ok(());
    }
    if spec.reads_typed_rows() {
        return plan_table(spec, splits, files)?.store(files);
    }
    if spec.settings.union_by_name {
        // No task can tell a misspelt column from one that its files lack.
        return plan_table(spec, splits, files).map(drop);
    }
    if !spec.reads_parquet() && !spec.reads_rows_by_position() {
        return Ok(());
    }
    let mut ranges = Vec::from_iter(splits.iter().flat_map(|split| &split.ranges));
    ranges.sort_by_key(|range| range.shown_name());
    for range in ranges {
        let source = RecordSource { files, spec, range, record_bytes_max: table::ROW_BYTES_MAX };
        let names =
            if spec.reads_parquet() { parquet::names(source)? } else { table::names(source)? };
        if spec.settings.columns.is_some() {
            break;
        }
        if !names.is_empty() {
            return store_columns(source, &names);
        }
    }
    Ok(())
}
