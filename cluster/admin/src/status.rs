//! How the whole cluster is.

use std::collections::BTreeMap;

use onefold_files::Usage;
use onefold_transport::methods;
use onefold_types::{ClusterId, GroupId, NodeId};
use serde::{Deserialize, Serialize};

use crate::{NodeStatus, group_name};

methods! {
    /// A node's status with only so much of the keyspaces that it does not hold. A node of 0.2.0 does not know it.
    382 pub GetScopedStatus "node.scoped_status" StatusScope => NodeStatus, Peer on Cluster;
    /// The cluster's status in the scope [`StatusScope::Problems`]. A node of 0.2.0 does not know it.
    383 pub GetBriefStatus "cluster.brief_status" () => ClusterStatus, Monitor on Cluster;
}

/// What [`NodeStatus::serving`] and [`NodeStatus::client_ports`] have. Every node serves all keyspaces, so
/// in full they grow with the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StatusScope {
    /// Nothing.
    Replicas,
    /// Only the ports that are not open.
    Problems,
    /// Only this keyspace.
    Keyspace(GroupId),
    /// All keyspaces.
    Full,
}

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

    /// The [leader](Self::leader) of each group that has one.
    pub fn leaders(&self) -> BTreeMap<GroupId, NodeId> {
        let mut latest = BTreeMap::new();
        for report in self.nodes.iter().flat_map(|node| &node.status).flat_map(|it| &it.groups) {
            if let Some(leader) = report.leader
                && latest.get(&report.group).is_none_or(|(term, _)| *term <= report.term)
            {
                latest.insert(report.group, (report.term, leader));
            }
        }
        latest.into_iter().map(|(group, (_, leader))| (group, leader)).collect()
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
