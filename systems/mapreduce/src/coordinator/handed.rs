//! A job on its way from the coordinator to a worker.

use std::sync::Arc;

use onefold_types::tagged::Tagged;
use serde::{Deserialize, Serialize};

use crate::api::{JobDefinition, MapReduceError};
use crate::compat::{Form, JobSpec};

/// What an order says about its job. Cheap to clone.
///
/// In postcard the first two variants are the `Option<JobSpec>` of the releases, so heartbeats need no other call.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum HandedJob {
    /// The worker has the job already.
    Known,
    Released(Arc<JobSpec>),
    Tagged(Tagged<JobDefinition>),
}

impl HandedJob {
    /// Fails if the form cannot carry the job.
    pub(super) fn new(job: &JobDefinition, form: Form) -> Result<Self, MapReduceError> {
        Ok(match form {
            Form::Released => Self::Released(Arc::new(job.try_into()?)),
            Form::Tagged => Self::Tagged(Tagged::new(job)),
        })
    }

    /// The form in which the worker answers. Nodes of any level read the released one.
    pub(crate) fn form(&self) -> Form {
        match self {
            Self::Known | Self::Released(_) => Form::Released,
            Self::Tagged(_) => Form::Tagged,
        }
    }

    /// The job, or why it cannot be read; `None` if the worker has it already.
    pub(crate) fn open(self) -> Option<Result<JobDefinition, String>> {
        match self {
            Self::Known => None,
            Self::Released(spec) => {
                let job = JobDefinition::try_from(Arc::unwrap_or_clone(spec));
                Some(job.map_err(|error| error.to_string()))
            }
            Self::Tagged(tagged) => Some(tagged.decode().map_err(|error| error.to_string())),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::JobProgram;

    fn sort() -> JobDefinition {
        JobDefinition::new(JobProgram::Sort, vec!["/b/in".to_owned()], "/b/out")
    }

    fn resent<T: serde::de::DeserializeOwned>(value: &impl Serialize) -> postcard::Result<T> {
        postcard::from_bytes(&postcard::to_allocvec(value).unwrap())
    }

    #[test]
    fn releases_read_and_write_the_first_two_variants() {
        let spec = JobSpec::try_from(&sort()).unwrap();
        let released = HandedJob::new(&sort(), Form::Released).unwrap();
        assert_eq!(released.form(), Form::Released);
        assert_eq!(resent::<Option<JobSpec>>(&released), Ok(Some(spec.clone())));
        assert_eq!(resent::<Option<JobSpec>>(&HandedJob::Known), Ok(None));
        assert_eq!(resent::<HandedJob>(&Some(spec)).unwrap().open(), Some(Ok(sort())));
        assert_eq!(resent::<HandedJob>(&None::<JobSpec>).unwrap().open(), None);
    }

    #[test]
    fn a_tagged_job_arrives_or_is_an_error() {
        let tagged = HandedJob::new(&sort(), Form::Tagged).unwrap();
        assert_eq!(resent::<HandedJob>(&tagged).unwrap().open(), Some(Ok(sort())));
        assert_eq!(tagged.form(), Form::Tagged);
        let damaged = HandedJob::Tagged(Tagged::from_bytes(bytes::Bytes::new()));
        assert!(damaged.open().unwrap().unwrap_err().contains("damaged"));
    }
}
