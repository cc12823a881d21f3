//! Enters groups into the catalog that it has lost in a rollback or a revival.

use std::collections::BTreeMap;

use onefold_admin::NodeStatus;
use onefold_node_core::catalog::HeldGroups;
use onefold_node_core::placement::World;
use onefold_types::NodeId;

use super::keyspaces::CatalogError;
use crate::member::Membership;

/// Adopts the forgotten groups among those that the nodes have reported. It has to succeed before a number is given out.
pub(super) async fn adopt(
    member: &Membership,
    world: &World,
    statuses: &BTreeMap<NodeId, NodeStatus>,
) -> Result<(), CatalogError> {
    let mut members = world.registry.members().map(|record| record.id);
    let silent = members.find(|node| !statuses.contains_key(node));
    let mut held = HeldGroups { voters: BTreeMap::new(), silent };
    for (node, status) in statuses {
        for replica in &status.groups {
            let voters = held.voters.entry(replica.group).or_default();
            if replica.members.voters.contains(node) {
                voters.insert(*node);
            }
        }
    }
    // This node's copy may lag. The change is decided on the latest catalog.
    if !held.has_forgotten(&member.catalog.get()) {
        return Ok(());
    }
    member.catalog.change(|catalog| held.adopt(catalog)).await
}
