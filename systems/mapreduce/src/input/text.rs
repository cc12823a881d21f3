//! Detects a file's compression, encoding and line ends from its first bytes.

use encoding_rs::{Encoding, UTF_8, UTF_16BE, UTF_16LE};
use memchr::{memchr, memchr_iter, memchr2};

use super::decode::{Compression, Transcoded, is_splittable};
use super::lines::Peeked;
use crate::api::{InputFormat, JobDefinition};
use crate::attempt::{Pieces, TaskError};

/// Bytes at the beginning of a file that decide how all of it is read.
pub(super) const HEAD_BYTES: usize = 64 << 10;

/// What a job wants to see of its files.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Reading {
    /// Read as text; else no byte is changed.
    pub(crate) is_text: bool,
    /// What text without a byte-order mark is in.
    encoding: &'static Encoding,
    /// Whoever reads needs whole lines. A command does not: its input is one stream.
    pub(super) whole_lines: bool,
    /// Most bytes of a whole line.
    pub(super) line_bytes_max: usize,
    /// Line ends stay as they are stored, so that offsets can be counted.
    pub(super) keeps_ends: bool,
    /// Ranges begin and end with records, and lines mean nothing.
    pub(super) is_aligned: bool,
    /// Line ends within quotes belong to a field.
    has_quotes: bool,
    /// Whoever reads may know what to do with an archive, a database or a document.
    takes_containers: bool,
}

impl Reading {
    /// What the description of a job says.
    pub(crate) fn of(spec: &JobDefinition, line_bytes_max: usize) -> Self {
        let label = spec.settings.encoding.as_ref();
        let encoding = label.and_then(|label| Encoding::for_label(label.as_bytes()));
        let is_aligned = spec.settings.record_bytes.is_some();
        Self {
            is_text: spec.settings.input_format == Some(InputFormat::Text) && !is_aligned,
            encoding: encoding.unwrap_or(UTF_8),
            whole_lines: !spec.has_commands(),
            line_bytes_max,
            keeps_ends: false,
            is_aligned,
            has_quotes: spec.row_delimiter().is_some(),
            takes_containers: spec.takes_containers(),
        }
    }

    /// For a reader that finds the records itself.
    pub(super) fn unframed(self) -> Self {
        Self { whole_lines: false, keeps_ends: true, ..self }
    }
}

/// How a file, or what was compressed in it, was saved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// What it contains is to be recognised again.
    Compressed(Compression),
    /// Text in another encoding than UTF-8, behind so many bytes of its mark.
    Encoded(&'static Encoding, usize),
    /// Lines as they are to be read, but for their ends.
    Text {
        /// Bytes of the byte-order mark.
        mark: usize,
        /// How its lines end.
        end: LineEnd,
    },
    /// No text: no byte is to be changed.
    Binary,
    /// An archive, a database or a document: no byte is to be changed, and a part of it means nothing.
    Container,
}

/// How the lines of a file end.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u8)]
pub(super) enum LineEnd {
    /// With a line feed, which a carriage return may precede.
    Feed = b'\n',
    /// With a carriage return, as on the old Macintosh.
    Return = b'\r',
}

/// Formats that hold text or records in a way that cannot be read, by their first bytes.
const UNREADABLE: [(&[u8], &str); 20] = [
    (b"PK\x03\x04", "a zip archive, as spreadsheets and documents are"),
    (b"7z\xbc\xaf\x27\x1c", "a 7z archive"),
    (b"Rar!\x1a\x07", "a rar archive"),
    (b"\x1f\x9d", "compressed by `compress`"),
    (b"\x89LZO\0", "compressed by lzop"),
    (b"%PDF-", "a PDF document"),
    (b"PAR1", "a Parquet file (see --input-format parquet)"),
    (b"PARE", "an encrypted Parquet file"),
    (b"ORC", "an ORC file"),
    (b"RCF\x01", "an RCFile of Hive"),
    (b"ARROW1", "an Arrow file"),
    (b"FEA1", "a Feather file"),
    (b"SQLite format 3\0", "an SQLite database"),
    (b"\x89HDF\r\n", "an HDF5 file"),
    (b"\x93NUMPY", "an array of NumPy"),
    (b"\x82SNAPPY\0", "compressed by snappy-java"),
    (b"Obj\x01", "an Avro file"),
    (b"SEQ", "a sequence file of Hadoop"),
    (b"\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", "an old Office document"),
    (b"\x5d\0\0", "compressed by `lzma`"),
];

impl Form {
    /// Recognises a file by its first [`HEAD_BYTES`]. `name` is for messages, and tells formats that
    /// have no mark of their own.
    pub(super) fn of(head: &[u8], name: &str, reading: &Reading) -> Result<Self, TaskError> {
        if let Some(compression) = Compression::of(head, name) {
            return Ok(Self::Compressed(compression));
        }
        if is_splittable(name) {
            return Self::of_content(head, name, reading);
        }
        // Its mapper expects what was compressed.
        let reading = Reading { takes_containers: false, ..*reading };
        match Self::of_content(head, name, &reading)? {
            Self::Binary => {
                Err(unreadable(name, "named like a compressed file, but damaged at its beginning"))
            }
            form => Ok(form),
        }
    }

    /// Recognises what is not compressed, or not any more.
    pub(super) fn of_content(
        head: &[u8],
        name: &str,
        reading: &Reading,
    ) -> Result<Self, TaskError> {
        if head.starts_with(b"\xff\xfe\0\0") || head.starts_with(b"\0\0\xfe\xff") {
            return Err(unreadable(name, "in UTF-32"));
        }
        if let Some(what) = unreadable_format(head) {
            if reading.takes_containers {
                return Ok(Self::Container);
            }
            return Err(unreadable(name, what));
        }
        if let Some((encoding, mark)) = Encoding::for_bom(head) {
            if encoding == UTF_8 {
                return Ok(Self::text(head, mark, reading));
            }
            if is_utf16(&head[mark..], encoding) {
                return Ok(Self::Encoded(encoding, mark));
            }
        }
        if reading.encoding != UTF_8 {
            return Ok(Self::Encoded(reading.encoding, 0));
        }
        for encoding in [UTF_16LE, UTF_16BE] {
            if looks_like_utf16(head, encoding) {
                return Ok(Self::Encoded(encoding, 0));
            }
        }
        Ok(Self::unmarked(head, reading))
    }

    /// The form of what is in UTF-8, if it is text at all.
    fn unmarked(head: &[u8], reading: &Reading) -> Self {
        if memchr(0, head).is_none() { Self::text(head, 0, reading) } else { Self::Binary }
    }

    fn text(head: &[u8], mark: usize, reading: &Reading) -> Self {
        if let Some(end) = reading.has_quotes.then(|| end_of_first_row(&head[mark..])).flatten() {
            return Self::Text { mark, end };
        }
        // In a file with line feeds, a lone carriage return is part of its line.
        let has_feed = memchr(b'\n', head).is_some();
        let is_old = !has_feed && memchr(b'\r', head).is_some();
        Self::Text { mark, end: if is_old { LineEnd::Return } else { LineEnd::Feed } }
    }

    /// Bytes of the byte-order mark of plain text.
    pub(super) fn mark(&self) -> usize {
        if let Self::Text { mark, .. } = self { *mark } else { 0 }
    }

    /// How lines end that are to end in line feeds.
    pub(super) fn line_end(&self) -> Option<LineEnd> {
        if let Self::Text { end, .. } = self { Some(*end) } else { None }
    }

    /// What a file contains, and the form of that: text, or bytes that are none.
    pub(super) fn decode<'a>(
        self,
        pieces: Box<dyn Pieces + 'a>,
        name: &'a str,
        reading: &Reading,
    ) -> Result<(Self, Box<dyn Pieces + 'a>), TaskError> {
        match self {
            Self::Compressed(compression) => {
                let content = Peeked::new(compression.decompress(pieces, name)?)?;
                let form = Self::of_content(&content.head, name, reading)?;
                form.decode(Box::new(content), name, reading)
            }
            Self::Encoded(encoding, mark) => {
                let text = Transcoded::new(pieces, mark, encoding, name);
                let text = Peeked::new(Box::new(text))?;
                Ok((Self::unmarked(&text.head, reading), Box::new(text)))
            }
            Self::Text { .. } | Self::Binary | Self::Container => Ok((self, pieces)),
        }
    }
}

/// Old spreadsheets end rows with a carriage return, and lines within a cell with a line feed.
fn end_of_first_row(head: &[u8]) -> Option<LineEnd> {
    let (mut is_quoted, mut may_open) = (false, true);
    for pair in head.windows(2) {
        match pair {
            [b'"', _] => is_quoted = !is_quoted && may_open,
            _ if is_quoted => {}
            [b'\n', _] | [b'\r', b'\n'] => return Some(LineEnd::Feed),
            [b'\r', _] => return Some(LineEnd::Return),
            _ => {}
        }
        // Not the quote of `5" disk`.
        may_open = !pair[0].is_ascii_alphanumeric();
    }
    None
}

/// What a file is, if it is known not to consist of lines.
fn unreadable_format(head: &[u8]) -> Option<&'static str> {
    let has_zero = memchr(0, head).is_some();
    // Text may well begin with `ORCL` or `SEQ_ID`, and a log may have a few zero bytes.
    let is_binary = has_zero && !is_utf8_with_zeros(head);
    let is_certain = |magic: &[u8]| is_binary || !magic.iter().all(u8::is_ascii_alphanumeric);
    let known = UNREADABLE.iter().find(|(magic, _)| head.starts_with(magic) && is_certain(magic));
    match known {
        Some((_, what)) => Some(what),
        None if Compression::of(head, "").is_some() => Some("compressed twice"),
        None if has_zero && head.get(257..262) == Some(b"ustar") => Some("a tar archive"),
        None => None,
    }
}

fn unreadable(name: &str, what: &str) -> TaskError {
    TaskError::Input {
        reason: format!(
            "{name} is {what}, and cannot be read as text; convert it, leave it out, or give the \
             bytes to a mapper of your own with --input-format raw"
        ),
    }
}

/// The units of UTF-16 text, as far as they are whole.
fn units(head: &[u8], encoding: &'static Encoding) -> impl Iterator<Item = u16> {
    let order = if encoding == UTF_16LE { u16::from_le_bytes } else { u16::from_be_bytes };
    head.as_chunks::<2>().0.iter().map(move |pair| order(*pair))
}

/// Whether this can be text in UTF-16: no control characters but those that format text.
fn is_utf16(head: &[u8], encoding: &'static Encoding) -> bool {
    let is_control = |unit: u16| unit < 0x20 && !(0x09..=0x0d).contains(&unit) && unit != 0x1a;
    !units(head, encoding).any(is_control)
}

/// Whether this is UTF-16 beyond doubt, though it does not say so: it has a line end, and every zero
/// byte belongs to an ASCII character.
fn looks_like_utf16(head: &[u8], encoding: &'static Encoding) -> bool {
    memchr(0, head).is_some()
        && memchr2(b'\n', b'\r', head).is_some()
        && is_utf16(head, encoding)
        && units(head, encoding).any(|unit| matches!(unit, 0x0a | 0x0d))
        && !units(head, encoding).any(|unit| unit & 0xff == 0)
        && !is_utf8_with_zeros(head)
}

/// Whether this is UTF-8 with a few zero bytes in it, as logs and exports have them. Text in UTF-16 that has
/// as few is of another script than ours, and as UTF-8 damaged or full of control characters.
fn is_utf8_with_zeros(head: &[u8]) -> bool {
    // The last character may be cut off.
    let is_utf8 = std::str::from_utf8(head).err().is_none_or(|error| error.error_len().is_none());
    let is_control = |byte: &u8| matches!(byte, 1..=8 | 0x0e..=0x1a | 0x1c..=0x1f);
    is_utf8 && memchr_iter(0, head).count() < head.len() / 4 && !head.iter().any(is_control)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn form(head: &[u8]) -> Form {
        let reading =
            Reading::of(&JobDefinition::new(crate::JobProgram::WordCount, Vec::new(), "out"), 100);
        Form::of(head, "/b/x", &reading).expect("readable")
    }

    fn utf16(text: &str, order: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(order).collect()
    }

    #[test]
    fn what_holds_no_lines_is_named() {
        let reading =
            Reading::of(&JobDefinition::new(crate::JobProgram::WordCount, Vec::new(), "out"), 100);
        let mut tar = [0; 512];
        tar[..3].copy_from_slice(b"a\nb");
        tar[257..262].copy_from_slice(b"ustar");
        let gzip = [0x1f, 0x8b, 8, 0];
        for (content, what) in
            [(&tar[..], "tar"), (&gzip[..], "twice"), (&b"]\0\0\x80\0"[..], "lzma")]
        {
            let refused = Form::of_content(content, "/b/x", &reading).expect_err(what).to_string();
            assert!(refused.contains(what), "{refused}");
            let command = Reading { takes_containers: true, ..reading };
            assert_eq!(Form::of_content(content, "/b/x", &command).expect(what), Form::Container);
        }
    }

    #[test]
    fn a_file_is_known_by_its_first_bytes() {
        let text = |end| Form::Text { mark: 0, end };
        assert_eq!(form(b""), text(LineEnd::Feed));
        assert_eq!(form(b"a\r\nb"), text(LineEnd::Feed));
        assert_eq!(form(b"50 %\r100 %\nb"), text(LineEnd::Feed));
        assert_eq!(form(b"a\rb\rc"), text(LineEnd::Return));
        assert_eq!(form(b"\xef\xbb\xbfa\n"), Form::Text { mark: 3, end: LineEnd::Feed });
        assert_eq!(form(b"\x89PNG\r\n\x1a\n\0\0\0\rIHDR"), Form::Binary);
        assert_eq!(form(b"a\0b\0c\0"), Form::Binary, "names that end in zeros");
        assert_eq!(form(b"ORCL has started\n\0\0ORCL has ended\n"), Form::Binary, "a log");
        assert_eq!(form(b"\x01\0\x0a\0\x02\0"), Form::Binary, "16-bit numbers");
        assert_eq!(form("Größe isn’t it\n\0A third line.\n".as_bytes()), Form::Binary, "a zero");
        for (text, little) in [("мир и труд\n", true), ("a\tb\r\n", true), ("a\tb\r\n", false)]
        {
            let (order, encoding): (fn(u16) -> [u8; 2], _) =
                if little { (u16::to_le_bytes, UTF_16LE) } else { (u16::to_be_bytes, UTF_16BE) };
            assert_eq!(form(&utf16(text, order)), Form::Encoded(encoding, 0), "{text}");
            let marked = utf16(&format!("\u{feff}{text}"), order);
            assert_eq!(form(&marked), Form::Encoded(encoding, 2), "{text}");
        }
    }
}
