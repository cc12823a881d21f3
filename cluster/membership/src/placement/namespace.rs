//! The controller adds groups to the namespace as the cluster grows.

use onefold_admin::NodeState;
use onefold_node_core::catalog::{Catalog, REPLICAS, change, namespace_groups};
use onefold_node_core::placement::{ChosenReplicas, World, namespace_founders};

use super::steps::Outcome;
use crate::member::Membership;

/// Adds groups until there are so many, or else as many as the nodes that answer call for.
pub(super) async fn grow(
    member: &Membership,
    world: &World,
    fixed: Option<u8>,
    chosen: Option<&ChosenReplicas>,
) -> Outcome {
    let active = || world.registry.having(|state| state == NodeState::Active);
    let answering = active().filter(|it| world.up.contains(&it.id)).count();
    let wanted = fixed.map_or(namespace_groups(answering), usize::from);
    let replicas = chosen.map_or(REPLICAS, |chosen| chosen.of_namespace(&world.registry));
    // Buckets move to a new group at once, and must not survive less there.
    let living = active().filter(|record| !world.dead.contains(&record.id)).count();
    if !world.may_move || answering < replicas.min(living) {
        return Ok(());
    }
    for _ in member.catalog.get().namespace_groups().count()..wanted {
        let add = |catalog: &Catalog| {
            change::add_namespace_group(
                catalog,
                wanted,
                &namespace_founders(catalog, world, replicas),
            )
        };
        let Some(group) = member.catalog.change(add).await? else { break };
        tracing::info!("the namespace gets the group {group}");
    }
    Ok(())
}
