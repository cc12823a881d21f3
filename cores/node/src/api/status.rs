//! How a node and its replicas are.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;

use onefold_types::{GroupId, LogIndex, NodeId, Term};
use serde::{Deserialize, Serialize};

/// What the cluster's own first keyspace is called.
pub(crate) const DEFAULT_KEYSPACE: &str = "default";

/// The part that a node plays in a Raft group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Role {
    /// It orders the group's commands.
    Leader,
    /// It follows a leader.
    Follower,
    /// It asks for votes.
    Candidate,
}

/// One node's replica of a Raft group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupReport {
    /// The group.
    pub group: GroupId,
    /// The node's part in it.
    pub role: Role,
    /// The node's term.
    pub term: Term,
    /// Whom the node follows.
    pub leader: Option<NodeId>,
    /// The last index known to be committed.
    pub commit: LogIndex,
    /// The last index applied.
    pub applied: LogIndex,
    /// Who belongs to the group, as far as the node knows.
    pub members: GroupMembers,
    /// The node has lost what it had applied, and waits until another one sends it.
    pub is_state_lost: bool,
}

/// Who belongs to a group.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct GroupMembers {
    /// Who votes; while the voters change, who will.
    pub voters: BTreeSet<NodeId>,
    /// While the voters change, who voted before.
    pub outgoing: BTreeSet<NodeId>,
    /// Who only gets the log.
    pub learners: BTreeSet<NodeId>,
    /// The learners that will vote once they have caught up.
    pub joining: BTreeSet<NodeId>,
}

impl GroupMembers {
    /// Whether the node belongs to the group in any way.
    pub fn contains(&self, node: NodeId) -> bool {
        self.voters.contains(&node)
            || self.outgoing.contains(&node)
            || self.learners.contains(&node)
    }
}

/// How one node is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeStatus {
    /// The node.
    pub node: NodeId,
    /// The version of the program.
    pub version: String,
    /// Seconds since the process started.
    pub uptime_s: u64,
    /// Where etcd clients connect.
    pub etcd: String,
    /// Where S3 clients connect.
    pub s3: String,
    /// Where health and metrics are served.
    pub http: String,
    /// Its replicas.
    pub groups: Vec<GroupReport>,
    /// Where clients of keyspaces with a port connect.
    pub client_ports: Vec<ClientPort>,
    /// The groups of the keyspaces whose etcd clients it serves, with a port of their own or without.
    pub serving: BTreeSet<GroupId>,
    /// Groups whose leader a person chose through this node lately: it is left where it is.
    pub held: BTreeSet<GroupId>,
    /// Bytes of the write-ahead log.
    pub log_bytes: u64,
    /// Seconds for which the disk has been at what it writes to that log now.
    pub log_writing_s: u64,
    /// Bytes of the ordered table.
    pub table_bytes: u64,
}

/// A keyspace's own port on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientPort {
    /// The keyspace's group.
    pub group: GroupId,
    /// Where the node listens for it, or would.
    pub address: String,
    /// Why it does not listen.
    pub problem: Option<String>,
}

/// What a group is called in JSON, metrics and logs, unless the catalog has a name for it.
pub fn group_name(group: GroupId) -> String {
    match group {
        GroupId::SYSTEM | GroupId::KV | GroupId::NAMESPACE => group.to_string(),
        other if other.is_namespace() => other.to_string(),
        other => format!("group {other}"),
    }
}

/// What text for people calls the group that has this name in JSON, metrics and logs. The two differ only for the
/// default keyspace, whose group is `kv` there. No keyspace can take that name.
pub fn shown_name(name: &str) -> &str {
    if name == "kv" { DEFAULT_KEYSPACE } else { name }
}
