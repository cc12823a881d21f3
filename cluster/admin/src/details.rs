//! What an operator should know of a cluster's past: that it was forced, and what was set up without an owner.

use onefold_types::{ClusterId, NodeId, Timestamp};
use serde::{Deserialize, Serialize};

/// How a cluster came from `--force-new-cluster`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ForcedCluster {
    /// The cluster that it replaced.
    pub former: ClusterId,
    /// The node that it began with.
    pub survivor: NodeId,
    /// When the last command was proposed that the survivor had. Later writes to the former cluster are lost.
    pub newest_entry: Timestamp,
}

impl ForcedCluster {
    /// From its fields.
    pub fn new(former: ClusterId, survivor: NodeId, newest_entry: Timestamp) -> Self {
        Self { former, survivor, newest_entry }
    }
}

/// What was set up by an earlier release, or while the cluster was plain. Empty on a plain cluster, where
/// nothing has an owner.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Ownerless {
    /// The names of such services.
    pub services: Vec<String>,
    /// Whether the schedule of backups is among it.
    pub backup_schedule: bool,
}
