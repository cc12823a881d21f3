//! The finished map tasks of a resumable job, stored for its next run. `docs/formats/shuffle.md` has the format.
//!
//! A checkpoint is found by what its task read and how that was mapped. The content of the job's files is left
//! out of this, since a mended script is the usual reason for another run.

use std::path::Path;

use onefold_cipher::Vault;
use onefold_types::tagged;

use crate::api::limits::COUNTER_NAME_BYTES_MAX;
use crate::api::{Counters, JobDefinition, JobProgram, JobSettings};
use crate::attempt::{
    Attempt, InputFile, OutputFile, TaskError, TaskFiles, download, temporary_name, upload,
};
use crate::compat::checkpoint_identity;
use crate::input::MapInput;
use crate::shuffle::Run;

const VERSION: u8 = 1;

/// Most bytes of a checkpoint's counters.
const COUNTERS_BYTES_MAX: u64 = 128 << 10;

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
    ) -> Option<Self> {
        let folder = attempt.spec.checkpoint_folder()?;
        let ranges: Vec<_> = input
            .ranges
            .iter()
            .map(|it| (it.shown_name(), &it.etag, it.offset, it.length))
            .collect();
        let identity = postcard::to_allocvec(&(VERSION, ranges, attempt.reduces));
        let mut identity = identity.expect("plain data serializes");
        let mapping = mapping_of(&attempt.spec);
        // Where it can be, the name is the one under which release 0.3.0 has stored the same result.
        identity.extend(
            checkpoint_identity(&mapping).unwrap_or_else(|| tagged::encode(&mapping).into()),
        );
        let hash = xxhash_rust::xxh3::xxh3_128(&identity);
        Some(Self { attempt, files, path: format!("{folder}{hash:032x}") })
    }

    /// Makes the stored result that of the attempt, if there is one. `output` is for the reducers.
    pub(super) fn restore(&self, output: &Path) -> Result<bool, TaskError> {
        let Self { attempt, files, path } = self;
        let Some(stored) = files.open_path(path)? else { return Ok(false) };
        let head = stored.read_all(0..COUNTERS_BYTES_MAX)?;
        let Ok((counters, rest)) = postcard::take_from_bytes::<Counters>(&head) else {
            return Ok(false);
        };
        let start = (head.len() - rest.len()) as u64;
        if attempt.reduces == 0 {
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
        // The job's user can write this file, and counters end up in the system keyspace.
        for (group, names) in &counters.0 {
            for (name, &amount) in
                names.iter().filter(|it| it.0.len().max(group.len()) <= COUNTER_NAME_BYTES_MAX)
            {
                attempt.lock_counters().add(group, name, amount);
            }
        }
        attempt.lock_warnings().resumed_maps = 1;
        Ok(true)
    }

    /// Stores the attempt's result, unless it lacks records: another run has to keep or to map those.
    pub(super) fn store(&self, output: &Path) -> Result<(), TaskError> {
        let Self { attempt, files, path } = self;
        if attempt.lock_warnings().skipped_records > 0 {
            return Ok(());
        }
        let counters = attempt.tally();
        let mut target = files.create(path)?;
        target.write(postcard::to_allocvec(&counters).expect("plain data serializes").into())?;
        if attempt.reduces > 0 {
            return upload(output, target, &attempt.stop);
        }
        files.open_path(&self.part())?.map_or(Ok(()), |part| self.copy(&*part, 0, target))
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

/// A job without all that cannot change what a map task makes of its input. A new setting counts unless it is
/// left out here.
fn mapping_of(job: &JobDefinition) -> JobDefinition {
    let mut program = job.program.clone();
    if let JobProgram::Commands { reducer, .. } = &mut program {
        *reducer = None;
    }
    let settings = JobSettings {
        skip_bad_records: None,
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
