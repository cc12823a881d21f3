//! How members find each other again that are at other addresses than the registry says.
//!
//! A node that has moved has that noted in the registry, which takes a majority. When so many have
//! moved at once that none is left, each of them tells the others itself where it is.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use onefold_node_core::registry::Member;
use onefold_transport::{Class, Router, methods};
use onefold_types::NodeId;

use crate::joining::formation::probe;
use crate::node::Node;

/// Pause between two rounds.
const INTERVAL: Duration = Duration::from_secs(2);

/// How long one node may take to answer.
const PATIENCE: Duration = Duration::from_secs(2);

methods! {
    /// Tells a member where the node that calls is reached now.
    341 pub(crate) Greet "node.greet" String => (), Peer on Cluster;
}

/// Hears others on a server.
pub(crate) fn register(node: &Arc<Node>, router: &mut Router) {
    router.answer_node(Greet, node, async |node, from, address| {
        hear(&node, from, address).await;
        Ok(())
    });
}

/// Notes where a member is, once it is found there and not at its former address.
async fn hear(node: &Node, from: NodeId, address: String) {
    let known = node.peers.address(from);
    if known.as_ref() == Some(&address) {
        return;
    }
    let members = node.introduction.get().formed.map(|formed| formed.members);
    let member = members.into_iter().flatten().find(|member| member.id == from);
    let Some(Member { incarnation, .. }) = member else { return };
    let is_at = async |address: &str| {
        let found = probe(&node.peers, address, PATIENCE).await;
        found.is_ok_and(|found| found.incarnation == incarnation && found.address == address)
    };
    let is_copy = match &known {
        Some(former) => is_at(former).await,
        None => false,
    };
    if !is_copy && is_at(&address).await {
        tracing::info!("node {from} is found at {address} now");
        node.peers.set_address(from, address);
    }
}

/// Greets the others for as long as the cluster has this node at another address, and once in any
/// case: they may have found it elsewhere before it came back to the recorded one. Never ends.
pub(crate) async fn greet(node: &Node) {
    let mut has_greeted = false;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let own = node.introduction.get();
        let members = own.formed.map(|formed| formed.members).unwrap_or_default();
        let is_noted = |member: &Member| {
            member.incarnation == own.incarnation && member.address == own.address
        };
        if std::mem::replace(&mut has_greeted, true) && members.iter().any(is_noted) {
            continue;
        }
        let address = &own.address;
        let mut others = own.founders;
        others.extend(node.peers.addresses().into_values());
        others.remove(address);
        join_all(others.into_iter().map(|other| tell(node, other, address))).await;
    }
}

async fn tell(node: &Node, other: String, address: &String) {
    let (class, body) = (Class::Call, Bytes::new());
    let call = node.peers.call_address::<Greet>(&other, class, address, body, 3 * PATIENCE);
    if let Err(error) = call.await {
        tracing::debug!("telling {other} where this node is: {error}");
    }
}
