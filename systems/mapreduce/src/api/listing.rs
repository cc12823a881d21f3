//! Asking for the jobs of a cluster, and for their logs.

use serde::{Deserialize, Serialize};

use super::{JobId, JobSummary, TaskName};

/// Which logs to show.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct LogRequest {
    /// The job.
    pub job: JobId,
    /// Only this task's.
    pub task: Option<TaskName>,
}

/// One page of jobs.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobPage {
    /// The latest jobs first.
    pub jobs: Vec<JobSummary>,
    /// The job before which the next page starts; `None` when this is the last.
    pub next: Option<JobId>,
}
