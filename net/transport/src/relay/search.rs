//! Finds a relay to each node that does not answer directly, and gives it up when the node does again.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use onefold_types::NodeId;
use onefold_types::retry::RetryPolicy;
use tokio::time::sleep;

use super::Echo;
use crate::call::RawRequest;
use crate::peers::Path;
use crate::trouble::Trouble;
use crate::{CallError, Class, Peers, random_id};

/// How long an echo may take, beside the distance.
const ECHO_TIMEOUT: Duration = Duration::from_secs(2);

/// Time between two echoes to a node that is relayed. It outlasts the longest backoff of a connection.
const ECHO_INTERVAL: Duration = Duration::from_millis(1100);

/// What an echo carries there and back. It is more than a jumbo frame, since some links lose only full packets.
static PADDING: [u8; 10 << 10] = [0; _];

/// The pauses between searches for a node that nobody reaches.
const SEARCHES: RetryPolicy = RetryPolicy::doubling(Duration::from_secs(1), Duration::from_secs(4));

/// Candidates that one search tries. Those in the own zone help if a single node is cut off, and the others if two
/// zones are.
const NEAR_CANDIDATES_MAX: usize = 2;
const FAR_CANDIDATES_MAX: usize = 3;

impl Peers {
    /// Relays calls and messages around broken links for as long as it is polled. Never ends.
    ///
    /// What `begin_work` returns is kept for as long as a node is looked after.
    pub async fn keep_relays<Guard>(&self, begin_work: impl Fn() -> Guard) {
        let troubles = &self.context.troubles;
        let mut searched = BTreeSet::new();
        let mut searches = FuturesUnordered::new();
        loop {
            for node in troubles.nodes() {
                if searched.insert(node) {
                    searches.push(self.search(node, begin_work()));
                }
            }
            tokio::select! {
                () = troubles.news() => {}
                Some(node) = searches.next() => drop(searched.remove(&node)),
            }
        }
    }

    /// Looks after a node for as long as it is in trouble and somebody wants it.
    async fn search<Guard>(&self, node: NodeId, _work: Guard) -> NodeId {
        let mut backoff = SEARCHES.backoff();
        while let Some(trouble) = self.context.troubles.take(node) {
            if let Some(relay) = self.needed_relay(node, trouble).await {
                self.relay_while_needed(Path { relay, to: node }).await;
                backoff = SEARCHES.backoff();
            }
            sleep(backoff.next_pause()).await;
        }
        node
    }

    /// A relay that reaches a node, unless this process does so itself.
    async fn needed_relay(&self, node: NodeId, trouble: Trouble) -> Option<NodeId> {
        let relay = tokio::select! {
            biased;
            true = self.answers_directly(node) => return None,
            relay = self.find_relay(node, ECHO_TIMEOUT) => relay?,
        };
        if trouble == Trouble::Rejected {
            sleep(ECHO_INTERVAL).await;
            if self.answers_directly(node).await {
                return None;
            }
        }
        Some(relay)
    }

    async fn relay_while_needed(&self, mut path: Path) {
        let node = path.to;
        loop {
            tracing::warn!(%node, relay = %path.relay, "cannot reach a node, and talks to it through another one");
            self.set_relay(node, Some(path.relay));
            let relay = tokio::select! {
                () = self.until_direct(node) => None,
                relay = self.successor(path) => relay,
            };
            let Some(relay) = relay else { break };
            path.relay = relay;
        }
        tracing::info!(%node, "no longer talks to a node through another one");
        self.set_relay(node, None);
    }

    async fn until_direct(&self, node: NodeId) {
        while !self.answers_directly(node).await {
            sleep(ECHO_INTERVAL).await;
        }
    }

    /// Waits until a relay fails, and finds another one.
    async fn successor(&self, path: Path) -> Option<NodeId> {
        while self.answers_through(path, ECHO_TIMEOUT).await {
            sleep(ECHO_INTERVAL).await;
        }
        self.find_relay(path.to, ECHO_TIMEOUT).await
    }

    /// The candidate that brings the node's echo first.
    async fn find_relay(&self, to: NodeId, timeout: Duration) -> Option<NodeId> {
        let attempt =
            async |relay| self.answers_through(Path { relay, to }, timeout).await.then_some(relay);
        let mut attempts =
            FuturesUnordered::from_iter(self.candidates(to).into_iter().map(attempt));
        loop {
            if let Some(relay) = attempts.next().await? {
                return Some(relay);
            }
        }
    }

    /// Drawn at random, which spreads the load and lets the next search try others.
    fn candidates(&self, to: NodeId) -> Vec<NodeId> {
        let own = self.context.identity.get().node;
        let relayed = self.relays();
        let mut nodes = Vec::from_iter(self.addresses().into_keys());
        nodes.retain(|node| *node != to && Some(*node) != own && !relayed.contains_key(node));
        nodes.sort_by_cached_key(|_| random_id());
        let (mut near, mut far): (Vec<_>, Vec<_>) =
            nodes.into_iter().partition(|node| self.distance(*node).is_zero());
        far.truncate(FAR_CANDIDATES_MAX);
        near.truncate(NEAR_CANDIDATES_MAX + FAR_CANDIDATES_MAX - far.len());
        [near, far].concat()
    }

    async fn answers_directly(&self, node: NodeId) -> bool {
        let Some(link) = self.node_link(node, Class::Consensus) else { return false };
        let timeout = self.allowing_for_distance(ECHO_TIMEOUT, node, None);
        has_answered(echo().send(link, timeout).await.map(drop))
    }

    async fn answers_through(&self, path: Path, timeout: Duration) -> bool {
        let timeout = self.allowing_for_distance(timeout, path.to, Some(path.relay));
        self.call_through(path, Class::Consensus, echo(), timeout).await.is_ok()
    }

    /// Whether a node that seems silent answers a third one in time. If so, the search for a relay begins at once.
    pub async fn is_behind_broken_link(&self, node: NodeId, timeout: Duration) -> bool {
        let is_reached = self.find_relay(node, timeout).await.is_some();
        if is_reached && !self.is_relayed(node) {
            self.context.troubles.note(node, Trouble::Silent);
        }
        is_reached
    }

    /// Whether a node of any release answers in time, on the connection where nothing waits behind data.
    pub async fn answers(&self, node: NodeId, timeout: Duration) -> bool {
        let call = self.call::<Echo>(node, Class::Consensus, &(), Bytes::new(), timeout);
        has_answered(call.await.map(drop))
    }
}

fn echo() -> RawRequest {
    RawRequest::new::<Echo>(&(), Bytes::from_static(&PADDING))
}

/// A node up to 0.4.0 answers that it does not know the echo.
fn has_answered(outcome: Result<(), CallError>) -> bool {
    matches!(outcome, Ok(()) | Err(CallError::Remote(_)))
}
