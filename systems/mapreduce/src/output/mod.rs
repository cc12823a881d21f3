//! What a task's lines or typed rows are stored as: text or a table, in one file or in folders by key.

mod encode;
mod folders;
mod parquet;
mod part;
mod rows;
mod table;
mod text;
mod writer;

pub(crate) use self::folders::{
    FOLDERS_MAX, MANIFEST_BYTES_MAX, NAME_BYTES_MAX, renames, store_numeric_columns,
};
use self::folders::{FolderLines, FolderRows};
pub(crate) use self::part::Part;
use self::rows::{ParsedLines, Rows};
use self::table::table_file;
use self::text::TextFile;
use self::writer::{TableWriter, Writer};
use crate::api::{Column, Parts};
use crate::attempt::{Attempt, TaskError, TaskFiles, temporary_name};
use crate::rows::Batch;

/// Starts the output of an attempt, under its temporary name.
fn create<'a>(
    attempt: &'a Attempt,
    files: &'a dyn TaskFiles,
    name: &str,
) -> Result<Box<dyn Writer + 'a>, TaskError> {
    let file = || files.create(&files.temporary(name));
    let keeps_lines =
        attempt.spec.settings.output_format.is_none() || attempt.spec.writes_python_documents();
    let table = attempt.spec.output_table().map_err(TaskError::user)?;
    if let Some(table) = &table {
        store_numeric_columns(attempt, files, numbers_among(&table.columns))?;
    }
    Ok(match table {
        None => Box::new(TextFile::new(&attempt.spec, file()?)?),
        Some(table) if keeps_lines => {
            Box::new(Rows::new(attempt, FolderLines::new(attempt, files, name, table)?))
        }
        Some(table) => {
            let lines = ParsedLines::new(attempt, table, |columns| {
                table_writer(attempt, files, name, columns)
            })?;
            Box::new(Rows::new(attempt, lines))
        }
    })
}

fn numbers_among(columns: &[Column]) -> impl Iterator<Item = &String> + Clone {
    columns.iter().filter(|column| column.kind.is_number()).map(|column| &column.name)
}

fn table_writer<'a>(
    attempt: &'a Attempt,
    files: &'a dyn TaskFiles,
    name: &str,
    columns: &[Column],
) -> Result<Box<dyn TableWriter + 'a>, TaskError> {
    if attempt.spec.settings.output_folders.is_some() {
        return Ok(Box::new(FolderRows::new(attempt, files, name, columns)?));
    }
    table_file(&attempt.spec, columns, files.create(&files.temporary(name))?)
}

/// Starts the output of an attempt that writes typed rows.
pub(crate) fn create_table<'a>(
    attempt: &'a Attempt,
    files: &'a dyn TaskFiles,
    columns: &[Column],
) -> Result<TablePart<'a>, TaskError> {
    let name = temporary_name(attempt.task, attempt.attempt);
    store_numeric_columns(attempt, files, numbers_among(columns))?;
    Ok(TablePart { attempt, writer: table_writer(attempt, files, &name, columns)? })
}

/// What a [`Part`] is for lines.
pub(crate) struct TablePart<'a> {
    attempt: &'a Attempt,
    writer: Box<dyn TableWriter + 'a>,
}

impl TablePart<'_> {
    pub(crate) fn write(&mut self, batch: &Batch) -> Result<(), TaskError> {
        self.attempt.stop.proceed()?;
        if self.attempt.spec.settings.parts == Some(Parts::None) {
            return Ok(());
        }
        self.writer.write(batch)
    }

    /// Completes the output; its bytes.
    pub(crate) fn finish(self) -> Result<u64, TaskError> {
        self.writer.finish()
    }
}
