//! What `onefold doctor` and the console say at a primary about its standbys.

use super::{Check, Finding, Severity};
use crate::StandbyLag;

/// A primary does not know a standby's interval, so a lag of this length may be meant so.
const NOTE_LAG_MS: u64 = 30_000;

/// As in the alert `OnefoldStandbyBehind`.
const WARNING_LAG_MS: u64 = 300_000;

/// A finding if the standby has stopped, or has not ended a round for long.
pub(super) fn judge(lag: &StandbyLag) -> Option<Finding> {
    let cluster = lag.cluster;
    let seconds = lag.lag_ms / 1000;
    if lag.has_stopped {
        let problem = format!(
            "standby {cluster} has stopped following, {seconds} s behind: this cluster may have lost data that it has"
        );
        let remedy = "`onefold standby status` there says what to do";
        return Some(Finding::new(Severity::Warning, Check::Writes, problem, remedy));
    }
    if lag.lag_ms <= NOTE_LAG_MS {
        return None;
    }
    let severity = if lag.lag_ms > WARNING_LAG_MS { Severity::Warning } else { Severity::Note };
    let problem = format!("standby {cluster} is {seconds} s behind");
    let remedy = format!(
        "see `onefold standby status` there; if it is gone, run `onefold standby forget {cluster}`"
    );
    Some(Finding::new(severity, Check::Writes, problem, &remedy))
}

#[cfg(test)]
mod tests {
    use onefold_types::ClusterId;

    use super::*;

    fn severity(lag_ms: u64, has_stopped: bool) -> Option<Severity> {
        let lag = StandbyLag { cluster: ClusterId(7), lag_ms, has_stopped };
        judge(&lag).map(|finding| finding.severity)
    }

    #[test]
    fn a_standby_that_has_stopped_is_named_at_once_and_a_silent_one_after_a_while() {
        assert_eq!(severity(4_000, false), None);
        assert_eq!(severity(4_000, true), Some(Severity::Warning));
        assert_eq!(severity(NOTE_LAG_MS + 1, false), Some(Severity::Note));
        assert_eq!(severity(WARNING_LAG_MS + 1, false), Some(Severity::Warning));
    }
}
