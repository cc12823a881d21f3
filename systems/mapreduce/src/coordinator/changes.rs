//! Counts what a load will change while its tasks are committed, so that it fails as soon as that is too much for the
//! one step in which it takes effect.

use std::collections::{BTreeMap, BTreeSet};

use futures::{StreamExt, TryStreamExt};
use onefold_files::{FileSystem, FilesError, ListRequest, Versioning};
use tokio::sync::Mutex;

use crate::api::{JobDefinition, Load, MapReduceError};

/// Most files and folders that the file system changes in one step: its `STEPS_MAX`, less one for `_SUCCESS`.
pub(super) const LOAD_CHANGES_MAX: usize = 19_999;

/// Partitions that are looked at at once.
const LISTINGS: usize = 16;

/// Files of a partition that are counted. The step itself counts them all.
const PARTITION_FILES_MAX: usize = 1000;

/// Refuses a load without partitions or reducers that would add a file for each of too many map tasks.
pub(super) fn check_unpartitioned(spec: &JobDefinition, maps: usize) -> Result<(), MapReduceError> {
    if spec.settings.output_folders.is_some()
        || spec.reducers != Some(0)
        || maps <= LOAD_CHANGES_MAX
    {
        return Ok(());
    }
    Err(MapReduceError::invalid(format!(
        "a load adds at most {LOAD_CHANGES_MAX} files, and this one has {maps} map tasks; load less input at a time"
    )))
}

/// The table of a load.
pub(super) struct Table<'a> {
    pub(super) files: &'a dyn FileSystem,
    pub(super) bucket: &'a str,
    /// Ends in `/`.
    pub(super) folder: &'a str,
    pub(super) load: Load,
}

/// Never more than the step will count.
pub(super) struct LoadChanges {
    changes_max: usize,
    counted: Mutex<Counted>,
}

#[derive(Default)]
struct Counted {
    changes: usize,
    /// The names of the files of the tasks.
    tasks: BTreeSet<String>,
    /// Each partition that gets rows, with the files that the table has in it.
    partitions: BTreeMap<String, usize>,
}

impl LoadChanges {
    pub(super) fn new(changes_max: usize) -> Self {
        Self { changes_max, counted: Mutex::default() }
    }

    /// Counts a task that writes a file of this name into some partitions, unless it was counted before.
    pub(super) async fn add(
        &self,
        table: Table<'_>,
        name: &str,
        partitions: BTreeSet<String>,
    ) -> Result<(), FilesError> {
        let mut counted = self.counted.lock().await;
        if !counted.tasks.contains(name) && counted.changes <= self.changes_max {
            counted.add(&table, partitions).await?;
            counted.tasks.insert(name.to_owned());
        }
        if counted.changes <= self.changes_max {
            return Ok(());
        }
        let reason = format!(
            "a load changes at most {} files and folders, and this one has reached {} after {} tasks; load fewer \
             partitions at a time, or make the partition the key of a reducer",
            self.changes_max,
            counted.changes,
            counted.tasks.len()
        );
        Err(FilesError::Invalid { reason })
    }
}

impl Counted {
    /// Changes nothing if it fails.
    async fn add(
        &mut self,
        table: &Table<'_>,
        partitions: BTreeSet<String>,
    ) -> Result<(), FilesError> {
        let has_versions = match table.files.versioned() {
            Some(files) => files.versioning(table.bucket).await? != Versioning::Never,
            None => false,
        };
        let replaces = table.load == Load::OverwritePartitions;
        let mut listings = Vec::new();
        for partition in &partitions {
            if !self.partitions.contains_key(partition) {
                listings.push(table.files_in(partition.clone()));
            }
        }
        let found: BTreeMap<String, usize> =
            futures::stream::iter(listings).buffer_unordered(LISTINGS).try_collect().await?;
        for partition in partitions {
            let is_first = found.contains_key(&partition);
            let former = found.get(&partition).copied().unwrap_or(0);
            let files = *self.partitions.entry(partition).or_insert(former);
            self.changes += if has_versions {
                1 + if replaces { former } else { 0 }
            } else {
                // A new or a replaced partition moves as a whole.
                usize::from(is_first || (!replaces && files > 0))
            };
        }
        Ok(())
    }
}

impl Table<'_> {
    async fn files_in(&self, partition: String) -> Result<(String, usize), FilesError> {
        let request = ListRequest {
            bucket: self.bucket.to_owned(),
            prefix: format!("{}{partition}", self.folder),
            limit: if self.load == Load::Append { 1 } else { PARTITION_FILES_MAX },
            ..ListRequest::default()
        };
        Ok((partition, self.files.list(request).await?.entries.len()))
    }
}

#[cfg(test)]
mod tests {
    use onefold_files::testing::MemoryFiles;
    use onefold_files::{CreateOptions, FinishOptions, VersionedFiles};
    use onefold_types::NodeId;

    use super::*;
    use crate::api::JobProgram;

    #[test]
    fn too_many_files_without_partitions_are_refused_before_any_task() {
        let spec = JobDefinition::new(JobProgram::Convert, Vec::new(), "/lake/t");
        assert_eq!(check_unpartitioned(&spec, LOAD_CHANGES_MAX), Ok(()));
        assert!(check_unpartitioned(&spec, LOAD_CHANGES_MAX + 1).is_err());
    }

    #[tokio::test]
    async fn the_task_that_exceeds_the_bound_is_refused() {
        for (versioning, load, tasks_allowed) in [
            (Versioning::Never, Load::Append, 5),
            (Versioning::Never, Load::OverwritePartitions, 9),
            (Versioning::Enabled, Load::Append, 3),
            (Versioning::Enabled, Load::OverwritePartitions, 2),
        ] {
            let files = MemoryFiles::with_hosts(vec![NodeId(1)]);
            files.create_bucket("lake").await.unwrap();
            files.set_versioning("lake", versioning).await.unwrap();
            for key in ["t/d=1/a", "t/d=1/b"] {
                let writer = files.create("lake", key, CreateOptions::default()).await.unwrap();
                writer.finish(FinishOptions::default()).await.unwrap();
            }
            let changes = LoadChanges::new(6);
            // A commit may be repeated.
            for task in (0..9).flat_map(|task| [task; 2]) {
                let table = Table { files: &files, bucket: "lake", folder: "t/", load };
                let partitions = BTreeSet::from(["d=1/", "d=2/"].map(str::to_owned));
                let added = changes.add(table, &task.to_string(), partitions).await;
                assert_eq!(added.is_ok(), task < tasks_allowed, "{versioning:?} {load:?} {task}");
            }
        }
    }
}
