//! The output folder of a job in the file system.
//!
//! ```text
//! OUTPUT/_temporary/JOB/part-r-00000.5.1     an attempt's file
//! OUTPUT/part-r-00000                        committed, by renaming
//! OUTPUT/_SUCCESS                            all of it is complete
//! ```
//!
//! A result that is to replace an earlier one, or to join a table, is gathered in `_temporary/JOB/` beside the output
//! folder, and put into its place as a whole. `_SUCCESS` names its job, so the next coordinator knows whether that
//! has happened.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt};
use onefold_files::posix::is_symlink;
use onefold_files::{
    Condition, CopyOptions, CreateOptions, ErrorKind, FilePath, FileSystem, FilesError,
    FinishOptions, ListEntry, ListRequest, Removal, Version,
};
use onefold_types::Timestamp;

use super::changes::{LOAD_CHANGES_MAX, LoadChanges, Table};
use super::layouts::add_above;
use super::partitions::Partitions;
use super::purge::{purge_files, purge_folder};
use super::retry::Retry;
use crate::api::{COPY, FileRange, JobDefinition, JobId, Load, MapReduceError, TaskName};
use crate::attempt::{
    NO_ROWS_NAME, SKIPPED_PREFIX, final_name, name_without_rows, skipped_name, stamped_name,
    temporary_name,
};
use crate::hive::NumericColumns;
use crate::input::layout::{Layouts, is_part};
use crate::input::pattern::leads_through_hidden;
use crate::input::{ResultNames, check_joinable};
use crate::job::AttemptId;
use crate::output::{MANIFEST_BYTES_MAX, renames};

/// The metadata of `_SUCCESS` that has the stamp of its job.
const STAMP: &str = "onefold-job";

/// Files of one task that are renamed at once.
const RENAMES: usize = 16;

/// Names in one look at a folder.
const PAGE_NAMES: usize = 1000;

/// Where a job writes.
#[derive(Clone)]
pub(crate) struct OutputFolder {
    files: Arc<dyn FileSystem>,
    bucket: String,
    /// Ends in `/`; empty for a whole bucket.
    folder: String,
    job: JobId,
    /// Where the result is gathered if it is to replace another one; ends in `/`.
    gathering: Option<String>,
    /// Tells the job from those of the same number in other clusters.
    stamp: String,
    changes: Arc<LoadChanges>,
    partitions: Arc<Partitions>,
    pub(super) retry: Retry,
}

/// How committing an output file ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Committed {
    /// It has its final name.
    Yes,
    /// Neither it nor the attempt's file exists.
    Lost,
    /// Some of its files are lost. Another attempt might put the rows of the others into other folders.
    Partly,
    /// The file system refuses, for this reason.
    Refused(String),
}

impl OutputFolder {
    /// The folder that a job's output path means.
    pub(crate) fn new(
        files: Arc<dyn FileSystem>,
        output: &str,
        job: JobId,
    ) -> Result<Self, MapReduceError> {
        let path: FilePath = output.parse()?;
        let folder = path.key().trim_end_matches('/');
        let folder = if folder.is_empty() { String::new() } else { format!("{folder}/") };
        Ok(Self {
            files,
            bucket: path.bucket().to_owned(),
            folder,
            job,
            gathering: None,
            stamp: String::new(),
            changes: Arc::new(LoadChanges::new(LOAD_CHANGES_MAX)),
            partitions: Arc::default(),
            retry: Retry::default(),
        })
    }

    /// The same folder for a job that was submitted then.
    pub(super) fn submitted_at(mut self, submitted: Timestamp) -> Self {
        self.stamp = format!("{}-{}", submitted.get(), self.job.0);
        self
    }

    /// Ends in `/`.
    pub(super) fn path(&self) -> String {
        format!("/{}/{}", self.bucket, self.folder)
    }

    /// The same folder, whose present content stays until the job has succeeded.
    pub(super) fn replacing(mut self) -> Self {
        self.gathering = Some(self.beside());
        self
    }

    /// A place for a whole result beside the folder; ends in `/`.
    fn beside(&self) -> String {
        let folder = self.folder.trim_end_matches('/');
        let parent = folder.rfind('/').map_or("", |slash| &folder[..=slash]);
        format!("{parent}_temporary/{}/", self.job)
    }

    /// Whether anything is stored at the output path, other than by this job itself.
    pub(crate) async fn exists(&self) -> Result<bool, FilesError> {
        if self.has_file(self.folder.trim_end_matches('/')).await? {
            return Ok(true);
        }
        // The first key, and the first behind those of this job's.
        // In a bucket, the files that go along with it are among them.
        let own = if self.folder.is_empty() { "_temporary/".to_owned() } else { self.temporary() };
        for start_after in [None, Some(format!("{own}{}", char::MAX))] {
            let request = ListRequest {
                bucket: self.bucket.clone(),
                prefix: self.folder.clone(),
                start_after,
                limit: 1,
                ..ListRequest::default()
            };
            let page = self.files.list(request).await?;
            if page.entries.iter().any(|entry| !entry.key.starts_with(&own)) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Refuses to replace what no job wrote.
    pub(crate) async fn check_replaceable(&self) -> Result<(), MapReduceError> {
        let refuse = |what: String| {
            Err(MapReduceError::invalid(format!(
                "its output /{}/{} {what}, which no job wrote; write somewhere else, or remove it \
                 yourself",
                self.bucket,
                self.folder.trim_end_matches('/')
            )))
        };
        if self.has_file(self.folder.trim_end_matches('/')).await? {
            return refuse("is a file".to_owned());
        }
        if self.folder.is_empty() && self.exists().await? {
            return Err(MapReduceError::invalid(format!(
                "its output /{} is a bucket with files, which cannot be replaced in one step; empty it, or name a folder",
                self.bucket
            )));
        }
        let mut request = ListRequest {
            bucket: self.bucket.clone(),
            prefix: self.folder.clone(),
            delimiter: Some("/".to_owned()),
            limit: PAGE_NAMES,
            ..ListRequest::default()
        };
        let mut names = ResultNames::default();
        loop {
            let page = self.files.list(request.clone()).await?;
            let keys = page.entries.iter().map(|entry| &entry.key).chain(&page.common_prefixes);
            for name in keys.filter_map(|key| key.strip_prefix(&self.folder)) {
                if let Err(foreign) = names.add(name) {
                    return refuse(format!("contains {foreign}"));
                }
            }
            match page.next {
                Some(next) => request.start_after = Some(next),
                None if names.are_result() => return Ok(()),
                None => return refuse("has no _SUCCESS".to_owned()),
            }
        }
    }

    /// Refuses to add the job's files to what they do not belong to.
    pub(crate) async fn check_loadable(&self, spec: &JobDefinition) -> Result<(), MapReduceError> {
        if self.folder.is_empty() || self.has_file(self.folder.trim_end_matches('/')).await? {
            return Err(MapReduceError::invalid(format!(
                "its output {} is a file or a whole bucket; name the folder of a table",
                spec.output
            )));
        }
        let mut layouts = Layouts::default();
        add_above(self.files.as_ref(), &self.bucket, &self.folder, &mut layouts).await?;
        layouts.check_output(&self.path())?;
        let mut request = self.listing(self.folder.clone());
        loop {
            let page = self.files.list(request.clone()).await?;
            for entry in &page.entries {
                let file = &entry.key[self.folder.len()..];
                if entry.info.size > 0 && !leads_through_hidden(file) {
                    return check_joinable(spec, file);
                }
            }
            let Some(next) = page.next else { return Ok(()) };
            request.start_after = Some(next);
        }
    }

    /// The data file in the folder that was written last.
    pub(super) async fn latest_file(&self) -> Result<Option<FileRange>, FilesError> {
        let mut request = self.listing(self.folder.clone());
        let mut latest: Option<ListEntry> = None;
        loop {
            let page = self.files.list(request.clone()).await?;
            let is_data = |ListEntry { key, info }: &ListEntry| {
                let is_hidden = leads_through_hidden(&key[self.folder.len()..]);
                info.size > 0 && !is_hidden && !is_symlink(&info.attributes)
            };
            let files = latest.into_iter().chain(page.entries.into_iter().filter(is_data));
            latest = files.max_by_key(|entry| entry.info.modified);
            let Some(next) = page.next else { break };
            request.start_after = Some(next);
        }
        Ok(latest.map(|ListEntry { key, info }| FileRange {
            file: format!("/{}/{key}", self.bucket),
            etag: info.etag,
            offset: 0,
            length: info.size,
        }))
    }

    /// Whether two jobs would write into each other's output.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.meets(&other.bucket, &other.folder)
    }

    /// Whether a key with this prefix can lie in this folder.
    pub(super) fn meets(&self, bucket: &str, prefix: &str) -> bool {
        self.bucket == bucket
            && (self.folder.starts_with(prefix) || prefix.starts_with(&self.folder))
    }

    /// Whether a file lies in this folder.
    pub(super) fn holds(&self, bucket: &str, key: &str) -> bool {
        self.bucket == bucket && key.starts_with(&self.folder)
    }

    /// Where copies of input lie that the job reads: each under its own path behind this one.
    pub(super) fn copies(&self) -> Result<FilePath, FilesError> {
        FilePath::new(&self.bucket, &format!("{}{COPY}", self.temporary().trim_end_matches('/')))
    }

    /// Reserves the folder for the job.
    pub(super) async fn create(&self, spec: &JobDefinition) -> Result<(), MapReduceError> {
        // A table is whole while it is loaded, so it must not look unfinished.
        if spec.settings.load.is_none() || !self.exists().await? {
            self.files.make_directory(&self.bucket, &self.temporary()).await?;
        }
        if let Some(gathering) = &self.gathering {
            // At the end nothing is written there any more: the folder may have moved by then.
            self.mark(gathering).await?;
        }
        Ok(())
    }

    /// Takes the reservation back.
    pub(super) async fn give_back(&self) -> Result<(), FilesError> {
        for folder in [self.temporary(), self.beside()] {
            self.remove_for_good(&folder).await?;
        }
        Ok(())
    }

    /// Whether the job's result is in its place.
    pub(super) async fn is_published(&self) -> Result<bool, FilesError> {
        Ok(self.published_stamp().await?.as_ref() == Some(&self.stamp))
    }

    /// Whose result the folder has. Releases up to 0.3.0 do not say.
    async fn published_stamp(&self) -> Result<Option<String>, FilesError> {
        match self.files.stat(&self.bucket, &format!("{}_SUCCESS", self.folder)).await {
            Ok(mut marker) => Ok(marker.attributes.metadata.remove(STAMP)),
            Err(FilesError::NoSuchKey { .. } | FilesError::NoSuchBucket { .. }) => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Removes everything that the job wrote, unless its result is published already. Answers whether it is.
    pub(super) async fn withdraw(&self) -> Result<bool, FilesError> {
        match self.retry.run(self.job, || self.try_withdraw()).await {
            Err(FilesError::NoSuchBucket { .. }) => Ok(false),
            withdrawn => withdrawn,
        }
    }

    async fn try_withdraw(&self) -> Result<bool, FilesError> {
        if let Some(gathering) = &self.gathering {
            // Without it, a load that an earlier coordinator has sent can no longer take effect.
            let marker = [format!("{gathering}_SUCCESS")];
            self.files.remove_many(&self.bucket, &marker, Removal::Final).await?;
        }
        if self.is_published().await? {
            if let Err(error) = self.give_back().await {
                tracing::warn!(job = %self.job, %error, "temporary files are not removed");
            }
            return Ok(true);
        }
        if self.gathering.is_some() {
            return self.give_back().await.map(|()| false);
        }
        // Others may have begun to use a bucket. A folder without versions goes in one step, below.
        let mut parts = self.list(self.folder.clone()).await?;
        parts.retain(|entry| {
            let has_version = entry.info.attributes.version() != Version::Null;
            is_part(&entry.key[self.folder.len()..]) && (has_version || self.folder.is_empty())
        });
        purge_files(self.files.as_ref(), &self.bucket, &parts, Removal::Undoable).await?;
        // What attempts wrote is nothing that anybody would bring back.
        self.give_back().await?;
        if !self.folder.is_empty() {
            self.files.remove(&self.bucket, self.folder.trim_end_matches('/')).await?;
            self.files.remove_tree(&self.bucket, &self.folder, Removal::Undoable).await?;
        }
        Ok(false)
    }

    /// Whether files appear in the folder one by one.
    pub(super) fn is_written_in_place(&self) -> bool {
        self.gathering.is_none()
    }

    /// The path of the folder of the attempts' files; ends in `/`.
    pub(crate) fn temporary_path(&self) -> String {
        format!("/{}/{}", self.bucket, self.temporary())
    }

    /// Its key.
    fn temporary(&self) -> String {
        format!("{}_temporary/{}/", self.folder, self.job)
    }

    /// Gives an attempt's file its final name, and takes the time that this needs. It may have been
    /// done before.
    pub(super) async fn commit(
        &self,
        spec: &JobDefinition,
        task: TaskName,
        attempt: AttemptId,
    ) -> Committed {
        let temporary = temporary_name(task, attempt);
        let name = stamped_name(spec, &final_name(spec, task), &self.stamp);
        let step = || async {
            let committed = if spec.settings.output_folders.is_some() {
                self.try_commit_folders(spec, &temporary, &name).await?
            } else {
                self.try_commit(&temporary, &name).await?
            };
            let is_done = committed == Committed::Yes || self.is_published().await?;
            Ok(if is_done { Committed::Yes } else { committed })
        };
        let committed = self.retry.run(self.job, step).await;
        committed.unwrap_or_else(|error| Committed::Refused(error.to_string()))
    }

    /// Where committed files are until the job has succeeded; ends in `/`.
    fn result(&self) -> &str {
        self.gathering.as_ref().unwrap_or(&self.folder)
    }

    async fn try_commit(&self, temporary: &str, name: &str) -> Result<Committed, FilesError> {
        let (from, to) = (self.temporary() + temporary, format!("{}{name}", self.result()));
        let (from, to) = (FilePath::new(&self.bucket, &from)?, FilePath::new(&self.bucket, &to)?);
        match self.files.rename(&from, &to, Condition::Always).await {
            Ok(()) => Ok(Committed::Yes),
            Err(error) if error.kind() == ErrorKind::NoSuchKey => {
                Ok(if self.has_file(to.key()).await? { Committed::Yes } else { Committed::Lost })
            }
            Err(error) => Err(error),
        }
    }

    /// Commits the files in an attempt's manifest, which stays until the job has succeeded.
    async fn try_commit_folders(
        &self,
        spec: &JobDefinition,
        temporary: &str,
        name: &str,
    ) -> Result<Committed, FilesError> {
        let manifest = match self.files.open(&self.bucket, &(self.temporary() + temporary)).await {
            Err(error) if error.kind() == ErrorKind::NoSuchKey => {
                return self.without_manifest(name).await;
            }
            opened => opened?,
        };
        let pieces: Vec<_> =
            manifest.read(0..manifest.info().size.min(MANIFEST_BYTES_MAX)).try_collect().await?;
        let mut renames = renames(&pieces.concat(), temporary, name);
        if let Some(load) = spec.settings.load {
            let files = self.files.as_ref();
            let table = Table { files, bucket: &self.bucket, folder: &self.folder, load };
            let numeric = self.numeric_columns().await?;
            let mut targets = BTreeSet::new();
            for (_, to) in &mut renames {
                *to = self.partitions.as_in_table(&table, &numeric, to).await?;
                if !targets.insert(to.clone()) {
                    let reason =
                        format!("the job spells the partition of {to} in two ways; write one");
                    return Err(FilesError::Invalid { reason });
                }
            }
            let partitions = renames.iter().filter_map(|(_, to)| to.strip_suffix(name));
            let partitions = partitions.map(str::to_owned).collect();
            self.changes.add(table, name, partitions).await?;
        }
        let mut commits = futures::stream::iter(renames)
            .map(|(from, to)| async move {
                // The job's user can write the manifest.
                match FilePath::new(&self.bucket, &format!("{}{to}", self.result())) {
                    Ok(_) => self.try_commit(&from, &to).await,
                    Err(_) => Ok(Committed::Lost),
                }
            })
            .buffer_unordered(RENAMES);
        let mut is_whole = true;
        while let Some(committed) = commits.try_next().await? {
            is_whole &= committed == Committed::Yes;
        }
        Ok(if is_whole { Committed::Yes } else { Committed::Partly })
    }

    /// What has become of a task's files when their manifest is gone.
    async fn without_manifest(&self, name: &str) -> Result<Committed, FilesError> {
        if self.gathering.is_none() && self.has_file(&format!("{}_SUCCESS", self.folder)).await? {
            return Ok(Committed::Yes);
        }
        let has_any = self
            .list(self.result().to_owned())
            .await?
            .iter()
            .any(|entry| entry.key.ends_with(name));
        Ok(if has_any { Committed::Partly } else { Committed::Lost })
    }

    async fn has_file(&self, key: &str) -> Result<bool, FilesError> {
        // The output may be a whole bucket.
        if key.is_empty() {
            return Ok(false);
        }
        match self.files.stat(&self.bucket, key).await {
            Err(error) if error.kind() == ErrorKind::NoSuchKey => Ok(false),
            found => found.map(|_| true),
        }
    }

    /// Publishes the result, and removes what the job does not leave behind.
    pub(super) async fn succeed(&self, spec: &JobDefinition) -> Result<(), FilesError> {
        self.retry.run(self.job, || self.publish(spec)).await?;
        self.retry.run(self.job, || self.clean_up(spec)).await
    }

    async fn clean_up(&self, spec: &JobDefinition) -> Result<(), FilesError> {
        if self.gathering.is_some() {
            self.give_back().await?;
        } else {
            self.remove_for_good(&format!("{}_temporary/", self.folder)).await?;
        }
        match spec.finished_checkpoint_folder().and_then(|folder| folder.parse::<FilePath>().ok()) {
            Some(folder) => self.remove_for_good(folder.key()).await,
            None => Ok(()),
        }
    }

    async fn numeric_columns(&self) -> Result<NumericColumns, FilesError> {
        let key = self.temporary() + NumericColumns::FILE;
        let file = match self.files.open(&self.bucket, &key).await {
            Err(error) if error.kind() == ErrorKind::NoSuchKey => {
                return Ok(NumericColumns::default());
            }
            opened => opened?,
        };
        let bytes = file.info().size.min(NumericColumns::FILE_BYTES_MAX);
        let pieces: Vec<_> = file.read(0..bytes).try_collect().await?;
        Ok(NumericColumns::decode(&pieces.concat()))
    }

    /// Adds skipped records to the result, and takes empty parts out.
    async fn tidy(&self, spec: &JobDefinition) -> Result<(), FilesError> {
        if spec.settings.skip_bad_records.is_some() {
            self.gather_skipped(spec).await?;
        }
        if spec.drops_empty_parts() {
            let mut parts = self.list(format!("{}part-", self.result())).await?;
            let has_rows = parts.iter().any(|entry| entry.info.size > 0);
            parts.retain(|entry| entry.info.size == 0);
            purge_files(self.files.as_ref(), &self.bucket, &parts, Removal::Final).await?;
            if let Some(name) = name_without_rows(spec).filter(|_| !has_rows) {
                self.try_commit(NO_ROWS_NAME, &name).await?;
            }
        }
        Ok(())
    }

    /// Moves what the job and the steps before it have skipped into its result.
    async fn gather_skipped(&self, spec: &JobDefinition) -> Result<(), FilesError> {
        for entry in self.list(self.temporary() + SKIPPED_PREFIX).await? {
            let name = &entry.key[self.temporary().len()..];
            let kept = stamped_name(spec, &skipped_name(spec, name), &self.stamp);
            self.try_commit(name, &kept).await?;
        }
        for folder in spec.earlier_folders().filter(|folder| folder.bucket() == self.bucket) {
            for entry in self.list(format!("{}{SKIPPED_PREFIX}", folder.key())).await? {
                let kept = stamped_name(spec, &entry.key[folder.key().len()..], &self.stamp);
                let from = FilePath::new(&self.bucket, &entry.key)?;
                let to = FilePath::new(&self.bucket, &format!("{}{kept}", self.result()))?;
                self.files.rename(&from, &to, Condition::Always).await?;
            }
        }
        Ok(())
    }

    fn listing(&self, prefix: String) -> ListRequest {
        let bucket = self.bucket.clone();
        ListRequest { bucket, prefix, limit: PAGE_NAMES, ..ListRequest::default() }
    }

    /// The job's files with a prefix.
    async fn list(&self, prefix: String) -> Result<Vec<ListEntry>, FilesError> {
        let mut request = self.listing(prefix);
        let mut all = Vec::new();
        loop {
            let page = self.files.list(request.clone()).await?;
            all.extend(page.entries);
            let Some(next) = page.next else { return Ok(all) };
            request.start_after = Some(next);
        }
    }

    async fn publish(&self, spec: &JobDefinition) -> Result<(), FilesError> {
        if self.is_published().await? {
            return Ok(());
        }
        self.tidy(spec).await?;
        let marker = FilePath::new(&self.bucket, &format!("{}_SUCCESS", self.result()))?;
        let removed =
            || FilesError::Invalid { reason: "its files were removed while it ran".to_owned() };
        let Some(gathering) = &self.gathering else {
            // Committed files would have gone with the reservation.
            if !self.has_file(&self.temporary()).await? && !self.has_file(marker.key()).await? {
                return Err(removed());
            }
            return self.mark(&self.folder).await;
        };
        if !self.has_file(marker.key()).await? && self.published_stamp().await?.is_some() {
            return Err(removed());
        }
        let Some(load) = spec.settings.load else { return self.replace(spec, gathering).await };
        let files = self.files.versioned().ok_or_else(|| FilesError::Invalid {
            reason: "this file system cannot add to a table".to_owned(),
        })?;
        files.publish(&marker, &self.folder, load == Load::OverwritePartitions).await
    }

    async fn replace(&self, spec: &JobDefinition, gathering: &str) -> Result<(), FilesError> {
        let temporary = format!("{}_temporary/", self.folder);
        // A successor needs the manifests until the result is in place; they go with what it replaces.
        if spec.settings.output_folders.is_none() {
            self.remove_for_good(&temporary).await?;
        }
        let from = FilePath::new(&self.bucket, gathering)?;
        let to = FilePath::new(&self.bucket, &self.folder)?;
        match self.files.replace(&from, &to).await {
            // It was done before, and the answer was lost.
            Err(error) if error.kind() == ErrorKind::NoSuchKey => Ok(()),
            // The cluster still has the commands of the former release.
            Err(FilesError::Invalid { .. }) => self.replace_in_steps(gathering).await,
            result => result,
        }?;
        // After a coordinator of release 0.3.0 has died here, the result is made again, in a folder without a mark.
        if !self.has_file(&format!("{}_SUCCESS", self.folder)).await? && self.exists().await? {
            self.mark(&self.folder).await?;
        }
        Ok(())
    }

    /// Puts a gathered result in its place file by file. It stays whole until the end, so that this can be repeated.
    async fn replace_in_steps(&self, gathering: &str) -> Result<(), FilesError> {
        let keys = self.list(gathering.to_owned()).await?;
        // The marker is the first key: the last to be copied, and the first to be removed.
        if keys.first().is_some_and(|entry| entry.key.ends_with("/_SUCCESS")) {
            self.files.remove_tree(&self.bucket, &self.folder, Removal::Undoable).await?;
            for ListEntry { key, .. } in keys.iter().rev() {
                let to = format!("{}{}", self.folder, &key[gathering.len()..]);
                let (from, to) =
                    (FilePath::new(&self.bucket, key)?, FilePath::new(&self.bucket, &to)?);
                self.files.copy(&from, &to, CopyOptions::default()).await?;
            }
        }
        self.remove_for_good(gathering).await
    }

    /// Marks a folder as a complete result.
    async fn mark(&self, folder: &str) -> Result<(), FilesError> {
        let marker = format!("{folder}_SUCCESS");
        let mut options = CreateOptions::default();
        options.attributes.metadata.insert(STAMP.to_owned(), self.stamp.clone());
        let writer = self.files.create(&self.bucket, &marker, options).await?;
        writer.finish(FinishOptions::default()).await.map(|_| ())
    }

    async fn remove_for_good(&self, folder: &str) -> Result<(), FilesError> {
        purge_folder(self.files.as_ref(), &self.bucket, folder).await
    }
}
