//! Converts between the lines of commands and the records of the shuffle.
//!
//! The shuffle sorts by bytes and nothing else. So in a job with key fields, a record's key is an encoding
//! whose bytes sort in the order that the job asks for, and its value is the whole line.

use memchr::memchr;

use crate::api::KeyFields;
use crate::attempt::{Attempt, TaskError};
use crate::shuffle::{SortedRecord, partition_of};

/// Makes records of a job's lines.
pub(crate) struct Records {
    partitions: u32,
    fields: Option<KeyFields>,
    key: Vec<u8>,
    value: Vec<u8>,
}

impl Records {
    pub(crate) fn new(attempt: &Attempt) -> Result<Self, TaskError> {
        let fields = KeyFields::of(&attempt.spec).map_err(TaskError::user)?;
        Ok(Self { partitions: attempt.reduces, fields, key: Vec::new(), value: Vec::new() })
    }

    /// The record of a line without its line feed.
    pub(super) fn of<'a>(&'a mut self, line: &'a [u8]) -> SortedRecord<'a> {
        let Some(fields) = &self.fields else {
            let (key, value) = split_line(line, memchr(b'\t', line), 1);
            return (partition_of(key, self.partitions), key, value);
        };
        let key_end = fields.separator.find_iter(line).nth(fields.count - 1);
        let (key, value) = split_line(line, key_end, fields.separator.needle().len());
        self.key.clear();
        for part in &fields.partition_by {
            self.key.extend_from_slice(part.of(key, &fields.key_separator));
        }
        let partition = partition_of(&self.key, self.partitions);
        self.key.clear();
        for part in &fields.sort_by {
            part.encode(part.of(key, &fields.key_separator), &mut self.key);
        }
        // Equal keys stay together among others that the options cannot tell from them.
        self.key.extend_from_slice(key);
        self.value.clear();
        append_pair(&mut self.value, key, value);
        (partition, &self.key, &self.value)
    }

    /// The way back from records to lines.
    pub(crate) fn layout(&self) -> Layout {
        if self.fields.is_some() { Layout::WholeLine } else { Layout::Pair }
    }
}

/// What the value of a record is.
#[derive(Clone, Copy)]
pub(crate) enum Layout {
    /// The rest of the line behind the key.
    Pair,
    /// The line.
    WholeLine,
}

impl Layout {
    /// Appends a record as a line `key<TAB>value`.
    pub(crate) fn append_line(self, out: &mut Vec<u8>, key: &[u8], value: &[u8]) {
        match self {
            Self::Pair => append_pair(out, key, value),
            Self::WholeLine => out.extend_from_slice(value),
        }
        out.push(b'\n');
    }
}

/// The key and the value of a line whose separator is at `key_end`; without one, all is key.
fn split_line(line: &[u8], key_end: Option<usize>, separator_bytes: usize) -> (&[u8], &[u8]) {
    key_end.map_or((line, &[]), |end| (&line[..end], &line[end + separator_bytes..]))
}

fn append_pair(out: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    out.extend_from_slice(key);
    out.push(b'\t');
    out.extend_from_slice(value);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_tab_ends_the_key() {
        let mut records = Records { partitions: 1, fields: None, key: vec![], value: vec![] };
        for (line, key, value) in [("a\tb\tc", "a", "b\tc"), ("abc", "abc", ""), ("\tv", "", "v")] {
            assert_eq!(records.of(line.as_bytes()), (0, key.as_bytes(), value.as_bytes()));
        }
    }
}
