//! Why a disk cannot be used or changed.

use std::io;
use std::path::{Path, PathBuf};

use onefold_files_chunkserver::Watchdog;
use onefold_types::{ClusterId, NodeId};
use thiserror::Error;

use super::folder::FOLDER_FORMAT;

/// Why a folder of chunks is not served, or a change of a node's disks is refused.
#[derive(Debug, Error)]
#[non_exhaustive]
pub enum StoreError {
    /// The folder cannot be read or written.
    #[error("cannot use the chunk folder {path}: {source}; check its permissions and the disk")]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// The disk that the node knows is not there.
    #[error(
        "the disk of the chunk folder {0} is not there; mount it, or give it up with `onefold disk \
         remove` and add another. If its files are there and only its label is damaged, `onefold disk remove --force` \
         and `onefold disk add --take-over` bring them back"
    )]
    Missing(PathBuf),
    /// An operation does not end.
    #[error(
        "the disk of the chunk folder {0} has not finished an operation for {seconds} s; look for \
         errors in the kernel's log",
        seconds = Watchdog::HANG_TICKS
    )]
    Hanging(PathBuf),
    /// The folder belongs to another cluster.
    #[error(
        "the chunk folder {path} belongs to cluster {found}, and this node to {expected}; give it back \
         to its own cluster. If --force-new-cluster made this cluster out of that one, take the disk over \
         at the node that was forced, with `onefold disk add NODE FOLDER --take-over`. If the two differ in one \
         digit, its label is damaged: `onefold disk remove --force` and `onefold disk add` write it anew. Empty it \
         only if no cluster needs its chunks"
    )]
    OtherCluster {
        /// The folder.
        path: PathBuf,
        /// Whose it is.
        found: String,
        /// Whose it should be.
        expected: ClusterId,
    },
    /// The folder belongs to another node of the cluster.
    #[error(
        "the chunk folder {0} is a disk of node {1}; put it back there, or mount it outside the data directory and \
         take it over with `onefold disk add --take-over`. Empty it only if no file needs its chunks"
    )]
    OtherNode(PathBuf, NodeId),
    /// A new data directory was given the disk of a node that has run.
    #[error(
        "the data directory {data_dir} holds no data, but the chunk folder {disk} is a disk of node {node}; nothing was \
         changed. Mount the data directory of that node, or correct --data-dir. If it is lost for good, start without \
         this --chunk-dir, and bring the disk's chunks back with `onefold disk add NODE {disk} --take-over`"
    )]
    WithoutDataDir {
        /// The data directory.
        data_dir: PathBuf,
        /// The chunk folder.
        disk: PathBuf,
        /// The node that its label names.
        node: NodeId,
    },
    /// Two paths lead to one disk.
    #[error(
        "the chunk folders {0} and {1} are the same disk; name each disk once. If one is a copy that has other files, \
         add it with `onefold disk add --take-over`"
    )]
    Twice(PathBuf, PathBuf),
    /// A newer version wrote the folder.
    #[error(
        "the chunk folder {path} has format {found}; start the newer version that wrote it. If none \
         ever ran here, the first line of its file chunks.format is damaged: change it back to `onefold chunks \
         {FOLDER_FORMAT}`. Keep the other lines, which have the keys of an encrypted disk"
    )]
    Newer {
        /// The folder.
        path: PathBuf,
        /// Its format.
        found: String,
    },
    /// The folder does not say whose it is, and what is in it does not, either.
    #[error(
        "the chunk folder {path} does not say whose it is ({reason}), and has files that are no \
         replicas of this node; move them away, or name an empty folder"
    )]
    Foreign {
        /// The folder.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
    /// The list of the node's disks cannot be read or written.
    #[error(
        "cannot use the list of disks {0}: {1}; if it is damaged, delete it, mount all disks, and start \
         the node with a --chunk-dir for each"
    )]
    List(PathBuf, io::Error),
    /// The key for a disk that is taken over cannot be read.
    #[error("cannot use the key file {0}: {1}; name a file that the node can read on its machine")]
    KeyFile(PathBuf, io::Error),
    /// What an operator asked for cannot be done to this folder; with the reason and the remedy.
    #[error("the chunk folder {0} {1}")]
    Refused(PathBuf, &'static str),
    /// A disk that is to be taken over cannot be given this node's label.
    #[error(
        "the chunk folder {0} takes no new label ({1}); make it writable and free a little room, or copy all its files \
         to another disk and take that one over"
    )]
    Unlabelled(PathBuf, io::Error),
    /// The disk can be read, and not written.
    #[error(
        "the disk of the chunk folder {0} takes no writes ({1}), and only serves reads; make it writable, or \
         add another disk and keep this one until `onefold status` shows no under-replicated chunks"
    )]
    ReadOnly(PathBuf, io::Error),
}

impl StoreError {
    pub(super) fn is_read_only(&self) -> bool {
        matches!(self, Self::ReadOnly(..))
    }

    pub(super) fn io(path: &Path) -> impl Fn(io::Error) -> Self + Copy {
        |source| Self::Io { path: path.to_owned(), source }
    }
}
