//! `onefold_log_*`: the write-ahead log.

use onefold_admin::doctor::Syncs;
use onefold_log::LogStatus;
use onefold_metrics::Scope;

pub(super) fn collect(scope: &mut Scope, log: &LogStatus) {
    let mut scope = scope.prefixed("log");
    let help = "Latency of fsyncs of the write-ahead log (WAL).";
    scope.histogram("fsync_duration_seconds", help, &log.fsync_durations);
    let syncs = Syncs::from(log.fsync_durations);
    let help = "Seconds spent in fsyncs of the log.";
    scope.counter("fsync_seconds_total", help, syncs.time.as_secs_f64());
    scope.table(&[
        ("fsyncs_total", "Fsyncs of the log; appends that wait together share one.", log.fsyncs),
        ("slow_fsyncs_total", "Fsyncs of the log that took over 256 ms.", syncs.slow),
        ("segments", "Segment files of the log.", log.segments),
        ("size_bytes", "Size of the segment files, with preallocated space.", log.bytes),
        ("appends_total", "Appends that became durable.", log.appends),
        ("written_bytes_total", "Bytes written to the log.", log.written_bytes),
        (
            "carried_entries_total",
            "Entries of slow or idle groups that were rewritten to free an old segment.",
            log.carried_entries,
        ),
        ("segments_removed_total", "Segments removed after compaction.", log.removed_segments),
        (
            "torn_bytes",
            "Bytes of a torn, unacknowledged write that were truncated at startup.",
            log.torn_bytes,
        ),
        (
            "paced_writes_total",
            "Large writes of chunks that took turns, since they delayed the log on their disk.",
            onefold_disk::paced_writes(),
        ),
        ("queued_bytes", "Bytes of appends that wait to be written.", log.queued_bytes),
        (
            "writing_seconds",
            "How long the current write or fsync has been running.",
            log.writing_for.as_secs(),
        ),
        (
            "failed",
            "1 after a write or fsync failed: the log refuses appends, and the node stops.",
            log.is_poisoned.into(),
        ),
    ]);
}
