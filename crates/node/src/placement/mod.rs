//! Who is where: which nodes hold each group, and who leads it.
//!
//! Operators enter keyspaces into the [`catalog`]. The [`controller`] takes a [`look`] at the cluster,
//! has the core plan steps, and takes them; it leaves alone what a person has moved ([`moves`]).

pub(crate) mod catalog;
pub(crate) mod controller;
pub(crate) mod moves;

use std::collections::{BTreeMap, BTreeSet};

use onefold_admin::{NodeState, NodeStatus};
use onefold_node_core::placement::World;
use onefold_node_core::registry::Registry;
use onefold_types::NodeId;

use crate::admin::{self, STATUS_TIMEOUT};
use crate::node::Node;

/// The cluster as its nodes tell it now, and all that each of them says.
pub(crate) async fn look(node: &Node) -> (World, BTreeMap<NodeId, NodeStatus>) {
    let registry = (*node.registry.get()).clone();
    let members = registry.members().map(|record| record.id).collect();
    let statuses = admin::statuses(node, members, STATUS_TIMEOUT).await;
    let chunks_left = chunks_left(node, &registry).await;
    (World::new(registry, &node.catalog.get(), &statuses, chunks_left), statuses)
}

/// How many chunks still need each of the nodes that go.
async fn chunks_left(node: &Node, registry: &Registry) -> BTreeMap<NodeId, u64> {
    let goes = |state| matches!(state, NodeState::Draining | NodeState::Removing);
    let going: BTreeSet<NodeId> = registry.having(goes).map(|record| record.id).collect();
    if going.is_empty() {
        return BTreeMap::new();
    }
    let Some(usage) = admin::files_usage(node).await else { return BTreeMap::new() };
    // Who is not listed was not told to the file system yet, or has a service to hand over first.
    let is_needed = |id| {
        registry.state(id) == Some(NodeState::Removing)
            && node.services.as_ref().is_some_and(|services| services.needs(id))
    };
    usage.leaving.into_iter().filter(|(id, _)| going.contains(id) && !is_needed(*id)).collect()
}
