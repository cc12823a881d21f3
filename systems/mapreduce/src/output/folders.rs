//! Output in folders by key. Rows are sorted by folder as map output is, so one file is open at a time.
//!
//! The attempt's own file is a manifest with a line for each folder. The rows for line N are in the file of the
//! same name with `-N` behind it, which the commit renames into its folder.

use std::path::PathBuf;

use onefold_files::limits::KEY_BYTES_MAX;

use super::parquet::ParquetFile;
use super::rows::{self, RowWriter, Rows, Unescape};
use super::text::TextFile;
use super::{Writer, value};
use crate::api::OutputTable;
use crate::attempt::{Attempt, TaskError, TaskFiles, final_name, quoted};
use crate::hive;
use crate::shuffle::{Collector, CollectorLimits, Merge, Source, SourceBytes};

/// Most folders that one task writes to.
const FOLDERS_MAX: usize = 10_000;

pub(crate) const MANIFEST_BYTES_MAX: u64 = (FOLDERS_MAX * KEY_BYTES_MAX) as u64;

/// Most bytes of a folder's name, as on local file systems.
const NAME_BYTES_MAX: usize = 255;

/// Bytes gathered before they go to a file.
const WRITE_BYTES: usize = 1 << 20;

/// For each file in the manifest named `temporary`: its present name, and its path within the output.
pub(crate) fn renames(manifest: &[u8], temporary: &str, name: &str) -> Vec<(String, String)> {
    let rename = |(line, folder)| (format!("{temporary}-{line}"), format!("{folder}{name}"));
    String::from_utf8_lossy(manifest).lines().take(FOLDERS_MAX).enumerate().map(rename).collect()
}

pub(super) struct Folders<'a> {
    target: Target<'a>,
    unescape: Unescape,
    scratch: PathBuf,
    sorter: Collector<'static>,
    /// What a key has room for beside the output's path and the file's name.
    path_bytes_max: usize,
}

/// Where the sorted rows go.
struct Target<'a> {
    attempt: &'a Attempt,
    files: &'a dyn TaskFiles,
    manifest: String,
    table: OutputTable<'a>,
}

impl<'a> Folders<'a> {
    pub(super) fn new(
        attempt: &'a Attempt,
        files: &'a dyn TaskFiles,
        name: &str,
        table: OutputTable<'a>,
    ) -> Result<Self, TaskError> {
        let scratch = attempt.scratch.join("folders");
        std::fs::create_dir_all(&scratch)
            .map_err(|source| TaskError::disk("create", &scratch, source))?;
        let sorter = Collector::new(
            1,
            None,
            &scratch,
            CollectorLimits::of(&attempt.limits),
            attempt.stop.clone(),
        );
        let taken_bytes = files.temporary(&final_name(&attempt.spec, attempt.task)).len();
        Ok(Self {
            target: Target { attempt, files, manifest: files.temporary(name), table },
            unescape: rows::unescape(&attempt.spec),
            scratch,
            sorter,
            path_bytes_max: KEY_BYTES_MAX.saturating_sub(taken_bytes),
        })
    }

    /// The folders of a row; ends in `/`.
    fn path(&self, fields: &[&[u8]]) -> Result<String, TaskError> {
        let (table, mut path) = (&self.target.table, String::new());
        for &at in &table.folders {
            let (column, text, start) = (
                &table.columns[at],
                (self.unescape)(table.columns[at].kind, fields[at]),
                path.len(),
            );
            value::parse(column, text.as_deref())?;
            hive::append_folder(
                column.name,
                &String::from_utf8_lossy(&text.unwrap_or_default()),
                &mut path,
            );
            if path.len() - start > NAME_BYTES_MAX || path.len() >= self.path_bytes_max {
                return Err(TaskError::input(format!(
                    "the name of the output folder {} is too long; give --partition-by columns with short values",
                    quoted(path.as_bytes())
                )));
            }
            path.push('/');
        }
        Ok(path)
    }
}

impl RowWriter for Folders<'_> {
    fn write(&mut self, line: &[u8]) -> Result<(), TaskError> {
        let table = &self.target.table;
        let fields = rows::fields(line, table.columns.len(), table.is_open)?;
        let path = self.path(&fields)?;
        let others =
            (0..fields.len()).filter(|at| !table.folders.contains(at)).map(|at| fields[at]);
        self.sorter.emit_to(0, path.as_bytes(), &Vec::from_iter(others).join(&b'\t'))
    }

    fn finish(self) -> Result<u64, TaskError> {
        let (run, _) = self.sorter.finish(&self.scratch.join("sorted"))?;
        let segment = run.segment(0)?;
        let bytes = SourceBytes::File {
            file: run.file().clone(),
            offset: segment.offset,
            length: segment.length,
        };
        let sources =
            Vec::from_iter((segment.length > 0).then_some(Source { bytes, origin: None }));
        self.target.write_all(Merge::open(sources, 0, self.target.attempt.stop.clone())?)
    }
}

impl<'a> Target<'a> {
    fn write_all(&self, mut rows: Merge) -> Result<u64, TaskError> {
        let (mut folders, mut bytes) = (Vec::new(), 0);
        while let Some(folder) = rows.peek().map(|(folder, _)| folder.to_vec()) {
            if folders.len() == FOLDERS_MAX {
                return Err(TaskError::input(format!(
                    "a task writes to more than {FOLDERS_MAX} folders; give --partition-by columns with fewer \
                     values, or make them the key and give more --reducers"
                )));
            }
            let (mut file, mut lines) = (self.create(folders.len())?, Vec::new());
            while let Some((_, row)) = rows.peek().filter(|(next, _)| *next == folder) {
                if lines.len() >= WRITE_BYTES {
                    self.attempt.stop.proceed()?;
                    file.write(std::mem::take(&mut lines))?;
                }
                lines.extend_from_slice(row);
                lines.push(b'\n');
                rows.advance()?;
            }
            file.write(lines)?;
            bytes += file.finish()?;
            self.attempt.stop.proceed()?;
            folders.push(folder);
        }
        let mut manifest = self.files.create(&self.manifest)?;
        manifest.write(folders.join(&b'\n').into())?;
        manifest.finish().map(|()| bytes)
    }

    fn create(&self, line: usize) -> Result<Box<dyn Writer + 'a>, TaskError> {
        let (spec, OutputTable { columns, folders, .. }) = (&self.attempt.spec, &self.table);
        let file = self.files.create(&format!("{}-{line}", self.manifest))?;
        if !spec.writes_parquet() {
            return Ok(Box::new(TextFile::new(spec, file)?));
        }
        let stored = (0..columns.len()).filter(|at| !folders.contains(at)).map(|at| columns[at]);
        Ok(Box::new(Rows::new(self.attempt, ParquetFile::new(spec, stored.collect(), file)?)))
    }
}
