//! How a machine is, and what goes into a support bundle.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use onefold_transport::methods;
use onefold_types::{DurationCounts, GroupId, NodeId};
use serde::{Deserialize, Serialize};

use crate::KeyspaceUsage;

/// A sync that takes longer is about as long as followers wait for a leader.
pub const SLOW_SYNC: Duration = Duration::from_millis(256);

methods! {
    /// Has any node fetch what this one puts into a support bundle.
    372 pub GetSupportBundle "node.dossier" NodeId => SupportBundle, Administer on Cluster;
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
