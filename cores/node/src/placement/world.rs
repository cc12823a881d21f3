//! What shall be and what is, at one moment: all that placement is decided on.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use onefold_types::{GroupId, NodeId, Term};

use crate::api::{GroupMembers, GroupReport, KeyspaceState, NodeStatus, Role};
use crate::catalog::{Catalog, replicas};
use crate::registry::Registry;

/// The groups that are on every node.
pub const COMMON_GROUPS: [GroupId; 3] = [GroupId::SYSTEM, GroupId::KV, GroupId::NAMESPACE];

/// What is known at one moment.
#[derive(Clone, Debug, Default)]
pub struct World {
    /// What the cluster shall be.
    pub registry: Registry,
    /// The groups, as their leaders tell; those without a leader are missing.
    pub groups: Vec<GroupView>,
    /// How many groups there are, those of keyspaces included.
    pub hosted: usize,
    /// The keyspaces' groups, and the nodes that shall hold them. Every node holds the others.
    pub placed: BTreeMap<GroupId, BTreeSet<NodeId>>,
    /// How many voters each of them shall have where there are as many nodes.
    pub replicas: BTreeMap<GroupId, usize>,
    /// The groups that each node that answers has, whatever it is in them.
    pub hosting: BTreeMap<NodeId, BTreeSet<GroupId>>,
    /// Nodes that answer.
    pub up: BTreeSet<NodeId>,
    /// Those of them whose disks have not finished a write for so many seconds: none of them is to
    /// become a leader, and who leads hands over when it lasts.
    pub stalled: BTreeMap<NodeId, u64>,
    /// Groups whose leader a person chose lately.
    pub held: BTreeSet<GroupId>,
    /// Chunks of nodes that go of which not enough replicas are elsewhere yet. A node that is
    /// missing here is not known to be free of them.
    pub chunks_left: BTreeMap<NodeId, u64>,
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
    /// Committed entries that each node that answers has not applied.
    pub lag: BTreeMap<NodeId, u64>,
}

impl World {
    /// The world in which these nodes answer, and say this of themselves.
    pub fn new(
        registry: Registry,
        catalog: &Catalog,
        statuses: &BTreeMap<NodeId, NodeStatus>,
        chunks_left: BTreeMap<NodeId, u64>,
    ) -> Self {
        let placed = placed(catalog);
        let mut groups = views(statuses);
        // A keyspace that goes is led by nobody for long.
        groups.retain(|view| !view.group.is_keyspace() || placed.contains_key(&view.group));
        let hosted = |status: &NodeStatus| status.groups.iter().map(|it| it.group).collect();
        Self {
            groups,
            hosted: COMMON_GROUPS.len() + placed.len(),
            placed,
            replicas: catalog.all.values().map(|it| (it.group, replicas(&it.name))).collect(),
            hosting: statuses.iter().map(|(node, status)| (*node, hosted(status))).collect(),
            up: statuses.keys().copied().collect(),
            stalled: statuses
                .iter()
                .filter(|(_, status)| status.log_writing_s > 0)
                .map(|(node, status)| (*node, status.log_writing_s))
                .collect(),
            held: statuses.values().flat_map(|status| status.held.iter().copied()).collect(),
            chunks_left,
            registry,
        }
    }

    /// A group, if it has a leader.
    pub fn group(&self, group: GroupId) -> Option<&GroupView> {
        self.groups.iter().find(|view| view.group == group)
    }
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
    let lag_of = |group: GroupId, commit: u64, status: &NodeStatus| {
        let report = status.groups.iter().find(|report| report.group == group)?;
        Some(commit.saturating_sub(report.applied.get()))
    };
    let view = |(group, (leader, report)): (GroupId, (NodeId, &GroupReport))| {
        let commit = report.commit.get();
        let lag = statuses
            .iter()
            .filter_map(|(node, status)| Some((*node, lag_of(group, commit, status)?)));
        let members = report.members.clone();
        GroupView { group, leader, term: report.term, members, lag: lag.collect() }
    };
    leaders.into_iter().map(view).collect()
}
