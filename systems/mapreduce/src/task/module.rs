//! A WebAssembly module as a mapper: one instance reads the records of all ranges of a split.

use std::collections::VecDeque;

use super::bad_records::{Skipped, place};
use super::map::{Progress, open, source};
use crate::api::FileRange;
use crate::attempt::{Attempt, TaskError, TaskFiles};
use crate::input::{MapInput, RecordReader, RecordSource};
use crate::program::wasm::{BATCH_BYTES, Failure, Input, JobModule, Sink};

/// What precedes a record in a batch: its offset and its length.
const HEADER_BYTES: usize = 12;

/// A range of a split and a record of that range, both from 0.
type RecordId = (usize, u64);

/// Maps a split.
pub(super) fn map_by_module(
    attempt: &Attempt,
    input: &MapInput,
    files: &dyn TaskFiles,
    sink: Sink<'_, '_>,
) -> Result<(), TaskError> {
    let module = JobModule::load(attempt)?;
    let mut batches = Batches::new(attempt, input, files);
    batches.progress = Some(Progress::new(attempt, input));
    if batches.skipped.left > 0 {
        batches.bad =
            find_bad_records(&module, Batches::new(attempt, input, files), &mut batches.skipped)?;
    }
    module.run("map", &mut batches, sink).map_err(|failure| batches.error(&module, failure, ""))?;
    batches.skipped.finish()
}

/// Finds and keeps the records on which the module fails, in one pass whose output is discarded. A failed
/// instance cannot go on, so a fresh one begins behind each such record.
fn find_bad_records<'a>(
    module: &JobModule<'_>,
    mut batches: Batches<'a>,
    skipped: &mut Skipped<'a>,
) -> Result<VecDeque<RecordId>, TaskError> {
    let (attempt, mut bad) = (batches.attempt, VecDeque::new());
    while let Err(failure) = module.run("map", &mut batches, Sink::Discard) {
        attempt.stop.note_activity();
        let Some(at) = batches.find(failure.position).filter(|_| failure.is_fault) else {
            return Err(batches.error(module, failure, ""));
        };
        if skipped.left == 0 {
            return Err(batches.error(
                module,
                failure,
                ", one more than --skip-bad-records allows",
            ));
        }
        skipped.left -= 1;
        let source = source(attempt, batches.files, &batches.ranges[batches.range]);
        skipped.keep(
            attempt,
            source,
            &batches.place(at),
            [batches.bytes(at), batches.end].concat(),
        )?;
        attempt.lock_log().append(format!("[it {failure}]\n").as_bytes());
        bad.push_back((batches.range, batches.records[at].index));
        batches.restart_behind(at);
        attempt.stop.check()?;
    }
    Ok(bad)
}

/// A record of the current batch.
struct Record {
    index: u64,
    offset: u64,
    /// Where it ends in the batch.
    end: usize,
}

/// The records of a split. No batch spans two ranges.
struct Batches<'a> {
    attempt: &'a Attempt,
    files: &'a dyn TaskFiles,
    ranges: &'a [FileRange],
    /// `None` in a pass that counts nothing.
    progress: Option<Progress<'a>>,
    /// The records to leave out, in order.
    bad: VecDeque<RecordId>,
    skipped: Skipped<'a>,
    /// Whether each file is one record.
    is_raw: bool,
    /// What follows each record in a file of them.
    end: &'static [u8],
    /// The current range, its reader, and how many records that has read.
    range: usize,
    reader: Option<RecordReader<'a>>,
    read: u64,
    batch: Vec<u8>,
    records: Vec<Record>,
    /// Whether the batch is what a failed instance has left for the next one.
    is_left_over: bool,
    /// Records that the instance has got in earlier batches.
    earlier: u64,
}

impl<'a> Batches<'a> {
    fn new(attempt: &'a Attempt, input: &'a MapInput, files: &'a dyn TaskFiles) -> Self {
        let is_raw = attempt.spec.wants_whole_files();
        Self {
            attempt,
            files,
            ranges: &input.ranges,
            progress: None,
            bad: VecDeque::new(),
            skipped: Skipped::new(attempt),
            is_raw,
            end: if is_raw || attempt.spec.settings.record_bytes.is_some() { b"" } else { b"\n" },
            range: 0,
            reader: None,
            read: 0,
            batch: Vec::new(),
            records: Vec::new(),
            is_left_over: false,
            earlier: 0,
        }
    }

    /// Fills the batch from a range. It stays empty at the range's end.
    fn fill(&mut self, range: &'a FileRange) -> Result<(), TaskError> {
        let source = source(self.attempt, self.files, range);
        let how = if self.is_raw { RecordSource::blocks } else { RecordSource::records };
        let reader = match &mut self.reader {
            Some(reader) => reader,
            none if self.progress.is_some() => none.insert(open(self.attempt, source, how)?),
            none => none.insert(how(source)?),
        };
        reader.skip_bad_rows();
        let (batch, first, mut bytes) = (&mut self.batch, self.read, 0);
        let size = source.spec.settings.record_bytes;
        while batch.len() < BATCH_BYTES {
            let start = batch.len();
            batch.extend_from_slice(&[0; HEADER_BYTES]);
            let found = if self.is_raw {
                whole_file(source, reader, batch)
            } else {
                reader.next_record(batch)
            };
            let Some(offset) = found? else {
                batch.truncate(start);
                break;
            };
            let index = self.read;
            self.read += 1;
            bytes += batch.len() - start - HEADER_BYTES;
            if self.bad.pop_front_if(|bad| *bad == (self.range, index)).is_some() {
                batch.truncate(start);
                continue;
            }
            let end = size.map_or(batch.len() - self.end.len(), |size| start + HEADER_BYTES + size);
            batch.truncate(end);
            let length = (end - start - HEADER_BYTES) as u32;
            batch[start..][..8].copy_from_slice(&offset.to_le_bytes());
            batch[start..][8..HEADER_BYTES].copy_from_slice(&length.to_le_bytes());
            self.records.push(Record { index, offset, end });
        }
        self.progress.as_ref().map_or(Ok(()), |it| it.note(range, reader, self.read - first, bytes))
    }

    /// The record of the batch that has this position in the instance's input.
    fn find(&self, position: u64) -> Option<usize> {
        let at = position.checked_sub(self.earlier + 1)? as usize;
        (at < self.records.len()).then_some(at)
    }

    fn bytes(&self, at: usize) -> &[u8] {
        let start = self.records[..at].last().map_or(0, |before| before.end);
        &self.batch[start + HEADER_BYTES..self.records[at].end]
    }

    fn place(&self, at: usize) -> String {
        let Record { index, offset, .. } = self.records[at];
        place(&self.ranges[self.range], index, offset, self.bytes(at))
    }

    fn restart_behind(&mut self, at: usize) {
        let cut = self.records[at].end;
        self.batch.drain(..cut);
        self.records.drain(..=at);
        self.records.iter_mut().for_each(|record| record.end -= cut);
        (self.earlier, self.is_left_over) = (0, !self.records.is_empty());
    }

    fn error(&self, module: &JobModule<'_>, failure: Failure, remark: &str) -> TaskError {
        let file = self.ranges.get(self.range).or(self.ranges.last());
        let file = file.map_or("its input", FileRange::shown_name);
        let place = match self.find(failure.position) {
            Some(at) => format!("reading {file}: at {}{remark}", self.place(at)),
            None if self.range == self.ranges.len() => format!("after reading {file}"),
            None if self.reader.is_none() => format!("before reading {file}"),
            None => format!("reading {file}"),
        };
        module.error(failure, &place)
    }
}

impl Input for Batches<'_> {
    fn advance(&mut self) -> Result<(), TaskError> {
        if std::mem::take(&mut self.is_left_over) {
            return Ok(());
        }
        self.earlier += self.records.drain(..).len() as u64;
        self.batch.clear();
        while let Some(range) = self.ranges.get(self.range) {
            self.fill(range)?;
            if !self.batch.is_empty() {
                break;
            }
            if let Some(progress) = &mut self.progress {
                let reader = self.reader.as_mut().expect("the range was read");
                self.skipped.end_range(
                    self.attempt,
                    source(self.attempt, self.files, range),
                    reader,
                )?;
                progress.end(range, false);
            }
            (self.range, self.reader, self.read) = (self.range + 1, None, 0);
        }
        Ok(())
    }

    fn batch(&self) -> &[u8] {
        &self.batch
    }

    fn file(&self) -> Option<&str> {
        self.ranges.get(self.range).map(FileRange::shown_name)
    }
}

/// Appends all that is left of a file as one record, and answers its offset.
fn whole_file(
    source: RecordSource<'_>,
    reader: &mut RecordReader<'_>,
    out: &mut Vec<u8>,
) -> Result<Option<u64>, TaskError> {
    if source.range.length > source.record_bytes_max as u64 {
        return Err(TaskError::too_long(source.range.shown_name(), source.record_bytes_max));
    }
    let start = out.len();
    while let Some((_, block)) = reader.next_block()? {
        out.extend_from_slice(&block.bytes);
    }
    Ok((out.len() > start).then_some(0))
}
