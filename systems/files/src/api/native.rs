//! What files can do beyond S3: for Onefold's own clients.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;

use super::system::FileSystem;
use super::{FileInfo, FilePath, FilesError, Quota, RecordPage, RemovedInfo, Request, Totals};

/// A file system whose files change and grow, and whose folders have snapshots. Its one further
/// primitive is [`write_at`](Self::write_at).
#[async_trait]
pub trait NativeFiles: FileSystem {
    /// Where the records of a file are that was written by [`FileSystem::append`], from one on, at
    /// most `limit` and [`APPEND_RECORDS_MAX`](super::limits::APPEND_RECORDS_MAX). What was written as
    /// a whole before the first append is one record; a file that was never appended to has none.
    ///
    /// # Errors
    /// `NoSuchBucket`, `NoSuchKey`.
    async fn records(
        &self,
        file: &FilePath,
        from: u64,
        limit: usize,
    ) -> Result<RecordPage, FilesError> {
        self.call(Request::Records { file: file.clone(), from, limit }).await?.try_into()
    }

    /// Waits until a file is another one than that with this ETag, at most this long and 20 seconds,
    /// and answers how it is then.
    ///
    /// # Errors
    /// `NoSuchBucket`, `NoSuchKey`.
    async fn wait_for_change(
        &self,
        file: &FilePath,
        etag: &str,
        timeout: Duration,
    ) -> Result<FileInfo, FilesError> {
        let (file, etag) = (file.clone(), etag.to_owned());
        self.call(Request::WaitForChange { file, etag, timeout }).await?.try_into()
    }

    /// Writes bytes, at most [`APPEND_BYTES_MAX`](super::limits::APPEND_BYTES_MAX), into a file, in one
    /// atomic step: readers see all of them or none. What lies between its end and `offset` reads as
    /// zeros. The file's ETag is no MD5 any more.
    ///
    /// # Errors
    /// `NoSuchBucket`, `NoSuchKey`, `TooLarge`, `QuotaExceeded`; `Invalid` in a bucket with versions.
    async fn write_at(
        &self,
        file: &FilePath,
        offset: u64,
        bytes: Bytes,
    ) -> Result<FileInfo, FilesError>;

    /// Cuts a file off, or makes it longer with zeros.
    ///
    /// # Errors
    /// Those of [`write_at`](Self::write_at).
    async fn truncate(&self, file: &FilePath, size: u64) -> Result<FileInfo, FilesError> {
        self.call(Request::Truncate { file: file.clone(), size }).await?.try_into()
    }

    /// Makes a second folder with everything that the first has at this moment, in constant time
    /// whatever its size: they share what neither changes. Either may be the whole content of a
    /// bucket. The target must not exist, or be an empty bucket.
    ///
    /// # Errors
    /// `NoSuchBucket`, `NoSuchKey`, `PreconditionFailed`, `QuotaExceeded`; `Invalid` for files and in
    /// buckets with versions.
    async fn snapshot(&self, from: &FilePath, to: &FilePath) -> Result<Totals, FilesError> {
        self.call(Request::Snapshot { from: from.clone(), to: to.clone() }).await?.try_into()
    }

    /// Whether a [`snapshot`](Self::snapshot) of a folder is what copies of its files would be. Those come under the
    /// default key of their bucket, and get no ACL.
    ///
    /// # Errors
    /// `NoSuchBucket`.
    #[doc(hidden)]
    async fn can_share(&self, _from: &FilePath, _to: &FilePath) -> Result<bool, FilesError> {
        Ok(true)
    }

    /// How much is below a folder, or in a bucket without its older versions, in constant time.
    ///
    /// # Errors
    /// `NoSuchBucket`, `NoSuchKey`.
    async fn totals(&self, path: &FilePath) -> Result<Totals, FilesError> {
        self.call(Request::Totals(path.clone())).await?.try_into()
    }

    /// Bounds what a bucket may hold. What it holds beyond that already stays.
    ///
    /// # Errors
    /// `NoSuchBucket`.
    async fn set_quota(&self, bucket: &str, quota: Quota) -> Result<(), FilesError> {
        self.call(Request::SetQuota { bucket: bucket.to_owned(), quota }).await?.try_into()
    }

    /// What was removed and can be brought back, by key, then number, after one of them; at most
    /// [`PAGE_ENTRIES_MAX`](super::limits::PAGE_ENTRIES_MAX).
    ///
    /// # Errors
    /// `NoSuchBucket`.
    async fn list_removed(
        &self,
        bucket: &str,
        prefix: &str,
        after: Option<(String, u64)>,
    ) -> Result<Vec<RemovedInfo>, FilesError> {
        let (bucket, prefix) = (bucket.to_owned(), prefix.to_owned());
        self.call(Request::ListRemoved { bucket, prefix, after }).await?.try_into()
    }

    /// Brings back what was removed last under a path, there or under another key of its bucket.
    ///
    /// # Errors
    /// `NoSuchBucket`, `Invalid` when there is nothing, `PreconditionFailed` when something took its
    /// place, `QuotaExceeded`.
    async fn restore(&self, path: &FilePath, to: Option<&str>) -> Result<Totals, FilesError> {
        self.call(Request::Restore { path: path.clone(), to: to.map(str::to_owned) })
            .await?
            .try_into()
    }

    /// Brings back what was removed last under a path, in the place of what is there now. That can be
    /// brought back in the same way.
    ///
    /// # Errors
    /// `NoSuchBucket`, `Invalid` when there is nothing, `QuotaExceeded`.
    async fn exchange(&self, path: &FilePath) -> Result<Totals, FilesError> {
        self.call(Request::Exchange(path.clone())).await?.try_into()
    }
}
