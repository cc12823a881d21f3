//! CSV and TSV files: their dialect, their header, and where their splits begin.
//!
//! Whether a line end lies within quotes is certain only from the beginning of the file. So both neighbours of
//! a cut guess the next row from the bytes behind it, alike. The first split starts rightly, and one that
//! starts rightly and ends within quotes fails. A wrong guess thus fails the job, and never changes its result.

use std::ops::Range;

use super::lines::LineBlocks;
use super::padding::Padding;
use super::plan::{Chosen, TablePlan, make_distinct, numbered, push_text};
use super::row::{Malformed, RowParser};
use super::source::{Frame, RecordSource};
use crate::api::{Dialect, Header, TableFormat, position_of};
use crate::attempt::{TaskError, quoted};
use crate::hive;
use crate::rows::RowBuffer;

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
    /// Whether an empty line is a row, as it is in a table of one column.
    has_empty_rows: bool,
    /// `None` unless the first row is as a spreadsheet writes it.
    padding: Option<Padding>,
    /// The header as the mapper reads it, if it does.
    pub(super) header: Vec<u8>,
    /// The names of the columns.
    pub(super) names: Vec<String>,
    /// Whether a row had an escape of a field. Only standard TSV under the name of a job's plain output is searched.
    pub(super) has_unread_escapes: Option<bool>,
}

/// The names in a file's header; none if it is blank.
pub(super) fn names(source: RecordSource<'_>) -> Result<Vec<String>, TaskError> {
    Ok(Table::open(source, Some(&TablePlan::default()), &mut (0..0))?.names)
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
    pub(super) fn open(
        source: RecordSource<'_>,
        plan: Option<&TablePlan>,
        span: &mut Range<u64>,
    ) -> Result<Self, TaskError> {
        let name = source.range.shown_name();
        let mut lines = source.unframed(0..u64::MAX)?;
        let table = Self::of_head(source, plan, &Window::read(&mut lines)?, lines.end_byte());
        let mut table =
            table.map_err(|fault| TaskError::input(format!("the first row of {name} {fault}")))?;
        if !lines.is_decoded() {
            *span = table.next_row(source, span.start)?..table.next_row(source, span.end)?;
            table.is_cut = span.end < u64::MAX;
        }
        if let Some(padding) = table.padding.as_mut().filter(|_| table.is_cut) {
            padding.cut_before(&Window::read(&mut source.unframed(span.end..u64::MAX)?)?.text);
        }
        if span.start > span.end {
            return Err(TaskError::input(format!(
                "the rows of {name} cannot be told apart; give --no-split"
            )));
        }
        Ok(table)
    }

    fn of_head(
        source: RecordSource<'_>,
        plan: Option<&TablePlan>,
        head: &Window,
        line_end: u8,
    ) -> Result<Self, String> {
        let spec = source.spec;
        let is_csv = spec.settings.table == Some(TableFormat::Csv);
        let lines = head.text.split_inclusive(|byte| *byte == line_end);
        let skipped: usize =
            lines.take(spec.settings.skip_lines.unwrap_or(0)).map(<[u8]>::len).sum();
        let (delimiters, all) = match &head.text[skipped..] {
            // Excel's way to name the delimiter.
            [b's', b'e', b'p', b'=', delimiter, b'\r', b'\n', rest @ ..]
            | [b's', b'e', b'p', b'=', delimiter, b'\r' | b'\n', rest @ ..] => {
                (std::slice::from_ref(delimiter), rest)
            }
            text => (if is_csv { DELIMITERS } else { b"\t" }, text),
        };
        let is_blank = |line: &&[u8]| line.iter().all(|byte| b" \r\n".contains(byte));
        let blank: usize = all
            .split_inclusive(|byte| b"\r\n".contains(byte))
            .take_while(is_blank)
            .map(<[u8]>::len)
            .sum();
        let text = &all[blank..];
        let delimiters = spec.stored_delimiter().map_or(delimiters, str::as_bytes);
        let parsers = delimiters
            .iter()
            .map(|&delimiter| RowParser::of_file(delimiter, line_end, spec.settings.dialect));
        let (mut parser, width) = recognise(parsers, text, head.is_last)?;
        let first_bytes = parser
            .parse(text, head.is_last)
            .map_err(|fault| format!("{fault}{}", advice(&parser, text)))?;
        let first_bytes =
            first_bytes.ok_or("is over 1 MiB long, or has a quote that never closes")?;
        let header = spec.header();
        let names =
            if text.is_empty() { Vec::new() } else { column_names(&mut parser, text, header) };
        if header == Header::Skip
            && plan.is_some()
            && spec.settings.skip_lines.is_none()
            && is_title(&parser)
        {
            return Err(format!(
                "looks like a title: {}; give --skip-lines, with 0 if it is the header",
                quoted(&text[..first_bytes])
            ));
        }
        let before_body = match header {
            Header::None => head.text.len() - all.len(),
            _ => head.text.len() - text.len() + first_bytes,
        };
        let may_be_padded = width > 1 && text[..first_bytes].ends_with(b"\r\n");
        let mut table = Self {
            padding: may_be_padded.then(|| Padding::new(parser.delimiter)),
            parser,
            width,
            body: if text.is_empty() { u64::MAX } else { head.offset + before_body as u64 },
            delimiter: if is_csv { b',' } else { b'\t' },
            columns: choose(source, plan, &names)?,
            is_cut: false,
            has_empty_rows: width == 1 && spec.settings.typed_rows,
            header: Vec::new(),
            has_unread_escapes: may_be_fields(source).then_some(false),
            names,
        };
        if header == Header::Keep {
            let mut kept = Vec::new();
            table.append(text, &mut kept);
            table.header = kept;
        }
        table.parser.null = spec.null_field().map(Vec::from);
        Ok(table)
    }

    /// Where a row starts at or soon behind a cut; `u64::MAX` if no line does.
    fn next_row(&mut self, source: RecordSource<'_>, cut: u64) -> Result<u64, TaskError> {
        if cut == 0 {
            return Ok(0);
        }
        let Window { offset, mut text, is_last } =
            Window::read(&mut source.unframed(cut.max(self.body)..u64::MAX)?)?;
        if !self.parser.dialect.has_quotes()
            || are_rows(&mut self.parser, self.width, &text, is_last) == Some(Quotes::Regular)
        {
            return Ok(offset);
        }
        text.insert(0, b'"');
        let rest_of_row = self.parser.parse(&text, is_last).ok().flatten();
        let rows_follow = |&bytes: &usize| {
            are_rows(&mut self.parser, self.width, &text[bytes..], is_last).is_some()
        };
        Ok(rest_of_row.filter(rows_follow).map_or(offset, |bytes| offset + bytes as u64 - 1))
    }

    /// Finds the row that `text`, at this offset, begins with.
    pub(super) fn frame(
        &mut self,
        text: &[u8],
        offset: u64,
        is_last: bool,
    ) -> Result<Frame, String> {
        if offset < self.body {
            return Ok(Frame::Gap(text.len().min((self.body - offset) as usize)));
        }
        let bytes = match self.parser.parse(text, is_last) {
            Ok(Some(bytes)) => bytes,
            Ok(None) => return Ok(Frame::Incomplete),
            Err(fault) => return self.malformed(fault, text, is_last),
        };
        let row = &text[..bytes];
        let fields = self.parser.fields.len();
        let width = self.width;
        // What is left of a CR LF among rows that end with CR.
        let is_leftover = self.parser.line_end == b'\r' && matches!(row, [b'\n']);
        if fields == 1 && self.parser.fields[0].is_empty() && (!self.has_empty_rows || is_leftover)
        {
            Ok(Frame::Gap(bytes))
        } else if fields == width {
            if self.has_unread_escapes == Some(false) {
                self.has_unread_escapes = Some(hive::has_escape(row));
            }
            Ok(match &mut self.padding {
                Some(padding) => padding.frame(text, bytes, offset, is_last),
                None => Frame::Record(bytes),
            })
        } else if self.parser.is_blank(text) {
            Ok(Frame::Gap(bytes))
        } else {
            let advice = advice(&self.parser, row);
            Ok(Frame::Bad(
                bytes,
                format!("has {fields} fields, and the first row {width}: {}{advice}", quoted(row)),
            ))
        }
    }

    /// Where a row with wrong quotes ends is not known, so its first line is taken for all of it.
    fn malformed(&self, fault: Malformed, text: &[u8], is_last: bool) -> Result<Frame, String> {
        let end = memchr::memchr(self.parser.line_end, text);
        let line = &text[..end.map_or(text.len(), |end| end + 1)];
        let advice = advice(&self.parser, line);
        if fault != Malformed::BehindQuote && self.is_cut {
            // The next split may have begun within this row, so it must not be skipped.
            return Err(format!("{fault} within its split; try --no-split{advice}"));
        }
        if end.is_none() && !is_last {
            return Ok(Frame::Incomplete);
        }
        Ok(Frame::Bad(line.len(), format!("{fault}: {}{advice}", quoted(line))))
    }

    /// Appends the row that was found last, as a mapper reads it.
    pub(super) fn append(&mut self, text: &[u8], out: &mut Vec<u8>) {
        let Some(columns) = &self.columns else {
            return self.parser.append_row(text, self.delimiter, out);
        };
        for (place, column) in columns.iter().enumerate() {
            out.extend((place > 0).then_some(b'\t'));
            match column {
                Chosen::Stored(column) => self.parser.append_field(text, *column, out),
                Chosen::Constant(field) => out.extend_from_slice(field),
            }
        }
        out.push(b'\n');
    }

    /// Appends its values to a buffer. After an error, that may have some of them.
    pub(super) fn push(
        &mut self,
        text: &[u8],
        plan: &TablePlan,
        buffer: &mut RowBuffer,
    ) -> Result<(), String> {
        let chosen = self.columns.as_deref().unwrap_or_default();
        for ((chosen, column), values) in chosen.iter().zip(&plan.columns).zip(&mut buffer.columns)
        {
            match chosen {
                Chosen::Stored(at) => push_text(column, self.parser.value(text, *at), values)?,
                Chosen::Constant(field) => {
                    push_text(column, hive::field_value(field).as_deref(), values)?
                }
            }
        }
        Ok(())
    }
}

fn may_be_fields(source: RecordSource<'_>) -> bool {
    let settings = &source.spec.settings;
    let name = source.range.shown_name().rsplit('/').next().unwrap_or_default();
    settings.table == Some(TableFormat::Tsv)
        && settings.dialect == Dialect::Standard
        && name.starts_with("part-")
        && !name.contains(".tsv")
}

/// Whether the row that was parsed last is one cell, which a spreadsheet has padded to the width of its table.
fn is_title(parser: &RowParser) -> bool {
    parser.fields.len() > 2 && parser.fields[1..].iter().all(Range::is_empty)
}

/// The names in the row that was parsed last, or `column1` and so on if that is no header.
fn column_names(parser: &mut RowParser, text: &[u8], header: Header) -> Vec<String> {
    let width = parser.fields.len();
    let name = |column| match header {
        Header::None => format!("column{}", column + 1),
        _ => String::from_utf8_lossy(parser.text(text, column)).trim().to_owned(),
    };
    let mut names = Vec::from_iter((0..width).map(name));
    make_distinct(&mut names);
    names
}

/// The columns that a job reads of a file; `None` for rows as they are.
fn choose(
    source: RecordSource<'_>,
    plan: Option<&TablePlan>,
    names: &[String],
) -> Result<Option<Vec<Chosen<usize>>>, String> {
    let find = |name: &str| position_of(names, name).or_else(|| numbered(name, names.len()));
    let choose = |name| Chosen::find(find(name), source, name, names);
    Ok(match (plan, &source.spec.settings.columns) {
        _ if names.is_empty() => None,
        (Some(plan), _) => Some(plan.choose(source, names, find)?),
        (None, Some(chosen)) => Some(chosen.split(',').map(choose).collect::<Result<_, _>>()?),
        (None, None) => {
            source.spec.pipes_fields().then(|| (0..names.len()).map(Chosen::Stored).collect())
        }
    })
}

/// The flag that may make a malformed row right. Dialects are not guessed: most rows are valid in several, with
/// other values.
fn advice(parser: &RowParser, row: &[u8]) -> &'static str {
    let is_escaped = |byte| memchr::memmem::find(row, &[b'\\', byte]).is_some();
    if parser.dialect != Dialect::Standard {
        ""
    } else if is_escaped(b'"') {
        "; --dialect spark or mysql reads quotes behind a backslash"
    } else if is_escaped(parser.delimiter) || is_escaped(parser.line_end) {
        "; --dialect mysql or postgres reads what a backslash escapes"
    } else if parser.delimiter == b'\t' && row.contains(&b'"') {
        "; --dialect unquoted or postgres reads quotes as text"
    } else {
        "; see --delimiter, --dialect and --skip-lines"
    }
}

/// The parser with which a file's beginning is a table, and the fields of its first row.
fn recognise(
    parsers: impl Iterator<Item = RowParser>,
    text: &[u8],
    is_last: bool,
) -> Result<(RowParser, usize), String> {
    let mut candidates = Vec::from_iter(parsers.map(|mut parser| {
        let RowParser { delimiter, line_end, .. } = parser;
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
        if parser.fields.len() != width && !parser.is_blank(text) {
            return None;
        }
        if parser.has_stray_quote(text) {
            quotes = Quotes::Stray;
        }
        text = &text[bytes..];
    }
    (text.len() < WINDOW_BYTES / 2).then_some(quotes)
}
