//! Arrow's structs, lists and maps from their JSON.

use arrow_array::{Array, ArrayRef};
use arrow_buffer::OffsetBuffer;
use arrow_schema::DataType;
use serde_json::value::RawValue;

use super::flat::{byte_strings, nulls_of};
use super::json;
use super::nested::Parts;
use super::values::{Value, Values};
use crate::api::{Column, Nested};
use crate::attempt::quoted;

/// A column of a batch in which nothing nested is JSON.
pub(crate) fn structured(column: &Column, array: &ArrayRef) -> Result<ArrayRef, String> {
    let Some(texts) = byte_strings(array).filter(|_| column.nested.is_some()) else {
        return Ok(array.clone());
    };
    let mut builder = Builder::new(column);
    for row in 0..array.len() {
        let json = texts.get(row).unwrap_or(b"null");
        if builder.push_json(json).is_none() {
            let name = &column.name;
            let shown = quoted(json);
            return Err(format!(
                "{shown} does not fit the column {name:?}; give --column-types {name}:json"
            ));
        }
    }
    Ok(builder.finish())
}

/// The type of such a column. Its strings may also be views.
pub(crate) fn structured_type(column: &Column) -> DataType {
    Builder::new(column).finish().data_type().clone()
}

/// Gathers the values of a column, or of a part of one. After a failure it is of no use.
struct Builder<'a> {
    column: &'a Column,
    /// The values of a flat column.
    values: Values,
    /// The rows of a nested column that are not null. This and the next two become its [`Parts`].
    present: Vec<bool>,
    offsets: Vec<i32>,
    parts: Vec<Builder<'a>>,
}

impl<'a> Builder<'a> {
    fn new(column: &'a Column) -> Self {
        let parts = column.nested.iter().flat_map(Nested::parts).map(Self::new).collect();
        let values = Values::new(column.kind);
        Self { column, values, present: Vec::new(), offsets: vec![0], parts }
    }

    fn push_json(&mut self, json: &[u8]) -> Option<()> {
        if json != b"null" {
            return self.push_text(&json::unquoted(json).ok()?);
        }
        match &self.column.nested {
            None => {
                self.values.push(Value::Null);
                return Some(());
            }
            Some(Nested::Struct(_)) => self.push_members(Vec::new())?,
            Some(_) => self.end_entries(0)?,
        }
        self.present.push(false);
        Some(())
    }

    /// Takes a value that is not null.
    fn push_text(&mut self, text: &[u8]) -> Option<()> {
        match &self.column.nested {
            None => {
                self.values.push_text(text)?;
                return self.values.present().last()?.then_some(());
            }
            Some(Nested::Struct(_)) => self.push_members(json::members(text).ok()?)?,
            Some(_) if matches!(text, b"[]" | b"{}") => self.end_entries(0)?,
            Some(Nested::List(_)) => {
                let items: Vec<&RawValue> = serde_json::from_slice(text).ok()?;
                for item in &items {
                    self.parts[0].push_json(item.get().as_bytes())?;
                }
                self.end_entries(items.len())?;
            }
            Some(Nested::Map(_)) => {
                let entries = json::members(text).ok()?;
                for (key, value) in &entries {
                    self.parts[0].push_text(key.as_bytes())?;
                    self.parts[1].push_json(value.as_bytes())?;
                }
                self.end_entries(entries.len())?;
            }
        }
        self.present.push(true);
        Some(())
    }

    /// A missing member is null, and a surplus one does not fit.
    fn push_members(&mut self, mut members: json::Members<'_>) -> Option<()> {
        for part in &mut self.parts {
            let found = members.iter().position(|(name, _)| *name == part.column.name);
            let json = found.map_or("null", |index| members.remove(index).1);
            part.push_json(json.as_bytes())?;
        }
        members.is_empty().then_some(())
    }

    fn end_entries(&mut self, count: usize) -> Option<()> {
        let end = self.offsets.last()?.checked_add(count.try_into().ok()?)?;
        self.offsets.push(end);
        Some(())
    }

    fn finish(self) -> ArrayRef {
        let Some(nested) = &self.column.nested else { return self.values.to_array() };
        let parts = Parts {
            nulls: nulls_of(&self.present),
            offsets: OffsetBuffer::new(self.offsets.into()),
            arrays: self.parts.into_iter().map(Self::finish).collect(),
        };
        parts
            .assemble(nested)
            .expect("each part has had a value for each entry, and no key is null")
    }
}
