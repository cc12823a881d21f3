//! What a node does about the registry: it knows the members, refuses the removed, keeps its data
//! folder up to date, and stops when it was removed itself.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use onefold_admin::NodeState;
use onefold_node_core::registry::{Formed, Registry, change};
use onefold_services::Topology;
use onefold_transport::{CallError, Refusal, Router, methods};
use onefold_types::{NodeId, Revision};

use crate::folder::{Folder, FolderError};
use crate::joining::formation::{Join, JoinRequest};
use crate::node::Node;

/// Pause between two questions to other nodes about the registry.
const EXCHANGE_INTERVAL: Duration = Duration::from_secs(2);

/// The same on a node that is being removed: the sooner it stops, the sooner its clients turn to
/// others.
const LEAVING_INTERVAL: Duration = Duration::from_millis(200);

/// How long the cluster may take to note that this node has moved.
const MOVE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long an answer may take.
const EXCHANGE_TIMEOUT: Duration = Duration::from_secs(2);

methods! {
    /// Asks another node for its registry, if it is later than this revision.
    ///
    /// A node that was away, or does not belong to the system group yet or any more, learns in this way
    /// what it cannot follow by itself: where the others are now, or that it was removed.
    326 pub(crate) Exchange "node.exchange" Revision => Option<Registry>, Peer on Cluster;
}

/// Tells other nodes what this one knows.
pub(crate) fn register(node: &Arc<Node>, router: &mut Router) {
    router.answer(Exchange, node, async |node, revision| {
        let registry = node.registry.get();
        let is_later = registry.next > 0 && registry.revision > revision;
        Ok(is_later.then(|| (*registry).clone()))
    });
}

/// Follows the registry in the system keyspace, where a founder writes the first records. Never ends.
pub(crate) async fn follow(node: &Node) {
    let is_founder = node.formed.founders().contains(&node.id);
    node.registry.follow(is_founder.then(|| change::bootstrap(&node.formed))).await;
}

/// Keeps the node in line with the registry until it was removed, or its folder cannot be written.
pub(crate) async fn obey(node: &Node) -> Result<(), FolderError> {
    tokio::select! {
        kept = keep(node) => kept,
        () = exchange(node) => Ok(()),
        () = crate::recovery::fence::until_refused_at_start(node) => Ok(()),
    }
}

/// The node was removed: no process shall start on its folder again.
pub(crate) async fn close_folder(node: &Node) -> FolderError {
    let path = node.config.data_dir.clone();
    onefold_security::delete_credentials(&path);
    let removed = FolderError::Removed { path, node: node.id, cluster: node.cluster };
    node.write_folder(Folder::mark_removed).await.err().unwrap_or(removed)
}

/// Acts on every change of the registry until it says that this node was removed.
async fn keep(node: &Node) -> Result<(), FolderError> {
    let mut changes = node.registry.subscribe();
    let mut recorded = node.formed.members.iter().map(|it| (it.id, it.address.clone())).collect();
    loop {
        let registry = changes.borrow_and_update().clone();
        if registry.state(node.id) == Some(NodeState::Removed) {
            return Ok(());
        }
        adopt(node, &registry, &mut recorded);
        tell_systems(node, &registry);
        write_down(node, &registry).await?;
        changes.changed().await.expect("the node has the sender");
    }
}

/// Files and services place their own data, among the nodes that stay.
fn tell_systems(node: &Node, registry: &Registry) {
    let (leaving, locations) = (registry.leaving(), registry.locations());
    node.files.set_leaving(leaving.clone());
    node.files.set_locations(locations.clone());
    if let Some(services) = &node.services {
        let nodes = registry.members().map(|member| member.id).collect();
        services.set_topology(Topology { nodes, leaving, locations });
    }
}

/// Knows the members, and refuses those that were removed. `recorded` has the addresses of the last
/// registry: one that is unchanged is no news, and does not replace where a member was found since.
fn adopt(node: &Node, registry: &Registry, recorded: &mut BTreeMap<NodeId, String>) {
    note_removed(node, registry);
    // A node that lost its folder is found nowhere: its address is another node's.
    let has_address = |id: NodeId, address: &str| {
        let replacement = registry.replacement(id);
        replacement.is_none_or(|record| record.address != address)
    };
    let mut gone = node.peers.addresses();
    for record in registry.members().filter(|r| has_address(r.id, &r.address)) {
        let is_known = gone.remove(&record.id).is_some();
        let before = recorded.insert(record.id, record.address.clone());
        if !is_known || before.as_ref() != Some(&record.address) {
            node.peers.set_address(record.id, record.address.clone());
        }
    }
    for id in gone.into_keys().filter(|id| *id != node.id) {
        node.peers.remove_address(id);
    }
}

/// Closes the connections of clients to the peer port, and takes no new ones.
pub(crate) fn refuse_clients(node: &Node) {
    node.refuses_clients.store(true, Ordering::Release);
    note_removed(node, &node.registry.get());
}

/// Says who does not belong to the cluster any more. A node that is among them itself talks to
/// nodes only.
fn note_removed(node: &Node, registry: &Registry) {
    let own = node.refuses_clients.load(Ordering::Acquire).then_some(node.id);
    node.identity.set_removed(registry.removed().into_iter().chain(own).collect());
}

/// Writes the members into the data folder, so that the node finds them when it starts again.
async fn write_down(node: &Node, registry: &Registry) -> Result<(), FolderError> {
    let members = registry.as_members();
    let introduction = node.introduction.clone();
    let write = move |folder: &mut Folder| {
        let Some(formed) = folder.formed() else { return Ok(()) };
        let is_listed = members.iter().any(|m| m.incarnation == folder.incarnation());
        if formed.members == members || !is_listed {
            return Ok(());
        }
        let formed = Formed::joined(formed.cluster, members, formed.founders());
        folder.adopt(formed.clone())?;
        introduction.set_formed(formed);
        Ok(())
    };
    node.write_folder(write).await
}

/// Asks the others in turn what they know, until one says that this node was removed.
async fn exchange(node: &Node) {
    let mut last = node.id;
    let mut told = String::new();
    loop {
        let leaves = node.registry.get().state(node.id) == Some(NodeState::Removing);
        let pause = if leaves { LEAVING_INTERVAL } else { EXCHANGE_INTERVAL };
        tokio::time::sleep(pause).await;
        let registry = node.registry.get();
        let others = registry.members().map(|record| record.id);
        let others: Vec<NodeId> = others.filter(|id| *id != node.id).collect();
        let next = others.iter().find(|id| **id > last).or(others.first());
        let Some(&other) = next else { continue };
        last = other;
        let call = node.peers.ask::<Exchange>(other, &registry.revision, EXCHANGE_TIMEOUT);
        match call.await {
            Ok(later) => {
                later.into_iter().for_each(|later| node.registry.offer(&later));
                let problem = say_where(node, other).await.err().unwrap_or_default();
                if !problem.is_empty() && problem != told {
                    tracing::warn!("the cluster does not note this node's address: {problem}");
                }
                told = problem;
            }
            Err(CallError::Refused { reason: Refusal::Removed { node: id }, .. })
                if id == node.id =>
            {
                return;
            }
            Err(error) => tracing::debug!("asking node {other} for the members: {error}"),
        }
    }
}

/// Tells the cluster where this node is, if it has moved; why that is not noted.
async fn say_where(node: &Node, other: NodeId) -> Result<(), String> {
    let registry = node.registry.get();
    let own = registry.all.get(&node.id).filter(|_| registry.next > 0);
    let moved = own.filter(|own| own.address != node.config.advertise);
    let Some(incarnation) = moved.and_then(|own| own.incarnation) else { return Ok(()) };
    let request = JoinRequest { incarnation, address: node.config.advertise.clone() };
    let call = node.peers.ask::<Join>(other, &request, MOVE_TIMEOUT);
    call.await.map(drop).map_err(|error| error.to_string())
}

/// Notes in the registry where this node stands, whenever that says otherwise.
pub(crate) async fn note_location(node: &Node) {
    let mut changes = node.registry.subscribe();
    loop {
        let registry = changes.borrow_and_update().clone();
        let own = registry.all.get(&node.id).filter(|_| registry.next > 0);
        if own.is_some_and(|own| own.location != node.config.location) {
            let decide = |registry: &_| change::place(registry, node.id, &node.config.location);
            if let Err(error) = node.registry.change(decide).await {
                tracing::debug!("the cluster does not note where this node stands: {error}");
                tokio::time::sleep(EXCHANGE_INTERVAL).await;
                continue;
            }
        }
        changes.changed().await.expect("the node has the sender");
    }
}
