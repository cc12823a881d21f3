//! The sort keys of typed rows.

use memchr::memmem::Finder;

use crate::api::key_options::{Comparison, KeyPart, SortKey};
use crate::api::{JobDefinition, TableFormat, or_tab};
use crate::input::TablePlan;
use crate::rows::{RowBuffer, append_field, encode_key};

enum Key {
    Column(usize, Comparison),
    /// A part that does not consist of whole columns, which is found in the row's line of fields.
    Text(KeyPart),
}

pub(super) struct RowKeys {
    keys: Vec<Key>,
    /// The columns that are written.
    pub(super) width: usize,
    /// How many values were to be compared as numbers, and were none.
    pub(super) not_numbers: u64,
    separator: Finder<'static>,
    line: Vec<u8>,
}

impl RowKeys {
    /// Has no key without a plan. Fails if a key of the job could not be heeded.
    pub(super) fn new(spec: &JobDefinition, plan: Option<&TablePlan>) -> Result<Self, String> {
        check_numbered(spec)?;
        let separator =
            if spec.sorts_rows() { b"\t" } else { or_tab(&spec.settings.key_separator) };
        let mut keys = Self {
            keys: Vec::new(),
            width: plan.map_or(0, |plan| plan.width),
            not_numbers: 0,
            separator: Finder::new(separator).into_owned(),
            line: Vec::new(),
        };
        if let Some(plan) = plan.filter(|plan| plan.width > 0) {
            spec.sort_keys().into_iter().try_for_each(|key| keys.add(key, plan))?;
        }
        Ok(keys)
    }

    fn add(&mut self, key: SortKey<'_>, plan: &TablePlan) -> Result<(), String> {
        match key {
            SortKey::Named(name, comparison) => {
                let column =
                    plan.position(name).ok_or_else(|| format!("there is no column {name:?}"))?;
                self.keys.push(Key::Column(column, comparison));
            }
            SortKey::Fields(part) => {
                match part.columns(self.width).filter(|_| self.separator.needle() == b"\t") {
                    None => self.keys.push(Key::Text(part)),
                    Some(columns) if columns.is_empty() => {
                        return Err(format!(
                            "-k from column {} on names none of the {} columns; write -k NAME or -k FIRST,LAST",
                            columns.start + 1,
                            self.width
                        ));
                    }
                    Some(columns) => {
                        self.keys.extend(columns.map(|column| Key::Column(column, part.comparison)))
                    }
                }
            }
        }
        Ok(())
    }

    /// Whether there are keys, and none of them looks at a column.
    pub(super) fn ignores(&self, column: usize) -> bool {
        !self.keys.is_empty()
            && self.keys.iter().all(|key| matches!(key, Key::Column(at, _) if *at != column))
    }

    pub(super) fn encode(
        &mut self,
        buffer: &RowBuffer,
        row: usize,
        out: &mut Vec<u8>,
    ) -> Result<(), String> {
        for key in &self.keys {
            match key {
                Key::Column(column, comparison) => {
                    let values = &buffer.columns[*column];
                    let is_understood =
                        encode_key(values.kind(), values.get(row), *comparison, out);
                    self.not_numbers += u64::from(!is_understood);
                }
                Key::Text(part) => {
                    self.line.clear();
                    for values in &buffer.columns[..self.width] {
                        append_field(values.kind(), values.get(row), &mut self.line)?;
                        self.line.push(b'\t');
                    }
                    self.line.pop();
                    part.encode(part.of(&self.line, &self.separator), out);
                }
            }
        }
        Ok(())
    }
}

/// An object of JSON has no fields that `-k 2` could count, unless `-t` cuts its text into some.
fn check_numbered(spec: &JobDefinition) -> Result<(), String> {
    let settings = &spec.settings;
    let has_objects = match settings.table {
        Some(TableFormat::Jsonl) => true,
        Some(TableFormat::Parquet) => !spec.reads_typed_rows(),
        _ => false,
    };
    let has_keys = settings.sort_by.is_some() || !settings.sort_columns.is_empty();
    let is_numbered =
        has_keys && spec.sort_keys().iter().any(|key| matches!(key, SortKey::Fields(_)));
    if has_objects && is_numbered && settings.columns.is_none() && settings.key_separator.is_none()
    {
        return Err(
            "-k can number only what --columns lists here; give --columns, or write -k NAME"
                .to_owned(),
        );
    }
    Ok(())
}
