//! Whether the cluster takes writes, and if it is a standby, whether it follows.

use super::{Check, Facts, Finding, Severity};

pub(super) fn judge(facts: &Facts) -> Option<Finding> {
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
        (None, None) => return None,
    };
    Some(Finding::new(severity, Check::Writes, problem, remedy))
}
