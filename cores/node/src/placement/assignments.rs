//! Which nodes shall hold the cluster's own groups: `system`, `kv` and `files`.
//!
//! The three are on the same nodes, so that any one of those can begin a new cluster after a disaster, and are
//! moved as one under the number of `kv`.
//!
//! ```text
//! placement/group/2   those nodes, as JSON; without the record the groups are on every node
//! placement/next      always 1: the set gives no numbers
//! ```
//!
//! That is a set of [`crate::records`]. The [catalog](crate::catalog) says the same of keyspaces.

use alloc::collections::BTreeSet;
use alloc::vec;
use core::convert::Infallible;

use onefold_types::{GroupId, NodeId};
use serde::{Deserialize, Serialize};

use crate::records::{Change, Record, Records};

/// The group that stands for all three where they are placed.
pub const OWN_GROUPS: GroupId = GroupId::KV;

/// The assignments at one revision.
pub type Assignments = Records<Assignment>;

/// The nodes that shall hold a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    /// The group's number.
    pub group: u64,
    /// The nodes.
    pub members: BTreeSet<NodeId>,
}

impl Record for Assignment {
    type Key = u64;
    type Refused = Infallible;

    const SUBJECT: &'static str = "placement";
    const PREFIX: &'static str = "placement/group/";
    const NEXT_KEY: &'static str = "placement/next";
    const NUMBER_MIN: u64 = 1;

    fn key(&self) -> u64 {
        self.group
    }

    fn parse_key(text: &str) -> Option<u64> {
        text.parse().ok()
    }
}

impl Assignments {
    /// The nodes that shall hold the cluster's own groups; none if all shall.
    pub fn holders(&self) -> Option<&BTreeSet<NodeId>> {
        self.all.get(&OWN_GROUPS.get()).map(|record| &record.members)
    }

    /// The nodes that shall hold a group; none if all shall, or it is a keyspace's.
    pub fn of(&self, group: GroupId) -> Option<&BTreeSet<NodeId>> {
        self.holders().filter(|_| !group.is_in_catalog())
    }
}

/// These nodes shall hold the cluster's own groups.
pub fn assign(members: &BTreeSet<NodeId>) -> Change<Assignment> {
    let record = Assignment { group: OWN_GROUPS.get(), members: members.clone() };
    Change { next: Some(1), ..Change::put((), vec![record]) }
}

/// Every node shall hold every group again.
pub fn clear(assignments: &Assignments) -> Change<Assignment> {
    let next = (!assignments.all.is_empty()).then_some(1);
    Change { remove: assignments.all.keys().copied().collect(), next, ..Change::none(()) }
}
