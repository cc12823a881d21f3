//! From a task's input to what its worker reports.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::time::Instant;

use super::map::run_map;
use super::reduce::{ReduceInput, run_reduce};
use crate::api::limits::REASON_BYTES_MAX;
use crate::attempt::{Attempt, TaskError, TaskFiles};
use crate::input::MapInput;
use crate::job::{MapSource, Report};
use crate::program::streaming::file_socket::serve_during;

/// What a task works on.
pub(crate) enum TaskInput<'a> {
    /// A split, and where the map output goes.
    Map {
        /// The split.
        input: &'a MapInput,
        /// The file for the reducers.
        output: &'a Path,
    },
    /// The segments of one partition.
    Reduce(ReduceInput),
}

/// Makes an attempt, and says how it ended. `sources` are the map outputs that a reduce reads.
pub(crate) fn execute(
    attempt: &Attempt,
    input: TaskInput<'_>,
    files: &dyn TaskFiles,
    sources: &[MapSource],
) -> Report {
    let began = Instant::now();
    let timer = if matches!(input, TaskInput::Map { .. }) {
        "map_milliseconds"
    } else {
        "reduce_milliseconds"
    };
    let work = AssertUnwindSafe(|| match input {
        TaskInput::Map { input, output } => run_map(attempt, input, files, output),
        TaskInput::Reduce(input) => run_reduce(attempt, input, files),
    });
    let result = serve_during(attempt, files, || catch_unwind(work));
    attempt.count_time(timer, began);
    match result {
        Ok(Ok(())) => Report::Succeeded { tally: Box::new(attempt.tally()) },
        Ok(Err(error)) => report_of(error, sources),
        // The panic itself is in the node's log.
        Err(_) => Report::Failed { reason: "the task panicked".to_owned(), by_user: false },
    }
}

fn shortened(mut reason: String) -> String {
    if reason.len() > REASON_BYTES_MAX {
        let end = (0..=REASON_BYTES_MAX).rev().find(|&at| reason.is_char_boundary(at));
        reason.truncate(end.unwrap_or(0));
        reason.push('…');
    }
    reason
}

/// What an error means for the job.
pub(crate) fn report_of(error: TaskError, sources: &[MapSource]) -> Report {
    let reason = shortened(error.to_string());
    let by_user = match error {
        TaskError::Stopped => return Report::Stopped,
        TaskError::Fetch { map, .. } | TaskError::Corrupt { origin: Some(map), .. } => {
            let source = usize::try_from(map).ok().and_then(|map| sources.get(map));
            if let Some(source) = source {
                return Report::FetchFailed { map, attempt: source.attempt, reason };
            }
            false
        }
        TaskError::Corrupt { origin: None, .. }
        | TaskError::Disk { .. }
        | TaskError::NodeMemory { .. } => false,
        TaskError::Files(error) => !error.is_retryable(),
        TaskError::TimedOut { .. }
        | TaskError::RecordTooLong { .. }
        | TaskError::Input { .. }
        | TaskError::User { .. } => true,
    };
    Report::Failed { reason, by_user }
}
