//! Worlds for tests.

#![allow(clippy::unwrap_used)]

use alloc::collections::BTreeSet;
use alloc::format;

use onefold_types::{GroupId, LogIndex, NodeId, Term};

use crate::api::{GroupMembers, NodeState};
use crate::placement::{GroupView, Step, World};
use crate::registry::NodeRecord;

pub(super) fn set(nodes: &[u64]) -> BTreeSet<NodeId> {
    nodes.iter().copied().map(NodeId).collect()
}

pub(super) fn voters(nodes: &[u64]) -> GroupMembers {
    GroupMembers { voters: set(nodes), ..GroupMembers::default() }
}

/// A cluster of nodes in these states, all of which answer and are caught up.
pub(super) fn world(states: &[NodeState]) -> World {
    let mut world = World::default();
    for (id, state) in (1..).zip(states) {
        let record = NodeRecord::new(NodeId(id), &format!("h:{id}"), Some(100 + id), *state);
        if state.is_member() {
            world.up.insert(record.id);
            world.chunks_left.insert(record.id, 0);
        }
        world.registry.all.insert(record.id, record);
    }
    world
}

/// A cluster of active nodes, each in the zone that its letter names.
pub(super) fn in_zones(zones: &str) -> World {
    let mut world = world(&alloc::vec![NodeState::Active; zones.len()]);
    for (id, zone) in (1..).zip(zones.chars()) {
        world.registry.all.get_mut(&NodeId(id)).unwrap().location.zone = zone.into();
    }
    world
}

pub(super) fn view(group: u64, leader: u64, members: GroupMembers) -> GroupView {
    let lag = (1..10).map(|node| (NodeId(node), 0)).collect();
    GroupView {
        group: GroupId(group),
        leader: NodeId(leader),
        term: Term(1),
        members,
        commit: LogIndex(1),
        lag,
    }
}

/// Takes a step as a cluster would.
pub(super) fn take(world: &mut World, step: &Step) {
    match step {
        Step::Change(group, change) => {
            let view = world.groups.iter_mut().find(|view| view.group == *group).unwrap();
            let members = &mut view.members;
            assert!(!change.remove.contains(&view.leader), "a leader hands over first");
            for gone in &change.remove {
                members.voters.remove(gone);
                members.learners.remove(gone);
            }
            members.voters.retain(|node| !change.learn.contains(node));
            members.learners.extend(&change.learn);
            // The leader promotes who has caught up.
            members.voters.extend(&change.join);
            members.learners.retain(|node| !change.join.contains(node));
            let up = members.voters.intersection(&world.up).count();
            assert!(2 * up > members.voters.len(), "group {group} lost its majority");
        }
        Step::Transfer { group, from, to } => {
            let view = world.groups.iter_mut().find(|view| view.group == *group).unwrap();
            assert_eq!(view.leader, *from);
            view.leader = *to;
            view.term = view.term.next();
        }
        Step::Retire(group, node) => drop(world.hosting.entry(*node).or_default().remove(group)),
        Step::Settle(node) => world.registry.all.get_mut(node).unwrap().state = NodeState::Active,
        Step::Bury(node) => {
            world.registry.all.get_mut(node).unwrap().state = NodeState::Removed;
        }
    }
}
