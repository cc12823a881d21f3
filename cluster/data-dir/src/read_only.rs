//! The data directory of a stopped node, opened so that nothing in it changes. It may be on a read-only mount,
//! and its node may have been removed.

use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use onefold_cipher::{Key, Vault};
use onefold_types::{ClusterId, NodeId};
use rustix::fs::{FlockOperation, flock};
use tempfile::TempDir;

use super::{
    DataDirError, Formed, IDENTITY_COPY, IDENTITY_FILE, LOCK_FILE, io_error, key, log_owner,
    read_identity,
};

/// A data directory that is only read. No node starts on it while this lives.
pub struct ReadOnlyDataDir {
    /// Where it is.
    pub path: PathBuf,
    /// Whose it is.
    pub node: NodeId,
    /// The random number that tells it from every other.
    pub incarnation: u64,
    /// Its cluster, with the members that it knew last.
    pub formed: Formed,
    /// The cluster that its chunk files name.
    pub chunk_cluster: ClusterId,
    /// Whether its node was removed from the cluster.
    pub is_removed: bool,
    /// What decrypts its data.
    pub vault: Vault,
    _lock: Option<File>,
}

impl ReadOnlyDataDir {
    /// `keys` are the operator's; an encrypted directory needs one of them.
    pub fn open(path: &Path, keys: &[Key]) -> Result<Self, DataDirError> {
        let lock = share_lock(path)?;
        let (owner, mut identity, mut problem) = (log_owner(path), None, None);
        for name in [IDENTITY_FILE, IDENTITY_COPY] {
            match read_identity(path, &path.join(name)) {
                Ok(found) => {
                    let fits = |it: &super::IdentityFile| owner.is_none_or(|o| o == it.incarnation);
                    identity = identity.or(found.filter(fits));
                }
                Err(error) => problem = Some(error),
            }
        }
        let no_data = || DataDirError::NoData(path.to_owned());
        let identity = identity.ok_or_else(|| problem.unwrap_or_else(no_data))?;
        let formed = identity.formed.ok_or_else(no_data)?;
        let vault =
            if identity.encrypted { key::read_vault(path, keys)? } else { Vault::default() };
        Ok(Self {
            path: path.to_owned(),
            node: formed.member(identity.incarnation).ok_or_else(no_data)?.id,
            incarnation: identity.incarnation,
            chunk_cluster: identity.forced.chunk_cluster.unwrap_or(formed.cluster),
            formed,
            is_removed: identity.removed,
            vault,
            _lock: lock,
        })
    }

    /// Copies `log` and `table` into a temporary directory, since opening either one writes to it.
    pub fn copy_log_and_table(&self) -> Result<TempDir, DataDirError> {
        let copy = || {
            let mut builder = tempfile::Builder::new();
            let private = Permissions::from_mode(0o700);
            let scratch = builder.prefix("onefold-").permissions(private).tempdir()?;
            for part in ["log", "table"] {
                // A lost table follows from the log, unless that was compacted.
                if self.path.join(part).try_exists()? {
                    copy_tree(&self.path.join(part), &scratch.path().join(part))?;
                }
            }
            Ok(scratch)
        };
        copy().map_err(|source| DataDirError::Copy { path: self.path.clone(), source })
    }
}

/// Keeps a node from starting on the directory; fails if one runs there. A copied directory may lack the file.
fn share_lock(data_dir: &Path) -> Result<Option<File>, DataDirError> {
    let path = data_dir.join(LOCK_FILE);
    let file = match File::open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(None),
        file => file.map_err(io_error(&path))?,
    };
    match flock(&file, FlockOperation::NonBlockingLockShared) {
        Ok(()) => Ok(Some(file)),
        Err(rustix::io::Errno::WOULDBLOCK) => Err(DataDirError::InUse(data_dir.to_owned())),
        Err(error) => Err(DataDirError::Io { path, source: error.into() }),
    }
}

fn copy_tree(source: &Path, target: &Path) -> io::Result<()> {
    fs::create_dir(target)?;
    for entry in fs::read_dir(source)? {
        let name = entry?.file_name();
        let (source, target) = (source.join(&name), target.join(&name));
        if !source.is_dir() {
            // Not `fs::copy`, which would carry over a mode that forbids writing.
            io::copy(&mut File::open(&source)?, &mut File::create(&target)?)?;
        } else if name != "lost+found" {
            copy_tree(&source, &target)?;
        }
    }
    Ok(())
}
