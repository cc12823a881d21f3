//! Parquet files as typed rows, or as lines: a JSON object for each row, or its chosen columns with tabs between them.
//!
//! A split owns the row groups whose middle lies in it. It fetches only the chosen columns, a page at a time.

mod bounds;
mod brotli;
mod delta;
mod durations;
mod group;
mod levels;
mod pages;
mod scalar;
mod schema;
mod thrift;

use std::collections::BTreeSet;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arrow_array::ArrayRef;
use bytes::Bytes;
use parquet::errors::{ParquetError, Result};
use parquet::file::metadata::ParquetMetaData;

use self::group::{Group, GroupReader};
use self::pages::ParquetFile;
use self::schema::{Field, FileSchema, Projection};
use super::columns::check_columns;
use super::json::append_member;
use super::lines::LineBlocks;
use super::plan::{Chosen, TablePlan, make_distinct, numbered, push_text};
use super::source::RecordSource;
use super::text::Reading;
use crate::api::{Column, ColumnType};
use crate::attempt::{InputFile, Pieces, TaskError};
use crate::hive::{self, FolderColumn};
use crate::rows::{Batch, JsonValues, Values, append_field, convert};

/// All columns of a file.
pub(super) fn columns(source: RecordSource<'_>) -> Result<Vec<Column>, TaskError> {
    columns_of(source.range.shown_name(), source.files.open(source.range)?)
}

/// The same of a file that is open.
pub(super) fn columns_of(name: &str, stored: Box<dyn InputFile>) -> Result<Vec<Column>, TaskError> {
    naming(name, || {
        let (_, metadata) = ParquetFile::open(stored.into())?;
        let fields = FileSchema::of(metadata.file_metadata())?.fields;
        let mut columns = Vec::from_iter(fields.iter().map(|field| field.column(&field.name)));
        make_distinct(columns.iter_mut().map(|column| &mut column.name));
        Ok(columns)
    })
}

/// The names of a file's columns, sorted; none if the job chooses some.
pub(super) fn names(source: RecordSource<'_>) -> Result<Vec<String>, TaskError> {
    Ok(Rows::open(source, None)?.layout.all_names())
}

/// The rows of a range.
pub(super) fn lines<'a>(
    source: RecordSource<'a>,
    reading: &Reading,
) -> Result<LineBlocks<'a>, TaskError> {
    let rows = Rows::open(source, None)?;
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
    fn new(
        mut fields: Vec<Field>,
        source: RecordSource<'_>,
        plan: Option<&TablePlan>,
    ) -> Result<Self, String> {
        make_distinct(fields.iter_mut().map(|field| &mut field.name));
        let names = Vec::from_iter(fields.iter().map(|field| field.name.clone()));
        let find = |name: &str| {
            schema::find(&fields, name)
                .or_else(|| fields.get(numbered(name, fields.len())?))
                .cloned()
        };
        if let Some(plan) = plan {
            let chosen = plan.choose(source, &names, find)?;
            check_types(plan, &chosen)?;
            return Ok(Self::Chosen(chosen));
        }
        if let Some(chosen) = &source.spec.settings.columns {
            let choose = |name| Chosen::find(find(name), source, name, &names);
            return chosen.split(',').map(choose).collect::<Result<_, _>>().map(Self::Chosen);
        }
        let mut folders = source.folder_columns();
        folders.retain(|folder| !names.contains(&folder.name));
        Ok(Self::Object(fields, folders))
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

    /// The lines of some rows. `stored` has an array for each [stored](Self::stored) field, which is that of `columns`.
    fn lines(&self, rows: usize, columns: &[Column], stored: &Batch) -> Result<Vec<u8>, String> {
        let mut out = Vec::new();
        match self {
            Self::Object(_, folders) => {
                let pairs = columns.iter().zip(&stored.columns);
                let members = Vec::from_iter(pairs.map(|(of, array)| JsonValues::of(of, array)));
                for row in 0..rows {
                    append_object(&members, folders, row, &mut out)?;
                }
            }
            Self::Chosen(chosen) => {
                let stored = stored.to_rows(columns)?;
                for row in 0..rows {
                    append_fields(chosen, &stored.columns, row, &mut out)?;
                }
            }
        }
        Ok(out)
    }
}

fn append_object(
    members: &[JsonValues<'_>],
    folders: &[FolderColumn],
    row: usize,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    out.push(b'{');
    for member in members {
        member.append_member(row, out)?;
    }
    for folder in folders {
        append_member(folder, out);
    }
    out.extend_from_slice(b"}\n");
    Ok(())
}

fn append_fields(
    chosen: &[Chosen<Field>],
    stored: &[Values],
    row: usize,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    let mut stored = stored.iter();
    for (place, column) in chosen.iter().enumerate() {
        out.extend((place > 0).then_some(b'\t'));
        match column {
            Chosen::Stored(_) => {
                let values = stored.next().expect("one for each");
                append_field(values.kind(), values.get(row), out)?;
            }
            Chosen::Constant(field) => out.extend_from_slice(field),
        }
    }
    out.push(b'\n');
    Ok(())
}

/// A column that has the value of a folder's name in each row.
fn constant(field: &[u8], column: &Column, rows: usize) -> Result<ArrayRef, String> {
    let text = hive::field_value(field);
    let mut values = Values::new(column.kind);
    for _ in 0..rows {
        push_text(column, text.as_deref(), &mut values)
            .map_err(|reason| format!("its path {reason}"))?;
    }
    Ok(values.to_array())
}

/// Fails if a column would have to be converted to a narrower type, which the user has not asked for.
fn check_types(plan: &TablePlan, chosen: &[Chosen<Field>]) -> Result<(), String> {
    for ((chosen, column), origin) in chosen.iter().zip(&plan.columns).zip(&plan.origins) {
        let Chosen::Stored(field) = chosen else { continue };
        let stored = field.column(&field.name);
        let mut wider = column.clone();
        wider.widen(&stored);
        if wider != *column && !origin.is_declared {
            let kind = if stored.nested.is_some() {
                "another structure".to_owned()
            } else {
                format!("the type {}", stored.kind)
            };
            return Err(format!(
                "has {kind} in the column {:?}, unlike other files; --union-by-name finds a type for all",
                field.name
            ));
        }
    }
    Ok(())
}

pub(super) struct Rows<'a> {
    name: &'a str,
    file: ParquetFile,
    metadata: ParquetMetaData,
    layout: Layout,
    projection: Projection,
    /// The numbers of the row groups that are still to be opened.
    groups: std::vec::IntoIter<usize>,
    open_group: Option<(usize, GroupReader)>,
    /// The share of the range that each row stands for in the task's progress.
    row_bytes: f64,
    rows_read: u64,
    consumed: Arc<AtomicU64>,
}

impl<'a> Rows<'a> {
    pub(super) fn open(
        source: RecordSource<'a>,
        plan: Option<&TablePlan>,
    ) -> Result<Self, TaskError> {
        let RecordSource { files, range, .. } = source;
        let (name, stored) = (range.shown_name(), files.open(range)?);
        naming(name, || {
            let (file, metadata) = ParquetFile::open(stored.into())?;
            let schema = FileSchema::of(metadata.file_metadata())?;
            let layout = Layout::new(schema.fields.clone(), source, plan)
                .map_err(|reason| fault(format!("it {reason}")))?;
            let mut groups = Vec::new();
            let mut rows = 0.0;
            for (number, group) in metadata.row_groups().iter().enumerate() {
                if group.num_rows() != 0 && range.span().contains(&file.middle(group)?) {
                    groups.push(number);
                    rows += group.num_rows() as f64;
                }
            }
            Ok(Self {
                name,
                file,
                metadata,
                projection: schema.project(&layout.stored())?,
                layout,
                groups: groups.into_iter(),
                open_group: None,
                row_bytes: range.length as f64 / f64::max(rows, 1.0),
                rows_read: 0,
                consumed: Arc::default(),
            })
        })
    }

    /// The [stored](Layout::stored) fields of the next rows, and the number of those.
    fn next_stored(&mut self) -> Result<Option<(usize, Batch)>> {
        let group = |number| Group {
            file: &self.file,
            metadata: &self.metadata,
            number,
            projection: &self.projection,
        };
        loop {
            if let Some((number, reader)) = &mut self.open_group
                && let Some((rows, batch)) = reader.next(group(*number))?
            {
                self.rows_read += rows as u64;
                return Ok(Some((rows, batch)));
            }
            // Its memory is needed for the next one.
            self.open_group = None;
            let Some(number) = self.groups.next() else { return Ok(None) };
            self.open_group = Some((number, GroupReader::open(group(number))?));
        }
    }

    /// The bytes of the range that the rows so far stand for.
    pub(super) fn consumed(&self) -> u64 {
        (self.rows_read as f64 * self.row_bytes) as u64
    }

    /// The next rows, with the columns of the plan that it was opened with.
    pub(super) fn next_batch(&mut self, plan: &TablePlan) -> Result<Option<Batch>, TaskError> {
        naming(self.name, || {
            let Some((rows, stored)) = self.next_stored()? else { return Ok(None) };
            self.as_planned(plan, rows, &stored).map(Some).map_err(fault)
        })
    }

    fn as_planned(&self, plan: &TablePlan, rows: usize, stored: &Batch) -> Result<Batch, String> {
        let Layout::Chosen(chosen) = &self.layout else {
            unreachable!("a plan chooses its columns")
        };
        let mut stored = stored.columns.iter().zip(&self.projection.columns);
        let mut columns = Vec::new();
        for ((chosen, planned), origin) in chosen.iter().zip(&plan.columns).zip(&plan.origins) {
            columns.push(match chosen {
                Chosen::Stored(_) => {
                    let (array, column) = stored.next().expect("one for each");
                    // Older writers do not mark their strings, so beside marked ones such bytes are text.
                    let is_unmarked =
                        (column.kind, planned.kind) == (ColumnType::Binary, ColumnType::String);
                    if is_unmarked && !origin.is_declared {
                        Values::of_array(planned.kind, array).to_array()
                    } else {
                        convert(array, column, planned)?
                    }
                }
                Chosen::Constant(field) => constant(field, planned, rows)?,
            });
        }
        Ok(Batch { columns })
    }

    fn next_lines(&mut self) -> Result<Option<Bytes>> {
        let Some((rows, stored)) = self.next_stored()? else { return Ok(None) };
        let lines = self.layout.lines(rows, &self.projection.columns, &stored).map_err(fault)?;
        self.consumed.store(self.consumed(), Ordering::Relaxed);
        Ok(Some(lines.into()))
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
