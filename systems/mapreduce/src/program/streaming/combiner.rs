//! A command as a combiner: it sees each spill once.

use std::path::PathBuf;

use super::command::Command;
use super::folder::working_folder;
use super::output::{LineSink, each_line};
use super::records::{Layout, Records};
use crate::attempt::{Attempt, TaskError};
use crate::program::keys::KeyEnd;
use crate::shuffle::{Combiner, RunWriter, Sorted};

/// Bytes of lines handed to the command at once.
const FEED_BYTES: usize = 64 << 10;

/// Combines by running a command.
pub(crate) struct CommandCombiner<'a> {
    attempt: &'a Attempt,
    command: &'a str,
    folder: PathBuf,
}

impl<'a> CommandCombiner<'a> {
    /// A combiner of one attempt.
    pub(crate) fn new(attempt: &'a Attempt, command: &'a str) -> Result<Self, TaskError> {
        Ok(Self { attempt, command, folder: working_folder(attempt)? })
    }
}

impl Combiner for CommandCombiner<'_> {
    fn combine(&mut self, input: &mut dyn Sorted, out: &mut RunWriter) -> Result<(), TaskError> {
        let Some((_, key, value)) = input.next()? else { return Ok(()) };
        let records = Records::new(self.attempt, KeyEnd::of_combiner(&self.attempt.spec));
        let layout = Layout::of_reducer(&self.attempt.spec);
        let mut lines = Vec::with_capacity(FEED_BYTES + 1024);
        layout.append_line(&mut lines, key, value);
        let mut sink = InOrder { records, last: None, out };
        Command::combiner(self.attempt, self.command, &self.folder).run(
            |stdin| {
                while let Some((_, key, value)) = input.next()? {
                    layout.append_line(&mut lines, key, value);
                    if lines.len() >= FEED_BYTES {
                        if !stdin.write(&lines)? {
                            return Ok(());
                        }
                        lines.clear();
                    }
                }
                stdin.write(&lines)?;
                Ok(())
            },
            &mut sink,
        )
    }

    fn is_cheap(&self) -> bool {
        false
    }
}

/// Writes the combined records to a run, which must be in order.
struct InOrder<'a> {
    records: Records,
    last: Option<(u32, Vec<u8>)>,
    out: &'a mut RunWriter,
}

impl LineSink for InOrder<'_> {
    fn lines(&mut self, lines: &[u8]) -> Result<(), TaskError> {
        for line in each_line(lines) {
            let (partition, key, value) = self.records.of(line);
            match &mut self.last {
                Some((before, last)) => {
                    if (partition, key) < (*before, last.as_slice()) {
                        return Err(TaskError::user(format!(
                            "the combiner's output is not in the order of its input: the line {:?} \
                             came too late; a combiner writes each key when it is done with it, and \
                             changes no key",
                            String::from_utf8_lossy(line)
                        )));
                    }
                    *before = partition;
                    last.clear();
                    last.extend_from_slice(key);
                }
                None => self.last = Some((partition, key.to_vec())),
            }
            self.out.push(partition, key, value)?;
        }
        Ok(())
    }
}
