//! One row of CSV (RFC 4180), with any delimiter and line end.

use std::borrow::Cow;
use std::ops::Range;

use memchr::{memchr, memchr2};

use crate::hive;

/// A column that `--columns` names.
pub(super) enum Chosen<T> {
    Stored(T),
    /// The field that the name of a folder gives.
    Constant(Vec<u8>),
}

impl<T> Chosen<T> {
    /// The column that is `stored` in the file, else one of that name in its path.
    pub(super) fn find(stored: Option<T>, path: &str, name: &str) -> Option<Self> {
        stored
            .map(Self::Stored)
            .or_else(|| hive::FolderColumn::field(path, name).map(Self::Constant))
    }
}

/// Finds the fields of rows.
pub(crate) struct RowParser {
    pub(super) delimiter: u8,
    pub(super) line_end: u8,
    /// Those of the last row, with their quotes.
    pub(super) fields: Vec<Range<usize>>,
}

impl RowParser {
    /// For rows as a mapper reads them.
    pub(crate) fn new(delimiter: u8) -> Self {
        Self { delimiter, line_end: b'\n', fields: Vec::new() }
    }

    /// Makes `out` the values of such a row, with tabs between them and none within.
    pub(crate) fn unquote(&mut self, row: &[u8], out: &mut Vec<u8>) {
        out.clear();
        // It was a row when it was read.
        let _ = self.parse(row, true);
        for column in 0..self.fields.len() {
            out.extend((column > 0).then_some(b'\t'));
            // Backspace sorts just before the tab.
            out.extend(self.value(row, column).iter().map(|&it| it - u8::from(it == b'\t')));
        }
    }

    /// The bytes of the row that `text` begins with, its line end included; `None` if it may go on.
    pub(super) fn parse(
        &mut self,
        text: &[u8],
        is_last: bool,
    ) -> Result<Option<usize>, &'static str> {
        self.fields.clear();
        // The line feed of a CR LF among rows that end with CR.
        let mut start = usize::from(self.line_end == b'\r' && text.starts_with(b"\n"));
        loop {
            let mut at = start;
            // A doubled quote closes and opens again.
            while text.get(at) == Some(&b'"') {
                match memchr(b'"', &text[at + 1..]) {
                    Some(inner) => at += inner + 2,
                    None if is_last => return Err("has a quote that never closes"),
                    None => return Ok(None),
                }
            }
            let stop = match memchr2(self.delimiter, self.line_end, &text[at..]) {
                Some(found) => at + found,
                None if is_last => text.len(),
                None => return Ok(None),
            };
            let ends_row = text.get(stop) != Some(&self.delimiter);
            let end = stop - usize::from(ends_row && text[at..stop].ends_with(b"\r"));
            if at > start && end > at {
                return Err("has text behind a closing quote, or a quote that never closes");
            }
            self.fields.push(start..end);
            start = stop + 1;
            if ends_row {
                return Ok(Some(start.min(text.len())));
            }
        }
    }

    /// Whether the last row was an empty line.
    pub(super) fn is_blank(&self) -> bool {
        matches!(&self.fields[..], [only] if only.is_empty())
    }

    /// Whether the last row has a quote in a field that is not quoted, as in `5" disk`.
    pub(super) fn has_stray_quote(&self, text: &[u8]) -> bool {
        self.fields.iter().any(|field| memchr(b'"', &text[field.clone()]).is_some_and(|at| at > 0))
    }

    /// What a field of the last row says.
    pub(super) fn value<'t>(&self, text: &'t [u8], column: usize) -> Cow<'t, [u8]> {
        match &text[self.fields[column].clone()] {
            [b'"', inner @ .., b'"'] => {
                let (mut value, mut is_first) = (inner.to_vec(), false);
                value.retain(|&byte| {
                    is_first = byte == b'"' && !is_first;
                    !is_first
                });
                Cow::Owned(value)
            }
            plain => Cow::Borrowed(plain),
        }
    }

    /// Appends the last row with another delimiter.
    pub(super) fn append_row(&self, text: &[u8], delimiter: u8, out: &mut Vec<u8>) {
        for (column, field) in self.fields.iter().enumerate() {
            out.extend((column > 0).then_some(delimiter));
            let field = &text[field.clone()];
            if delimiter == self.delimiter
                || field.starts_with(b"\"")
                || !field.contains(&delimiter)
            {
                out.extend_from_slice(field);
                continue;
            }
            out.push(b'"');
            for &byte in field {
                out.extend((byte == b'"').then_some(byte));
                out.push(byte);
            }
            out.push(b'"');
        }
        out.push(b'\n');
    }

    /// Appends some values of the last row as one line with tabs between them, for tools that know no quotes.
    pub(super) fn append_values(&self, text: &[u8], columns: &[Chosen<usize>], out: &mut Vec<u8>) {
        for (place, column) in columns.iter().enumerate() {
            out.extend((place > 0).then_some(b'\t'));
            match column {
                Chosen::Stored(column) => hive::append_field(&self.value(text, *column), out),
                Chosen::Constant(field) => out.extend_from_slice(field),
            }
        }
        out.push(b'\n');
    }
}
