//! `onefold_node_*`, `onefold_table_*` and `onefold_cluster_*`: the node as a whole, its disk and its cluster.

use onefold_admin::doctor::Disk;
use onefold_admin::{LEVEL, Ownerless};
use onefold_metrics::Scope;
use onefold_types::ClusterTime;

use crate::space::DataDirSpace;

pub(super) fn collect(
    scope: &mut Scope,
    uptime_s: u64,
    clock_s: u64,
    certificate_expiry_s: Option<u64>,
) {
    let mut scope = scope.prefixed("node");
    scope.gauge("uptime_seconds", "Seconds since the process started.", uptime_s);
    scope.gauge("time_seconds", "The node's clock, as Unix time.", clock_s);
    scope.gauge("level", "The newest feature level that this build supports.", u64::from(LEVEL));
    if let Some(expiry_s) = certificate_expiry_s {
        let help = "When the first of the certificates in use expires, as Unix time.";
        scope.gauge("certificate_expiry_seconds", help, expiry_s);
    }
}

pub(super) fn collect_time(scope: &mut Scope, time: ClusterTime) {
    let earliest_ms = time.earliest().get();
    let doubt_ms = time.latest().get() - earliest_ms;
    scope.prefixed("cluster").table(&[
        ("time_seconds", "The time by which files expire and locks end, as Unix time; on the leader of the files.", earliest_ms / 1000),
        ("time_doubt_seconds", "How far the nodes' clocks are from the last trusted time; on the leader of the files.", doubt_ms / 1000),
    ]);
}

pub(super) fn collect_disk(scope: &mut Scope, disk: Option<Disk>, table_bytes: u64) {
    scope.gauge("table_size_bytes", "Size of the ordered table on disk.", table_bytes);
    let Some(Disk { size_bytes, free_bytes }) = disk else { return };
    scope.prefixed("node_disk").table(&[
        ("size_bytes", "Size of the file system that holds the data directory.", size_bytes),
        ("free_bytes", "Free space of the file system that holds the data directory.", free_bytes),
    ]);
}

pub(super) fn collect_space(scope: &mut Scope, space: &DataDirSpace) {
    scope.prefixed("node_disk").table(&[
        (
            "full",
            "1 while the data directory lacks bytes or inodes for new data.",
            space.shortage.is_some().into(),
        ),
        (
            "needed_bytes",
            "With less than this free, the data directory is full.",
            space.needed_bytes,
        ),
        (
            "reserve_bytes",
            "Bytes that the data directory holds for use on a full disk.",
            space.reserve_bytes,
        ),
    ]);
}

pub(super) fn collect_cluster(scope: &mut Scope, is_forced: bool, ownerless: &Ownerless) {
    let ownerless = ownerless.services.len() as u64 + u64::from(ownerless.backup_schedule);
    scope.prefixed("cluster").table(&[
        ("forced", "1 if the cluster was made with --force-new-cluster.", is_forced.into()),
        ("ownerless", "Services and backup schedules that run without an owner.", ownerless),
    ]);
}

pub(super) fn collect_memory(scope: &mut Scope, bytes: u64) {
    let help = "The memory from which the node has sized its caches and buffers.";
    scope.prefixed("node").gauge("memory_budget_bytes", help, bytes);
}
