//! How the whole cluster is.

use std::collections::BTreeMap;

use onefold_files::Usage;
use onefold_types::{ClusterId, GroupId, NodeId};
use serde::{Deserialize, Serialize};

use crate::{NodeStatus, group_name};

/// One node as the answering node sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeReport {
    /// The node.
    pub node: NodeId,
    /// Its peer address.
    pub address: String,
    /// How it is, when it answers.
    pub status: Option<NodeStatus>,
    /// Why there is no status.
    pub error: Option<String>,
}

/// How the cluster is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterStatus {
    /// The cluster.
    pub cluster: ClusterId,
    /// Who answered.
    pub answered_by: NodeId,
    /// Every member.
    pub nodes: Vec<NodeReport>,
    /// What the file system holds; none when its namespace has no leader.
    pub files: Option<Usage>,
    /// The names of the keyspaces, by their groups.
    pub keyspaces: BTreeMap<GroupId, String>,
}

impl ClusterStatus {
    /// The leader of a group: what the replica with the highest term says.
    pub fn leader(&self, group: GroupId) -> Option<NodeId> {
        let replicas = self.nodes.iter().filter_map(|node| node.status.as_ref());
        let reports = replicas.flat_map(|status| &status.groups);
        reports
            .filter(|report| report.group == group && report.leader.is_some())
            .max_by_key(|report| report.term)
            .and_then(|report| report.leader)
    }

    /// What a group is called in tables.
    pub fn group_name(&self, group: GroupId) -> String {
        self.keyspaces.get(&group).cloned().unwrap_or_else(|| group_name(group))
    }

    /// Groups that some node reports, ascending.
    pub fn groups(&self) -> Vec<GroupId> {
        let replicas = self.nodes.iter().filter_map(|node| node.status.as_ref());
        let mut groups: Vec<GroupId> =
            replicas.flat_map(|status| status.groups.iter().map(|report| report.group)).collect();
        groups.sort_unstable();
        groups.dedup();
        groups
    }
}
