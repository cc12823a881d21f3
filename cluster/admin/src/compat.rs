//! The status as the releases up to 0.3.0 have it. These types cannot grow. They are made from a
//! [`ClusterReport`] for older programs, and turned into one where an older node has answered.

use std::collections::BTreeMap;

use onefold_files::storage::Redundancy;
use onefold_files::{DiskInfo, Usage};
use onefold_transport::methods;
use onefold_types::{ClusterId, GroupId, NodeId};
use serde::{Deserialize, Serialize};

use crate::status::leaders;
use crate::{
    ClusterReport, ForcedCluster, MemberReport, NodeStatus, Ownerless, WorkerStatus, group_name,
};

methods! {
    /// Asks any node for the status of all.
    322 pub GetClusterStatus "node.cluster_status" () => ClusterStatus, Monitor on Cluster;
    /// Asks a node for its own background workers. A node of 0.2.0 does not know it.
    380 pub GetWorkers "node.workers" () => Vec<WorkerStatus>, Monitor on Cluster;
    /// Has a node ask all others. It answers without a majority, too. A node of 0.2.0 does not know it.
    381 pub GetStatusDetails "node.status_details" () => StatusDetails, Monitor on Cluster;
    /// The cluster's status in the scope [`Problems`](crate::StatusScope::Problems). A node of 0.2.0 does not know it.
    383 pub GetBriefStatus "cluster.brief_status" () => ClusterStatus, Monitor on Cluster;
}

/// One node as the answering node sees it. [`MemberReport`] has more.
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

/// How the cluster is. [`ClusterReport`] has more.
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
        leaders(self.nodes.iter().filter_map(|node| node.status.as_ref()))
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

impl From<ClusterReport> for ClusterStatus {
    fn from(report: ClusterReport) -> Self {
        let released = |member: MemberReport| NodeReport {
            node: member.node,
            address: member.address,
            status: member.status,
            error: member.error,
        };
        Self {
            cluster: report.cluster,
            answered_by: report.answered_by,
            nodes: report.nodes.into_iter().map(released).collect(),
            files: report.files,
            keyspaces: report.keyspaces,
        }
    }
}

impl From<ClusterStatus> for ClusterReport {
    fn from(status: ClusterStatus) -> Self {
        let member = |released: NodeReport| MemberReport {
            node: released.node,
            address: released.address,
            status: released.status,
            error: released.error,
            ..MemberReport::default()
        };
        Self {
            cluster: status.cluster,
            answered_by: status.answered_by,
            nodes: status.nodes.into_iter().map(member).collect(),
            files: status.files,
            keyspaces: status.keyspaces,
            ..Self::default()
        }
    }
}

/// The background workers of all nodes, and what else an operator should know of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StatusDetails {
    /// By node. One that does not answer, or runs an older release, is left out.
    pub workers: BTreeMap<NodeId, Vec<WorkerStatus>>,
    /// The disks for chunks, of the same nodes.
    pub disks: BTreeMap<NodeId, Vec<DiskInfo>>,
    /// How file data is kept, and what it survives, if the leader of the files says.
    pub redundancy: Option<Redundancy>,
    /// How the cluster was forced, if it was.
    pub forced: Option<ForcedCluster>,
    /// What runs without any user's rights being checked.
    pub ownerless: Ownerless,
}

impl From<&ClusterReport> for StatusDetails {
    fn from(report: &ClusterReport) -> Self {
        let mut workers = BTreeMap::new();
        let mut disks = BTreeMap::new();
        for member in &report.nodes {
            if let Some(of_member) = &member.workers {
                workers.insert(member.node, of_member.clone());
            }
            if let Some(of_member) = &member.disks {
                disks.insert(member.node, of_member.clone());
            }
        }
        Self {
            workers,
            disks,
            redundancy: report.redundancy.clone(),
            forced: report.forced,
            ownerless: report.ownerless.clone().unwrap_or_default(),
        }
    }
}

impl StatusDetails {
    /// Puts these into a report, as far as they are about the cluster or the nodes that it has.
    pub fn add_to(mut self, report: &mut ClusterReport) {
        for member in &mut report.nodes {
            member.workers = self.workers.remove(&member.node);
            member.disks = self.disks.remove(&member.node);
        }
        report.redundancy = self.redundancy;
        report.forced = self.forced;
        report.ownerless = Some(self.ownerless);
    }
}
