//! `onefold status --output json`. A field that was released keeps its name and type; what no node has told is
//! `null`.

use onefold_admin::{ClusterReport, ForcedCluster, MemberReport};
use serde_json::{Value, json};

use super::{StatusArgs, live_mounts, placement_of};
use crate::fs::mount;

pub(super) fn of_cluster(report: &ClusterReport, arguments: &StatusArgs) -> Value {
    let nodes: Vec<Value> = report.nodes.iter().map(of_member).collect();
    let mounts: Vec<Value> = live_mounts(report).iter().map(mount::as_json).collect();
    let mut value = json!({
        // The number does not fit into what many readers of JSON take for numbers.
        "cluster": report.cluster.to_string(),
        "answered_by": report.answered_by,
        "files": report.files,
        "file_check": report.file_check(),
        "keyspaces": report.keyspaces,
        "redundancy": report.redundancy,
        "namespace_tolerance": report.namespace_tolerance(),
        "ownerless": report.ownerless,
        "forced": report.forced.map(of_forced),
        "full_nodes": report.full_nodes,
        "placement": placement_of(report),
        "delays": report.delays,
        "mounts": mounts,
        "notifications": report.notifications,
        "imports": report.imports,
        "zones": report.zones(),
        "misplaced_leaders": Vec::from_iter(report.misplaced_leaders()),
    });
    // The macro would copy them.
    value["nodes"] = Value::Array(nodes);
    if arguments.placement {
        value["busiest_buckets"] = json!(report.busiest_buckets);
    }
    if let Some(Ok(events)) = &report.events {
        value["events"] = json!(events);
    }
    value
}

fn of_member(member: &MemberReport) -> Value {
    json!({
        "node": member.node,
        "address": member.address,
        "status": member.status,
        "error": member.error,
        "disks": member.disks,
        "workers": member.workers,
        "memory": member.memory,
        "processor": member.processor,
        "relays": member.zone.as_ref().map(|zone| &zone.relays),
    })
}

fn of_forced(forced: ForcedCluster) -> Value {
    let mut value = json!(forced);
    value["former"] = forced.former.to_string().into();
    value
}
