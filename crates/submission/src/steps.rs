//! The steps of a job: where the results between them lie, and how they are shown as one job.

use std::path::Path;

use onefold_copy::Observer;
use onefold_files::FilePath;
use onefold_mapreduce::{
    Counters, JobDefinition, JobId, JobState, MapReduce, MapReduceError, Phase, PythonStep,
    wait_for_job,
};

use crate::Error;

/// What the paths of the results between the steps of a job begin with: beside its output, or in a scratch folder of
/// this machine.
///
/// # Errors
/// When the output is no place for a job with several steps.
pub fn between(whole: &JobDefinition, scratch: Option<&Path>) -> Result<String, Error> {
    let absolute =
        |path| std::path::absolute(path).map_err(Error::local(format!("{path:?} is no path")));
    let output = absolute(&whole.output)?;
    for input in &whole.input {
        let input = absolute(input)?;
        if output.starts_with(&input) || input.starts_with(&output) {
            return Error::unfit(
                "the input and the output of a job with several steps cannot lie in each other; write somewhere else",
            );
        }
    }
    let parent = if let Some(scratch) = scratch {
        // The last step would find this out only after all others have run.
        if output.exists() && !whole.overwrite && whole.settings.load.is_none() {
            return Err(MapReduceError::OutputExists { path: whole.output.clone() }.into());
        }
        let Some(scratch) = scratch.to_str() else {
            return Error::unfit("the path of the temporary folder is not UTF-8");
        };
        scratch
    } else {
        if whole.output.parse::<FilePath>()?.is_bucket() {
            return Error::unfit("a job with several steps writes to a folder; name one");
        }
        whole.output.trim_end_matches('/').rsplit_once('/').unwrap_or_default().0
    };
    let run: u64 = rand::random();
    Ok(format!("{parent}/{}{run:016x}-", PythonStep::INTERMEDIATE))
}

/// The state of the latest step that a job has led to. The observer hears the warnings of the earlier ones.
///
/// # Errors
/// When the cluster does not know a step, or does not answer.
pub async fn latest_state(
    mapreduce: &dyn MapReduce,
    job: JobId,
    observer: &dyn Observer,
) -> Result<JobState, MapReduceError> {
    let mut state = mapreduce.state(job).await?;
    while let Some(next) = state.next_step {
        let earlier = std::mem::replace(&mut state, mapreduce.state(next).await?);
        carry_over(&earlier, &mut state, observer);
    }
    Ok(state)
}

/// Waits for a job and the steps that follow it, and answers the state of the last one that ran.
///
/// # Errors
/// When the cluster does not know a step, or does not answer.
pub async fn wait_for_all(
    mapreduce: &dyn MapReduce,
    job: JobId,
    mut on_state: impl FnMut(&JobState) + Send,
    observer: &dyn Observer,
) -> Result<JobState, MapReduceError> {
    let mut state = wait_for_job(mapreduce, job, &mut on_state).await?;
    while let Some(next) = state.next_step {
        let ended = wait_for_job(mapreduce, next, &mut on_state).await?;
        let earlier = std::mem::replace(&mut state, ended);
        carry_over(&earlier, &mut state, observer);
    }
    Ok(state)
}

/// Has `run` run a job and the steps that follow it on this machine, and answers the state of the last one that ran.
///
/// # Errors
/// When `run` fails for a step.
pub async fn run_all_here<E>(
    mut step: JobDefinition,
    mut run: impl AsyncFnMut(JobDefinition) -> Result<JobState, E>,
    observer: &dyn Observer,
) -> Result<JobState, E> {
    let mut earlier: Option<JobState> = None;
    loop {
        let mut state = run(step.clone()).await?;
        // Before the counters of earlier steps are added.
        let next = step.successor(&state.counters);
        let needed = next.as_ref().map(JobDefinition::earlier_results).unwrap_or_default();
        for result in step.earlier_results().iter().filter(|result| !needed.contains(result)) {
            // The scratch folder's end removes what this does not.
            let _ = std::fs::remove_dir_all(result);
        }
        if let Some(earlier) = &earlier {
            carry_over(earlier, &mut state, observer);
        }
        match next {
            Some(next) if state.summary.phase == Phase::Succeeded => step = next,
            _ => return Ok(state),
        }
        earlier = Some(state);
    }
}

/// Tells of a step that has succeeded, and adds what its code has counted to the next step's counters.
fn carry_over(earlier: &JobState, next: &mut JobState, observer: &dyn Observer) {
    for message in earlier.warning_messages() {
        observer.notice(&format!("warning: {}: {message}", earlier.summary.name));
    }
    for (group, counters) in earlier.counters.0.iter().filter(|(group, _)| *group != Counters::TASK)
    {
        for (name, amount) in counters {
            next.counters.add(group, name, *amount);
        }
    }
}
