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
    /// The first endpoint.
    home: Option<String>,
    tried_at: Mutex<Option<Instant>>,
}

impl StaleReads {
    pub(super) fn new(files: &RemoteFiles, age: Duration) -> Self {
        let endpoints = files.leader.addresses().to_vec();
        let home = endpoints.first().cloned();
        let failover = Failover::new(AnyNode::new(files.leader.peers().clone(), endpoints));
        let files = RemoteFiles { failover, ..files.clone() };
        Self { age, files, home, tried_at: Mutex::default() }
    }

    /// Puts a question to the first endpoint in the background if that was left, and goes back there if it answers.
    pub(super) fn try_to_return(&self, request: &<AskMountStale as Method>::Request) {
        let nodes = self.files.failover.nodes();
        let mut addresses = nodes.addresses().to_vec();
        let place = addresses.iter().position(|address| Some(address) == self.home.as_ref());
        let Some(place) =
            place.filter(|place| *place != nodes.preferred() && self.is_attempt_due())
        else {
            return;
        };
        addresses.rotate_left(place);
        let from_home = AnyNode::new(nodes.peers().clone(), addresses);
        let failover = self.files.failover.clone();
        let request = request.clone();
        tokio::spawn(async move {
            let asked = from_home.peers().call_address::<AskMountStale>(
                &from_home.addresses()[0],
                Class::Call,
                &request,
                Bytes::new(),
                RETURN_INTERVAL,
            );
            if matches!(asked.await, Ok((Ok(_), _))) {
                failover.replace(from_home);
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
