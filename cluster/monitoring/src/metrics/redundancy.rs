//! `onefold_files_*` on erasure codes, and on what file data survives.

use std::collections::BTreeMap;

use onefold_files::repairs::PatrolMetrics;
use onefold_files::storage::{Redundancy, Storage, Tolerance};
use onefold_metrics::Scope;

pub(super) fn collect(scope: &mut Scope, redundancy: Option<&Redundancy>, degraded_reads: u64) {
    let mut scope = scope.prefixed("files");
    let help = "Pieces that were decoded, since their own fragment was missing or slow.";
    scope.table(&[("reads_degraded_total", help, degraded_reads)]);
    let Some(redundancy) = redundancy else { return };
    let help = "On the leader of the files: data that waits for another code.";
    scope.table(&[("recode_bytes", help, redundancy.bytes_to_recode())]);
    let mut stored = BTreeMap::<Storage, u64>::new();
    redundancy.classes.iter().for_each(|it| *stored.entry(it.code.into()).or_default() += it.bytes);
    for (code, bytes) in stored {
        let help = "On the leader of the files: data in sealed chunks, by how it is stored.";
        scope.labelled(&[("code", &code.to_string())]).table(&[("sealed_bytes", help, bytes)]);
    }
    let Some(Tolerance { disks, nodes, racks, zones, .. }) = redundancy.tolerance else { return };
    for (domain, count) in [("disk", disks), ("node", nodes), ("rack", racks), ("zone", zones)] {
        let help = "On the leader of the files: how many may still fail with all files readable and writable.";
        scope.labelled(&[("domain", &domain)]).table(&[("failures_tolerated", help, count.into())]);
    }
}

pub(super) fn collect_patrol(scope: &mut Scope, patrol: Option<PatrolMetrics>) {
    let Some(patrol) = patrol else { return };
    scope.prefixed("files").table(&[
        (
            "replicas_lost",
            "On the leader of the files: replicas and fragments that nodes have lost, and that are not replaced yet.",
            patrol.lost_files,
        ),
        (
            "patrol_by_digests",
            "On the leader of the files: 1 if it compares digests, 0 while nodes report all their chunks.",
            patrol.compares_digests.into(),
        ),
        (
            "patrol_pending_nodes",
            "On the leader of the files: nodes that it has not compared since its election, or since their disks changed.",
            patrol.pending_nodes,
        ),
        (
            "patrol_reported_total",
            "On the leader of the files: replicas and fragments that nodes have reported because digests differed.",
            patrol.reported_files,
        ),
    ]);
}
