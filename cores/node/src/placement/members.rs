//! The next change of one group's members.
//!
//! Four rules keep it safe. A group takes one change at a time, and none that would leave it
//! without a majority of voters that answer. No change leaves it with fewer voters than the nodes
//! that stay can give it. Who shall leave goes last: after those who come were made voters, and
//! after its chunks were copied. And a leader hands over before it leaves.
//!
//! A placed group follows the nodes that shall hold it. The cluster's own groups are on every node until
//! there are more than they need, or until the upgrade is finished.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_raft::MembershipChange;
use onefold_types::{GroupId, NodeId};

use crate::api::{GroupMembers, NodeState};
use crate::catalog::Catalog;
use crate::placement::{GroupView, World};
use crate::registry::NodeRecord;
use crate::words::list;

/// Voters of the cluster's own groups, unless they need more. Until those are placed, founders keep their votes beyond that, and other
/// nodes are learners, which take a voter's place when one goes.
pub(crate) const VOTERS_MAX: usize = 5;

/// Voters down to which a group gives up dead ones that nobody replaces. Each of those only raises the number
/// that a majority needs; but with two voters, a third that comes back could not help any more.
pub(super) const VOTERS_MIN: usize = 3;

/// The next change of a group's members.
pub(super) fn change(world: &World, view: &GroupView) -> Option<MembershipChange> {
    let members = &view.members;
    if !members.outgoing.is_empty() {
        return None;
    }
    let comes = |record: &&NodeRecord| {
        matches!(record.state, NodeState::Joining | NodeState::Active | NodeState::Draining)
            && world.up.contains(&record.id)
    };
    let promoted = promotions(world, view);
    let strangers: BTreeSet<NodeId> = world
        .registry
        .members()
        .filter(comes)
        .map(|record| record.id)
        .filter(|node| world.is_wanted(view.group, *node))
        .filter(|node| !members.contains(*node) && !promoted.contains(node))
        .collect();
    if !promoted.is_empty() || !strangers.is_empty() {
        let (join, learn) = (promoted, strangers);
        return Some(MembershipChange { join, learn, remove: BTreeSet::new() });
    }
    let remove = departures(world, view);
    if !remove.is_empty() {
        return Some(MembershipChange { remove, ..MembershipChange::default() });
    }
    world.may_move.then(|| take_vote(world, view))?
}

/// Takes the vote from a dead node that stays a member: the group is on every node, or the node's removal waits for
/// its chunks.
fn take_vote(world: &World, view: &GroupView) -> Option<MembershipChange> {
    let GroupMembers { voters, joining, .. } = &view.members;
    let is_on_every_node = !world.placed.contains_key(&view.group);
    let demote = |node: NodeId| MembershipChange { learn: [node].into(), ..Default::default() };
    if is_on_every_node && let Some(node) = joining.iter().find(|node| world.yields_seats(**node)) {
        return Some(demote(*node));
    }
    let is_staying = |node: &NodeId| world.registry.state(*node).is_some_and(NodeState::is_staying);
    let is_about_to_leave = |node: &NodeId| !is_staying(node) && !world.dead.contains(node);
    if joining.iter().any(|node| world.up.contains(node)) || voters.iter().any(is_about_to_leave) {
        return None;
    }
    let is_burden = |node: &NodeId| {
        world.dead.contains(node)
            && (is_on_every_node || !is_staying(node))
            && *node != view.leader
            && world.ready_beside(view, *node) >= VOTERS_MIN
            && keeps_majority(world, &view.members, &[*node].into())
    };
    voters.iter().copied().find(is_burden).map(demote)
}

/// Whether a node has left a placed group that goes on well without it. A leader appends the final configuration
/// only once the joint one is committed, so a voter's leaving cannot be undone any more.
pub(super) fn may_retire(world: &World, group: GroupId, node: NodeId) -> bool {
    world.may_move
        && !world.is_wanted(group, node)
        && world.registry.state(node).is_some_and(NodeState::is_staying)
        && world.group(group).is_some_and(|view| {
            !view.members.contains(node)
                && view.members.outgoing.is_empty()
                && 2 * world.ready_beside(view, node) > view.members.voters.len()
        })
}

/// Nodes that should become voters and were not told to: as many as there are free seats.
fn promotions(world: &World, view: &GroupView) -> BTreeSet<NodeId> {
    let members = &view.members;
    let is =
        |node: NodeId, picks: fn(NodeState) -> bool| world.registry.state(node).is_some_and(picks);
    let seated = members.voters.iter().chain(&members.joining).copied();
    let stays = |node: &NodeId| is(*node, NodeState::is_staying) && !world.yields_seats(*node);
    let seated: Vec<_> = seated.filter(stays).collect();
    let mut candidates: Vec<NodeId> = world
        .registry
        .members()
        .filter(|record| record.may_get_vote())
        .map(|record| record.id)
        .filter(|node| world.up.contains(node) && world.is_wanted(view.group, *node))
        .filter(|node| !members.voters.contains(node) && !members.joining.contains(node))
        .collect();
    if world.may_move && world.placed.contains_key(&view.group) {
        // For the time of a move, a group has one voter more.
        return candidates.into_iter().collect();
    }
    // Who has the log already becomes a voter sooner.
    candidates.sort_by_key(|node| (!members.learners.contains(node), *node));
    // With the voters in several zones, the loss of one leaves a majority.
    let free = full_count(world, view.group).min(VOTERS_MAX).saturating_sub(seated.len());
    world.registry.locations().choose(&seated, &candidates, free).into_iter().collect()
}

/// Members that may leave the group now: every learner that shall, and at most one voter.
fn departures(world: &World, view: &GroupView) -> BTreeSet<NodeId> {
    let members = &view.members;
    let goes = |node: &NodeId| match world.registry.all.get(node) {
        Some(record) if record.state == NodeState::Removing => {
            // Its votes are of no use while its chunks are copied.
            is_released(world, record) || world.registry.is_displaced(record)
        }
        Some(record) => record.state == NodeState::Removed,
        None => false,
    };
    // Its clients turn to others as soon as it leaves one group; who leads is not ready for that.
    let leads = |node: &NodeId| world.groups.iter().any(|view| view.leader == *node);
    let moves_away = |node: &NodeId| {
        world.may_move
            && !world.is_wanted(view.group, *node)
            && world.registry.state(*node).is_some_and(NodeState::is_staying)
    };
    let goes = |node: &NodeId| match moves_away(node) {
        true => *node != view.leader,
        false => goes(node) && !leads(node),
    };
    let mut leaving: BTreeSet<NodeId> = members.learners.iter().copied().filter(goes).collect();
    // Those that answer and are about to vote come first: they make up for who leaves.
    let awaited = members.joining.iter().any(|node| world.up.contains(node) && !goes(node));
    if awaited {
        return leaving;
    }
    let mut voters: Vec<NodeId> = members.voters.iter().copied().filter(goes).collect();
    // The dead first: they only raise the number that a majority needs.
    voters.sort_by_key(|node| (world.up.contains(node), *node));
    let safe = |node: &NodeId| {
        let is_replaced = match moves_away(node) {
            true if world.dead.contains(node) => world.ready_beside(view, *node) >= VOTERS_MIN,
            true => world.ready_beside(view, *node) >= full_count(world, view.group),
            false => members.voters.len() > voters_needed(world, view, *node),
        };
        is_replaced && keeps_majority(world, members, &BTreeSet::from([*node]))
    };
    leaving.extend(voters.into_iter().find(safe));
    leaving
}

/// The voters that a group must still have when `leaver` has gone: its full number, or as many as
/// there are nodes for. It does not depend on where the catalog places a keyspace, which follows later.
fn voters_needed(world: &World, view: &GroupView, leaver: NodeId) -> usize {
    // A replica that works is not given up for a node that is down; one that is lost anyway is.
    let is_forced = world.registry.all.get(&leaver).is_some_and(|record| record.force);
    let awaits_all = world.up.contains(&leaver) && !is_forced;
    let can_vote = |record: &&NodeRecord| {
        view.members.voters.contains(&record.id)
            || record.may_get_vote() && (awaits_all || world.up.contains(&record.id))
    };
    let alive = |record: &&NodeRecord| {
        !world.dead.contains(&record.id) || view.members.voters.contains(&record.id)
    };
    world
        .registry
        .having(NodeState::is_staying)
        .filter(can_vote)
        .filter(alive)
        .count()
        .min(full_count(world, view.group))
}

/// The voters that a group has where there are as many nodes.
pub(super) fn full_count(world: &World, group: GroupId) -> usize {
    world.replicas.get(&group).copied().unwrap_or(VOTERS_MAX)
}

/// Whether a majority of the voters answers, now and without those who leave.
fn keeps_majority(world: &World, members: &GroupMembers, leaving: &BTreeSet<NodeId>) -> bool {
    let rest = &members.voters - leaving;
    has_majority(world, &members.voters) && has_majority(world, &rest)
}

fn has_majority(world: &World, voters: &BTreeSet<NodeId>) -> bool {
    2 * voters.intersection(&world.up).count() > voters.len()
}

/// Whether a node that is removed has nothing that is still needed.
pub(super) fn is_released(world: &World, record: &NodeRecord) -> bool {
    record.force || world.chunks_left.get(&record.id) == Some(&0)
}

/// Why a node is better not removed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error(
    "removing node {node} would leave the group {group} with {} {} as voters, and only {} of {} would \
     answer, which is no majority; start those that do not, remove a dead one first, or add a node",
    if rest.len() == 1 { "node" } else { "nodes" },
    list(rest),
    up.len(),
    rest.len()
)]
pub struct MajorityLost {
    /// The node.
    pub node: NodeId,
    /// The group's name.
    pub group: String,
    /// The voters that would be left.
    pub rest: BTreeSet<NodeId>,
    /// Those of them that answer.
    pub up: BTreeSet<NodeId>,
}

/// Whether the groups can go on without a node, with those who would take its seats.
///
/// # Errors
/// The group that could not.
pub fn may_remove(world: &World, catalog: &Catalog, node: NodeId) -> Result<(), MajorityLost> {
    let mut after = world.clone();
    if let Some(record) = after.registry.all.get_mut(&node) {
        record.state = NodeState::Removing;
    }
    for view in &after.groups {
        let leaves = |voter: &NodeId| after.registry.state(*voter) == Some(NodeState::Removing);
        let mut rest = view.members.voters.clone();
        rest.extend(promotions(&after, view));
        rest.extend(view.members.joining.intersection(&after.up));
        rest.retain(|voter| !leaves(voter));
        if view.members.voters.contains(&node) && !has_majority(&after, &rest) {
            let up = rest.intersection(&after.up).copied().collect();
            return Err(MajorityLost { node, group: catalog.shown_name(view.group), rest, up });
        }
    }
    Ok(())
}
