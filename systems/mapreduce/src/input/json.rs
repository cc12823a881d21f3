//! JSON Lines. Values keep their text, so that no number is rounded.

use serde_json::value::RawValue;

use super::plan::{TablePlan, push_text, unfit};
use super::source::RecordSource;
use crate::api::{Column, ColumnType};
use crate::attempt::{TaskError, quoted};
use crate::hive::{self, FolderColumn};
use crate::rows::json::{Members, append_json, members, unquoted};
use crate::rows::{RowBuffer, Value};

/// Bytes at the beginning of a range that tell its members and their types.
const SAMPLE_BYTES: usize = 1 << 20;

/// Most members that are noted of a sample.
const MEMBERS_MAX: usize = 2000;

/// The digits that tell any `f64` from its neighbours.
const DOUBLE_DIGITS_MAX: usize = 17;

/// A member that a job reads.
struct Wanted<'a> {
    name: &'a str,
    /// Its field in a record that lacks it.
    absent: Vec<u8>,
    /// Whether a record or the path has had it.
    is_found: bool,
}

/// Reads the lines of one file.
pub(super) struct JsonLines<'a> {
    wanted: Vec<Wanted<'a>>,
    folders: Vec<FolderColumn>,
    /// Whether the first column of a row is all of its line.
    keeps_lines: bool,
    line: Vec<u8>,
}

impl<'a> JsonLines<'a> {
    pub(super) fn new(source: RecordSource<'a>, plan: Option<&'a TablePlan>) -> Self {
        let names: Vec<&str> = match plan {
            Some(plan) => plan.origins.iter().filter_map(|origin| origin.name.as_deref()).collect(),
            None => {
                source.spec.settings.columns.iter().flat_map(|names| names.split(',')).collect()
            }
        };
        let want = |name| {
            let of_folder = FolderColumn::field(source.range.shown_name(), name);
            Wanted {
                name,
                is_found: of_folder.is_some(),
                absent: of_folder.unwrap_or(hive::NULL.to_vec()),
            }
        };
        Self {
            wanted: names.into_iter().map(want).collect(),
            folders: source.folder_columns(),
            keeps_lines: source.spec.keeps_json_lines(),
            line: Vec::new(),
        }
    }

    /// The wanted members that no record has had.
    pub(super) fn absent(&self) -> Vec<&str> {
        self.wanted.iter().filter(|wanted| !wanted.is_found).map(|wanted| wanted.name).collect()
    }

    /// Appends the record of a line that has no white space around it.
    pub(super) fn append(&mut self, line: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        let appended = if self.wanted.is_empty() {
            append_whole(line, &self.folders, out)
        } else {
            self.append_fields(line, out)
        };
        out.push(b'\n');
        appended.map_err(|error| no_object(&error, line))
    }

    fn append_fields(&mut self, line: &[u8], out: &mut Vec<u8>) -> serde_json::Result<()> {
        let object = members(line)?;
        for (place, wanted) in self.wanted.iter_mut().enumerate() {
            out.extend((place > 0).then_some(b'\t'));
            let value = member(&object, wanted.name);
            wanted.is_found |= value.is_some();
            match value {
                None => out.extend_from_slice(&wanted.absent),
                Some("null") => out.extend_from_slice(hive::NULL),
                Some(json) => hive::append_field(&unquoted(json.as_bytes())?, out),
            }
        }
        Ok(())
    }

    /// Appends the row of such a line. After an error, the buffer may have a part of it.
    pub(super) fn push(
        &mut self,
        line: &[u8],
        plan: &TablePlan,
        buffer: &mut RowBuffer,
    ) -> Result<(), String> {
        let broken = |error| no_object(&error, line);
        if self.keeps_lines {
            self.line.clear();
            append_whole(line, &self.folders, &mut self.line).map_err(broken)?;
            buffer.columns[0].push(Value::Bytes(&self.line));
            if self.wanted.is_empty() {
                return Ok(());
            }
        }
        let object = members(line).map_err(broken)?;
        let names = object.iter().map(|(name, _)| name.as_ref());
        let is_regular = names.clone().eq(self.wanted.iter().map(|wanted| wanted.name));
        let mut present = names.chain(self.folders.iter().map(|folder| folder.name.as_str()));
        let is_unknown =
            |name: &&str| self.wanted[..plan.width].iter().all(|wanted| wanted.name != *name);
        if plan.is_complete
            && (!is_regular || plan.width < self.wanted.len())
            && let Some(name) = present.find(is_unknown)
        {
            return Err(format!(
                "has the member {name:?}, which the first rows have not; add it with --column-types, or \
                 choose others with --columns"
            ));
        }
        for (place, wanted) in self.wanted.iter_mut().enumerate() {
            let at = place + usize::from(self.keeps_lines);
            let column = &plan.columns[at];
            let values = &mut buffer.columns[at];
            let value =
                if is_regular { Some(object[place].1) } else { member(&object, wanted.name) };
            wanted.is_found |= value.is_some();
            match value {
                None => push_text(column, hive::field_value(&wanted.absent).as_deref(), values)?,
                Some("null") => values.push(Value::Null),
                Some(json) if matches!(column.kind, ColumnType::Json | ColumnType::Member) => {
                    values.push(Value::Bytes(json.as_bytes()));
                }
                Some(json) if plan.origins[at].is_declared || fits(column.kind, json) => {
                    push_text(column, Some(&unquoted(json.as_bytes()).map_err(broken)?), values)?;
                }
                Some(json) => return Err(unfit(column, json.as_bytes())),
            }
        }
        Ok(())
    }
}

fn no_object(error: &serde_json::Error, line: &[u8]) -> String {
    let error = error.to_string().replace("line 1 ", "");
    format!(
        "is not a JSON object on one line ({error}): {}; with --input-format text a mapper gets any line",
        quoted(line)
    )
}

fn append_whole(
    line: &[u8],
    folders: &[FolderColumn],
    out: &mut Vec<u8>,
) -> serde_json::Result<()> {
    let Some(open) = line.strip_suffix(b"}").filter(|_| !folders.is_empty()) else {
        out.extend_from_slice(line);
        return serde_json::from_slice::<&RawValue>(line).map(drop);
    };
    let object = members(line)?;
    out.extend_from_slice(open.trim_ascii_end());
    for column in
        folders.iter().filter(|folder| object.iter().all(|(name, _)| *name != folder.name))
    {
        append_member(column, out);
    }
    out.push(b'}');
    Ok(())
}

/// The last member of this name; else, for `a.b`, the member `b` of `a`.
fn member<'a>(object: &Members<'a>, mut name: &str) -> Option<&'a str> {
    let mut nested: Option<Members<'a>> = None;
    loop {
        let object = nested.as_ref().unwrap_or(object);
        let get =
            |wanted: &str| object.iter().rfind(|(name, _)| name == wanted).map(|(_, value)| *value);
        if let Some(value) = get(name) {
            return Some(value);
        }
        let (outer, inner) = name.split_once('.')?;
        nested = Some(members(get(outer)?.as_bytes()).ok()?);
        name = inner;
    }
}

/// Appends a member to an object that is still open.
pub(super) fn append_member(column: &FolderColumn, out: &mut Vec<u8>) {
    out.extend((out.last() != Some(&b'{')).then_some(b','));
    append_json(&column.name, out);
    out.push(b':');
    append_json(&column.value, out);
}

/// The members at the beginning of a range, or those of them that the job chooses.
pub(super) fn columns(source: RecordSource<'_>) -> Result<Vec<Column>, TaskError> {
    let mut lines = source.unframed(source.range.span())?;
    let end = lines.end_byte();
    let mut text = Vec::new();
    let mut has_line = false;
    while text.len() < if has_line { SAMPLE_BYTES } else { source.record_bytes_max }
        && let Some(block) = lines.next()?
    {
        has_line |= block.bytes.contains(&end);
        text.extend_from_slice(&block.bytes);
    }
    let mut columns = Vec::new();
    // A bad line is for the map task to report.
    for object in text.split(|byte| *byte == end).filter_map(|line| members(line).ok()) {
        if let Some(chosen) = &source.spec.settings.columns {
            for name in chosen.split(',') {
                include(
                    &mut columns,
                    name,
                    member(&object, name).map_or(ColumnType::Null, type_of),
                );
            }
        } else {
            for (name, value) in &object {
                include(&mut columns, name, type_of(value));
            }
        }
    }
    Ok(columns)
}

/// Notes that a member has a value of some type.
pub(super) fn include(columns: &mut Vec<Column>, name: &str, kind: ColumnType) {
    if let Some(column) = columns.iter_mut().find(|column| column.name == name) {
        column.kind = column.kind.widened(kind).unwrap_or(ColumnType::Json);
    } else if columns.len() < MEMBERS_MAX {
        columns.push(Column::new(name, kind));
    }
}

/// The type that holds a value without loss.
fn type_of(json: &str) -> ColumnType {
    match json.as_bytes() {
        b"null" => ColumnType::Null,
        b"true" | b"false" => ColumnType::Boolean,
        [b'"', ..] => ColumnType::String,
        [b'[' | b'{', ..] => ColumnType::Json,
        _ if json.parse::<i64>().is_ok() => ColumnType::BIGINT,
        _ => {
            let mantissa = json.split_once(['e', 'E']).map_or(json, |(mantissa, _)| mantissa);
            let digits = mantissa.trim_matches(['-', '0', '.']).bytes().filter(u8::is_ascii_digit);
            if digits.count() <= DOUBLE_DIGITS_MAX { ColumnType::Double } else { ColumnType::Json }
        }
    }
}

/// Whether a value stays the same in a column whose type a sample has suggested.
fn fits(kind: ColumnType, json: &str) -> bool {
    let is_exact = |integer: i64| integer.unsigned_abs() <= 1 << f64::MANTISSA_DIGITS;
    type_of(json) == kind || (kind == ColumnType::Double && json.parse().is_ok_and(is_exact))
}
