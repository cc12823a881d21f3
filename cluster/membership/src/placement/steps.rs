//! Takes the steps that the controller has planned, on whichever node each has to be taken.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{join_all, try_join_all};
use onefold_admin::NodeState;
use onefold_node_core::catalog::change::Change;
use onefold_node_core::catalog::{Catalog, Refused};
use onefold_node_core::placement::{KeyspaceStep, Place, Step, World, assignments};
use onefold_node_core::words::list;
use onefold_node_core::{catalog, registry};
use onefold_replica::{Group, MembershipChange, TransferError};
use onefold_transport::{RemoteCode, RemoteError, Router, methods};
use onefold_types::{GroupId, LogIndex, NodeId, Term};

use super::Placement;
use crate::level::STATUS_TIMEOUT;
use crate::member::Membership;

/// Records that one transaction of the catalog changes.
const RECORDS_AT_ONCE: usize = 64;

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
    /// Answered when a node no longer serves from its replica of a group, which it is about to leave.
    366 ReleaseReplica "node.release_replica" GroupId => (), Peer on Cluster;
    /// Has a node give up its replica of a group whose leader, at this term and commit index, did not list it.
    367 RetireReplica "node.retire_replica" (GroupId, (Term, LogIndex)) => (), Peer on Cluster;
}

/// Whether a step was taken.
pub(super) type Outcome = Result<(), Box<dyn std::error::Error + Send + Sync>>;

pub(super) async fn take(member: &Membership, step: Step, world: &World) -> Outcome {
    match step {
        Step::Change(group, change) => {
            let name = member.catalog.get().shown_name(group);
            tracing::info!("changing the members of {name}: {}", describe(&change));
            order_change(member, group, change, world).await?;
        }
        Step::Transfer { group, from, to } => {
            let name = member.catalog.get().shown_name(group);
            tracing::info!("{name} shall be led by node {to}, not {from}");
            order_hand_over(member, group, from, to).await?;
        }
        Step::Retire(group, id) => {
            let view = world.group(group).expect("a retirement is planned from its leader's view");
            let order = (group, (view.term, view.commit));
            member.peers.ask::<RetireReplica>(id, &order, STATUS_TIMEOUT).await?;
        }
        Step::Settle(id) => {
            tracing::info!("node {id} has joined");
            member.registry.change(|it| registry::change::settle(it, id)).await?;
        }
        Step::Bury(id) => {
            // One without any replica has not been told so yet.
            if world.up.contains(&id) {
                drain_clients(member, id).await;
            }
            tracing::info!("node {id} has left");
            member.registry.change(|it| registry::change::finish_removal(it, id)).await?;
        }
    }
    Ok(())
}

/// Records how far keyspaces are.
pub(super) async fn advance_keyspaces(member: &Membership, steps: &[KeyspaceStep]) -> Outcome {
    for step in steps {
        match step {
            KeyspaceStep::Activate(name, _) => tracing::info!("the group {name} serves"),
            KeyspaceStep::RollBack(name, _) => {
                tracing::warn!("the keyspace {name} could not be formed, and is given up");
            }
            KeyspaceStep::Forget(name, _) => tracing::info!("the keyspace {name} is gone"),
        }
    }
    change_catalog(member, steps, |catalog, step| match step {
        KeyspaceStep::Activate(name, group) => catalog::change::activate(catalog, name, *group),
        KeyspaceStep::RollBack(name, group) => catalog::change::roll_back(catalog, name, *group),
        KeyspaceStep::Forget(name, group) => catalog::change::forget(catalog, name, *group),
    })
    .await
}

/// Records which nodes shall hold groups, unless another controller has changed that since `world` was seen.
pub(super) async fn place(member: &Membership, places: Vec<Place>, world: &World) -> Outcome {
    for Place { group, members, reason } in &places {
        let name = match group.is_in_catalog() {
            true => member.catalog.get().shown_name(*group),
            false => "system, default and files".to_owned(),
        };
        tracing::info!("{name} shall be on the nodes {}: {reason}", list(members));
    }
    let (keyspaces, own): (Vec<_>, Vec<_>) =
        places.into_iter().partition(|it| it.group.is_in_catalog());
    for Place { group, members, .. } in own {
        let assigning =
            member.assignments.change(|now| match now.of(group) == world.placed.get(&group) {
                true => Ok(assignments::assign(&members)),
                false => Ok(onefold_node_core::records::Change::none(())),
            });
        assigning.await?;
    }
    change_catalog(member, &keyspaces, |catalog, Place { group, members, .. }| {
        match catalog.of_group(*group).filter(|it| world.placed.get(group) == Some(&it.members)) {
            Some(record) => catalog::change::place(catalog, &record.name, *group, members),
            None => Ok(Change::none(())),
        }
    })
    .await
}

/// Makes many changes of different records in few transactions.
async fn change_catalog<T>(
    member: &Membership,
    changes: &[T],
    decide: impl Fn(&Catalog, &T) -> Result<Change, Refused>,
) -> Outcome {
    for some in changes.chunks(RECORDS_AT_ONCE) {
        let all = |catalog: &Catalog| {
            some.iter().try_fold(Change::none(()), |all, one| Ok(all.and(decide(catalog, one)?)))
        };
        member.catalog.change(all).await?;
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
    let stays = |id: &NodeId| world.registry.state(*id).is_some_and(NodeState::is_staying);
    let (staying, going): (Vec<_>, Vec<_>) =
        change.remove.intersection(&world.up).copied().partition(stays);
    join_all(going.into_iter().map(|id| drain_clients(member, id))).await;
    let release = |id| member.peers.ask::<ReleaseReplica>(id, &group, STATUS_TIMEOUT);
    try_join_all(staying.into_iter().map(release)).await?;
    // Only the leader is sure to know it: this node's replica may be one that waits to be let in.
    if view.leader == member.id {
        return Ok(change_members(member, group, change).await?);
    }
    let timeout = CHANGE_TIMEOUT + STATUS_TIMEOUT;
    Ok(member.peers.ask::<ChangeMembers>(view.leader, &(group, change), timeout).await?)
}

/// Has a node that leaves the cluster turn its clients away first. One that does not, or of an older
/// version, leaves all the same.
async fn drain_clients(member: &Membership, id: NodeId) {
    // The node cannot take the order back. If one that may return answers, its directory is back: it is about to be
    // a member again, or has become one since the step was planned.
    let registry = member.registry.get();
    if registry.may_return(id) || registry.state(id).is_some_and(NodeState::is_staying) {
        return;
    }
    if let Err(error) = member.peers.ask::<DrainClients>(id, &(), LEAVE_TIMEOUT).await {
        tracing::info!("node {id} may cut its clients off as it leaves: {error}");
    }
}

pub(super) async fn order_hand_over(
    member: &Membership,
    group: GroupId,
    from: NodeId,
    to: NodeId,
) -> Outcome {
    if from == member.id {
        return Ok(hand_over(member, group, to).await?);
    }
    Ok(member.peers.ask::<HandOver>(from, &(group, to), TRANSFER_TIMEOUT + STATUS_TIMEOUT).await?)
}

/// Carries out the orders of a controller on another node.
pub(super) fn register(placement: &Arc<Placement>, router: &mut Router) {
    let member = &placement.member;
    router.answer_node(ReleaseReplica, placement, async |placement, _, group| {
        tokio::time::timeout(STATUS_TIMEOUT, placement.local.until_released(group))
            .await
            .map_err(|_| RemoteError::new(RemoteCode::Conflict, "the replica is still served from"))
    });
    router.answer_node(RetireReplica, placement, async |placement, _, (group, left_by)| {
        retire(&placement, group, left_by).await
    });
    router.answer_node(ChangeMembers, member, async |member, _, (group, change)| {
        change_members(&member, group, change).await
    });
    router.answer_node(HandOver, member, async |member, _, (group, to)| {
        hand_over(&member, group, to).await
    });
}

async fn retire(
    placement: &Placement,
    group: GroupId,
    left_by: (Term, LogIndex),
) -> Result<(), RemoteError> {
    let member = &placement.member;
    let (catalog, assignments) = (member.catalog.get(), member.assignments.get());
    let holders = catalog.of_group(group).map(|record| &record.members).or(assignments.of(group));
    // The order may be late, or this node's records.
    let is_unwanted = holders.is_some_and(|holders| !holders.contains(&member.id));
    if !is_unwanted || !hosted(member, group)?.retire(left_by).await {
        return Err(RemoteError::new(RemoteCode::Conflict, "the replica is still in use"));
    }
    tracing::info!("has given up its replica of {}", catalog.shown_name(group));
    Ok(())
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
    let part = |(what, nodes)| format!("{} {what}", list(nodes));
    let parts = parts.into_iter().filter(|(_, nodes)| !nodes.is_empty()).map(part);
    parts.collect::<Vec<_>>().join("; ")
}
