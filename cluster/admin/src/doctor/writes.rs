//! Whether the cluster takes writes, and if it is a standby, whether it follows.

use super::{Check, Finding, Severity};
use crate::{ClusterReport, StandbyProgress};

pub(super) fn judge(cluster: &ClusterReport) -> Vec<Finding> {
    let (severity, problem, remedy) = match (&cluster.standby, &cluster.refusal) {
        (Some(StandbyProgress { lag, problem: Some(problem), .. }), _) => (
            Severity::Warning,
            format!("this standby is {} s behind, and does not follow: {problem}", lag.as_secs()),
            "it follows again once that is mended; if its primary is lost, run `onefold standby promote`",
        ),
        (Some(StandbyProgress { lag, problem: None, .. }), _) => (
            Severity::Note,
            format!("this is a standby, {} s behind", lag.as_secs()),
            "write to its primary",
        ),
        (None, Some(reason)) => {
            (Severity::Failure, reason.clone(), "until then clients can only read")
        }
        (None, None) => return partial_restores(cluster),
    };
    vec![Finding::new(severity, Check::Writes, problem, remedy)]
}

fn partial_restores(cluster: &ClusterReport) -> Vec<Finding> {
    let warning = |problem, remedy| Finding::new(Severity::Warning, Check::Writes, problem, remedy);
    let keyspace = |&group| {
        let name = cluster.title_of(group);
        // Why it is closed is not known here, and it may hold the only copy of its keys.
        let problem = format!(
            "{name} takes no writes: it is closed, as during a switch of sites or a restore"
        );
        warning(problem, "see `onefold standby status`; if a restore was broken off, run it again")
    };
    let bucket = |name| {
        let problem = format!("a restore of bucket {name} has begun and not ended");
        warning(problem, "wait for it, run it again, or run `onefold backup discard`")
    };
    let closed = cluster.healths().flat_map(|(_, health)| &health.keyspaces_closed);
    closed.map(keyspace).chain(cluster.buckets_being_restored.iter().map(bucket)).collect()
}
