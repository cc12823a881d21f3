//! Chooses the node through which a client's bytes go, and fails over to another one.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use onefold_transport::{AnyNode, Attempts, Class, Method, Persistence, RemoteCode};
use onefold_types::retry::{Doubt, FailedAttempts, RetryPolicy};
use tokio::time::Instant;

use super::client::ask_any_release;
use crate::api::{ErrorKind, FilesError};
use crate::content::class;

/// How long one node may take for a piece.
pub(super) const PIECE_TIMEOUT: Duration = Duration::from_secs(60);

/// How long a transfer waits for a node to answer: enough for the only one to restart.
const RETRY_TIMEOUT: Duration = Duration::from_secs(30);

/// Most attempts at one step that fail although a node answers.
const ATTEMPTS_MAX: u32 = 3;

/// How a call of a transfer that is under way is tried.
pub(super) const TRANSFER: Attempts = Attempts {
    class: Class::Bulk,
    timeout: PIECE_TIMEOUT,
    persistence: Persistence::AtLeast { rounds: 3, time: RETRY_TIMEOUT },
    is_final: |error| error.code == RemoteCode::Invalid,
};

/// The nodes for files' bytes. [`AnyNode`] leaves a node that does not answer; this also leaves one that
/// answers with errors, as a node does that is cut off from the others. Cheap to clone.
#[derive(Clone)]
pub(super) struct Failover(Arc<Mutex<AnyNode>>);

impl Failover {
    pub(super) fn new(nodes: AnyNode) -> Self {
        Self(Arc::new(Mutex::new(nodes)))
    }

    fn lock(&self) -> MutexGuard<'_, AnyNode> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// The nodes in the order in which they are asked now.
    pub(super) fn nodes(&self) -> AnyNode {
        self.lock().clone()
    }

    /// Has these nodes asked from now on, in their order.
    pub(super) fn replace(&self, nodes: AnyNode) {
        *self.lock() = nodes;
    }

    /// Has these nodes asked from now on. Those that are asked already keep their order, and come first.
    pub(super) fn set_addresses(&self, wanted: &[String]) {
        let mut nodes = self.lock();
        let known = nodes.addresses();
        if known.len() == wanted.len() && known.iter().all(|address| wanted.contains(address)) {
            return;
        }
        let mut addresses = known.to_vec();
        addresses.rotate_left(nodes.preferred());
        addresses.retain(|address| wanted.contains(address));
        addresses.extend(wanted.iter().filter(|address| !known.contains(address)).cloned());
        *nodes = AnyNode::new(nodes.peers().clone(), addresses);
    }

    /// Has the node at this address asked last, if it is asked first now.
    pub(super) fn demote(&self, address: &str) {
        let mut nodes = self.lock();
        let (mut addresses, preferred) = (nodes.addresses().to_vec(), nodes.preferred());
        if addresses.get(preferred).is_some_and(|first| first == address) {
            addresses.rotate_left(preferred + 1);
            *nodes = AnyNode::new(nodes.peers().clone(), addresses);
        }
    }

    /// Asks one node after the other while they answer that they cannot do it now. The request must be
    /// harmless to repeat. The result has the body of the answer.
    pub(super) async fn call<M: Method<Response = Result<T, FilesError>>, T>(
        &self,
        mut request: M::Request,
        body: Bytes,
        attempts: Attempts,
        make_former: fn(&mut M::Request) -> bool,
    ) -> Result<(T, Bytes), FilesError> {
        let mut retries = Retries::new();
        let mut failed = FailedAttempts::default();
        loop {
            let nodes = self.nodes();
            let asked =
                ask_any_release::<M>(&nodes, &mut request, body.clone(), attempts, make_former);
            let reply = asked.await.map_err(|error| failed.give_up(doubt(&error), error))?;
            let error = match reply.response {
                Err(error) if is_transient(&error) => error,
                answer => return Ok((answer?, reply.body)),
            };
            self.demote(&nodes.addresses()[reply.place]);
            if !retries.pause().await {
                return Err(failed.give_up(doubt(&error), error));
            }
            failed.record(doubt(&error), error);
        }
    }

    /// Has bytes appended or written, by a request that is carried out once under its name.
    pub(super) async fn change<M: Method<Response = Result<T, FilesError>>, T>(
        &self,
        request: M::Request,
        bytes: Bytes,
        make_former: fn(&mut M::Request) -> bool,
    ) -> Result<T, FilesError> {
        let attempts = Attempts { class: class(bytes.len()), ..TRANSFER };
        Ok(self.call::<M, T>(request, bytes, attempts, make_former).await?.0)
    }
}

/// Whether another node, or the same one later, may succeed.
pub(super) fn is_transient(error: &FilesError) -> bool {
    error.is_retryable() || error.kind() == ErrorKind::Unknown
}

fn doubt(error: &FilesError) -> Doubt {
    if error.kind() == ErrorKind::Unknown { Doubt::Unfinished } else { Doubt::Refused }
}

/// Bounds the attempts at one step of a transfer.
pub(super) struct Retries {
    began: Instant,
    failures: u32,
}

impl Retries {
    pub(super) fn new() -> Self {
        Self { began: Instant::now(), failures: 0 }
    }

    /// Counts a failure. Waits for the next attempt, or says that there is none. There is always a second
    /// one: a node that hangs may have used up all the time.
    pub(super) async fn pause(&mut self) -> bool {
        self.failures += 1;
        let may_retry = self.failures == 1
            || self.failures < ATTEMPTS_MAX && self.began.elapsed() < RETRY_TIMEOUT;
        if may_retry {
            tokio::time::sleep(RetryPolicy::BACKGROUND.pause(self.failures - 1)).await;
        }
        may_retry
    }
}
