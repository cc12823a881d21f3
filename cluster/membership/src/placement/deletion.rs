//! Deleting a keyspace, and giving up a group of the namespace.
//!
//! Operators do both to get rid of a group that seems lost. So a group without a majority is deleted only if nothing
//! says that it can come back, or if the operator discards that too.

use std::sync::Arc;

use onefold_admin::{
    DeleteKeyspace, DiscardGroup, GiveUpNamespaceGroup, KeyspaceState, NodeStatus,
};
use onefold_node_core::catalog::{KeyspaceRecord, change};
use onefold_node_core::grants::is_reserved;
use onefold_transport::{RemoteCode, RemoteError, Router};
use onefold_types::{Feature, GroupId, LogIndex, NodeId};

use super::{Placement, counts, losses, maintenance, wall_time, zones};
use crate::level::unavailable;

/// What becomes of the replicas that are left of a group without a majority.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Survivors {
    Spare,
    Discard,
}

/// How much is left of a group.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Remains {
    Leader,
    /// A majority answers, and has not elected a leader.
    Majority,
    /// This node answers, and has the group's data.
    Survivor(NodeId),
    /// This node has a replica, and is expected back.
    UnderMaintenance(NodeId),
    Nothing,
}

pub(super) fn register(placement: &Arc<Placement>, router: &mut Router) {
    router.answer(DeleteKeyspace, placement, async |placement, name| {
        delete_keyspace(&placement, &name, Survivors::Spare).await
    });
    router.answer(GiveUpNamespaceGroup, placement, async |placement, group| {
        give_up(&placement, group, Survivors::Spare).await
    });
    router.answer(DiscardGroup, placement, async |placement, name| {
        let catalog = placement.member.catalog.read().await?;
        match catalog.all.get(&name) {
            Some(record) if record.group.is_namespace() => {
                give_up(&placement, record.group, Survivors::Discard).await
            }
            _ => delete_keyspace(&placement, &name, Survivors::Discard).await,
        }
    });
}

async fn delete_keyspace(
    placement: &Placement,
    name: &str,
    survivors: Survivors,
) -> Result<(), RemoteError> {
    placement.local.check_writable().await?;
    let catalog = placement.member.catalog.read().await?;
    if let Some(record) = catalog.all.get(name)
        && record.group.is_keyspace()
        && record.state == KeyspaceState::Active
    {
        let remains = remains_of(placement, record).await?;
        check_survivors(name, remains, survivors)?;
        if matches!(remains, Remains::Leader | Remains::Majority)
            && is_reserved(name)
            && let Some(service) = placement.local.service_with_log_in(name).await?
        {
            let reason = format!(
                "the durable service {service} has its log in the keyspace {name}; that goes with `onefold service \
                 remove {service}`"
            );
            return Err(RemoteError::new(RemoteCode::Conflict, reason));
        }
        if remains == Remains::Leader {
            placement.local.keep_etcd_users(record).await;
        } else {
            // A keyspace without a leader is deleted in order to be restored, so its copies have to stay.
            let loss = format!("the keyspace {name:?} was deleted while it had no leader");
            losses::note(&placement.member, loss).await?;
        }
    }
    placement.member.catalog.change(|catalog| change::delete(catalog, name)).await?;
    zones::forget(&placement.member, name).await?;
    counts::forget(&placement.member, name).await
}

async fn give_up(
    placement: &Placement,
    group: GroupId,
    survivors: Survivors,
) -> Result<(), RemoteError> {
    let catalog = placement.member.catalog.read().await?;
    let Some(record) = catalog.namespace_groups().find(|record| record.group == group) else {
        let reason =
            format!("{group} is not among the groups beside files; `onefold fs groups` shows them");
        return Err(RemoteError::new(RemoteCode::NotFound, reason));
    };
    let remains = remains_of(placement, record).await?;
    if matches!(remains, Remains::Leader | Remains::Majority) {
        let reason = format!(
            "a majority of the nodes of {group} answers, so it is not lost; its buckets stay"
        );
        return Err(RemoteError::new(RemoteCode::Conflict, reason));
    }
    check_survivors(&record.name, remains, survivors)?;
    losses::note(&placement.member, format!("the group {} was given up", record.name)).await?;
    Ok(placement.member.catalog.change(|catalog| change::give_up(catalog, group)).await?)
}

async fn remains_of(
    placement: &Placement,
    record: &KeyspaceRecord,
) -> Result<Remains, RemoteError> {
    let (world, statuses) = placement.observe().await;
    let answering = record.members.intersection(&world.up).count();
    if world.group(record.group).is_some() {
        return Ok(Remains::Leader);
    }
    if 2 * answering > record.members.len() {
        return Ok(Remains::Majority);
    }
    if let Some(survivor) = statuses.values().find(|status| has_data(status, record.group))
        && placement.member.level.confirm(Feature::Revival).await
    {
        return Ok(Remains::Survivor(survivor.node));
    }
    // The controller reports damaged records.
    let ends = maintenance::read(&placement.member, &mut Vec::new()).await.map_err(unavailable)?;
    let mut silent = record.members.difference(&world.up);
    let expected = silent.find(|node| ends.get(node).is_some_and(|end| *end > wall_time()));
    Ok(expected.map_or(Remains::Nothing, |node| Remains::UnderMaintenance(*node)))
}

fn has_data(status: &NodeStatus, group: GroupId) -> bool {
    let replica = status.groups.iter().find(|replica| replica.group == group);
    replica.is_some_and(|replica| {
        replica.members.contains(status.node)
            && !replica.is_state_lost
            && replica.applied > LogIndex::ZERO
    })
}

fn check_survivors(name: &str, remains: Remains, survivors: Survivors) -> Result<(), RemoteError> {
    let way_back = match remains {
        _ if survivors == Survivors::Discard => return Ok(()),
        Remains::Leader | Remains::Majority | Remains::Nothing => return Ok(()),
        Remains::Survivor(node) => format!(
            "node {node} has its data. Start its other nodes; if they are gone for good, run `onefold node revive`"
        ),
        Remains::UnderMaintenance(node) => {
            format!("node {node} is only under maintenance. Start that node")
        }
    };
    let reason = format!(
        "{name} has no majority, but {way_back}. To delete that data too, give --discard-survivors"
    );
    Err(RemoteError::new(RemoteCode::Conflict, reason))
}
