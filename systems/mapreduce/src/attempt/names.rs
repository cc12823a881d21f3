//! The names of output files.

use crate::api::{Codec, JobDefinition, OutputFormat, Parts, TaskKind, TaskName};
use crate::job::AttemptId;

/// What the names begin with of the files that hold the records which map tasks have skipped.
pub(crate) const SKIPPED_PREFIX: &str = "_skipped-";

/// The temporary Parquet file with the columns that a job in Python has returned, and no rows.
pub(crate) const NO_ROWS_NAME: &str = "python-no-rows";

/// The name that this file gets in a result that has no other, so that readers find the columns.
pub(crate) fn name_without_rows(spec: &JobDefinition) -> Option<String> {
    let settings = &spec.settings;
    let may_lack_files = settings.parts.is_some_and(|parts| parts != Parts::All)
        || settings.load.is_some()
        || settings.output_folders.is_some();
    let first = TaskName { kind: TaskKind::Map, index: 0 };
    (spec.writes_with_pyarrow() && !may_lack_files).then(|| final_name(spec, first))
}

/// The name in the result of a task's file of skipped records. In a job of several steps it names the step.
pub(crate) fn skipped_name(spec: &JobDefinition, name: &str) -> String {
    match spec.python_step().filter(|step| step.steps > 1) {
        Some(step) => format!("{name}-of-step-{}", step.label()),
        None => name.to_owned(),
    }
}

/// The name that an attempt's output has until it is committed.
pub(crate) fn temporary_name(task: TaskName, attempt: AttemptId) -> String {
    format!("part-{task}.{attempt}")
}

/// The name of a task's output file.
pub(crate) fn final_name(spec: &JobDefinition, task: TaskName) -> String {
    let codec = spec.codec().map_or("", Codec::suffix);
    let suffix = match spec.settings.output_format {
        None => codec.to_owned(),
        Some(OutputFormat::Parquet) => ".parquet".to_owned(),
        Some(OutputFormat::Csv) => format!(".csv{codec}"),
        Some(OutputFormat::Tsv) => format!(".tsv{codec}"),
        Some(OutputFormat::Jsonl) => format!(".jsonl{codec}"),
    };
    if spec.settings.short_part_names {
        format!("part-{:05}{suffix}", task.index)
    } else {
        format!("part-{task}{suffix}")
    }
}

/// The name of a file within the output. A job that adds to a table puts its `stamp` in, which no other job has.
pub(crate) fn stamped_name(spec: &JobDefinition, name: &str, stamp: &str) -> String {
    if spec.settings.load.is_none() {
        return name.to_owned();
    }
    let (stem, suffix) = name.split_at(name.find('.').unwrap_or(name.len()));
    format!("{stem}-{stamp}{suffix}")
}
