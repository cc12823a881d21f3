//! MapReduce as a client reaches it: any of some nodes will do.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use onefold_transport::{AnyNode, Attempts, CallError, Class, Method, Peers, Persistence};

use super::methods::{
    CancelMethod, ListMethod, LogsMethod, StatusMethod, SubmitMethod, SubmitRequest, from_remote,
};
use crate::api::{
    AttemptLog, JobId, JobPage, JobSpec, JobStatus, LogRequest, MapReduce, MapReduceError,
};

/// How the nodes are tried, one after the other.
const ATTEMPTS: Attempts = Attempts {
    class: Class::Call,
    timeout: Duration::from_secs(10),
    persistence: Persistence::Within(Duration::from_secs(20)),
    is_final: |error| !matches!(from_remote(error), MapReduceError::Unavailable { .. }),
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
        match self.nodes.call::<M>(request, Bytes::new(), ATTEMPTS).await {
            Ok(reply) => Ok(reply.response),
            Err(CallError::Remote(error)) => Err(from_remote(&error)),
            Err(error) => Err(MapReduceError::unavailable(error)),
        }
    }
}

#[async_trait]
impl MapReduce for RemoteMapReduce {
    async fn submit(&self, spec: JobSpec) -> Result<JobId, MapReduceError> {
        let token = rand::random();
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
