//! Where a job takes whole rows, all its files need the same columns. Those of the first are stored for the tasks.

use super::plan::UNION_ADVICE;
use super::source::RecordSource;
use crate::api::are_similar;
use crate::attempt::TaskError;

/// The file with the name and the columns of that input file, among those of the job's attempts.
const EXPECTED: &str = "_columns";
const EXPECTED_BYTES_MAX: u64 = 16 << 20;

/// Stores the columns of one file as those that all must have.
pub(super) fn store_columns(source: RecordSource<'_>, names: &[String]) -> Result<(), TaskError> {
    let expected = (source.range.shown_name(), names);
    let expected = postcard::to_allocvec(&expected).expect("plain data serializes");
    let mut file = source.files.create(&source.files.temporary(EXPECTED))?;
    file.write(expected.into())?;
    file.finish()
}

/// Fails unless a file's columns are the stored ones, or it names none.
pub(crate) fn check_columns(source: RecordSource<'_>, names: &[String]) -> Result<(), TaskError> {
    if names.is_empty() || source.spec.settings.union_by_name {
        return Ok(());
    }
    let (file, path) = (source.range.shown_name(), source.files.temporary(EXPECTED));
    let lost = || TaskError::input(format!("{path} was removed or changed while the job ran"));
    let stored =
        source.files.open_path(&path)?.ok_or_else(lost)?.read_all(0..EXPECTED_BYTES_MAX)?;
    let (first, expected): (&str, Vec<String>) =
        postcard::from_bytes(&stored).map_err(|_| lost())?;
    // A mapper reads the names of Parquet, but only the places of CSV.
    let are_alike = names.len() == expected.len()
        && names.iter().zip(&expected).all(|(one, other)| are_similar(one, other));
    if names == expected || (are_alike && !source.spec.reads_parquet()) {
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
    Err(TaskError::input(format!("{difference}; choose some with --columns; {UNION_ADVICE}")))
}
