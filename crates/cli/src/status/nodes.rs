//! The nodes in `onefold status`: a row for each, or a summary of many.

use std::collections::BTreeMap;

use onefold_admin::{ClusterReport, MemberReport, NodeStatus, Role};
use onefold_types::{GroupId, NodeId};

use crate::output::{Format, bytes, plain, print_rows};

/// Up to so many nodes, a table of all fits on a screen.
pub const SMALL_CLUSTER_NODES_MAX: usize = 20;

/// Keyspaces that a row names; further ones are only counted.
const KEYSPACES_SHOWN_MAX: usize = 4;

pub(super) fn print_table(status: &ClusterReport) -> anyhow::Result<()> {
    let head = ["node", "state", "peer", "etcd", "s3", "http", "leads", "log", "table"];
    let leaders = status.leaders();
    print_rows(Format::Table, &head, &status.nodes, |node| cells(status, &leaders, node))?;
    println!();
    Ok(())
}

fn cells(
    cluster: &ClusterReport,
    leaders: &BTreeMap<GroupId, NodeId>,
    report: &MemberReport,
) -> Vec<String> {
    let mut cells = vec![report.node.to_string()];
    let Some(status) = &report.status else {
        cells.extend(["no answer".to_owned(), report.address.clone()]);
        cells.resize(9, String::new());
        return cells;
    };
    cells.extend([
        "ready".to_owned(),
        report.address.clone(),
        status.etcd.clone(),
        status.s3.clone(),
        status.http.clone(),
        names(led(status, leaders), |group| cluster.shown_name(group)),
        bytes(status.log_bytes),
        bytes(status.table_bytes),
    ]);
    cells
}

/// The groups that a node leads. One that was cut off may still claim others.
fn led(node: &NodeStatus, leaders: &BTreeMap<GroupId, NodeId>) -> impl Iterator<Item = GroupId> {
    let claimed = node.groups.iter().filter(|report| report.role == Role::Leader);
    claimed.map(|report| report.group).filter(|group| leaders.get(group) == Some(&node.node))
}

/// A few lines, however many nodes and keyspaces there are.
pub(super) fn summary(status: &ClusterReport) -> Vec<String> {
    let answering: Vec<_> = status.statuses().collect();
    let leaders = status.leaders();
    let range = |of: &dyn Fn(&NodeStatus) -> u64, show: fn(u64) -> String| {
        let values = || answering.iter().map(|node| of(node));
        let (least, most) = (values().min().unwrap_or(0), values().max().unwrap_or(0));
        if least == most { show(most) } else { format!("{} to {}", show(least), show(most)) }
    };
    let mut lines = vec![
        format!(
            "{} of {} nodes are ready; `onefold status --all` lists them",
            answering.len(),
            status.nodes.len()
        ),
        format!(
            "a node holds {} groups and leads {}; its log takes {}, its table {}",
            range(&|node| node.groups.len() as u64, |count| count.to_string()),
            range(&|node| led(node, &leaders).count() as u64, |count| count.to_string()),
            range(&|node| node.log_bytes, bytes),
            range(&|node| node.table_bytes, bytes),
        ),
    ];
    for (group, leader) in leaders.iter().filter(|(group, _)| !group.is_in_catalog()) {
        let of_leader =
            answering.iter().filter(|node| node.node == *leader).flat_map(|node| &node.groups);
        let voters = of_leader
            .filter(|report| report.group == *group)
            .flat_map(|report| &report.members.voters);
        let voters: Vec<_> = voters.map(ToString::to_string).collect();
        let name = plain(status.shown_name(*group));
        lines.push(match voters.is_empty() {
            true => format!("{name} is led by node {leader}"),
            false => {
                format!("{name} is led by node {leader}, with the voters {}", voters.join(" "))
            }
        });
    }
    if !status.keyspaces.is_empty() {
        let with_leader =
            status.keyspaces.keys().filter(|group| leaders.contains_key(group)).count();
        lines.push(format!(
            "{with_leader} of {} further groups have a leader",
            status.keyspaces.len()
        ));
    }
    lines
}

/// The names of groups, as far as a row has room for them.
pub fn names(groups: impl Iterator<Item = GroupId>, name: impl Fn(GroupId) -> String) -> String {
    let groups: Vec<_> = groups.collect();
    let own = groups.iter().filter(|group| !group.is_in_catalog()).count();
    let shown = own + KEYSPACES_SHOWN_MAX;
    let mut names: Vec<_> = groups.iter().take(shown).map(|group| name(*group)).collect();
    if groups.len() > shown {
        names.push(format!("+{}", groups.len() - shown));
    }
    names.join(" ")
}
