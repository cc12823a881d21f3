//! Why a host does not start or stopped, and why it did not take a group.

use std::sync::Arc;

use onefold_log::LogError;
use onefold_raft::ConfigError;
use onefold_replica_core::ReplicaError;
use onefold_table::TableError;
use onefold_types::{GroupId, LogIndex};

/// Why a group was not created or destroyed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum GroupError {
    /// It is here already.
    #[error("group {group} is on this node already")]
    Exists {
        /// The group.
        group: GroupId,
    },
    /// It was here, and never comes back.
    #[error("group {group} was destroyed on this node, and its number is never used again")]
    Destroyed {
        /// The group.
        group: GroupId,
    },
    /// The node hosts as many groups as it may.
    #[error("this node hosts {groups_max} groups, and no more are allowed; remove some first")]
    Full {
        /// The group.
        group: GroupId,
        /// The bound.
        groups_max: usize,
    },
    /// The host stopped. Whether the group is there is seen at the next start.
    #[error("this node no longer serves its groups: {reason}")]
    Stopped {
        /// Why.
        reason: String,
    },
}

/// Why a host does not start, or stopped.
#[derive(Clone, Debug, thiserror::Error)]
pub enum HostError {
    /// The configuration contradicts itself.
    #[error("the group host is configured wrongly: {0}")]
    Config(String),
    /// The log holds a group that this node should not host.
    #[error(
        "the log holds group {group}, but this node is not set up to host it; start the node with \
         the configuration or program version that wrote this data directory"
    )]
    UnknownGroup {
        /// The group.
        group: GroupId,
    },
    /// The table knows the group, but the log does not. Votes and acknowledgements are lost.
    #[error("{}", ReplicaError::LogLost { group: *group, applied: *applied })]
    LogLost {
        /// The group.
        group: GroupId,
        /// What the table has applied.
        applied: LogIndex,
    },
    /// The table lost the state, the log no longer has what made it, and there is nobody to get it
    /// from.
    #[error(
        "group {group}: the table has applied index {applied}, but the log begins after {first} \
         and no other node votes in the group; keep this data directory, and start on a copy whose table and log belong together, \
         or restore a backup"
    )]
    StateLost {
        /// The group.
        group: GroupId,
        /// What the table has applied.
        applied: LogIndex,
        /// The first entry of the log.
        first: LogIndex,
    },
    /// What log and table hold of a group contradicts itself, which no crash of this program causes.
    #[error("group {group} cannot start from this data directory: {source}")]
    Restore {
        /// The group.
        group: GroupId,
        /// What is wrong.
        source: ConfigError,
    },
    /// The consensus core refused something that only a bug or a broken disk can cause.
    #[error("{}", ReplicaError::Consensus { group: *group, reason: reason.clone() })]
    Consensus {
        /// The group.
        group: GroupId,
        /// What was refused.
        reason: String,
    },
    /// The majority of the group has another history than this node.
    #[error("{}", ReplicaError::Forked { group: *group })]
    Forked {
        /// The group.
        group: GroupId,
    },
    /// A record of the host in log or table does not decode.
    #[error("{}", ReplicaError::Undecodable { group: *group, what, reason: reason.clone() })]
    Undecodable {
        /// The group.
        group: GroupId,
        /// Which record.
        what: &'static str,
        /// What is wrong with it.
        reason: String,
    },
    /// The log failed.
    #[error("the log failed: {0}")]
    Log(#[from] LogError),
    /// The table failed.
    #[error("the table failed: {0}")]
    Table(Arc<TableError>),
    /// A thread of the host could not be started, or ended by a panic.
    #[error("the thread {thread} of the group host failed: {reason}")]
    Thread {
        /// Its name.
        thread: String,
        /// What happened.
        reason: String,
    },
}

impl From<TableError> for HostError {
    fn from(error: TableError) -> Self {
        Self::Table(Arc::new(error))
    }
}

impl From<ReplicaError> for HostError {
    fn from(error: ReplicaError) -> Self {
        match error {
            ReplicaError::LogLost { group, applied } => Self::LogLost { group, applied },
            ReplicaError::Consensus { group, reason } => Self::Consensus { group, reason },
            ReplicaError::Undecodable { group, what, reason } => {
                Self::Undecodable { group, what, reason }
            }
            ReplicaError::Forked { group } => Self::Forked { group },
            ReplicaError::Table(error) => Self::Table(error),
        }
    }
}
