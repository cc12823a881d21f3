//! How a job stands. `docs/formats/job.md` has the stored form.

use onefold_types::Timestamp;
use onefold_types::tagged::Record;
use serde::{Deserialize, Serialize};

use super::{
    AttemptFailure, Counters, JobId, JobSummary, Note, Phase, TaskCounts, TaskKind, Warnings,
};
use crate::job::Job;

/// In the place of a reason that somebody may not see.
const REDACTED: &str = "the reason is shown to those who may read the job's logs";

/// All that is known of a job; at most about two seconds old while it runs.
///
/// The names of its fields are a format. A further field needs `#[serde(default)]`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct JobState {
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
    /// What its user should know; [`warning_messages`](Self::warning_messages) puts that into words.
    #[serde(default, skip_serializing_if = "Warnings::is_empty")]
    pub warnings: Warnings,
    /// The job that goes on with its result, once a step of a Python job has succeeded that is not the last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_step: Option<JobId>,
}

impl Record for JobState {
    const NAME: &'static str = "the state of the job";
}

impl JobState {
    /// The state of a job that was just accepted.
    pub(crate) fn new(job: JobId, name: &str, output: &str, submitted: Timestamp) -> Self {
        Self {
            summary: JobSummary {
                job,
                name: name.to_owned(),
                phase: Phase::Preparing,
                maps: TaskCounts::default(),
                reduces: TaskCounts::default(),
                submitted,
                started: None,
                ended: None,
            },
            output: output.to_owned(),
            input_bytes: 0,
            counters: Counters::default(),
            failed_attempts: 0,
            failures: Vec::new(),
            workers: 0,
            error: None,
            warnings: Warnings::default(),
            next_step: None,
        }
    }

    /// Enters how far the job is, and keeps the warnings from the time when it was planned.
    pub(crate) fn update(&mut self, job: &Job) {
        self.summary.phase = job.phase();
        self.summary.maps = job.counts(TaskKind::Map);
        self.summary.reduces = job.counts(TaskKind::Reduce);
        let (failed_attempts, failures) = job.failures();
        self.failed_attempts = failed_attempts;
        self.failures = failures.cloned().collect();
        self.counters = job.counters().clone();
        let mut warnings = job.warnings().clone();
        for note in Note::ALL {
            *note.files(&mut warnings) = std::mem::take(note.files(&mut self.warnings));
        }
        self.warnings = warnings;
    }

    /// Enters the job's end. The tasks that still ran have been stopped with it.
    pub(crate) fn end(&mut self, phase: Phase, now: Timestamp) {
        self.summary.phase = phase;
        self.summary.ended = Some(now);
        self.summary.maps.running = 0;
        self.summary.reduces.running = 0;
    }

    /// Share of the whole job that is done, in thousandths.
    pub fn permille(&self) -> u32 {
        permille(&self.summary)
    }

    /// What somebody may see who may not read the job's data.
    ///
    /// The reasons of failures quote what tasks wrote, which may be data. So may the names of all counters but those
    /// that every job has: they are keys, files, or whatever the job's program chose.
    #[must_use]
    pub fn redacted(self) -> Self {
        let mut counters = self.counters;
        counters.0.retain(|group, _| group == Counters::TASK);
        let mut warnings = self.warnings;
        warnings.retain_names(|_| false);
        let mut failures = self.failures;
        for failure in &mut failures {
            REDACTED.clone_into(&mut failure.reason);
        }
        // Every field is named, so that a new one does not compile until somebody has decided who may see it.
        Self {
            summary: self.summary,
            output: self.output,
            input_bytes: self.input_bytes,
            counters,
            failed_attempts: self.failed_attempts,
            failures,
            workers: self.workers,
            error: self.error.map(|_| REDACTED.to_owned()),
            warnings,
            next_step: self.next_step,
        }
    }
}

/// Share of a whole job that is done, in thousandths.
pub(crate) fn permille(summary: &JobSummary) -> u32 {
    if summary.phase == Phase::Succeeded {
        1000
    } else if summary.reduces.total == 0 {
        summary.maps.permille
    } else {
        (summary.maps.permille * 2 + summary.reduces.permille) / 3
    }
}
