//! The steps of a job: where the results between them lie, and how they are shown as one job.

use std::path::Path;

use anyhow::{Context, ensure};
use onefold_files::FilePath;
use onefold_mapreduce::{
    Counters, JobDefinition, JobId, JobState, MapReduce, MapReduceError, PythonStep, wait_for_job,
};

/// What the paths of the results between the steps of a job begin with: beside its output, or in a scratch folder of
/// this machine.
pub(super) fn between(whole: &JobDefinition, scratch: Option<&Path>) -> anyhow::Result<String> {
    let output = std::path::absolute(&whole.output)?;
    for input in &whole.input {
        let input = std::path::absolute(input)?;
        ensure!(
            !output.starts_with(&input) && !input.starts_with(&output),
            "the input and the output of a job with several steps cannot lie in each other; write somewhere else"
        );
    }
    let parent = if let Some(scratch) = scratch {
        // The last step would find this out only after all others have run.
        if output.exists() && !whole.overwrite && whole.settings.load.is_none() {
            return Err(MapReduceError::OutputExists { path: whole.output.clone() }.into());
        }
        scratch.to_str().context("the path of the temporary folder is not UTF-8")?
    } else {
        let output: FilePath = whole.output.parse()?;
        ensure!(!output.is_bucket(), "a job with several steps writes to a folder; name one");
        whole.output.trim_end_matches('/').rsplit_once('/').unwrap_or_default().0
    };
    let run: u64 = rand::random();
    Ok(format!("{parent}/{}{run:016x}-", PythonStep::INTERMEDIATE))
}

/// The state of the latest step that a job has led to.
pub(super) async fn latest_state(
    mapreduce: &dyn MapReduce,
    job: JobId,
) -> Result<JobState, MapReduceError> {
    let mut state = mapreduce.state(job).await?;
    while let Some(next) = state.next_step {
        let earlier = std::mem::replace(&mut state, mapreduce.state(next).await?);
        carry_over(Some(earlier), &mut state);
    }
    Ok(state)
}

/// Waits for a job and the steps that follow it, and answers the state of the last one that ran.
pub(super) async fn wait_for_steps(
    mapreduce: &dyn MapReduce,
    job: JobId,
    mut observer: impl FnMut(&JobState) + Send,
) -> Result<JobState, MapReduceError> {
    let mut state = wait_for_job(mapreduce, job, &mut observer).await?;
    while let Some(next) = state.next_step {
        let ended = wait_for_job(mapreduce, next, &mut observer).await?;
        let earlier = std::mem::replace(&mut state, ended);
        carry_over(Some(earlier), &mut state);
    }
    Ok(state)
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
