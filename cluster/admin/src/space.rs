//! Which nodes have a full data directory. Disks that hold only chunks are in [`MemberReport`](crate::MemberReport).

use std::collections::BTreeMap;

use onefold_types::NodeId;
use serde::{Deserialize, Serialize};

/// The nodes whose data directories are full. Any node knows all, since a full one tells every other. Nodes up to 0.3.0
/// do not tell.
pub type FullNodes = BTreeMap<NodeId, Shortage>;

/// What the file system of a data directory lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Shortage {
    /// Bytes.
    Bytes {
        /// What is free.
        free: u64,
        /// What has to be free for the node to count as having room again.
        needed: u64,
    },
    /// Inodes.
    Inodes {
        /// How many are free.
        free: u64,
        /// How many have to be.
        needed: u64,
    },
}
