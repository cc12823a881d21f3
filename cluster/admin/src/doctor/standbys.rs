//! What `onefold doctor` and the console say about standbys, at their primary and at their own site.

use onefold_types::ClusterId;

use super::{Check, Finding, Severity};
use crate::words::{counted, duration};
use crate::{ClusterReport, StandbyLag, StandbyProgress};

/// A new login takes an administrator of each site, so it is asked for earlier than other certificates.
const LOGIN_NOTICE_S: u64 = 30 * 24 * 3600;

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

/// Clients that still reach the former primary write what this cluster never gets.
pub(super) fn second_primary(cluster: ClusterId) -> Finding {
    let problem = format!("cluster {cluster}, whose place this one has taken, takes writes too");
    let remedy = format!(
        "keep clients away from it, save what `onefold standby missing` lists, and then have it follow this cluster; \
         if both are meant to take writes, run `onefold standby forget {cluster}`"
    );
    Finding::new(Severity::Warning, Check::Writes, problem, &remedy)
}

/// The former primary cannot be asked whether it takes writes, nor be told that it was replaced.
pub(super) fn refusing_former_primary(cluster: ClusterId) -> Finding {
    let problem = format!(
        "cluster {cluster}, whose place this one has taken, refuses this one's login, and may take writes too"
    );
    let remedy = format!(
        "keep clients away from it, save what `onefold standby missing --from-login FILE` lists with a new login, and \
         then have it follow this cluster; if both are meant to take writes, run `onefold standby forget {cluster}`"
    );
    Finding::new(Severity::Warning, Check::Writes, problem, &remedy)
}

/// This cluster was away when the other one was promoted, and lacks what that has acknowledged since.
pub(super) fn successor(cluster: ClusterId) -> Finding {
    let problem = format!("cluster {cluster} was promoted, and has taken the place of this one");
    let remedy = format!(
        "keep clients away from this cluster, save what `onefold standby missing` lists there, and then have this \
         cluster follow that one; if both are meant to take writes, run `onefold standby forget {cluster}`"
    );
    Finding::new(Severity::Warning, Check::Writes, problem, &remedy)
}

/// A finding for each login of a standby that expires soon: for this cluster's own, and for those of its standbys.
pub(super) fn judge_logins(report: &ClusterReport) -> Vec<Finding> {
    let own_left_s = report.standby.as_ref().and_then(|progress| progress.login_left_s);
    let mut findings = Vec::from_iter(login("this standby", own_left_s));
    for lag in &report.standby_lags {
        findings.extend(login(&format!("standby {}", lag.cluster), lag.login_left_s));
    }
    findings
}

fn login(who: &str, left_s: Option<u64>) -> Option<Finding> {
    let (severity, how) = match left_s? {
        0 => (Severity::Failure, "has expired".to_owned()),
        left_s @ 1..LOGIN_NOTICE_S => {
            (Severity::Warning, format!("expires in {}", duration(left_s)))
        }
        _ => return None,
    };
    let problem = format!("the login with which {who} follows its primary {how}");
    let remedy = "make a new one at the primary, and repeat `onefold standby follow --from-login FILE` at the \
                  standby with its --interval and --lag-max";
    Some(Finding::new(severity, Check::Certificates, problem, remedy))
}

/// A finding if this standby has had to leave files out.
pub(super) fn judge_uncopied(progress: &StandbyProgress) -> Option<Finding> {
    if progress.uncopied_files == 0 {
        return None;
    }
    let files = counted(progress.uncopied_files, "file");
    let problem = format!("this standby lacks {files} that its primary cannot read");
    let remedy = "`onefold standby status` names them; see `onefold doctor` at the primary, and back this standby up \
                  before you replace or remove them there, since it may have the last good copies";
    Some(Finding::new(Severity::Warning, Check::Writes, problem, remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn severity(lag_ms: u64, has_stopped: bool) -> Option<Severity> {
        let lag = StandbyLag { cluster: ClusterId(7), lag_ms, has_stopped, login_left_s: None };
        judge(&lag).map(|finding| finding.severity)
    }

    #[test]
    fn both_sites_warn_before_a_login_expires() {
        let severities = |login_left_s| {
            let report = ClusterReport {
                standby: Some(StandbyProgress { login_left_s, ..StandbyProgress::default() }),
                standby_lags: vec![StandbyLag { login_left_s, ..StandbyLag::default() }],
                ..ClusterReport::default()
            };
            Vec::from_iter(judge_logins(&report).iter().map(|finding| finding.severity))
        };
        assert!(severities(None).is_empty());
        assert!(severities(Some(LOGIN_NOTICE_S)).is_empty());
        assert_eq!(severities(Some(3600)), [Severity::Warning; 2]);
        assert_eq!(severities(Some(0)), [Severity::Failure; 2]);
    }

    #[test]
    fn a_standby_that_has_stopped_is_named_at_once_and_a_silent_one_after_a_while() {
        assert_eq!(severity(4_000, false), None);
        assert_eq!(severity(4_000, true), Some(Severity::Warning));
        assert_eq!(severity(NOTE_LAG_MS + 1, false), Some(Severity::Note));
        assert_eq!(severity(WARNING_LAG_MS + 1, false), Some(Severity::Warning));
    }
}
