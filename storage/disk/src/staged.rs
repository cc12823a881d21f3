//! Atomic replacement: write beside the target, sync, rename, sync the folder.

use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::path::{Path, PathBuf};

use tempfile::{Builder, NamedTempFile};

use crate::folder::{folder_of, sync_changed_name};

/// Replaces or creates a file, durably: a power loss leaves the old content or the new one. It may
/// also leave `PATH.new`; see [`Staged::beside`].
///
/// # Errors
/// As [`Staged::commit`].
pub fn replace(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let staged = Staged::beside(path)?;
    staged.file().write_all(bytes)?;
    staged.commit().map(drop)
}

/// A file that gets its name only once it is complete and durable. Dropping it before removes it.
#[derive(Debug)]
pub struct Staged {
    temporary: NamedTempFile,
    target: PathBuf,
}

impl Staged {
    /// Begins a file as `TARGET.new`, over what a crash left there. For a target with one writer.
    ///
    /// # Errors
    /// The system's.
    pub fn beside(target: &Path) -> io::Result<Self> {
        let name = target.file_name().ok_or(ErrorKind::IsADirectory)?;
        let open = |path: &Path| {
            File::options().read(true).write(true).create(true).truncate(true).open(path)
        };
        let mut builder = Builder::new();
        builder.prefix(name).rand_bytes(0).suffix(".new");
        Ok(Self { temporary: builder.make_in(folder_of(target), open)?, target: target.to_owned() })
    }

    /// Begins a file that only its owner can read, under a random name behind `prefix`. For a target
    /// that several may write at once.
    ///
    /// # Errors
    /// The system's.
    pub fn unique(target: &Path, prefix: &str) -> io::Result<Self> {
        let temporary = NamedTempFile::with_prefix_in(prefix, folder_of(target))?;
        Ok(Self { temporary, target: target.to_owned() })
    }

    /// The file, open for reading and writing.
    pub fn file(&self) -> &File {
        self.temporary.as_file()
    }

    /// Makes the file durable under the target's name, in place of what was there.
    ///
    /// # Errors
    /// The system's. After one of kind [`ErrorKind::Other`] a power loss may leave either file; after
    /// any other the target is as it was.
    pub fn commit(self) -> io::Result<File> {
        crate::sync_all(self.file(), self.temporary.path())?;
        let file = self.temporary.persist(&self.target)?;
        sync_changed_name(&self.target)?;
        Ok(file)
    }

    /// As [`commit`](Self::commit), but a target that exists stays, and its name is made durable.
    ///
    /// # Errors
    /// As [`commit`](Self::commit).
    pub fn commit_unless_present(self) -> io::Result<()> {
        crate::sync_all(self.file(), self.temporary.path())?;
        match self.temporary.persist_noclobber(&self.target) {
            Err(failed) if failed.error.kind() != ErrorKind::AlreadyExists => Err(failed.error),
            _ => sync_changed_name(&self.target),
        }
    }
}
