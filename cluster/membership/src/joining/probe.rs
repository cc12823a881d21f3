//! Probes: a process says who it is and which cluster it belongs to, even before it is a member.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use onefold_admin::{GetLevel, LEVEL};
use onefold_data_dir::DataDir;
use onefold_node_core::registry::Formed;
use onefold_transport::{CallError, Class, Peers, Router, methods};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};

methods! {
    /// Asks a process who it is and which cluster it belongs to.
    320 pub Probe "node.probe" () => ProbeAnswer, Peer on Cluster;
}

/// What a node says of itself before it is trusted with anything.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ProbeAnswer {
    /// Which data directory it runs on.
    pub incarnation: u64,
    /// The address that others shall reach it by.
    pub address: String,
    /// The addresses in its `--join`, or only its own.
    pub founders: BTreeSet<String>,
    /// Its cluster, if it has one.
    pub formed: Option<Formed>,
}

/// Answers probes, during formation and afterwards. Cheap to clone; clones share the answer.
#[derive(Clone)]
pub struct ProbeResponder {
    answer: Arc<Mutex<ProbeAnswer>>,
    waits_for: Arc<Mutex<String>>,
}

impl ProbeResponder {
    /// The responder of a node on `data_dir` that is reached at `address`, and shall join `join`.
    pub fn new(data_dir: &DataDir, address: &str, join: &[String]) -> Self {
        let mut founders: BTreeSet<String> =
            join.iter().chain(data_dir.rejoins()).cloned().collect();
        if founders.is_empty() {
            founders.insert(address.to_owned());
        }
        let answer = ProbeAnswer {
            incarnation: data_dir.incarnation(),
            address: address.to_owned(),
            founders,
            formed: data_dir.formed().cloned(),
        };
        let waits_for = "asking the others".to_owned();
        Self { answer: Arc::new(Mutex::new(answer)), waits_for: Arc::new(Mutex::new(waits_for)) }
    }

    /// Answers probes on a server.
    pub fn register(&self, router: &mut Router) {
        router.answer(Probe, self, async |responder, ()| Ok(responder.get()));
        router.answer(GetLevel, &(), async |(), ()| Ok(LEVEL));
    }

    /// The current answer.
    pub fn get(&self) -> ProbeAnswer {
        self.answer.lock().clone()
    }

    /// What keeps the node from being a member of a cluster.
    pub fn waits_for(&self) -> String {
        self.waits_for.lock().clone()
    }

    pub(super) fn set_waits_for(&self, what: &str) {
        what.clone_into(&mut self.waits_for.lock());
    }

    /// Replaces what is answered about the cluster.
    pub(crate) fn set_formed(&self, formed: Formed) {
        self.answer.lock().formed = Some(formed);
    }
}

/// Asks who listens at an address.
///
/// # Errors
/// When nobody answers there, or the connection is refused.
pub async fn probe(
    peers: &Peers,
    address: &str,
    timeout: Duration,
) -> Result<ProbeAnswer, CallError> {
    Ok(peers.call_address::<Probe>(address, Class::Call, &(), Bytes::new(), timeout).await?.0)
}
