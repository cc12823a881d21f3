//! The key of an encrypted data directory. It lies there, wrapped in the operator's key, so that changing
//! that one rewrites two small files.

use std::fs;
use std::path::{Path, PathBuf};

use onefold_cipher::{Key, Vault};
use onefold_tls::write_secret;

use super::blank::is_blank;
use super::{DataDir, DataDirError, LEVEL_2_FORMAT};

/// The key is stored twice, since all data depends on it.
const FILES: [&str; 2] = ["data.key", "data.copy.key"];

/// Why a data directory and a key do not go together.
#[derive(Debug, thiserror::Error)]
pub enum UnlockError {
    /// No key was given.
    #[error(
        "{0} is encrypted; give its key with --encryption-key-file or --encryption-key-command"
    )]
    Locked(PathBuf),
    /// Another key was given.
    #[error(
        "this key does not open {0}; give the right one, or, to change keys, the former one with --old-encryption-key-file"
    )]
    WrongKey(PathBuf),
    /// A tool that only reads the directory was given other keys.
    #[error(
        "the given key does not open {0}; give the one with which its node last ran. For several directories, repeat the flag for each key"
    )]
    OtherKey(PathBuf),
    /// The directory's own key is gone.
    #[error(
        "{0} is encrypted, and its data.key is gone; put it back. The line `node-key` in chunks.format of each of its \
         disks has a copy: write what follows that word into data.key. Without any, run `onefold node remove` for the node, \
         keep this directory, and start on another, empty --data-dir"
    )]
    Lost(PathBuf),
    /// It has plain data.
    #[error(
        "{0} has data that is not encrypted; start without a key, or run `onefold node repair --renew` first, so that it gets all anew from the other nodes. \
         A single node is encrypted by restoring its backup into a new one"
    )]
    Plain(PathBuf),
}

/// The directory's key from one of its files, if `master` opens that.
fn unwrap(data_dir: &Path, name: &str, master: &Key) -> Option<Key> {
    master.unwrap_key(&fs::read_to_string(data_dir.join(name)).ok()?)
}

/// What opens the data of an encrypted directory, given keys of the operator. Writes nothing.
pub(crate) fn read_vault(data_dir: &Path, masters: &[Key]) -> Result<Vault, UnlockError> {
    if masters.is_empty() {
        return Err(UnlockError::Locked(data_dir.to_owned()));
    }
    let open = |master| FILES.iter().find_map(|name| unwrap(data_dir, name, master));
    let key = masters.iter().find_map(open);
    key.map(Vault::new).ok_or_else(|| UnlockError::OtherKey(data_dir.to_owned()))
}

impl DataDir {
    fn is_encrypted(&self) -> bool {
        self.identity.encrypted || FILES.iter().any(|name| self.part(name).exists())
    }

    /// What opens the directory's data, for a tool that starts no node on it.
    ///
    /// # Errors
    /// When it is encrypted, and this is not the operator's key.
    pub fn read_vault(&self, key: Option<&Key>) -> Result<Vault, DataDirError> {
        if !self.is_encrypted() {
            return Ok(Vault::default());
        }
        Ok(read_vault(&self.path, key.map(std::slice::from_ref).unwrap_or_default())?)
    }

    /// Finds the directory's key, or makes one for a directory without data. `current` is the operator's key;
    /// `old` is the one that it replaces.
    ///
    /// # Errors
    /// When the keys do not fit the directory, or its key cannot be written.
    pub fn unlock(&mut self, current: Option<&Key>, old: Option<&Key>) -> Result<(), DataDirError> {
        let refuse =
            |error: fn(PathBuf) -> UnlockError| DataDirError::from(error(self.path.clone()));
        let Some(current) = current else {
            return if self.is_encrypted() { Err(refuse(UnlockError::Locked)) } else { Ok(()) };
        };
        let open = |name: &str, master: &Key| unwrap(&self.path, name, master);
        let found = [current]
            .into_iter()
            .chain(old)
            .find_map(|master| FILES.iter().find_map(|name| open(name, master)));
        let key = match found {
            Some(key) => key,
            None if FILES.iter().any(|name| self.part(name).exists()) => {
                return Err(refuse(UnlockError::WrongKey));
            }
            None if self.is_encrypted() => return Err(refuse(UnlockError::Lost)),
            None if self.is_log_begun() || !is_blank(&self.part("log")) => {
                return Err(refuse(UnlockError::Plain));
            }
            None => Key::random(),
        };
        for name in FILES.into_iter().filter(|name| open(name, current).is_none()) {
            write_secret(&self.part(name), &current.wrap(&key))?;
            tracing::info!("{name} opens with the given key from now on");
        }
        if !self.identity.encrypted {
            self.change(|identity| {
                (identity.format, identity.encrypted) = (identity.format.max(LEVEL_2_FORMAT), true);
            })?;
        }
        assert!(Vault::encrypt_scratch(), "an encrypted node is the first in its process");
        self.vault = Vault::new(key);
        Ok(())
    }
}
