//! The output folder of a job in the file system.
//!
//! ```text
//! OUTPUT/_temporary/JOB/part-r-00000.5.1     an attempt's file
//! OUTPUT/part-r-00000                        committed, by renaming
//! OUTPUT/_SUCCESS                            all of it is complete
//! ```
//!
//! A result that is to replace an earlier one is gathered in `_temporary/JOB/` beside the output folder,
//! and put into its place as a whole.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::{StreamExt, TryStreamExt};
use onefold_files::limits::REMOVE_KEYS_MAX;
use onefold_files::{
    Condition, CopyOptions, CreateOptions, ErrorKind, FilePath, FileSystem, FilesError,
    FinishOptions, ListRequest, Removal,
};

use crate::api::{COPY, JobDefinition, JobId, MapReduceError, TaskName};
use crate::attempt::{SKIPPED_PREFIX, final_name, temporary_name};
use crate::input::ResultNames;
use crate::job::AttemptId;
use crate::output::{MANIFEST_BYTES_MAX, renames};

/// Pause before something is tried again that the file system could not do.
const RETRY_PAUSE: Duration = Duration::from_millis(500);

/// Files of one task that are renamed at once.
const RENAMES: usize = 16;

/// Names in one look at a folder.
const PAGE_NAMES: usize = 1000;

/// Removes files that were stored for a job alone, to go along with it.
pub(super) async fn remove_side_files(files: &dyn FileSystem, spec: &JobDefinition) {
    let folders: BTreeSet<FilePath> = spec.staged_folders().collect();
    for folder in folders {
        let removed = files.remove_tree(folder.bucket(), folder.key(), Removal::Final).await;
        if let Err(error) = removed {
            tracing::warn!(%folder, %error, "files that went along with a job are not removed");
        }
    }
}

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
        Ok(Self { files, bucket: path.bucket().to_owned(), folder, job, gathering: None })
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

    /// Whether two jobs would write into each other's output.
    pub(super) fn overlaps(&self, other: &Self) -> bool {
        self.bucket == other.bucket
            && (self.folder.starts_with(&other.folder) || other.folder.starts_with(&self.folder))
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
    pub(super) async fn create(&self) -> Result<(), MapReduceError> {
        self.files.make_directory(&self.bucket, &self.temporary()).await?;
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

    /// Removes everything that the job wrote.
    pub(super) async fn remove(&self) -> Result<(), FilesError> {
        // What attempts wrote is nothing that anybody would bring back.
        self.give_back().await?;
        if self.gathering.is_some() {
            return Ok(());
        }
        if self.folder.is_empty() {
            return self.remove_from_bucket().await;
        }
        self.files.remove(&self.bucket, self.folder.trim_end_matches('/')).await?;
        let removed = self.files.remove_tree(&self.bucket, &self.folder, Removal::Undoable);
        removed.await.map(|_| ())
    }

    /// Removes only what is named like the job's files: others may have begun to use the bucket.
    async fn remove_from_bucket(&self) -> Result<(), FilesError> {
        let is_own = |key: &String| {
            let mut names = key.rsplit('/');
            names.next().is_some_and(|it| it.starts_with("part-"))
                && names.all(|it| it.contains('='))
        };
        let keys = Vec::from_iter(
            self.list(String::new()).await?.into_iter().map(|it| it.0).filter(is_own),
        );
        for keys in keys.chunks(REMOVE_KEYS_MAX) {
            self.files.remove_many(&self.bucket, keys, Removal::Undoable).await?;
        }
        Ok(())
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
        let (temporary, name) = (temporary_name(task, attempt), final_name(spec, task));
        loop {
            let committed = if spec.settings.output_folders.is_some() {
                self.try_commit_folders(&temporary, &name).await
            } else {
                self.try_commit(&temporary, &name).await
            };
            match committed {
                Ok(committed) => return committed,
                Err(error) => {
                    tracing::warn!(job = %self.job, %task, %error, "an output file is not committed");
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
            }
        }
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
        let mut commits = futures::stream::iter(renames(&pieces.concat(), temporary, name))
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
        let has_any =
            self.list(self.result().to_owned()).await?.iter().any(|(key, _)| key.ends_with(name));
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

    /// Marks the output as complete, and takes the time that this needs.
    pub(super) async fn succeed(&self, spec: &JobDefinition) {
        while let Err(error) = self.try_succeed(spec).await {
            tracing::warn!(job = %self.job, %error, "the output is not marked as complete");
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    /// Adds skipped records to the result, and removes what the job does not leave behind.
    async fn tidy(&self, spec: &JobDefinition) -> Result<(), FilesError> {
        if spec.settings.skip_bad_records.is_some() {
            for (key, _) in self.list(self.temporary() + SKIPPED_PREFIX).await? {
                let name = &key[self.temporary().len()..];
                self.try_commit(name, name).await?;
            }
        }
        if spec.drops_empty_parts() {
            let parts = self.list(format!("{}part-", self.result())).await?;
            let empty: Vec<String> =
                parts.into_iter().filter(|it| it.1 == 0).map(|it| it.0).collect();
            for keys in empty.chunks(REMOVE_KEYS_MAX) {
                self.files.remove_many(&self.bucket, keys, Removal::Final).await?;
            }
        }
        match spec.checkpoint_folder().and_then(|folder| folder.parse::<FilePath>().ok()) {
            Some(folder) => self.remove_for_good(folder.key()).await,
            None => Ok(()),
        }
    }

    /// The keys and sizes of the job's files with a prefix.
    async fn list(&self, prefix: String) -> Result<Vec<(String, u64)>, FilesError> {
        let bucket = self.bucket.clone();
        let mut request =
            ListRequest { bucket, prefix, limit: PAGE_NAMES, ..ListRequest::default() };
        let mut all = Vec::new();
        loop {
            let page = self.files.list(request.clone()).await?;
            all.extend(page.entries.into_iter().map(|entry| (entry.key, entry.info.size)));
            let Some(next) = page.next else { return Ok(all) };
            request.start_after = Some(next);
        }
    }

    async fn try_succeed(&self, spec: &JobDefinition) -> Result<(), FilesError> {
        self.tidy(spec).await?;
        let temporary = format!("{}_temporary/", self.folder);
        let Some(gathering) = &self.gathering else {
            self.mark(&self.folder).await?;
            return self.remove_for_good(&temporary).await;
        };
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
        // If a coordinator dies here, its successor makes the result again, in a folder that nobody has marked.
        if !self.has_file(&format!("{}_SUCCESS", self.folder)).await? && self.exists().await? {
            self.mark(&self.folder).await?;
        }
        Ok(())
    }

    /// Puts a gathered result in its place file by file. It stays whole until the end, so that this can be repeated.
    async fn replace_in_steps(&self, gathering: &str) -> Result<(), FilesError> {
        let keys = self.list(gathering.to_owned()).await?;
        // The marker is the first key: the last to be copied, and the first to be removed.
        if keys.first().is_some_and(|(key, _)| key.ends_with("/_SUCCESS")) {
            self.files.remove_tree(&self.bucket, &self.folder, Removal::Undoable).await?;
            for (key, _) in keys.iter().rev() {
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
        let writer = self.files.create(&self.bucket, &marker, CreateOptions::default()).await?;
        writer.finish(FinishOptions::default()).await.map(|_| ())
    }

    async fn remove_for_good(&self, folder: &str) -> Result<(), FilesError> {
        self.files.remove_tree(&self.bucket, folder, Removal::Final).await.map(|_| ())
    }
}
