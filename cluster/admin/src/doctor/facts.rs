//! What is gathered to be judged.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use onefold_transport::methods;
use onefold_types::{DurationCounts, GroupId, NodeId};
use serde::{Deserialize, Serialize};

use super::SLOW_SYNC;
use crate::{BackupSchedule, ClusterStatus, KeyspaceUsage, NodeInfo, ServiceInfo};

methods! {
    /// Asks a node about its machine.
    370 pub GetHealth "node.health" () => Health, Monitor on Cluster;
    /// Has a node ask all others. It answers without a majority, too.
    371 pub GetFacts "node.facts" () => Facts, Monitor on Cluster;
    /// As [`GetFacts`], with a status that leaves out the keyspaces that each node serves without a problem.
    373 pub GetBriefFacts "node.brief_facts" () => Facts, Monitor on Cluster;
    /// Has any node fetch what this one puts into a support bundle.
    372 pub GetSupportBundle "node.dossier" NodeId => SupportBundle, Administer on Cluster;
}

/// All that is known of a cluster. What is missing is not judged.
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

impl From<ClusterStatus> for Facts {
    fn from(status: ClusterStatus) -> Self {
        Self {
            status,
            members: Vec::new(),
            health: BTreeMap::new(),
            services: Vec::new(),
            backups: None,
            refusal: None,
            buckets_being_restored: Vec::new(),
            standby: None,
            level: None,
            visitor: None,
        }
    }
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

/// How a node's machine is.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Health {
    /// Its clock, in milliseconds since 1970.
    pub clock_ms: u64,
    /// The level of its build.
    pub level: u32,
    /// Its disk and its open files.
    pub machine: Machine,
    /// That of its certificates which ends first.
    pub certificate: Option<Certificate>,
    /// Nodes whose beats do not reach it.
    pub unheard: BTreeSet<NodeId>,
    /// Replicas of chunks that were found damaged and are not replaced yet.
    pub replicas_damaged: u64,
    /// What the keyspaces take that it leads.
    pub keyspaces: Vec<KeyspaceUsage>,
    /// Those of them that are closed to writes.
    pub keyspaces_closed: Vec<GroupId>,
}

/// What can be known of a machine without a node on it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Machine {
    /// The disk of the data directory, if the system tells.
    pub disk: Option<Disk>,
    /// How much less is free there than some time before, and how long before.
    pub filled: Option<(u64, Duration)>,
    /// Recent syncs there.
    pub syncs: Syncs,
    /// The process's.
    pub open_files: OpenFiles,
}

/// A file system's room.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disk {
    /// All of it.
    pub size_bytes: u64,
    /// What a user other than root may still take.
    pub free_bytes: u64,
}

/// Some syncs of a disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Syncs {
    /// How many.
    pub count: u64,
    /// Those that took longer than [`SLOW_SYNC`].
    pub slow: u64,
    /// What all took together.
    pub time: Duration,
}

impl Syncs {
    /// Those that came after `earlier`.
    #[must_use]
    pub fn since(self, earlier: Self) -> Self {
        Self {
            count: self.count.saturating_sub(earlier.count),
            slow: self.slow.saturating_sub(earlier.slow),
            time: self.time.saturating_sub(earlier.time),
        }
    }

    /// What one took on average, in milliseconds; 0 without any.
    pub fn mean_ms(self) -> f64 {
        self.time.as_secs_f64() * 1000.0 / self.count.max(1) as f64
    }
}

impl From<DurationCounts> for Syncs {
    fn from(counts: DurationCounts) -> Self {
        let quick = onefold_types::BUCKET_BOUNDS_SECONDS
            .partition_point(|bound| *bound <= SLOW_SYNC.as_secs_f64());
        Self {
            count: counts.buckets.iter().sum(),
            slow: counts.buckets[quick..].iter().sum(),
            time: counts.sum,
        }
    }
}

/// Files and connections of a process.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub struct OpenFiles {
    /// How many are open; 0 where the system does not tell.
    pub open: u64,
    /// How many may be, if there is a bound.
    pub limit: Option<u64>,
}

/// A certificate in use.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct Certificate {
    /// Seconds until it ends; 0 when it has.
    pub left_s: u64,
    /// For how long those are valid that the node makes itself.
    pub own_lifetime_s: u64,
}

/// What only the machine knows on which somebody asks.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Visitor {
    /// Seconds until the login ends.
    pub login_left_s: Option<u64>,
    /// Ports of nodes that answer, and that take no connection from there.
    pub closed_ports: Vec<ClosedPort>,
}

/// A port that took no connection.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct ClosedPort {
    /// Whose it is.
    pub node: NodeId,
    /// `peer`, `etcd`, `S3` or `HTTP`.
    pub purpose: String,
    /// What was dialled.
    pub address: String,
    /// What the system said.
    pub reason: String,
}

/// A node's part of a support bundle. Never a secret, nor what users have stored.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SupportBundle {
    /// Its system, and what it was started with.
    pub settings: BTreeMap<String, String>,
    /// Its page of metrics.
    pub metrics: String,
    /// The last lines of its log.
    pub log: String,
}
