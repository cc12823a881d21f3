//! Stores the Parquet files that a task's pyarrow has encoded, under the names that any attempt's files have.

use bytes::Bytes;

use super::frames::malformed;
use crate::api::Parts;
use crate::attempt::{Attempt, OutputFile, TaskError, TaskFiles, quoted, temporary_name};
use crate::hive;
use crate::input::check_written;
use crate::output::{FOLDERS_MAX, NAME_BYTES_MAX};

/// The output of one attempt.
pub(crate) struct ParquetFiles<'a> {
    attempt: &'a Attempt,
    files: &'a dyn TaskFiles,
    /// The attempt's only file, or its manifest if the output is partitioned.
    path: String,
    open: Option<Box<dyn OutputFile + 'a>>,
    /// For each file that was begun.
    folders: Vec<String>,
    bytes: u64,
}

impl<'a> ParquetFiles<'a> {
    pub(crate) fn new(attempt: &'a Attempt, files: &'a dyn TaskFiles) -> Self {
        let path = files.temporary(&temporary_name(attempt.task, attempt.attempt));
        Self { attempt, files, path, open: None, folders: Vec::new(), bytes: 0 }
    }

    /// Begins the file of the partition that has these values.
    pub(super) fn begin(&mut self, values: &[String]) -> Result<(), TaskError> {
        let columns = self.attempt.spec.partition_columns();
        if values.len() != columns.len() || self.folders.len() == FOLDERS_MAX {
            return Err(malformed());
        }
        if self.attempt.spec.settings.parts == Some(Parts::None) {
            return Ok(());
        }
        let mut folder = String::new();
        for (column, value) in columns.iter().zip(values) {
            hive::append_folder(column, value, &mut folder);
            folder.push('/');
        }
        if folder.split('/').any(|name| name.len() > NAME_BYTES_MAX) {
            return Err(TaskError::input(format!(
                "the name of the output folder {} is too long; give --partition-by columns with short values",
                quoted(folder.as_bytes())
            )));
        }
        self.close()?;
        self.open = Some(self.files.create(&self.path_of(self.folders.len()))?);
        self.folders.push(folder);
        Ok(())
    }

    pub(super) fn write(&mut self, bytes: &[u8]) -> Result<(), TaskError> {
        let Some(file) = &mut self.open else { return Ok(()) };
        self.bytes += bytes.len() as u64;
        file.write(Bytes::copy_from_slice(bytes))
    }

    fn close(&mut self) -> Result<(), TaskError> {
        let Some(file) = self.open.take() else { return Ok(()) };
        file.finish()?;
        // All its files have the schema of the first.
        if self.folders.len() == 1 && self.attempt.spec.settings.load.is_some() {
            check_written(&self.attempt.spec, &self.path_of(0), self.files)?;
        }
        Ok(())
    }

    fn path_of(&self, number: usize) -> String {
        if self.attempt.spec.settings.output_folders.is_none() {
            return self.path.clone();
        }
        format!("{}-{number}", self.path)
    }

    /// Answers the bytes that are stored. A task without rows leaves an empty file, which the job's end removes.
    pub(crate) fn finish(mut self) -> Result<u64, TaskError> {
        self.close()?;
        if self.folders.is_empty() || self.attempt.spec.settings.output_folders.is_some() {
            let mut manifest = self.files.create(&self.path)?;
            manifest.write(self.folders.join("\n").into())?;
            manifest.finish()?;
        }
        Ok(self.bytes)
    }
}
