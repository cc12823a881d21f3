//! What a sort sends through the shuffle: see `docs/formats/shuffle.md`.
//!
//! A record's key is the encoded sort keys, and then what decides ties. Its value begins with the length of the former.

use std::ops::Range;

use super::row_keys::RowKeys;
use crate::api::JobDefinition;
use crate::api::key_options::{KeyPart, invert};
use crate::attempt::TaskError;
use crate::input::TablePlan;
use crate::program::keys::KeyParts;
use crate::program::streaming::Order;
use crate::rows::{RowBuffer, RowEncoder};

/// What follows each record, in the input and the output.
pub(super) fn terminator(spec: &JobDefinition) -> &'static [u8] {
    if spec.settings.record_bytes.is_some() { b"" } else { b"\n" }
}

/// The order of records with equal keys.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Ties {
    /// By their content, which the value then need not repeat.
    Ascending,
    Descending,
    AsRead,
}

impl Ties {
    fn of(spec: &JobDefinition) -> Self {
        if spec.is_stable_sort() {
            Self::AsRead
        } else if spec.settings.sort_reverse {
            Self::Descending
        } else {
            Self::Ascending
        }
    }
}

/// How the keys of lines are found.
enum LineKeys {
    /// As those of a mapper's lines.
    Plain(Box<Order>),
    Flagged(Box<KeyParts>),
}

pub(super) struct SortRecords {
    line_keys: LineKeys,
    pub(super) row_keys: RowKeys,
    ties: Ties,
    terminator_bytes: usize,
    /// The rank of the range that is read, and how many records the task has read.
    range: u32,
    read: u64,
    rows: RowEncoder,
    key: Vec<u8>,
    value: Vec<u8>,
}

impl SortRecords {
    pub(super) fn new(spec: &JobDefinition, plan: Option<&TablePlan>) -> Result<Self, TaskError> {
        let line_keys = if spec.settings.has_sort_flags() {
            LineKeys::Flagged(Box::new(KeyParts::of_sort(spec)))
        } else {
            LineKeys::Plain(Box::new(Order::of(spec)))
        };
        Ok(Self {
            line_keys,
            row_keys: RowKeys::new(spec, plan).map_err(TaskError::input)?,
            ties: Ties::of(spec),
            terminator_bytes: terminator(spec).len(),
            range: 0,
            read: 0,
            rows: RowEncoder::default(),
            key: Vec::new(),
            value: Vec::new(),
        })
    }

    pub(super) fn read_from(&mut self, range: u32) {
        self.range = range;
    }

    pub(super) fn of_record<'a>(&'a mut self, record: &'a [u8]) -> (&'a [u8], &'a [u8]) {
        let line = &record[..record.len() - self.terminator_bytes];
        match self.line_keys {
            LineKeys::Plain(ref mut order) => return order.record(line, b""),
            LineKeys::Flagged(ref parts) => parts.encode(line, &mut self.key),
        }
        self.complete(|out, _| out.extend_from_slice(line))
    }

    /// Comes before [`Self::of_row`] is asked for any of these rows.
    pub(super) fn encode_rows(&mut self, buffer: &RowBuffer, rows: Range<usize>) {
        self.rows.encode(buffer.columns[..self.row_keys.width].iter(), rows);
    }

    #[inline]
    pub(super) fn of_row(
        &mut self,
        buffer: &RowBuffer,
        row: usize,
    ) -> Result<(&[u8], &[u8]), TaskError> {
        self.key.clear();
        self.row_keys.encode(buffer, row, &mut self.key).map_err(TaskError::input)?;
        Ok(self.complete(|out, rows| out.extend_from_slice(rows.row(row))))
    }

    /// Makes a record of the sort keys in `self.key` and some content.
    #[inline]
    fn complete(
        &mut self,
        append_content: impl FnOnce(&mut Vec<u8>, &RowEncoder),
    ) -> (&[u8], &[u8]) {
        let Self { key, value, rows, .. } = self;
        let key_bytes = key.len();
        value.clear();
        value.extend((key_bytes as u32).to_le_bytes());
        match self.ties {
            Ties::Ascending => append_content(key, rows),
            Ties::Descending => {
                append_content(value, rows);
                KeyPart::default().encode(&value[size_of::<u32>()..], key);
                invert(&mut key[key_bytes..]);
            }
            Ties::AsRead => {
                append_content(value, rows);
                key.extend(self.range.to_be_bytes());
                key.extend(self.read.to_be_bytes());
                self.read += 1;
            }
        }
        (key, value)
    }
}

/// The sort keys of a record, and what decides its ties.
pub(super) fn split_key<'k>(key: &'k [u8], value: &[u8]) -> (&'k [u8], &'k [u8]) {
    let length = value.first_chunk().map_or(0, |length| u32::from_le_bytes(*length));
    key.split_at(key.len().min(length as usize))
}

/// The way back from sorted records to the lines or rows that are written.
pub(super) struct Distinct {
    ties: Ties,
    is_unique: bool,
    last_keys: Vec<u8>,
    /// How many have been given out.
    pub(super) count: u64,
}

impl Distinct {
    pub(super) fn new(spec: &JobDefinition) -> Self {
        Self {
            ties: Ties::of(spec),
            is_unique: spec.settings.sort_unique,
            last_keys: Vec::new(),
            count: 0,
        }
    }

    /// `None` for a record that `-u` leaves out.
    #[inline]
    pub(super) fn content<'r>(&mut self, key: &'r [u8], value: &'r [u8]) -> Option<&'r [u8]> {
        let (keys, rest) = split_key(key, value);
        if self.is_unique {
            if self.count > 0 && keys == self.last_keys {
                return None;
            }
            keys.clone_into(&mut self.last_keys);
        }
        self.count += 1;
        Some(if self.ties == Ties::Ascending { rest } else { &value[size_of::<u32>()..] })
    }
}
