//! The part of the registry that a node keeps in its data directory, and tells those that join.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_types::{ClusterId, NodeId};
use serde::{Deserialize, Serialize};

/// One member of a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Member {
    /// The node's number.
    pub id: NodeId,
    /// Where other nodes reach it: `HOST:PORT`.
    pub address: String,
    /// Which data directory is meant.
    pub incarnation: u64,
}

/// What a node knows of its cluster before any log is read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Formed {
    /// The cluster.
    pub cluster: ClusterId,
    /// Its members, by number, as far as this node knows.
    pub members: Vec<Member>,
    /// The members that formed it; every group began with their votes. Empty in folders of format
    /// 1, whose members are all founders.
    #[serde(default)]
    founders: BTreeSet<NodeId>,
}

impl Formed {
    /// A cluster that these members form.
    pub fn by(cluster: ClusterId, members: Vec<Member>) -> Self {
        let founders = members.iter().map(|member| member.id).collect();
        Self { cluster, members, founders }
    }

    /// A cluster that others formed, as a node that joins it is told of it.
    pub fn joined(cluster: ClusterId, members: Vec<Member>, founders: BTreeSet<NodeId>) -> Self {
        Self { cluster, members, founders }
    }

    /// The members that formed the cluster, whether or not they are still there.
    pub fn founders(&self) -> BTreeSet<NodeId> {
        if self.founders.is_empty() {
            return self.members.iter().map(|member| member.id).collect();
        }
        self.founders.clone()
    }

    /// The member whose data directory has this incarnation.
    pub fn member(&self, incarnation: u64) -> Option<&Member> {
        self.members.iter().find(|member| member.incarnation == incarnation)
    }
}
