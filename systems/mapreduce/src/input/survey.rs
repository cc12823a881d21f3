//! Makes the [`TablePlan`] of a job from its flags and from the beginnings or footers of its files.

use std::collections::BTreeSet;

use super::plan::{Origin, TablePlan, advice_on_lack, lacks, make_distinct, numbered};
use super::source::RecordSource;
use super::split::MapInput;
use super::{json, parquet, table};
use crate::api::{Column, ColumnType, FileRange, JobDefinition, Nested};
use crate::attempt::{TaskError, TaskFiles};
use crate::hive::FolderColumn;

/// Files that are looked at, with and without `--union-by-name`. Other jobs are not planned meanwhile.
const UNITED_FILES_MAX: usize = 10_000;
const SAMPLED_FILES_MAX: usize = 16;

const COLUMNS_MAX: usize = 10_000;

pub(super) fn plan_table(
    spec: &JobDefinition,
    splits: &[MapInput],
    files: &dyn TaskFiles,
) -> Result<TablePlan, TaskError> {
    let ranges = beginnings(spec, splits);
    let found = survey(spec, &ranges, files)?;
    let path = ranges.first().map_or("the input", |range| range.shown_name());
    Planner { spec, path, found, plan: TablePlan::default() }.plan().map_err(TaskError::input)
}

/// Stores the columns that the first files have, for tasks that decode their input themselves.
pub(super) fn store_usual_columns(
    spec: &JobDefinition,
    splits: &[MapInput],
    files: &dyn TaskFiles,
) -> Result<(), TaskError> {
    let ranges = beginnings(spec, splits);
    let mut plan = TablePlan::default();
    match survey(spec, &ranges, files) {
        Ok(columns) => plan.columns = columns,
        // pyarrow reads more than the node does, and its task tells of a file that is damaged.
        Err(TaskError::Input { .. }) => {}
        Err(error) => return Err(error),
    }
    if spec.reads_json_lines() {
        // Python gets the lines as they are, without the columns of their folders.
        let folders = ranges.iter().flat_map(|range| FolderColumn::of(range.shown_name()));
        let names = BTreeSet::from_iter(folders.map(|folder| folder.name));
        plan.columns.retain(|column| !names.contains(&column.name));
    }
    plan.store(files)
}

/// The ranges whose columns can differ, by name.
fn beginnings<'a>(spec: &JobDefinition, splits: &'a [MapInput]) -> Vec<&'a FileRange> {
    let mut ranges = Vec::from_iter(splits.iter().flat_map(|split| &split.ranges));
    ranges.sort_by_key(|range| (range.shown_name(), range.offset));
    // Only the members of JSON can change within a file.
    ranges.retain(|range| range.offset == 0 || spec.reads_json_lines());
    ranges
}

/// The columns of the first file, or of all, with types that suit each file that was looked at.
fn survey(
    spec: &JobDefinition,
    ranges: &[&FileRange],
    files: &dyn TaskFiles,
) -> Result<Vec<Column>, TaskError> {
    let unites = spec.settings.union_by_name;
    if unites && ranges.len() > UNITED_FILES_MAX {
        return Err(TaskError::input(format!(
            "--union-by-name takes at most {UNITED_FILES_MAX} files; run a job for each part of the input"
        )));
    }
    let step = if unites { 1 } else { ranges.len().div_ceil(SAMPLED_FILES_MAX) };
    let mut all: Vec<Column> = Vec::new();
    for (index, range) in ranges.iter().enumerate() {
        let is_first = all.is_empty();
        let is_sampled = index.is_multiple_of(step) || index + 1 == ranges.len();
        let may_differ = unites || spec.row_delimiter().is_none();
        if !(is_first || is_sampled && may_differ) {
            continue;
        }
        let source = RecordSource { files, spec, range, record_bytes_max: table::ROW_BYTES_MAX };
        let columns = columns_of(source)?;
        if is_first {
            all = columns;
        } else if spec.reads_json_lines() {
            for column in columns {
                json::include(&mut all, &column.name, column.kind);
            }
        } else {
            Column::unite(&mut all, &columns, unites);
        }
    }
    Ok(all)
}

fn columns_of(source: RecordSource<'_>) -> Result<Vec<Column>, TaskError> {
    let text = |name| Column::new(name, ColumnType::String);
    let mut columns = if source.spec.reads_parquet() {
        parquet::columns(source)?
    } else if source.spec.reads_json_lines() {
        json::columns(source)?
    } else {
        table::names(source)?.into_iter().map(text).collect()
    };
    for folder in source.folder_columns() {
        if !columns.is_empty() && Column::position(&columns, &folder.name).is_none() {
            columns.push(text(folder.name));
        }
    }
    Ok(columns)
}

/// The column of this name; else, for `a.b`, the field `b` of the struct `a`.
fn find(columns: &[Column], name: &str) -> Option<Column> {
    if let Some(at) = Column::position(columns, name) {
        return Some(columns[at].clone());
    }
    let (outer, inner) = name.split_once('.')?;
    let Some(Nested::Struct(fields)) = &columns[Column::position(columns, outer)?].nested else {
        return None;
    };
    Some(Column { name: name.to_owned(), ..find(fields, inner)? })
}

struct Planner<'a> {
    spec: &'a JobDefinition,
    /// Of the first file.
    path: &'a str,
    found: Vec<Column>,
    plan: TablePlan,
}

impl Planner<'_> {
    fn plan(mut self) -> Result<TablePlan, String> {
        let spec = self.spec;
        let list = |text: &Option<String>| text.as_deref().map_or(Ok(Vec::new()), Column::list);
        let declared = list(&spec.settings.column_types)?;
        let written =
            if spec.passes_rows() { list(&spec.settings.output_columns)? } else { Vec::new() };
        self.select(&written)?;
        if self.plan.is_complete {
            // They may be members of JSON that the sample has missed.
            for column in &declared {
                self.add_if_missing(&column.name)?;
            }
        }
        self.plan.width = self.plan.columns.len();
        if self.plan.width > COLUMNS_MAX {
            return Err(format!(
                "the input has over {COLUMNS_MAX} columns; choose some with --columns"
            ));
        }
        self.write_as(written)?;
        for name in spec.key_names() {
            self.add_if_missing(name)?;
        }
        for Column { name, kind, .. } in declared {
            let unread = || format!("--column-types names {name:?}, which the job does not read");
            self.declare(self.plan.position(&name).ok_or_else(unread)?, kind)?;
        }
        make_distinct(self.plan.columns.iter_mut().map(|column| &mut column.name));
        if spec.passes_rows() && !self.found.is_empty() {
            self.name_folders()?;
        }
        Ok(self.plan)
    }

    fn select(&mut self, written: &[Column]) -> Result<(), String> {
        if self.spec.keeps_json_lines() {
            self.plan.columns.push(Column::new("", ColumnType::String));
            self.plan.origins.push(Origin { name: None, is_declared: true });
            return Ok(());
        }
        let names = if let Some(chosen) = &self.spec.settings.columns {
            chosen.split(',').map(str::to_owned).collect()
        } else if !written.is_empty()
            && written.iter().all(|column| self.find(&column.name).is_some())
        {
            written.iter().map(|column| column.name.clone()).collect()
        } else {
            self.plan.is_complete = true;
            Vec::from_iter(self.found.iter().map(|column| column.name.clone()))
        };
        names.iter().try_for_each(|name| self.add(name))
    }

    fn find(&self, name: &str) -> Option<Column> {
        if self.spec.reads_json_lines() {
            let sampled = self.found.iter().find(|column| column.name == name);
            let kind = match sampled.map(|column| column.kind) {
                _ if !self.spec.passes_rows() || !self.spec.writes_parquet() => ColumnType::Member,
                None | Some(ColumnType::Null) => ColumnType::String,
                Some(kind) => kind,
            };
            return Some(Column::new(name, kind));
        }
        let is_text = self.found.is_empty() || FolderColumn::field(self.path, name).is_some();
        find(&self.found, name)
            .or_else(|| Some(self.found[numbered(name, self.found.len())?].clone()))
            .or_else(|| is_text.then(|| Column::new(name, ColumnType::String)))
    }

    fn add(&mut self, name: &str) -> Result<(), String> {
        let Some(column) = self.find(name) else {
            let lack = lacks(name, self.found.iter().map(|column| &column.name));
            if self.spec.settings.union_by_name {
                return Err(format!("the input {lack}"));
            }
            return Err(format!("{} {lack}; {}", self.path, advice_on_lack(self.spec)));
        };
        self.plan.columns.push(column);
        self.plan.origins.push(Origin { name: Some(name.to_owned()), is_declared: false });
        Ok(())
    }

    fn add_if_missing(&mut self, name: &str) -> Result<(), String> {
        if self.plan.position(name).is_some() { Ok(()) } else { self.add(name) }
    }

    fn declare(&mut self, at: usize, kind: ColumnType) -> Result<(), String> {
        let column = &mut self.plan.columns[at];
        if std::mem::replace(&mut self.plan.origins[at].is_declared, true) && column.kind != kind {
            return Err(format!(
                "the column {:?} is given two types, {} and {kind}",
                column.name, column.kind
            ));
        }
        *column = Column::new(&column.name, kind);
        Ok(())
    }

    /// Gives the columns the names and types of `--output-columns`.
    fn write_as(&mut self, written: Vec<Column>) -> Result<(), String> {
        if !written.is_empty() && written.len() != self.plan.width {
            return Err(format!(
                "the output has {} columns, and the input has {}; choose as many with --columns",
                written.len(),
                self.plan.width
            ));
        }
        for (at, column) in written.into_iter().enumerate() {
            self.declare(at, column.kind)?;
            self.plan.columns[at].name = column.name;
        }
        Ok(())
    }

    /// For plain lines, `--partition-by` may give new names to the first fields.
    fn name_folders(&mut self) -> Result<(), String> {
        let settings = &self.spec.settings;
        let has_fields = settings.columns.is_some() || self.spec.row_delimiter() == Some(b'\t');
        let columns = &mut self.plan.columns[..self.plan.width];
        let names = self.spec.partition_columns();
        if let Some(name) = names.iter().find(|name| Column::position(columns, name).is_none()) {
            if settings.output_format.is_some() || !has_fields {
                let lack = lacks(name, columns.iter().map(|column| &column.name));
                return Err(format!("--partition-by cannot be followed: the output {lack}"));
            }
            for (column, name) in columns.iter_mut().zip(&names) {
                column.name = name.to_string();
            }
        }
        if names.len() >= columns.len() {
            return Err("--partition-by leaves no column for the files".to_owned());
        }
        Ok(())
    }
}
