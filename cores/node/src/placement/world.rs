//! What shall be and what is, at one moment: all that placement is decided on.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::String;
use alloc::vec::Vec;
use core::time::Duration;

use onefold_types::{GroupId, LogIndex, NodeId, Term};

use crate::api::{GroupMembers, GroupReport, KeyspaceState, NodeState, NodeStatus, Role};
use crate::catalog::{Catalog, replicas};
use crate::placement::CAUGHT_UP_ENTRIES;
use crate::placement::assignments::{Assignments, OWN_GROUPS};
use crate::registry::Registry;

/// The cluster's own groups, which every node starts.
pub const COMMON_GROUPS: [GroupId; 3] = [GroupId::SYSTEM, GroupId::KV, GroupId::NAMESPACE];

/// What is known at one moment.
#[derive(Clone, Debug, Default)]
pub struct World {
    /// What the cluster shall be.
    pub registry: Registry,
    /// The groups, as their leaders tell, in the order of their numbers; those without a leader are missing.
    pub groups: Vec<GroupView>,
    /// How many groups there are, those of keyspaces included.
    pub hosted: usize,
    /// The placed groups, and the nodes that shall hold them. Every node holds the others.
    pub placed: BTreeMap<GroupId, BTreeSet<NodeId>>,
    /// How many voters each group shall have where there are as many nodes; five for one that is not listed.
    pub replicas: BTreeMap<GroupId, usize>,
    /// The groups that each node that answers has, whatever it is in them.
    pub hosting: BTreeMap<NodeId, BTreeSet<GroupId>>,
    /// Nodes that answer.
    pub up: BTreeSet<NodeId>,
    /// Those of them whose disks have not finished a write for so many seconds: none of them is to
    /// become a leader, and who leads hands over when it lasts.
    pub stalled: BTreeMap<NodeId, u64>,
    /// Nodes that are much slower than the others: they lead no group that another node can lead.
    pub slow: BTreeSet<NodeId>,
    /// Whether an operator has stopped the moves that only even out space and writes.
    pub is_rebalancing_paused: bool,
    /// Groups whose leader a person chose lately.
    pub held: BTreeSet<GroupId>,
    /// Chunks of nodes that go of which not enough replicas are elsewhere yet. A node that is
    /// missing here is not known to be free of them.
    pub chunks_left: BTreeMap<NodeId, u64>,
    /// Whether every node can give a replica up and stay in the cluster. Without that, only nodes that
    /// are removed lose their seats.
    pub may_move: bool,
    /// Nodes that have been silent for so long that others get their seats.
    pub dead: BTreeSet<NodeId>,
    /// How far the zones are apart, and which of them are preferred.
    pub zones: Zones,
}

/// What is known of the zones.
#[derive(Clone, Debug, Default)]
pub struct Zones {
    /// The round trip from each zone to the others, as far as it was measured.
    pub distances: BTreeMap<String, BTreeMap<String, Duration>>,
    /// The nodes that only vote.
    pub(super) tie_breakers: BTreeSet<NodeId>,
    /// The zones from which groups shall be led, the best first.
    pub(super) preferred: BTreeMap<GroupId, Vec<String>>,
    /// Groups with a bucket that prefers another zone than their first one does, and that zone.
    pub(super) disputed: BTreeMap<GroupId, String>,
}

/// A group as its leader tells it.
#[derive(Clone, Debug)]
pub struct GroupView {
    /// The group.
    pub group: GroupId,
    /// Its leader.
    pub leader: NodeId,
    /// The term in which it leads.
    pub term: Term,
    /// Its members.
    pub members: GroupMembers,
    /// The last entry that is committed.
    pub commit: LogIndex,
    /// Committed entries that each node has not applied that answers and has the group's state.
    pub lag: BTreeMap<NodeId, u64>,
}

impl World {
    /// The world in which these nodes answer, and say this of themselves.
    pub fn new(
        registry: Registry,
        catalog: &Catalog,
        assignments: &Assignments,
        statuses: &BTreeMap<NodeId, NodeStatus>,
        chunks_left: BTreeMap<NodeId, u64>,
    ) -> Self {
        let placed = placed(catalog);
        let hosted = COMMON_GROUPS.len() + placed.len();
        let wanted = catalog.all.values().map(|it| (it.group, replicas(&it.name))).collect();
        let mut groups = views(statuses);
        // A keyspace that goes is led by nobody for long.
        groups.retain(|view| !view.group.is_in_catalog() || placed.contains_key(&view.group));
        let groups_of = |status: &NodeStatus| status.groups.iter().map(|it| it.group).collect();
        let mut world = Self {
            groups,
            hosted,
            placed,
            replicas: wanted,
            hosting: statuses.iter().map(|(node, status)| (*node, groups_of(status))).collect(),
            up: statuses.keys().copied().collect(),
            stalled: statuses
                .iter()
                .filter(|(_, status)| status.log_writing_s > 0)
                .map(|(node, status)| (*node, status.log_writing_s))
                .collect(),
            held: statuses.values().flat_map(|status| status.held.iter().copied()).collect(),
            chunks_left,
            registry,
            slow: BTreeSet::new(),
            is_rebalancing_paused: false,
            may_move: false,
            dead: BTreeSet::new(),
            zones: Zones::default(),
        };
        assignments.holders().into_iter().for_each(|holders| world.place(OWN_GROUPS, holders));
        world
    }

    /// These nodes shall hold a group, and those that move with it.
    pub(super) fn place(&mut self, group: GroupId, nodes: &BTreeSet<NodeId>) {
        self.placed.extend(moved_with(group).map(|group| (group, nodes.clone())));
    }

    /// The cluster's own groups as if they were one, if each has a leader. Its members are those of any; a node
    /// votes in it, or is ready, only when it does or is in all.
    pub(super) fn own_groups(&self) -> Option<GroupView> {
        let mut merged = self.group(OWN_GROUPS)?.clone();
        for group in COMMON_GROUPS {
            let view = self.group(group)?;
            merged.lag.retain(|node, _| self.is_ready(view, *node));
            merged.members.voters.retain(|node| view.members.voters.contains(node));
            merged.members.learners.extend(&view.members.voters);
            merged.members.outgoing.extend(&view.members.outgoing);
            merged.members.learners.extend(&view.members.learners);
            merged.members.joining.extend(&view.members.joining);
        }
        merged.members.learners = &merged.members.learners - &merged.members.voters;
        Some(merged)
    }

    /// A group, if it has a leader.
    pub fn group(&self, group: GroupId) -> Option<&GroupView> {
        let place = self.groups.binary_search_by_key(&group, |view| view.group).ok()?;
        self.groups.get(place)
    }

    /// Whether a node shall hold a replica of a group.
    pub(super) fn is_wanted(&self, group: GroupId, node: NodeId) -> bool {
        self.placed.get(&group).map_or(!group.is_in_catalog(), |nodes| nodes.contains(&node))
    }

    /// Whether a node stays in the cluster, and yet its seats are to go to others.
    pub(super) fn yields_seats(&self, node: NodeId) -> bool {
        self.may_move
            && (self.dead.contains(&node) || self.registry.state(node) == Some(NodeState::Draining))
    }

    /// Whether a node votes in a group, answers, and has its data.
    pub(super) fn is_ready(&self, view: &GroupView, node: NodeId) -> bool {
        view.members.voters.contains(&node)
            && self.up.contains(&node)
            && view.lag.get(&node).is_some_and(|lag| *lag <= CAUGHT_UP_ENTRIES)
    }

    /// How many voters of a group are ready, beside this node.
    pub(super) fn ready_beside(&self, view: &GroupView, node: NodeId) -> usize {
        let others = view.members.voters.iter().filter(|voter| **voter != node);
        others.filter(|voter| self.is_ready(view, **voter)).count()
    }
}

/// The groups that move when this one does, itself included.
pub(super) fn moved_with(group: GroupId) -> impl Iterator<Item = GroupId> {
    let is_own = !group.is_in_catalog();
    COMMON_GROUPS.into_iter().filter(move |_| is_own).chain((!is_own).then_some(group))
}

/// The keyspaces that serve or come, and the nodes that shall hold them.
fn placed(catalog: &Catalog) -> BTreeMap<GroupId, BTreeSet<NodeId>> {
    let staying = catalog.all.values().filter(|record| record.state != KeyspaceState::Deleting);
    staying.map(|record| (record.group, record.members.clone())).collect()
}

/// Each group as the leader with the highest term tells it.
pub fn views(statuses: &BTreeMap<NodeId, NodeStatus>) -> Vec<GroupView> {
    let mut leaders: BTreeMap<GroupId, (NodeId, &GroupReport)> = BTreeMap::new();
    for (node, status) in statuses {
        for report in status.groups.iter().filter(|report| report.role == Role::Leader) {
            let is_latest =
                leaders.get(&report.group).is_none_or(|(_, other)| other.term < report.term);
            if is_latest {
                leaders.insert(report.group, (*node, report));
            }
        }
    }
    let mut views = BTreeMap::new();
    for (group, (leader, report)) in leaders {
        let (term, commit, members) = (report.term, report.commit, report.members.clone());
        views.insert(
            group,
            GroupView { group, leader, term, members, commit, lag: BTreeMap::new() },
        );
    }
    for (node, status) in statuses {
        let whole =
            status.groups.iter().filter(|it| !it.is_state_lost && it.applied > LogIndex::ZERO);
        for report in whole {
            if let Some(view) = views.get_mut(&report.group) {
                view.lag.insert(*node, view.commit.get().saturating_sub(report.applied.get()));
            }
        }
    }
    views.into_values().collect()
}
