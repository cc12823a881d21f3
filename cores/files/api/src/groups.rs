//! The groups of the namespace, as operators see them.

use alloc::string::String;
use alloc::vec::Vec;

use onefold_types::{GroupId, NodeId};
use serde::{Deserialize, Serialize};

/// A Raft group that holds the names and small files of some buckets.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NamespaceGroupInfo {
    /// Which; it is displayed as `files` or `files/INDEX`.
    pub group: GroupId,
    /// The nodes that hold it.
    pub nodes: Vec<NodeId>,
    /// Whether it gets buckets. One that does not gives its own away.
    pub is_wanted: bool,
    /// By name.
    pub buckets: Vec<PlacedBucket>,
    /// Why it did not answer, if so. Only the names of its buckets are known then.
    pub problem: Option<String>,
}

impl NamespaceGroupInfo {
    /// A group of which neither nodes nor buckets are known yet.
    #[doc(hidden)]
    pub fn new(group: GroupId, is_wanted: bool) -> Self {
        Self { group, nodes: Vec::new(), is_wanted, buckets: Vec::new(), problem: None }
    }
}

/// A bucket in its group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PlacedBucket {
    /// Its name.
    pub name: String,
    /// Its files, with all their versions.
    pub files: u64,
    /// Commands and reads of the namespace, averaged over about half a minute.
    pub requests_per_second: u64,
    /// The group that it is moving to.
    pub moving_to: Option<GroupId>,
}

impl PlacedBucket {
    /// A bucket of which only the name is known yet.
    #[doc(hidden)]
    pub fn named(name: String) -> Self {
        Self { name, ..Self::default() }
    }
}
