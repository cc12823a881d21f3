//! Converts between the lines of commands and the records of the shuffle.
//!
//! The shuffle sorts by bytes and nothing else. So in a job that asks for another order, a record's key begins
//! with an encoding whose bytes sort in that order, and its value with the length of this encoding.

use crate::api::{JobDefinition, or_tab};
use crate::attempt::Attempt;
use crate::input::RowParser;
use crate::program::keys::{KeyEnd, KeyParts};
use crate::shuffle::{SortedRecord, partition_of};

/// Makes the records that sort in a job's order.
pub(crate) struct Order {
    parts: Option<KeyParts>,
    /// If keys are rows of CSV: their parser, and the values of the last one.
    rows: Option<(RowParser, Vec<u8>)>,
    key: Vec<u8>,
    value: Vec<u8>,
}

impl Order {
    pub(crate) fn of(spec: &JobDefinition) -> Self {
        let delimiter = spec.row_delimiter().filter(|_| spec.sorts_rows());
        let rows = delimiter.map(|it| (RowParser::new(it), Vec::new()));
        Self {
            parts: KeyParts::of(spec, &spec.settings.sort_by),
            rows,
            key: Vec::new(),
            value: Vec::new(),
        }
    }

    /// The opposite of [`Layout::pair`].
    pub(crate) fn record<'a>(&'a mut self, key: &'a [u8], value: &'a [u8]) -> (&'a [u8], &'a [u8]) {
        let Some(parts) = &self.parts else { return (key, value) };
        let fields = self.rows.as_mut().map_or(key, |(parser, values)| {
            parser.unquote(key, values);
            values
        });
        parts.encode(fields, &mut self.key);
        // Equal keys stay together among others that the options cannot tell from them.
        self.key.extend_from_slice(key);
        self.value.clear();
        self.value.extend(((self.key.len() - key.len()) as u32).to_le_bytes());
        self.value.extend_from_slice(value);
        (&self.key, &self.value)
    }
}

/// Makes records of a command's lines.
pub(crate) struct Records {
    partitions: u32,
    key_end: KeyEnd,
    partition_by: Option<KeyParts>,
    selected: Vec<u8>,
    order: Order,
}

impl Records {
    pub(crate) fn new(attempt: &Attempt, key_end: KeyEnd) -> Self {
        let partition_by = KeyParts::of(&attempt.spec, &attempt.spec.settings.partition_by);
        Self {
            partitions: attempt.reduces,
            key_end,
            partition_by,
            selected: Vec::new(),
            order: Order::of(&attempt.spec),
        }
    }

    /// The record of a line without its line feed.
    pub(super) fn of<'a>(&'a mut self, line: &'a [u8]) -> SortedRecord<'a> {
        let (key, value) = self.key_end.split(line);
        let partition = match &self.partition_by {
            Some(parts) => {
                parts.select(key, &mut self.selected);
                partition_of(&self.selected, self.partitions)
            }
            None => partition_of(key, self.partitions),
        };
        let (key, value) = self.order.record(key, value);
        (partition, key, value)
    }
}

/// The way back from records to lines.
#[derive(Clone, Copy)]
pub(crate) struct Layout<'a> {
    is_encoded: bool,
    separator: &'a [u8],
}

impl<'a> Layout<'a> {
    /// For the lines that a reducer or a combiner reads.
    pub(crate) fn of_reducer(spec: &'a JobDefinition) -> Self {
        Self::new(spec, &spec.settings.reduce_input_separator)
    }

    /// For the lines of the output.
    pub(crate) fn of_output(spec: &'a JobDefinition) -> Self {
        Self::new(spec, &spec.settings.output_separator)
    }

    fn new(spec: &JobDefinition, separator: &'a Option<String>) -> Self {
        Self { is_encoded: spec.settings.sort_by.is_some(), separator: or_tab(separator) }
    }

    /// The key and the value that a record was made of.
    pub(crate) fn pair<'r>(self, key: &'r [u8], value: &'r [u8]) -> (&'r [u8], &'r [u8]) {
        match value.split_first_chunk().filter(|_| self.is_encoded) {
            Some((length, value)) => {
                (key.get(u32::from_le_bytes(*length) as usize..).unwrap_or_default(), value)
            }
            None => (key, value),
        }
    }

    /// Appends a record as a line.
    pub(crate) fn append_line(self, out: &mut Vec<u8>, key: &[u8], value: &[u8]) {
        self.append_pair(out, self.pair(key, value));
    }

    /// Appends a key and a value as a line.
    pub(crate) fn append_pair(self, out: &mut Vec<u8>, (key, value): (&[u8], &[u8])) {
        out.extend_from_slice(key);
        match self.separator {
            &[byte] => out.push(byte),
            separator => out.extend_from_slice(separator),
        }
        out.extend_from_slice(value);
        out.push(b'\n');
    }
}
