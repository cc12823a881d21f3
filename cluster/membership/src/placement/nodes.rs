//! Operators invite, drain, move, remove and list nodes.
//!
//! Each change only says in the registry what shall be; the [controller](super::controller) makes it so.

use std::sync::Arc;

use onefold_admin::{
    AddNode, DrainNode, GroupSeat, Invitation, ListNodes, NewNode, NodeDrain, NodeInfo,
    NodeRemoval, NodeState, RemoveNode, Seat,
};
use onefold_node_core::placement::{GroupView, World, may_remove};
use onefold_node_core::registry::{NodeRecord, Registry, change};
use onefold_transport::Router;
use onefold_types::NodeId;

use super::Placement;
use crate::error::MembershipError;
use crate::joining::admission::check_address;

/// Enters the methods into the node's router.
pub(super) fn register(placement: &Arc<Placement>, router: &mut Router) {
    router.answer(AddNode, placement, async |placement, new| {
        Ok(invite(&placement, new, false).await?)
    });
    router.answer(RemoveNode, placement, async |placement, removal| {
        Ok(remove(&placement, removal).await?)
    });
    router
        .answer(DrainNode, placement, async |placement, order| Ok(drain(&placement, order).await?));
    router.answer(ListNodes, placement, async |placement, ()| Ok(list(&placement).await?));
}

/// Invites a node that gets a vote by itself, or stays a learner until it is promoted.
pub async fn invite(
    placement: &Placement,
    new: NewNode,
    is_learner: bool,
) -> Result<Invitation, MembershipError> {
    let id = placement
        .member
        .registry
        .change(|registry| change::invite(registry, &new.address, new.replaces, is_learner))
        .await?;
    let registry = placement.member.registry.read().await?;
    let join = registry.members().filter(|record| record.state != NodeState::Removing);
    let join = join.map(|record| record.address.clone()).filter(|a| *a != new.address);
    Ok(Invitation { cluster: placement.member.cluster, node: id, join: join.collect() })
}

/// Begins to remove a node, unless a group would lose its majority.
pub async fn remove(placement: &Placement, removal: NodeRemoval) -> Result<(), MembershipError> {
    let NodeRemoval { node: id, force } = removal;
    let world = world(placement).await?;
    // What the registry refuses has the clearer reason.
    change::retire(&world.registry, id, force)?;
    may_remove(&world, &placement.member.catalog.get(), id)?;
    let rules = placement.member.zone_rules.get().rules.clone();
    let retire = |registry: &Registry| {
        if !force {
            change::check_beside_tie_breaker(registry, &rules, id, NodeState::Removing)?;
        }
        change::retire(registry, id, force)
    };
    Ok(placement.member.registry.change(retire).await?)
}

/// Notes another address of a node, once it is certain that it is reached there. One that has not
/// come yet is expected there.
pub async fn relocate(
    placement: &Placement,
    id: NodeId,
    address: &str,
) -> Result<(), MembershipError> {
    let registry = placement.member.registry.read().await?;
    change::relocate(&registry, id, address)?;
    let record = registry.all.get(&id).filter(|record| record.address != address);
    if let Some(incarnation) = record.and_then(|record| record.incarnation) {
        check_address(&placement.member, incarnation, address).await?;
    }
    Ok(placement.member.registry.change(|registry| change::relocate(registry, id, address)).await?)
}

async fn drain(placement: &Placement, drain: NodeDrain) -> Result<(), MembershipError> {
    let NodeDrain { node: id, undo } = drain;
    let rules = placement.member.zone_rules.get().rules.clone();
    let drain = |registry: &Registry| {
        if !undo {
            change::check_beside_tie_breaker(registry, &rules, id, NodeState::Draining)?;
        }
        change::drain(registry, id, undo)
    };
    Ok(placement.member.registry.change(drain).await?)
}

/// The cluster as its nodes report it now, with the latest registry.
pub async fn world(placement: &Placement) -> Result<World, MembershipError> {
    placement.member.registry.read().await?;
    Ok(placement.observe().await.0)
}

async fn list(placement: &Placement) -> Result<Vec<NodeInfo>, MembershipError> {
    let world = match world(placement).await {
        Ok(world) => world,
        // Without a majority, what this node knows is better than nothing.
        Err(_) => placement.observe().await.0,
    };
    Ok(infos(&world))
}

/// The nodes as `onefold node list` shows them.
pub fn infos(world: &World) -> Vec<NodeInfo> {
    world.registry.all.values().map(|record| info(world, record)).collect()
}

fn info(world: &World, record: &NodeRecord) -> NodeInfo {
    let NodeRecord { id, ref address, state, replaces, ref location, .. } = *record;
    let seat = |view: &GroupView| {
        let members = &view.members;
        let seat = if members.voters.contains(&id) || members.outgoing.contains(&id) {
            Seat::Voter
        } else if members.joining.contains(&id) {
            Seat::Joining
        } else if members.learners.contains(&id) {
            Seat::Learner
        } else {
            return None;
        };
        let (group, leads) = (view.group, view.leader == id);
        Some(GroupSeat { group, seat, leads, lag: view.lag.get(&id).copied() })
    };
    NodeInfo {
        node: id,
        address: address.clone(),
        state,
        replaces,
        location: location.clone(),
        up: world.up.contains(&id),
        groups: world.groups.iter().filter_map(seat).collect(),
        chunks_left: world.chunks_left.get(&id).copied(),
    }
}
