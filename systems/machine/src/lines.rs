//! Cuts what a program prints into lines of the service's log.

use crate::limits::LINE_BYTES_MAX;

/// Stands for a line that was cut. The cut may lie within a secret, whose parts only the log can mask.
const TOO_LONG: &str = "its last line is too long to quote; see its log";

#[derive(Default)]
pub(crate) struct Lines {
    /// What was printed since the last end of a line.
    partial: Vec<u8>,
    /// The line goes on from one that was too long, and has been logged.
    is_continued: bool,
    /// The last line, if it can be the reason for giving up.
    pub(crate) last: String,
}

impl Lines {
    /// Takes text of any length as lines.
    pub(crate) fn log(&mut self, text: &[u8], sink: &mut impl FnMut(&str)) {
        for line in text.strip_suffix(b"\n").unwrap_or(text).split(|byte| *byte == b'\n') {
            let is_cut = self.is_continued || line.len() >= LINE_BYTES_MAX;
            let mut rest = line;
            while !rest.is_empty() {
                let is_last = rest.len() <= LINE_BYTES_MAX;
                let end =
                    if is_last { rest.len() } else { whole_characters(&rest[..LINE_BYTES_MAX]) };
                let part = rest.split_off(..end).expect("it is within the line");
                let line = String::from_utf8_lossy(part);
                sink(&line);
                if may_tell_why(&line, &self.last) {
                    self.last = if is_cut { TOO_LONG.to_owned() } else { line.into_owned() };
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
                self.is_continued = !piece.ends_with(b"\n");
            }
        }
    }

    /// Logs what has no end of a line yet.
    pub(crate) fn end_line(&mut self, sink: &mut impl FnMut(&str)) {
        let unfinished = self.partial.split_off(whole_characters(&self.partial));
        let line = std::mem::replace(&mut self.partial, unfinished);
        self.log(&line, sink);
        self.is_continued = false;
    }
}

/// The length of a text without a character that has only begun at its end. A secret that is cut within a character
/// could not be masked.
fn whole_characters(text: &[u8]) -> usize {
    let is_unfinished = |start: &usize| {
        let error = str::from_utf8(&text[*start..]).err();
        error.is_some_and(|error| error.valid_up_to() == 0 && error.error_len().is_none())
    };
    (text.len().saturating_sub(3)..text.len()).find(is_unfinished).unwrap_or(text.len())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_line_is_cut_within_a_character() {
        let text = format!("{}ä.\n", "x".repeat(LINE_BYTES_MAX - 1));
        for cut in [LINE_BYTES_MAX, text.len()] {
            let (mut lines, mut logged) = (Lines::default(), String::new());
            let (first, second) = text.as_bytes().split_at(cut);
            for piece in [first, second] {
                lines.print(piece, &mut |line| logged.push_str(line));
            }
            assert_eq!(logged, text.trim_end());
        }
    }

    #[test]
    fn no_part_of_a_line_that_was_cut_is_quoted() {
        let long = "x".repeat(LINE_BYTES_MAX);
        for pieces in [&[&long, "tail\n"][..], &[&format!("{long}tail\n")]] {
            let mut lines = Lines::default();
            for piece in pieces {
                lines.print(piece.as_bytes(), &mut |_| {});
            }
            assert_eq!(lines.last, TOO_LONG);
            lines.print(b"short\n", &mut |_| {});
            assert_eq!(lines.last, "short");
        }
    }
}
