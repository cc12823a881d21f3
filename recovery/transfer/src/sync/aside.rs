//! Where the local files that were in the way wait until their successors have arrived.
//!
//! The folder lies in the target, so that files move there by renaming. A sync that fails or is killed leaves it, and
//! the next one that succeeds removes it with the rest of the surplus.

use std::fs;
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};
use std::time::{SystemTime, UNIX_EPOCH};

use crate::{Error, Result};

/// A folder for replaced files, which is made when the first one comes.
pub(super) struct Aside {
    target: PathBuf,
    /// Its name in the target, with a slash at the end.
    name: String,
}

impl Aside {
    pub(super) fn new(target: &Path) -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Self { target: target.to_owned(), name: format!(".replaced-{}/", now.as_millis()) }
    }

    fn folder(&self) -> PathBuf {
        self.target.join(&self.name)
    }

    /// Whether a name of the target is that of this folder, or lies in it.
    pub(super) fn contains(&self, name: &str) -> bool {
        name.starts_with(&self.name)
    }

    /// Moves a file of the target here.
    pub(super) fn take(&self, name: &str) -> io::Result<()> {
        let folder = self.folder();
        if !folder.exists() {
            onefold_disk::create_private_folder(&folder)?;
        }
        let kept = folder.join(name);
        fs::create_dir_all(kept.parent().unwrap_or(&folder))?;
        fs::rename(self.target.join(name), kept)
    }

    /// Removes the files for good.
    pub(super) fn discard(&self) -> Result<()> {
        let folder = self.folder();
        match fs::remove_dir_all(&folder) {
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
            removed => removed.map_err(Error::local("remove", &folder)),
        }
    }

    /// Tells a person where the files are, if there are any.
    pub(super) fn notice(&self) -> Option<String> {
        let folder = self.folder();
        folder.exists().then(|| {
            format!(
                "the files that were in the way are kept in {}, until a sync with --delete succeeds",
                folder.display()
            )
        })
    }
}
