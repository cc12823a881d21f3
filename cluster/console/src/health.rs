//! What the page shows of the cluster's report: `POST /api/call/health`.

use std::collections::BTreeMap;

use onefold_admin::doctor::judge_report;
use onefold_admin::{ClusterReport, GetClusterReport, ReportParts, Role};
use onefold_types::tagged::Tagged;
use onefold_types::{GroupId, NodeId};
use serde_json::{Value, json};

use crate::calls::Calls;
use crate::reply::Refusal;

impl Calls {
    /// In a large cluster it may be some seconds old, since all open pages share one round of calls.
    pub(crate) async fn report(&self) -> Result<ClusterReport, Refusal> {
        let mut parts = ReportParts::for_doctor();
        parts.may_be_recent = true;
        let request = Tagged::new(&parts);
        let answer = self.ask::<GetClusterReport>(&request).await?;
        answer.decode().map_err(Refusal::unavailable)
    }
}

/// What `onefold status` calls the groups of one node.
fn group_names(report: &ClusterReport, node: Option<NodeId>) -> BTreeMap<GroupId, String> {
    let status = report.statuses().find(|status| Some(status.node) == node);
    let replicas = status.iter().flat_map(|status| &status.groups);
    replicas.map(|replica| (replica.group, report.shown_name(replica.group))).collect()
}

/// The findings and the nodes. Only the node that is `shown` keeps its groups and disks; the others' are counted.
pub(crate) fn for_page(mut report: ClusterReport, shown: Option<NodeId>) -> Value {
    let findings = judge_report(&report);
    let group_names = group_names(&report, shown);
    let mut nodes = Vec::new();
    let mut groups = BTreeMap::new();
    let mut keyspaces = BTreeMap::new();
    let mut failed_disks = BTreeMap::new();
    let mut shown_disks = None;
    for mut member in report.nodes {
        let is_shown = shown == Some(member.node);
        if let Some(status) = &mut member.status {
            let leads = status.groups.iter().filter(|group| group.role == Role::Leader).count();
            groups.insert(member.node, json!({ "holds": status.groups.len(), "leads": leads }));
            if !is_shown {
                status.groups.clear();
            }
            for replica in &status.groups {
                if let Some(name) = report.keyspaces.remove(&replica.group) {
                    keyspaces.insert(replica.group, name);
                }
            }
        }
        if let Some(disks) = &member.disks {
            let failed = disks.iter().filter(|disk| disk.state.is_out_of_service()).count();
            failed_disks.insert(member.node, failed);
        }
        if is_shown {
            shown_disks = member.disks.take();
        }
        nodes.push(json!({
            "node": member.node,
            "address": member.address,
            "status": member.status,
            "error": member.error,
            "processor": member.processor,
            "memory": member.memory,
        }));
    }
    for known in &mut report.registry {
        known.groups.clear();
    }
    let mounts = report.mounts.unwrap_or_default();
    json!({
        "findings": findings,
        "status": {
            "cluster": report.cluster,
            "answered_by": report.answered_by,
            "nodes": nodes,
            "files": report.files,
            "keyspaces": keyspaces,
        },
        "members": report.registry,
        "groups": groups,
        "group_names": group_names,
        "disks": shown_disks,
        "failed_disks": failed_disks,
        "redundancy": report.redundancy,
        "waiting_chunks": report.delays.unwrap_or_default().waiting,
        "mounts": mounts.live,
        "deliveries": report.notifications.unwrap_or_default().listed,
    })
}
