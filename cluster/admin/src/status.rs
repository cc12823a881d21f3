//! The short status of a node, by which the controller decides. Operators get [reports](crate::ClusterReport).

use std::collections::BTreeMap;

use onefold_transport::methods;
use onefold_types::{GroupId, NodeId};
use serde::{Deserialize, Serialize};

use crate::NodeStatus;

methods! {
    /// A node's status with only so much of the keyspaces that it does not hold. A node of 0.2.0 does not know it.
    382 pub GetScopedStatus "node.scoped_status" StatusScope => NodeStatus, Peer on Cluster;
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

/// The leader of each group that has one: what the replica with the highest term says.
pub(crate) fn leaders<'a>(
    statuses: impl Iterator<Item = &'a NodeStatus>,
) -> BTreeMap<GroupId, NodeId> {
    let mut latest = BTreeMap::new();
    for report in statuses.flat_map(|status| &status.groups) {
        if let Some(leader) = report.leader
            && latest.get(&report.group).is_none_or(|(term, _)| *term <= report.term)
        {
            latest.insert(report.group, (report.term, leader));
        }
    }
    latest.into_iter().map(|(group, (_, leader))| (group, leader)).collect()
}
