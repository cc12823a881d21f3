//! Why a proposal, a read or a replica did not succeed.

use alloc::string::String;
use alloc::sync::Arc;
use core::fmt;
use core::time::Duration;

use onefold_table_core::TableError;
use onefold_types::{GroupId, LogIndex, NodeId, SessionId};
use serde::{Deserialize, Serialize};

/// The group of a request, in the words of its user. Users name a keyspace, and never see its group's number.
struct Subject(GroupId);

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.0.is_keyspace() {
            f.write_str("the keyspace")
        } else {
            write!(f, "group {}", self.0)
        }
    }
}

/// Why a command has no response. It travels between nodes, so it is plain data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ProposeError {
    /// No leader could be asked in time. The command was not executed.
    #[error(
        "{} had no reachable leader for {waited_ms} ms; check that a majority of its \
         nodes runs and can talk to each other, then try again", Subject(*.group))]
    NoLeader {
        /// The group.
        group: GroupId,
        /// How long was waited, in milliseconds.
        waited_ms: u64,
    },
    /// This node does not lead the group. The command was not executed.
    #[error("this node does not lead {}", Subject(*.group))]
    NotLeader {
        /// The group.
        group: GroupId,
        /// Who leads as far as this node knows.
        leader: Option<NodeId>,
    },
    /// The leader has as much work as it can hold. The command was not executed; try later.
    #[error("the leader of {} has too many commands waiting; try again later", Subject(*.group))]
    Overloaded {
        /// The group.
        group: GroupId,
    },
    /// The command may or may not be executed, now or a little later.
    #[error(
        "whether the command was executed by {} is not known: {reason}; read the state \
         before trying again, or give commands a session", Subject(*.group))]
    Unknown {
        /// The group.
        group: GroupId,
        /// What happened to the attempt.
        reason: String,
    },
    /// The command is larger than a log entry may be. It was not executed.
    #[error("a command of {bytes} bytes is too large; at most {bytes_max} are possible")]
    TooLarge {
        /// Its size.
        bytes: usize,
        /// The largest possible.
        bytes_max: usize,
    },
    /// The session has moved on: this sequence number was acknowledged, or fell out of the window of
    /// answers that are kept. Whether it was executed back then is not known any more.
    #[error(
        "sequence {sequence} of session {session} is below {floor}, the lowest whose answer is \
         still kept; only unacknowledged recent commands can be retried"
    )]
    SequenceTrimmed {
        /// The session.
        session: SessionId,
        /// The sequence number.
        sequence: u64,
        /// The lowest sequence number that the session still accepts.
        floor: u64,
    },
    /// The group keeps as many sessions as it may, and all were used lately. The command was not
    /// executed.
    #[error("{} has no room for another session; use fewer, or try again in a minute", Subject(*.group))]
    SessionsFull {
        /// The group.
        group: GroupId,
    },
    /// The node that was asked does not host the group. The command was not executed.
    #[error("{} is not on this node", Subject(*.group))]
    NotHosted {
        /// The group.
        group: GroupId,
    },
    /// The host stopped, and will not serve again in this process. The command was not executed.
    #[error("this node no longer serves its groups: {reason}")]
    Stopped {
        /// The cause, in words for a person.
        reason: String,
    },
}

impl ProposeError {
    /// True when the command is certainly not executed, so that proposing it again is harmless.
    pub const fn is_not_executed(&self) -> bool {
        match self {
            Self::NoLeader { .. }
            | Self::NotLeader { .. }
            | Self::Overloaded { .. }
            | Self::TooLarge { .. }
            | Self::SessionsFull { .. }
            | Self::NotHosted { .. }
            | Self::Stopped { .. } => true,
            Self::Unknown { .. } | Self::SequenceTrimmed { .. } => false,
        }
    }
}

/// Why a read could not be served with the consistency asked for.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ReadError {
    /// No leader confirmed in time what is committed.
    #[error(
        "no leader of {} answered within {waited_ms} ms; check that a majority of its \
         nodes runs and can talk to each other, or read with weaker consistency", Subject(*.group))]
    NoLeader {
        /// The group.
        group: GroupId,
        /// How long was waited, in milliseconds.
        waited_ms: u64,
    },
    /// This node does not lead the group.
    #[error("this node does not lead {}", Subject(*.group))]
    NotLeader {
        /// The group.
        group: GroupId,
        /// Who leads as far as this node knows.
        leader: Option<NodeId>,
    },
    /// This replica did not catch up in time with what the leader had committed.
    #[error(
        "this replica of {} is at index {applied} and did not reach {wanted} in time; \
         read from another node or try again", Subject(*.group))]
    Behind {
        /// The group.
        group: GroupId,
        /// How far it came.
        applied: LogIndex,
        /// How far it had to come.
        wanted: LogIndex,
    },
    /// This replica lost its state, or its state differed from that of the majority, and it is being
    /// rebuilt from another replica.
    #[error(
        "this replica of {} lost its state and is being rebuilt from another one; read \
         from another node", Subject(*.group))]
    StateLost {
        /// The group.
        group: GroupId,
    },
    /// The leader has as many reads waiting as it can hold; try later.
    #[error("the leader of {} has too many reads waiting; try again later", Subject(*.group))]
    Overloaded {
        /// The group.
        group: GroupId,
    },
    /// The node that was asked does not host the group.
    #[error("{} is not on this node", Subject(*.group))]
    NotHosted {
        /// The group.
        group: GroupId,
    },
    /// The host stopped, and will not serve again in this process.
    #[error("this node no longer serves its groups: {reason}")]
    Stopped {
        /// The cause, in words for a person.
        reason: String,
    },
}

/// Why a group's members are not as they were asked to be. Asking again is always harmless. It
/// travels between nodes, so it is plain data.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error, Serialize, Deserialize)]
pub enum ChangeError {
    /// No leader could be asked in time.
    #[error(
        "group {group} had no reachable leader for {waited_ms} ms; check that a majority of its \
         nodes runs and can talk to each other, then try again"
    )]
    NoLeader {
        /// The group.
        group: GroupId,
        /// How long was waited, in milliseconds.
        waited_ms: u64,
    },
    /// This node does not lead the group.
    #[error("this node does not lead group {group}")]
    NotLeader {
        /// The group.
        group: GroupId,
        /// Who leads as far as this node knows.
        leader: Option<NodeId>,
    },
    /// Another change was under way all the time. Nothing was changed.
    #[error(
        "the members of group {group} were being changed for {waited_ms} ms, and that did not end; \
         check that a majority of the old and of the new members runs, then try again"
    )]
    Busy {
        /// The group.
        group: GroupId,
        /// How long was waited, in milliseconds.
        waited_ms: u64,
    },
    /// The change began, and was not committed in time. It goes on by itself when a majority of the
    /// old and of the new members runs.
    #[error(
        "the change of the members of group {group} began and was not committed within \
         {waited_ms} ms; it goes on when a majority of the old and of the new members runs"
    )]
    Unfinished {
        /// The group.
        group: GroupId,
        /// How long was waited, in milliseconds.
        waited_ms: u64,
    },
    /// The group can't be like that.
    #[error("the members of group {group} cannot be changed so: {reason}")]
    Refused {
        /// The group.
        group: GroupId,
        /// The cause, in words for a person.
        reason: String,
    },
    /// The node that was asked does not host the group.
    #[error("group {group} is not on this node")]
    NotHosted {
        /// The group.
        group: GroupId,
    },
    /// The host stopped, and will not serve again in this process.
    #[error("this node no longer serves its groups: {reason}")]
    Stopped {
        /// The cause, in words for a person.
        reason: String,
    },
}

/// Why leadership was not handed over.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum TransferError {
    /// Only the leader can hand over.
    #[error("this node does not lead group {group}; ask the leader")]
    NotLeader {
        /// The group.
        group: GroupId,
        /// Who leads as far as this node knows.
        leader: Option<NodeId>,
    },
    /// The node can't lead the group.
    #[error("node {to} cannot lead group {group}: {reason}")]
    Refused {
        /// The group.
        group: GroupId,
        /// The node.
        to: NodeId,
        /// The cause, in words for a person.
        reason: String,
    },
    /// The node did not take over in time.
    #[error(
        "node {to} did not take over group {group} within {} ms; it may be slow or cut off",
        waited.as_millis()
    )]
    TimedOut {
        /// The group.
        group: GroupId,
        /// The node.
        to: NodeId,
        /// How long was waited.
        waited: Duration,
    },
    /// The host stopped.
    #[error("this node no longer serves its groups: {reason}")]
    Stopped {
        /// The cause, in words for a person.
        reason: String,
    },
}

/// Why a replica cannot go on. It stops the host.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ReplicaError {
    /// The table knows the group, but the log does not. Votes and acknowledgements are lost.
    #[error(
        "group {group}: the table has applied index {applied}, but the log has nothing of the \
         group, so that votes and acknowledged entries are forgotten: put the log back that was \
         there, or run `onefold node repair --renew` on the data directory and start the node again: it \
         will join as a new node and get everything from the others"
    )]
    LogLost {
        /// The group.
        group: GroupId,
        /// What the table has applied.
        applied: LogIndex,
    },
    /// The consensus core refused something that only a bug or a broken disk can cause.
    #[error("group {group} stopped, since serving on could serve wrong data: {reason}")]
    Consensus {
        /// The group.
        group: GroupId,
        /// What was refused.
        reason: String,
    },
    /// The majority of the group has another history than this replica.
    #[error(
        "this node holds another history of the group {group} than the majority does: some machines \
         were started from older disks or snapshots. It stops and keeps its data, which may have writes \
         that no other node has. To get its files and keys out, run `onefold backup create rescued \
         --data-dir DIR --allow-missing` here, and restore what you need from that backup. Only then let \
         it join as a new node, with `onefold node repair --renew --data-dir DIR --join RUNNING_NODE`. If the \
         wrong disks were attached by mistake, attach the right ones instead, and start the nodes again"
    )]
    Forked {
        /// The group.
        group: GroupId,
    },
    /// A record of the host in log or table does not decode.
    #[error(
        "group {group}: {what} does not decode ({reason}); it was written by a newer program or \
         is damaged"
    )]
    Undecodable {
        /// The group.
        group: GroupId,
        /// Which record.
        what: &'static str,
        /// What is wrong with it.
        reason: String,
    },
    /// The table failed.
    #[error("the table failed: {0}")]
    Table(Arc<TableError>),
}

impl From<TableError> for ReplicaError {
    fn from(error: TableError) -> Self {
        Self::Table(Arc::new(error))
    }
}
