//! The names that release 0.3.0 gives to checkpoints.

use super::JobSpec;
use crate::api::JobDefinition;
use crate::api::variables::SIDE_FILES;

/// What that release hashes of a job's program and settings; `None` if it cannot run the job.
pub(crate) fn checkpoint_identity(job: &JobDefinition) -> Option<Vec<u8>> {
    let mut spec = JobSpec::try_from(job).ok()?;
    spec.environment.remove(SIDE_FILES);
    let identity = (spec.program, spec.environment);
    Some(postcard::to_allocvec(&identity).expect("plain data serializes"))
}
