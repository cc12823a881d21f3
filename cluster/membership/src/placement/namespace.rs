//! The controller adds groups to the namespace as the cluster grows; an operator gives up one that is lost.

use std::sync::Arc;

use onefold_admin::{GiveUpNamespaceGroup, NodeState};
use onefold_node_core::catalog::{Catalog, REPLICAS, change, namespace_groups};
use onefold_node_core::placement::{ChosenReplicas, World, namespace_founders};
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::GroupId;

use super::Placement;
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

pub(super) fn register(placement: &Arc<Placement>, router: &mut Router) {
    router.answer(GiveUpNamespaceGroup, placement, async |placement, group| {
        give_up(&placement, group).await
    });
}

async fn give_up(placement: &Placement, group: GroupId) -> Result<(), RemoteError> {
    let catalog = placement.member.catalog.read().await?;
    let Some(record) = catalog.namespace_groups().find(|record| record.group == group) else {
        let reason =
            format!("{group} is not among the groups beside files; `onefold fs groups` shows them");
        return Err(RemoteError::new(RemoteCode::NotFound, reason));
    };
    let (world, _) = placement.observe().await;
    if world.group(group).is_some()
        || 2 * record.members.intersection(&world.up).count() > record.members.len()
    {
        let reason = format!(
            "a majority of the nodes of {group} answers, so it is not lost; its buckets stay"
        );
        return Err(RemoteError::new(RemoteCode::Conflict, reason));
    }
    super::losses::note(&placement.member, format!("the group {} was given up", record.name))
        .await?;
    Ok(placement.member.catalog.change(|catalog| change::give_up(catalog, group)).await?)
}
