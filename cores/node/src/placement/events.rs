//! What has happened between two rounds of the controller.

use alloc::borrow::ToOwned;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_types::{GroupId, NodeId, Term, Timestamp};

use crate::api::{AbsentNode, ClusterEvent, NodeState};
use crate::placement::World;

/// Seconds of silence that are worth an event.
const SILENT_S_MIN: u64 = 3;

/// What the last round saw.
#[derive(Debug, Default)]
pub(super) struct History {
    states: BTreeMap<NodeId, NodeState>,
    silent: BTreeSet<NodeId>,
    dead: BTreeSet<NodeId>,
    groups: BTreeMap<GroupId, (Term, BTreeSet<NodeId>)>,
}

impl History {
    /// The events since the last round. `name` says what a group is called.
    pub(super) fn observe(
        &mut self,
        world: &World,
        absent: &[AbsentNode],
        time: Timestamp,
        name: &dyn Fn(GroupId) -> String,
    ) -> Vec<ClusterEvent> {
        let mut events = Vec::new();
        let mut note = |kind: &str, node, group, text| {
            events.push(ClusterEvent { time, kind: kind.to_owned(), node, group, text });
        };
        let is_first = self.states.is_empty();
        for (&node, record) in world.registry.all.iter() {
            let before = self.states.insert(node, record.state);
            let was_member =
                before.is_some_and(|it| !matches!(it, NodeState::Invited | NodeState::Joining));
            match record.state {
                _ if is_first || before == Some(record.state) => {}
                NodeState::Active if !was_member => {
                    note(
                        "joined",
                        node,
                        None,
                        format!("node {node} has joined at {}", record.address),
                    );
                }
                NodeState::Removed => {
                    note("left", node, None, format!("node {node} has been removed"))
                }
                _ => {}
            }
        }

        let silent = absent.iter().filter(|it| it.silent_s >= Some(SILENT_S_MIN));
        let silent: BTreeSet<NodeId> = silent.map(|it| it.node).collect();
        for &node in silent.difference(&self.silent) {
            note("silent", node, None, format!("node {node} does not answer"));
        }
        for &node in world.dead.difference(&self.dead) {
            note(
                "died",
                node,
                None,
                format!("node {node} counts as dead: other nodes get its seats"),
            );
        }
        for &node in self.silent.intersection(&world.up) {
            note("returned", node, None, format!("node {node} answers again"));
        }
        (self.silent, self.dead) = (silent, world.dead.clone());

        self.groups.retain(|group, _| !group.is_in_catalog() || world.placed.contains_key(group));
        for view in &world.groups {
            let (group, leader, voters) = (view.group, view.leader, &view.members.voters);
            let before = self.groups.get(&group);
            if before.is_some_and(|(term, before)| {
                *term > view.term || *term == view.term && before == voters
            }) {
                continue;
            }
            // A controller begins because its node was elected.
            if before.map_or(group == GroupId::SYSTEM, |(term, _)| *term < view.term) {
                let text = format!("node {leader} leads {} in term {}", name(group), view.term);
                note("elected", leader, Some(group), text);
            }
            let before = before.map_or(voters, |(_, voters)| voters);
            for &node in voters.difference(before) {
                note(
                    "moved",
                    node,
                    Some(group),
                    format!("node {node} has become a voter of {}", name(group)),
                );
            }
            for &node in before.difference(voters) {
                note(
                    "moved",
                    node,
                    Some(group),
                    format!("node {node} is no longer a voter of {}", name(group)),
                );
            }
            self.groups.insert(group, (view.term, voters.clone()));
        }
        events
    }
}
