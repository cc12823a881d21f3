//! Whether machines run on older disks than the cluster has had.

use std::collections::BTreeSet;

use onefold_types::{GroupId, NodeId, RECOVERED_PREFIX};

use super::{Check, Finding, Severity};
use crate::{ClusterReport, Rollback};

const FORK_REMEDY: &str = "keep all data directories. If older disks were attached by mistake, attach the right \
    ones. Otherwise remove again the users, access keys and rights that were removed since, run `onefold backup \
    create rescued --data-dir DIR --allow-missing` on the node that has stopped, restore what you need from that \
    backup, and only then run `onefold node repair --renew --data-dir DIR --join RUNNING_NODE` there. If no node has \
    stopped and groups have no leader, run `onefold node revive`. If that node is gone for good, `onefold node \
    revive --accept-rollback` gives its writes up";

const ROLLBACK_REMEDY: &str = "start the nodes on their newest data directories, which brings the lost writes back, \
    or restore those from a backup or a standby, and remove again the users, access keys and rights that were \
    removed since. After that, or if no copy is left, run `onefold node revive --accept-rollback`, which gives up \
    what is still missing";

/// Nodes that hold another history, groups that have lost writes, and metadata of files that is older than the chunks.
pub(super) fn judge(cluster: &ClusterReport) -> Vec<Finding> {
    let failure =
        |problem, remedy| Finding::new(Severity::Failure, Check::Replicas, problem, remedy);
    let mut found = Vec::new();
    for node in forked_nodes(cluster) {
        let problem = format!(
            "node {node} holds another history than other nodes, since some machines were started from older disks or \
             snapshots; it may have writes that the cluster has lost"
        );
        found.push(failure(problem, FORK_REMEDY).at(node));
    }
    for rollback in &cluster.rollbacks {
        // The finding below speaks for the root.
        if let Rollback::OfGroup(group) = *rollback
            && group != GroupId::NAMESPACE
        {
            let subject = match cluster.keyspaces.get(&group).filter(|_| group.is_keyspace()) {
                Some(name) => format!("the keyspace {name}"),
                None => format!("the group {group}"),
            };
            let problem = format!(
                "{subject} has lost writes, since all its nodes were started from older data directories"
            );
            found.push(failure(problem, ROLLBACK_REMEDY));
        }
    }
    if cluster.nodes.iter().any(|member| member.has_seen_rollback) {
        let problem = "the disks with chunks are newer than the metadata of files, so nodes were started from older \
                       data directories; no chunk is deleted meanwhile";
        found.push(failure(problem.to_owned(), ROLLBACK_REMEDY));
    }
    found
}

/// A fork whose node has been renewed or removed since, so that nothing else tells of the rollback.
pub(super) fn judge_unaccepted(cluster: &ClusterReport) -> Option<Finding> {
    let is_gone = |node| cluster.nodes.iter().all(|member| member.node != node);
    let mut forks = cluster.rollbacks.iter();
    let has_fork =
        forks.any(|rollback| matches!(*rollback, Rollback::ForkOf(node) if is_gone(node)));
    let problem = "machines were started from older disks or snapshots, and that rollback is not accepted yet";
    let remedy = "keep `set-aside/` on a renewed node, which may have the last copy of the lost writes. Remove again \
                  the users, access keys and rights that were removed since those disks, and check the retention \
                  of backups; then run `onefold node revive --accept-rollback`";
    (has_fork && forked_nodes(cluster).is_empty())
        .then(|| Finding::new(Severity::Warning, Check::Replicas, problem.to_owned(), remedy))
}

/// Keyspaces and buckets that a rollback or a revival has left without a name of their own.
pub(super) fn judge_recovered(cluster: &ClusterReport) -> Vec<Finding> {
    let warning =
        |problem, remedy| Finding::new(Severity::Warning, Check::Replicas, problem, remedy);
    let mut found = Vec::new();
    for name in cluster.keyspaces.values().filter(|name| name.starts_with(RECOVERED_PREFIX)) {
        let problem = format!(
            "the cluster's records had lost a keyspace that nodes still held; it is now called {name}"
        );
        found.push(warning(
            problem,
            "copy what you need into another keyspace, and only then delete this one",
        ));
    }
    if cluster.recovered_buckets > 0 {
        let problem = format!(
            "two groups each had a copy of a bucket, and either may have files that the other lacks; the name of the \
             second copy begins with {RECOVERED_PREFIX}"
        );
        let remedy =
            "find it with `onefold fs ls /`, copy what you need from it, and only then remove it";
        found.push(warning(problem, remedy));
    }
    found
}

/// The members that others see with another history, and the nodes that have stopped for that reason.
pub(super) fn forked_nodes(cluster: &ClusterReport) -> BTreeSet<NodeId> {
    let member = |node| cluster.nodes.iter().find(|member| member.node == node);
    let seen = cluster.nodes.iter().flat_map(|witness| witness.forked_nodes.iter().copied());
    let mut forked = BTreeSet::from_iter(seen.filter(|node| member(*node).is_some()));
    for rollback in &cluster.rollbacks {
        let Rollback::ForkOf(node) = *rollback else { continue };
        // A node that the registry has never had joined in the other history.
        let is_stranger =
            !cluster.registry.is_empty() && cluster.registry.iter().all(|known| known.node != node);
        if is_stranger || member(node).is_some_and(|member| member.status.is_none()) {
            forked.insert(node);
        }
    }
    forked
}
