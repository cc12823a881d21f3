//! The controller: on the leader of the system group, it leads every group's members and leaders to
//! what the registry asks for, one small step at a time.
//!
//! It runs on every node and acts only on the one that leads the system group. Two that act at once,
//! around a change of leadership, do no harm: each step is checked again by the group's leader or by
//! the registry's transaction.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use onefold_admin::group_name;
use onefold_node_core::placement::{KeyspacePlanner, KeyspaceStep, Planner, Step, World};
use onefold_node_core::{catalog, registry};
use onefold_replica::{Group, MembershipChange, TransferError};
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use onefold_types::{GroupId, NodeId};

use crate::admin::STATUS_TIMEOUT;
use crate::node::Node;
use crate::placement::look;
use crate::process::tasks::TakeLeave;

/// Pause between two rounds.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// How long one change of a group's members may take before it is looked at again.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a node that leaves may take to answer what its clients have asked.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a leader may take to hand over.
pub(crate) const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

methods! {
    /// Tells a leader to have a group led by another node.
    332 pub(crate) HandOver "node.hand_over" (GroupId, NodeId) => (), Peer on Cluster;
    /// Tells a group's leader to change the group's members.
    337 pub(crate) ChangeMembers "node.change_members" (GroupId, MembershipChange) => (), Peer on Cluster;
}

/// Whether a step was taken.
type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

/// Works for as long as the future is polled.
pub(crate) async fn run(node: &Node) {
    let system = node.group(GroupId::SYSTEM);
    let mut planner = Planner::default();
    let mut keyspaces = KeyspacePlanner::default();
    let mut rounds = tokio::time::interval(ROUND_INTERVAL);
    rounds.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        rounds.tick().await;
        if !system.is_leader() || node.registry.get().next == 0 {
            planner = Planner::default();
            keyspaces = KeyspacePlanner::default();
            continue;
        }
        let (world, _) = look(node).await;
        let steps = planner.plan(&world);
        let taken = join_all(steps.into_iter().map(|step| take(node, step, &world))).await;
        taken.into_iter().for_each(note);
        for step in keyspaces.plan(&node.catalog.get(), &world) {
            note(take_with_keyspace(node, step).await);
        }
    }
}

fn note(outcome: Outcome) {
    if let Err(reason) = outcome {
        tracing::info!("not done yet, and tried again: {reason}");
    }
}

async fn take(node: &Node, step: Step, world: &World) -> Outcome {
    match step {
        Step::Change(group, change) => {
            tracing::info!("changing the members of {}: {}", group_name(group), told(&change));
            order_change(node, group, change, world).await?;
        }
        Step::Transfer { group, from, to } => {
            tracing::info!("{} shall be led by node {to}, not {from}", group_name(group));
            order_hand_over(node, group, from, to).await?;
        }
        Step::Settle(id) => {
            tracing::info!("node {id} has joined");
            node.registry.change(|it| registry::change::settle(it, id)).await?;
        }
        Step::Bury(id) => {
            tracing::info!("node {id} has left");
            node.registry.change(|it| registry::change::finish_removal(it, id)).await?;
        }
    }
    Ok(())
}

async fn take_with_keyspace(node: &Node, step: KeyspaceStep) -> Outcome {
    match step {
        KeyspaceStep::Activate(name, group) => {
            tracing::info!("the keyspace {name} serves");
            node.catalog.change(|it| catalog::change::activate(it, &name, group)).await?;
        }
        KeyspaceStep::RollBack(name, group) => {
            tracing::warn!("the keyspace {name} could not be formed, and is given up");
            node.catalog.change(|it| catalog::change::roll_back(it, &name, group)).await?;
        }
        KeyspaceStep::Forget(name, group) => {
            tracing::info!("the keyspace {name} is gone");
            node.catalog.change(|it| catalog::change::forget(it, &name, group)).await?;
        }
        KeyspaceStep::Place(name, group, members) => {
            tracing::info!("the keyspace {name} shall be on the nodes {members:?}");
            node.catalog.change(|it| catalog::change::place(it, &name, group, &members)).await?;
        }
    }
    Ok(())
}

async fn order_change(
    node: &Node,
    group: GroupId,
    change: MembershipChange,
    world: &World,
) -> Outcome {
    let Some(view) = world.group(group) else { return Ok(()) };
    join_all(change.remove.intersection(&world.up).map(|id| have_clients_leave(node, *id))).await;
    // Only the leader is sure to know it: this node's replica may be one that waits to be let in.
    if view.leader == node.id {
        return Ok(change_members(node, group, change).await?);
    }
    let timeout = CHANGE_TIMEOUT + STATUS_TIMEOUT;
    Ok(node.peers.ask::<ChangeMembers>(view.leader, &(group, change), timeout).await?)
}

/// Has a node that leaves a group turn its clients away first. One that does not, or of an older
/// version, leaves all the same.
async fn have_clients_leave(node: &Node, id: NodeId) {
    if let Err(error) = node.peers.ask::<TakeLeave>(id, &(), LEAVE_TIMEOUT).await {
        tracing::info!("node {id} may cut its clients off as it leaves: {error}");
    }
}

async fn order_hand_over(node: &Node, group: GroupId, from: NodeId, to: NodeId) -> Outcome {
    if from == node.id {
        return Ok(hand_over(node, group, to).await?);
    }
    Ok(node.peers.ask::<HandOver>(from, &(group, to), TRANSFER_TIMEOUT + STATUS_TIMEOUT).await?)
}

/// Carries out the orders of a controller on another node.
pub(crate) fn register(node: &Arc<Node>, router: &mut Router) {
    router.answer_node(ChangeMembers, node, async |node, _, (group, change)| {
        change_members(&node, group, change).await
    });
    router.answer_node(HandOver, node, async |node, _, (group, to)| {
        hand_over(&node, group, to).await
    });
}

async fn change_members(
    node: &Node,
    group: GroupId,
    change: MembershipChange,
) -> Result<(), RemoteError> {
    let changed = hosted(node, group)?.change_membership(change, CHANGE_TIMEOUT).await;
    changed.map_err(|error| RemoteError::new(RemoteCode::Conflict, error.to_string()))
}

async fn hand_over(node: &Node, group: GroupId, to: NodeId) -> Result<(), RemoteError> {
    let outcome = hosted(node, group)?.transfer_leadership(to, TRANSFER_TIMEOUT).await;
    outcome.map_err(|error| {
        let code = match error {
            TransferError::NotLeader { .. } => RemoteCode::NotLeader,
            TransferError::Refused { .. } => RemoteCode::Conflict,
            _ => RemoteCode::Unavailable,
        };
        RemoteError::new(code, error.to_string())
    })
}

fn hosted(node: &Node, group: GroupId) -> Result<Group, RemoteError> {
    let unknown = || RemoteError::new(RemoteCode::NotFound, "this node lacks that group");
    node.host.group(group).ok_or_else(unknown)
}

/// A change in words.
fn told(change: &MembershipChange) -> String {
    let parts = [("join", &change.join), ("learn", &change.learn), ("leave", &change.remove)];
    let part = |(what, nodes): (&str, &BTreeSet<NodeId>)| {
        let nodes: Vec<_> = nodes.iter().map(ToString::to_string).collect();
        format!("{} {what}", nodes.join(", "))
    };
    let parts = parts.into_iter().filter(|(_, nodes)| !nodes.is_empty()).map(part);
    parts.collect::<Vec<_>>().join("; ")
}
