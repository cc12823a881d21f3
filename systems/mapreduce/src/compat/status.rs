//! The status of a job, which has its warnings among its counters.

use serde::{Deserialize, Serialize};

use super::counted::take_warnings;
use crate::api::{AttemptFailure, Counters, JobState, JobSummary, permille};

/// All that is known of a job; at most about two seconds old while it runs. [`JobState`] is the form that can grow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobStatus {
    /// What listings show.
    pub summary: JobSummary,
    /// Where the output is or will be.
    pub output: String,
    /// Bytes of input of all map tasks.
    pub input_bytes: u64,
    /// Sums over the finished tasks.
    pub counters: Counters,
    /// Attempts that failed so far.
    pub failed_attempts: u32,
    /// The first ones of these and the latest.
    pub failures: Vec<AttemptFailure>,
    /// Workers that are alive.
    pub workers: u32,
    /// Why the job failed.
    pub error: Option<String>,
}

impl JobStatus {
    /// Share of the whole job that is done, in thousandths.
    pub fn permille(&self) -> u32 {
        permille(&self.summary)
    }
}

/// What a job's user should know about its input and its commands, a sentence for each.
pub fn warnings(status: &JobStatus) -> Vec<String> {
    JobState::from(status.clone()).warning_messages()
}

impl From<JobStatus> for JobState {
    fn from(status: JobStatus) -> Self {
        let summary = &status.summary;
        // For the fields that a status lacks.
        let mut state = Self::new(summary.job, &summary.name, &status.output, summary.submitted);
        state.summary = status.summary;
        state.input_bytes = status.input_bytes;
        state.counters = status.counters;
        state.warnings = take_warnings(&mut state.counters);
        state.failed_attempts = status.failed_attempts;
        state.failures = status.failures;
        state.workers = status.workers;
        state.error = status.error;
        state
    }
}

impl From<JobState> for JobStatus {
    fn from(state: JobState) -> Self {
        let state = state.with_warnings_as_counters();
        Self {
            summary: state.summary,
            output: state.output,
            input_bytes: state.input_bytes,
            counters: state.counters,
            failed_attempts: state.failed_attempts,
            failures: state.failures,
            workers: state.workers,
            error: state.error,
        }
    }
}
