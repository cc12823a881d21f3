//! Structs, lists and maps, which a job holds as JSON, taken apart into leaf columns (Dremel paper, section 4.2).

use parquet::errors::{ParquetError, Result};
use serde_json::value::RawValue;

use crate::api::{Column, ColumnType, Nested};
use crate::attempt::quoted;
use crate::rows::{Value, Values, json};

/// The entries of a leaf column. One that does not reach the leaf is null.
pub(super) struct Leaf {
    pub(super) values: Values,
    pub(super) repetitions: Vec<u16>,
    pub(super) definitions: Vec<u16>,
}

/// The levels of the next entry, and how many lists lie around it.
#[derive(Clone, Copy, Default)]
struct Position {
    definition: u16,
    repetition: u16,
    depth: u16,
}

impl Position {
    /// That of an item of the list or map here.
    fn of_item(self, index: usize) -> Self {
        let depth = self.depth + 1;
        let repetition = if index == 0 { self.repetition } else { depth };
        Self { definition: self.definition + 1, repetition, depth }
    }
}

fn parts(nested: &Nested) -> &[Column] {
    match nested {
        Nested::Struct(columns) => columns,
        Nested::List(item) => std::slice::from_ref(item),
        Nested::Map(pair) => &pair[..],
    }
}

pub(super) fn leaf_types(column: &Column) -> Vec<ColumnType> {
    match &column.nested {
        None => vec![column.kind],
        Some(nested) => parts(nested).iter().flat_map(leaf_types).collect(),
    }
}

fn leaf_count(column: &Column) -> usize {
    column.nested.as_ref().map_or(1, |nested| parts(nested).iter().map(leaf_count).sum())
}

pub(super) fn shred(column: &Column, values: &Values) -> Result<Vec<Leaf>> {
    let leaf =
        |kind| Leaf { values: Values::new(kind), repetitions: Vec::new(), definitions: Vec::new() };
    let mut leaves = Vec::from_iter(leaf_types(column).into_iter().map(leaf));
    for row in 0..values.len() {
        let json = if let Value::Bytes(json) = values.get(row) { json } else { b"null" };
        push_optional(column, json, Position::default(), &mut leaves).ok_or_else(|| {
            let name = &column.name;
            ParquetError::General(format!(
                "{} does not fit the column {name:?}; give --column-types {name}:json",
                quoted(json)
            ))
        })?;
    }
    Ok(leaves)
}

fn push_optional(column: &Column, json: &[u8], at: Position, leaves: &mut [Leaf]) -> Option<()> {
    if json == b"null" {
        push_nothing(at, leaves);
        return Some(());
    }
    let inner = Position { definition: at.definition + 1, ..at };
    push_present(column, &json::unquoted(json).ok()?, inner, leaves)
}

fn push_nothing(at: Position, leaves: &mut [Leaf]) {
    for leaf in leaves {
        leaf.values.push(Value::Null);
        leaf.repetitions.push(at.repetition);
        leaf.definitions.push(at.definition);
    }
}

fn push_present(column: &Column, text: &[u8], at: Position, mut leaves: &mut [Leaf]) -> Option<()> {
    match &column.nested {
        None => {
            let leaf = &mut leaves[0];
            leaf.values.push_text(text)?;
            leaf.values.present().last()?.then_some(())?;
            leaf.repetitions.push(at.repetition);
            leaf.definitions.push(at.definition);
        }
        Some(Nested::Struct(columns)) => {
            let mut members = json::members(text).ok()?;
            for column in columns {
                let found = members.iter().position(|(name, _)| *name == column.name);
                let json = found.map_or("null", |index| members.remove(index).1);
                push_optional(
                    column,
                    json.as_bytes(),
                    at,
                    leaves.split_off_mut(..leaf_count(column))?,
                )?;
            }
            members.is_empty().then_some(())?;
        }
        Some(_) if matches!(text, b"[]" | b"{}") => push_nothing(at, leaves),
        Some(Nested::List(item)) => {
            let items: Vec<&RawValue> = serde_json::from_slice(text).ok()?;
            for (index, json) in items.iter().enumerate() {
                push_optional(item, json.get().as_bytes(), at.of_item(index), leaves)?;
            }
        }
        Some(Nested::Map(pair)) => {
            let (keys, values) = leaves.split_at_mut(leaf_count(&pair[0]));
            for (index, (key, json)) in json::members(text).ok()?.iter().enumerate() {
                push_present(&pair[0], key.as_bytes(), at.of_item(index), keys)?;
                push_optional(&pair[1], json.as_bytes(), at.of_item(index), values)?;
            }
        }
    }
    Some(())
}
