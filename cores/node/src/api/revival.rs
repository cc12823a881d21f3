//! Groups that have lost their majority.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_types::{GroupId, NodeId, Timestamp};
use serde::{Deserialize, Serialize};

/// How the groups without a majority go on, or would.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Revival {
    /// The nodes that are removed for good.
    pub lost: BTreeSet<NodeId>,
    /// The groups that have a survivor.
    pub groups: Vec<RevivedGroup>,
    /// The names of the groups of which no node that answers has the data.
    pub without_survivor: Vec<String>,
}

/// One group that goes on from a survivor.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct RevivedGroup {
    /// The group.
    pub group: GroupId,
    /// What operators call it.
    pub name: String,
    /// The node whose replica it goes on from.
    pub survivor: NodeId,
    /// When the last command was proposed that this replica has applied. Later writes may be missing.
    pub complete_until: Timestamp,
}
