//! Why chunks that lack a replica or a fragment do not have it yet.

use alloc::string::String;

use serde::{Deserialize, Serialize};

/// The under-replicated chunks that wait for the same thing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct WaitingChunks {
    /// How many they are.
    pub chunks: u64,
    /// One word for scripts, such as `grace_period`. Later releases may add others.
    pub cause: String,
    /// What they wait for and what to do, to follow the word "they".
    pub reason: String,
}

impl WaitingChunks {
    /// From its fields.
    #[doc(hidden)]
    pub fn new(chunks: u64, cause: String, reason: String) -> Self {
        Self { chunks, cause, reason }
    }
}

/// What the leader of the files has found by comparing the nodes' chunks with its records.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PatrolMetrics {
    /// Whether it compares digests. Until then nodes report all their files.
    pub compares_digests: bool,
    /// Replicas and fragments that nodes have lost, and that are not replaced yet.
    pub lost_files: u64,
    /// Nodes that answer, and have not been compared since the election or since their disks changed.
    pub pending_nodes: u64,
    /// Files that nodes have reported to this leader because digests differed.
    pub reported_files: u64,
}
