//! The schema that all tables of a job's result must have. The first task that has a table decides it.

use bytes::Bytes;

use crate::attempt::{Attempt, TaskError, TaskFiles};

/// The file among the job's temporary ones that has it.
const SCHEMA_NAME: &str = "python-schema";

/// `None` while no task has had a table.
pub(crate) fn decided_schema(
    attempt: &Attempt,
    files: &dyn TaskFiles,
) -> Result<Option<Vec<u8>>, TaskError> {
    let file = files.open_path(&files.temporary(SCHEMA_NAME))?;
    file.map(|file| file.read_all(0..attempt.limits.record_bytes as u64)).transpose()
}

pub(crate) fn check_schema(
    attempt: &Attempt,
    files: &dyn TaskFiles,
    schema: &[u8],
) -> Result<(), TaskError> {
    files.create_once(&files.temporary(SCHEMA_NAME), Bytes::copy_from_slice(schema))?;
    let removed = || TaskError::input("its output was removed while the job ran");
    let first = decided_schema(attempt, files)?.ok_or_else(removed)?;
    if as_stored(&first) == as_stored(schema) {
        return Ok(());
    }
    let folder = attempt.spec.checkpoint_folder();
    let advice =
        folder.map(|folder| format!(", and remove {folder} if that changes finished tasks"));
    Err(TaskError::input(format!(
        "it returned tables whose schemas differ: ({}) in another task and ({}) in this one; cast them to one, or give --union-by-name if the input files differ{}",
        String::from_utf8_lossy(&first),
        String::from_utf8_lossy(schema),
        advice.unwrap_or_default()
    )))
}

/// A schema without the differences between Arrow's types that Parquet does not have.
fn as_stored(schema: &[u8]) -> String {
    let mut schema = String::from_utf8_lossy(schema).into_owned();
    for kind in ["string", "binary", "list<"] {
        schema = schema.replace(&format!("large_{kind}"), kind);
    }
    schema.replace("list<element: ", "list<item: ")
}
