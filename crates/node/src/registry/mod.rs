//! Who is in the cluster: operators invite, drain, move, remove and list nodes.
//!
//! Each change only says in the registry what shall be; [`crate::placement`] makes it so.

mod denial;

use std::sync::Arc;

use onefold_admin::{
    AddNode, DrainNode, GroupSeat, Invitation, ListNodes, NewNode, NodeDrain, NodeInfo,
    NodeRemoval, NodeState, RemoveNode, Seat,
};
use onefold_node_core::placement::{self, GroupView, World};
use onefold_node_core::registry::{NodeRecord, change};
use onefold_transport::Router;
use onefold_types::NodeId;

use crate::joining::admission::check_address;
use crate::node::Node;
use crate::placement::look;

pub(crate) use denial::Denial;

/// Enters the methods into the node's router.
pub(crate) fn register(node: &Arc<Node>, router: &mut Router) {
    router.answer(AddNode, node, async |node, new| Ok(invite(&node, new, false).await?));
    router.answer(RemoveNode, node, async |node, removal| Ok(remove(&node, removal).await?));
    router.answer(DrainNode, node, async |node, order| Ok(drain(&node, order).await?));
    router.answer(ListNodes, node, async |node, ()| Ok(list(&node).await?));
}

/// Invites a node that gets a vote by itself, or stays a learner until it is promoted.
pub(crate) async fn invite(
    node: &Node,
    new: NewNode,
    is_learner: bool,
) -> Result<Invitation, Denial> {
    let id = node
        .registry
        .change(|registry| change::invite(registry, &new.address, new.replaces, is_learner))
        .await?;
    let registry = node.registry.read().await?;
    let join = registry.members().filter(|record| record.state != NodeState::Removing);
    let join = join.map(|record| record.address.clone()).filter(|a| *a != new.address);
    Ok(Invitation { cluster: node.cluster, node: id, join: join.collect() })
}

pub(crate) async fn remove(node: &Node, removal: NodeRemoval) -> Result<(), Denial> {
    let NodeRemoval { node: id, force } = removal;
    let world = world(node).await?;
    // What the registry refuses has the clearer reason.
    change::retire(&world.registry, id, force)?;
    placement::may_remove(&world, id)?;
    Ok(node.registry.change(|registry| change::retire(registry, id, force)).await?)
}

/// Notes another address of a node, once it is certain that it is reached there. One that has not
/// come yet is expected there.
pub(crate) async fn relocate(node: &Node, id: NodeId, address: &str) -> Result<(), Denial> {
    let registry = node.registry.read().await?;
    change::relocate(&registry, id, address)?;
    let record = registry.all.get(&id).filter(|record| record.address != address);
    if let Some(incarnation) = record.and_then(|record| record.incarnation) {
        check_address(node, incarnation, address).await?;
    }
    Ok(node.registry.change(|registry| change::relocate(registry, id, address)).await?)
}

async fn drain(node: &Node, drain: NodeDrain) -> Result<(), Denial> {
    let NodeDrain { node: id, undo } = drain;
    Ok(node.registry.change(|registry| change::drain(registry, id, undo)).await?)
}

/// What the nodes tell now, with the latest registry.
pub(crate) async fn world(node: &Node) -> Result<World, Denial> {
    node.registry.read().await?;
    Ok(look(node).await.0)
}

async fn list(node: &Node) -> Result<Vec<NodeInfo>, Denial> {
    let world = match world(node).await {
        Ok(world) => world,
        // Without a majority, what this node knows is better than nothing.
        Err(_) => look(node).await.0,
    };
    Ok(infos(&world))
}

pub(crate) fn infos(world: &World) -> Vec<NodeInfo> {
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
