//! What holds a cluster up: slow disks and nodes, repairs that wait, and rebalancing that is paused.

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
