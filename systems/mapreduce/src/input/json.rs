//! JSON Lines. Values keep their text, so that no number is rounded.

use std::collections::BTreeMap;

use serde_json::value::RawValue;

use crate::attempt::quoted;
use crate::hive::{self, FolderColumn};

type Object<'a> = BTreeMap<String, &'a RawValue>;

/// Reads the lines of one file.
pub(super) struct JsonLines<'a> {
    /// The chosen columns, each with its field in a record that lacks it.
    columns: Option<Vec<(&'a str, Vec<u8>)>>,
    folders: Vec<FolderColumn>,
}

impl<'a> JsonLines<'a> {
    pub(super) fn new(path: &str, columns: Option<&'a str>) -> Self {
        let column = |name| (name, FolderColumn::field(path, name).unwrap_or(hive::NULL.to_vec()));
        let columns = columns.map(|names| names.split(',').map(column).collect());
        Self { columns, folders: FolderColumn::of(path) }
    }

    /// Appends the record of a line that has no white space around it.
    pub(super) fn append(&self, line: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        let appended = match &self.columns {
            Some(columns) => append_columns(line, columns, out),
            None => self.append_whole(line, out),
        };
        out.push(b'\n');
        appended.map_err(|error| {
            let error = error.to_string().replace("line 1 ", "");
            format!(
                "is no JSON object on one line ({error}): {}; with --input-format text a mapper gets any line",
                quoted(line)
            )
        })
    }

    fn append_whole(&self, line: &[u8], out: &mut Vec<u8>) -> serde_json::Result<()> {
        let Some(open) = line.strip_suffix(b"}").filter(|_| !self.folders.is_empty()) else {
            out.extend_from_slice(line);
            return serde_json::from_slice::<&RawValue>(line).map(drop);
        };
        let object: Object<'_> = serde_json::from_slice(line)?;
        out.extend_from_slice(open.trim_ascii_end());
        for column in self.folders.iter().filter(|it| !object.contains_key(&it.name)) {
            append_member(column, out);
        }
        out.push(b'}');
        Ok(())
    }
}

fn append_columns(
    line: &[u8],
    columns: &[(&str, Vec<u8>)],
    out: &mut Vec<u8>,
) -> serde_json::Result<()> {
    let object = serde_json::from_slice(line)?;
    for (place, (name, absent)) in columns.iter().enumerate() {
        out.extend((place > 0).then_some(b'\t'));
        match member(&object, name).map(RawValue::get) {
            None => out.extend_from_slice(absent),
            Some("null") => out.extend_from_slice(hive::NULL),
            Some(text) if text.starts_with('"') => {
                hive::append_field(serde_json::from_str::<String>(text)?.as_bytes(), out);
            }
            Some(text) => hive::append_field(text.as_bytes(), out),
        }
    }
    Ok(())
}

/// The member of this name; else, for `a.b`, the member `b` of `a`.
fn member<'a>(object: &Object<'a>, mut name: &str) -> Option<&'a RawValue> {
    let mut nested: Option<Object<'a>> = None;
    loop {
        let object = nested.as_ref().unwrap_or(object);
        if let Some(value) = object.get(name) {
            return Some(value);
        }
        let (outer, inner) = name.split_once('.')?;
        let outer: &'a RawValue = object.get(outer)?;
        (nested, name) = (Some(serde_json::from_str(outer.get()).ok()?), inner);
    }
}

/// Appends a member to an object that is still open.
pub(super) fn append_member(column: &FolderColumn, out: &mut Vec<u8>) {
    out.extend((out.last() != Some(&b'{')).then_some(b','));
    append_json(&column.name, out);
    out.push(b':');
    append_json(&column.value, out);
}

pub(super) fn append_json(value: &(impl serde::Serialize + ?Sized), out: &mut Vec<u8>) {
    serde_json::to_writer(out, value).expect("strings and numbers serialize");
}
