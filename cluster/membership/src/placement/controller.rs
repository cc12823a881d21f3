//! The controller: on the leader of the system group, it moves every group's members and leaders to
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
use onefold_worker::Worker;

use super::Placement;
use crate::level::STATUS_TIMEOUT;
use crate::member::Membership;

/// Pause between two rounds.
const ROUND_INTERVAL: Duration = Duration::from_secs(1);

/// How long one change of a group's members may take before it is looked at again.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a node that leaves may take to answer what its clients have asked.
const LEAVE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a leader may take to hand over.
pub const TRANSFER_TIMEOUT: Duration = Duration::from_secs(3);

methods! {
    /// Tells a leader to have a group led by another node.
    332 pub(crate) HandOver "node.hand_over" (GroupId, NodeId) => (), Peer on Cluster;
    /// Tells a group's leader to change the group's members.
    337 pub(crate) ChangeMembers "node.change_members" (GroupId, MembershipChange) => (), Peer on Cluster;
    /// Has a node that leaves the cluster drain its clients; answered when that is done.
    345 pub DrainClients "node.take_leave" () => (), Peer on Cluster;
}

/// Whether a step was taken.
type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

/// Runs the controller. Never ends.
pub async fn run(placement: &Placement, worker: &Worker) {
    let member = &placement.member;
    let system = member.group(GroupId::SYSTEM);
    let mut planner = Planner::default();
    let mut keyspaces = KeyspacePlanner::default();
    let mut rounds = tokio::time::interval(ROUND_INTERVAL);
    rounds.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        rounds.tick().await;
        if !system.is_leader() || member.registry.get().next == 0 {
            planner = Planner::default();
            keyspaces = KeyspacePlanner::default();
            worker.recover();
            continue;
        }
        let (world, _) = placement.observe().await;
        let steps = planner.plan(&world);
        let _busy = (!steps.is_empty()).then(|| worker.busy());
        let mut outcomes = join_all(steps.into_iter().map(|step| take(member, step, &world))).await;
        for step in keyspaces.plan(&member.catalog.get(), &world) {
            let _busy = worker.busy();
            outcomes.push(take_with_keyspace(member, step).await);
        }
        if outcomes.iter().all(Result::is_ok) {
            worker.recover();
        }
        for reason in outcomes.into_iter().filter_map(Result::err) {
            tracing::info!("not done yet, and tried again: {reason}");
            worker.fail(&reason);
        }
    }
}

async fn take(member: &Membership, step: Step, world: &World) -> Outcome {
    match step {
        Step::Change(group, change) => {
            tracing::info!("changing the members of {}: {}", group_name(group), describe(&change));
            order_change(member, group, change, world).await?;
        }
        Step::Transfer { group, from, to } => {
            tracing::info!("{} shall be led by node {to}, not {from}", group_name(group));
            order_hand_over(member, group, from, to).await?;
        }
        Step::Settle(id) => {
            tracing::info!("node {id} has joined");
            member.registry.change(|it| registry::change::settle(it, id)).await?;
        }
        Step::Bury(id) => {
            tracing::info!("node {id} has left");
            member.registry.change(|it| registry::change::finish_removal(it, id)).await?;
        }
    }
    Ok(())
}

async fn take_with_keyspace(member: &Membership, step: KeyspaceStep) -> Outcome {
    match step {
        KeyspaceStep::Activate(name, group) => {
            tracing::info!("the keyspace {name} serves");
            member.catalog.change(|it| catalog::change::activate(it, &name, group)).await?;
        }
        KeyspaceStep::RollBack(name, group) => {
            tracing::warn!("the keyspace {name} could not be formed, and is given up");
            member.catalog.change(|it| catalog::change::roll_back(it, &name, group)).await?;
        }
        KeyspaceStep::Forget(name, group) => {
            tracing::info!("the keyspace {name} is gone");
            member.catalog.change(|it| catalog::change::forget(it, &name, group)).await?;
        }
        KeyspaceStep::Place(name, group, members) => {
            tracing::info!("the keyspace {name} shall be on the nodes {members:?}");
            member.catalog.change(|it| catalog::change::place(it, &name, group, &members)).await?;
        }
    }
    Ok(())
}

async fn order_change(
    member: &Membership,
    group: GroupId,
    change: MembershipChange,
    world: &World,
) -> Outcome {
    let Some(view) = world.group(group) else { return Ok(()) };
    join_all(change.remove.intersection(&world.up).map(|id| drain_clients(member, *id))).await;
    // Only the leader is sure to know it: this node's replica may be one that waits to be let in.
    if view.leader == member.id {
        return Ok(change_members(member, group, change).await?);
    }
    let timeout = CHANGE_TIMEOUT + STATUS_TIMEOUT;
    Ok(member.peers.ask::<ChangeMembers>(view.leader, &(group, change), timeout).await?)
}

/// Has a node that leaves a group turn its clients away first. One that does not, or of an older
/// version, leaves all the same.
async fn drain_clients(member: &Membership, id: NodeId) {
    if let Err(error) = member.peers.ask::<DrainClients>(id, &(), LEAVE_TIMEOUT).await {
        tracing::info!("node {id} may cut its clients off as it leaves: {error}");
    }
}

async fn order_hand_over(member: &Membership, group: GroupId, from: NodeId, to: NodeId) -> Outcome {
    if from == member.id {
        return Ok(hand_over(member, group, to).await?);
    }
    Ok(member.peers.ask::<HandOver>(from, &(group, to), TRANSFER_TIMEOUT + STATUS_TIMEOUT).await?)
}

/// Carries out the orders of a controller on another node.
pub(super) fn register(member: &Arc<Membership>, router: &mut Router) {
    router.answer_node(ChangeMembers, member, async |member, _, (group, change)| {
        change_members(&member, group, change).await
    });
    router.answer_node(HandOver, member, async |member, _, (group, to)| {
        hand_over(&member, group, to).await
    });
}

async fn change_members(
    member: &Membership,
    group: GroupId,
    change: MembershipChange,
) -> Result<(), RemoteError> {
    let changed = hosted(member, group)?.change_membership(change, CHANGE_TIMEOUT).await;
    changed.map_err(|error| RemoteError::new(RemoteCode::Conflict, error.to_string()))
}

async fn hand_over(member: &Membership, group: GroupId, to: NodeId) -> Result<(), RemoteError> {
    let outcome = hosted(member, group)?.transfer_leadership(to, TRANSFER_TIMEOUT).await;
    outcome.map_err(|error| {
        let code = match error {
            TransferError::NotLeader { .. } => RemoteCode::NotLeader,
            TransferError::Refused { .. } => RemoteCode::Conflict,
            _ => RemoteCode::Unavailable,
        };
        RemoteError::new(code, error.to_string())
    })
}

fn hosted(member: &Membership, group: GroupId) -> Result<Group, RemoteError> {
    let unknown = || RemoteError::new(RemoteCode::NotFound, "this node lacks that group");
    member.host.group(group).ok_or_else(unknown)
}

/// A change in words.
fn describe(change: &MembershipChange) -> String {
    let parts = [("join", &change.join), ("learn", &change.learn), ("leave", &change.remove)];
    let part = |(what, nodes): (&str, &BTreeSet<NodeId>)| {
        let nodes: Vec<_> = nodes.iter().map(ToString::to_string).collect();
        format!("{} {what}", nodes.join(", "))
    };
    let parts = parts.into_iter().filter(|(_, nodes)| !nodes.is_empty()).map(part);
    parts.collect::<Vec<_>>().join("; ")
}
