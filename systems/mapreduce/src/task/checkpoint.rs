//! The finished map tasks of a resumable job, stored for its next run. `docs/formats/shuffle.md` has the format.
//!
//! A checkpoint is found by what its task read and how that was mapped. The content of the job's files is left
//! out of this, since a mended script is the usual reason for another run.

use std::path::Path;

use onefold_cipher::Vault;
use onefold_types::tagged::{self, Tagged};
use xxhash_rust::xxh3::{Xxh3, xxh3_128};

use crate::api::limits::COUNTER_NAME_BYTES_MAX;
use crate::api::{Counters, FileRange, JobDefinition, JobProgram, JobSettings};
use crate::attempt::{
    Attempt, InputFile, OutputFile, TaskError, TaskFiles, download, temporary_name, upload,
};
use crate::compat::{Form, checkpoint_identity, counters_of, tally_of};
use crate::input::{MapInput, TablePlan};
use crate::job::Tally;
use crate::program::python::{check_schema, decided_schema, read_side_input};
use crate::shuffle::Run;

const VERSION: u8 = 1;

/// Most bytes of a checkpoint's tally.
const HEAD_BYTES_MAX: u64 = 128 << 10;

/// What stands before a tagged tally. Release 0.3.0 takes it for more groups of counters than a head can hold, and
/// so maps the input again.
const TAGGED_MARK: [u8; 4] = [0xff, 0xff, 0xff, 0x7f];

/// The place of one task's result.
pub(super) struct Checkpoint<'a> {
    attempt: &'a Attempt,
    files: &'a dyn TaskFiles,
    path: String,
}

impl<'a> Checkpoint<'a> {
    /// `None` unless the job is resumable.
    pub(super) fn of(
        attempt: &'a Attempt,
        input: &MapInput,
        files: &'a dyn TaskFiles,
    ) -> Result<Option<Self>, TaskError> {
        let Some(folder) = attempt.spec.checkpoint_folder() else { return Ok(None) };
        let mut ranges = Vec::new();
        for range in &input.ranges {
            let (name, version) = file_identity(attempt, range, files)?;
            ranges.push((name, version, range.offset, range.length));
        }
        let identity = postcard::to_allocvec(&(VERSION, ranges, attempt.reduces));
        let mut identity = identity.expect("plain data serializes");
        let mapping = mapping_of(&attempt.spec);
        // Where it can be, the name is the one under which release 0.3.0 has stored the same result.
        identity.extend(
            checkpoint_identity(&mapping).unwrap_or_else(|| tagged::encode(&mapping).into()),
        );
        if let Some(step) = attempt.spec.python_step() {
            identity.extend(read_side_input(step, files)?.unwrap_or_default());
            // Other files of the input have a part in the columns that this task gets.
            for column in TablePlan::load_if_stored(files)?.columns {
                identity.extend(postcard::to_allocvec(&column).expect("plain data serializes"));
            }
        }
        let hash = xxh3_128(&identity);
        Ok(Some(Self { attempt, files, path: format!("{folder}{hash:032x}") }))
    }

    /// Makes the stored result that of the attempt, if there is one. `output` is for the reducers.
    pub(super) fn restore(&self, output: &Path) -> Result<bool, TaskError> {
        let Self { attempt, files, path } = self;
        let Some(stored) = files.open_path(path)? else { return Ok(false) };
        let head = stored.read_all(0..HEAD_BYTES_MAX)?;
        let Some((tally, rest)) = take_head(&head) else { return Ok(false) };
        let start = (head.len() - rest.len()) as u64;
        if attempt.reduces == 0 {
            self.check_stored_schema()?;
            self.copy(&*stored, start, files.create(&self.part())?)?;
        } else {
            download(
                &mut *stored.read(start..stored.size()),
                Vault::scratch(),
                output,
                &attempt.stop,
            )?;
            if !Run::open(output).is_ok_and(|run| run.partitions() == attempt.reduces) {
                std::fs::remove_file(output)
                    .map_err(|source| TaskError::disk("remove", output, source))?;
                return Ok(false);
            }
        }
        let Tally { counters, mut warnings } = tally;
        // The job's user can write this file, and its tally ends up in the system keyspace.
        for (group, names) in &counters.0 {
            for (name, &amount) in
                names.iter().filter(|it| it.0.len().max(group.len()) <= COUNTER_NAME_BYTES_MAX)
            {
                attempt.lock_counters().add(group, name, amount);
            }
        }
        warnings.retain_names(|name| name.len() <= COUNTER_NAME_BYTES_MAX);
        attempt.lock_warnings().merge(&warnings);
        attempt.lock_warnings().resumed_maps = 1;
        Ok(true)
    }

    /// Stores the attempt's result, unless it lacks records: another run has to keep or to map those.
    pub(super) fn store(&self, output: &Path) -> Result<(), TaskError> {
        let Self { attempt, files, path } = self;
        if attempt.lock_warnings().skipped_records > 0 {
            return Ok(());
        }
        self.store_schema()?;
        let head = encode_head(attempt.tally(), attempt.form);
        let mut target = files.create(path)?;
        target.write(head.into())?;
        if attempt.reduces > 0 {
            return upload(output, target, &attempt.stop);
        }
        files.open_path(&self.part())?.map_or(Ok(()), |part| self.copy(&*part, 0, target))
    }

    /// Keeps the schema of a part of tables beside it, so that it joins no parts with another one.
    fn store_schema(&self) -> Result<(), TaskError> {
        if !self.attempt.spec.is_python() {
            return Ok(());
        }
        let Some(schema) = decided_schema(self.attempt, self.files)? else { return Ok(()) };
        let mut file = self.files.create(&self.schema_path())?;
        file.write(schema.into())?;
        file.finish()
    }

    fn check_stored_schema(&self) -> Result<(), TaskError> {
        let Some(file) = self.files.open_path(&self.schema_path())? else { return Ok(()) };
        let schema = file.read_all(0..self.attempt.limits.record_bytes as u64)?;
        check_schema(self.attempt, self.files, &schema)
    }

    fn schema_path(&self) -> String {
        format!("{}.schema", self.path)
    }

    fn part(&self) -> String {
        self.files.temporary(&temporary_name(self.attempt.task, self.attempt.attempt))
    }

    fn copy(
        &self,
        source: &dyn InputFile,
        start: u64,
        mut target: Box<dyn OutputFile + '_>,
    ) -> Result<(), TaskError> {
        let mut pieces = source.read(start..source.size());
        while let Some(piece) = pieces.next()? {
            self.attempt.stop.proceed()?;
            target.write(piece)?;
        }
        target.finish()
    }
}

/// The name and the version of an input file. Each run writes the results between its steps anew, in other folders,
/// so those are known by their content.
fn file_identity<'a>(
    attempt: &Attempt,
    range: &'a FileRange,
    files: &dyn TaskFiles,
) -> Result<(&'a str, String), TaskError> {
    let path = range.shown_name();
    if !attempt.spec.reads_earlier_result() {
        return Ok((path, range.etag.clone()));
    }
    let name = path.rsplit_once('/').map_or(path, |(_, name)| name);
    // Only on a local disk does the ETag not follow from the content.
    if !attempt.is_local {
        return Ok((name, range.etag.clone()));
    }
    let file = files.open(range)?;
    let mut pieces = file.read(0..file.size());
    let mut hasher = Xxh3::new();
    while let Some(piece) = pieces.next()? {
        hasher.update(&piece);
    }
    Ok((name, hasher.digest128().to_string()))
}

/// What a checkpoint begins with.
fn encode_head(tally: Tally, form: Form) -> Vec<u8> {
    let head = match form {
        Form::Released => postcard::to_allocvec(&counters_of(tally)),
        Form::Tagged => postcard::to_allocvec(&(TAGGED_MARK, Tagged::new(&tally))),
    };
    head.expect("plain data serializes")
}

/// The tally in either form, and the bytes behind it. `None` if it cannot be read: the task is then made anew.
fn take_head(bytes: &[u8]) -> Option<(Tally, &[u8])> {
    if let Some(marked) = bytes.strip_prefix(&TAGGED_MARK) {
        let (tally, rest) = postcard::take_from_bytes::<Tagged<Tally>>(marked).ok()?;
        return Some((tally.decode().ok()?, rest));
    }
    let (counters, rest) = postcard::take_from_bytes::<Counters>(bytes).ok()?;
    Some((tally_of(counters), rest))
}

/// A job without all that cannot change what a map task makes of its input. A new setting counts unless it is
/// left out here.
fn mapping_of(job: &JobDefinition) -> JobDefinition {
    let mut program = job.program.clone();
    match &mut program {
        JobProgram::Commands { reducer, .. } => *reducer = None,
        JobProgram::Python(step) => *step = step.in_any_run(),
        _ => {}
    }
    let settings = JobSettings {
        skip_bad_records: None,
        merge_schema: false,
        memory_bytes: None,
        processes: None,
        time_limit_seconds: None,
        ..job.settings.clone()
    };
    JobDefinition {
        settings,
        environment: job.environment.clone(),
        user: job.user.clone(),
        ..JobDefinition::new(program, Vec::new(), "")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const RELEASED: &[u8] = b"\
        \x01\x04task\x02\x0coutput_bytes\x08\x0fskipped_records\x03";

    const TAGGED: &[u8] = b"\
        \xff\xff\xff\x7f>\xd9\xd9\xf7\x80\xa2hcounters\xa1dtask\xa1loutput_bytes\x08hwarnings\
        \xa1oskipped_records\x03";

    #[test]
    fn a_head_is_read_in_both_forms_and_no_release_misreads_the_tagged_one() {
        let mut tally = Tally::default();
        tally.counters.add("task", "output_bytes", 8);
        tally.warnings.skipped_records = 3;
        assert_eq!(encode_head(tally.clone(), Form::Released), RELEASED);
        let written = encode_head(tally.clone(), Form::Tagged);
        for head in [RELEASED, TAGGED, written.as_slice()] {
            let checkpoint = [head, b"run".as_slice()].concat();
            assert_eq!(take_head(&checkpoint), Some((tally.clone(), b"run".as_slice())));
            assert_eq!(take_head(&head[..head.len() - 1]), None);
        }
        assert!(postcard::take_from_bytes::<Counters>(&written).is_err());
    }
}
