//! Parquet files as lines: a JSON object for each row, or its chosen columns with tabs between them.
//!
//! A split owns the row groups whose middle lies in it. It fetches only the chosen columns, a page at a time.

mod bounds;
mod column;
mod delta;
mod field;
mod pages;
mod scalar;
mod thrift;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::RowGroupMetaData;

use self::field::{Assembler, Field};
use self::pages::ParquetFile;
pub(crate) use self::scalar::EPOCH;
use super::columns::check_columns;
use super::json::append_member;
use super::lines::LineBlocks;
use super::row::Chosen;
use super::source::{BLOCK_BYTES, RecordSource};
use super::text::Reading;
use crate::attempt::{Pieces, TaskError};
use crate::hive::FolderColumn;

/// The names of a file's columns, sorted; none if the job chooses some.
pub(super) fn names(source: RecordSource<'_>) -> Result<Vec<String>, TaskError> {
    Ok(Rows::open(source)?.layout.all_names())
}

/// The rows of a range.
pub(super) fn lines<'a>(
    source: RecordSource<'a>,
    reading: &Reading,
) -> Result<LineBlocks<'a>, TaskError> {
    let rows = Rows::open(source)?;
    check_columns(source, &rows.layout.all_names())?;
    let (file, name, consumed) = (rows.file.stored.clone(), rows.name, rows.consumed.clone());
    Ok(LineBlocks::of_decoded(file, name, Box::new(rows), consumed, reading))
}

/// What a line consists of.
enum Layout {
    Object(Vec<Field>, Vec<FolderColumn>),
    Chosen(Vec<Chosen<Field>>),
}

impl Layout {
    fn new(fields: Vec<Field>, path: &str, chosen: Option<&str>) -> Result<Self> {
        let Some(chosen) = chosen else {
            let mut folders = FolderColumn::of(path);
            folders.retain(|folder| fields.iter().all(|it| it.name != folder.name));
            return Ok(Self::Object(fields, folders));
        };
        let choose = |name: &str| {
            let numbered = || fields.get(name.parse::<usize>().ok()?.checked_sub(1)?);
            let stored = field::find(&fields, name).or_else(numbered).cloned();
            Chosen::find(stored, path, name).ok_or_else(|| {
                let names = Vec::from_iter(fields.iter().map(|it| it.name.as_str())).join(", ");
                fault(format!("it has no column {name:?}, only {names}"))
            })
        };
        chosen.split(',').map(choose).collect::<Result<_>>().map(Self::Chosen)
    }

    fn all_names(&self) -> Vec<String> {
        let Self::Object(fields, folders) = self else { return Vec::new() };
        let names = fields.iter().map(|it| &it.name).chain(folders.iter().map(|it| &it.name));
        BTreeSet::from_iter(names).into_iter().cloned().collect()
    }

    fn stored(&self) -> Vec<&Field> {
        match self {
            Self::Object(fields, _) => fields.iter().collect(),
            Self::Chosen(chosen) => chosen
                .iter()
                .filter_map(|it| if let Chosen::Stored(field) = it { Some(field) } else { None })
                .collect(),
        }
    }

    /// Appends the next row. There is an assembler for each [stored](Self::stored) field.
    fn append_row(&self, assemblers: &mut [Assembler], out: &mut Vec<u8>) -> Result<()> {
        let mut assemblers = assemblers.iter_mut();
        match self {
            Self::Object(fields, folders) => {
                out.push(b'{');
                for (field, assembler) in fields.iter().zip(assemblers) {
                    assembler.append_member(field, out)?;
                }
                folders.iter().for_each(|column| append_member(column, out));
                out.push(b'}');
            }
            Self::Chosen(chosen) => {
                for (place, column) in chosen.iter().enumerate() {
                    out.extend((place > 0).then_some(b'\t'));
                    match column {
                        Chosen::Stored(field) => {
                            assemblers.next().expect("one for each").append_field(field, out)?
                        }
                        Chosen::Constant(field) => out.extend_from_slice(field),
                    }
                }
            }
        }
        out.push(b'\n');
        Ok(())
    }
}

struct Rows<'a> {
    name: &'a str,
    file: ParquetFile,
    layout: Layout,
    /// The row groups that are still to be opened.
    groups: std::vec::IntoIter<RowGroupMetaData>,
    /// Of the open row group.
    assemblers: Vec<Assembler>,
    rows_left: i64,
    /// The share of the range that each row stands for in the task's progress.
    row_bytes: f64,
    rows_read: u64,
    consumed: Arc<AtomicU64>,
}

impl<'a> Rows<'a> {
    fn open(RecordSource { files, spec, range, .. }: RecordSource<'a>) -> Result<Self, TaskError> {
        let (name, stored) = (range.shown_name(), files.open(range)?);
        naming(name, || {
            let (file, metadata) = ParquetFile::open(stored.into())?;
            let fields = field::of_schema(metadata.file_metadata().schema())?;
            let layout = Layout::new(fields, name, spec.settings.columns.as_deref())?;
            let mut groups = Vec::new();
            for group in metadata.row_groups().iter().filter(|it| it.num_rows() != 0) {
                groups.extend(range.span().contains(&file.middle(group)?).then(|| group.clone()));
            }
            let rows: f64 = groups.iter().map(|it| it.num_rows() as f64).sum();
            Ok(Self {
                name,
                file,
                layout,
                groups: groups.into_iter(),
                assemblers: Vec::new(),
                rows_left: 0,
                row_bytes: range.length as f64 / rows.max(1.0),
                rows_read: 0,
                consumed: Arc::default(),
            })
        })
    }

    fn next_lines(&mut self) -> Result<Option<Bytes>> {
        let mut lines = Vec::new();
        while lines.len() < BLOCK_BYTES {
            if self.rows_left == 0 {
                self.assemblers.drain(..).try_for_each(Assembler::finish)?;
                let Some(group) = self.groups.next() else { break };
                for field in self.layout.stored() {
                    self.assemblers.push(Assembler::open(field, &self.file, &group)?);
                }
                self.rows_left = group.num_rows();
            }
            self.layout.append_row(&mut self.assemblers, &mut lines)?;
            self.rows_left -= 1;
            self.rows_read += 1;
        }
        self.consumed.store((self.rows_read as f64 * self.row_bytes) as u64, Ordering::Relaxed);
        Ok((!lines.is_empty()).then(|| lines.into()))
    }
}

impl Pieces for Rows<'_> {
    fn next(&mut self) -> Result<Option<Bytes>, TaskError> {
        naming(self.name, || self.next_lines())
    }
}

fn fault(what: impl Into<String>) -> ParquetError {
    ParquetError::General(what.into())
}

/// Names the file in an error, unless the file system is to blame. The crate's decoders panic on some damage.
fn naming<T>(name: &str, read: impl FnOnce() -> Result<T>) -> Result<T, TaskError> {
    let reason = match catch_unwind(AssertUnwindSafe(read)) {
        Ok(Ok(value)) => return Ok(value),
        Ok(Err(ParquetError::External(error))) => match error.downcast::<TaskError>() {
            Ok(error) => return Err(*error),
            Err(error) => error.to_string(),
        },
        Ok(Err(ParquetError::General(reason))) => reason,
        Ok(Err(error)) => error.to_string(),
        Err(_) => "it is damaged".to_owned(),
    };
    Err(TaskError::input(format!("{name} cannot be read as Parquet: {reason}")))
}
