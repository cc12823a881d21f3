//! The registry: which nodes belong to the cluster, kept in the system keyspace.
//!
//! ```text
//! nodes/member/<id>   one record for each node that ever came or was invited, as JSON
//! nodes/next          the number of the next one; numbers are never given twice
//! ```
//!
//! It is a set of [`crate::records`]; what may be changed is decided in [`change`]. Every node follows
//! the registry and acts on it: whom it knows, whom it refuses, and whether it may run at all. The
//! registry says what the cluster shall be; the groups' own memberships, which decide who votes, are
//! led there step by step by the controller.

pub mod admission;
pub mod change;
mod formed;

use alloc::borrow::ToOwned;
use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_types::{Location, Locations, NodeId};
use serde::{Deserialize, Serialize};

use crate::api::NodeState;
use crate::api::ZoneRules;
use crate::records::{self, Records};

pub use change::ChangeRefused;
pub use formed::{Formed, Member};

/// The registry at one revision: every node, removed ones included.
pub type Registry = Records<NodeRecord>;

/// What the cluster knows of one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeRecord {
    /// The node.
    pub id: NodeId,
    /// Where it is reached.
    pub address: String,
    /// Its data directory; none before it came.
    pub incarnation: Option<u64>,
    /// What it is to the cluster.
    pub state: NodeState,
    /// The node whose place it takes.
    #[serde(default)]
    pub replaces: Option<NodeId>,
    /// While it is removed: do not wait for its chunks.
    #[serde(default)]
    pub force: bool,
    /// It does not get a vote until somebody promotes it.
    #[serde(default)]
    pub is_learner: bool,
    /// Where it stands.
    #[serde(default)]
    pub location: Location,
}

impl NodeRecord {
    /// A node of which nothing else is known.
    pub fn new(id: NodeId, address: &str, incarnation: Option<u64>, state: NodeState) -> Self {
        let (address, location) = (address.to_owned(), Location::default());
        Self {
            id,
            address,
            incarnation,
            state,
            replaces: None,
            force: false,
            is_learner: false,
            location,
        }
    }

    /// Whether groups may make it a voter.
    pub fn may_get_vote(&self) -> bool {
        matches!(self.state, NodeState::Joining | NodeState::Active) && !self.is_learner
    }
}

impl records::Record for NodeRecord {
    type Key = NodeId;
    type Refused = ChangeRefused;

    const SUBJECT: &'static str = "nodes";
    const PREFIX: &'static str = "nodes/member/";
    const NEXT_KEY: &'static str = "nodes/next";
    const NUMBER_MIN: u64 = 1;

    fn key(&self) -> NodeId {
        self.id
    }

    fn parse_key(text: &str) -> Option<NodeId> {
        text.parse().ok().map(NodeId)
    }

    fn number(&self) -> Option<u64> {
        Some(self.id.get())
    }

    fn begin() -> Result<(), ChangeRefused> {
        // A founder writes the first records.
        Err(ChangeRefused::NotReady)
    }
}

impl Registry {
    /// What a node knows of its cluster when it starts.
    pub fn of_folder(formed: &Formed) -> Self {
        let record = |it: &Member| {
            NodeRecord::new(it.id, &it.address, Some(it.incarnation), NodeState::Active)
        };
        let all = formed.members.iter().map(|member| (member.id, record(member))).collect();
        Self { all, ..Self::default() }
    }

    /// The nodes in one of the states that `is_meant` picks.
    pub fn having(
        &self,
        is_meant: impl Fn(NodeState) -> bool,
    ) -> impl Iterator<Item = &NodeRecord> {
        self.all.values().filter(move |record| is_meant(record.state))
    }

    /// The nodes that are in the cluster now, coming and going ones included.
    pub fn members(&self) -> impl Iterator<Item = &NodeRecord> {
        self.having(NodeState::is_member)
    }

    /// The nodes that left for good.
    pub fn removed(&self) -> BTreeSet<NodeId> {
        self.having(|state| state == NodeState::Removed).map(|record| record.id).collect()
    }

    /// The removed nodes that are refused if they come back.
    pub fn refused(&self) -> BTreeSet<NodeId> {
        let mut refused = self.removed();
        refused.retain(|node| !self.may_return(*node));
        refused
    }

    /// Whether a node goes or is gone only because an empty data directory appeared at its address. That is how
    /// a lost disk looks, and also one that was not mounted, so the node is let in again if its directory is back.
    pub fn may_return(&self, node: NodeId) -> bool {
        let Some(record) = self.all.get(&node) else { return false };
        let took_its_address =
            |other: &NodeRecord| other.replaces == Some(node) && other.address == record.address;
        matches!(record.state, NodeState::Removing | NodeState::Removed)
            && !record.force
            && self.all.values().any(took_its_address)
    }

    /// Whether a node is being removed, and one that stays has its address. It is reached nowhere.
    pub fn is_displaced(&self, record: &NodeRecord) -> bool {
        record.state == NodeState::Removing
            && self.having(NodeState::is_staying).any(|other| other.address == record.address)
    }

    /// The nodes that shall hold no files' data, and those that left. One that is replaced keeps its
    /// data until the new node can take it.
    pub fn leaving(&self) -> BTreeSet<NodeId> {
        let leaves =
            |state| matches!(state, NodeState::Draining | NodeState::Removing | NodeState::Removed);
        let waits = |record: &NodeRecord| {
            record.state == NodeState::Removing
                && !record.force
                && self.replacement(record.id).is_some_and(|new| new.state == NodeState::Joining)
        };
        self.having(leaves).filter(|record| !waits(record)).map(|record| record.id).collect()
    }

    /// The members in the zone that only votes. There are none once no other node is to stay, as after a revival.
    pub fn tie_breakers(&self, rules: &ZoneRules) -> BTreeSet<NodeId> {
        let only_votes =
            |record: &&NodeRecord| rules.tie_breaker.as_ref() == Some(&record.location.zone);
        if self.having(NodeState::is_staying).all(|record| only_votes(&record)) {
            return BTreeSet::new();
        }
        self.members().filter(only_votes).map(|record| record.id).collect()
    }

    /// Where the members stand.
    pub fn locations(&self) -> Locations {
        let members = self.members().map(|record| (record.id, record.location.clone()));
        Locations::new(&members.collect())
    }

    /// What the node is to the cluster.
    pub fn state(&self, node: NodeId) -> Option<NodeState> {
        self.all.get(&node).map(|record| record.state)
    }

    /// The node that has come to take another one's place.
    pub fn replacement(&self, of: NodeId) -> Option<&NodeRecord> {
        self.members().find(|record| record.replaces == Some(of))
    }

    /// The members as data directories list them.
    pub fn as_members(&self) -> Vec<Member> {
        let member = |record: &NodeRecord| {
            let (id, address) = (record.id, record.address.clone());
            record.incarnation.map(|incarnation| Member { id, address, incarnation })
        };
        self.members().filter_map(member).collect()
    }
}

#[cfg(test)]
mod tests {

    use alloc::collections::BTreeMap;

    use onefold_types::Revision;

    use super::*;

    #[test]
    fn a_record_is_the_same_after_it_was_stored_or_sent() {
        let record = NodeRecord {
            id: NodeId(4),
            address: "h:4".to_owned(),
            incarnation: None,
            state: NodeState::Invited,
            replaces: None,
            force: false,
            is_learner: true,
            location: Location { zone: "a".to_owned(), rack: String::new() },
        };
        let text = serde_json::to_vec(&record).unwrap();
        assert_eq!(serde_json::from_slice::<NodeRecord>(&text).unwrap(), record);
        let all = BTreeMap::from([(record.id, record)]);
        // As a node of 0.2.0 sends it.
        let bytes = postcard::to_stdvec(&(Revision(9), 5_u64, &all)).unwrap();
        let registry = Registry { revision: Revision(9), next: 5, all: all.into_iter().collect() };
        assert_eq!(postcard::to_stdvec(&registry).unwrap(), bytes);
        assert_eq!(postcard::from_bytes::<Registry>(&bytes).unwrap(), registry);
    }
}
