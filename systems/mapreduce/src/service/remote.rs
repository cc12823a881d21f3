//! MapReduce as a client reaches it: any of some nodes will do.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use onefold_transport::{
    AnyNode, Attempts, CallError, Class, Method, Peers, Persistence, RemoteCode, random_id,
};
use onefold_types::tagged::Tagged;

use super::MapReduce;
use super::methods::{
    CancelMethod, ListMethod, LogsMethod, StateMethod, StateRequest, StatusMethod, Submission,
    SubmitJobMethod, SubmitMethod, SubmitRequest, from_remote,
};
use crate::api::{AttemptLog, JobDefinition, JobId, JobPage, JobState, LogRequest, MapReduceError};
use crate::compat::{JobSpec, JobStatus};

/// How the nodes are tried, one after the other.
const ATTEMPTS: Attempts = Attempts {
    class: Class::Call,
    timeout: Duration::from_secs(10),
    persistence: Persistence::Within(Duration::from_secs(20)),
    is_final: |error| !matches!(from_remote(error), MapReduceError::Unavailable { .. }),
};

/// A submission takes many rounds between zones, and a node gives it up when its client does.
const SUBMISSION: Attempts = Attempts {
    timeout: Duration::from_secs(60),
    persistence: Persistence::Within(Duration::from_secs(60)),
    ..ATTEMPTS
};

/// A client's view of MapReduce. Every call may be made twice without harm, so each is tried again
/// elsewhere when a node does not answer.
pub struct RemoteMapReduce {
    nodes: AnyNode,
}

impl RemoteMapReduce {
    /// A client of the nodes at these addresses, `host:port` of their peer ports.
    pub fn new(peers: Peers, addresses: Vec<String>) -> Self {
        Self { nodes: AnyNode::new(peers, addresses) }
    }

    async fn call<M: Method>(&self, request: &M::Request) -> Result<M::Response, MapReduceError> {
        let reply = self.nodes.call::<M>(request, Bytes::new(), ATTEMPTS).await;
        reply.map(|reply| reply.response).map_err(from_call)
    }

    /// `None` if the node that answers runs a release without the call.
    async fn call_if_known<M: Method>(
        &self,
        request: &M::Request,
        attempts: Attempts,
    ) -> Result<Option<M::Response>, MapReduceError> {
        match self.nodes.call::<M>(request, Bytes::new(), attempts).await {
            Ok(reply) => Ok(Some(reply.response)),
            Err(error) if error.remote_code() == Some(RemoteCode::Unsupported) => Ok(None),
            Err(error) => Err(from_call(error)),
        }
    }
}

fn from_call(error: CallError) -> MapReduceError {
    match error {
        CallError::Remote(error) => from_remote(&error),
        error => MapReduceError::unavailable(error),
    }
}

#[async_trait]
impl MapReduce for RemoteMapReduce {
    async fn submit_job(&self, job: JobDefinition) -> Result<JobId, MapReduceError> {
        let submission = Submission { job, token: random_id() };
        let request = Tagged::new(&submission);
        if let Some(job) = self.call_if_known::<SubmitJobMethod>(&request, SUBMISSION).await? {
            return Ok(job);
        }
        // With the same token, since an upgraded node may have accepted the job before it fell silent.
        let spec = JobSpec::try_from(&submission.job)?;
        self.call::<SubmitMethod>(&SubmitRequest { spec, token: submission.token }).await
    }

    async fn state(&self, job: JobId) -> Result<JobState, MapReduceError> {
        let request = Tagged::new(&StateRequest { job });
        match self.call_if_known::<StateMethod>(&request, ATTEMPTS).await? {
            Some(state) => state.decode().map_err(MapReduceError::internal),
            None => self.status(job).await.map(JobState::from),
        }
    }

    async fn submit(&self, spec: JobSpec) -> Result<JobId, MapReduceError> {
        let token = random_id();
        self.call::<SubmitMethod>(&SubmitRequest { spec, token }).await
    }

    async fn status(&self, job: JobId) -> Result<JobStatus, MapReduceError> {
        self.call::<StatusMethod>(&job).await
    }

    async fn list(&self, before: Option<JobId>) -> Result<JobPage, MapReduceError> {
        self.call::<ListMethod>(&before).await
    }

    async fn cancel(&self, job: JobId) -> Result<(), MapReduceError> {
        self.call::<CancelMethod>(&job).await
    }

    async fn logs(&self, request: LogRequest) -> Result<Vec<AttemptLog>, MapReduceError> {
        self.call::<LogsMethod>(&request).await
    }
}
