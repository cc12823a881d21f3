//! The lines of a split.
//!
//! A split owns the lines that start in it: it skips to behind its first line end unless it begins
//! the file, and reads on behind its end until its last line is whole. So every line of a file
//! belongs to exactly one of the splits that cover it, wherever these begin. What has to be decoded
//! from its beginning belongs to the first split as a whole, and so does an archive.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::{Buf, Bytes, BytesMut};
use memchr::{memchr, memchr_iter, memrchr};

use super::text::{Form, HEAD_BYTES, LineEnd, Reading};
use crate::api::FileRange;
use crate::attempt::{InputFile, Pieces, TaskError, TaskFiles};

/// Bytes read at first to complete the last line of a split, and afterwards.
const TAIL_BYTES: [u64; 2] = [64 << 10, 1 << 20];

/// Lines of a file: whole ones, unless it is read for a command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LineBlock {
    /// Where the first line starts: in the file, or in what it contains.
    pub(crate) offset: u64,
    /// Lines, each with its line feed, which only the last line of a file may lack.
    pub(crate) bytes: Bytes,
}

impl LineBlock {
    /// The lines without their line feeds.
    pub(crate) fn lines(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = self.bytes.as_ref();
        std::iter::from_fn(move || {
            if rest.is_empty() {
                return None;
            }
            let end = memchr(b'\n', rest).unwrap_or(rest.len());
            let line = &rest[..end];
            rest = rest.get(end + 1..).unwrap_or(&[]);
            Some(line)
        })
    }

    /// The number of line feeds.
    pub(crate) fn feeds(&self) -> u64 {
        memchr_iter(b'\n', &self.bytes).count() as u64
    }
}

enum State {
    /// Looking for the first line end.
    Skip,
    /// Within the split.
    Within,
    /// Behind its end, completing the last line. The number of windows opened so far.
    Tail(usize),
    Done,
}

/// Reads the lines that a range of a file owns.
pub(crate) struct LineBlocks<'a> {
    file: Arc<dyn InputFile>,
    name: &'a str,
    reading: Reading,
    /// See [`Metered`].
    consumed: Arc<AtomicU64>,
    /// How line ends are written; `None` where no byte is to be changed.
    ends: Option<LineEnd>,
    /// Whether the pieces are what a file contains, rather than a range of it.
    is_decoded: bool,
    pieces: Box<dyn Pieces + 'a>,
    /// Where the next piece starts.
    position: u64,
    /// Bytes to leave out first: the byte-order mark.
    mark: usize,
    state: State,
    /// The beginning of a line whose end has not been read, and where it starts.
    carry: Vec<u8>,
    carry_offset: u64,
    /// Whether the last line so far has no end yet.
    is_open: bool,
    /// Whether a carriage return waits for what follows it.
    has_return: bool,
    ready: VecDeque<LineBlock>,
}

impl<'a> LineBlocks<'a> {
    /// Opens the bytes `span` of a range's file.
    pub(super) fn open(
        files: &'a dyn TaskFiles,
        range: &'a FileRange,
        span: Range<u64>,
        reading: &Reading,
    ) -> Result<Self, TaskError> {
        let file = files.open(range)?;
        let name = range.shown_name();
        let end = span.end.min(file.size());
        let span = span.start.min(file.size())..end;
        let is_whole = span.start == 0 && end == file.size();
        let (mut state, position) = match span.start {
            start if start == 0 || reading.is_aligned => (State::Within, start),
            // The byte before the split tells whether a line starts at its very beginning.
            start => (State::Skip, start - 1),
        };
        let mut form = Form::Binary;
        let mut pieces = None;
        if reading.is_text {
            let head_end = if is_whole { end } else { HEAD_BYTES as u64 };
            let peeked = Peeked::new(file.read(0..head_end))?;
            form = Form::of(&peeked.head, name, reading)?;
            pieces = is_whole.then(|| Box::new(peeked) as Box<dyn Pieces + 'a>);
        }
        let is_decoded = matches!(form, Form::Compressed(_) | Form::Encoded(..));
        let is_indivisible = is_decoded || form == Form::Container;
        let pieces = match pieces {
            Some(pieces) => pieces,
            None if is_indivisible && span.start > 0 => {
                state = State::Done;
                file.read(0..0)
            }
            None if is_indivisible => file.read(0..file.size()),
            // The first line starts behind the mark, and belongs to the first split.
            None if span.start == 0 => file.read(0..end.max(form.mark() as u64 + 1)),
            None => file.read(position..end),
        };
        let consumed = Arc::<AtomicU64>::default();
        let pieces: Box<dyn Pieces + 'a> =
            Box::new(Metered { pieces, last: 0, consumed: consumed.clone() });
        let (form, pieces) = match state {
            State::Done => (form, pieces),
            _ => form.decode(pieces, name, reading)?,
        };
        Ok(Self {
            ends: form.line_end(),
            is_decoded,
            position,
            mark: if span.start == 0 { form.mark() } else { 0 },
            state,
            carry_offset: position,
            ..Self::of_decoded(file.into(), name, pieces, consumed, reading)
        })
    }

    /// All lines of `pieces`, which were decoded from a file.
    pub(super) fn of_decoded(
        file: Arc<dyn InputFile>,
        name: &'a str,
        pieces: Box<dyn Pieces + 'a>,
        consumed: Arc<AtomicU64>,
        reading: &Reading,
    ) -> Self {
        Self {
            file,
            name,
            reading: *reading,
            consumed,
            ends: Some(LineEnd::Feed),
            is_decoded: true,
            pieces,
            position: 0,
            mark: 0,
            state: State::Within,
            carry: Vec::new(),
            carry_offset: 0,
            is_open: false,
            has_return: false,
            ready: VecDeque::new(),
        }
    }

    /// Whether what is read differs from the bytes of the file by more than line ends.
    pub(crate) fn is_decoded(&self) -> bool {
        self.is_decoded
    }

    /// Stored bytes that are done with.
    pub(crate) fn consumed(&self) -> u64 {
        self.consumed.load(Ordering::Relaxed)
    }

    /// Whether the file was recognised as text.
    pub(crate) fn is_text(&self) -> bool {
        self.ends.is_some()
    }

    /// Whether the last line so far lacks its end.
    pub(crate) fn is_open(&self) -> bool {
        self.is_open
    }

    /// The next lines; `None` when there are no more.
    pub(crate) fn next(&mut self) -> Result<Option<LineBlock>, TaskError> {
        loop {
            if let Some(mut block) = self.ready.pop_front() {
                self.clean(&mut block.bytes);
                if block.bytes.is_empty() {
                    continue;
                }
                return Ok(Some(block));
            }
            if matches!(self.state, State::Done) {
                // What a carriage return waited for did not come.
                let is_last = std::mem::take(&mut self.has_return);
                let offset = self.position;
                return Ok(is_last.then(|| LineBlock { offset, bytes: Bytes::from_static(b"\r") }));
            }
            match self.pieces.next()? {
                Some(piece) => self.take(piece)?,
                None => self.end_of_pieces(),
            }
        }
    }

    fn take(&mut self, mut piece: Bytes) -> Result<(), TaskError> {
        let end = self.end_byte();
        let marked = self.mark.min(piece.len());
        piece.advance(marked);
        self.mark -= marked;
        self.position += marked as u64;
        if matches!(self.state, State::Skip) {
            match memchr(end, &piece) {
                None => {
                    self.position += piece.len() as u64;
                    return Ok(());
                }
                Some(at) => {
                    piece.advance(at + 1);
                    self.position += at as u64 + 1;
                    self.state = State::Within;
                }
            }
        }
        let is_tail = matches!(self.state, State::Tail(_));
        if !self.reading.whole_lines {
            let first_end = memchr(end, &piece).filter(|_| is_tail);
            self.give(piece.split_to(first_end.map_or(piece.len(), |at| at + 1)));
            if first_end.is_some() {
                self.state = State::Done;
            }
            return Ok(());
        }
        if !self.carry.is_empty() {
            let head = memchr(end, &piece).map_or(piece.len(), |at| at + 1);
            self.carry.extend_from_slice(&piece[..head]);
            self.position += head as u64;
            piece.advance(head);
            if self.carry.last() == Some(&end) {
                self.give_carry();
                if is_tail {
                    self.state = State::Done;
                    return Ok(());
                }
            }
        }
        if let Some(at) = memrchr(end, &piece) {
            self.give(piece.split_to(at + 1));
        }
        if !piece.is_empty() {
            if self.carry.is_empty() {
                self.carry_offset = self.position;
            }
            self.carry.extend_from_slice(&piece);
            self.position += piece.len() as u64;
        }
        if self.carry.len() > self.reading.line_bytes_max {
            let what = format!("the line at byte {} of {}", self.carry_offset, self.name);
            return Err(TaskError::too_long(what, self.reading.line_bytes_max));
        }
        Ok(())
    }

    fn end_of_pieces(&mut self) {
        let window = match self.state {
            State::Skip | State::Done => {
                self.state = State::Done;
                return;
            }
            State::Within => 0,
            State::Tail(window) => window,
        };
        let has_begun =
            if self.reading.whole_lines { !self.carry.is_empty() } else { self.is_open };
        if !has_begun
            || self.reading.is_aligned
            || self.is_decoded
            || self.position >= self.file.size()
        {
            // The last line of the file may lack its end.
            if !self.carry.is_empty() {
                self.give_carry();
            }
            self.state = State::Done;
            return;
        }
        let bytes = TAIL_BYTES[window.min(1)];
        self.pieces = self.file.read(self.position..self.position.saturating_add(bytes));
        self.state = State::Tail(window + 1);
    }

    fn give(&mut self, bytes: Bytes) {
        let offset = self.position;
        self.position += bytes.len() as u64;
        self.push(LineBlock { offset, bytes });
    }

    fn give_carry(&mut self) {
        let bytes = Bytes::from(std::mem::take(&mut self.carry));
        self.push(LineBlock { offset: self.carry_offset, bytes });
    }

    fn push(&mut self, block: LineBlock) {
        if let Some(last) = block.bytes.last() {
            self.is_open = *last != self.end_byte();
            self.ready.push_back(block);
        }
    }

    /// What ends a line in the file.
    pub(super) fn end_byte(&self) -> u8 {
        self.ends.unwrap_or(LineEnd::Feed) as u8
    }

    /// Makes line feeds of all line ends.
    fn clean(&mut self, bytes: &mut Bytes) {
        let Some(end) = self.ends.filter(|_| !self.reading.keeps_ends) else { return };
        if !self.has_return && memchr(b'\r', bytes).is_none() {
            return;
        }
        let mut cleaned = BytesMut::with_capacity(bytes.len() + 1);
        if end == LineEnd::Return {
            cleaned.extend_from_slice(bytes);
            cleaned.iter_mut().filter(|byte| **byte == b'\r').for_each(|byte| *byte = b'\n');
            *bytes = cleaned.freeze();
            return;
        }
        if std::mem::take(&mut self.has_return) && bytes.first() != Some(&b'\n') {
            cleaned.extend_from_slice(b"\r");
        }
        let mut from = 0;
        for at in memchr_iter(b'\r', bytes) {
            let next = bytes.get(at + 1);
            // At the end of a whole line's block nothing can follow.
            let waits = next.is_none() && !self.reading.whole_lines;
            if next == Some(&b'\n') || waits {
                cleaned.extend_from_slice(&bytes[from..at]);
                from = at + 1;
                self.has_return = waits;
            }
        }
        cleaned.extend_from_slice(&bytes[from..]);
        *bytes = cleaned.freeze();
    }
}

/// Counts the bytes before the latest piece. Offsets of lines say nothing about progress in a compressed file.
struct Metered<'a> {
    pieces: Box<dyn Pieces + 'a>,
    last: u64,
    consumed: Arc<AtomicU64>,
}

impl Pieces for Metered<'_> {
    fn next(&mut self) -> Result<Option<Bytes>, TaskError> {
        let piece = self.pieces.next()?;
        if let Some(piece) = &piece {
            self.consumed.fetch_add(self.last, Ordering::Relaxed);
            self.last = piece.len() as u64;
        }
        Ok(piece)
    }
}

/// A stream whose beginning was looked at.
pub(super) struct Peeked<'a> {
    /// At least [`HEAD_BYTES`], unless there are no more.
    pub(super) head: Bytes,
    rest: Box<dyn Pieces + 'a>,
}

impl<'a> Peeked<'a> {
    pub(super) fn new(mut rest: Box<dyn Pieces + 'a>) -> Result<Self, TaskError> {
        let head = rest.next()?.unwrap_or_default();
        if head.len() >= HEAD_BYTES {
            return Ok(Self { head, rest });
        }
        let mut head = BytesMut::from(head);
        while head.len() < HEAD_BYTES
            && let Some(piece) = rest.next()?
        {
            head.extend_from_slice(&piece);
        }
        Ok(Self { head: head.freeze(), rest })
    }
}

impl Pieces for Peeked<'_> {
    fn next(&mut self) -> Result<Option<Bytes>, TaskError> {
        if self.head.is_empty() {
            self.rest.next()
        } else {
            Ok(Some(std::mem::take(&mut self.head)))
        }
    }
}
