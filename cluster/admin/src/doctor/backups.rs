//! Whether the scheduled backups are made. A cluster without a schedule may be backed up from outside.

use super::Severity::{Failure, Warning};
use super::{Check, Finding};
use crate::ClusterReport;
use crate::words::duration;

/// One that is missing may still be under way.
const INTERVALS_MAX: u64 = 2;

pub(super) fn judge(cluster: &ClusterReport) -> Option<Finding> {
    let schedule = cluster.backups.as_ref()?;
    let now_ms = cluster.health_of(cluster.answered_by)?.clock_ms;
    let success = schedule.last_success.as_ref();
    let last_ms = success.map_or(schedule.since, |it| it.began).get();
    let age_s = now_ms.saturating_sub(last_ms) / 1000;
    let took_s = success.map_or(0, |it| it.duration_ms / 1000);
    let allowed_s = schedule.interval_seconds.saturating_mul(INTERVALS_MAX).saturating_add(took_s);
    let failure = schedule.last_failure.as_ref().filter(|it| it.at.get() >= last_ms);
    let failed =
        failure.map(|it| format!("the last backup failed on node {}: {}", it.node, it.reason));
    let (severity, problem) = if age_s > allowed_s {
        let why = failed.map(|it| format!(", and {it}")).unwrap_or_default();
        (Failure, format!("no backup has been made for {}{why}", duration(age_s)))
    } else {
        (Warning, failed?)
    };
    let remedy = "see `onefold backup schedule show`, and that every node reaches the target";
    Some(Finding::new(severity, Check::Backups, problem, remedy))
}
