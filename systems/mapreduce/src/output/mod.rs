//! What a task's output lines are stored as: text or Parquet, in one file or in folders by key.

mod encode;
mod folders;
mod parquet;
mod part;
mod rows;
mod text;
mod value;

use self::folders::Folders;
pub(crate) use self::folders::{MANIFEST_BYTES_MAX, renames};
use self::parquet::ParquetFile;
pub(crate) use self::part::Part;
use self::rows::Rows;
use self::text::TextFile;
use crate::attempt::{Attempt, TaskError, TaskFiles};

/// Stores output.
pub(crate) trait Writer {
    /// Takes some bytes, which may end within a line.
    fn write(&mut self, bytes: Vec<u8>) -> Result<(), TaskError>;

    /// Makes all durable, and answers the bytes that are stored.
    fn finish(self: Box<Self>) -> Result<u64, TaskError>;
}

/// Starts the output of an attempt, under its temporary name.
fn create<'a>(
    attempt: &'a Attempt,
    files: &'a dyn TaskFiles,
    name: &str,
) -> Result<Box<dyn Writer + 'a>, TaskError> {
    let file = || files.create(&files.temporary(name));
    Ok(match attempt.spec.output_table().map_err(TaskError::user)? {
        None => Box::new(TextFile::new(&attempt.spec, file()?)?),
        Some(table) if table.folders.is_empty() => {
            Box::new(Rows::new(attempt, ParquetFile::new(&attempt.spec, table.columns, file()?)?))
        }
        Some(table) => Box::new(Rows::new(attempt, Folders::new(attempt, files, name, table)?)),
    })
}
