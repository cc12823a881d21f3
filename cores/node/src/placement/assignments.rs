//! Which nodes shall hold those of the cluster's own groups that are not on every node.
//!
//! ```text
//! placement/group/<number>   one record for each such group, as JSON; a group without one is on every node
//! placement/next             always 1: the set gives no numbers
//! ```
//!
//! They are a set of [`crate::records`]. The [catalog](crate::catalog) says the same of keyspaces.

use alloc::collections::BTreeSet;
use alloc::vec;
use core::convert::Infallible;

use onefold_types::{GroupId, NodeId};
use serde::{Deserialize, Serialize};

use crate::records::{Change, Record, Records};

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
    /// The nodes that shall hold a group; none if all shall.
    pub fn of(&self, group: GroupId) -> Option<&BTreeSet<NodeId>> {
        self.all.get(&group.get()).map(|record| &record.members)
    }
}

/// These nodes shall hold a group.
pub fn assign(group: GroupId, members: &BTreeSet<NodeId>) -> Change<Assignment> {
    let record = Assignment { group: group.get(), members: members.clone() };
    Change { next: Some(1), ..Change::put((), vec![record]) }
}

/// Every node shall hold every group again.
pub fn clear(assignments: &Assignments) -> Change<Assignment> {
    let next = (!assignments.all.is_empty()).then_some(1);
    Change { remove: assignments.all.keys().copied().collect(), next, ..Change::none(()) }
}
