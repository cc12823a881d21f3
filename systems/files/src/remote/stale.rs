//! The nodes of a mount that accepts stale answers: the first endpoint, which is in its zone, whenever that answers.
//!
//! They have an order of their own, since a node that is cut off fails the mount's other calls and still answers these.

use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use onefold_transport::{AnyNode, Class, Method};
use tokio::time::Instant;

use super::client::RemoteFiles;
use super::failover::Failover;
use super::methods::AskMountStale;

/// Time between two attempts at the first endpoint while another one is asked, and the longest that one takes.
const RETURN_INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct StaleReads {
    /// How old the state may be from which questions are answered.
    pub(super) age: Duration,
    pub(super) files: RemoteFiles,
    /// In the order that the user has given.
    endpoints: Vec<String>,
    tried_at: Mutex<Option<Instant>>,
}

impl StaleReads {
    pub(super) fn new(files: &RemoteFiles, age: Duration) -> Self {
        let endpoints = files.leader.addresses().to_vec();
        let failover = Failover::new(AnyNode::new(files.leader.peers().clone(), endpoints.clone()));
        let files = RemoteFiles { failover, ..files.clone() };
        Self { age, files, endpoints, tried_at: Mutex::default() }
    }

    /// Puts a question to the first endpoint in the background if that was left, and goes back there if it answers.
    pub(super) fn try_to_return(&self, request: &<AskMountStale as Method>::Request) {
        let nodes = self.files.failover.nodes();
        let is_at_first = nodes.addresses().get(nodes.preferred()) == self.endpoints.first();
        if is_at_first || !self.is_attempt_due() {
            return;
        }
        let failover = self.files.failover.clone();
        let original = AnyNode::new(nodes.peers().clone(), self.endpoints.clone());
        let request = request.clone();
        tokio::spawn(async move {
            let first = &original.addresses()[0];
            let asked = original.peers().call_address::<AskMountStale>(
                first,
                Class::Call,
                &request,
                Bytes::new(),
                RETURN_INTERVAL,
            );
            if matches!(asked.await, Ok((Ok(_), _))) {
                failover.replace(original);
            }
        });
    }

    fn is_attempt_due(&self) -> bool {
        let mut tried_at = self.tried_at.lock().unwrap_or_else(PoisonError::into_inner);
        let is_due = tried_at.is_none_or(|at| at.elapsed() >= RETURN_INTERVAL);
        if is_due {
            *tried_at = Some(Instant::now());
        }
        is_due
    }
}
