//! Compares the columns that a load writes with those of its table's latest file.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::plan::TablePlan;
use super::source::RecordSource;
use super::split::MapInput;
use super::{parquet, table};
use crate::api::{
    Column, ColumnType, FileRange, JobDefinition, JobProgram, Nested, RowFormat, TableFormat,
    position_of,
};
use crate::attempt::{TaskError, TaskFiles};

/// The file with a [`LoadedTable`], among those of the job's attempts.
const LOADED: &str = "_loaded";
const LOADED_BYTES_MAX: u64 = 64 << 20;

const MERGE_ADVICE: &str = "give --merge-schema if the table is to change";

/// What a table is like.
#[derive(Serialize, Deserialize)]
struct LoadedTable {
    file: String,
    columns: Vec<Column>,
}

/// Fails if a load would write other columns than the `latest` file of its table has. Where only the tasks will know
/// their columns, it stores the table's for [`check_written`].
pub(crate) fn check_load(
    spec: &JobDefinition,
    splits: &[MapInput],
    latest: &FileRange,
    files: &dyn TaskFiles,
) -> Result<(), TaskError> {
    let has_rows = spec.passes_rows() && spec.reads_typed_rows();
    let is_empty = splits.iter().all(|split| split.bytes() == 0);
    if is_empty || (spec.settings.output_format.is_none() && !has_rows) {
        return Ok(());
    }
    let columns = match spec.row_format() {
        None => parquet::columns_of(&latest.file, files.open(latest)?)?,
        Some(RowFormat::Delimited { delimiter, has_header: true }) => {
            header(latest, delimiter, files)?
        }
        // These files do not say what their columns are.
        Some(_) => return Ok(()),
    };
    let table = LoadedTable { file: latest.file.clone(), columns };
    if spec.writes_with_pyarrow() {
        let mut file = files.create(&files.temporary(LOADED))?;
        file.write(serde_json::to_vec(&table).expect("plain data serializes").into())?;
        return file.finish();
    }
    if has_rows {
        let mut plan = TablePlan::load(files)?;
        if spec.reads_json_lines() && spec.writes_parquet() {
            table.settle_inferred_types(&mut plan);
            plan.store(files)?;
        }
        return table.check(spec, &plan.columns[..plan.width]);
    }
    let declared = spec.output_table().map_err(TaskError::user)?;
    declared.map_or(Ok(()), |declared| table.check(spec, &declared.columns))
}

/// Fails if a Parquet file that a task of a load has written has other columns than the table.
pub(crate) fn check_written(
    spec: &JobDefinition,
    path: &str,
    files: &dyn TaskFiles,
) -> Result<(), TaskError> {
    let Some(stored) = files.open_path(&files.temporary(LOADED))? else { return Ok(()) };
    let lost = || TaskError::input("the job's temporary files were changed while it ran");
    let table: LoadedTable =
        serde_json::from_slice(&stored.read_all(0..LOADED_BYTES_MAX)?).map_err(|_| lost())?;
    let written = files.open_path(path)?.ok_or_else(lost)?;
    table.check(spec, &parquet::columns_of("the output", written)?)
}

fn header(
    file: &FileRange,
    delimiter: u8,
    files: &dyn TaskFiles,
) -> Result<Vec<Column>, TaskError> {
    let mut spec = JobDefinition::new(JobProgram::Convert, Vec::new(), "");
    spec.settings.table = Some(TableFormat::Csv);
    spec.settings.delimiter = Some(char::from(delimiter).to_string());
    spec.settings.skip_lines = Some(0);
    let source =
        RecordSource { files, spec: &spec, range: file, record_bytes_max: table::ROW_BYTES_MAX };
    let names = table::names(source)?.into_iter();
    Ok(names.map(|name| Column::new(name, ColumnType::String)).collect())
}

impl LoadedTable {
    /// A day's sample of JSON may have only whole numbers, or only nulls, which make a `string`. Such columns get the
    /// table's type. They stay undeclared, so a value of another type is still a bad row.
    fn settle_inferred_types(&self, plan: &mut TablePlan) {
        use ColumnType::{Boolean, Double, Integer};
        for (column, origin) in plan.columns.iter_mut().zip(&plan.origins) {
            let Some(at) = Column::position(&self.columns, &column.name) else { continue };
            let stored = self.columns[at].kind;
            let is_open = matches!(
                (column.kind, stored),
                (Integer { .. }, Double) | (ColumnType::String, Boolean | Double | Integer { .. })
            );
            if is_open && !origin.is_declared {
                column.kind = stored;
            }
        }
    }

    fn check(&self, spec: &JobDefinition, written: &[Column]) -> Result<(), TaskError> {
        let folders = Vec::from_iter(spec.partition_columns().into_iter().map(str::to_owned));
        let is_stored = |column: &&Column| position_of(&folders, &column.name).is_none();
        let ours = Vec::from_iter(written.iter().filter(is_stored));
        let theirs = Vec::from_iter(self.columns.iter().filter(is_stored));
        // The result of an empty input has only a placeholder.
        let is_blank =
            |columns: &[&Column]| columns.iter().all(|column| column.kind == ColumnType::Null);
        if is_blank(&ours) || is_blank(&theirs) {
            return Ok(());
        }
        let Some(difference) = difference(spec, &ours, &theirs) else { return Ok(()) };
        Err(TaskError::input(format!(
            "its columns differ from those of {}, the table's latest file: {difference}",
            self.file
        )))
    }
}

/// The first difference that is not allowed, and what to do about it.
fn difference(spec: &JobDefinition, ours: &[&Column], theirs: &[&Column]) -> Option<String> {
    let merges = spec.settings.merge_schema;
    for column in ours.iter().filter(|_| spec.writes_parquet()) {
        let at = position_of(theirs.iter().map(|other| &other.name), &column.name);
        let Some(other) = at.map(|at| theirs[at]).filter(|other| !fits(column, other, merges))
        else {
            continue;
        };
        let remedy = if spec.passes_rows() {
            "give it that type with --column-types"
        } else {
            "write it with that type"
        };
        let merging =
            if fits(column, other, true) { format!(", or {MERGE_ADVICE}") } else { String::new() };
        return Some(format!(
            "the job writes {:?} as {}, and the table has {}; {remedy}{merging}",
            column.name,
            type_of(column),
            type_of(other)
        ));
    }
    if merges {
        return None;
    }
    if let Some(added) = surplus(ours, theirs) {
        return Some(format!("the table has no column {added:?}; leave it out, or {MERGE_ADVICE}"));
    }
    if let Some(lacking) = surplus(theirs, ours) {
        return Some(format!("the job writes no column {lacking:?}; add it, or {MERGE_ADVICE}"));
    }
    // Readers of CSV go by places.
    let names = Vec::from_iter(theirs.iter().map(|column| column.name.as_str()));
    let is_in_order = ours.iter().map(|column| column.name.as_str()).eq(names.iter().copied());
    (!is_in_order && !spec.writes_parquet())
        .then(|| format!("they are in another order; write them as {}", names.join(",")))
}

/// The name of one of these columns that none of those has.
fn surplus<'a>(these: &[&'a Column], those: &[&Column]) -> Option<&'a str> {
    let names = BTreeSet::from_iter(those.iter().map(|column| column.name.as_str()));
    these.iter().map(|&column| column.name.as_str()).find(|name| !names.contains(name))
}

/// Whether two columns have one type; or, if schemas are merged, types that one type holds.
fn fits(one: &Column, other: &Column, merges: bool) -> bool {
    let stored = |kind| if kind == ColumnType::Member { ColumnType::Json } else { kind };
    let is_utc = |column: &Column| match column.kind {
        ColumnType::Timestamp { is_utc, .. } => Some(is_utc),
        _ => None,
    };
    let units = one.duration_digits.zip(other.duration_digits);
    match (&one.nested, &other.nested) {
        _ if one.kind == ColumnType::Null || other.kind == ColumnType::Null => true,
        // Most readers see only the integers.
        _ if !merges && units.is_some_and(|(one, other)| one != other) => false,
        // Other readers would shift the times of some files.
        _ if is_utc(one).zip(is_utc(other)).is_some_and(|(one, other)| one != other) => false,
        (None, None) if merges => {
            let widened = stored(one.kind).widened(stored(other.kind));
            let has_long_integer = [one, other]
                .iter()
                .any(|column| matches!(column.kind, ColumnType::Integer { bits: 64, .. }));
            // A double has 53 bits.
            widened.is_some_and(|kind| kind != ColumnType::Double || !has_long_integer)
        }
        (None, None) => stored(one.kind) == stored(other.kind),
        (Some(Nested::List(one)), Some(Nested::List(other))) => fits(one, other, merges),
        (Some(Nested::Map(one)), Some(Nested::Map(other))) => {
            fits(&one[0], &other[0], merges) && fits(&one[1], &other[1], merges)
        }
        (Some(Nested::Struct(ours)), Some(Nested::Struct(theirs))) => {
            let has_match = |field: &Column| {
                let found = theirs.iter().find(|other| other.name == field.name);
                found.map_or(merges, |other| fits(field, other, merges))
            };
            (merges || ours.len() == theirs.len()) && ours.iter().all(has_match)
        }
        _ => false,
    }
}

fn type_of(column: &Column) -> String {
    if let Some(digits) = column.duration_digits {
        return format!("a duration with {digits} digits behind the second");
    }
    match &column.nested {
        None => column.kind.to_string(),
        Some(Nested::List(item)) => format!("list<{}>", type_of(item)),
        Some(Nested::Map(pair)) => format!("map<{},{}>", type_of(&pair[0]), type_of(&pair[1])),
        Some(Nested::Struct(fields)) => {
            let fields = fields.iter().map(|field| format!("{}:{}", field.name, type_of(field)));
            format!("struct<{}>", Vec::from_iter(fields).join(","))
        }
    }
}
