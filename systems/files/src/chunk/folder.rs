//! The marker that names the cluster and the node of a folder of chunks.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use onefold_files_core::chunk::ChunkError;
use onefold_types::ClusterId;
use thiserror::Error;

/// The file that says whose folder it is.
const MARKER: &str = "chunks.format";

/// The file that says how far the replicas are verified.
pub(super) const SCRUB: &str = "scrub";

/// The format of the folder.
const FOLDER_FORMAT: u32 = 1;

/// Why a node's chunks cannot be served at all.
#[derive(Debug, Error)]
pub enum StoreError {
    /// The folder cannot be read or written.
    #[error("cannot use the chunk folder {path}: {source}; check its permissions and the disk")]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
    /// The folder belongs to another cluster.
    #[error(
        "the chunk folder {path} belongs to cluster {found}, and this node to {expected}; start it \
         with the data directory of its own cluster"
    )]
    OtherCluster {
        /// The folder.
        path: PathBuf,
        /// Whose it is.
        found: String,
        /// Whose it should be.
        expected: ClusterId,
    },
    /// A newer version wrote the folder.
    #[error(
        "the chunk folder {path} has format {found}; start the newer version that wrote it. If none \
         ever ran here, its file chunks.format is damaged: delete that file, and start the node again"
    )]
    Newer {
        /// The folder.
        path: PathBuf,
        /// Its format.
        found: String,
    },
    /// One chunk file cannot be opened, though nothing says that it is damaged.
    #[error("{0}; repair the disk or the folder, and start the node again")]
    Chunk(#[source] ChunkError),
    /// The folder does not say whose it is, and what is in it does not, either.
    #[error(
        "the chunk folder {path} does not say whose it is ({reason}), and has files that are no \
         replicas of this node; move the folder away and start the node again: what was in it comes \
         back from the other nodes"
    )]
    Foreign {
        /// The folder.
        path: PathBuf,
        /// What is wrong.
        reason: String,
    },
}

/// Checks that the folder is this cluster's, and says so in a new one. What the replicas in it say
/// counts for more than a marker that was lost or damaged: `replicas` tells how many are this cluster's,
/// if there is nothing else.
pub(super) fn check_marker(
    folder: &Path,
    cluster: ClusterId,
    is_new: bool,
    replicas: impl FnOnce() -> Option<usize>,
) -> Result<(), StoreError> {
    let path = folder.join(MARKER);
    if is_new {
        return write_marker(&path, cluster);
    }
    let Err(problem) = read_marker(folder, &path, cluster) else { return Ok(()) };
    let needed = match problem {
        StoreError::Foreign { .. } => 0,
        StoreError::OtherCluster { .. } => 1,
        _ => return Err(problem),
    };
    if replicas().is_none_or(|found| found < needed) {
        return Err(problem);
    }
    tracing::warn!("{} was lost or damaged, and is written anew", path.display());
    write_marker(&path, cluster)
}

/// Whether a file is there for the folder's own use, or is what a crash left while one was replaced.
pub(super) fn is_bookkeeping(path: &Path) -> bool {
    let name = path.file_name().and_then(|name| name.to_str()).unwrap_or_default();
    [MARKER, SCRUB].contains(&name.strip_suffix(".new").unwrap_or(name))
}

fn write_marker(path: &Path, cluster: ClusterId) -> Result<(), StoreError> {
    let io = |source| StoreError::Io { path: path.to_owned(), source };
    let text = format!("onefold chunks {FOLDER_FORMAT}\ncluster {cluster}\n");
    onefold_disk::replace(path, text.as_bytes()).map_err(io)
}

fn read_marker(folder: &Path, path: &Path, cluster: ClusterId) -> Result<(), StoreError> {
    let foreign =
        |reason: &str| StoreError::Foreign { path: folder.to_owned(), reason: reason.to_owned() };
    let text = match fs::read_to_string(path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            return Err(foreign("chunks.format does not exist"));
        }
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            return Err(foreign("chunks.format is not text"));
        }
        Err(source) => return Err(StoreError::Io { path: path.to_owned(), source }),
    };
    let mut lines = text.lines();
    let format = lines.next().and_then(|line| line.strip_prefix("onefold chunks "));
    let format = format.ok_or_else(|| foreign("its first line is not that of Onefold"))?;
    if format != FOLDER_FORMAT.to_string() {
        return Err(StoreError::Newer { path: folder.to_owned(), found: format.to_owned() });
    }
    let found = lines.next().and_then(|line| line.strip_prefix("cluster "));
    let found = found.ok_or_else(|| foreign("it names no cluster"))?;
    if found != cluster.to_string() {
        let (path, found) = (folder.to_owned(), found.to_owned());
        return Err(StoreError::OtherCluster { path, found, expected: cluster });
    }
    Ok(())
}
