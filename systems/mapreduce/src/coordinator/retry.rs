//! How long a job waits for the file system, so that every job ends.

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use onefold_files::{ErrorKind, FilesError};
use onefold_types::retry::RetryPolicy;
use tokio::time::Instant;

use crate::api::JobId;
use crate::api::limits::FILES_RETRY_TIMEOUT;

/// How long one step of a job is tried before the job fails.
pub(super) const STEP_TIMEOUT: Duration = Duration::from_secs(600);

/// Repeats the steps of one job.
#[derive(Clone, Default)]
pub(super) struct Retry {
    /// After this, each step is tried only once.
    deadline: Arc<OnceLock<Instant>>,
}

impl Retry {
    /// The job has failed or was cancelled: all its steps together get a last while.
    pub(super) fn hurry(&self) {
        self.deadline.get_or_init(|| Instant::now() + FILES_RETRY_TIMEOUT);
    }

    /// Repeats a step while its errors may pass and there is time.
    pub(super) async fn run<T, Step: Future<Output = Result<T, FilesError>>>(
        &self,
        job: JobId,
        step: impl Fn() -> Step,
    ) -> Result<T, FilesError> {
        let own_deadline = Instant::now() + STEP_TIMEOUT;
        let mut backoff = RetryPolicy::BACKGROUND.backoff();
        loop {
            let error = match step().await {
                Err(error) if may_pass(&error) => error,
                result => return result,
            };
            if Instant::now() >= *self.deadline.get().unwrap_or(&own_deadline) {
                return Err(error);
            }
            tracing::warn!(%job, %error, "the output of a job cannot be changed yet");
            tokio::time::sleep(backoff.next_pause()).await;
        }
    }
}

fn may_pass(error: &FilesError) -> bool {
    error.is_retryable()
        || matches!(error.kind(), ErrorKind::Unknown | ErrorKind::NoSpace | ErrorKind::Internal)
}
