//! Parquet files as typed rows, or as lines: a JSON object for each row, or its chosen columns with tabs between them.
//!
//! A split owns the row groups whose middle lies in it. It fetches only the chosen columns, a page at a time.

mod bounds;
mod brotli;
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
use super::columns::check_columns;
use super::json::append_member;
use super::lines::LineBlocks;
use super::plan::{Chosen, TablePlan, make_distinct, numbered, push_text};
use super::source::{BLOCK_BYTES, RecordSource};
use super::text::Reading;
use crate::api::Column;
use crate::attempt::{InputFile, Pieces, TaskError};
use crate::hive::{self, FolderColumn};
use crate::rows::Batch;

/// Rows are added to a batch in steps, which double up to so many rows while they stay below so many bytes.
const STEP_ROWS_MAX: usize = 1024;
const STEP_BYTES: usize = 1 << 20;

/// All columns of a file.
pub(super) fn columns(source: RecordSource<'_>) -> Result<Vec<Column>, TaskError> {
    columns_of(source.range.shown_name(), source.files.open(source.range)?)
}

/// The same of a file that is open.
pub(super) fn columns_of(name: &str, stored: Box<dyn InputFile>) -> Result<Vec<Column>, TaskError> {
    naming(name, || {
        let (_, metadata) = ParquetFile::open(stored.into())?;
        let fields = field::of_schema(metadata.file_metadata().schema())?;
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
            field::find(&fields, name)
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
    layout: Layout,
    /// The row groups that are still to be opened.
    groups: std::vec::IntoIter<RowGroupMetaData>,
    /// Of the open row group.
    assemblers: Vec<Assembler>,
    rows_left: i64,
    step_rows: usize,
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
            let fields = field::of_schema(metadata.file_metadata().schema())?;
            let layout = Layout::new(fields, source, plan)
                .map_err(|reason| fault(format!("it {reason}")))?;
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
                step_rows: 1,
                row_bytes: range.length as f64 / rows.max(1.0),
                rows_read: 0,
                consumed: Arc::default(),
            })
        })
    }

    /// Whether there is another row, whose row group is then open.
    fn has_row(&mut self) -> Result<bool> {
        if self.rows_left == 0 {
            self.assemblers.drain(..).try_for_each(Assembler::finish)?;
            let Some(group) = self.groups.next() else { return Ok(false) };
            for field in self.layout.stored() {
                self.assemblers.push(Assembler::open(field, &self.file, &group)?);
            }
            self.rows_left = group.num_rows();
        }
        Ok(true)
    }

    /// The bytes of the range that the rows so far stand for.
    pub(super) fn consumed(&self) -> u64 {
        (self.rows_read as f64 * self.row_bytes) as u64
    }

    /// Adds some rows to a batch, and answers whether there were any.
    pub(super) fn push_rows(
        &mut self,
        plan: &TablePlan,
        batch: &mut Batch,
    ) -> Result<bool, TaskError> {
        naming(self.name, || {
            if !self.has_row()? {
                return Ok(false);
            }
            let rows = self.step_rows.min(self.rows_left.try_into()?);
            let before = batch.bytes();
            self.push_columns(rows, plan, batch)?;
            let step_rows =
                if batch.bytes() - before < STEP_BYTES { 2 * self.step_rows } else { rows / 2 };
            self.step_rows = step_rows.clamp(1, STEP_ROWS_MAX);
            self.rows_left -= rows as i64;
            self.rows_read += rows as u64;
            Ok(true)
        })
    }

    fn push_columns(&mut self, rows: usize, plan: &TablePlan, batch: &mut Batch) -> Result<()> {
        let Layout::Chosen(chosen) = &self.layout else {
            unreachable!("a plan chooses its columns")
        };
        let mut assemblers = self.assemblers.iter_mut();
        for ((chosen, column), values) in chosen.iter().zip(&plan.columns).zip(&mut batch.columns) {
            match chosen {
                Chosen::Stored(field) => {
                    assemblers.next().expect("one for each").push(field, rows, column, values)?
                }
                Chosen::Constant(field) => {
                    let text = hive::field_value(field);
                    for _ in 0..rows {
                        push_text(column, text.as_deref(), values)
                            .map_err(|reason| fault(format!("its path {reason}")))?;
                    }
                }
            }
        }
        Ok(())
    }

    fn next_lines(&mut self) -> Result<Option<Bytes>> {
        let mut lines = Vec::new();
        while lines.len() < BLOCK_BYTES && self.has_row()? {
            self.layout.append_row(&mut self.assemblers, &mut lines)?;
            self.rows_left -= 1;
            self.rows_read += 1;
        }
        self.consumed.store(self.consumed(), Ordering::Relaxed);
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
