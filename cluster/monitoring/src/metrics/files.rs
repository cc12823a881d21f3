//! `onefold_files_*`: the file system.

use onefold_files::{FilesDurations, FilesMetrics};
use onefold_metrics::Scope;

pub(super) fn collect(scope: &mut Scope, metrics: &FilesMetrics, durations: &FilesDurations) {
    let mut scope = scope.prefixed("files");
    scope.table(&metrics.each());
    let help = "Latency of fsyncs of chunk replicas.";
    scope.histogram("fsync_duration_seconds", help, &durations.fsyncs);
    for (operation, durations) in [
        ("read", &durations.reads),
        ("write", &durations.writes),
        ("append", &durations.appends),
        ("namespace_read", &durations.namespace_reads),
        ("namespace_write", &durations.namespace_writes),
    ] {
        let mut scope = scope.labelled(&[("operation", &operation)]);
        let help = "Latency of the file system's operations, by `operation`.";
        scope.histogram("operation_duration_seconds", help, durations);
    }
}

pub(super) fn collect_direct_reads(scope: &mut Scope, bytes: u64) {
    let help = "Bytes that clients have read directly from this chunkserver, bypassing the node that they are connected to.";
    scope.prefixed("files").table(&[("direct_read_bytes_total", help, bytes)]);
}
