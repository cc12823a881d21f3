//! `onefold_files_*` on mounts.

use onefold_files::MountMetrics;
use onefold_metrics::Scope;

pub(super) fn collect(scope: &mut Scope, of: &MountMetrics) {
    scope.prefixed("files").table(&[
        ("mounts", "Mounts of the buckets whose group this node leads.", of.mounts),
        ("mount_reads_total", "Lookups, listings and opens that mounts have sent here.", of.reads),
        ("mount_changes_total", "Changes and renewals that mounts have sent here.", of.changes),
        ("joined_bytes_total", "Bytes copied to join the short extents of files.", of.joined_bytes),
    ]);
}
