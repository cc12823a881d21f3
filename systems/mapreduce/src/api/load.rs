//! A job that adds its result to a table.

use serde::{Deserialize, Serialize};

use super::JobDefinition;
use super::rules::first_broken;

/// How a result joins what its output folder has already. Either happens in one step, when the job has succeeded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Load {
    /// Its files are added, and all others stay.
    Append,
    /// Each partition that it has a row for loses its former files.
    OverwritePartitions,
}

impl JobDefinition {
    /// The columns that name the folders of its output, the outermost first.
    pub(crate) fn partition_columns(&self) -> Vec<&str> {
        let lists = self.settings.output_folders.iter();
        lists.flat_map(|list| list.split(',')).map(str::trim).collect()
    }

    pub(super) fn broken_load(&self) -> Option<String> {
        let Some(load) = self.settings.load else {
            let reason = "--merge-schema needs --append or --overwrite-partitions";
            return first_broken(&[(self.settings.merge_schema, reason)]);
        };
        first_broken(&[
            (
                self.overwrite,
                "--overwrite replaces the whole output; leave it out with --append and --overwrite-partitions",
            ),
            (
                load == Load::OverwritePartitions && self.settings.output_folders.is_none(),
                "--overwrite-partitions needs --partition-by",
            ),
        ])
    }
}
