//! Worlds for tests.

use alloc::collections::BTreeSet;
use alloc::format;

use onefold_types::{GroupId, NodeId, Term};

use crate::api::{GroupMembers, NodeState};
use crate::placement::{GroupView, World};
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

pub(super) fn view(group: u64, leader: u64, members: GroupMembers) -> GroupView {
    let lag = (1..10).map(|node| (NodeId(node), 0)).collect();
    GroupView { group: GroupId(group), leader: NodeId(leader), term: Term(1), members, lag }
}
