//! A local run in the released types.

use super::{LocalOptions, run_local_job};
use crate::api::MapReduceError;
use crate::compat::{JobSpec, JobStatus};

/// Runs a job on this machine alone, as [`run_local_job`] does.
///
/// # Errors
/// As that function.
pub fn run_local(
    spec: JobSpec,
    options: &LocalOptions,
    mut progress: impl FnMut(&JobStatus),
) -> Result<JobStatus, MapReduceError> {
    let state = run_local_job(spec.try_into()?, options, |state| progress(&state.clone().into()))?;
    Ok(state.into())
}
