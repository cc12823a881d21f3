//! The key of an encrypted data folder. It lies there, wrapped in the operator's key, so that changing
//! that one rewrites two small files.

use std::fs;
use std::path::{Path, PathBuf};

use onefold_cipher::{Key, Vault};
use onefold_security::SecurityError;
pub use onefold_security::{LockError, MasterKeys};
use onefold_tls::write_secret;

use super::blank::is_blank;
use super::{Folder, LEVEL_2_FORMAT};
use crate::config::NodeError;

/// The same twice: all data depends on it.
const FILES: [&str; 2] = ["data.key", "data.copy.key"];

/// The folder's key from one of its files, if `master` opens that.
fn unwrap(folder: &Path, name: &str, master: &Key) -> Option<Key> {
    master.unwrap_key(&fs::read_to_string(folder.join(name)).ok()?)
}

/// What opens the data of an encrypted folder. Writes nothing.
pub(super) fn read_vault(folder: &Path, master: Option<&Key>) -> Result<Vault, LockError> {
    let master = master.ok_or_else(|| LockError::Locked(folder.to_owned()))?;
    let key = FILES.iter().find_map(|name| unwrap(folder, name, master));
    key.map(Vault::new).ok_or_else(|| LockError::WrongKey(folder.to_owned()))
}

impl Folder {
    fn is_encrypted(&self) -> bool {
        self.identity.encrypted || FILES.iter().any(|name| self.part(name).exists())
    }

    /// Finds the folder's key, or makes one for a folder without data.
    pub(crate) fn unlock(&mut self, master: Option<&MasterKeys>) -> Result<(), NodeError> {
        let refuse = |error: fn(PathBuf) -> LockError| {
            NodeError::from(SecurityError::from(error(self.path.clone())))
        };
        let Some(MasterKeys { current, old }) = master else {
            return if self.is_encrypted() { Err(refuse(LockError::Locked)) } else { Ok(()) };
        };
        let open = |name: &str, master: &Key| unwrap(&self.path, name, master);
        let found = [current]
            .into_iter()
            .chain(old)
            .find_map(|master| FILES.iter().find_map(|name| open(name, master)));
        let key = match found {
            Some(key) => key,
            None if FILES.iter().any(|name| self.part(name).exists()) => {
                return Err(refuse(LockError::WrongKey));
            }
            None if self.is_encrypted() => return Err(refuse(LockError::Lost)),
            None if self.is_log_begun() || !is_blank(&self.part("log")) => {
                return Err(refuse(LockError::Plain));
            }
            None => Key::random(),
        };
        for name in FILES.into_iter().filter(|name| open(name, current).is_none()) {
            write_secret(&self.part(name), &current.wrap(&key)).map_err(SecurityError::from)?;
            tracing::info!("{name} opens with the given key from now on");
        }
        if !self.identity.encrypted {
            self.change(|identity| {
                (identity.format, identity.encrypted) = (LEVEL_2_FORMAT, true);
            })?;
        }
        assert!(Vault::encrypt_scratch(), "an encrypted node is the first in its process");
        self.vault = Vault::new(key);
        Ok(())
    }
}
