//! What the status alone shows.

use std::collections::BTreeMap;

use onefold_types::{GroupId, NodeId};

use super::Severity::{Failure, Warning};
use super::{Check, Finding};
use crate::words::{bytes, counted, duration};
use crate::{ClusterReport, NodeState};

/// Seconds that a disk may take for one write before somebody should look at it.
const WRITING_S_MAX: u64 = 3;

/// What is said of under-replicated chunks where the leader of the files does not tell what they wait for.
pub(super) const UNDER_REPLICATED_REMEDY: &str = "they are repaired as soon as their nodes are no longer waited for, if other nodes or disks have room";

/// Each of these is among the [`troubles`](super::troubles), and so changes the exit code of `onefold status`.
pub(super) fn judge(cluster: &ClusterReport) -> Vec<Finding> {
    let mut found = Vec::new();
    let leaders = cluster.leaders();
    let members = members(cluster);
    let is_led = |group: &GroupId| leaders.contains_key(group) && has_majority(cluster, *group);
    let all_are_led = members.keys().all(is_led);
    let all_answer = cluster.statuses().count() == cluster.nodes.len();
    let forked = super::rollbacks::forked_nodes(cluster);
    for node in cluster.nodes.iter().filter(|node| node.status.is_none()) {
        let (node, reason) = (node.node, node.error.as_deref().unwrap_or("no reason given"));
        let problem = format!("node {node} does not answer: {reason}");
        let remedy = match leaders.get(&GroupId::SYSTEM).filter(|_| is_led(&GroupId::SYSTEM)) {
            _ if forked.contains(&node) => "keep its disks, and first get its other history out".to_owned(),
            Some(_) if all_are_led && is_removal_stuck(cluster, node) => format!("start it, since its removal waits for chunks of which no other node has an intact copy. If it is gone for good, `onefold fs unavailable` lists the files that are lost, and `onefold node remove {node} --force` ends the removal"),
            Some(_) if all_are_led => format!("start it; if it is gone for good, run `onefold node remove {node}`"),
            Some(_) => "start it; if it is gone for good, keep its disks, and run `onefold node revive` before you remove any node".to_owned(),
            None => "start it, with --join if the others have new addresses; if a majority is gone for good, start all survivors and run `onefold node revive`, or promote a standby. The last resorts are --force-new-cluster, and restoring a backup into a new cluster".to_owned(),
        };
        found.push(Finding::new(Failure, Check::Nodes, problem, &remedy).at(node));
    }
    for node in cluster.statuses().filter(|node| node.log_writing_s >= WRITING_S_MAX) {
        let problem = format!(
            "the disk of node {} has not finished a write for {} s; the node leads nothing until it \
             does",
            node.node, node.log_writing_s
        );
        let remedy = "look for errors of that disk in the kernel's log";
        found.push(Finding::new(Failure, Check::Disk, problem, remedy).at(node.node));
    }
    for member in cluster.nodes.iter().filter(|member| member.has_damaged_table) {
        found.push(damaged_table(cluster, member.node));
    }
    for (group, members) in members {
        let is_led = leaders.contains_key(&group);
        if !is_led && members.is_empty() && all_answer && cluster.active_groups.contains(&group) {
            found.push(without_replica(cluster, group));
        } else if !is_led {
            let name = cluster.title_of(group);
            let voters = if cluster.nodes.len() > 5 { "its nodes" } else { "the nodes" };
            let problem = format!("{name} has no leader: a majority of {voters} must run");
            let remedy = "start them, and see that they reach each other; if they are gone for good, run `onefold node revive`";
            found.push(Finding::new(Failure, Check::Leaders, problem, remedy));
        }
        found.extend(lost_state(cluster, group, members));
    }
    found.extend(chunks(cluster, all_answer && all_are_led));
    let servers = cluster.files.iter().flat_map(|files| &files.servers);
    for server in servers.filter(|server| server.is_full) {
        let (node, free) = (server.node, bytes(server.free_bytes));
        let (problem, remedy) = match (server.used_bytes, server.free_bytes) {
            (0, 0) => (
                format!("node {node} has no disk in service that has room"),
                "`onefold disk list` says why",
            ),
            _ => (
                format!("the disk of node {node} is full, {free} are free"),
                "add disks or nodes, make room there, or delete files",
            ),
        };
        let problem = format!("{problem}: it takes no new chunks");
        found.push(Finding::new(Failure, Check::Space, problem, remedy).at(node));
    }
    found
}

/// Whether a silent node is being removed, and cannot leave although all others answer.
fn is_removal_stuck(cluster: &ClusterReport, node: NodeId) -> bool {
    let Some(files) = &cluster.files else { return false };
    let Some(chunks_left) = files.leaving.get(&node) else { return false };
    let member = cluster.registry.iter().find(|member| member.node == node);
    let is_removing = member.is_some_and(|member| member.state == NodeState::Removing);
    let is_only_silent_one = cluster.statuses().count() + 1 == cluster.nodes.len();
    is_removing && is_only_silent_one && (1..=files.chunks_unavailable).contains(chunks_left)
}

/// The check of files has a result for every group only if `all_leaders_answer`.
fn chunks(cluster: &ClusterReport, all_leaders_answer: bool) -> Option<Finding> {
    let clean_check = cluster.file_check().filter(|check| all_leaders_answer && check.is_clean());
    let clean_age_s = clean_check.map(|check| check.age_s);
    let (severity, problem, remedy) = match (&cluster.files, clean_age_s) {
        (None, _) => (
            Failure,
            "the file system does not answer".to_owned(),
            "it does once the group files has a leader",
        ),
        (Some(files), Some(0)) if files.chunks_unavailable > 0 => (
            Warning,
            format!(
                "every file can be read, but the cluster has no intact copy of {} on a working disk",
                counted(files.chunks_unavailable, "chunk")
            ),
            "bring back the disks that have failed, if there are any. Only removed files and unfinished uploads have lost data, and this ends when those expire",
        ),
        // A check of many files, or across distant zones, takes over a second. Files may have been lost since it began.
        (Some(files), Some(age_s)) if files.chunks_unavailable > 0 => (
            Failure,
            format!(
                "the cluster has no intact copy of {} on a working disk; every file could be read {} ago",
                counted(files.chunks_unavailable, "chunk"),
                duration(age_s)
            ),
            "bring back the nodes and disks that are missing, and restore the files that `onefold fs unavailable` lists. If it lists none, only removed files and unfinished uploads have lost data, and this ends when those expire",
        ),
        (Some(files), _) if files.chunks_unavailable > 0 => (
            Failure,
            format!(
                "{} chunks have no replica on a running node, or too few fragments",
                files.chunks_unavailable
            ),
            "bring back the nodes and disks that hold them; if none is missing or they are gone for good, restore the files from a backup. `onefold fs unavailable` lists them",
        ),
        (Some(files), _) if files.chunks_under_replicated > 0 => (
            Warning,
            format!(
                "the cluster has {}",
                counted(files.chunks_under_replicated, "under-replicated chunk")
            ),
            UNDER_REPLICATED_REMEDY,
        ),
        (Some(_), _) => return None,
    };
    Some(Finding::new(severity, Check::Replicas, problem, remedy))
}

/// Whether most voters of a group answer. A leader that has lost them goes on for some seconds.
fn has_majority(cluster: &ClusterReport, group: GroupId) -> bool {
    let answers = |voter: &&NodeId| cluster.statuses().any(|status| status.node == **voter);
    let replicas = cluster.statuses().flat_map(|status| &status.groups);
    replicas.filter(|replica| replica.group == group).any(|replica| {
        let voters = &replica.members.voters;
        2 * voters.iter().filter(answers).count() > voters.len()
    })
}

/// For each group, its members that answer, and whether each has lost the group's state.
///
/// Most nodes lack most groups. One that no node reports is listed if it should be serving, or while nodes are
/// silent, which may be all of its holders; otherwise it is a keyspace that comes or goes.
fn members(cluster: &ClusterReport) -> BTreeMap<GroupId, Vec<(NodeId, bool)>> {
    let mut groups =
        BTreeMap::from_iter(cluster.active_groups.iter().map(|group| (*group, Vec::new())));
    if cluster.nodes.iter().any(|node| node.status.is_none()) {
        let own = [GroupId::SYSTEM, GroupId::KV, GroupId::NAMESPACE];
        groups.extend(own.iter().chain(cluster.keyspaces.keys()).map(|group| (*group, Vec::new())));
    }
    for node in cluster.statuses() {
        for report in &node.groups {
            let member =
                report.members.contains(node.node).then_some((node.node, report.is_state_lost));
            groups.entry(report.group).or_default().extend(member);
        }
    }
    groups
}

fn damaged_table(cluster: &ClusterReport, node: NodeId) -> Finding {
    let problem = format!("the table of node {node} is damaged, so some reads fail there");
    let remedy = if cluster.nodes.len() > 1 {
        "restart that node alone while all others run; it then gets a new table from them"
    } else {
        "stop the node, and run `onefold node repair` on its data directory"
    };
    Finding::new(Failure, Check::Disk, problem, remedy).at(node)
}

/// A group whose nodes have all been removed.
fn without_replica(cluster: &ClusterReport, group: GroupId) -> Finding {
    let name = cluster.shown_name(group);
    let give_up = if group.is_keyspace() {
        format!("kv keyspace remove {name} --force")
    } else {
        format!("fs groups --give-up {name}")
    };
    let problem = format!("no node has a replica of {name}, so nothing in it can be read");
    let remedy = format!(
        "if the data directories of its removed nodes still exist, save them with `onefold backup create TARGET \
         --data-dir DIR --allow-missing`. Then run `onefold {give_up}`, and restore from a backup or a standby"
    );
    Finding::new(Failure, Check::Leaders, problem, &remedy)
}

/// Which nodes have lost what a group had stored, and what becomes of it.
fn lost_state(
    cluster: &ClusterReport,
    group: GroupId,
    members: Vec<(NodeId, bool)>,
) -> Option<Finding> {
    let (lost, whole): (Vec<_>, Vec<_>) = members.into_iter().partition(|(_, is_lost)| *is_lost);
    let (first, _) = lost.first()?;
    let name = cluster.title_of(group);
    if whole.is_empty() {
        let problem = format!("no node that answers has the data of {name} any more");
        let remedy = "start one that has it, with its whole data directory";
        return Some(Finding::new(Failure, Check::Replicas, problem, remedy));
    }
    let (lost, all) = (lost.len(), lost.len() + whole.len());
    let problem =
        format!("{lost} of {all} nodes have lost the data of {name}, node {first} for one");
    Some(Finding::new(Warning, Check::Replicas, problem, "they get it from the others"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_group_that_no_node_holds_fails_unless_it_comes_or_goes() {
        let group = GroupId::of_namespace(2, 17);
        let mut cluster = ClusterReport::default();
        cluster.keyspaces.insert(group, "files/2".to_owned());
        let failure = without_replica(&cluster, group);
        assert!(!judge(&cluster).contains(&failure));
        cluster.active_groups.push(group);
        assert!(judge(&cluster).contains(&failure));
    }
}
