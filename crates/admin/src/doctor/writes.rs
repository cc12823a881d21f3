//! Whether the cluster takes writes, and if it is a standby, whether it follows.

use super::{Check, Facts, Finding, Severity};

pub(super) fn judge(facts: &Facts) -> Vec<Finding> {
    let (severity, problem, remedy) = match (&facts.standby, &facts.refusal) {
        (Some((lag, Some(problem))), _) => (
            Severity::Warning,
            format!("this standby is {} s behind, and does not follow: {problem}", lag.as_secs()),
            "bring the primary back, or run `onefold standby promote`",
        ),
        (Some((lag, None)), _) => (
            Severity::Note,
            format!("this is a standby, {} s behind", lag.as_secs()),
            "write to its primary",
        ),
        (None, Some(reason)) => {
            (Severity::Failure, reason.clone(), "until then clients can only read")
        }
        (None, None) => return partial_restores(facts),
    };
    vec![Finding::new(severity, Check::Writes, problem, remedy)]
}

fn partial_restores(facts: &Facts) -> Vec<Finding> {
    let unfinished = |part: String, undo: &str| {
        let problem = format!("a restore of {part} has begun and not ended");
        let remedy = format!("wait for it, run it again, or {undo}");
        Finding::new(Severity::Warning, Check::Writes, problem, &remedy)
    };
    let closed = facts.health.values().flat_map(|it| &it.health.keyspaces_closed);
    let keyspaces =
        closed.map(|group| unfinished(facts.status.group_name(*group), "delete the keyspace"));
    let bucket = |name| unfinished(format!("bucket {name}"), "run `onefold backup discard`");
    keyspaces.chain(facts.buckets_being_restored.iter().map(bucket)).collect()
}
