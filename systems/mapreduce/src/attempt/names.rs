//! The names of output files.

use crate::api::{Codec, JobDefinition, TaskName};
use crate::job::AttemptId;

/// What the names begin with of the files that hold the records which map tasks have skipped.
pub(crate) const SKIPPED_PREFIX: &str = "_skipped-";

/// The name that an attempt's output has until it is committed.
pub(crate) fn temporary_name(task: TaskName, attempt: AttemptId) -> String {
    format!("part-{task}.{attempt}")
}

/// The name of a task's output file.
pub(crate) fn final_name(spec: &JobDefinition, task: TaskName) -> String {
    let suffix =
        if spec.writes_parquet() { ".parquet" } else { spec.codec().map_or("", Codec::suffix) };
    if spec.settings.short_part_names {
        format!("part-{:05}{suffix}", task.index)
    } else {
        format!("part-{task}{suffix}")
    }
}
