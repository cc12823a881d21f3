//! What the controller sees and does: where replicas are, what moves, who is silent, and what has happened.

use alloc::collections::BTreeSet;
use alloc::string::String;
use alloc::vec::Vec;

use onefold_types::{GroupId, NodeId, Timestamp};
use serde::{Deserialize, Serialize};

/// The controller's last round.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct PlacementStatus {
    /// Whether replicas move by themselves. They do not before `onefold upgrade finish`.
    pub is_automatic: bool,
    /// The groups that have a leader.
    pub groups: Vec<GroupLoad>,
    /// Those that have none.
    pub leaderless: Vec<LeaderlessGroup>,
    /// The nodes.
    pub nodes: Vec<NodeLoad>,
    /// Replicas that are on their way.
    pub moves: Vec<ReplicaMove>,
    /// Nodes that do not answer, or are announced not to.
    pub absent: Vec<AbsentNode>,
}

/// Where a group is, and what it takes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct GroupLoad {
    /// The group.
    pub group: GroupId,
    /// What it is called.
    pub name: String,
    /// Its leader.
    pub leader: NodeId,
    /// Its voters.
    pub voters: BTreeSet<NodeId>,
    /// How many further nodes get its log.
    pub learners: u64,
    /// Bytes of a keyspace's data and history; an estimate for groups of the namespace.
    pub bytes: u64,
    /// Entries committed in a second, on average over about a minute.
    pub writes_per_second: u64,
}

/// A group of which no node that answers is the leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct LeaderlessGroup {
    /// The group.
    pub group: GroupId,
    /// What it is called.
    pub name: String,
    /// The nodes that shall hold it.
    pub nodes: BTreeSet<NodeId>,
}

/// What a node's replicas add up to.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct NodeLoad {
    /// The node.
    pub node: NodeId,
    /// Groups that it is a member of.
    pub replicas: u64,
    /// Groups that it leads.
    pub leads: u64,
    /// The sum of [`GroupLoad::bytes`].
    pub bytes: u64,
    /// The sum of [`GroupLoad::writes_per_second`].
    pub writes_per_second: u64,
}

/// A replica that a node is to get.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ReplicaMove {
    /// The group.
    pub group: GroupId,
    /// What it is called.
    pub name: String,
    /// The node.
    pub to: NodeId,
    /// Why, in words.
    pub reason: String,
    /// What it waits for, in words.
    pub waits_for: String,
    /// Seconds since it began.
    pub elapsed_s: u64,
}

/// A node that does not answer, or is under maintenance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct AbsentNode {
    /// The node.
    pub node: NodeId,
    /// Seconds for which it has not answered; none if it does.
    pub silent_s: Option<u64>,
    /// Seconds until its seats go to other nodes: 0 if they do or did, none if that is off.
    pub replaced_in_s: Option<u64>,
    /// When its maintenance ends.
    pub maintenance_until: Option<Timestamp>,
    /// Whether it fell silent together with a third of the nodes or more.
    pub is_in_outage: bool,
}

/// Announces that a node may be silent for a while, or takes that back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Maintenance {
    /// The node.
    pub node: NodeId,
    /// For how many seconds from now; 0 ends it.
    pub seconds: u64,
}

impl Maintenance {
    /// The longest maintenance: a week.
    pub const SECONDS_MAX: u64 = 7 * 86_400;

    /// From its fields.
    pub fn new(node: NodeId, seconds: u64) -> Self {
        Self { node, seconds }
    }
}

/// Something that happened to a node or a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct ClusterEvent {
    /// When the controller saw it.
    pub time: Timestamp,
    /// `joined`, `left`, `silent`, `died`, `returned`, `maintenance`, `moved`, `bucket` or `elected`; later releases may add more.
    pub kind: String,
    /// The node that it is about.
    pub node: NodeId,
    /// The group that it is about.
    pub group: Option<GroupId>,
    /// What happened, in words.
    pub text: String,
}
