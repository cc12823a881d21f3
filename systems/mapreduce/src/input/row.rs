//! One row of CSV, in any dialect and with any delimiter and line end.

use std::ops::Range;

use memchr::{memchr, memchr2, memchr3};

use crate::api::Dialect;
use crate::hive;

/// Why some text begins with no row.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Malformed {
    #[error("has a quote that never closes")]
    OpenQuote,
    #[error("ends with a backslash")]
    OpenEscape,
    #[error("has text behind a closing quote, or a quote that never closes")]
    BehindQuote,
}

/// Finds the fields of rows.
pub(crate) struct RowParser {
    pub(super) delimiter: u8,
    pub(super) line_end: u8,
    pub(super) dialect: Dialect,
    /// The field that stands for null, unless it is quoted.
    pub(super) null: Option<Vec<u8>>,
    /// Those of the last row, with their quotes.
    pub(super) fields: Vec<Range<usize>>,
    /// The last value that had escapes.
    unescaped: Vec<u8>,
}

impl RowParser {
    /// For rows as a mapper reads them.
    pub(crate) fn new(delimiter: u8) -> Self {
        Self::of_file(delimiter, b'\n', Dialect::Standard)
    }

    pub(super) fn of_file(delimiter: u8, line_end: u8, dialect: Dialect) -> Self {
        Self { delimiter, line_end, dialect, null: None, fields: Vec::new(), unescaped: Vec::new() }
    }

    /// Makes `out` the values of such a row, with tabs between them and none within.
    pub(crate) fn unquote(&mut self, row: &[u8], out: &mut Vec<u8>) {
        out.clear();
        // It was a row when it was read.
        let _ = self.parse(row, true);
        for column in 0..self.fields.len() {
            out.extend((column > 0).then_some(b'\t'));
            // Backspace sorts just before the tab.
            out.extend(self.text(row, column).iter().map(|&it| it - u8::from(it == b'\t')));
        }
    }

    /// The bytes of the row that `text` begins with, its line end included; `None` if it may go on.
    pub(super) fn parse(&mut self, text: &[u8], is_last: bool) -> Result<Option<usize>, Malformed> {
        self.fields.clear();
        // The line feed of a CR LF among rows that end with CR.
        let mut start = usize::from(self.line_end == b'\r' && text.starts_with(b"\n"));
        loop {
            let mut at = start;
            // A doubled quote closes and opens again.
            while text.get(at) == Some(&b'"') && self.dialect.has_quotes() {
                match self.closing_quote(text, at + 1) {
                    Some(closing) => at = closing + 1,
                    None if is_last => return Err(Malformed::OpenQuote),
                    None => return Ok(None),
                }
            }
            let stop = match self.field_end(text, at) {
                Ok(Some(stop)) => stop,
                _ if !is_last => return Ok(None),
                open => open?.unwrap_or(text.len()),
            };
            let ends_row = text.get(stop) != Some(&self.delimiter);
            let end = stop - usize::from(ends_row && text[at..stop].ends_with(b"\r"));
            if at > start && !text[at..end].trim_ascii().is_empty() {
                return Err(Malformed::BehindQuote);
            }
            self.fields.push(start..if at > start { at } else { end });
            start = stop + 1;
            if ends_row {
                return Ok(Some(start.min(text.len())));
            }
        }
    }

    fn closing_quote(&self, text: &[u8], mut at: usize) -> Option<usize> {
        let escape = if self.dialect == Dialect::Standard { b'"' } else { b'\\' };
        loop {
            at += find_either(b'"', escape, text.get(at..)?)?;
            if text[at] == b'"' {
                return Some(at);
            }
            at += 2;
        }
    }

    #[inline(always)]
    fn field_end(&self, text: &[u8], mut at: usize) -> Result<Option<usize>, Malformed> {
        if !self.dialect.escapes_anywhere() {
            return Ok(
                find_either(self.delimiter, self.line_end, &text[at..]).map(|found| at + found)
            );
        }
        while let Some(found) = memchr3(self.delimiter, self.line_end, b'\\', &text[at..]) {
            match text[at + found..] {
                [b'\\'] | [b'\\', b'\n' | b'\r'] => return Err(Malformed::OpenEscape),
                [b'\\', ..] => at += found + 2,
                _ => return Ok(Some(at + found)),
            }
        }
        Ok(None)
    }

    /// Whether the last row has nothing but blanks and delimiters.
    pub(super) fn is_blank(&self, text: &[u8]) -> bool {
        self.fields.iter().all(|field| text[field.clone()].trim_ascii().is_empty())
    }

    /// Whether the last row has a quote in a field that is not quoted, as in `5" disk`.
    pub(super) fn has_stray_quote(&self, text: &[u8]) -> bool {
        let is_stray =
            |field: &Range<usize>| memchr(b'"', &text[field.clone()]).is_some_and(|at| at > 0);
        self.dialect.has_quotes() && self.fields.iter().any(is_stray)
    }

    /// What a field of the last row says; `None` is null.
    #[inline(always)]
    pub(super) fn value<'t>(&'t mut self, text: &'t [u8], column: usize) -> Option<&'t [u8]> {
        if self.null.as_deref() == Some(&text[self.fields[column].clone()]) {
            return None;
        }
        Some(self.text(text, column))
    }

    /// A field of the last row without its quotes and escapes.
    #[inline(always)]
    pub(super) fn text<'t>(&'t mut self, text: &'t [u8], column: usize) -> &'t [u8] {
        match &text[self.fields[column].clone()] {
            [b'"', inner @ .., b'"'] if self.dialect.has_quotes() => self.unescape(inner, true),
            plain if self.dialect.escapes_anywhere() => self.unescape(plain, false),
            plain => plain,
        }
    }

    fn unescape<'t>(&'t mut self, mut rest: &'t [u8], is_quoted: bool) -> &'t [u8] {
        self.unescaped.clear();
        while let Some(at) = find_either(b'"', b'\\', rest) {
            let (byte, length) = match (&rest[at..], self.dialect) {
                ([b'"', b'"', ..], _) if is_quoted => (b'"', 2),
                ([b'\\', next @ (b'"' | b'\\'), ..], Dialect::Spark) => (*next, 2),
                ([b'\\', next, ..], Dialect::Mysql | Dialect::Postgres) => (escaped(*next), 2),
                _ => (rest[at], 1),
            };
            self.unescaped.extend_from_slice(&rest[..at]);
            self.unescaped.push(byte);
            rest = &rest[at + length..];
        }
        if self.unescaped.is_empty() {
            return rest;
        }
        self.unescaped.extend_from_slice(rest);
        &self.unescaped
    }

    /// Appends the last row in the standard dialect, with another delimiter.
    pub(super) fn append_row(&mut self, text: &[u8], delimiter: u8, out: &mut Vec<u8>) {
        let is_standard =
            self.dialect == Dialect::Standard && self.null.as_ref().is_none_or(Vec::is_empty);
        for column in 0..self.fields.len() {
            out.extend((column > 0).then_some(delimiter));
            let field = &text[self.fields[column].clone()];
            if is_standard
                && (delimiter == self.delimiter
                    || field.starts_with(b"\"")
                    || !field.contains(&delimiter))
            {
                out.extend_from_slice(field);
            } else if (!field.is_empty() || self.null.is_some())
                && let Some(value) = self.value(text, column)
            {
                let start = out.len();
                out.extend_from_slice(value);
                crate::rows::quote_if_needed(start, out, delimiter);
            }
        }
        out.push(b'\n');
    }

    /// Appends a value of the last row as a field, for tools that know no quotes.
    pub(super) fn append_field(&mut self, text: &[u8], column: usize, out: &mut Vec<u8>) {
        match self.value(text, column) {
            Some(value) => hive::append_field(value, out),
            None => out.extend_from_slice(hive::NULL),
        }
    }
}

/// What a byte behind a backslash stands for in the exports of databases.
fn escaped(byte: u8) -> u8 {
    match byte {
        b'0' => 0,
        b'b' => 0x08,
        b't' => b'\t',
        b'n' => b'\n',
        b'v' => 0x0b,
        b'f' => 0x0c,
        b'r' => b'\r',
        b'Z' => 0x1a,
        other => other,
    }
}

/// `memchr2`, but most fields end within the few words that are looked at before that is called.
#[inline(always)]
fn find_either(one: u8, other: u8, text: &[u8]) -> Option<usize> {
    const EACH_BYTE: u64 = u64::MAX / 0xff;
    let mut passed = 0;
    for word in text.as_chunks().0.iter().take(3) {
        let equal = |byte: u8| {
            let difference = u64::from_le_bytes(*word) ^ EACH_BYTE.wrapping_mul(byte.into());
            difference.wrapping_sub(EACH_BYTE) & !difference & (0x80 * EACH_BYTE)
        };
        let found = equal(one) | equal(other);
        if found != 0 {
            return Some(passed + found.trailing_zeros() as usize / 8);
        }
        passed += 8;
    }
    Some(passed + memchr2(one, other, &text[passed..])?)
}
