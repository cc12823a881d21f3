//! Whole rows as bytes that sort as their values do.
//!
//! Both directions work on a few rows at once, column by column, so that each loop knows its type.

use std::ops::Range;

use super::ordered::{
    END, ESCAPE, NULL, Number, SIGN, ZERO, find_special, of_float, of_signed, of_unsigned,
    tag_of_bytes,
};
use super::values::{RowBuffer, SHORT_BYTES, Values, append_short};
use crate::api::ColumnType;

/// Rows that are worked on together, and about their most bytes. They fit the processor's first cache.
const STEP_ROWS: usize = 256;
const STEP_BYTES: usize = 64 << 10;

/// Most bytes of a number with its tag. So many are read and written for each, whatever its length.
const NUMBER_BYTES: usize = 9;

/// The rows of a buffer, in the steps in which they are best encoded.
pub(crate) fn steps_of(buffer: &RowBuffer) -> impl Iterator<Item = Range<usize>> {
    let rows = buffer.rows();
    (0..rows).step_by(STEP_ROWS).map(move |start| start..rows.min(start + STEP_ROWS))
}

/// Encodes some rows, and holds them until the next ones.
#[derive(Default)]
pub(crate) struct RowEncoder {
    /// Each row has room behind it, so that copies can have a fixed size.
    bytes: Vec<u8>,
    starts: Vec<usize>,
    ends: Vec<usize>,
    first_row: usize,
}

impl RowEncoder {
    pub(crate) fn encode<'a>(
        &mut self,
        columns: impl Iterator<Item = &'a Values> + Clone,
        rows: Range<usize>,
    ) {
        self.make_room(columns.clone(), rows.clone());
        for values in columns {
            match values.kind() {
                kind if !kind.is_word() => self.put_bytes(values, rows.clone()),
                ColumnType::Float | ColumnType::Double => {
                    self.put_words(values, rows.clone(), of_float);
                }
                ColumnType::Integer { is_signed: false, .. } => {
                    self.put_words(values, rows.clone(), of_unsigned);
                }
                _ => self.put_words(values, rows.clone(), of_signed),
            }
        }
    }

    /// One of those rows, by its number in the buffer.
    #[inline]
    pub(crate) fn row(&self, row: usize) -> &[u8] {
        let at = row - self.first_row;
        &self.bytes[self.starts[at]..self.ends[at]]
    }

    fn make_room<'a>(&mut self, columns: impl Iterator<Item = &'a Values>, rows: Range<usize>) {
        self.first_row = rows.start;
        // For now it has the bytes of each row's values that are no words.
        self.starts.clear();
        self.starts.resize(rows.len(), 0);
        let mut fixed_bytes = SHORT_BYTES;
        for values in columns {
            fixed_bytes += NUMBER_BYTES;
            if values.kind().is_word() {
                continue;
            }
            let mut start = values.start(rows.start);
            for (bytes, &end) in self.starts.iter_mut().zip(&values.words()[rows.clone()]) {
                *bytes += end as usize - start;
                start = end as usize;
            }
        }
        let mut offset = 0;
        for start in &mut self.starts {
            // Each byte may need an escape.
            let room = fixed_bytes + 2 * *start;
            *start = offset;
            offset += room;
        }
        self.ends.clone_from(&self.starts);
        if self.bytes.len() < offset {
            // Zeroed memory takes no room until it is written.
            self.bytes = vec![0; offset.next_multiple_of(STEP_BYTES)];
        }
    }

    fn put_words(&mut self, values: &Values, rows: Range<usize>, ordered: impl Fn(i64) -> Number) {
        let bytes = self.bytes.as_mut_slice();
        let words = values.words()[rows.clone()].iter().zip(&values.present()[rows]);
        for (end, (&word, &is_present)) in self.ends.iter_mut().zip(words) {
            let number = if is_present { ordered(word) } else { Number::NULL };
            let room = &mut bytes[*end..][..NUMBER_BYTES];
            room[0] = number.tag;
            room[1..].copy_from_slice(&number.padded());
            *end += 1 + usize::from(number.length);
        }
    }

    fn put_bytes(&mut self, values: &Values, rows: Range<usize>) {
        let all = values.bytes();
        let mut start = values.start(rows.start);
        // Without an early end, this loop is vectorised.
        let least = all[start..values.start(rows.end)].iter().fold(u8::MAX, |a, b| a.min(*b));
        let stops = values.words()[rows.clone()].iter().zip(&values.present()[rows]);
        for (end, (&stop, &is_present)) in self.ends.iter_mut().zip(stops) {
            let source = &all[start..];
            let value = &source[..stop as usize - start];
            start = stop as usize;
            let (tag, room) = self.bytes[*end..].split_first_mut().expect("each row has room");
            if !is_present {
                *tag = NULL;
                *end += 1;
                continue;
            }
            *tag = tag_of_bytes(values.kind(), value);
            let length = match (source.first_chunk::<SHORT_BYTES>(), room.first_chunk_mut()) {
                (Some(from), Some(to)) if least > ESCAPE && value.len() <= SHORT_BYTES => {
                    *to = *from;
                    value.len()
                }
                _ => put_escaped(value, room),
            };
            room[length] = END;
            *end += length + 2;
        }
    }
}

/// Answers the bytes that it has taken of the room.
fn put_escaped(mut value: &[u8], room: &mut [u8]) -> usize {
    let mut length = 0;
    while let Some(at) = find_special(value) {
        room[length..][..at].copy_from_slice(&value[..at]);
        room[length + at..][..2].copy_from_slice(&[ESCAPE, value[at]]);
        length += at + 2;
        value = &value[at + 1..];
    }
    room[length..][..value.len()].copy_from_slice(value);
    length + value.len()
}

/// Gathers encoded rows, and appends them to a buffer.
#[derive(Default)]
pub(crate) struct RowDecoder {
    bytes: Vec<u8>,
    /// For each row, where its next value begins.
    cursors: Vec<usize>,
    ends: Vec<usize>,
}

impl RowDecoder {
    /// Takes a row. Answers whether it is time to [`decode`](Self::decode).
    #[inline]
    pub(crate) fn push(&mut self, row: &[u8]) -> bool {
        self.cursors.push(self.bytes.len());
        self.bytes.extend_from_slice(row);
        self.ends.push(self.bytes.len());
        self.ends.len() >= STEP_ROWS || self.bytes.len() >= STEP_BYTES
    }

    /// Moves its rows into a buffer. `None` if any is no row of these columns; neither is of use then.
    pub(crate) fn decode(&mut self, buffer: &mut RowBuffer) -> Option<()> {
        self.bytes.extend([END; SHORT_BYTES]);
        for values in &mut buffer.columns {
            match values.kind() {
                kind if !kind.is_word() => self.take_bytes(values)?,
                ColumnType::Float | ColumnType::Double => self.take_words(values, float_of)?,
                _ => self.take_words(values, integer_of)?,
            }
        }
        let is_whole = self.cursors == self.ends;
        self.bytes.clear();
        self.cursors.clear();
        self.ends.clear();
        is_whole.then_some(())
    }

    /// `word_of` gets a tag and the eight bytes behind it, and answers a word and how many of them it has taken.
    fn take_words(
        &mut self,
        values: &mut Values,
        word_of: impl Fn(u8, u64) -> Option<(i64, u8)>,
    ) -> Option<()> {
        let known = values.len();
        values.present.resize(known + self.cursors.len(), false);
        values.words.resize(known + self.cursors.len(), 0);
        let rows = values.present[known..].iter_mut().zip(&mut values.words[known..]);
        for (cursor, (is_present, word)) in self.cursors.iter_mut().zip(rows) {
            let [tag, behind @ ..] = *self.bytes.get(*cursor..)?.first_chunk::<NUMBER_BYTES>()?;
            let mut length = 0;
            if tag != NULL {
                (*word, length) = word_of(tag, u64::from_be_bytes(behind))?;
                *is_present = true;
            }
            *cursor += 1 + usize::from(length);
        }
        Some(())
    }

    fn take_bytes(&mut self, values: &mut Values) -> Option<()> {
        for cursor in &mut self.cursors {
            let (&tag, mut rest) = self.bytes.get(*cursor..)?.split_first()?;
            if tag != NULL {
                rest = unescape(rest, &mut values.bytes)?;
            }
            values.present.push(tag != NULL);
            values.words.push(values.bytes.len() as i64);
            *cursor = self.bytes.len() - rest.len();
        }
        Some(())
    }
}

/// Appends the value that some bytes begin with, and answers what follows it.
#[inline(always)]
fn unescape<'a>(mut rest: &'a [u8], out: &mut Vec<u8>) -> Option<&'a [u8]> {
    loop {
        let at = find_special(rest)?;
        append_short(out, rest, at);
        if rest[at] == END {
            return rest.get(at + 1..);
        }
        out.push(*rest.get(at + 1)?);
        rest = rest.get(at + 2..)?;
    }
}

#[inline(always)]
fn float_of(_tag: u8, ordered: u64) -> Option<(i64, u8)> {
    let bits = if ordered >= SIGN { ordered ^ SIGN } else { !ordered };
    Some((bits as i64, 8))
}

#[inline(always)]
fn integer_of(tag: u8, behind: u64) -> Option<(i64, u8)> {
    let is_negative = tag < ZERO;
    let length = if is_negative { ZERO - 1 - tag } else { tag - ZERO };
    let number = behind.unbounded_shr(8 * u32::from(8_u8.checked_sub(length)?));
    let ones = if is_negative { u64::MAX.unbounded_shl(8 * u32::from(length)) } else { 0 };
    Some(((ones | number) as i64, length))
}
