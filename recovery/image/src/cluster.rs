//! Calls to a cluster, repeated at one node after the other.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_files::{FileSystem, RemoteFiles};
use onefold_kv::{Kv, RangeRequest, RemoteKv};
use onefold_records::schema;
use onefold_transport::{AnyNode, Attempts, CallError, Class, Method, Persistence, RemoteCode};
use onefold_types::{Feature, GroupId};

use crate::methods::ReadBlob;
use crate::{Blob, ImageError};

/// How long one node may take for one call.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);

/// How long nodes are asked that cannot answer now: elections are over by then.
const RETRY_TIME: Duration = Duration::from_secs(15);

/// A cluster, seen by an administrator or by one of its nodes. Cheap to clone.
#[derive(Clone)]
pub struct Cluster {
    nodes: AnyNode,
    system: Arc<dyn Kv>,
}

impl Cluster {
    /// The one of these nodes.
    pub fn new(nodes: AnyNode) -> Self {
        let system =
            RemoteKv::new(nodes.peers().clone(), GroupId::SYSTEM, nodes.addresses().to_vec());
        Self::with_system(nodes, Arc::new(system))
    }

    /// As [`new`](Self::new), for a node: other nodes do not pass its calls to the system keyspace on.
    pub(crate) fn with_system(nodes: AnyNode, system: Arc<dyn Kv>) -> Self {
        Self { nodes, system }
    }

    /// The keyspace of its own records.
    pub fn system(&self) -> &dyn Kv {
        &*self.system
    }

    /// Asks one node after the other. The request must be harmless to repeat.
    ///
    /// # Errors
    /// When it is refused, or no node answers.
    pub async fn ask<M: Method>(&self, request: &M::Request) -> Result<M::Response, ImageError> {
        Ok(self.call::<M>(Class::Call, request, Bytes::new()).await?.0)
    }

    /// As [`ask`](Self::ask), but answers nothing where the node's release lacks the method.
    pub(crate) async fn ask_if_supported<M: Method>(
        &self,
        request: &M::Request,
    ) -> Result<Option<M::Response>, ImageError> {
        match self.nodes.call::<M>(request, Bytes::new(), attempts(Class::Call)).await {
            Err(error) if error.remote_code() == Some(RemoteCode::Unsupported) => Ok(None),
            reply => Ok(Some(reply?.response)),
        }
    }

    /// The bytes of a blob of an image that somebody holds.
    ///
    /// # Errors
    /// When no replica gives them.
    pub async fn blob(&self, blob: Blob) -> Result<Bytes, ImageError> {
        Ok(self.read_blob(blob, true).await?)
    }

    /// Whether a blob can be read now, without waiting for nodes to come back.
    pub async fn can_read(&self, blob: Blob) -> bool {
        self.read_blob(blob, false).await.is_ok()
    }

    pub(crate) async fn read_blob(&self, blob: Blob, is_patient: bool) -> Result<Bytes, CallError> {
        let mut attempts = attempts(Class::Bulk);
        if !is_patient {
            attempts.is_final = |error| error.code != RemoteCode::Overloaded;
        }
        Ok(self.nodes.call::<ReadBlob>(&blob, Bytes::new(), attempts).await?.body)
    }

    /// Whether the cluster's level has a feature.
    ///
    /// # Errors
    /// When the system keyspace does not answer.
    pub async fn has(&self, feature: Feature) -> Result<bool, ImageError> {
        let found = self.system.range(RangeRequest::key(schema::LEVEL.key)).await?;
        let level =
            found.kvs.first().and_then(|record| str::from_utf8(&record.value).ok()?.parse().ok());
        Ok(level.is_some_and(|level| feature.is_in(level)))
    }

    /// Whether the cluster answers that it has this file.
    pub async fn has_file(&self, bucket: &str, key: &str) -> bool {
        let files = RemoteFiles::new(self.nodes.peers().clone(), self.nodes.addresses().to_vec());
        files.stat(bucket, key).await.is_ok()
    }

    /// As [`ask`](Self::ask), with a body each way.
    ///
    /// # Errors
    /// When it is refused, or no node answers.
    pub async fn call<M: Method>(
        &self,
        class: Class,
        request: &M::Request,
        body: Bytes,
    ) -> Result<(M::Response, Bytes), ImageError> {
        let reply = self.nodes.call::<M>(request, body, attempts(class)).await?;
        Ok((reply.response, reply.body))
    }
}

fn attempts(class: Class) -> Attempts {
    Attempts {
        class,
        timeout: CALL_TIMEOUT,
        persistence: Persistence::AtLeast { rounds: 2, time: RETRY_TIME },
        is_final: |error| !matches!(error.code, RemoteCode::Unavailable | RemoteCode::Overloaded),
    }
}
