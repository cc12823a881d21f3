//! What holds a cluster up: slow disks and nodes, repairs that wait, rebalancing that is paused, and S3 accounts
//! that are held back.

use onefold_files::repairs::WaitingChunks;
use onefold_transport::methods;
use onefold_types::NodeId;
use serde::{Deserialize, Serialize};

methods! {
    /// Pauses rebalancing or, with `false`, resumes it. A node of 0.3.0 does not know the call.
    622 pub PauseRebalancing "cluster.pause_rebalancing" bool => (), Operate on Cluster;
}

/// What holds a cluster up.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct Delays {
    /// What is much slower than its like.
    pub slow: Vec<SlowPart>,
    /// What the under-replicated chunks wait for.
    pub waiting: Vec<WaitingChunks>,
    /// Whether an operator has paused rebalancing.
    pub is_rebalancing_paused: bool,
    /// The S3 ports at which an account is held back or refused.
    pub s3_contention: Vec<S3Contention>,
}

/// An S3 port at which an account gets less than it asks for. No account is named, since every reader sees this.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct S3Contention {
    /// Its node.
    pub node: NodeId,
    /// Most requests that one account may have at work, if one is held back at that number.
    pub window: Option<u64>,
    /// Whether that is for the sake of quieter accounts.
    pub is_for_accounts: bool,
    /// Whether it is for the sake of writes at an etcd port.
    pub is_for_etcd: bool,
    /// Whether some of those clients are at other nodes.
    pub is_for_other_nodes: bool,
    /// The pools for lack of which a request got `SlowDown` within the last minute, as the metrics name them.
    pub refusing_pools: Vec<String>,
}

/// A disk or a whole node that is slow.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct SlowPart {
    /// Its node.
    pub node: NodeId,
    /// What is slow there.
    pub cause: SlowCause,
    /// The folder on that node's machine, if it is a disk.
    pub path: Option<String>,
    /// Microseconds that its probe takes.
    pub latency_us: u64,
    /// Microseconds that the same probe takes elsewhere.
    pub usual_us: u64,
}

impl SlowPart {
    /// From its fields.
    pub fn new(
        node: NodeId,
        cause: SlowCause,
        path: Option<String>,
        latency_us: u64,
        usual_us: u64,
    ) -> Self {
        Self { node, cause, path, latency_us, usual_us }
    }
}

/// What makes a node slow.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum SlowCause {
    /// A disk that has only chunks.
    ChunkDisk,
    /// The disk of the data directory, with the log.
    LogDisk,
    /// The process gets too little time to run.
    Processor,
    /// Its answers are late although it runs on time.
    Network,
}

impl SlowCause {
    /// All of them.
    pub const ALL: &[Self] = &[Self::ChunkDisk, Self::LogDisk, Self::Processor, Self::Network];

    /// The name in JSON and in metrics.
    pub const fn name(self) -> &'static str {
        match self {
            Self::ChunkDisk => "chunk_disk",
            Self::LogDisk => "log_disk",
            Self::Processor => "processor",
            Self::Network => "network",
        }
    }
}
