//! The values of an Arrow array as JSON.

use std::ops::Range;

use arrow_array::Array;
use arrow_buffer::{NullBuffer, OffsetBuffer};

use super::json::append_json;
use super::nested::Parts;
use super::print::{append_json_value, append_text};
use super::values::{Value, Values};
use crate::api::{Column, ColumnType, Nested};

/// Prints the rows of a column of any type.
pub(crate) struct JsonValues<'a> {
    name: &'a str,
    /// The name as it stands before a member.
    label: Vec<u8>,
    shape: Shape<'a>,
}

enum Shape<'a> {
    Flat(Values),
    Nested {
        nested: &'a Nested,
        nulls: Option<NullBuffer>,
        offsets: OffsetBuffer<i32>,
        parts: Vec<JsonValues<'a>>,
    },
}

impl<'a> JsonValues<'a> {
    pub(crate) fn of(column: &'a Column, array: &dyn Array) -> Self {
        let shape = match (&column.nested, Parts::of(array)) {
            (Some(nested), Some(Parts { nulls, offsets, arrays })) => {
                let pairs = nested.parts().iter().zip(&arrays);
                let parts = pairs.map(|(column, array)| Self::of(column, array)).collect();
                Shape::Nested { nested, nulls, offsets, parts }
            }
            _ => Shape::Flat(Values::of_array(column.kind, array)),
        };
        let mut label = Vec::new();
        append_json(&column.name, &mut label);
        label.push(b':');
        Self { name: &column.name, label, shape }
    }

    /// Appends a value to an object that is still open.
    pub(crate) fn append_member(&self, row: usize, out: &mut Vec<u8>) -> Result<(), String> {
        out.extend((out.last() != Some(&b'{')).then_some(b','));
        out.extend_from_slice(&self.label);
        self.append(row, out)
    }

    fn is_null(&self, row: usize) -> bool {
        match &self.shape {
            Shape::Flat(values) => !values.present()[row],
            Shape::Nested { nulls, .. } => nulls.as_ref().is_some_and(|nulls| nulls.is_null(row)),
        }
    }

    fn append(&self, row: usize, out: &mut Vec<u8>) -> Result<(), String> {
        match &self.shape {
            _ if self.is_null(row) => out.extend_from_slice(b"null"),
            Shape::Flat(values) => match (values.kind(), values.get(row)) {
                // Nobody has checked that what a file calls JSON is any.
                (ColumnType::String | ColumnType::Json, Value::Bytes(text)) => {
                    self.append_string(text, out)?;
                }
                (kind, value) => append_json_value(kind, value, out)?,
            },
            Shape::Nested { nested: Nested::Struct(_), parts, .. } => {
                out.push(b'{');
                for member in parts {
                    member.append_member(row, out)?;
                }
                out.push(b'}');
            }
            Shape::Nested { offsets, parts, .. } => {
                append_entries(parts, offsets[row] as usize..offsets[row + 1] as usize, out)?;
            }
        }
        Ok(())
    }

    /// Appends a value as a string, whatever its type.
    fn append_key(&self, row: usize, out: &mut Vec<u8>) -> Result<(), String> {
        let mut text = Vec::new();
        match &self.shape {
            Shape::Flat(values) => append_text(values.kind(), values.get(row), &mut text)?,
            Shape::Nested { .. } => self.append(row, &mut text)?,
        }
        self.append_string(&text, out)
    }

    fn append_string(&self, text: &[u8], out: &mut Vec<u8>) -> Result<(), String> {
        let Ok(text) = str::from_utf8(text) else {
            let name = self.name;
            return Err(format!(
                "a string of {name:?} is not valid UTF-8; --columns passes its bytes on"
            ));
        };
        append_json(text, out);
        Ok(())
    }
}

/// Appends a list, given its items, or a map, given its keys and values.
fn append_entries(
    parts: &[JsonValues<'_>],
    entries: Range<usize>,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    let (values, keys) = parts.split_last().expect("an entry has a value");
    let keys = keys.first();
    out.push(if keys.is_some() { b'{' } else { b'[' });
    for entry in entries.clone() {
        out.extend((entry > entries.start).then_some(b','));
        if let Some(keys) = keys {
            keys.append_key(entry, out)?;
            out.push(b':');
        }
        values.append(entry, out)?;
    }
    out.push(if keys.is_some() { b'}' } else { b']' });
    Ok(())
}

impl Values {
    /// Copies a column of a batch. A nested one becomes JSON.
    pub(crate) fn of_column(column: &Column, array: &dyn Array) -> Result<Self, String> {
        if !array.data_type().is_nested() {
            return Ok(Self::of_array(column.kind, array));
        }
        let source = JsonValues::of(column, array);
        let mut values = Self::new(ColumnType::Json);
        for row in 0..array.len() {
            if source.is_null(row) {
                values.push(Value::Null);
                continue;
            }
            source.append(row, &mut values.bytes)?;
            values.push(Value::Bytes(&[]));
        }
        Ok(values)
    }
}
