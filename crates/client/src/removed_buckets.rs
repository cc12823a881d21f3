//! Buckets that were removed. Nodes up to 0.4.0 keep none, and do not know these calls.

use std::time::Duration;

use bytes::Bytes;
use onefold_files::methods::{ListRemovedBuckets, PurgeBucket, UndeleteBucket};
use onefold_files::{FilesError, RemovedBucket};
use onefold_transport::RemoteCode;

use crate::{Client, ClientError};

/// A bucket that has taken the name may have to move to another group first.
const UNDELETE_TIMEOUT: Duration = Duration::from_secs(3600);

/// The deletion of a bucket waits for its webhooks.
const PURGE_TIMEOUT: Duration = Duration::from_secs(60);

impl Client {
    /// The buckets that can be brought back, up to 1,000 of each namespace group; with `name`, the last one that had it.
    ///
    /// # Errors
    /// When no node answers.
    pub async fn removed_buckets(
        &self,
        name: Option<&str>,
    ) -> Result<Result<Vec<RemovedBucket>, FilesError>, ClientError> {
        match self.ask::<ListRemovedBuckets>(&name.map(str::to_owned)).await {
            Err(error) if is_unknown(&error) => Ok(Ok(Vec::new())),
            answer => answer,
        }
    }

    /// Brings back the last removed bucket of this name with its settings, and says whether there was one. Its files
    /// can then be [restored](onefold_files::NativeFiles::restore). A bucket that has the name now keeps its own
    /// settings, and gets those removed files.
    ///
    /// # Errors
    /// When no node answers, or the user may not create and delete that bucket.
    pub async fn undelete_bucket(
        &self,
        bucket: &str,
    ) -> Result<Result<bool, FilesError>, ClientError> {
        match self
            .ask_with::<UndeleteBucket>(&bucket.to_owned(), Bytes::new(), UNDELETE_TIMEOUT)
            .await
        {
            Err(error) if is_unknown(&error) => Ok(Ok(false)),
            answer => answer,
        }
    }

    /// Deletes an empty bucket permanently, with all that was removed from it.
    ///
    /// # Errors
    /// When no node answers, or the user may not delete that bucket.
    pub async fn purge_bucket(&self, bucket: &str) -> Result<Result<(), FilesError>, ClientError> {
        match self.ask_with::<PurgeBucket>(&bucket.to_owned(), Bytes::new(), PURGE_TIMEOUT).await {
            Err(error) if is_unknown(&error) => Ok(self.files().delete_bucket(bucket).await),
            answer => answer,
        }
    }
}

fn is_unknown(error: &ClientError) -> bool {
    matches!(error, ClientError::Call(error) if error.remote_code() == Some(RemoteCode::Unsupported))
}
