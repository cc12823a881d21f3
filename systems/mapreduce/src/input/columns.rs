//! Where a job takes whole rows, all its files need the same columns. Those of the first are stored for the tasks.

use super::{MapInput, RecordSource, parquet, table};
use crate::api::JobDefinition;
use crate::attempt::{TaskError, TaskFiles};

/// The file with the name and the columns of that input file, among those of the job's attempts.
const EXPECTED: &str = "_columns";
const EXPECTED_BYTES_MAX: u64 = 16 << 20;

/// Checks a job's first table, and stores its columns.
pub(crate) fn expect_columns(
    spec: &JobDefinition,
    splits: &[MapInput],
    files: &dyn TaskFiles,
) -> Result<(), TaskError> {
    if !spec.reads_parquet() && !spec.reads_rows_by_position() {
        return Ok(());
    }
    let mut ranges = Vec::from_iter(splits.iter().flat_map(|split| &split.ranges));
    ranges.sort_by_key(|it| it.shown_name());
    for range in ranges {
        let source = RecordSource { files, spec, range, record_bytes_max: table::ROW_BYTES_MAX };
        let names =
            if spec.reads_parquet() { parquet::names(source)? } else { table::names(source)? };
        if spec.settings.columns.is_some() {
            break;
        }
        if !names.is_empty() {
            let mut file = files.create(&files.temporary(EXPECTED))?;
            let expected = postcard::to_allocvec(&(range.shown_name(), names));
            file.write(expected.expect("plain data serializes").into())?;
            return file.finish();
        }
    }
    Ok(())
}

/// Fails unless a file's columns are the stored ones, or it names none.
pub(crate) fn check_columns(source: RecordSource<'_>, names: &[String]) -> Result<(), TaskError> {
    if names.is_empty() {
        return Ok(());
    }
    let (file, path) = (source.range.shown_name(), source.files.temporary(EXPECTED));
    let lost = || TaskError::input(format!("{path} was removed or changed while the job ran"));
    let stored =
        source.files.open_path(&path)?.ok_or_else(lost)?.read_all(0..EXPECTED_BYTES_MAX)?;
    let (first, expected): (&str, Vec<String>) =
        postcard::from_bytes(&stored).map_err(|_| lost())?;
    if names == expected {
        return Ok(());
    }
    let surplus = |(with, these): (&str, &[String]), (without, those): (&str, &[String])| {
        let those = std::collections::BTreeSet::from_iter(those);
        let odd = these.iter().find(|it| !those.contains(it))?;
        Some(format!("{with} has the column {odd:?}, and {without} has not"))
    };
    let difference = surplus((file, names), (first, &expected))
        .or_else(|| surplus((first, &expected), (file, names)))
        .unwrap_or_else(|| format!("{file} has its columns in another order than {first}"));
    Err(TaskError::input(format!("{difference}; choose those that all files have with --columns")))
}
