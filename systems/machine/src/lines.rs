//! Cuts what a program prints into lines of the service's log.

use crate::limits::LINE_BYTES_MAX;

#[derive(Default)]
pub(crate) struct Lines {
    /// What was printed since the last end of a line.
    partial: Vec<u8>,
    /// The last line, if it can be the reason for giving up.
    pub(crate) last: String,
}

impl Lines {
    /// Takes text of any length as lines.
    pub(crate) fn log(&mut self, text: &[u8], sink: &mut impl FnMut(&str)) {
        for line in text.strip_suffix(b"\n").unwrap_or(text).split(|byte| *byte == b'\n') {
            for part in line.chunks(LINE_BYTES_MAX) {
                let line = String::from_utf8_lossy(part);
                sink(&line);
                if may_tell_why(&line, &self.last) {
                    self.last = line.into_owned();
                }
            }
        }
    }

    /// Takes what is written to standard output and error, which comes in pieces.
    pub(crate) fn print(&mut self, text: &[u8], sink: &mut impl FnMut(&str)) {
        for piece in text.split_inclusive(|byte| *byte == b'\n') {
            self.partial.extend_from_slice(piece);
            if piece.ends_with(b"\n") || self.partial.len() >= LINE_BYTES_MAX {
                self.end_line(sink);
            }
        }
    }

    /// Logs what has no end of a line yet.
    pub(crate) fn end_line(&mut self, sink: &mut impl FnMut(&str)) {
        let line = std::mem::take(&mut self.partial);
        self.log(&line, sink);
    }
}

/// How lines begin that runtimes print after their reason: places, advice, and that they abort.
const AFTER_THE_REASON: [&str; 6] = [
    " ",
    "note: ",
    "thread '",
    "Stack:",
    "Redirecting call to abort()",
    "Python function threw an unexpected exception",
];

/// Go follows its reason with places that begin in any way.
fn may_tell_why(line: &str, last: &str) -> bool {
    let is_gos = |line: &str| line.starts_with("panic: ") || line.starts_with("fatal error: ");
    let follows = !last.is_empty() && AFTER_THE_REASON.iter().any(|start| line.starts_with(start));
    !follows && (is_gos(line) || !is_gos(last))
}
