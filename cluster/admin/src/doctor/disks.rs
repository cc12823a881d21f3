//! Each disk that holds chunks.

use onefold_files::{DiskInfo, DiskState};
use onefold_types::NodeId;

use super::Severity::{Failure, Note, Warning};
use super::machines::FREE_PERCENT_MIN;
use super::{Check, Finding};
use crate::ClusterReport;
use crate::words::bytes;

pub(super) const DAMAGE_REMEDY: &str = "they are repaired if other copies exist, and those that no file needs go after the \
    undelete period; restore what `onefold fs unavailable` names, and if it happens again, replace the disk";

/// The disks that are out of service, short of room, being emptied, or not disks of their own.
pub(super) fn judge(cluster: &ClusterReport) -> Vec<Finding> {
    let mut found = Vec::new();
    for member in &cluster.nodes {
        for disk in member.disks.iter().flatten() {
            if let Some(finding) = judge_disk(member.node, disk) {
                found.push(finding.at(member.node));
            }
        }
    }
    found
}

fn judge_disk(node: NodeId, disk: &DiskInfo) -> Option<Finding> {
    let DiskInfo { path, free_bytes, size_bytes, replicas, replicas_damaged, .. } = disk;
    if let Some(problem) = &disk.problem {
        let (problem, remedy) = problem.rsplit_once("; ").unwrap_or((problem, "replace it"));
        return Some(Finding::new(Failure, Check::Disk, format!("node {node}: {problem}"), remedy));
    }
    let is_short =
        disk.state == DiskState::Full || *free_bytes < size_bytes / 100 * FREE_PERCENT_MIN;
    let (severity, check, how, remedy) = if disk.state == DiskState::Drained {
        (Note, Check::Disk, "is drained".to_owned(), "run `onefold disk remove`")
    } else if disk.state == DiskState::Draining {
        let remedy = "if that number stays, no other disk or node can take them: add one. Unreadable ones wait until the \
                      files that `onefold fs unavailable` names are restored or deleted.";
        (Note, Check::Disk, format!("is draining, with {replicas} replicas left"), remedy)
    } else if disk.is_default && disk.shares_with.is_some() {
        // It is judged with its machine.
        return None;
    } else if *replicas_damaged > 0 {
        (Warning, Check::Disk, format!("has {replicas_damaged} damaged replicas"), DAMAGE_REMEDY)
    } else if is_short {
        let how = format!("has only {} of {} free", bytes(*free_bytes), bytes(*size_bytes));
        (Warning, Check::Space, how, "make room there, or add disks")
    } else {
        let how = format!("is on the same file system as {}", disk.shares_with.as_ref()?);
        (Note, Check::Disk, how, "they fill and fail together; check that its disk is mounted")
    };
    Some(Finding::new(severity, check, format!("the disk {path} of node {node} {how}"), remedy))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_disk_gets_its_worst_finding_and_a_healthy_one_none() {
        let verdict =
            |disk: &DiskInfo| judge_disk(NodeId(2), disk).map(|it| (it.severity, it.check));
        let mut disk = DiskInfo::default();
        (disk.state, disk.size_bytes, disk.free_bytes) = (DiskState::Active, 1000, 500);
        assert_eq!(verdict(&disk), None);
        disk.shares_with = Some("/data".to_owned());
        assert_eq!(verdict(&disk), Some((Note, Check::Disk)));
        disk.free_bytes = 99;
        assert_eq!(verdict(&disk), Some((Warning, Check::Space)));
        disk.is_default = true;
        assert_eq!(verdict(&disk), None);
        disk.problem = Some("it is gone; mount it".to_owned());
        assert_eq!(verdict(&disk), Some((Failure, Check::Disk)));
    }
}
