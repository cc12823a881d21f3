//! Whether the scheduled backups are made, and whether the last backup protects the data.

use onefold_types::GroupId;

use super::Severity::{Failure, Note, Warning};
use super::{Check, Finding};
use crate::words::{counted, duration};
use crate::{BackupCoverage, ClusterReport};

/// One that is missing may still be under way.
const INTERVALS_MAX: u64 = 2;

/// Without a schedule, an older backup than this is noted. Monthly ones from outside are younger.
const UNSCHEDULED_AGE_S_MAX: u64 = 35 * 24 * 3600;

pub(super) fn judge(cluster: &ClusterReport) -> Option<Finding> {
    let schedule = cluster.backups.as_ref()?;
    let now_ms = cluster.now_ms()?;
    let success = schedule.last_success.as_ref();
    let last_ms = success.map_or(schedule.since, |it| it.began).get();
    let age_s = now_ms.saturating_sub(last_ms) / 1000;
    let took_s = success.map_or(0, |it| it.duration_ms / 1000);
    let allowed_s = schedule.interval_seconds.saturating_mul(INTERVALS_MAX).saturating_add(took_s);
    let failure = schedule.last_failure.as_ref().filter(|it| it.at.get() >= last_ms);
    let failed = failure.map(|failure| {
        format!(
            "the schedule's last run, on node {}, has an error: {}",
            failure.node, failure.reason
        )
    });
    let awaits_first = success.is_none() && failure.is_none() && schedule.next.get() > now_ms;
    let (severity, problem) = if age_s > allowed_s && !awaits_first {
        let why = failed.map(|it| format!(", and {it}")).unwrap_or_default();
        (Failure, format!("no backup has been made for {}{why}", duration(age_s)))
    } else {
        (Warning, failed?)
    };
    let remedy = "see `onefold backup schedule show`, and that every node reaches the target";
    Some(Finding::new(severity, Check::Backups, problem, remedy))
}

/// What the last backup does not protect, and what will end the schedule.
pub(super) fn judge_coverage(cluster: &ClusterReport) -> Vec<Finding> {
    let Some(coverage) = &cluster.backup_coverage else { return Vec::new() };
    let mut findings = Vec::from_iter(unprotected(cluster, coverage));
    let mut warn = |problem: &str, remedy| {
        findings.push(Finding::new(Warning, Check::Backups, problem.to_owned(), remedy));
    };
    if coverage.is_in_cluster {
        warn(
            "the last backup lies in a bucket of this cluster or in a node's data directory, and would be lost with it",
            "back up to a folder or a store elsewhere",
        );
    }
    if coverage.is_damaged {
        warn(
            "the last backup of the schedule is damaged",
            "`onefold backup create TARGET` makes a whole one now; `onefold backup verify TARGET` says what is lost",
        );
    }
    if coverage.missing_files > 0 {
        let files = counted(coverage.missing_files, "file");
        warn(
            &format!("the last backup lacks {files} that could not be read"),
            "see `onefold fs unavailable`; the next backup takes what can be read again",
        );
    }
    if coverage.has_temporary_key {
        warn(
            "the schedule of backups has a temporary access key, and fails when that expires",
            "set it again with a role, or with a key that does not expire",
        );
    }
    findings
}

/// This is only a note, since the data may be dispensable, or be backed up at a standby.
fn unprotected(cluster: &ClusterReport, coverage: &BackupCoverage) -> Option<Finding> {
    if cluster.standby.is_some() || !has_data(cluster) {
        return None;
    }
    if let Some(schedule) = &cluster.backups {
        let is_awaited = schedule.last_success.is_none() && coverage.last_taken.is_none();
        let problem = "the schedule has made no backup yet".to_owned();
        let remedy = "`onefold backup schedule show` says when the first is due";
        return is_awaited.then(|| Finding::new(Note, Check::Backups, problem, remedy));
    }
    let mut problem = "the cluster has data, and knows of no backup".to_owned();
    if let Some(taken) = coverage.last_taken {
        let now_ms = cluster.now_ms()?;
        let age_s = now_ms.saturating_sub(taken.get()) / 1000;
        if age_s <= UNSCHEDULED_AGE_S_MAX {
            return None;
        }
        problem = format!("the last backup is {} old", duration(age_s));
    }
    let remedy = "run `onefold backup create`, or `onefold backup schedule set`";
    Some(Finding::new(Note, Check::Backups, problem, remedy))
}

fn has_data(cluster: &ClusterReport) -> bool {
    let mut keyspaces = cluster.healths().flat_map(|(_, health)| &health.keyspaces);
    keyspaces.any(|usage| usage.group != GroupId::SYSTEM && usage.keys > 0)
        || cluster.files.as_ref().is_some_and(|usage| usage.files > 0)
}
