//! Why a data directory cannot be used.

use std::io;
use std::path::PathBuf;

use onefold_types::{ClusterId, NodeId};

use super::{DATA_DIR_FORMAT, IDENTITY_COPY, UnlockError};

/// Why a data directory can't be used.
#[derive(Debug, thiserror::Error)]
pub enum DataDirError {
    /// The directory or a file in it could not be read or written.
    #[error(
        "cannot use {path}: {source}; check that the path is right, that the user who runs this may write \
             there, and that the disk has room"
    )]
    Io {
        /// What was accessed.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// Another process holds the directory.
    #[error(
        "data directory {0} is in use by another process; stop that one or choose another --data-dir"
    )]
    InUse(PathBuf),
    /// Both identity files are gone or damaged, and nothing else says whose the directory is.
    #[error(
        "{path} is damaged ({reason}), its copy {IDENTITY_COPY} too; restore one of them from a \
             backup, or run `onefold node remove` for the node, keep this directory, and start on \
         another, empty --data-dir"
    )]
    Damaged {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        reason: String,
    },
    /// The directory holds files, but none that say that it is a data directory.
    #[error(
        "{0} is not empty and not a data directory of Onefold (it has no onefold.json); \
         choose an empty or new --data-dir"
    )]
    Foreign(PathBuf),
    /// The directory is not that of a node that has run.
    #[error(
        "{0} holds no data of a cluster's node; give the --data-dir that the node was started with"
    )]
    NoData(PathBuf),
    /// The node was removed from its cluster.
    #[error(
        "node {node}, whose data is in {path}, was removed from cluster {cluster}: it may not come \
         back under that number. Keep this directory until the cluster is known to have all its data. \
         If `onefold fs unavailable` names files, bring its folder `chunks`, or each --chunk-dir, to a \
         running node (after --force-new-cluster: to the forced one), and run `onefold disk add NODE \
         FOLDER --take-over`. Let the machine join as a new node on an empty --data-dir"
    )]
    Removed {
        /// The directory.
        path: PathBuf,
        /// The node.
        node: NodeId,
        /// Its former cluster.
        cluster: ClusterId,
    },
    /// A newer program wrote the directory.
    #[error(
        "data directory {path} has format {found}, this program reads formats up to {DATA_DIR_FORMAT}; \
         start it with the newer program that wrote it"
    )]
    Newer {
        /// The directory.
        path: PathBuf,
        /// Its format.
        found: u32,
    },
    /// The directory and the given key do not go together.
    #[error(transparent)]
    Unlock(#[from] UnlockError),
    /// The directory's key could not be written.
    #[error(transparent)]
    KeyFile(#[from] onefold_tls::TlsError),
    /// Log and table of a stopped node could not be copied.
    #[error(
        "cannot copy log and table of {path} to a temporary directory: {source}; check that this user may \
         read them, or set TMPDIR to a directory with room for both"
    )]
    Copy {
        /// The data directory.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
}
