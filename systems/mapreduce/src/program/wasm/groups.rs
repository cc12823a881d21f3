//! A module as a reducer. It reads keys and values in batches, so a key may have any number of values.

use std::ops::Range;

use super::{BATCH_BYTES, Input, JobModule, Sink};
use crate::attempt::{Attempt, TaskError, quoted};
use crate::output::Part;
use crate::program::keys::KeyEnd;
use crate::program::streaming::{LineSink, PartLines};
use crate::shuffle::Sorted;

/// In place of a key's length: the value belongs to the key before.
const SAME_KEY: u32 = u32::MAX;

/// Reduces a partition.
pub(crate) fn reduce(
    attempt: &Attempt,
    sorted: &mut dyn Sorted,
    part: &mut Part<'_>,
) -> Result<(), TaskError> {
    let module = JobModule::load(attempt)?;
    let (batch, keys, earlier_key, earlier_keys) = Default::default();
    let mut groups = Groups { sorted, batch, keys, earlier_key, earlier_keys };
    let mut sink = PartLines::new(part, &attempt.spec, KeyEnd::of_reducer(&attempt.spec));
    if let Err(failure) = module.run("reduce", &mut groups, Sink::Lines(&mut sink)) {
        let place = match groups.key(failure.position) {
            Some(key) => format!("at the key {}", describe(&module, key)),
            None if groups.count() == 0 => "before its first key".to_owned(),
            None => format!("after reading {} keys", groups.count()),
        };
        return Err(module.error(failure, &place));
    }
    attempt.count("reduce_input_groups", groups.count());
    attempt.count("output_records", sink.lines());
    Ok(())
}

struct Groups<'a> {
    sorted: &'a mut dyn Sorted,
    batch: Vec<u8>,
    /// Where the batch has its keys.
    keys: Vec<Range<usize>>,
    /// The last key of earlier batches, and how many they had.
    earlier_key: Option<Vec<u8>>,
    earlier_keys: u64,
}

impl Groups<'_> {
    fn count(&self) -> u64 {
        self.earlier_keys + self.keys.len() as u64
    }

    fn key(&self, position: u64) -> Option<&[u8]> {
        match position.checked_sub(self.earlier_keys)? as usize {
            0 => self.earlier_key.as_deref(),
            number => Some(&self.batch[self.keys.get(number - 1)?.clone()]),
        }
    }
}

impl Input for Groups<'_> {
    fn advance(&mut self) -> Result<(), TaskError> {
        self.earlier_keys = self.count();
        if let Some(last) = self.keys.drain(..).next_back() {
            self.earlier_key = Some(self.batch[last].to_vec());
        }
        self.batch.clear();
        while self.batch.len() < BATCH_BYTES
            && let Some((_, key, value)) = self.sorted.next()?
        {
            let last = self.keys.last().map(|at| &self.batch[at.clone()]);
            let is_new = last.or(self.earlier_key.as_deref()) != Some(key);
            append(&mut self.batch, is_new.then_some(key), value);
            if is_new {
                let end = self.batch.len() - value.len();
                self.keys.push(end - key.len()..end);
            }
        }
        Ok(())
    }

    fn batch(&self) -> &[u8] {
        &self.batch
    }
}

fn append(batch: &mut Vec<u8>, key: Option<&[u8]>, value: &[u8]) {
    batch.extend_from_slice(&key.map_or(SAME_KEY, |key| key.len() as u32).to_le_bytes());
    batch.extend_from_slice(&(value.len() as u32).to_le_bytes());
    batch.extend_from_slice(key.unwrap_or_default());
    batch.extend_from_slice(value);
}

/// A key for a message. Only the module knows what its bytes mean.
fn describe(module: &JobModule<'_>, key: &[u8]) -> String {
    let mut line = Quoted(quoted(key));
    // Without an answer, the bytes are shown.
    let _ = module.run("describe", &mut OneBatch { next: key, batch: &[] }, Sink::Lines(&mut line));
    line.0
}

struct OneBatch<'a> {
    next: &'a [u8],
    batch: &'a [u8],
}

impl Input for OneBatch<'_> {
    fn advance(&mut self) -> Result<(), TaskError> {
        self.batch = std::mem::take(&mut self.next);
        Ok(())
    }

    fn batch(&self) -> &[u8] {
        self.batch
    }
}

struct Quoted(String);

impl LineSink for Quoted {
    fn lines(&mut self, lines: &[u8]) -> Result<(), TaskError> {
        self.0 = quoted(lines.strip_suffix(b"\n").unwrap_or(lines));
        Ok(())
    }
}
