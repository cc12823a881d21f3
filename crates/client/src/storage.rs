//! How the bytes of files are kept: copies or erasure codes.

use std::time::Duration;

use bytes::Bytes;
use onefold_files::FilesError;
use onefold_files::check::{CheckPage, CheckRequest};
use onefold_files::image::BucketPlace;
use onefold_files::methods::{CheckFiles, GetRedundancy, GetStorage, ListUnavailable, SetStorage};
use onefold_files::storage::{FilesPage, Redundancy, Storage, StorageInfo};

use crate::{Client, ClientError};

/// How long a page of a check may take. It may have to wait for nodes that are down, more than once.
const CHECK_TIMEOUT: Duration = Duration::from_secs(60);

/// What the file system has answered, unless no node answers, or that node runs 0.2.0 or earlier.
type Answer<T> = Result<Result<T, FilesError>, ClientError>;

impl Client {
    /// A bucket's storage setting, and what it means in the cluster as it is now.
    ///
    /// # Errors
    /// When there is no such bucket, or the cluster's upgrade is not finished.
    pub async fn storage(&self, bucket: &str) -> Answer<StorageInfo> {
        self.ask::<GetStorage>(&bucket.to_owned()).await
    }

    /// Changes that setting. The bucket's data follows in the background.
    ///
    /// # Errors
    /// As [`storage`](Self::storage), and for a code that is too wide for the cluster.
    pub async fn set_storage(&self, bucket: &str, storage: Storage) -> Answer<StorageInfo> {
        self.ask::<SetStorage>(&(bucket.to_owned(), storage)).await
    }

    /// How much data has which code, and how many disks, nodes, racks and zones may still fail.
    ///
    /// # Errors
    /// When the namespace has no leader.
    pub async fn redundancy(&self) -> Answer<Redundancy> {
        self.ask::<GetRedundancy>(&()).await
    }

    /// Files of a bucket that cannot be read now. `from` is the `next` of the page before.
    ///
    /// # Errors
    /// When the namespace has no leader.
    pub async fn unavailable_files(
        &self,
        bucket: &str,
        from: Option<BucketPlace>,
    ) -> Answer<FilesPage> {
        self.ask_with::<ListUnavailable>(&(bucket.to_owned(), from), Bytes::new(), CHECK_TIMEOUT)
            .await
    }

    /// Checks one page of the files at a path, and says what is wrong with each unreadable one.
    ///
    /// # Errors
    /// When there is no such bucket, the namespace has no leader, or the cluster's upgrade is not finished.
    pub async fn check_files(&self, request: &CheckRequest) -> Answer<CheckPage> {
        self.ask_with::<CheckFiles>(request, Bytes::new(), CHECK_TIMEOUT).await
    }
}
