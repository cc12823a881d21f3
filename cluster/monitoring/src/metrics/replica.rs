//! `onefold_replica_*`, `onefold_snapshot_*` and `onefold_raft_*`: the host of the Raft groups, its
//! snapshot transfers, and each group.

use std::collections::BTreeMap;

use onefold_admin::group_name;
use onefold_metrics::Scope;
use onefold_replica::{GroupStatus, HostMetrics, Role, SnapshotMetrics};
use onefold_types::{GroupId, NodeId};

/// `names` has those of the keyspaces.
pub(super) fn collect(
    scope: &mut Scope,
    host: &HostMetrics,
    groups: &[GroupStatus],
    names: &BTreeMap<GroupId, String>,
) {
    scope.prefixed("replica").table(&host.node.each());
    collect_snapshots(&mut scope.prefixed("snapshot"), &host.snapshots);
    let mut raft = scope.prefixed("raft");
    for status in groups {
        let name = names.get(&status.group).cloned().unwrap_or_else(|| group_name(status.group));
        let mut scope = raft.labelled(&[("group", &name)]);
        collect_group(&mut scope, status);
        if let Some(counters) = host.groups.get(&status.group) {
            scope.table(&counters.each());
        }
    }
}

fn collect_group(scope: &mut Scope, status: &GroupStatus) {
    scope.gauge("is_leader", "1 on the group's leader.", status.role == Role::Leader);
    let help = "The group's leader as this node knows it; 0 if it knows none.";
    scope.gauge("leader_node", help, status.leader.map_or(0, NodeId::get));
    scope.gauge("term", "This replica's current term.", status.term.get());
    scope.gauge("last_index", "The last index of this replica's log.", status.last.get());
    scope.gauge("voters", "Members with a vote.", status.voters.len());
    scope.gauge("learners", "Members without a vote.", status.learners.len());
    scope.gauge("is_quiet", "1 while the group is idle and sends nothing.", status.is_quiet);
    let help = "1 while this replica has lost its state and waits for a snapshot.";
    scope.gauge("is_state_lost", help, status.is_state_lost);
    for (member, progress) in status.progress.iter().flatten() {
        let mut scope = scope.labelled(&[("member", member)]);
        let help = "On the leader: entries that the `member` lacks.";
        scope.gauge("member_lag_entries", help, progress.lag);
        let help = "On the leader: 1 if the `member` responded recently.";
        scope.gauge("member_is_active", help, progress.is_active);
    }
}

fn collect_snapshots(scope: &mut Scope, counts: &SnapshotMetrics) {
    scope.table(&[
        ("pieces_sent_total", "Snapshot pieces that followers accepted.", counts.pieces_sent),
        ("sent_bytes_total", "Bytes of the pieces that followers accepted.", counts.bytes_sent),
        ("delivered_total", "Snapshots that followers received completely.", counts.delivered),
        ("interrupted_total", "Transfers that ended early and were retried.", counts.interrupted),
        ("pieces_received_total", "Snapshot pieces written here.", counts.pieces_received),
        ("received_bytes_total", "Bytes of the pieces written here.", counts.bytes_received),
        (
            "pieces_refused_total",
            "Pieces refused here: a wrong checksum, number, total or content.",
            counts.pieces_refused,
        ),
        ("resumed_total", "Transfers resumed where an earlier attempt stopped.", counts.resumed),
        ("given_up_total", "Transfers to this node that were abandoned.", counts.given_up),
    ]);
}
