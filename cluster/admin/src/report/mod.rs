//! The status of a cluster and of each of its nodes: all that `onefold status`, `onefold doctor`, the support bundle
//! and the console show.
//!
//! ```text
//! client ── ReportParts ─▶ any node ── ReportParts ─▶ every node
//!        ◀─ ClusterReport ─         ◀─ MemberReport ─
//! ```
//!
//! All three are tagged records, so each can gain a field. `CONTRIBUTING.md` says how.

#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::Duration;

use onefold_files::check::CheckSummary;
use onefold_files::mount::Mounts;
use onefold_files::repairs::WaitingChunks;
use onefold_files::storage::Redundancy;
use onefold_files::{DiskInfo, Usage};
use onefold_transport::{RemoteCode, RemoteError, methods};
use onefold_types::tagged::{Record, Tagged};
use onefold_types::{ClusterId, ClusterTime, GroupId, NodeId};
use serde::{Deserialize, Serialize};

use crate::health::{Health, Visitor};
use crate::status::leaders;
use crate::{
    AccountQuota, BackupSchedule, BucketLoad, ClusterEvent, Delays, Deliveries, Expiries,
    ForcedCluster, FullNodes, ImportProgress, NodeInfo, NodeStatus, Ownerless, PlacementStatus,
    ServiceDetails, ServiceInfo, SlowPart, StatusScope, WorkerStatus, group_name,
};

methods! {
    /// Has any node gather the report. It answers without a majority, too. Nodes up to 0.3.0 do not know the call.
    625 pub GetClusterReport "cluster.report" Tagged<ReportParts> => Tagged<ClusterReport>, Monitor on Cluster;
    /// From the node that gathers to each other one. Nodes up to 0.3.0 do not know the call.
    626 pub GetMemberReport "node.report" Tagged<ReportParts> => Tagged<MemberReport>, Peer on Cluster;
}

/// Which parts of a report are wanted. The default is none of them. A node ignores a part that it does not know.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ReportParts {
    /// Each node's ports and replicas, and what the file system holds.
    pub status: bool,
    /// With `status`: every keyspace that each node serves, and not only the ports that are not open. This grows
    /// with the number of nodes times that of keyspaces.
    pub all_keyspaces: bool,
    /// Each node's disks and failing workers, the redundancy of files, a forced start, and work without an owner.
    pub details: bool,
    /// With `details`: the workers that do not fail, too.
    pub all_workers: bool,
    /// With `status`: each node's machine, and what else only the doctor judges.
    pub health: bool,
    /// The services.
    pub services: bool,
    /// What is slow, what repairs wait for, whether rebalancing is paused, and where S3 accounts are held back.
    pub delays: bool,
    /// What the controller saw in its last round.
    pub placement: bool,
    /// The latest events of nodes and groups.
    pub events: bool,
    /// The mounts. Left out for a user who may not read all buckets.
    pub mounts: bool,
    /// The buckets with the most S3 traffic. Left out for a user who may not read all buckets.
    pub busiest_buckets: bool,
    /// The logins and sign-ins of users that end soon. Left out for a user who may not read all buckets.
    pub expiries: bool,
    /// How full the quotas of accounts are. Left out for a user who may not read all buckets.
    pub account_quotas: bool,
    /// With `delays`: how far webhooks are behind. Left out for a user who may not read all buckets.
    pub notifications: bool,
    /// With `delays`: the imports of buckets. Left out for a user who may not read all buckets.
    pub imports: bool,
    /// Whether a report will do that was gathered for another caller: up to 100 ms ago for each node, and at most 30 s.
    pub may_be_recent: bool,
}

impl Record for ReportParts {
    const NAME: &'static str = "the request for a report";
}

impl ReportParts {
    /// All that [`judge_report`](crate::doctor::judge_report) looks at.
    pub fn for_doctor() -> Self {
        Self {
            status: true,
            details: true,
            health: true,
            services: true,
            delays: true,
            mounts: true,
            expiries: true,
            account_quotas: true,
            notifications: true,
            imports: true,
            ..Self::default()
        }
    }

    /// What a call asks for.
    ///
    /// # Errors
    /// When its request is damaged.
    pub fn of_request(request: &Tagged<Self>) -> Result<Self, RemoteError> {
        request.decode().map_err(|error| RemoteError::new(RemoteCode::Invalid, error.to_string()))
    }

    /// These without the parts that only a user gets who may read all buckets.
    #[must_use]
    pub fn without_restricted(self) -> Self {
        Self {
            mounts: false,
            busiest_buckets: false,
            expiries: false,
            account_quotas: false,
            notifications: false,
            imports: false,
            ..self
        }
    }

    /// How much a node's status says of the keyspaces.
    pub fn scope(self) -> StatusScope {
        if self.all_keyspaces { StatusScope::Full } else { StatusScope::Problems }
    }
}

/// How the cluster is. A field is empty if its [part](ReportParts) was not wanted, if its source did not answer in
/// time, or if the node that gathered the report does not know it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct ClusterReport {
    /// The cluster.
    pub cluster: ClusterId,
    /// The node that gathered the report.
    pub answered_by: NodeId,
    /// Every member, by ascending number, whether it answers or not.
    pub nodes: Vec<MemberReport>,
    /// The names of the keyspaces, by their groups.
    pub keyspaces: BTreeMap<GroupId, String>,
    /// The groups of the catalog that are neither being created nor deleted.
    pub active_groups: Vec<GroupId>,
    /// The nodes whose data directories are full.
    pub full_nodes: FullNodes,

    /// What the file system holds. Part `status`.
    pub files: Option<Usage>,
    /// The rollbacks that no operator has accepted. Part `status`.
    pub rollbacks: Vec<Rollback>,

    /// How file data is kept, and what it survives. Part `details`.
    pub redundancy: Option<Redundancy>,
    /// How the cluster was forced, if it was. Part `details`.
    pub forced: Option<ForcedCluster>,
    /// What runs without any user's rights being checked. Part `details`.
    pub ownerless: Option<Ownerless>,

    /// Every node that the cluster knows, removed ones included, with its state and zone. Part `health`.
    pub registry: Vec<NodeInfo>,
    /// The level that the cluster uses. Part `health`.
    pub level: Option<u32>,
    /// The time by which files expire and locks end; none while no majority is heard. Part `health`.
    pub time: Option<ClusterTime>,
    /// The schedule of backups, if there is one. Part `health`.
    pub backups: Option<BackupSchedule>,
    /// What the last backup protects. Part `health`.
    pub backup_coverage: Option<crate::BackupCoverage>,
    /// Why the cluster takes no writes. Part `health`.
    pub refusal: Option<String>,
    /// Buckets whose restore has begun and not ended. Part `health`.
    pub buckets_being_restored: Vec<String>,
    /// How many second copies of buckets a disaster has left. Part `health`.
    pub recovered_buckets: u64,
    /// How the cluster follows its primary, if it is a standby. Part `health`.
    pub standby: Option<StandbyProgress>,
    /// How far each standby of this cluster is behind. Part `health`.
    pub standby_lags: Vec<StandbyLag>,
    /// The cluster whose place this one has taken, if that takes writes too. Part `health`.
    pub second_primary: Option<ClusterId>,
    /// The cluster that has taken the place of this one, while both are primaries. Part `health`.
    pub successor: Option<ClusterId>,
    /// The cluster whose place this one has taken, if its nodes run but refuse this one's login. Part `health`.
    pub refusing_former_primary: Option<ClusterId>,

    /// The services. Part `services`.
    #[serde(with = "onefold_types::packed")]
    pub services: Vec<ServiceInfo>,
    /// Their kinds, host names and programs, by name. Part `services`.
    pub service_details: BTreeMap<String, ServiceDetails>,
    /// The services whose primaries are outside their preferred zones. Part `services`.
    pub misplaced_primaries: Vec<crate::MisplacedLeader>,
    /// What holds the cluster up. Part `delays`.
    pub delays: Option<Delays>,
    /// The controller's last round, or why there is none. Part `placement`.
    pub placement: Option<Result<PlacementStatus, RemoteError>>,
    /// The latest events, the oldest first, or why they cannot be read. Part `events`.
    pub events: Option<Result<Vec<ClusterEvent>, RemoteError>>,
    /// The mounts of all machines. Part `mounts`.
    pub mounts: Option<Mounts>,
    /// The busiest buckets, the busiest first. Part `busiest_buckets`.
    pub busiest_buckets: Option<Vec<BucketLoad>>,
    /// The logins and sign-ins of users that end soon. Part `expiries`.
    pub expiries: Option<Expiries>,
    /// The accounts that have a quota, by name. Part `account_quotas`.
    pub account_quotas: Option<Vec<AccountQuota>>,
    /// The deliveries of events to webhooks. Part `notifications`.
    pub notifications: Option<Deliveries>,
    /// The imports that run or have ended lately, by bucket. Part `imports`.
    pub imports: Vec<ImportProgress>,

    /// What only the machine knows on which somebody asks. No node fills it in.
    pub visitor: Option<Visitor>,
}

/// A sign that machines were started from older disks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Rollback {
    /// All replicas of the group lack entries that were committed.
    OfGroup(GroupId),
    /// The node was seen with another history.
    ForkOf(NodeId),
}

impl Rollback {
    /// What it is about, as `group/3` or `node/2`. Findings are stored under this name.
    pub fn subject(self) -> String {
        match self {
            Self::OfGroup(group) => format!("group/{}", group.get()),
            Self::ForkOf(node) => format!("node/{node}"),
        }
    }
}

impl Record for ClusterReport {
    const NAME: &'static str = "the cluster's report";
}

impl ClusterReport {
    /// The status of each node that answers.
    pub fn statuses(&self) -> impl Iterator<Item = &NodeStatus> {
        self.nodes.iter().filter_map(|member| member.status.as_ref())
    }

    /// The machine of each node that tells of it.
    pub fn healths(&self) -> impl Iterator<Item = (NodeId, &Health)> {
        self.nodes.iter().filter_map(|member| Some((member.node, member.health.as_ref()?)))
    }

    /// The machine of one node, if it tells of it.
    pub fn health_of(&self, node: NodeId) -> Option<&Health> {
        self.nodes.iter().find(|member| member.node == node)?.health.as_ref()
    }

    /// The cluster's time in milliseconds, or without a majority the clock of the node that gathered the report.
    pub(crate) fn now_ms(&self) -> Option<u64> {
        match self.time {
            Some(time) => Some(time.latest().get()),
            None => Some(self.health_of(self.answered_by)?.clock_ms),
        }
    }

    /// What the check of files has found in all namespace groups whose leaders answer. Nothing below level 5.
    pub fn file_check(&self) -> Option<CheckSummary> {
        self.nodes.iter().filter_map(|member| member.file_check.clone()).reduce(CheckSummary::and)
    }

    /// The leader of each group that has one: what the replica with the highest term says.
    pub fn leaders(&self) -> BTreeMap<GroupId, NodeId> {
        leaders(self.statuses())
    }

    /// What a group is called in JSON, metrics and logs.
    pub fn group_name(&self, group: GroupId) -> String {
        self.keyspaces.get(&group).cloned().unwrap_or_else(|| group_name(group))
    }

    /// What a group is called in tables and commands.
    pub fn shown_name(&self, group: GroupId) -> String {
        crate::shown_name(&self.group_name(group)).to_owned()
    }

    /// A group's kind and name for a sentence, as in `keyspace default` and `group files`.
    pub(crate) fn title_of(&self, group: GroupId) -> String {
        let name = self.shown_name(group);
        if group == GroupId::KV || group.is_keyspace() && self.keyspaces.contains_key(&group) {
            format!("keyspace {name}")
        } else {
            // The name of an unknown group begins with that word.
            format!("group {}", name.trim_start_matches("group "))
        }
    }
}

/// How one node is. A field is empty if its [part](ReportParts) was not wanted, if the node does not answer, or if
/// that node or the one that gathered the report does not know it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct MemberReport {
    /// The node.
    pub node: NodeId,
    /// Its peer address. This and the next three fields come from the node that gathered the report.
    pub address: String,
    /// Why it does not answer.
    pub error: Option<String>,
    /// When it was asked, in milliseconds since 1970.
    pub asked_ms: u64,
    /// When its answer came, by the same clock.
    pub answered_ms: u64,

    /// Its ports and replicas. Part `status`.
    #[serde(with = "onefold_types::packed")]
    pub status: Option<NodeStatus>,
    /// When the first CA ends that one of its ports depends on, in seconds since 1970. Part `health`.
    pub authority_expiry_s: Option<u64>,
    /// Its background workers, by name. Part `details`.
    pub workers: Option<Vec<WorkerStatus>>,
    /// Its disks for chunks. Part `details`.
    pub disks: Option<Vec<DiskInfo>>,
    /// What the check of files has found in the namespace groups that it leads. Part `details`.
    pub file_check: Option<CheckSummary>,
    /// Its memory. Part `status`.
    pub memory: Option<NodeMemory>,
    /// Its processor. Part `status`.
    pub processor: Option<NodeProcessor>,
    /// The nodes that hold another history of some group than this one. Part `status`.
    pub forked_nodes: Vec<NodeId>,
    /// Whether it leads the files, and has found chunks that are newer than their metadata. Part `status`.
    pub has_seen_rollback: bool,
    /// Whether it runs on a table that is known to be damaged. Part `status`.
    pub has_damaged_table: bool,
    /// Its machine. Part `health`.
    pub health: Option<Health>,
    /// What its parts have found themselves. Part `health`.
    pub findings: Vec<ReportedFinding>,
    /// What is slow there. Part `delays`.
    pub slow: Vec<SlowPart>,
    /// What the under-replicated chunks wait for, if it leads the files. Part `delays`.
    pub waiting: Vec<WaitingChunks>,
    /// Whether its S3 port holds back or refuses an account. Part `delays`.
    pub s3_contention: Option<crate::S3Contention>,
    /// What it sends to webhooks. Part `delays`; the node that gathers moves it to the cluster's `notifications`.
    pub deliveries: Option<Deliveries>,
    /// What imports have told it. Part `delays`; the node that gathers moves them to the cluster's `imports`.
    pub imports: Vec<ImportProgress>,
    /// Its named keys, and whether it can use them. Part `details`.
    pub keyring: Option<crate::KeyringStatus>,
    /// Its zone, its distances and its broken links. Part `status`.
    pub zone: Option<crate::ZoneReport>,
    /// The groups that are not led from their preferred zones, if it is the controller. Part `status`.
    pub misplaced_leaders: Vec<crate::MisplacedLeader>,
}

impl Record for MemberReport {
    const NAME: &'static str = "a node's report";
}

/// A finding of a node's part. Severity and check are given by their names, since a later release may have further ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ReportedFinding {
    pub(crate) severity: String,
    pub(crate) check: String,
    pub(crate) problem: String,
    pub(crate) remedy: String,
}

/// How much memory a node has, and how much it uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct NodeMemory {
    /// What its caches and buffers are sized from.
    pub budget_bytes: u64,
    /// The resident memory of its process, where the system tells.
    pub resident_bytes: Option<u64>,
}

/// How many cores a node has, and how much of them it uses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct NodeProcessor {
    /// The cores that its process may use.
    pub cores: u64,
    /// What its process uses in thousandths of a core, as the median of the last seconds. `None` just after its start,
    /// and where the system does not tell. The commands of jobs are other processes.
    pub used_millicores: Option<u64>,
}

/// How a standby follows its primary.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct StandbyProgress {
    /// How far it is behind.
    pub lag: Duration,
    /// What keeps it from following.
    pub problem: Option<String>,
    /// How many files and versions it lacks, because the primary cannot read them.
    pub uncopied_files: u64,
    /// The seconds until its login at the primary expires, if it has one.
    pub login_left_s: Option<u64>,
}

/// How far a standby is behind, as its primary knows it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct StandbyLag {
    /// The standby.
    pub cluster: ClusterId,
    /// Milliseconds since the beginning of the last round that it has reported.
    pub lag_ms: u64,
    /// Whether it has said since then that it keeps data which the primary has lost, and waits for an operator.
    pub has_stopped: bool,
    /// The seconds until its login at the primary expires, if it has one.
    pub login_left_s: Option<u64>,
}
