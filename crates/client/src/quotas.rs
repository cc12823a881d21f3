//! Quotas of folders.

use onefold_files::methods::{ListFolderQuotas, SetFolderQuota};
use onefold_files::{FilePath, FilesError, FolderQuota, Quota};

use crate::{Client, ClientError};

impl Client {
    /// The quotas of a folder, of those above it and of those below it, ordered by key. For a bucket, those of all its
    /// folders.
    ///
    /// # Errors
    /// When there is no such bucket, the caller may not list the folder, or the node runs 0.3.0 or earlier.
    pub async fn folder_quotas(
        &self,
        folder: &FilePath,
    ) -> Result<Result<Vec<FolderQuota>, FilesError>, ClientError> {
        self.ask::<ListFolderQuotas>(folder).await
    }

    /// Bounds what a folder may hold, whose key ends in a slash. What it holds beyond that already stays. A quota
    /// without bounds lifts the one that it has.
    ///
    /// # Errors
    /// When there is no such folder, the caller is no administrator, or the cluster's upgrade is not finished.
    pub async fn set_folder_quota(
        &self,
        folder: &FilePath,
        quota: Quota,
    ) -> Result<Result<(), FilesError>, ClientError> {
        self.ask::<SetFolderQuota>(&(folder.clone(), quota)).await
    }
}
