//! What is wrong with a cluster, or soon will be.
//!
//! ```text
//! ClusterReport ─▶ judge_report ─▶ findings ─▶ `onefold doctor`, the console
//!               └▶ troubles ─────▶ findings ─▶ `onefold status`
//! ```
//!
//! Nodes gather; nothing here reads a clock, disk or socket. `docs/internals/status.md` lists the bounds.

mod accounts;
mod backups;
mod cluster;
mod compat;
mod delays;
mod disks;
mod expiries;
mod files;
mod imports;
mod machines;
mod mounts;
mod named_keys;
mod notifications;
mod parts;
mod redundancy;
mod rollbacks;
mod space;
mod standbys;
mod status;
#[cfg(test)]
mod tests;
mod time;
mod workers;
mod writes;
mod zones;

use std::cmp::Reverse;
use std::fmt;

use onefold_types::NodeId;
use serde::Serialize;

use crate::ClusterReport;

pub use crate::health::{
    Certificate, ClosedPort, Disk, GetSupportBundle, Health, Machine, OpenFiles, SLOW_SYNC,
    SupportBundle, Syncs, Visitor,
};
#[allow(deprecated)]
pub use compat::Dossier;
pub use compat::{
    Examined, Facts, GetBriefFacts, GetFacts, GetHealth, judge, judge_disks, judge_redundancy,
    judge_status, judge_workers, namespace_tolerance,
};
pub use delays::judge_delays;
pub use machines::{OPEN_FILES_SCARCE, OPEN_FILES_WANTED, judge_machine};
pub use mounts::judge_mounts;
pub use workers::failing_workers;
pub use zones::{judge_tie_breaker, judge_zone_loss, judge_zones};

/// The former name of [`GetSupportBundle`].
#[deprecated(since = "0.3.0", note = "use `GetSupportBundle`")]
pub use crate::health::GetSupportBundle as GetDossier;

/// All that is wrong, the worst first. The report needs [these parts](crate::ReportParts::for_doctor); what no node
/// has told is not judged.
pub fn judge_report(report: &ClusterReport) -> Vec<Finding> {
    let mut findings = rollbacks::judge(report);
    findings.extend(status::judge(report));
    findings.extend(rollbacks::judge_unaccepted(report));
    findings.extend(rollbacks::judge_recovered(report));
    findings.extend(cluster::judge(report));
    findings.extend(machines::judge(report));
    findings.extend(backups::judge(report));
    findings.extend(backups::judge_coverage(report));
    findings.extend(standbys::judge_logins(report));
    findings.extend(report.standby.as_ref().and_then(standbys::judge_uncopied));
    findings.extend(writes::judge(report));
    if let Some(delays) = &report.delays {
        delays::explain_repairs(&mut findings, delays);
        findings.extend(judge_delays(delays));
    }
    findings.extend(failing_workers(report));
    findings.extend(disks::judge(report));
    findings.extend(files::unreadable(report));
    findings.extend(files::unchecked(report));
    findings.extend(space::judge(&report.full_nodes));
    findings.extend(redundancy::judge(report));
    findings.extend(expiries::judge(report));
    findings.extend(time::judge(report));
    findings.extend(report.mounts.iter().flat_map(judge_mounts));
    findings.extend(report.account_quotas.iter().flatten().filter_map(accounts::judge));
    findings.extend(report.standby_lags.iter().filter_map(standbys::judge));
    findings.extend(report.second_primary.map(standbys::second_primary));
    findings.extend(report.successor.map(standbys::successor));
    findings.extend(report.refusing_former_primary.map(standbys::refusing_former_primary));
    findings.extend(report.notifications.iter().flat_map(notifications::judge));
    findings.extend(report.imports.iter().filter_map(imports::judge));
    findings.extend(report.nodes.iter().flat_map(named_keys::judge));
    findings.extend(report.nodes.iter().flat_map(parts::judge));
    findings.extend(judge_zones(report));
    findings.sort_by_key(|finding| (Reverse(finding.severity), finding.check));
    findings
}

/// What `onefold status` names. Its exit code is 1 for each, so scripts rely on what is not here.
pub fn troubles(report: &ClusterReport) -> Vec<Finding> {
    let mut findings = rollbacks::judge(report);
    findings.extend(status::judge(report));
    let mut of_disks = disks::judge(report);
    of_disks.retain(|finding| finding.severity == Severity::Failure);
    findings.extend(of_disks);
    findings.extend(files::unreadable(report));
    findings.extend(space::judge(&report.full_nodes));
    if let Some(delays) = &report.delays {
        delays::explain_repairs(&mut findings, delays);
    }
    findings
}

/// How soon somebody has to act.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Severity {
    /// It may be meant so.
    Note,
    /// Everything works, and may not for long.
    Warning,
    /// Something does not work.
    Failure,
}

impl Severity {
    /// What a person calls it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Note => "note",
            Self::Warning => "warning",
            Self::Failure => "failure",
        }
    }
}

/// What is looked at.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Check {
    /// Whether they answer.
    Nodes,
    /// Whether each Raft group has one.
    Leaders,
    /// Of groups and of chunks.
    Replicas,
    /// On disks and within quotas.
    Space,
    /// Whether disks are in service, and how long syncs take.
    Disk,
    /// How far they are apart.
    Clock,
    /// How many may be open, and are.
    OpenFiles,
    /// Whether they listen, and are reached.
    Ports,
    /// Of the program, and of the cluster's records.
    Versions,
    /// When they end.
    Certificates,
    /// Whether they run, and have a backup.
    Services,
    /// Whether they are made, and protect the data.
    Backups,
    /// Whether they are taken, or followed from a primary.
    Writes,
    /// Whether background workers get their work done.
    Workers,
    /// Whether they renew their leases.
    Mounts,
    /// Whether webhooks get the events of their buckets.
    Notifications,
    /// Whether nodes can use the named keys of SSE-KMS.
    Kms,
}

impl Check {
    /// Those of a cluster.
    pub const ALL: &[Self] = &[
        Self::Nodes,
        Self::Leaders,
        Self::Replicas,
        Self::Space,
        Self::Disk,
        Self::Clock,
        Self::OpenFiles,
        Self::Ports,
        Self::Versions,
        Self::Certificates,
        Self::Services,
        Self::Backups,
        Self::Writes,
        Self::Workers,
        Self::Mounts,
        Self::Notifications,
        Self::Kms,
    ];

    /// What a person calls it.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Nodes => "nodes",
            Self::Leaders => "leaders",
            Self::Replicas => "replicas",
            Self::Space => "space",
            Self::Disk => "disk",
            Self::Clock => "clock",
            Self::OpenFiles => "open files",
            Self::Ports => "ports",
            Self::Versions => "versions",
            Self::Certificates => "certificates",
            Self::Services => "services",
            Self::Backups => "backups",
            Self::Writes => "writes",
            Self::Workers => "workers",
            Self::Mounts => "mounts",
            Self::Notifications => "notifications",
            Self::Kms => "kms",
        }
    }
}

/// One thing that is wrong. Its texts may quote what users and other machines said.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Finding {
    /// How soon somebody has to act.
    pub severity: Severity,
    /// What found it.
    pub check: Check,
    /// Where, if it is one node's.
    pub node: Option<NodeId>,
    /// What is wrong.
    pub problem: String,
    /// What to do.
    pub remedy: String,
}

impl Finding {
    /// One that is no single node's.
    pub fn new(severity: Severity, check: Check, problem: String, remedy: &str) -> Self {
        Self { severity, check, node: None, problem, remedy: remedy.to_owned() }
    }

    fn at(self, node: NodeId) -> Self {
        Self { node: Some(node), ..self }
    }
}

impl fmt::Display for Finding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.problem, self.remedy)
    }
}

/// Nodes that a finding names; further ones are only counted.
const NODES_NAMED_MAX: usize = 12;

/// `node 1`, or `nodes 1, 2`.
fn nodes(all: impl IntoIterator<Item = NodeId>) -> String {
    let numbers: Vec<_> = all.into_iter().map(|node| node.to_string()).collect();
    match numbers.split_at_checked(NODES_NAMED_MAX) {
        Some((named, more @ [_, ..])) => {
            format!("nodes {} and {} more", named.join(", "), more.len())
        }
        _ => format!("node{} {}", if numbers.len() == 1 { "" } else { "s" }, numbers.join(", ")),
    }
}
