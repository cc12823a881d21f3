//! Finds the records on which a mapper fails, by running it on halves of its input, to name them or to skip
//! them (MapReduce paper, section 4.6). The mapper need not help.

use std::io::Write;
use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use onefold_cipher::{Vault, VaultFile};

use crate::api::FileRange;
use crate::attempt::{Attempt, OutputFile, SKIPPED_PREFIX, TaskError, quoted};
use crate::input::{RecordReader, RecordSource};
use crate::program::streaming::{self, Command, LineSink};

/// For how long runs are started only to name a record in an error.
const NAMING_TIME_MAX: Duration = Duration::from_secs(10);

/// Bytes of records handed to the mapper at once.
const FEED_BYTES: usize = 64 << 10;

/// A mapper and one range of its input.
pub(super) struct Trials<'a> {
    pub(super) attempt: &'a Attempt,
    pub(super) command: &'a str,
    pub(super) source: RecordSource<'a>,
}

/// The records that a map task has skipped.
pub(super) struct Skipped<'a> {
    /// How many more it may skip.
    pub(super) left: usize,
    /// Where they are kept, from the first one on.
    file: Option<Box<dyn OutputFile + 'a>>,
    /// Whether a range has been read to its end.
    has_read: bool,
}

/// Output that counts only if its run succeeds.
struct Spool {
    file: VaultFile,
    path: PathBuf,
}

impl LineSink for Spool {
    fn lines(&mut self, lines: &[u8]) -> Result<(), TaskError> {
        self.file.write_all(lines).map_err(|source| TaskError::disk("write", &self.path, source))
    }
}

impl<'a> Trials<'a> {
    /// Maps all records but those on which the mapper fails.
    pub(super) fn map_skipping(
        &self,
        skipped: &mut Skipped<'a>,
        sink: &mut dyn LineSink,
    ) -> Result<(), TaskError> {
        let (mut reader, count, bytes) = self.skip(u64::MAX)?;
        skipped.end_range(self.attempt, self.source, &mut reader)?;
        self.attempt.count("map_input_records", count);
        self.attempt.count("map_input_bytes", bytes);
        let mut pending = Vec::from_iter((count > 0).then_some(0..count));
        while let Some(records) = pending.pop() {
            let Some(failure) = self.failure(records.clone(), None)? else {
                self.replay(sink)?;
                continue;
            };
            if records == (0..count) && self.failure(0..0, None)?.is_some() {
                return Err(TaskError::user(format!("even without any record, {failure}")));
            }
            if let Some((first, second)) = halves(&records) {
                pending.extend([second, first]);
                continue;
            }
            let (place, record) = self.record(records.start)?;
            skipped.left = skipped.left.checked_sub(1).ok_or_else(|| {
                TaskError::user(format!(
                    "{place} is one more than --skip-bad-records allows: {failure}"
                ))
            })?;
            skipped.keep(self.attempt, self.source, &place, record)?;
        }
        Ok(())
    }

    /// Says on which record the mapper fails, if that is found soon. `took` is the time of the failed run.
    pub(super) fn culprit(&self, took: Duration) -> Option<String> {
        let deadline = Instant::now() + NAMING_TIME_MAX;
        // The halves take about twice as long as the whole.
        (2 * took < NAMING_TIME_MAX).then_some(())?;
        let fails = |records| {
            let failure = self.failure(records, Some(deadline)).ok()?;
            (Instant::now() < deadline).then_some(failure.is_some())
        };
        (!fails(0..0)?).then_some(())?;
        let mut records = 0..self.skip(u64::MAX).ok()?.1;
        while let Some((first, second)) = halves(&records) {
            records = if fails(first.clone())? { first } else { second };
        }
        fails(records.clone())?.then_some(())?;
        Some(self.record(records.start).ok()?.0)
    }

    /// A reader behind the first records, with their number and their bytes.
    fn skip(&self, records: u64) -> Result<(RecordReader<'a>, u64, u64), TaskError> {
        let (mut reader, mut read) = (self.source.records()?, Vec::new());
        reader.skip_bad_rows();
        let (mut count, mut bytes) = (0, 0);
        while count < records && reader.next_record(&mut read)?.is_some() {
            count += 1;
            if read.len() >= FEED_BYTES {
                self.attempt.stop.proceed()?;
                bytes += read.drain(..).len() as u64;
            }
        }
        Ok((reader, count, bytes + read.len() as u64))
    }

    /// A record as messages name it, and its bytes.
    fn record(&self, index: u64) -> Result<(String, Vec<u8>), TaskError> {
        let mut record = Vec::new();
        let offset = self.skip(index)?.0.next_record(&mut record)?.unwrap_or(0);
        let place =
            place(self.source.range, index, offset, record.strip_suffix(b"\n").unwrap_or(&record));
        Ok((place, record))
    }

    fn spool_path(&self) -> PathBuf {
        self.attempt.scratch.join("trial")
    }

    /// Runs the mapper on some records, and says how it failed if it did. Such a run counts nothing.
    fn failure(
        &self,
        records: Range<u64>,
        deadline: Option<Instant>,
    ) -> Result<Option<String>, TaskError> {
        let (attempt, path) = (self.attempt, self.spool_path());
        let file = Vault::scratch()
            .create_file(&path)
            .map_err(|source| TaskError::disk("create", &path, source))?;
        let (mut reader, ..) = self.skip(records.start)?;
        let counters = attempt.lock_counters().clone();
        let warnings = attempt.lock_warnings().clone();
        let mut log = std::mem::take(&mut *attempt.lock_log());
        let is_single = records.end - records.start == 1;
        let folder = streaming::fresh_working_folder(attempt)?;
        let mapper = Command::mapper(attempt, self.command, &folder, self.source.range);
        let ran = mapper.until(deadline).run(
            |stdin| {
                let mut bytes = reader.header().to_vec();
                for _ in records {
                    reader.next_record(&mut bytes)?;
                    if bytes.len() >= FEED_BYTES {
                        attempt.stop.proceed()?;
                        if !stdin.write(bytes.drain(..).as_slice())? {
                            return Ok(());
                        }
                    }
                }
                stdin.write(&bytes).map(drop)
            },
            &mut Spool { file, path },
        );
        // Each halving would repeat the same complaint.
        if is_single || !matches!(ran, Err(TaskError::User { .. })) {
            log.append(attempt.lock_log().text().as_bytes());
        }
        *attempt.lock_log() = log;
        attempt.stop.check()?;
        match ran {
            Err(TaskError::User { reason }) => {
                *attempt.lock_counters() = counters;
                *attempt.lock_warnings() = warnings;
                Ok(Some(reason))
            }
            other => other.map(|()| None),
        }
    }

    /// Passes the output of the last run on.
    fn replay(&self, sink: &mut dyn LineSink) -> Result<(), TaskError> {
        let path = self.spool_path();
        let file = Vault::scratch()
            .open_file(&path)
            .map_err(|source| TaskError::disk("open", &path, source))?;
        streaming::follow(file, self.attempt.limits.record_bytes, sink, || {
            self.attempt.stop.proceed()
        })
    }
}

impl<'a> Skipped<'a> {
    pub(super) fn new(attempt: &Attempt) -> Self {
        Self {
            left: attempt.spec.settings.skip_bad_records.unwrap_or(0),
            file: None,
            has_read: false,
        }
    }

    /// Keeps the malformed rows of a range that has been read, and notes the members that no range has had.
    pub(super) fn end_range(
        &mut self,
        attempt: &Attempt,
        source: RecordSource<'a>,
        reader: &mut RecordReader<'_>,
    ) -> Result<(), TaskError> {
        if reader.has_unread_escapes() {
            attempt.lock_warnings().unread_escapes.add(source.range.shown_name());
        }
        let absent = reader.absent_members();
        if std::mem::replace(&mut self.has_read, true) {
            attempt
                .lock_warnings()
                .absent_members
                .retain(|name, _| absent.contains(&name.as_str()));
        } else {
            attempt.lock_warnings().absent_members =
                absent.iter().map(|name| (name.to_string(), 1)).collect();
        }
        for row in reader.take_bad_rows() {
            let too_many = || {
                TaskError::input(format!(
                    "{}; that is one more than --skip-bad-records allows",
                    row.reason
                ))
            };
            self.left = self.left.checked_sub(1).ok_or_else(too_many)?;
            self.keep(attempt, source, "a row", row.text)?;
            attempt.lock_log().append(format!("[{}]\n", row.reason).as_bytes());
        }
        Ok(())
    }

    /// Makes what was kept durable.
    pub(super) fn finish(self) -> Result<(), TaskError> {
        self.file.map_or(Ok(()), |file| file.finish())
    }

    /// Counts, logs and stores a record.
    pub(super) fn keep(
        &mut self,
        attempt: &Attempt,
        source: RecordSource<'a>,
        place: &str,
        record: Vec<u8>,
    ) -> Result<(), TaskError> {
        let RecordSource { files, range, .. } = source;
        attempt.lock_warnings().skipped_records += 1;
        attempt
            .lock_log()
            .append(format!("[skipped {place} of {}]\n", range.shown_name()).as_bytes());
        let file = match &mut self.file {
            Some(file) => file,
            // Every attempt at the task finds the same, so they share a name.
            none => none.insert(
                files.create(&files.temporary(&format!("{SKIPPED_PREFIX}{}", attempt.task)))?,
            ),
        };
        file.write(record.into())
    }
}

/// A record of a range as messages name it.
pub(super) fn place(range: &FileRange, index: u64, offset: u64, record: &[u8]) -> String {
    let text = quoted(record);
    match range.offset {
        0 => format!("record {} (byte {offset}, {text})", index + 1),
        _ => format!("the record at byte {offset} ({text})"),
    }
}

fn halves(records: &Range<u64>) -> Option<(Range<u64>, Range<u64>)> {
    let middle = records.start.midpoint(records.end);
    (middle > records.start).then_some((records.start..middle, middle..records.end))
}
