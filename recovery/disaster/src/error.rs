//! Why recovery is refused or fails.

use std::collections::BTreeSet;
use std::path::PathBuf;

use onefold_transport::{RemoteCode, RemoteError};
use onefold_types::{ClusterId, NodeId};

/// Why a cluster is not forced, or the directories of stopped nodes are not read.
#[derive(Debug, thiserror::Error)]
pub enum RecoveryError {
    /// The cluster is not lost.
    #[error(
        "--force-new-cluster is refused, since cluster {cluster} is not lost: it has a majority with \
         the nodes that answer ({}). Start this node without the flag, and remove dead nodes with \
         `onefold node remove`; `onefold node revive` helps a single group without a majority",
        answering.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ")
    )]
    MajorityAnswers {
        /// The cluster.
        cluster: ClusterId,
        /// Its other nodes that answer.
        answering: BTreeSet<NodeId>,
    },
    /// The cluster went on without this node.
    #[error(
        "--force-new-cluster is refused: the node at {address} has gone on without this one. Let this \
         machine join it as a new node, on another, empty --data-dir. Keep this one: it may hold writes \
         that exist nowhere else"
    )]
    Superseded {
        /// Who says so.
        address: String,
    },
    /// A member runs, and does not say how the cluster is.
    #[error(
        "--force-new-cluster is refused, since the cluster may not be lost: a node runs at {address}, \
         and says: {reason}"
    )]
    Refused {
        /// Where.
        address: String,
        /// What it says.
        reason: onefold_transport::Refusal,
    },
    /// A node that is to be taken along is not in the cluster.
    #[error(
        "--survivors names node {0}, which is not a member of this cluster; nothing was changed. \
         `onefold node inspect` shows the number of a data directory's node"
    )]
    UnknownSurvivor(NodeId),
    /// Nodes are to be taken along, and the cluster's level cannot revive groups.
    #[error(
        "--survivors needs a cluster whose upgrade from 0.3.0 was finished; nothing was changed. Back up \
         the data directories of all survivors together (`onefold backup create --data-dir`), and restore \
         that into a new cluster"
    )]
    SurvivorsBeforeUpgrade,
    /// One of the cluster's own groups has no data here.
    #[error(
        "the data of the group {group} is not in {paths}: other nodes hold it, it was not received \
         yet, or it was lost with the table. Use another node's directory (`onefold node inspect` compares them), or restore a backup"
    )]
    NoState {
        /// The directories.
        paths: String,
        /// The group.
        group: String,
    },
    /// The copies could not be opened.
    #[error(
        "{path} cannot be used; leave it out, or restore a backup if there is no other. In the copy that was made of it, {reason}"
    )]
    Unusable {
        /// The data directory.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// Two directories do not go together.
    #[error("{one} and {other} {reason}; leave one of them out")]
    Mismatch {
        /// One directory.
        one: PathBuf,
        /// The other.
        other: PathBuf,
        /// What they are.
        reason: &'static str,
    },
    /// The data directory cannot be used.
    #[error(transparent)]
    DataDir(#[from] onefold_data_dir::DataDirError),
    /// Its log cannot be opened or written.
    #[error(transparent)]
    Log(#[from] onefold_log::LogError),
    /// Its table cannot be opened.
    #[error(transparent)]
    Table(#[from] onefold_table::TableError),
    /// A replica cannot be restored from them.
    #[error(transparent)]
    Host(#[from] onefold_replica::HostError),
    /// The peer port cannot be opened.
    #[error(transparent)]
    Serve(#[from] onefold_transport::ServeError),
    /// The data could not be read, or a record could not be written.
    #[error("{0}")]
    Data(String),
}

impl RecoveryError {
    pub(crate) fn data(error: impl ToString) -> Self {
        Self::Data(error.to_string())
    }
}

/// The answer to a call that is worth making again.
pub(crate) fn unavailable(reason: impl ToString) -> RemoteError {
    RemoteError::new(RemoteCode::Unavailable, reason.to_string())
}
