//! Joins the steps of a job: each reads what the one before has written.

use std::path::Path;

use anyhow::{Context, ensure};
use onefold_files::{FilePath, FileSystem, ListRequest};
use onefold_mapreduce::{Counters, JobDefinition, JobState, MapReduceError, PythonStep};

/// Refuses what several steps cannot do.
pub(super) fn check(first: &JobDefinition, is_detached: bool) -> anyhow::Result<()> {
    ensure!(!is_detached, "this command starts each step of the job; leave out --detach");
    ensure!(!first.settings.resumable, "a job with several steps cannot be --resumable");
    ensure!(
        first.settings.skip_bad_records.is_none(),
        "a job with several steps cannot keep skipped records; catch the exception in map"
    );
    let output = std::path::absolute(&first.output)?;
    for input in &first.input {
        let input = std::path::absolute(input)?;
        ensure!(
            !output.starts_with(&input) && !input.starts_with(&output),
            "the input and the output of a job with several steps cannot lie in each other; write somewhere else"
        );
    }
    Ok(())
}

/// Joins steps in the cluster through folders beside the output.
pub(super) async fn join_in_cluster(
    steps: &mut [JobDefinition],
    files: &dyn FileSystem,
) -> anyhow::Result<()> {
    let [_, .., last] = &*steps else { return Ok(()) };
    let output: FilePath = last.output.parse()?;
    ensure!(!output.is_bucket(), "a job with several steps writes to a folder; name one");
    let request = ListRequest {
        bucket: output.bucket().to_owned(),
        prefix: format!("{}/", output.key().trim_end_matches('/')),
        limit: 1,
        ..ListRequest::default()
    };
    check_output(last, !files.list(request).await?.entries.is_empty())?;
    let output = output.to_string();
    join(steps, output.trim_end_matches('/').rsplit_once('/').unwrap_or_default().0);
    Ok(())
}

/// Joins steps on this machine through a scratch folder.
pub(super) fn join_locally(steps: &mut [JobDefinition], scratch: &Path) -> anyhow::Result<()> {
    let [_, .., last] = &*steps else { return Ok(()) };
    check_output(last, Path::new(&last.output).exists())?;
    join(steps, scratch.to_str().context("the path of the temporary folder is not UTF-8")?);
    Ok(())
}

/// The last step would find this out only after all others have run.
fn check_output(last: &JobDefinition, exists: bool) -> Result<(), MapReduceError> {
    if exists && !last.overwrite && last.settings.load.is_none() {
        return Err(MapReduceError::OutputExists { path: last.output.clone() });
    }
    Ok(())
}

fn join(steps: &mut [JobDefinition], parent: &str) {
    let run: u64 = rand::random();
    for next in 1..steps.len() {
        let folder = format!("{parent}/{}{run:016x}-{next}/", PythonStep::INTERMEDIATE);
        steps[next - 1].output.clone_from(&folder);
        steps[next].input = vec![folder];
    }
}

/// Tells of a step that has succeeded, and adds what its code has counted to the next step's counters.
pub(super) fn carry_over(earlier: Option<JobState>, next: &mut JobState) {
    let Some(earlier) = earlier else { return };
    for message in earlier.warning_messages() {
        super::warn(format!("{}: {message}", earlier.summary.name));
    }
    for (group, counters) in earlier.counters.0.iter().filter(|(group, _)| *group != Counters::TASK)
    {
        for (name, amount) in counters {
            next.counters.add(group, name, *amount);
        }
    }
}
