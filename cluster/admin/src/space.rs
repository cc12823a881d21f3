//! Which nodes have a full data directory. Disks that hold only chunks are in [`StatusDetails`](crate::StatusDetails).

use std::collections::BTreeMap;

use onefold_transport::methods;
use onefold_types::NodeId;
use serde::{Deserialize, Serialize};

methods! {
    /// Any node answers for all, since a full one tells every other. Nodes up to 0.3.0 neither tell nor answer.
    611 pub GetFullNodes "node.full_nodes" () => FullNodes, Monitor on Cluster;
}

/// The nodes whose data directories are full.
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
