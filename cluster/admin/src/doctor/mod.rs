//! What is wrong with a cluster, or soon will be.
//!
//! ```text
//! each node's Health ─┐
//! ClusterStatus ──────┼─▶ Facts ─▶ judge ─▶ Findings ─▶ `onefold doctor`, the console
//! services, members ──┘
//! ```
//!
//! Nodes gather; nothing here reads a clock, disk or socket. `docs/doctor.md` lists the bounds.

mod backups;
mod cluster;
mod delays;
mod disks;
mod facts;
mod machines;
mod mounts;
mod redundancy;
mod space;
mod status;
#[cfg(test)]
mod tests;
mod time;
mod workers;
mod writes;

use std::cmp::Reverse;
use std::fmt;

use onefold_types::NodeId;
use serde::Serialize;

pub use cluster::namespace_tolerance;
pub use delays::{explain_repairs, judge_delays};
pub use disks::judge_disks;
pub use facts::{
    Certificate, ClosedPort, Disk, Examined, Facts, GetBriefFacts, GetFacts, GetHealth,
    GetSupportBundle, Health, Machine, OpenFiles, SupportBundle, Syncs, Visitor,
};
pub use machines::{OPEN_FILES_SCARCE, OPEN_FILES_WANTED, SLOW_SYNC, judge_machine};
pub use mounts::judge_mounts;
pub use redundancy::judge_redundancy;
pub use space::judge_full_nodes;
pub use status::judge_status;
pub use time::{GetClusterTime, judge_time};
pub use workers::judge_workers;

/// The former name of [`SupportBundle`].
#[deprecated(since = "0.3.0", note = "use `SupportBundle`")]
pub type Dossier = SupportBundle;

/// The former name of [`GetSupportBundle`].
#[deprecated(since = "0.3.0", note = "use `GetSupportBundle`")]
pub use facts::GetSupportBundle as GetDossier;

/// All that is wrong, the worst first.
pub fn judge(facts: &Facts) -> Vec<Finding> {
    let mut findings = judge_status(&facts.status);
    findings.extend(cluster::judge(facts));
    findings.extend(machines::judge(facts));
    findings.extend(backups::judge(facts));
    findings.extend(writes::judge(facts));
    findings.sort_by_key(|finding| (Reverse(finding.severity), finding.check));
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
    /// Whether those of the schedule are made.
    Backups,
    /// Whether they are taken, or followed from a primary.
    Writes,
    /// Whether background workers get their work done.
    Workers,
    /// Whether they renew their leases.
    Mounts,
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
