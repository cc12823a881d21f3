//! What `onefold status` shows beside the [`ClusterStatus`](crate::ClusterStatus). That type's bytes are
//! released, so this is a call of its own, which a node of 0.2.0 does not know.

use std::collections::BTreeMap;

use onefold_files::DiskInfo;
use onefold_files::storage::Redundancy;
use onefold_transport::methods;
use onefold_types::{ClusterId, NodeId, Timestamp};
use onefold_worker::WorkerStatus;
use serde::{Deserialize, Serialize};

methods! {
    /// Asks a node for its own background workers.
    380 pub GetWorkers "node.workers" () => Vec<WorkerStatus>, Monitor on Cluster;
    /// Has a node ask all others. It answers without a majority, too.
    381 pub GetStatusDetails "node.status_details" () => StatusDetails, Monitor on Cluster;
}

/// The background workers of all nodes, and what else an operator should know of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct StatusDetails {
    /// By node. One that does not answer, or runs an older release, is left out.
    pub workers: BTreeMap<NodeId, Vec<WorkerStatus>>,
    /// The disks for chunks, of the same nodes.
    pub disks: BTreeMap<NodeId, Vec<DiskInfo>>,
    /// How file data is kept, and what it survives, if the leader of the files says.
    pub redundancy: Option<Redundancy>,
    /// How the cluster was forced, if it was.
    pub forced: Option<ForcedCluster>,
    /// What runs without any user's rights being checked.
    pub ownerless: Ownerless,
}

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
