//! The reducer of a job whose mappers wrote no line.
//!
//! `wc -l` has to answer 0. But most reducers print their last key at the end, also if they saw none,
//! and some fail at that. So the reducer runs once for the whole job, and its output is looked at first.

use crate::attempt::{Attempt, TaskError, quoted};
use crate::output::Part;
use crate::program::keys::KeyEnd;
use crate::program::streaming::{self, LineSink};

/// Output that is held back until the reducer has ended.
const HELD_BYTES_MAX: usize = 64 << 20;

/// What languages print for a variable that was never set.
const NO_KEY: [&[u8]; 4] = [b"None", b"nil", b"null", b"undefined"];

/// Whether this attempt, with so many records of its own, is the one that runs the reducer if all other
/// partitions are empty too.
pub(crate) fn may_reduce_nothing(attempt: &Attempt, records: u64) -> bool {
    records == 0 && attempt.task.index == 0 && attempt.spec.reduces_nothing()
}

/// Runs the reducer without input.
pub(super) fn reduce_nothing(
    attempt: &Attempt,
    command: &str,
    part: &mut Part<'_>,
) -> Result<(), TaskError> {
    let folder = streaming::working_folder(attempt)?;
    let mut held = Held(Vec::new());
    match streaming::Command::reducer(attempt, command, &folder).run(|_| Ok(()), &mut held) {
        Ok(()) => {}
        Err(TaskError::User { reason }) => {
            drop_output(attempt, &reason);
            return Ok(());
        }
        Err(error) => return Err(error),
    }
    if held.0.is_empty() {
        return Ok(());
    }
    if held.0.split_inclusive(|&byte| byte == b'\n').all(is_for_no_key) {
        drop_output(attempt, &format!("{} is a row for no key", quoted(&held.0)));
        return Ok(());
    }
    let mut sink =
        streaming::PartLines::new(part, &attempt.spec, KeyEnd::of_reducer(&attempt.spec));
    LineSink::lines(&mut sink, &held.0)?;
    attempt.count("output_records", sink.lines());
    attempt.lock_warnings().reduced_nothing = 1;
    Ok(())
}

fn drop_output(attempt: &Attempt, reason: &str) {
    let note = format!("[the output without input is left out: {reason}]\n");
    attempt.lock_log().append(note.as_bytes());
    attempt.lock_warnings().reducer_dropped = 1;
}

/// Whether a line begins with an empty or unset key.
fn is_for_no_key(line: &[u8]) -> bool {
    // `wc` aligns its numbers with several blanks.
    let line = if line.starts_with(b"  ") { line.trim_ascii_start() } else { line };
    let first = line.split(|byte| b"\t\n ,:;".contains(byte)).next().unwrap_or_default();
    let key: Vec<u8> = first.iter().copied().filter(|byte| !b"\"'([".contains(byte)).collect();
    key.is_empty() || NO_KEY.contains(&key.as_slice())
}

struct Held(Vec<u8>);

impl LineSink for Held {
    fn lines(&mut self, lines: &[u8]) -> Result<(), TaskError> {
        if self.0.len() + lines.len() > HELD_BYTES_MAX {
            return Err(TaskError::user(format!("it writes more than {HELD_BYTES_MAX} bytes")));
        }
        self.0.extend_from_slice(lines);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::is_for_no_key;

    #[test]
    fn a_total_is_told_from_a_row_for_no_key() {
        for total in ["0\n", "      0       0\n", "total\t0\n", "Nonesuch 0\n", "{\"rows\": 0}\n"] {
            assert!(!is_for_no_key(total.as_bytes()), "{total:?}");
        }
        for row in ["\n", "\t0\n", " 0\n", ",0\n", "None\t0\n", "(None, 0)\n", "\"\"\t0\n"] {
            assert!(is_for_no_key(row.as_bytes()), "{row:?}");
        }
    }
}
