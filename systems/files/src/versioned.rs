//! [`VersionedFiles`] for whatever has the namespace at hand. None of this is a
//! [`Request`](crate::Request): locks, policies and grants change only through the gateway that guards them.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use onefold_files_namespace::{Command, FileRecord, Found, Lookup, Presumption, Reply};
use onefold_replica::Consistency;
use onefold_types::ClusterTime;

use crate::api::journal::{ChangePage, ChangesRequest, ReaderInfo, ReaderStep, WAIT_MAX};
use crate::api::settings::BucketSetting;
use crate::api::{
    BucketInfo, CopyOptions, CreateOptions, FileInfo, FilePath, FileReader, FileSystem, FileWriter,
    FilesError, HeaderChanges, RemoveTarget, Removed, Response, Setting, Version, VersionPage,
    VersionedFiles, Versioning, VersionsRequest, WriteTarget,
};
use crate::encryption::{Keyring, WrappedKey};

/// How long the last linearizable read stands for the reads that follow it in the same request. A view
/// with any bound on its lag has all that this read saw. It is below the least bound that a client can ask for.
pub(crate) const RECENT: Consistency = Consistency::BoundedStale(Duration::from_millis(900));

/// A file system on a node, which may use all commands and reads of the namespace.
pub(crate) trait Hosted: FileSystem {
    /// Carries out a command, once.
    fn run(&self, command: Command) -> impl Future<Output = Result<Reply, FilesError>> + Send;

    /// Answers a lookup from a state that is as fresh as asked for.
    fn look_up(
        &self,
        lookup: Lookup,
        consistency: Consistency,
    ) -> impl Future<Output = Result<Found, FilesError>> + Send;

    /// See [`VersionedFiles::time`].
    fn cluster_time(&self) -> impl Future<Output = Result<ClusterTime, FilesError>> + Send;

    /// Starts a file without a look at its bucket.
    fn unchecked_writer(
        &self,
        target: WriteTarget,
    ) -> impl Future<Output = Result<Box<dyn FileWriter>, FilesError>> + Send {
        self.writer(target)
    }

    /// Starts a file that becomes visible only if a presumption holds.
    fn presuming_writer(
        &self,
        target: WriteTarget,
        presumption: Presumption,
    ) -> impl Future<Output = Result<Box<dyn FileWriter>, FilesError>> + Send {
        async move {
            let lookup = Lookup::Settings(presumption.bucket.clone(), presumption.settings.clone());
            let values: Vec<_> =
                self.look_up(lookup, Consistency::Linearizable).await?.try_into()?;
            presumption.check(&values)?;
            self.unchecked_writer(target).await
        }
    }

    /// Opens a file that was looked up.
    fn reader_of(&self, record: FileRecord) -> Result<FileReader, FilesError> {
        let keyring = WrappedKey::of(&record.info.attributes).and_then(|_| self.named_keys());
        Ok(FileReader::new(record.info, self.source(record.content)?).with_keyring(keyring))
    }

    /// See [`VersionedFiles::keyring`].
    fn named_keys(&self) -> Option<Arc<dyn Keyring>> {
        None
    }

    /// Carries out a command that answers a `T`.
    fn change<T: TryFrom<Response, Error = FilesError>>(
        &self,
        command: Command,
    ) -> impl Future<Output = Result<T, FilesError>> + Send {
        async { self.run(command).await?.into_response()?.try_into() }
    }
}

#[async_trait]
impl<F: Hosted> VersionedFiles for F {
    fn keyring(&self) -> Option<Arc<dyn Keyring>> {
        self.named_keys()
    }

    async fn time(&self) -> Result<ClusterTime, FilesError> {
        self.cluster_time().await
    }

    async fn versioning(&self, bucket: &str) -> Result<Versioning, FilesError> {
        self.look_up(Lookup::Versioning(bucket.to_owned()), Consistency::Linearizable)
            .await?
            .try_into()
    }

    async fn set_versioning(&self, bucket: &str, versioning: Versioning) -> Result<(), FilesError> {
        self.change(Command::SetVersioning { bucket: bucket.to_owned(), versioning }).await
    }

    async fn open_version(
        &self,
        bucket: &str,
        key: &str,
        version: Option<Version>,
    ) -> Result<FileReader, FilesError> {
        let lookup = Lookup::Version(bucket.to_owned(), key.to_owned(), version);
        self.reader_of(self.look_up(lookup, Consistency::Linearizable).await?.try_into()?)
    }

    async fn open_recent(
        &self,
        bucket: &str,
        key: &str,
        version: Option<Version>,
    ) -> Result<FileReader, FilesError> {
        let lookup = Lookup::Version(bucket.to_owned(), key.to_owned(), version);
        self.reader_of(self.look_up(lookup, RECENT).await?.try_into()?)
    }

    async fn list_versions(&self, request: VersionsRequest) -> Result<VersionPage, FilesError> {
        self.look_up(Lookup::Versions(request), Consistency::Linearizable).await?.try_into()
    }

    async fn remove_versions(
        &self,
        bucket: &str,
        targets: &[RemoveTarget],
    ) -> Result<Vec<Result<Removed, FilesError>>, FilesError> {
        let (bucket, targets) = (bucket.to_owned(), targets.to_vec());
        match self.run(Command::RemoveVersions { bucket, targets }).await? {
            Reply::RemovedVersions(removed) => Ok(removed),
            other => Err(other.unexpected()),
        }
    }

    async fn expire_versions(
        &self,
        bucket: &str,
        targets: &[RemoveTarget],
    ) -> Result<Vec<Result<Removed, FilesError>>, FilesError> {
        let command = Command::Expire { bucket: bucket.to_owned(), targets: targets.to_vec() };
        match self.run(command).await? {
            Reply::RemovedVersions(removed) => Ok(removed),
            other => Err(other.unexpected()),
        }
    }

    async fn publish(
        &self,
        marker: &FilePath,
        to: &str,
        replaces_folders: bool,
    ) -> Result<(), FilesError> {
        let marker = marker.clone();
        self.change(Command::Publish { marker, to: to.to_owned(), replaces_folders }).await
    }

    async fn update_journal_reader(
        &self,
        bucket: &str,
        name: &str,
        step: ReaderStep,
    ) -> Result<(), FilesError> {
        let mut reader = Some((name.to_owned(), step));
        // What only this reader has held goes now, since the bucket may never change again.
        loop {
            let command = Command::Journal { bucket: bucket.to_owned(), reader: reader.take() };
            if self.run(command).await? != (Reply::Progress { more: true }) {
                return Ok(());
            }
        }
    }

    async fn journal_readers(&self, bucket: &str) -> Result<Vec<ReaderInfo>, FilesError> {
        let lookup = Lookup::JournalReaders(bucket.to_owned());
        self.look_up(lookup, Consistency::Linearizable).await?.try_into()
    }

    async fn copy_version(
        &self,
        from: &FilePath,
        version: Option<Version>,
        to: &FilePath,
        options: CopyOptions,
    ) -> Result<FileInfo, FilesError> {
        let (from, to) = (from.clone(), to.clone());
        self.change(Command::CopyVersion { from, version, to, options }.keeping()).await
    }

    async fn change_headers(
        &self,
        bucket: &str,
        key: &str,
        version: Option<Version>,
        expected: HeaderChanges,
        changes: HeaderChanges,
    ) -> Result<FileInfo, FilesError> {
        let (bucket, key) = (bucket.to_owned(), key.to_owned());
        self.change(Command::ChangeHeaders { bucket, key, version, expected, changes }).await
    }

    async fn setting(&self, bucket: &str, setting: Setting) -> Result<Option<Bytes>, FilesError> {
        self.bucket_setting(bucket, setting.into()).await
    }

    async fn bucket_setting(
        &self,
        bucket: &str,
        setting: BucketSetting,
    ) -> Result<Option<Bytes>, FilesError> {
        let lookup = Lookup::Settings(bucket.to_owned(), vec![setting]);
        let found = self.look_up(lookup, Consistency::Linearizable).await?;
        let mut values: Vec<Option<Bytes>> = found.try_into()?;
        Ok(values.pop().flatten())
    }

    async fn settings(
        &self,
        bucket: &str,
        settings: &[Setting],
        lag_max: Option<Duration>,
    ) -> Result<Vec<Option<Bytes>>, FilesError> {
        let consistency = lag_max.map_or(Consistency::Linearizable, Consistency::BoundedStale);
        self.look_up(Lookup::Settings(bucket.to_owned(), from_released(settings)), consistency)
            .await?
            .try_into()
    }

    async fn settings_and_file(
        &self,
        bucket: &str,
        settings: &[Setting],
        key: &str,
    ) -> Result<(Vec<Option<Bytes>>, Option<FileReader>), FilesError> {
        let lookup =
            Lookup::SettingsAndFile(bucket.to_owned(), from_released(settings), key.to_owned());
        let (settings, file): (_, Option<FileRecord>) =
            self.look_up(lookup, Consistency::Linearizable).await?.try_into()?;
        Ok((settings, file.map(|file| self.reader_of(file)).transpose()?))
    }

    async fn create_small(
        &self,
        bucket: &str,
        key: &str,
        options: CreateOptions,
    ) -> Result<Box<dyn FileWriter>, FilesError> {
        self.unchecked_writer(WriteTarget::File {
            bucket: bucket.to_owned(),
            key: key.to_owned(),
            options,
        })
        .await
    }

    async fn create_presuming(
        &self,
        bucket: &str,
        key: &str,
        options: CreateOptions,
        (settings, values): (&[Setting], &[Option<Bytes>]),
    ) -> Result<Box<dyn FileWriter>, FilesError> {
        let target = WriteTarget::File { bucket: bucket.to_owned(), key: key.to_owned(), options };
        self.presuming_writer(target, Presumption::new(bucket, from_released(settings), values))
            .await
    }

    async fn buckets_with(
        &self,
        setting: Setting,
    ) -> Result<Vec<(BucketInfo, Option<Bytes>)>, FilesError> {
        let lookup = Lookup::Buckets(Some(setting.into()));
        self.look_up(lookup, Consistency::Linearizable).await?.try_into()
    }

    async fn create_bucket_with(
        &self,
        bucket: &str,
        settings: Vec<(Setting, Bytes)>,
    ) -> Result<(), FilesError> {
        if settings.is_empty() {
            return self.create_bucket(bucket).await;
        }
        let convert =
            |(setting, value): &(Setting, Bytes)| (BucketSetting::from(*setting), value.clone());
        let converted = settings.iter().map(convert).collect();
        let command = Command::CreateBucketWith { bucket: bucket.to_owned(), settings: converted };
        match (self.change(command).await, &settings[..]) {
            // The commands of the former release take two steps, which harms no tags.
            (Err(FilesError::Invalid { .. }), [(Setting::Tagging, tags)]) => {
                self.create_bucket(bucket).await?;
                self.set_setting(bucket, Setting::Tagging, Some(tags.clone())).await
            }
            (created, _) => created,
        }
    }

    async fn set_setting(
        &self,
        bucket: &str,
        setting: Setting,
        value: Option<Bytes>,
    ) -> Result<(), FilesError> {
        self.set_bucket_setting(bucket, setting.into(), value).await
    }

    async fn set_bucket_setting(
        &self,
        bucket: &str,
        setting: BucketSetting,
        value: Option<Bytes>,
    ) -> Result<(), FilesError> {
        self.change(Command::SetSetting { bucket: bucket.to_owned(), setting, value }).await
    }
}

/// A page of a bucket's journal, which is started if there is none.
pub(crate) async fn read_changes(
    files: &impl Hosted,
    mut request: ChangesRequest,
) -> Result<ChangePage, FilesError> {
    request.wait = if request.from.is_some() { request.wait.min(WAIT_MAX) } else { Duration::ZERO };
    loop {
        let found =
            files.look_up(Lookup::Changes(request.clone()), Consistency::Linearizable).await?;
        if let Some(page) = found.into_changes()? {
            return Ok(page);
        }
        files.run(Command::Journal { bucket: request.bucket.clone(), reader: None }).await?;
    }
}

fn from_released(settings: &[Setting]) -> Vec<BucketSetting> {
    settings.iter().copied().map(BucketSetting::from).collect()
}
