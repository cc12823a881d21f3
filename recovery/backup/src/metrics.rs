//! `onefold_backup_*`: the schedule of backups.

use onefold_admin::BackupSchedule;
use onefold_metrics::Scope;
use onefold_types::NodeId;

/// Adds the metrics of the schedule to a scrape.
pub fn collect(scope: &mut Scope, schedule: &BackupSchedule, node: NodeId) {
    let (success, failure) = (schedule.last_success.as_ref(), schedule.last_failure.as_ref());
    scope.prefixed("backup").table(&[
        ("interval_seconds", "The interval between scheduled backups.", schedule.interval_seconds),
        (
            "scheduled_since_seconds",
            "When the schedule was set, as Unix time.",
            schedule.since.get() / 1000,
        ),
        (
            "next_seconds",
            "When the next backup is or was due, as Unix time.",
            schedule.next.get() / 1000,
        ),
        (
            "last_success_seconds",
            "When the last successful backup began, as Unix time; 0 before the first.",
            success.map_or(0, |it| it.began.get() / 1000),
        ),
        (
            "last_failure_seconds",
            "When a scheduled backup last failed, as Unix time; 0 if none did.",
            // Rounded up, so that it is later than the beginning of the same run.
            failure.map_or(0, |it| it.at.get() / 1000 + 1),
        ),
        (
            "last_duration_seconds",
            "How long the last successful backup took.",
            success.map_or(0, |it| it.duration_ms.div_ceil(1000)),
        ),
        (
            "last_stored_bytes",
            "Bytes that the last successful backup added to the target.",
            success.map_or(0, |it| it.stored_bytes),
        ),
        (
            "running",
            "1 on the node that runs a backup.",
            (schedule.running_on == Some(node)).into(),
        ),
    ]);
}
