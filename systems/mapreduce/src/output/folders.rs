//! Output in folders by key. Rows are sorted by folder as map output is, so one file is open at a time.
//!
//! The attempt's own file is a manifest with a line for each folder. The rows for line N are in the file of the
//! same name with `-N` behind it, which the commit renames into its folder.

use std::path::PathBuf;

use onefold_files::limits::KEY_BYTES_MAX;

use super::rows::{self, RowWriter, Unescape};
use super::table::table_file;
use super::text::TextFile;
use super::writer::{TableWriter, Writer};
use crate::api::{Column, OutputTable, position_of};
use crate::attempt::{Attempt, OutputFile, TaskError, TaskFiles, final_name, quoted};
use crate::hive;
use crate::rows::{Batch, RowBuffer, RowDecoder, RowEncoder, Values, append_text, steps_of};
use crate::shuffle::{Collector, CollectorLimits, Merge, Source, SourceBytes};

/// Most folders that one task writes to.
pub(crate) const FOLDERS_MAX: usize = 10_000;

pub(crate) const MANIFEST_BYTES_MAX: u64 = (FOLDERS_MAX * KEY_BYTES_MAX) as u64;

/// Most bytes of a folder's name, as on local file systems.
pub(crate) const NAME_BYTES_MAX: usize = 255;

/// Bytes gathered before they go to a file.
const WRITE_BYTES: usize = 1 << 20;

/// For each file in the manifest named `temporary`: its present name, and its path within the output.
pub(crate) fn renames(manifest: &[u8], temporary: &str, name: &str) -> Vec<(String, String)> {
    let rename = |(line, folder)| (format!("{temporary}-{line}"), format!("{folder}{name}"));
    String::from_utf8_lossy(manifest).lines().take(FOLDERS_MAX).enumerate().map(rename).collect()
}

/// Stores which partition columns of a load are numeric, for its commit. `numbers` names all numeric columns.
pub(crate) fn store_numeric_columns<'a>(
    attempt: &Attempt,
    files: &dyn TaskFiles,
    numbers: impl Iterator<Item = &'a String> + Clone,
) -> Result<(), TaskError> {
    let mut names = attempt.spec.partition_columns();
    names.retain(|name| position_of(numbers.clone(), name).is_some());
    if attempt.spec.settings.load.is_none() || names.is_empty() {
        return Ok(());
    }
    let numeric = hive::NumericColumns(names.into_iter().map(str::to_owned).collect());
    let json = serde_json::to_vec(&numeric).expect("plain data serializes");
    files.create_once(&files.temporary(hive::NumericColumns::FILE), json.into())
}

/// Sorts rows of any form by their folders.
struct Folders<'a> {
    attempt: &'a Attempt,
    files: &'a dyn TaskFiles,
    manifest: String,
    scratch: PathBuf,
    sorter: Collector<'static>,
    /// The folders of the next row; ends in `/`.
    path: String,
    /// What a key has room for beside the output's path and the file's name.
    path_bytes_max: usize,
}

impl<'a> Folders<'a> {
    fn new(attempt: &'a Attempt, files: &'a dyn TaskFiles, name: &str) -> Result<Self, TaskError> {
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
            attempt,
            files,
            manifest: files.temporary(name),
            path: String::new(),
            scratch,
            sorter,
            path_bytes_max: KEY_BYTES_MAX.saturating_sub(taken_bytes),
        })
    }

    /// Adds a folder to those of the next row.
    fn descend(&mut self, column: &str, value: &[u8]) -> Result<(), TaskError> {
        let no_utf8 = |_| {
            TaskError::input(format!(
                "{} in the output column {column:?} is not valid UTF-8; name the input's --encoding",
                quoted(value)
            ))
        };
        let start = self.path.len();
        hive::append_folder(column, str::from_utf8(value).map_err(no_utf8)?, &mut self.path);
        if self.path.len() - start > NAME_BYTES_MAX || self.path.len() >= self.path_bytes_max {
            return Err(TaskError::input(format!(
                "the name of the output folder {} is too long; give --partition-by columns with short values",
                quoted(self.path.as_bytes())
            )));
        }
        self.path.push('/');
        Ok(())
    }

    fn emit(&mut self, row: &[u8]) -> Result<(), TaskError> {
        self.sorter.emit_to(0, self.path.as_bytes(), row)?;
        self.path.clear();
        Ok(())
    }

    /// Lets `write` make the file of each folder, of the rows whose key is that folder.
    fn finish(
        self,
        write: impl Fn(Box<dyn OutputFile + 'a>, &[u8], &mut Merge) -> Result<u64, TaskError>,
    ) -> Result<u64, TaskError> {
        let (run, _) = self.sorter.finish(&self.scratch.join("sorted"))?;
        let segment = run.segment(0)?;
        let bytes = SourceBytes::File {
            file: run.file().clone(),
            offset: segment.offset,
            length: segment.length,
        };
        let sources =
            Vec::from_iter((segment.length > 0).then_some(Source { bytes, origin: None }));
        let mut rows = Merge::open(sources, 0, self.attempt.stop.clone())?;
        let (mut folders, mut bytes) = (Vec::new(), 0);
        while let Some(folder) = rows.peek().map(|(folder, _)| folder.to_vec()) {
            if folders.len() == FOLDERS_MAX {
                return Err(TaskError::input(format!(
                    "a task writes to more than {FOLDERS_MAX} folders; give --partition-by columns with fewer \
                     values, or make them the key and give more --reducers"
                )));
            }
            let file = self.files.create(&format!("{}-{}", self.manifest, folders.len()))?;
            bytes += write(file, &folder, &mut rows)?;
            self.attempt.stop.proceed()?;
            folders.push(folder);
        }
        let mut manifest = self.files.create(&self.manifest)?;
        manifest.write(folders.join(&b'\n').into())?;
        manifest.finish().map(|()| bytes)
    }
}

/// Lines, which are written as they are but for the fields that name their folders.
pub(super) struct FolderLines<'a> {
    folders: Folders<'a>,
    table: OutputTable,
    unescape: Unescape,
}

impl<'a> FolderLines<'a> {
    pub(super) fn new(
        attempt: &'a Attempt,
        files: &'a dyn TaskFiles,
        name: &str,
        table: OutputTable,
    ) -> Result<Self, TaskError> {
        Ok(Self {
            folders: Folders::new(attempt, files, name)?,
            table,
            unescape: rows::unescape(&attempt.spec),
        })
    }
}

impl RowWriter for FolderLines<'_> {
    fn write(&mut self, line: &[u8]) -> Result<(), TaskError> {
        let table = &self.table;
        let fields = rows::fields(line, table.columns.len(), table.is_open)?;
        for &at in &table.folders {
            let column = &table.columns[at];
            let text = (self.unescape)(column.kind, fields[at]);
            rows::push_text(column, text.as_deref(), &mut Values::new(column.kind))?;
            self.folders.descend(&column.name, &text.unwrap_or_default())?;
        }
        let others =
            (0..fields.len()).filter(|at| !table.folders.contains(at)).map(|at| fields[at]);
        self.folders.emit(&Vec::from_iter(others).join(&b'\t'))
    }

    fn finish(self) -> Result<u64, TaskError> {
        let attempt = self.folders.attempt;
        self.folders.finish(|file, folder, rows| {
            let mut file = Box::new(TextFile::new(&attempt.spec, file)?);
            let mut lines = Vec::new();
            while let Some((_, row)) = rows.peek().filter(|(next, _)| *next == folder) {
                if lines.len() >= WRITE_BYTES {
                    attempt.stop.proceed()?;
                    file.write(std::mem::take(&mut lines))?;
                }
                lines.extend_from_slice(row);
                lines.push(b'\n');
                rows.advance()?;
            }
            file.write(lines)?;
            file.finish()
        })
    }
}

/// Typed rows.
pub(super) struct FolderRows<'a> {
    folders: Folders<'a>,
    columns: Vec<Column>,
    /// The columns that name folders, the outermost first.
    keys: Vec<(&'a str, usize)>,
    /// The others, and where they are in a row.
    stored: Vec<Column>,
    places: Vec<usize>,
    encoder: RowEncoder,
}

impl<'a> FolderRows<'a> {
    pub(super) fn new(
        attempt: &'a Attempt,
        files: &'a dyn TaskFiles,
        name: &str,
        columns: &[Column],
    ) -> Result<Self, TaskError> {
        // A column can be missing only where the input is empty.
        let find =
            |name| Some((name, position_of(columns.iter().map(|column| &column.name), name)?));
        let keys = Vec::from_iter(attempt.spec.partition_columns().into_iter().filter_map(find));
        let places = Vec::from_iter(
            (0..columns.len()).filter(|place| keys.iter().all(|(_, at)| at != place)),
        );
        let stored = places.iter().map(|place| columns[*place].clone()).collect();
        let folders = Folders::new(attempt, files, name)?;
        let columns = columns.to_vec();
        Ok(Self { folders, columns, keys, stored, places, encoder: RowEncoder::default() })
    }
}

impl TableWriter for FolderRows<'_> {
    fn write(&mut self, batch: &Batch) -> Result<(), TaskError> {
        let mut bytes = Vec::new();
        let buffer = batch.to_rows(&self.columns).map_err(TaskError::input)?;
        for rows in steps_of(&buffer) {
            self.encoder.encode(self.places.iter().map(|at| &buffer.columns[*at]), rows.clone());
            for row in rows {
                for &(name, at) in &self.keys {
                    let values = &buffer.columns[at];
                    append_text(values.kind(), values.get(row), &mut bytes)
                        .map_err(TaskError::input)?;
                    self.folders.descend(name, &bytes)?;
                    bytes.clear();
                }
                self.folders.emit(self.encoder.row(row))?;
            }
        }
        Ok(())
    }

    fn finish(self: Box<Self>) -> Result<u64, TaskError> {
        let Self { folders, stored, .. } = *self;
        let attempt = folders.attempt;
        folders.finish(|file, folder, rows| {
            let mut file = table_file(&attempt.spec, &stored, file)?;
            let mut buffer = RowBuffer::new(&stored);
            let mut decoder = RowDecoder::default();
            while let Some((_, row)) = rows.peek().filter(|(next, _)| *next == folder) {
                if decoder.push(row) {
                    decoder.decode(&mut buffer).expect("this task has encoded them");
                }
                if buffer.is_full() {
                    attempt.stop.proceed()?;
                    file.write(&buffer.take())?;
                }
                rows.advance()?;
            }
            decoder.decode(&mut buffer).expect("this task has encoded them");
            file.write(&buffer.take())?;
            file.finish()
        })
    }
}
