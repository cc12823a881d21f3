//! From the files that a job reads to its splits.

use std::collections::BTreeMap;

use futures::StreamExt;
use onefold_files::{CopyOptions, FileSystem, FilesError, Split, SplitRequest, has_appended};

use super::links::{LinkFollower, Reach};
use super::output::OutputFolder;
use super::select::{find_files, survey};
use crate::api::{FileRange, JobDefinition, MapReduceError, Warnings};
use crate::attempt::Rights;
use crate::input::{MapInput, SplitPlanner, is_read_whole};

/// Files that are split in one request.
const PAGE_FILES: usize = 1000;

/// Files that are copied at once.
const COPIES: usize = 16;

/// The input of a job that has no folder of its own yet.
pub(super) struct Input<'a> {
    planner: SplitPlanner,
    spec: &'a JobDefinition,
    /// The files that may be appended to while the job runs, by their paths.
    growing: BTreeMap<String, Growing>,
    /// What its user is to know about it.
    pub(super) notes: Warnings,
}

struct Growing {
    splits: Vec<Split>,
    /// Input paths that lead to it.
    times: usize,
}

impl<'a> Input<'a> {
    /// Finds all that a job reads, which has so many slots to itself.
    pub(super) async fn find(
        files: &dyn FileSystem,
        spec: &'a JobDefinition,
        output: &OutputFolder,
        rights: Option<Rights>,
        slots: usize,
    ) -> Result<Self, MapReduceError> {
        let mut input = Self {
            planner: SplitPlanner::new(spec.split_bytes, slots),
            spec,
            growing: BTreeMap::new(),
            notes: Warnings::default(),
        };
        let mut selections = Vec::new();
        for path in &spec.input {
            selections.push(find_files(files, path, output).await?);
        }
        let links = survey(files, &selections, spec, output, &mut input.notes).await?;
        let follower = LinkFollower { files, spec, output, rights };
        for (selection, links) in selections.into_iter().zip(links) {
            let reach = follower.reach(selection, links, &mut input.notes).await?;
            input.add_reach(files, &reach, output).await?;
        }
        Ok(input)
    }

    /// Adds all that one input path leads to, and sets aside the files that grow.
    async fn add_reach(
        &mut self,
        files: &dyn FileSystem,
        reach: &Reach,
        output: &OutputFolder,
    ) -> Result<(), MapReduceError> {
        let mut growing = std::mem::take(&mut self.growing);
        for (number, selection) in reach.selections.iter().enumerate() {
            let request = SplitRequest {
                bucket: selection.bucket.clone(),
                prefix: selection.prefix.clone(),
                exact: selection.is_file(),
                ..self.request()
            };
            let times = |file: &[Split]| {
                let key = file[0].file.key();
                let is_input = reach.reads(number, key) && !output.holds(&selection.bucket, key);
                let grows = is_input && has_appended(&file[0].etag);
                if grows {
                    let new = || Growing { splits: file.to_vec(), times: 0 };
                    growing.entry(file[0].file.to_string()).or_insert_with(new).times += 1;
                }
                usize::from(is_input && !grows)
            };
            self.add_all(files, request, times).await?;
        }
        self.growing = growing;
        Ok(())
    }

    /// The splits, of files as they are now: of those that grow, the job reads a copy in its own folder,
    /// which shares their bytes.
    pub(super) async fn splits(
        mut self,
        files: &dyn FileSystem,
        output: &OutputFolder,
    ) -> Result<Vec<MapInput>, MapReduceError> {
        let growing = std::mem::take(&mut self.growing);
        if growing.is_empty() {
            return self.planner.finish_for(self.spec);
        }
        let copies = output.copies()?;
        let times: BTreeMap<String, usize> =
            growing.iter().map(|(path, file)| (path.clone(), file.times)).collect();
        let mut copied = futures::stream::iter(growing.into_values())
            .map(|file| async {
                let from = &file.splits[0].file;
                let to = copies.join(&from.to_string());
                let copied = match to {
                    Ok(to) => files.copy(from, &to, CopyOptions::default()).await.map(|_| ()),
                    Err(error) => Err(error),
                };
                (file, copied)
            })
            .buffer_unordered(COPIES);
        while let Some((file, result)) = copied.next().await {
            match result {
                Ok(()) => {}
                Err(error) if error.is_retryable() => return Err(error.into()),
                Err(error) => {
                    let Growing { splits, times } = file;
                    tracing::debug!(file = %splits[0].file, %error, "reading a growing file itself");
                    (0..times).for_each(|_| self.add(&splits));
                }
            }
        }
        drop(copied);
        let request = SplitRequest {
            bucket: copies.bucket().to_owned(),
            prefix: format!("{}/", copies.key()),
            ..self.request()
        };
        let times_of_copy = |file: &[Split]| {
            let original = file[0].file.key().strip_prefix(copies.key());
            original.and_then(|path| times.get(path)).copied().unwrap_or(0)
        };
        self.add_all(files, request, times_of_copy).await?;
        self.planner.finish_for(self.spec)
    }

    fn request(&self) -> SplitRequest {
        let (target_bytes, limit) = (self.spec.split_bytes, PAGE_FILES);
        SplitRequest { target_bytes, limit, ..SplitRequest::default() }
    }

    /// Adds each file as often as `times` says, which is asked with all its splits.
    async fn add_all(
        &mut self,
        files: &dyn FileSystem,
        mut request: SplitRequest,
        mut times: impl FnMut(&[Split]) -> usize,
    ) -> Result<(), MapReduceError> {
        loop {
            let page = files.splits(request.clone()).await?;
            for file in page.splits.chunk_by(|a, b| a.file == b.file) {
                for _ in 0..times(file) {
                    self.add(file);
                }
            }
            self.planner.check()?;
            match page.next {
                Some(next) => request.start_after = Some(next),
                None => return Ok(()),
            }
        }
    }

    fn add(&mut self, splits: &[Split]) {
        let is_whole = is_read_whole(self.spec, splits[0].file.key());
        let taken = if is_whole { &splits[..1] } else { splits };
        for split in taken {
            let all = || splits.iter().map(|split| split.length).sum();
            let range = FileRange {
                file: split.file.to_string(),
                etag: split.etag.clone(),
                offset: split.offset,
                length: if is_whole { all() } else { split.length },
            };
            self.planner.add(range, &split.hosts);
        }
    }
}

/// Whether a failure to prepare a job is the job's own.
pub(super) fn is_final(error: &MapReduceError) -> bool {
    match error {
        MapReduceError::Files(FilesError::Unknown { .. }) => false,
        other => !other.is_retryable(),
    }
}
