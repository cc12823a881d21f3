//! The [`MapReduce`] trait, which is all that the layers above see.

use std::time::Duration;

use async_trait::async_trait;
use futures_util::future::BoxFuture;

use crate::api::{
    AttemptLog, JobDefinition, JobId, JobPage, JobState, LogRequest, MapReduceError, Phase,
};
use crate::compat::{JobSpec, JobStatus};

/// MapReduce, wherever it runs. Any node answers.
#[async_trait]
pub trait MapReduce: Send + Sync {
    /// Accepts a job durably. It runs whether or not the caller stays.
    ///
    /// # Errors
    /// `Invalid`, also if the cluster's level lacks one of its settings; `NoInput`, `OutputExists`, `Overloaded`,
    /// `Unavailable`, `Files`.
    async fn submit_job(&self, job: JobDefinition) -> Result<JobId, MapReduceError> {
        self.submit(JobSpec::try_from(&job)?).await
    }

    /// How a job stands.
    ///
    /// # Errors
    /// `NoSuchJob`, `Unavailable`.
    async fn state(&self, job: JobId) -> Result<JobState, MapReduceError> {
        self.status(job).await.map(JobState::from)
    }

    /// Accepts a job with the settings of release 0.3.0.
    ///
    /// # Errors
    /// As [`submit_job`](Self::submit_job).
    async fn submit(&self, spec: JobSpec) -> Result<JobId, MapReduceError>;

    /// How a job stands, as far as release 0.3.0 tells.
    ///
    /// # Errors
    /// As [`state`](Self::state).
    async fn status(&self, job: JobId) -> Result<JobStatus, MapReduceError>;

    /// Jobs, the latest first, those before `before` only; at most 100 in a page.
    ///
    /// # Errors
    /// `Unavailable`.
    async fn list(&self, before: Option<JobId>) -> Result<JobPage, MapReduceError>;

    /// Asks for a job to be cancelled. Its attempts are killed and its output so far removed soon
    /// afterwards; the status shows when. The [steps](JobState::next_step) that follow it are cancelled too.
    ///
    /// # Errors
    /// `NoSuchJob`, `JobEnded`, `Unavailable`.
    async fn cancel(&self, job: JobId) -> Result<(), MapReduceError>;

    /// What the attempts of a job wrote to standard error, from all nodes that answer.
    ///
    /// # Errors
    /// `NoSuchJob`, `Unavailable`.
    async fn logs(&self, request: LogRequest) -> Result<Vec<AttemptLog>, MapReduceError>;
}

/// Waits until a job has ended, and shows `progress` each state on the way. Failures to ask are
/// tolerated for half a minute at a stretch.
///
/// # Errors
/// `NoSuchJob`; `Unavailable` when nobody answered for that long.
pub async fn wait_for_job(
    system: &dyn MapReduce,
    job: JobId,
    progress: impl FnMut(&JobState) + Send,
) -> Result<JobState, MapReduceError> {
    until_ended(|| system.state(job), |state| state.summary.phase, progress).await
}

/// Waits as [`wait_for_job`] does, for a [`JobStatus`].
///
/// # Errors
/// As that function.
pub async fn wait(
    system: &dyn MapReduce,
    job: JobId,
    progress: impl FnMut(&JobStatus) + Send,
) -> Result<JobStatus, MapReduceError> {
    until_ended(|| system.status(job), |status| status.summary.phase, progress).await
}

async fn until_ended<'a, T>(
    ask: impl Fn() -> BoxFuture<'a, Result<T, MapReduceError>>,
    phase: fn(&T) -> Phase,
    mut progress: impl FnMut(&T),
) -> Result<T, MapReduceError> {
    const INTERVAL: Duration = Duration::from_millis(250);
    const RETRY_TIMEOUT: Duration = Duration::from_secs(30);
    let mut answered = tokio::time::Instant::now();
    loop {
        match ask().await {
            Ok(answer) => {
                progress(&answer);
                if phase(&answer).is_ended() {
                    return Ok(answer);
                }
                answered = tokio::time::Instant::now();
            }
            Err(error) if error.is_retryable() && answered.elapsed() < RETRY_TIMEOUT => {}
            Err(error) => return Err(error),
        }
        tokio::time::sleep(INTERVAL).await;
    }
}
