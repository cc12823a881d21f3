//! What the check of files has found.

use super::Severity::{Failure, Warning};
use super::{Check, Finding};
use crate::ClusterReport;
use crate::words::counted;

pub(super) fn unreadable(cluster: &ClusterReport) -> Option<Finding> {
    let check = cluster.file_check().filter(|check| check.unreadable_files > 0)?;
    let problem = format!("{} cannot be read", counted(check.unreadable_files, "file"));
    let remedy = "`onefold fs check` says which and why. Bring back the nodes and disks that it names (the disks of \
                  removed nodes with `onefold disk add --take-over`), or else restore those files from a backup or a standby";
    Some(Finding::new(Failure, Check::Replicas, problem, remedy))
}

/// The doctor does not pass for files that nobody has looked at.
pub(super) fn unchecked(cluster: &ClusterReport) -> Option<Finding> {
    let check = cluster.file_check().filter(|check| check.unchecked_groups > 0)?;
    let groups = counted(check.unchecked_groups, "namespace group");
    let problem = format!("the files of {groups} are not all checked yet");
    let remedy = "wait for the check that follows each election, or run `onefold fs check`";
    Some(Finding::new(Warning, Check::Replicas, problem, remedy))
}

#[cfg(test)]
mod tests {
    use onefold_files::check::CheckSummary;

    use super::*;
    use crate::MemberReport;
    use crate::doctor::{judge_report, troubles};

    #[test]
    fn the_leaders_findings_add_up_and_only_unreadable_files_fail_the_status() {
        let mut cluster = ClusterReport::default();
        assert_eq!(unreadable(&cluster).or(unchecked(&cluster)), None);
        let mut check = CheckSummary::default();
        check.unreadable_files = 2;
        check.unchecked_groups = 1;
        cluster.nodes = vec![MemberReport { file_check: Some(check), ..Default::default() }; 2];
        let failure = unreadable(&cluster).unwrap();
        let warning = unchecked(&cluster).unwrap();
        assert_eq!(failure.problem, "4 files cannot be read");
        assert!(judge_report(&cluster).contains(&failure) && troubles(&cluster).contains(&failure));
        assert!(
            judge_report(&cluster).contains(&warning) && !troubles(&cluster).contains(&warning)
        );
    }
}
