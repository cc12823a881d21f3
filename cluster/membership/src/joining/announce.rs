//! How members find each other again that are at other addresses than the registry says.
//!
//! A node that has moved has that noted in the registry, which takes a majority. When so many have
//! moved at once that none is left, each of them announces its address to the others.

use std::convert::Infallible;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use onefold_node_core::registry::Member;
use onefold_transport::{Class, Peers, Router, methods};
use onefold_types::NodeId;
use onefold_worker::{Routine, Worker};

use super::probe::{ProbeResponder, probe};

/// Pause between two rounds.
const INTERVAL: Duration = Duration::from_secs(2);

/// How long one node may take to answer.
const PROBE_TIMEOUT: Duration = Duration::from_secs(2);

methods! {
    /// Tells a member where the node that calls is reached now.
    341 pub(crate) AnnounceAddress "node.greet" String => (), Peer on Cluster;
}

/// Accepts the announcements of other members.
pub fn register(peers: &Peers, responder: &ProbeResponder, router: &mut Router) {
    let state = (peers.clone(), responder.clone());
    router.answer_node(AnnounceAddress, &state, async |(peers, responder), from, address| {
        accept(&peers, &responder, from, address).await;
        Ok(())
    });
}

/// Notes where a member is, once it is found there and not at its former address.
async fn accept(peers: &Peers, responder: &ProbeResponder, from: NodeId, address: String) {
    let known = peers.address(from);
    if known.as_ref() == Some(&address) {
        return;
    }
    let members = responder.get().formed.map(|formed| formed.members);
    let member = members.into_iter().flatten().find(|member| member.id == from);
    let Some(Member { incarnation, .. }) = member else { return };
    let is_at = async |address: &str| {
        let found = probe(peers, address, PROBE_TIMEOUT).await;
        found.is_ok_and(|found| found.incarnation == incarnation && found.address == address)
    };
    let is_copy = match &known {
        Some(former) => is_at(former).await,
        None => false,
    };
    if is_copy || !is_at(&address).await {
        return;
    }
    // Another announcement may have been accepted during the probes.
    if peers.replace_address(from, known.as_deref(), address.clone()) {
        tracing::info!("node {from} is found at {address} now");
    }
}

/// Announces this node's address for as long as the registry has another one, and once in any
/// case: the others may have found it elsewhere before it came back to the recorded one. Never ends.
pub async fn announce(peers: &Peers, responder: &ProbeResponder, worker: &Worker) {
    worker.run(Announcer { peers, responder, has_announced: false }).await;
}

struct Announcer<'a> {
    peers: &'a Peers,
    responder: &'a ProbeResponder,
    has_announced: bool,
}

impl Announcer<'_> {
    fn is_noted(&self) -> bool {
        let own = self.responder.get();
        let member = own.formed.as_ref().and_then(|formed| formed.member(own.incarnation));
        member.is_some_and(|member| member.address == own.address)
    }
}

impl Routine for Announcer<'_> {
    /// A member that does not answer is told in the next round.
    type Error = Infallible;

    async fn wait_for_work(&mut self) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            if !self.has_announced || !self.is_noted() {
                return;
            }
        }
    }

    async fn work(&mut self) -> Result<(), Infallible> {
        let Self { peers, responder, .. } = *self;
        let own = responder.get();
        let address = &own.address;
        let named = own.founders.iter().filter(|named| *named != address);
        join_all(named.map(|named| discover(peers, responder, named))).await;

        let mut others = own.founders;
        others.extend(peers.addresses().into_values());
        // Another member may have taken this node's former address.
        let members = own.formed.map(|formed| formed.members).unwrap_or_default();
        others.extend(members.into_iter().map(|member| member.address));
        others.remove(address);
        join_all(others.into_iter().map(|other| send(peers, other, address))).await;
        self.has_announced = true;
        Ok(())
    }
}

/// Notes which member is at an address of `--join`, which may be newer than all that the data directory knows.
async fn discover(peers: &Peers, responder: &ProbeResponder, address: &str) {
    let Ok(found) = probe(peers, address, PROBE_TIMEOUT).await else { return };
    let formed = responder.get().formed;
    if let Some(member) = formed.as_ref().and_then(|formed| formed.member(found.incarnation)) {
        accept(peers, responder, member.id, found.address).await;
    }
}

async fn send(peers: &Peers, other: String, address: &String) {
    let (class, body) = (Class::Call, Bytes::new());
    let call =
        peers.call_address::<AnnounceAddress>(&other, class, address, body, 3 * PROBE_TIMEOUT);
    if let Err(error) = call.await {
        tracing::debug!("telling {other} where this node is: {error}");
    }
}
