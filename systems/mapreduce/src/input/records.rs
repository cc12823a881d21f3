//! The records of a range as a mapper reads them, in each input format.

use std::io::Write;
use std::ops::Range;

use memchr::{memchr, memmem};

use super::decode::is_splittable;
use super::json::JsonLines;
use super::lines::{LineBlock, LineBlocks};
use super::parquet;
use super::plan::TablePlan;
use super::source::{BLOCK_BYTES, Frame, RecordSource};
use super::table::{ROW_BYTES_MAX, Table};
use super::text::Reading;
use crate::api::{TableFormat, or_tab};
use crate::attempt::TaskError;
use crate::rows::RowBuffer;

/// Most bytes of the malformed rows that are skipped in one range. They are held until it is read.
const BAD_BYTES_MAX: usize = 64 << 20;

/// Rows that are added to a buffer between two looks at its size, unless they are long.
const STEP_ROWS: usize = 64;

/// A malformed row that was left out.
pub(crate) struct BadRow {
    /// Where it is, and what is wrong with it.
    pub(crate) reason: String,
    pub(crate) text: Vec<u8>,
}

/// What becomes of a record.
enum Target<'t> {
    /// It is appended as a mapper reads it.
    Text(&'t mut Vec<u8>),
    Row(&'t TablePlan, &'t mut RowBuffer),
}

/// How records are found.
enum Framing<'a> {
    Lines,
    Delimited(&'a [u8]),
    /// From a beginning to an end, both included.
    Between(&'a [u8], &'a [u8]),
    /// Of this size, and what a mapper reads behind each.
    Fixed(usize, &'static [u8]),
    Json(JsonLines<'a>),
    Rows(Box<Table>),
}

/// What a mapper reads of a line's key, which in Hadoop is its offset or its first field.
struct Keys<'a> {
    /// What ends the first field, if that is the key.
    end: Option<&'a [u8]>,
    /// What follows the key, if the mapper reads it.
    separator: Option<&'a [u8]>,
}

impl Keys<'_> {
    fn append_line(&self, offset: u64, line: &[u8], out: &mut Vec<u8>) {
        let pair = self.end.map(|end| match memmem::find(line, end) {
            Some(at) => (&line[..at], &line[at + end.len()..]),
            None => (line, &[][..]),
        });
        if let Some(separator) = self.separator {
            match pair {
                Some((key, _)) => out.extend_from_slice(key),
                None => write!(out, "{offset}").expect("a vector takes everything"),
            }
            out.extend_from_slice(separator);
        }
        out.extend_from_slice(pair.map_or(line, |(_, value)| value));
        out.push(b'\n');
    }
}

impl<'a> RecordSource<'a> {
    /// Opens it for [`RecordReader::next_block`].
    pub(crate) fn blocks(self) -> Result<RecordReader<'a>, TaskError> {
        self.open(false, None)
    }

    /// Opens it for [`RecordReader::next_record`].
    pub(crate) fn records(self) -> Result<RecordReader<'a>, TaskError> {
        self.open(true, None)
    }

    fn lines(self, span: Range<u64>, reading: &Reading) -> Result<LineBlocks<'a>, TaskError> {
        if self.spec.reads_parquet() {
            return parquet::lines(self, reading);
        }
        LineBlocks::open(self.files, self.range, span, reading)
    }

    pub(super) fn open(
        self,
        by_record: bool,
        plan: Option<&'a TablePlan>,
    ) -> Result<RecordReader<'a>, TaskError> {
        let Self { spec, range, record_bytes_max: mut bytes_max, .. } = self;
        let settings = &spec.settings;
        let mut span = range.span();
        let framing = if settings.table == Some(TableFormat::Jsonl) {
            Framing::Json(JsonLines::new(self, plan))
        } else if spec.row_delimiter().is_some() {
            bytes_max = bytes_max.min(ROW_BYTES_MAX);
            Framing::Rows(Box::new(Table::open(self, plan, &mut span)?))
        } else if let Some(size) = settings.record_bytes {
            if !is_splittable(&range.file) {
                return Err(TaskError::input(format!(
                    "{} is named like a compressed file, and records of a fixed size are read as stored",
                    range.shown_name()
                )));
            }
            span = span.start.next_multiple_of(size as u64)..span.end.next_multiple_of(size as u64);
            // No word or match of a built-in job spans two records.
            Framing::Fixed(size, if spec.has_user_code() || spec.is_sort() { b"" } else { b"\n" })
        } else if let Some(begin) = &settings.record_begin
            && let Some(end) = &settings.record_end
        {
            Framing::Between(begin.as_bytes(), end.as_bytes())
        } else if let Some(delimiter) = &settings.record_delimiter {
            Framing::Delimited(delimiter.as_bytes())
        } else {
            Framing::Lines
        };
        let reads_keys = settings.ignore_input_key == Some(false);
        let separator = reads_keys.then(|| or_tab(&settings.map_input_separator));
        let keys = Keys { end: settings.input_key_end.as_deref().map(str::as_bytes), separator };
        let is_framed =
            by_record || !matches!(framing, Framing::Lines) || keys.end.or(separator).is_some();
        let reading = if is_framed { self.reading().unframed() } else { self.reading() };
        let lines = self.lines(span, &reading)?;
        let (name, buffer) = (range.shown_name(), Vec::new());
        Ok(RecordReader {
            lines,
            name,
            framing,
            keys,
            is_framed,
            bytes_max,
            buffer,
            start: 0,
            offset: 0,
            is_last: false,
            bad_rows: None,
            bad_rows_max: settings.skip_bad_records,
        })
    }
}

/// Reads the records that a range owns.
pub(crate) struct RecordReader<'a> {
    /// What they are read from.
    pub(crate) lines: LineBlocks<'a>,
    name: &'a str,
    framing: Framing<'a>,
    keys: Keys<'a>,
    /// Plain lines are passed on without a look at each, and may then have any length.
    is_framed: bool,
    bytes_max: usize,
    buffer: Vec<u8>,
    /// The first unread byte in the buffer, and its offset in the file.
    start: usize,
    offset: u64,
    /// Whether nothing follows the buffer.
    is_last: bool,
    /// `None` unless whoever reads has promised to keep them.
    bad_rows: Option<Vec<BadRow>>,
    bad_rows_max: Option<usize>,
}

impl RecordReader<'_> {
    /// What each run of a mapper reads before its records.
    pub(crate) fn header(&self) -> &[u8] {
        if let Framing::Rows(table) = &self.framing { &table.header } else { &[] }
    }

    /// The names in the header of CSV or TSV.
    pub(crate) fn column_names(&self) -> &[String] {
        if let Framing::Rows(table) = &self.framing { &table.names } else { &[] }
    }

    /// Leaves out as many malformed rows as the job allows. One reader of the range has to [keep](Self::take_bad_rows) them.
    pub(crate) fn skip_bad_rows(&mut self) {
        self.bad_rows.get_or_insert_default();
    }

    /// Those that were left out.
    pub(crate) fn take_bad_rows(&mut self) -> Vec<BadRow> {
        self.bad_rows.take().unwrap_or_default()
    }

    /// The members of JSON that the job reads, and that no row has had so far.
    pub(crate) fn absent_members(&self) -> Vec<&str> {
        if let Framing::Json(json) = &self.framing { json.absent() } else { Vec::new() }
    }

    /// Whether rows of TSV had what a job writes as an escape, which their dialect takes for text.
    pub(crate) fn has_unread_escapes(&self) -> bool {
        matches!(&self.framing, Framing::Rows(table) if table.has_unread_escapes == Some(true))
    }

    /// Whether the last block so far ends within a line.
    pub(crate) fn is_open(&self) -> bool {
        !self.is_framed && self.lines.is_open()
    }

    /// The next bytes for a mapper, and how many records end in them.
    pub(crate) fn next_block(&mut self) -> Result<Option<(u64, LineBlock)>, TaskError> {
        if !self.is_framed {
            return Ok(self.lines.next()?.map(|block| (block.feeds(), block)));
        }
        let (mut bytes, mut records) = (Vec::new(), 1);
        let Some(offset) = self.next_record(&mut bytes)? else { return Ok(None) };
        while bytes.len() < BLOCK_BYTES && self.next_record(&mut bytes)?.is_some() {
            records += 1;
        }
        Ok(Some((records, LineBlock { offset, bytes: bytes.into() })))
    }

    /// Appends the next record, with a line feed unless records have a fixed size. Answers its offset.
    pub(crate) fn next_record(&mut self, out: &mut Vec<u8>) -> Result<Option<u64>, TaskError> {
        self.next(&mut Target::Text(out))
    }

    /// Adds a few rows of a table to a buffer, and answers whether more may follow.
    pub(super) fn push_rows(
        &mut self,
        plan: &TablePlan,
        buffer: &mut RowBuffer,
    ) -> Result<bool, TaskError> {
        let end = self.offset + BLOCK_BYTES as u64;
        for _ in 0..STEP_ROWS {
            if self.next(&mut Target::Row(plan, buffer))?.is_none() {
                return Ok(false);
            }
            if self.offset > end {
                break;
            }
        }
        Ok(true)
    }

    fn next(&mut self, target: &mut Target<'_>) -> Result<Option<u64>, TaskError> {
        assert!(self.is_framed, "it was opened for blocks");
        loop {
            let offset = self.offset;
            let frame = if self.start < self.buffer.len() {
                self.frame(target)
            } else {
                Ok(Frame::Incomplete)
            };
            let frame =
                frame.map_err(|fault| TaskError::input(format!("{} {fault}", self.place())))?;
            match frame {
                Frame::Incomplete if self.is_last => return Ok(None),
                Frame::Incomplete => self.fill()?,
                Frame::Bad(bytes, fault) => self.skip(bytes, &fault)?,
                Frame::Record(bytes) | Frame::Gap(bytes) => {
                    self.start += bytes;
                    self.offset += bytes as u64;
                    if matches!(frame, Frame::Record(_)) {
                        return Ok(Some(offset));
                    }
                }
            }
        }
    }

    /// Passes a malformed row, or fails with it.
    fn skip(&mut self, bytes: usize, fault: &str) -> Result<(), TaskError> {
        let reason = format!("{} {fault}", self.place());
        let refuse = |remark| Err(TaskError::input(format!("{reason}{remark}")));
        let Some(kept) = &mut self.bad_rows else { return refuse("") };
        let Some(allowed) = self.bad_rows_max else {
            return refuse("; --skip-bad-records sets such rows aside");
        };
        if kept.len() == allowed {
            return refuse("; that is one more than --skip-bad-records allows");
        }
        if kept.iter().map(|row| row.text.len()).sum::<usize>() + bytes > BAD_BYTES_MAX {
            return refuse("; a task skips at most 64 MiB of a file");
        }
        let mut text = self.buffer[self.start..][..bytes].to_vec();
        text.extend((!text.ends_with(b"\n")).then_some(b'\n'));
        kept.push(BadRow { reason, text });
        self.start += bytes;
        self.offset += bytes as u64;
        Ok(())
    }

    fn place(&self) -> String {
        format!("the record at byte {} of {}", self.offset, self.name)
    }

    fn frame(&mut self, target: &mut Target<'_>) -> Result<Frame, String> {
        let (rest, is_last) = (&self.buffer[self.start..], self.is_last);
        let (end, end_bytes, out) = match (&mut self.framing, target) {
            (Framing::Rows(table), target) => {
                return table_row(table, rest, self.offset, is_last, target);
            }
            (Framing::Json(json), target) => {
                return Ok(json_line(json, rest, self.lines.end_byte(), is_last, target));
            }
            (_, Target::Row(..)) => unreachable!("only tables have rows"),
            (Framing::Lines, Target::Text(out)) => (memchr(self.lines.end_byte(), rest), 1, out),
            (Framing::Delimited(delimiter), Target::Text(out)) => {
                (memmem::find(rest, delimiter), delimiter.len(), out)
            }
            (Framing::Between(begin, end), Target::Text(out)) => {
                return between(rest, begin, end, is_last, out);
            }
            (Framing::Fixed(size, end), Target::Text(out)) => {
                return match rest.get(..*size) {
                    Some(record) => {
                        out.extend_from_slice(record);
                        out.extend_from_slice(end);
                        Ok(Frame::Record(*size))
                    }
                    None if is_last => Err(format!("has only {} of {size} bytes", rest.len())),
                    None => Ok(Frame::Incomplete),
                };
            }
        };
        if end.is_none() && !is_last {
            return Ok(Frame::Incomplete);
        }
        let mut line = &rest[..end.unwrap_or(rest.len())];
        if matches!(self.framing, Framing::Lines) && self.lines.is_text() && end.is_some() {
            line = line.strip_suffix(b"\r").unwrap_or(line);
        }
        let bytes = end.map_or(rest.len(), |end| end + end_bytes);
        self.keys.append_line(self.offset, line, out);
        Ok(Frame::Record(bytes))
    }

    /// Doubles what is unread, so that a long record is not searched again for each piece.
    fn fill(&mut self) -> Result<(), TaskError> {
        self.buffer.drain(..std::mem::take(&mut self.start));
        if self.buffer.len() > self.bytes_max {
            let doubt = if matches!(self.framing, Framing::Rows(_)) {
                " has a quote that never closes, or"
            } else {
                ""
            };
            return Err(TaskError::too_long(self.place() + doubt, self.bytes_max));
        }
        let wanted = (2 * self.buffer.len()).min(self.bytes_max);
        while self.buffer.len() <= wanted {
            let Some(block) = self.lines.next()? else {
                self.is_last = true;
                break;
            };
            if self.buffer.is_empty() {
                self.offset = block.offset;
            }
            self.buffer.extend_from_slice(&block.bytes);
        }
        Ok(())
    }
}

fn table_row(
    table: &mut Table,
    rest: &[u8],
    offset: u64,
    is_last: bool,
    target: &mut Target<'_>,
) -> Result<Frame, String> {
    let frame = table.frame(rest, offset, is_last)?;
    let Frame::Record(bytes) = frame else { return Ok(frame) };
    match target {
        Target::Text(out) => table.append(rest, out),
        Target::Row(plan, buffer) => {
            let rows = buffer.rows();
            if let Err(fault) = table.push(rest, plan, buffer) {
                buffer.truncate(rows);
                return Ok(Frame::Bad(bytes, fault));
            }
        }
    }
    Ok(frame)
}

fn json_line(
    json: &mut JsonLines<'_>,
    rest: &[u8],
    line_end: u8,
    is_last: bool,
    target: &mut Target<'_>,
) -> Frame {
    let bytes = match memchr(line_end, rest) {
        Some(end) => end + 1,
        None if is_last => rest.len(),
        None => return Frame::Incomplete,
    };
    let line = rest[..bytes].trim_ascii();
    let taken = match target {
        _ if line.is_empty() => return Frame::Gap(bytes),
        Target::Text(out) => {
            let length = out.len();
            json.append(line, out).inspect_err(|_| out.truncate(length))
        }
        Target::Row(plan, buffer) => {
            let rows = buffer.rows();
            json.push(line, plan, buffer).inspect_err(|_| buffer.truncate(rows))
        }
    };
    match taken {
        Ok(()) => Frame::Record(bytes),
        Err(fault) => Frame::Bad(bytes, fault),
    }
}

/// As Hadoop's `StreamXmlRecordReader` has it, such a record is a key with an empty value.
fn between(
    rest: &[u8],
    begin: &[u8],
    end: &[u8],
    is_last: bool,
    out: &mut Vec<u8>,
) -> Result<Frame, String> {
    match memmem::find(rest, begin) {
        Some(0) => {}
        Some(at) => return Ok(Frame::Gap(at)),
        None if rest.len() > begin.len() => return Ok(Frame::Gap(rest.len() - begin.len())),
        None => return Ok(Frame::Incomplete),
    }
    match memmem::find(&rest[begin.len()..], end) {
        Some(at) => {
            let record = &rest[..begin.len() + at + end.len()];
            out.extend_from_slice(record);
            out.extend_from_slice(b"\t\n");
            Ok(Frame::Record(record.len()))
        }
        None if is_last => Err(format!("never ends with {}", String::from_utf8_lossy(end))),
        None => Ok(Frame::Incomplete),
    }
}
