//! What a program is given while it handles one event.

use bytes::Bytes;
use onefold_pair::{Fault, Finding, Host, Question};

use crate::limits::{FOUND_BYTES_MAX, LINE_BYTES_MAX, OUTPUT_BYTES_MAX, SAVED_BYTES_MAX};

/// One event's payload, and everything that is forgotten after it.
pub(crate) struct EventContext<'a> {
    pub(crate) host: &'a mut dyn Host,
    /// What comes with the event.
    pub(crate) payload: &'a [u8],
    /// What was found last, or why it could not be read.
    pub(crate) found: Bytes,
    /// What the next program has to know.
    pub(crate) saved: Vec<u8>,
    /// What was written to standard output and error since the last end of a line.
    line: Vec<u8>,
    /// The last line that was logged, if it can be the reason for giving up.
    pub(crate) last_line: String,
    output_bytes: usize,
    found_bytes: usize,
}

impl<'a> EventContext<'a> {
    pub(crate) fn new(host: &'a mut dyn Host, payload: &'a [u8]) -> Self {
        Self {
            host,
            payload,
            found: Bytes::new(),
            saved: Vec::new(),
            line: Vec::new(),
            last_line: String::new(),
            output_bytes: 0,
            found_bytes: 0,
        }
    }

    /// Copies something that leaves the program.
    pub(crate) fn output(&mut self, bytes: &[u8]) -> Result<Bytes, Fault> {
        self.output_bytes += bytes.len();
        if self.output_bytes > OUTPUT_BYTES_MAX {
            return Err(Fault::new(format_args!(
                "it sends, orders and logs more than {} MiB during one event; divide it",
                OUTPUT_BYTES_MAX >> 20
            )));
        }
        Ok(Bytes::copy_from_slice(bytes))
    }

    /// Takes more of what the next program has to know.
    pub(crate) fn save(&mut self, bytes: &[u8]) -> Result<(), Fault> {
        if self.saved.len() + bytes.len() > SAVED_BYTES_MAX {
            return Err(Fault::new("it passes on more than 2 GiB to the next program"));
        }
        self.saved.extend_from_slice(bytes);
        Ok(())
    }

    /// Reads something of the cluster: says its length, -1 if it is absent, and -2 less the length of the
    /// reason if it cannot be read.
    pub(crate) fn find(&mut self, question: Question) -> Result<i64, Fault> {
        let (found, result) = match self.host.find(question) {
            Finding::Found(bytes) => {
                let length = bytes.len() as i64;
                (bytes, length)
            }
            Finding::Absent => (Bytes::new(), -1),
            Finding::Failed(reason) => {
                let length = reason.len() as i64;
                (reason.into(), -2 - length)
            }
        };
        self.found_bytes += found.len();
        if self.found_bytes > FOUND_BYTES_MAX {
            return Err(Fault::new(format_args!(
                "it reads more than {} MiB of the cluster during one event; divide it",
                FOUND_BYTES_MAX >> 20
            )));
        }
        self.found = found;
        Ok(result)
    }

    /// Takes text of any length as lines of the log.
    pub(crate) fn log(&mut self, text: &[u8]) {
        for line in text.strip_suffix(b"\n").unwrap_or(text).split(|byte| *byte == b'\n') {
            for part in line.chunks(LINE_BYTES_MAX) {
                let line = String::from_utf8_lossy(part);
                self.host.log(&line);
                if may_tell_why(&line, &self.last_line) {
                    self.last_line = line.into_owned();
                }
            }
        }
    }

    /// Takes what is written to standard output and error, which comes in pieces.
    pub(crate) fn print(&mut self, text: &[u8]) {
        for piece in text.split_inclusive(|byte| *byte == b'\n') {
            self.line.extend_from_slice(piece);
            if piece.ends_with(b"\n") || self.line.len() >= LINE_BYTES_MAX {
                self.end_line();
            }
        }
    }

    /// Logs what has no end of a line yet.
    pub(crate) fn end_line(&mut self) {
        let line = std::mem::take(&mut self.line);
        if !line.is_empty() {
            self.log(&line);
        }
    }
}

/// Rust follows its reason with advice, and Go with the places where it gave up.
fn may_tell_why(line: &str, last: &str) -> bool {
    let is_gos = |it: &str| it.starts_with("panic: ") || it.starts_with("fatal error: ");
    !line.is_empty() && !line.starts_with("note: ") && (is_gos(line) || !is_gos(last))
}
