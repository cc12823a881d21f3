//! Rows for those who add or look at one at a time: parsers, printers and the sort. No value has an allocation of its own.

use crate::api::{Column, ColumnType};

/// A batch is full with so many rows or bytes.
pub(crate) const BATCH_ROWS: usize = 8192;
pub(super) const BATCH_BYTES: usize = 4 << 20;

/// Values of up to so many bytes are copied with a fixed size, which needs no call.
pub(super) const SHORT_BYTES: usize = 32;

/// Appends the first bytes of a source, which is best if it has more.
#[inline(always)]
pub(super) fn append_short(out: &mut Vec<u8>, source: &[u8], length: usize) {
    if let Some(short) = source.first_chunk::<SHORT_BYTES>().filter(|_| length <= SHORT_BYTES) {
        let end = out.len() + length;
        out.extend_from_slice(short);
        out.truncate(end);
    } else {
        out.extend_from_slice(&source[..length]);
    }
}

/// A value, whose meaning the type of its column gives.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Value<'a> {
    Null,
    /// An integer, an unscaled decimal, or the bits of an `f64` or a `u64`.
    Word(i64),
    /// As Parquet stores them. A wide decimal is a big-endian `i128`.
    Bytes(&'a [u8]),
}

impl Value<'_> {
    pub(crate) fn of_float(number: f64) -> Self {
        Self::Word(number.to_bits() as i64)
    }
}

/// One column of a buffer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Values {
    kind: ColumnType,
    is_word: bool,
    pub(super) present: Vec<bool>,
    /// For each row its value, or where that ends in `bytes`.
    pub(super) words: Vec<i64>,
    pub(super) bytes: Vec<u8>,
}

impl Values {
    pub(crate) fn new(kind: ColumnType) -> Self {
        Self {
            kind,
            is_word: kind.is_word(),
            present: Vec::new(),
            words: Vec::new(),
            bytes: Vec::new(),
        }
    }

    pub(crate) fn kind(&self) -> ColumnType {
        self.kind
    }

    pub(crate) fn len(&self) -> usize {
        self.words.len()
    }

    /// For each row, whether it has a value.
    pub(crate) fn present(&self) -> &[bool] {
        &self.present
    }

    /// For each row its word, which means nothing for null, or where its value ends in [`Self::bytes`].
    pub(crate) fn words(&self) -> &[i64] {
        &self.words
    }

    pub(crate) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    #[inline(always)]
    pub(crate) fn get(&self, row: usize) -> Value<'_> {
        if !self.present[row] {
            Value::Null
        } else if self.is_word {
            Value::Word(self.words[row])
        } else {
            Value::Bytes(&self.bytes[self.start(row)..self.words[row] as usize])
        }
    }

    /// Appends a value, which has to be of the column's type.
    #[inline(always)]
    pub(crate) fn push(&mut self, value: Value<'_>) {
        self.present.push(!matches!(value, Value::Null));
        let word = match value {
            Value::Word(word) => word,
            Value::Null => self.bytes.len() as i64,
            Value::Bytes(bytes) => {
                self.bytes.extend_from_slice(bytes);
                self.bytes.len() as i64
            }
        };
        self.words.push(word);
    }

    pub(crate) fn truncate(&mut self, rows: usize) {
        if !self.is_word {
            self.bytes.truncate(self.start(rows));
        }
        self.present.truncate(rows);
        self.words.truncate(rows);
    }

    /// The bytes of memory that its values take.
    pub(crate) fn size(&self) -> usize {
        self.bytes().len() + size_of_val(self.words()) + self.present.len()
    }

    /// Where the bytes of a row begin.
    #[inline(always)]
    pub(super) fn start(&self, row: usize) -> usize {
        row.checked_sub(1).map_or(0, |before| self.words[before] as usize)
    }
}

/// Rows whose columns all have the same length. Unlike Arrow's builders, it can take back a row that turns out bad.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct RowBuffer {
    pub(crate) columns: Vec<Values>,
}

impl RowBuffer {
    pub(crate) fn new(columns: &[Column]) -> Self {
        Self { columns: columns.iter().map(|column| Values::new(column.kind)).collect() }
    }

    pub(crate) fn rows(&self) -> usize {
        self.columns.first().map_or(0, Values::len)
    }

    pub(crate) fn bytes(&self) -> usize {
        self.columns.iter().map(Values::size).sum()
    }

    /// Whether it should be passed on before more rows are added.
    pub(crate) fn is_full(&self) -> bool {
        self.rows() >= BATCH_ROWS || self.bytes() >= BATCH_BYTES
    }

    pub(crate) fn truncate(&mut self, rows: usize) {
        for values in &mut self.columns {
            values.truncate(rows);
        }
    }
}
