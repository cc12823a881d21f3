//! The catalog: which keyspaces there are and which nodes shall hold them, kept in the system keyspace.
//!
//! ```text
//! keyspaces/entry/<name>   one record for each keyspace, as JSON
//! keyspaces/next           the number of the next one's group; numbers are never given twice
//!
//! create ─▶ record: creating ─▶ every founder forms the group ─▶ it has a leader ─▶ active
//! delete ─▶ record: deleting ─▶ every node destroys its replica ─▶ none is left ──▶ no record
//! ```
//!
//! The groups of the namespace beside `files` have records too, under names that no keyspace can have, so they are
//! placed, moved and healed as keyspaces are.
//!
//! They are a set of [`crate::records`]. As with the nodes ([`crate::registry`]), a record says what shall be, and whoever can do a part
//! of it derives the next step from what it sees: each node for its replicas, [`crate::placement`] on the leader of
//! the system group. A step that was lost is taken again; a keyspace is never half made for long.

pub mod change;
mod forgotten;

use alloc::collections::BTreeSet;
use alloc::string::String;

use onefold_types::{GroupId, NodeId};
use serde::{Deserialize, Serialize};

use crate::api::{KeyspaceLimits, KeyspaceState, group_name, shown_name};
use crate::records::{self, Records};

pub use change::Refused;
pub use forgotten::HeldGroups;

/// The keyspaces at one revision.
pub type Catalog = Records<KeyspaceRecord>;

/// Most keyspaces at once, those that come or go included.
pub const KEYSPACES_MAX: usize = 1_000;

/// Replicas of a keyspace where there are as many nodes, unless an operator has chosen more.
pub const REPLICAS: usize = 3;

/// Most groups of the namespace beside `files`.
pub const NAMESPACE_GROUPS_MAX: usize = u8::MAX as usize;

/// How many such groups a cluster of so many nodes gets unless told otherwise: one for every three nodes, once
/// there are nodes for two. A node's share of the commands then stays the same as the cluster grows.
pub fn namespace_groups(nodes: usize) -> usize {
    if nodes < 2 * REPLICAS { 0 } else { NAMESPACE_GROUPS_MAX.min(nodes / REPLICAS) }
}

/// Replicas of the logs of durable services. They survive two nodes, also where the common groups survive more.
const SERVICE_LOG_REPLICAS: usize = 5;

/// Over how many keyspaces the logs of new durable services are spread, so that each node holds about one.
pub fn service_log_shards(nodes: usize) -> u16 {
    u16::try_from(nodes / SERVICE_LOG_REPLICAS).unwrap_or(u16::MAX).max(1)
}

/// How many replicas the keyspace of this name gets.
pub fn replicas(name: &str) -> usize {
    if crate::grants::is_reserved(name) { SERVICE_LOG_REPLICAS } else { REPLICAS }
}

/// What the cluster's own first keyspace is called.
pub const DEFAULT_NAME: &str = crate::api::status::DEFAULT_KEYSPACE;

/// Names of the cluster's own groups, which would be confused with a keyspace's.
const RESERVED_NAMES: [&str; 4] = [DEFAULT_NAME, "system", "kv", "files"];

/// What the cluster knows of one keyspace.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct KeyspaceRecord {
    /// Its name.
    pub name: String,
    /// Its group.
    pub group: GroupId,
    /// How far it is.
    pub state: KeyspaceState,
    /// The port that nodes add their offset to.
    #[serde(default)]
    pub port: Option<u16>,
    /// The nodes with which the group begins. Never changed: all of them must be told the same.
    pub founders: BTreeSet<NodeId>,
    /// The nodes that shall hold a replica.
    pub members: BTreeSet<NodeId>,
    /// What bounds it.
    #[serde(default)]
    pub limits: KeyspaceLimits,
}

impl records::Record for KeyspaceRecord {
    type Key = String;
    type Refused = Refused;

    const SUBJECT: &'static str = "keyspaces";
    const PREFIX: &'static str = "keyspaces/entry/";
    const NEXT_KEY: &'static str = "keyspaces/next";
    const NUMBER_MIN: u64 = GroupId::FIRST_KEYSPACE.get();

    fn key(&self) -> String {
        self.name.clone()
    }

    fn parse_key(text: &str) -> Option<String> {
        Some(text.into())
    }

    fn number(&self) -> Option<u64> {
        Some(self.group.catalog_number())
    }
}

impl Catalog {
    /// The keyspace that a group holds.
    pub fn of_group(&self, group: GroupId) -> Option<&KeyspaceRecord> {
        self.all.numbered(group.catalog_number()).filter(|record| record.group == group)
    }

    /// What a group is called in messages: a keyspace by its name.
    pub fn name_of(&self, group: GroupId) -> String {
        self.of_group(group).map_or_else(|| group_name(group), |record| record.name.clone())
    }

    /// What a group is called in text for people.
    pub fn shown_name(&self, group: GroupId) -> String {
        shown_name(&self.name_of(group)).into()
    }

    /// The keyspaces that users see.
    pub fn keyspaces(&self) -> impl Iterator<Item = &KeyspaceRecord> {
        self.all.values().filter(|record| record.group.is_keyspace())
    }

    /// The groups of the namespace beside `files`.
    pub fn namespace_groups(&self) -> impl Iterator<Item = &KeyspaceRecord> {
        // Their names are `files/INDEX`, and '0' follows '/'.
        self.all.range(String::from("files/")..String::from("files0")).map(|(_, record)| record)
    }

    /// The number of the next keyspace's group.
    pub fn next_group(&self) -> GroupId {
        GroupId(self.next).max(GroupId::FIRST_KEYSPACE)
    }

    /// Whether a group was given to a keyspace that is deleted, with all of it.
    pub fn is_gone(&self, group: GroupId) -> bool {
        group.is_in_catalog()
            && group.catalog_number() < self.next_group().get()
            && self.of_group(group).is_none()
    }
}
