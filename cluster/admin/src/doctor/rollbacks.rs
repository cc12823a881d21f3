//! Whether machines run on older disks than the cluster has had.

use std::collections::BTreeSet;

use super::{Check, Finding, Severity};
use crate::ClusterReport;

const FORK_REMEDY: &str = "keep all data directories. If older disks were attached by mistake, attach the right ones. \
    Otherwise run `onefold backup create rescued --data-dir DIR --allow-missing` on the node that has stopped, restore \
    what you need from that backup, and only then run `onefold node repair --renew --data-dir DIR` there";

const ROLLBACK_REMEDY: &str = "start the nodes on their newest data directories, which brings the newer files back. If \
    they run on those already, or those are gone for good, `onefold node revive --accept-rollback` gives these files up";

/// Nodes that hold another history, and metadata of files that is older than the chunks.
pub(super) fn judge(cluster: &ClusterReport) -> Vec<Finding> {
    let failure =
        |problem, remedy| Finding::new(Severity::Failure, Check::Replicas, problem, remedy);
    let forked = BTreeSet::from_iter(cluster.nodes.iter().flat_map(|member| &member.forked_nodes));
    let mut found = Vec::new();
    for &node in forked {
        let is_member = cluster.nodes.iter().any(|member| member.node == node);
        // A node that the registry has never had joined in the other history.
        let is_stranger =
            !cluster.registry.is_empty() && cluster.registry.iter().all(|known| known.node != node);
        if !is_member && !is_stranger {
            continue;
        }
        let problem = format!(
            "node {node} holds another history than other nodes, since some machines were started from older disks or \
             snapshots; it may have writes that the cluster has lost"
        );
        found.push(failure(problem, FORK_REMEDY).at(node));
    }
    if cluster.nodes.iter().any(|member| member.has_seen_rollback) {
        let problem = "the disks have chunks that are newer than the metadata of files, so nodes were started from \
                       older data directories; no chunk is deleted meanwhile";
        found.push(failure(problem.to_owned(), ROLLBACK_REMEDY));
    }
    found
}
