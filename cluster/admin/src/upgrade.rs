//! Levels: which forms of records and commands a build knows, and which a cluster uses.

use std::collections::BTreeMap;

use onefold_transport::methods;
use onefold_types::NodeId;
use serde::{Deserialize, Serialize};

/// The level of this build. Release 0.1.0 has level 1.
pub const LEVEL: u32 = onefold_types::LEVEL;

/// The level of release 0.2.0, which services, backups and users need.
pub const LEVEL_2: u32 = 2;

methods! {
    /// The level of the node's build. One that does not know the method has level 1.
    360 pub GetLevel "node.level" () => u32, Administer on Cluster;
    /// How far an upgrade is.
    361 pub GetUpgrade "upgrade.status" () => Upgrade, Monitor on Cluster;
    /// Raises the cluster to the level of this node, for good, if every node has it.
    362 pub FinishUpgrade "upgrade.finish" () => Upgrade, Administer on Cluster;
}

/// How far an upgrade is.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Upgrade {
    /// What the cluster uses.
    pub level: u32,
    /// What each node knows; nothing for one that does not answer.
    pub nodes: BTreeMap<NodeId, Option<u32>>,
}
