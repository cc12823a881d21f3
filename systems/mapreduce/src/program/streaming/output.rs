//! Standard output: whole lines, and what becomes of them.

use std::io::Read;

use memchr::{memchr_iter, memrchr};

use super::records::{Layout, Records};
use crate::api::JobDefinition;
use crate::attempt::TaskError;
use crate::output::Part;
use crate::program::keys::KeyEnd;
use crate::shuffle::Collector;

const READ_BYTES: usize = 128 << 10;

/// Takes a command's output.
pub(crate) trait LineSink {
    /// Some lines, each with its line feed.
    fn lines(&mut self, lines: &[u8]) -> Result<(), TaskError>;
}

/// Reads standard output to its end. A last line without a line feed is given one. A key and a value
/// have at most `record_bytes` each.
pub(crate) fn follow(
    mut stdout: impl Read,
    record_bytes: usize,
    sink: &mut dyn LineSink,
    mut activity: impl FnMut() -> Result<(), TaskError>,
) -> Result<(), TaskError> {
    let line_bytes_max = 2 * record_bytes;
    let mut buffer = vec![0; READ_BYTES];
    let mut filled = 0;
    loop {
        if filled == buffer.len() {
            if filled >= line_bytes_max {
                return Err(TaskError::too_long("a line of its output", record_bytes));
            }
            buffer.resize((filled * 2).min(line_bytes_max), 0);
        }
        let bytes = match stdout.read(&mut buffer[filled..]) {
            Ok(0) => break,
            Ok(bytes) => bytes,
            Err(error) if error.kind() == std::io::ErrorKind::Interrupted => continue,
            Err(error) => {
                return Err(TaskError::user(format!("its output cannot be read: {error}")));
            }
        };
        activity()?;
        let searched = filled;
        filled += bytes;
        if let Some(feed) = memrchr(b'\n', &buffer[searched..filled]) {
            let end = searched + feed + 1;
            sink.lines(&buffer[..end])?;
            buffer.copy_within(end..filled, 0);
            filled -= end;
        }
    }
    if filled > 0 {
        buffer.truncate(filled);
        buffer.push(b'\n');
        sink.lines(&buffer)?;
    }
    Ok(())
}

/// The lines of `lines` without their line feeds.
pub(super) fn each_line(lines: &[u8]) -> impl Iterator<Item = &[u8]> {
    let mut start = 0;
    memchr_iter(b'\n', lines).map(move |feed| {
        let line = &lines[start..feed];
        start = feed + 1;
        line
    })
}

/// Takes CR and CR LF for line ends too.
pub(super) struct AnyLineEnd<'a>(pub(super) &'a mut dyn LineSink);

impl LineSink for AnyLineEnd<'_> {
    fn lines(&mut self, lines: &[u8]) -> Result<(), TaskError> {
        if memrchr(b'\r', lines).is_none() {
            return self.0.lines(lines);
        }
        let mut fed = Vec::with_capacity(lines.len());
        for line in each_line(lines) {
            let line = line.strip_suffix(b"\r").unwrap_or(line);
            fed.extend(line.iter().map(|&byte| if byte == b'\r' { b'\n' } else { byte }));
            fed.push(b'\n');
        }
        self.0.lines(&fed)
    }
}

/// Emits lines as keys and values.
pub(crate) struct MapLines<'a, 'c> {
    records: Records,
    out: &'a mut Collector<'c>,
}

impl<'a, 'c> MapLines<'a, 'c> {
    /// A sink into a collector.
    pub(crate) fn new(records: Records, out: &'a mut Collector<'c>) -> Self {
        Self { records, out }
    }
}

impl LineSink for MapLines<'_, '_> {
    fn lines(&mut self, lines: &[u8]) -> Result<(), TaskError> {
        for line in each_line(lines) {
            let (partition, key, value) = self.records.of(line);
            self.out.emit_to(partition, key, value)?;
        }
        Ok(())
    }
}

/// Writes lines to an output file.
pub(crate) struct PartLines<'a, 'p> {
    part: &'a mut Part<'p>,
    /// How lines are split and joined again, unless they stay as they are.
    rejoin: Option<(KeyEnd, Layout<'a>)>,
    lines: u64,
}

impl<'a, 'p> PartLines<'a, 'p> {
    /// A sink into an output file.
    pub(crate) fn new(part: &'a mut Part<'p>, spec: &'a JobDefinition, key_end: KeyEnd) -> Self {
        let changes = !key_end.is_tab() || spec.settings.output_separator.is_some();
        let rejoin = changes.then(|| (key_end, Layout::of_output(spec)));
        Self { part, rejoin, lines: 0 }
    }

    /// Lines written so far.
    pub(crate) fn lines(&self) -> u64 {
        self.lines
    }
}

impl LineSink for PartLines<'_, '_> {
    fn lines(&mut self, lines: &[u8]) -> Result<(), TaskError> {
        self.lines += memchr_iter(b'\n', lines).count() as u64;
        match &self.rejoin {
            Some((key_end, layout)) => {
                for line in each_line(lines) {
                    layout.append_pair(self.part.buffer(), key_end.split(line));
                    self.part.flush_if_full()?;
                }
            }
            None => self.part.buffer().extend_from_slice(lines),
        }
        self.part.flush_if_full()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    struct Slow<'a>(&'a [u8], usize);

    impl Read for Slow<'_> {
        fn read(&mut self, into: &mut [u8]) -> std::io::Result<usize> {
            let bytes = self.1.min(self.0.len()).min(into.len());
            let (now, later) = self.0.split_at(bytes);
            into[..bytes].copy_from_slice(now);
            self.0 = later;
            Ok(bytes)
        }
    }

    #[derive(Default)]
    struct Lines(Vec<Vec<u8>>);

    impl LineSink for Lines {
        fn lines(&mut self, lines: &[u8]) -> Result<(), TaskError> {
            assert_eq!(lines.last(), Some(&b'\n'));
            self.0.extend(each_line(lines).map(<[u8]>::to_vec));
            Ok(())
        }
    }

    #[test]
    fn lines_are_whole_however_they_arrive() {
        let long = vec![b'x'; 300_000];
        let text = [b"a\tb\n\nc".as_slice(), &long, b"\nlast"].concat();
        for bytes in [1000, 1 << 20] {
            let mut lines = Lines::default();
            follow(Slow(&text, bytes), 1 << 20, &mut lines, || Ok(())).expect("whole lines");
            let expected: Vec<&[u8]> = text.split(|&byte| byte == b'\n').collect();
            assert_eq!(lines.0, expected);
        }
    }

    #[test]
    fn an_endless_line_is_an_error() {
        let error = follow(std::io::repeat(b'x'), 1 << 20, &mut Lines::default(), || Ok(()));
        assert!(matches!(error, Err(TaskError::RecordTooLong { .. })));
    }
}
