//! Following the journal of a bucket through failures of nodes.

use std::time::Duration;

use onefold_types::retry::RetryPolicy;
use tokio::time::{Instant, sleep};

use super::journal::{ChangeCursor, ChangePage, ChangesRequest, WAIT_MAX};
use super::{FileSystem, FilesError};

/// How long one call goes on while no node can answer, and the pause between two attempts.
const PATIENCE: Duration = Duration::from_secs(60);

/// Reads the changes of a bucket in their order, a page at a time.
#[derive(Clone, Debug)]
pub struct ChangeFollower {
    request: ChangesRequest,
}

impl ChangeFollower {
    /// Follows the keys that start with `prefix`. Without a cursor, the first page is empty and marks the start.
    pub fn new(bucket: &str, prefix: &str, from: Option<ChangeCursor>) -> Self {
        let mut request = ChangesRequest::new(bucket, prefix, from);
        request.wait = WAIT_MAX;
        Self { request }
    }

    /// Waits for the next page, which is empty if nothing has changed for [`WAIT_MAX`]. A call that is dropped or
    /// fails loses nothing, and may be made again.
    ///
    /// # Errors
    /// Those of [`FileSystem::changes`]; passing ones only when they have lasted for a minute.
    pub async fn next_page(&mut self, files: &dyn FileSystem) -> Result<ChangePage, FilesError> {
        let until = Instant::now() + PATIENCE;
        let mut backoff = RetryPolicy::REQUEST.backoff();
        loop {
            match files.changes(self.request.clone()).await {
                Ok(page) => {
                    self.request.from = Some(page.next.clone());
                    return Ok(page);
                }
                Err(error) if Self::may_pass(&error) && Instant::now() < until => {
                    sleep(backoff.next_pause()).await;
                }
                Err(error) => return Err(error),
            }
        }
    }

    /// Whether it is worth asking again after this error.
    pub fn may_pass(error: &FilesError) -> bool {
        error.is_retryable() || matches!(error, FilesError::Unknown { .. })
    }
}
