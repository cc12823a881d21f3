//! CSV and TSV files: their dialect, their header, and where their splits begin.
//!
//! Whether a line end lies within quotes is certain only from the beginning of the file. So both neighbours of
//! a cut guess the next row from the bytes behind it, alike. The first split starts rightly, and one that
//! starts rightly and ends within quotes fails. A wrong guess thus fails the job, and never changes its result.

use std::ops::Range;

use super::lines::LineBlocks;
use super::row::{Chosen, RowParser};
use super::source::{Frame, RecordSource};
use crate::api::{Header, TableFormat};
use crate::attempt::{TaskError, quoted};

/// Most bytes of a row.
pub(super) const ROW_BYTES_MAX: usize = 16 << 20;

/// Bytes in which the header is looked for, and the first row behind a cut.
const WINDOW_BYTES: usize = 1 << 20;

/// What spreadsheets put between the fields of a CSV file. A file of one column is read with the last.
const DELIMITERS: &[u8] = b"|\t;,";

/// Reads the rows of one file.
pub(super) struct Table {
    parser: RowParser,
    /// Fields of every row.
    width: usize,
    /// The offset behind the header.
    body: u64,
    /// The delimiter that the mapper reads, unless columns are chosen.
    delimiter: u8,
    columns: Option<Vec<Chosen<usize>>>,
    /// Whether another split follows.
    is_cut: bool,
    /// The header as the mapper reads it, if it does.
    pub(super) header: Vec<u8>,
    /// The values of the first row.
    pub(super) names: Vec<String>,
}

/// The names in a file's header; none if it is blank.
pub(super) fn names(source: RecordSource<'_>) -> Result<Vec<String>, TaskError> {
    Ok(Table::open(source, &mut (0..0))?.names)
}

/// Text from the start of a line on.
struct Window {
    offset: u64,
    text: Vec<u8>,
    is_last: bool,
}

impl Window {
    fn read(lines: &mut LineBlocks<'_>) -> Result<Self, TaskError> {
        let mut window = Self { offset: u64::MAX, text: Vec::new(), is_last: true };
        while window.is_last
            && let Some(block) = lines.next()?
        {
            window.offset = window.offset.min(block.offset);
            window.text.extend_from_slice(&block.bytes);
            window.is_last = window.text.len() <= WINDOW_BYTES;
        }
        // However the pieces came, all who read here see the same.
        window.text.truncate(WINDOW_BYTES);
        Ok(window)
    }
}

impl Table {
    /// Reads the header, and moves both ends of `span` to the starts of rows.
    pub(super) fn open(source: RecordSource<'_>, span: &mut Range<u64>) -> Result<Self, TaskError> {
        let name = source.range.shown_name();
        let mut lines = source.unframed(0..u64::MAX)?;
        let table = Self::of_head(source, &Window::read(&mut lines)?, lines.end_byte());
        let mut table =
            table.map_err(|fault| TaskError::input(format!("the first row of {name} {fault}")))?;
        if !lines.is_decoded() {
            *span = table.next_row(source, span.start)?..table.next_row(source, span.end)?;
            table.is_cut = span.end < u64::MAX;
        }
        if span.start > span.end {
            return Err(TaskError::input(format!(
                "the rows of {name} cannot be told apart; give --no-split"
            )));
        }
        Ok(table)
    }

    fn of_head(source: RecordSource<'_>, head: &Window, line_end: u8) -> Result<Self, String> {
        let spec = source.spec;
        let is_csv = spec.settings.table == Some(TableFormat::Csv);
        let (delimiters, mut text) = match &head.text[..] {
            // Excel's way to name the delimiter.
            [b's', b'e', b'p', b'=', _, b'\r' | b'\n', rest @ ..] => (&head.text[4..5], rest),
            text => (if is_csv { DELIMITERS } else { b"\t" }, text),
        };
        while let [b'\r' | b'\n', rest @ ..] = text {
            text = rest;
        }
        let delimiters = spec.stored_delimiter().map_or(delimiters, str::as_bytes);
        let (mut parser, width) = recognise(delimiters, line_end, text, head.is_last)?;
        let first_bytes = parser
            .parse(text, head.is_last)?
            .ok_or("is over 1 MiB long, or has a quote that never closes")?;
        let chosen = spec.settings.columns.as_deref().filter(|_| !text.is_empty());
        let header = spec.header();
        let name = |column| String::from_utf8_lossy(&parser.value(text, column)).into_owned();
        let names = if text.is_empty() { Vec::new() } else { (0..width).map(name).collect() };
        let column = |name: &str| {
            let named = (0..width)
                .find(|&it| header != Header::None && *parser.value(text, it) == *name.as_bytes());
            let numbered = || name.parse::<usize>().ok()?.checked_sub(1).filter(|it| *it < width);
            Chosen::find(named.or_else(numbered), source.range.shown_name(), name).ok_or_else(
                || format!("has no column {name:?}: it is {}", quoted(&text[..first_bytes])),
            )
        };
        let columns = chosen.map(|names| names.split(',').map(column).collect()).transpose()?;
        let before_body =
            head.text.len() - text.len() + if header == Header::None { 0 } else { first_bytes };
        let (body, delimiter) =
            (head.offset + before_body as u64, if is_csv { b',' } else { b'\t' });
        let table = Self {
            parser,
            width,
            body,
            delimiter,
            columns,
            is_cut: false,
            header: Vec::new(),
            names,
        };
        let mut kept = Vec::new();
        if header == Header::Keep {
            table.append(text, &mut kept);
        }
        Ok(Self { header: kept, ..table })
    }

    /// Where a row starts at or soon behind a cut; `u64::MAX` if no line does.
    fn next_row(&mut self, source: RecordSource<'_>, cut: u64) -> Result<u64, TaskError> {
        if cut == 0 {
            return Ok(0);
        }
        let Window { offset, mut text, is_last } =
            Window::read(&mut source.unframed(cut.max(self.body)..u64::MAX)?)?;
        if are_rows(&mut self.parser, self.width, &text, is_last) == Some(Quotes::Regular) {
            return Ok(offset);
        }
        text.insert(0, b'"');
        let rest_of_row = self.parser.parse(&text, is_last).ok().flatten();
        let rows_follow = |&bytes: &usize| {
            are_rows(&mut self.parser, self.width, &text[bytes..], is_last).is_some()
        };
        Ok(rest_of_row.filter(rows_follow).map_or(offset, |bytes| offset + bytes as u64 - 1))
    }

    /// Appends the row that `text`, at this offset, begins with.
    pub(super) fn frame(
        &mut self,
        text: &[u8],
        offset: u64,
        is_last: bool,
        out: &mut Vec<u8>,
    ) -> Result<Frame, String> {
        if offset < self.body {
            return Ok(Frame::Gap(text.len().min((self.body - offset) as usize)));
        }
        let advice = if is_last && self.is_cut { " within its split; try --no-split" } else { "" };
        let parsed = self.parser.parse(text, is_last).map_err(|fault| format!("{fault}{advice}"));
        let Some(bytes) = parsed? else { return Ok(Frame::Incomplete) };
        if self.parser.is_blank() {
            return Ok(Frame::Gap(bytes));
        }
        let (fields, width) = (self.parser.fields.len(), self.width);
        if fields != width {
            let row = quoted(&text[..bytes]);
            return Err(format!("has {fields} fields, and the first row {width}: {row}"));
        }
        self.append(text, out);
        Ok(Frame::Record(bytes))
    }

    fn append(&self, text: &[u8], out: &mut Vec<u8>) {
        match &self.columns {
            Some(columns) => self.parser.append_values(text, columns, out),
            None => self.parser.append_row(text, self.delimiter, out),
        }
    }
}

/// The parser with which a file's beginning is a table, and the fields of its first row.
fn recognise(
    delimiters: &[u8],
    line_end: u8,
    text: &[u8],
    is_last: bool,
) -> Result<(RowParser, usize), String> {
    let mut candidates = Vec::from_iter(delimiters.iter().map(|&delimiter| {
        let mut parser = RowParser { delimiter, line_end, fields: Vec::new() };
        let width = parser.parse(text, is_last).map_or(0, |_| parser.fields.len());
        let fit = (width > 1).then(|| are_rows(&mut parser, width, text, is_last)).flatten();
        let is_plausible = || delimiter != b',' || !are_commas_decimal(text, line_end);
        (fit.map(|quotes| (quotes, is_plausible())), width, parser)
    }));
    candidates.sort_by_key(|(fit, width, _)| (*fit, *width));
    let (fit, width, parser) = candidates.pop().expect("there are delimiters");
    match candidates.pop() {
        Some((as_well, _, other)) if fit.is_some() && as_well == fit => Err(format!(
            "may have {:?} or {:?} between its fields, as may those after it; give --delimiter",
            char::from(parser.delimiter),
            char::from(other.delimiter)
        )),
        _ => Ok((parser, width)),
    }
}

/// Whether each comma stands between digits. A first line that others follow may be a header, and does not count.
fn are_commas_decimal(text: &[u8], line_end: u8) -> bool {
    let body = &text[memchr::memchr(line_end, text.trim_ascii_end()).unwrap_or(0)..];
    body.windows(3).all(|it| it[1] != b',' || it[0].is_ascii_digit() && it[2].is_ascii_digit())
}

/// From the less to the more likely.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Quotes {
    /// Some stand within unquoted fields, as a closing one seems to if the opening one was missed.
    Stray,
    Regular,
}

/// How a window is quoted, if it consists of rows of this width.
fn are_rows(
    parser: &mut RowParser,
    width: usize,
    mut text: &[u8],
    is_last: bool,
) -> Option<Quotes> {
    let mut quotes = Quotes::Regular;
    while !text.is_empty()
        && let Some(bytes) = parser.parse(text, is_last).ok()?
    {
        if parser.fields.len() != width && !parser.is_blank() {
            return None;
        }
        if parser.has_stray_quote(text) {
            quotes = Quotes::Stray;
        }
        text = &text[bytes..];
    }
    (text.len() < WINDOW_BYTES / 2).then_some(quotes)
}
