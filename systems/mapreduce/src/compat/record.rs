//! A job and the results of its tasks as releases keep them in the system keyspace.

use onefold_types::Timestamp;
use serde::{Deserialize, Serialize};

use super::JobSpec;
use super::counted::{counters_of, tally_of};
use super::spec::MARKER;
use crate::api::{Counters, JobDefinition, MapReduceError, TaskName};
use crate::job::{AttemptId, TaskRecord, WorkerId};

/// A job as it was submitted.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct SpecRecord {
    spec: JobSpec,
    pub(crate) token: u64,
    pub(crate) submitted: Timestamp,
}

impl SpecRecord {
    /// Fails for a job that no release can run.
    pub(crate) fn new(
        job: &JobDefinition,
        token: u64,
        submitted: Timestamp,
    ) -> Result<Self, MapReduceError> {
        let mut spec = JobSpec::try_from(job)?;
        // A coordinator of release 0.2.0 stumbles over this input, instead of planning without the settings.
        if spec.is_marked() {
            spec.input.push(MARKER.to_owned());
        }
        Ok(Self { spec, token, submitted })
    }

    pub(crate) fn into_job(mut self) -> Result<JobDefinition, MapReduceError> {
        self.spec.input.retain(|path| path != MARKER);
        self.spec.try_into()
    }
}

/// A [`TaskRecord`] with its warnings among its counters.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct DoneRecord {
    task: TaskName,
    attempt: AttemptId,
    worker: WorkerId,
    counters: Counters,
}

impl From<TaskRecord> for DoneRecord {
    fn from(record: TaskRecord) -> Self {
        let TaskRecord { task, attempt, worker, tally } = record;
        Self { task, attempt, worker, counters: counters_of(*tally) }
    }
}

impl From<DoneRecord> for TaskRecord {
    fn from(record: DoneRecord) -> Self {
        let DoneRecord { task, attempt, worker, counters } = record;
        Self { task, attempt, worker, tally: Box::new(tally_of(counters)) }
    }
}
