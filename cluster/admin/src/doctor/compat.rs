//! The doctor's facts and judges as the releases up to 0.3.0 have them. The types cannot grow. Each judge turns its
//! argument into a [`ClusterReport`].

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use onefold_transport::methods;
use onefold_types::NodeId;
use serde::{Deserialize, Serialize};

use super::{
    Finding, Health, SupportBundle, Visitor, disks, failing_workers, judge_report, redundancy,
    status,
};
use crate::{
    BackupSchedule, ClusterReport, ClusterStatus, MemberReport, NodeInfo, ServiceInfo,
    StandbyProgress, StatusDetails,
};

methods! {
    /// Asks a node about its machine.
    370 pub GetHealth "node.health" () => Health, Monitor on Cluster;
    /// Has a node ask all others. It answers without a majority, too.
    371 pub GetFacts "node.facts" () => Facts, Monitor on Cluster;
    /// As [`GetFacts`], with a status that leaves out the keyspaces that each node serves without a problem.
    373 pub GetBriefFacts "node.brief_facts" () => Facts, Monitor on Cluster;
}

/// The former name of [`SupportBundle`].
#[deprecated(since = "0.3.0", note = "use `SupportBundle`")]
pub type Dossier = SupportBundle;

/// What the doctor of 0.2.0 knew of a cluster. What is missing is not judged. [`ClusterReport`] has more.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Facts {
    /// What `onefold status` shows.
    pub status: ClusterStatus,
    /// The nodes, with their states and zones.
    pub members: Vec<NodeInfo>,
    /// The machines of those that answer, and are new enough to tell.
    pub health: BTreeMap<NodeId, Examined>,
    /// The services.
    pub services: Vec<ServiceInfo>,
    /// The schedule of backups, if there is one.
    pub backups: Option<BackupSchedule>,
    /// Why it takes no writes.
    pub refusal: Option<String>,
    /// Buckets whose restore has begun and not ended.
    pub buckets_being_restored: Vec<String>,
    /// Of a standby: how far it is behind, and what keeps it from following.
    pub standby: Option<(Duration, Option<String>)>,
    /// The level that the cluster uses.
    pub level: Option<u32>,
    /// What who asks adds of its own.
    pub visitor: Option<Visitor>,
}

/// What a node said, and when by the clock of the node that asked, in milliseconds since 1970.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Examined {
    /// What it said.
    pub health: Health,
    /// When it was asked.
    pub asked_ms: u64,
    /// When its answer came.
    pub answered_ms: u64,
}

impl From<ClusterStatus> for Facts {
    fn from(status: ClusterStatus) -> Self {
        Self::from(ClusterReport::from(status))
    }
}

impl From<ClusterReport> for Facts {
    fn from(mut report: ClusterReport) -> Self {
        let mut examined = BTreeMap::new();
        for member in &mut report.nodes {
            if let Some(health) = member.health.take() {
                let MemberReport { node, asked_ms, answered_ms, .. } = *member;
                examined.insert(node, Examined { health, asked_ms, answered_ms });
            }
        }
        Self {
            members: std::mem::take(&mut report.registry),
            health: examined,
            services: std::mem::take(&mut report.services),
            backups: report.backups.take(),
            refusal: report.refusal.take(),
            buckets_being_restored: std::mem::take(&mut report.buckets_being_restored),
            standby: report.standby.take().map(|standby| (standby.lag, standby.problem)),
            level: report.level,
            visitor: report.visitor.take(),
            status: ClusterStatus::from(report),
        }
    }
}

impl From<Facts> for ClusterReport {
    fn from(mut facts: Facts) -> Self {
        let mut report = Self::from(facts.status);
        for member in &mut report.nodes {
            if let Some(examined) = facts.health.remove(&member.node) {
                member.health = Some(examined.health);
                member.asked_ms = examined.asked_ms;
                member.answered_ms = examined.answered_ms;
            }
        }
        Self {
            registry: facts.members,
            services: facts.services,
            backups: facts.backups,
            refusal: facts.refusal,
            buckets_being_restored: facts.buckets_being_restored,
            standby: facts.standby.map(|(lag, problem)| StandbyProgress {
                lag,
                problem,
                ..StandbyProgress::default()
            }),
            level: facts.level,
            visitor: facts.visitor,
            ..report
        }
    }
}

/// All that is wrong, the worst first. [`judge_report`] finds more.
pub fn judge(facts: &Facts) -> Vec<Finding> {
    judge_report(&ClusterReport::from(facts.clone()))
}

/// What the status alone shows. [`troubles`](super::troubles) finds more.
pub fn judge_status(cluster: &ClusterStatus) -> Vec<Finding> {
    status::judge(&ClusterReport::from(cluster.clone()))
}

/// See [`ClusterReport::namespace_tolerance`].
pub fn namespace_tolerance(cluster: &ClusterStatus) -> Option<usize> {
    ClusterReport::from(cluster.clone()).namespace_tolerance()
}

/// The disks that are out of service, short of room, being emptied, or not disks of their own.
pub fn judge_disks(details: &StatusDetails) -> Vec<Finding> {
    disks::judge(&report_of(details))
}

/// Codes that do not fit the cluster, and coded data without a margin.
pub fn judge_redundancy(details: &StatusDetails) -> Vec<Finding> {
    redundancy::judge(&report_of(details))
}

/// The workers that have had no success for a minute or more.
pub fn judge_workers(details: &StatusDetails) -> Vec<Finding> {
    failing_workers(&report_of(details))
}

fn report_of(details: &StatusDetails) -> ClusterReport {
    let named: BTreeSet<NodeId> =
        details.workers.keys().chain(details.disks.keys()).copied().collect();
    let members = named.into_iter().map(|node| MemberReport { node, ..MemberReport::default() });
    let mut report = ClusterReport { nodes: members.collect(), ..ClusterReport::default() };
    details.clone().add_to(&mut report);
    report
}
