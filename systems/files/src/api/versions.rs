//! Versions of files and the settings of buckets: what only the S3 gateway and the coordinator of jobs ask for.

use std::sync::Arc;
use std::time::{Duration, UNIX_EPOCH};

use async_trait::async_trait;
use bytes::Bytes;
use onefold_types::{ClusterTime, Timestamp};

use super::journal::{ReaderInfo, ReaderStep};
use super::settings::BucketSetting;
use super::{
    BucketInfo, CopyOptions, CreateOptions, FileInfo, FilePath, FileReader, FileSystem, FileWriter,
    FilesError, HeaderChanges, RemoveTarget, Removed, Setting, Version, VersionPage, Versioning,
    VersionsRequest,
};
use crate::encryption::Keyring;

/// A file system with versions.
#[async_trait]
pub trait VersionedFiles: FileSystem {
    /// The named keys; nothing without a cluster.
    #[doc(hidden)]
    fn keyring(&self) -> Option<Arc<dyn Keyring>> {
        None
    }

    /// The time by which locks end and files expire. Without a cluster, that of this machine.
    ///
    /// # Errors
    /// `Unavailable` while nobody knows the clocks of a majority.
    async fn time(&self) -> Result<ClusterTime, FilesError> {
        let since = UNIX_EPOCH.elapsed().unwrap_or_default();
        Ok(Timestamp(u64::try_from(since.as_millis()).unwrap_or(u64::MAX)).into())
    }

    /// Whether the bucket has versions.
    ///
    /// # Errors
    /// `NoSuchBucket`.
    async fn versioning(&self, bucket: &str) -> Result<Versioning, FilesError>;

    /// Enables or suspends versions.
    ///
    /// # Errors
    /// `NoSuchBucket`; `Invalid` for `Never`, since what has versions keeps them, and for `Suspended`
    /// where versions can be locked.
    async fn set_versioning(&self, bucket: &str, versioning: Versioning) -> Result<(), FilesError>;

    /// Opens a version of a file, or (`None`) the latest.
    ///
    /// # Errors
    /// `NoSuchBucket`, `NoSuchKey`, `NoSuchVersion`, `DeleteMarker`.
    async fn open_version(
        &self,
        bucket: &str,
        key: &str,
        version: Option<Version>,
    ) -> Result<FileReader, FilesError>;

    /// As [`open_version`](Self::open_version), in a state no older than that of the last read through this file system, which saves a
    /// round trip to the leader for a request that has just made one.
    ///
    /// # Errors
    /// As for [`open_version`](Self::open_version).
    async fn open_recent(
        &self,
        bucket: &str,
        key: &str,
        version: Option<Version>,
    ) -> Result<FileReader, FilesError> {
        self.open_version(bucket, key, version).await
    }

    /// A page of versions.
    ///
    /// # Errors
    /// `NoSuchBucket`.
    async fn list_versions(&self, request: VersionsRequest) -> Result<VersionPage, FilesError>;

    /// Removes files or versions of them in one atomic step, up to
    /// [`REMOVE_KEYS_MAX`](super::limits::REMOVE_KEYS_MAX), and says of each what became of it.
    ///
    /// # Errors
    /// `NoSuchBucket`, `Invalid` for too many; for one target `PreconditionFailed`, `Protected`.
    async fn remove_versions(
        &self,
        bucket: &str,
        targets: &[RemoveTarget],
    ) -> Result<Vec<Result<Removed, FilesError>>, FilesError>;

    /// [`FileSystem::copy`] from a version.
    ///
    /// # Errors
    /// Those of `copy`, `NoSuchVersion`, `DeleteMarker`.
    async fn copy_version(
        &self,
        from: &FilePath,
        version: Option<Version>,
        to: &FilePath,
        options: CopyOptions,
    ) -> Result<FileInfo, FilesError>;

    /// Changes headers of a version or of the latest, if those in `expected` are so; its bytes and its
    /// date stay.
    ///
    /// # Errors
    /// Those of `open_version`; `TooLarge`, `PreconditionFailed`.
    async fn change_headers(
        &self,
        bucket: &str,
        key: &str,
        version: Option<Version>,
        expected: HeaderChanges,
        changes: HeaderChanges,
    ) -> Result<FileInfo, FilesError>;

    /// A setting of a bucket.
    ///
    /// # Errors
    /// `NoSuchBucket`.
    async fn setting(&self, bucket: &str, setting: Setting) -> Result<Option<Bytes>, FilesError>;

    /// A setting of a bucket, perhaps as it was `lag_max` ago: for what is asked with every request.
    ///
    /// # Errors
    /// `NoSuchBucket`.
    async fn recent_setting(
        &self,
        bucket: &str,
        setting: Setting,
        lag_max: Duration,
    ) -> Result<Option<Bytes>, FilesError> {
        let mut found = self.settings(bucket, &[setting], Some(lag_max)).await?;
        Ok(found.pop().flatten())
    }

    /// Several settings at one moment, in the order of `settings`: as they are now, or (with `lag_max`)
    /// perhaps as they were so long ago.
    ///
    /// # Errors
    /// `NoSuchBucket`.
    async fn settings(
        &self,
        bucket: &str,
        settings: &[Setting],
        _lag_max: Option<Duration>,
    ) -> Result<Vec<Option<Bytes>>, FilesError> {
        let mut found = Vec::with_capacity(settings.len());
        for setting in settings {
            found.push(self.setting(bucket, *setting).await?);
        }
        Ok(found)
    }

    /// Several settings as they are now, and perhaps the latest version of a file at the same moment: one call
    /// where the bucket is on other nodes. Without a reader, the caller opens the file itself.
    ///
    /// # Errors
    /// `NoSuchBucket`.
    async fn settings_and_file(
        &self,
        bucket: &str,
        settings: &[Setting],
        _key: &str,
    ) -> Result<(Vec<Option<Bytes>>, Option<FileReader>), FilesError> {
        Ok((self.settings(bucket, settings, None).await?, None))
    }

    /// [`FileSystem::create`] for a small file whose caller has just read the bucket's settings, and encrypts as
    /// they say. All that depends on the bucket may be refused only when the writer finishes.
    ///
    /// # Errors
    /// Those of `create`.
    async fn create_small(
        &self,
        bucket: &str,
        key: &str,
        options: CreateOptions,
    ) -> Result<Box<dyn FileWriter>, FilesError> {
        self.create(bucket, key, options).await
    }

    /// [`Self::create_small`] for a caller who has read these settings earlier, and found these values. The file
    /// becomes visible only if they still hold, which spares the caller a read.
    ///
    /// # Errors
    /// As for `create`. `PreconditionFailed`, now or when the writer finishes, if a setting has changed.
    #[doc(hidden)]
    async fn create_presuming(
        &self,
        bucket: &str,
        key: &str,
        options: CreateOptions,
        (settings, values): (&[Setting], &[Option<Bytes>]),
    ) -> Result<Box<dyn FileWriter>, FilesError> {
        if self.settings(bucket, settings, None).await? != values {
            let reason = "the settings of the bucket have changed".to_owned();
            return Err(FilesError::PreconditionFailed {
                bucket: bucket.to_owned(),
                key: key.to_owned(),
                reason,
            });
        }
        self.create_small(bucket, key, options).await
    }

    /// All buckets, by ascending name, each with a setting of it.
    async fn buckets_with(
        &self,
        setting: Setting,
    ) -> Result<Vec<(BucketInfo, Option<Bytes>)>, FilesError> {
        let mut found = Vec::new();
        for bucket in self.list_buckets().await? {
            let setting = self.setting(&bucket.name, setting).await?;
            found.push((bucket, setting));
        }
        Ok(found)
    }

    /// [`FileSystem::create_bucket`] with settings that it has from its first moment.
    ///
    /// # Errors
    /// Those of `create_bucket` and [`set_setting`](Self::set_setting).
    async fn create_bucket_with(
        &self,
        bucket: &str,
        settings: Vec<(Setting, Bytes)>,
    ) -> Result<(), FilesError> {
        self.create_bucket(bucket).await?;
        for (setting, value) in settings {
            self.set_setting(bucket, setting, Some(value)).await?;
        }
        Ok(())
    }

    /// Sets or (`None`) removes a setting.
    ///
    /// # Errors
    /// `NoSuchBucket`; `TooLarge` beyond
    /// [`SETTING_BYTES_MAX`](super::limits::SETTING_BYTES_MAX).
    async fn set_setting(
        &self,
        bucket: &str,
        setting: Setting,
        value: Option<Bytes>,
    ) -> Result<(), FilesError>;

    /// As [`remove_versions`](Self::remove_versions), for lifecycle rules. From level 4 on it leaves out the marker
    /// that holds the mode of a directory with entries, and has no answer for that.
    #[doc(hidden)]
    async fn expire_versions(
        &self,
        bucket: &str,
        targets: &[RemoveTarget],
    ) -> Result<Vec<Result<Removed, FilesError>>, FilesError> {
        self.remove_versions(bucket, targets).await
    }

    /// Moves all files from the folder of `marker` into the folder `to` of the same bucket, in one atomic step. With
    /// `replaces_folders`, each folder below `to` that gets a file loses what it had.
    ///
    /// # Errors
    /// `NoSuchKey` without the marker; `PreconditionFailed` if another file exists in both folders; `QuotaExceeded`;
    /// `Invalid` for too many files.
    #[doc(hidden)]
    async fn publish(
        &self,
        _marker: &FilePath,
        _to: &str,
        _replaces_folders: bool,
    ) -> Result<(), FilesError> {
        Err(FilesError::Invalid { reason: "this file system cannot merge folders".to_owned() })
    }

    /// Changes a named reader of a bucket's journal, also in a cluster that is full or a standby.
    #[doc(hidden)]
    async fn update_journal_reader(
        &self,
        _bucket: &str,
        _name: &str,
        _step: ReaderStep,
    ) -> Result<(), FilesError> {
        Err(FilesError::Invalid { reason: "this file system has no journals".to_owned() })
    }

    /// The named readers of a bucket's journal, by name.
    #[doc(hidden)]
    async fn journal_readers(&self, _bucket: &str) -> Result<Vec<ReaderInfo>, FilesError> {
        Ok(Vec::new())
    }

    /// As [`setting`](Self::setting), also for those that [`Setting`] lacks.
    #[doc(hidden)]
    async fn bucket_setting(
        &self,
        bucket: &str,
        setting: BucketSetting,
    ) -> Result<Option<Bytes>, FilesError> {
        let released = Setting::try_from(setting)?;
        self.setting(bucket, released).await
    }

    /// As [`set_setting`](Self::set_setting), also for those that [`Setting`] lacks.
    #[doc(hidden)]
    async fn set_bucket_setting(
        &self,
        bucket: &str,
        setting: BucketSetting,
        value: Option<Bytes>,
    ) -> Result<(), FilesError> {
        let released = Setting::try_from(setting)?;
        self.set_setting(bucket, released, value).await
    }
}
