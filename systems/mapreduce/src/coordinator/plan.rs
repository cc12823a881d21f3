//! From the files that a job reads to its splits.

use std::collections::{BTreeMap, BTreeSet};

use futures::StreamExt;
use onefold_files::{
    CopyOptions, FilePath, FileSystem, FilesError, Split, SplitRequest, has_appended,
};

use super::layouts::{add_above, drop_finished};
use super::links::{LinkFollower, Reach};
use super::output::OutputFolder;
use super::select::{Findings, Selection, survey};
use crate::api::{FileRange, JobDefinition, MapReduceError, Warnings};
use crate::attempt::Rights;
use crate::input::layout::{Layout, Layouts};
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
    /// Finds all that a job reads, which has so many slots to itself. `others` are the outputs of running jobs.
    pub(super) async fn find(
        files: &dyn FileSystem,
        spec: &'a JobDefinition,
        output: &OutputFolder,
        others: &[OutputFolder],
        rights: Option<Rights>,
        slots: usize,
    ) -> Result<Self, MapReduceError> {
        let mut input = Self {
            planner: SplitPlanner::new(spec.split_bytes, slots),
            spec,
            growing: BTreeMap::new(),
            notes: Warnings::default(),
        };
        let follower = LinkFollower { files, spec, output, rights };
        let mut selections = Vec::new();
        for path in &spec.input {
            selections.push(follower.select(path).await?);
        }
        let mut findings = Findings::default();
        let links = survey(files, &selections, spec, output, &mut findings).await?;
        let mut reaches = Vec::new();
        for (selection, links) in selections.into_iter().zip(links) {
            reaches.push(follower.reach(selection, links, &mut findings).await?);
        }
        let mut listed: Vec<&Selection> = Vec::new();
        for reach in &reaches {
            listed.extend(reach.selections.iter().filter(|selection| !selection.is_file()));
        }
        let mut layouts = Layouts::default();
        if !spec.settings.all_files {
            layouts = findings.layouts;
            // An earlier try at planning may have reserved it.
            layouts.0.remove(&output.path());
            // A job that has failed loses its reservation before its files.
            for other in others.iter().filter(|other| other.is_written_in_place()) {
                if listed.iter().any(|selection| other.meets(&selection.bucket, &selection.prefix))
                {
                    layouts.add(other.path(), Layout::Unfinished);
                }
            }
            complete_layouts(files, &listed, &mut layouts).await?;
        }
        let published = published_within(&listed, others).await?;
        for reach in &reaches {
            input.add_reach(files, reach, output, &layouts).await?;
        }
        // Some pages of the listing may be from before another job's result appeared, and some from after.
        if published != published_within(&listed, others).await? {
            return Err(MapReduceError::unavailable("its input changed while it was listed"));
        }
        input.notes = findings.notes;
        Ok(input)
    }

    /// Adds all that one input path leads to, and sets aside the files that grow.
    async fn add_reach(
        &mut self,
        files: &dyn FileSystem,
        reach: &Reach,
        output: &OutputFolder,
        layouts: &Layouts,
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
                if is_input && !selection.is_file() {
                    layouts.check_input(&file[0].file.to_string())?;
                }
                let grows = is_input && has_appended(&file[0].etag);
                if grows {
                    let new = || Growing { splits: file.to_vec(), times: 0 };
                    growing.entry(file[0].file.to_string()).or_insert_with(new).times += 1;
                }
                Ok(usize::from(is_input && !grows))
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
            Ok(original.and_then(|path| times.get(path)).copied().unwrap_or(0))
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
        mut times: impl FnMut(&[Split]) -> Result<usize, MapReduceError>,
    ) -> Result<(), MapReduceError> {
        loop {
            let page = files.splits(request.clone()).await?;
            for file in page.splits.chunk_by(|a, b| a.file == b.file) {
                for _ in 0..times(file)? {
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

/// Adds what the listings did not show, and refuses a result that is meant but has no file yet.
async fn complete_layouts(
    files: &dyn FileSystem,
    selections: &[&Selection],
    layouts: &mut Layouts,
) -> Result<(), MapReduceError> {
    let mut parents = BTreeSet::new();
    for Selection { bucket, prefix, .. } in selections {
        let parent = prefix.trim_end_matches('/').rsplit_once('/').map(|(parent, _)| parent);
        if parents.insert((bucket, parent)) {
            add_above(files, bucket, prefix.trim_end_matches('/'), layouts).await?;
        }
    }
    drop_finished(files, layouts).await?;
    for (folder, _) in layouts.0.iter().filter(|(_, layout)| **layout == Layout::Unfinished) {
        let part: FilePath = format!("{folder}part-r-00000").parse()?;
        let means = |selection: &&Selection| {
            selection.bucket == part.bucket() && selection.selects(part.key())
        };
        if selections.iter().any(means) {
            layouts.check_input(&part.to_string())?;
        }
    }
    Ok(())
}

/// How many of the running jobs that write where these selections read have published their result.
async fn published_within(
    selections: &[&Selection],
    others: &[OutputFolder],
) -> Result<usize, FilesError> {
    let mut published = 0;
    for other in others {
        if selections.iter().any(|selection| other.meets(&selection.bucket, &selection.prefix)) {
            published += usize::from(other.is_published().await?);
        }
    }
    Ok(published)
}

/// Whether a failure to prepare a job is the job's own.
pub(super) fn is_final(error: &MapReduceError) -> bool {
    match error {
        MapReduceError::Files(FilesError::Unknown { .. }) => false,
        other => !other.is_retryable(),
    }
}
