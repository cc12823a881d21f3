//! The calls between nodes (258 and 259) and of clients (264 to 319).

use onefold_transport::{RemoteCode, RemoteError, methods};
use onefold_types::Feature;
use onefold_types::tagged::{Record, Tagged, TaggedError};
use serde::{Deserialize, Serialize};

use crate::api::{
    AttemptLog, AttemptSpan, JobDefinition, JobDescription, JobId, JobPage, JobState, JobTimeline,
    LogRequest, MapReduceError,
};
use crate::compat::{JobSpec, JobStatus};

methods! {
    /// From any node to each worker.
    258 pub(crate) NodeLogsMethod "mapreduce.node_logs" LogRequest => Vec<AttemptLog>, Peer on Cluster;
    /// From any node to each worker.
    259 pub(crate) NodeAttemptsMethod "mapreduce.node_attempts" JobId => Vec<AttemptSpan>, Peer on Cluster;
    /// From a client to any node.
    264 pub SubmitMethod "mapreduce.submit" SubmitRequest => JobId, Write on Job;
    /// From a client to any node.
    265 pub StatusMethod "mapreduce.status" JobId => JobStatus, Monitor on Job;
    /// From a client to any node.
    266 pub ListMethod "mapreduce.list" Option<JobId> => JobPage, Monitor on Job;
    /// From a client to any node.
    267 pub CancelMethod "mapreduce.cancel" JobId => (), Operate on Job;
    /// From a client to any node.
    268 pub LogsMethod "mapreduce.logs" LogRequest => Vec<AttemptLog>, Read on Job;
    /// From a client to any node.
    269 pub TimelineMethod "mapreduce.timeline" JobId => JobTimeline, Monitor on Job;
    /// From a client to any node. Since 0.3.0.
    270 pub DescribeMethod "mapreduce.describe" JobId => JobDescription, Read on Job;
    /// From a client to any node. It succeeds [`SubmitMethod`], and keeps its name, by which audit logs are searched.
    271 pub SubmitJobMethod "mapreduce.submit" Tagged<Submission> => JobId, Write on Job;
    /// From a client to any node. It succeeds [`StatusMethod`], and keeps its name for the same reason.
    272 pub StateMethod "mapreduce.status" Tagged<StateRequest> => Tagged<JobState>, Monitor on Job;
}

/// A job, and what tells its submission from another one of the same job.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Submission {
    /// The job.
    pub job: JobDefinition,
    pub(crate) token: u64,
}

impl Record for Submission {
    const NAME: &'static str = "the job";

    fn required(&self) -> Vec<Feature> {
        self.job.required()
    }
}

/// Which job to tell about.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StateRequest {
    /// The job.
    pub job: JobId,
}

impl StateRequest {
    /// Asks for all that is known of a job.
    pub fn new(job: JobId) -> Self {
        Self { job }
    }
}

impl Record for StateRequest {
    const NAME: &'static str = "the question about a job";
}

/// The refusal of a tagged request that cannot be read.
pub fn unreadable(error: TaggedError) -> RemoteError {
    to_remote(MapReduceError::invalid(error.to_string()))
}

/// A [`Submission`] in the form of releases 0.1.0 to 0.3.0.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SubmitRequest {
    /// The job.
    pub spec: JobSpec,
    pub(crate) token: u64,
}

/// An error on its way to the caller.
pub(super) fn to_remote(error: MapReduceError) -> RemoteError {
    let code = match &error {
        MapReduceError::Invalid { .. } => RemoteCode::Invalid,
        MapReduceError::NoInput { .. } | MapReduceError::NoSuchJob { .. } => RemoteCode::NotFound,
        MapReduceError::OutputExists { .. } => RemoteCode::AlreadyExists,
        MapReduceError::JobEnded { .. } | MapReduceError::Files(_) => RemoteCode::Conflict,
        MapReduceError::Overloaded { .. } => RemoteCode::Overloaded,
        MapReduceError::Unavailable { .. } => RemoteCode::Unavailable,
        MapReduceError::Folder { .. } | MapReduceError::Internal { .. } => RemoteCode::Internal,
    };
    RemoteError::new(code, error.to_string()).with_detail(&error)
}

/// An error as it arrived.
pub(super) fn from_remote(error: &RemoteError) -> MapReduceError {
    error.detail().unwrap_or_else(|| match error.code {
        RemoteCode::Unavailable | RemoteCode::Overloaded | RemoteCode::DeadlineExceeded => {
            MapReduceError::unavailable(error)
        }
        RemoteCode::Denied => MapReduceError::invalid(error.message.clone()),
        _ => MapReduceError::internal(error),
    })
}

#[cfg(test)]
mod tests {
    use onefold_types::tagged;

    use super::*;
    use crate::api::JobProgram;

    const SUBMISSION: &[u8] = b"\
        \xd9\xd9\xf7\x80\xa2cjob\xacdnamedsortgprogramdsorteinput\x81e/b/infoutputf/b/outhreducers\
        \xf6ioverwrite\xf4ksplit_bytes\x1a\x04\x00\x00\x00ltask_timeout\xa2dsecs\x19\x02Xenanos\x00h\
        settings\xa2linput_formatdtextewordsgunicodekenvironment\xa0efiles\x80jside_files\x80etoken\
        \x09";

    #[test]
    fn requests_keep_the_names_of_their_fields() {
        let submission: Submission = tagged::decode(SUBMISSION).unwrap();
        assert_eq!(submission.job.program, JobProgram::Sort);
        assert_eq!(submission.token, 9);
        let request = tagged::encode(&StateRequest { job: JobId(3) });
        assert_eq!(request, &b"\xd9\xd9\xf7\x80\xa1\x63job\x03"[..]);
    }
}
