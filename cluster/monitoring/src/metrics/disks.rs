//! `onefold_disk_*`: each disk that holds chunks.

use onefold_files::{DiskInfo, DiskState};
use onefold_metrics::Scope;

pub(super) fn collect(scope: &mut Scope, disks: &[DiskInfo]) {
    let mut scope = scope.prefixed("disk");
    for disk in disks {
        scope.labelled(&[("disk", &disk.path)]).table(&[
            (
                "draining",
                "1 while the disk is draining or drained.",
                matches!(disk.state, DiskState::Draining | DiskState::Drained).into(),
            ),
            (
                "errors_total",
                "Operations on the disk that failed or met damage.",
                disk.errors_total,
            ),
            ("free_bytes", "What its file system has free.", disk.free_bytes),
            (
                "full",
                "1 while it lacks bytes or inodes for new chunks.",
                (disk.state == DiskState::Full).into(),
            ),
            (
                "out_of_service",
                "1 while the disk is missing, hanging or failed.",
                disk.state.is_out_of_service().into(),
            ),
            ("queued", "Operations on the disk that run or wait.", disk.queued),
            ("replica_bytes", "Bytes of data in its replicas.", disk.replica_bytes),
            ("replicas", "Replicas and fragments on the disk.", disk.replicas),
            (
                "replicas_damaged",
                "Those that are damaged and not replaced yet.",
                disk.replicas_damaged,
            ),
            ("replicas_unread", "Those whose header is not read yet.", disk.replicas_unread),
            (
                "scrub_began_seconds",
                "When its last scrub began, as Unix time.",
                disk.scrub.began.0 / 1000,
            ),
            ("scrub_verified_bytes", "Bytes verified since then.", disk.scrub.verified_bytes),
            (
                "size_bytes",
                "The size of its file system; 0 while it does not serve.",
                disk.size_bytes,
            ),
        ]);
    }
}
