//! An optional key, so that encrypted and plain storage take the same code path.

use std::fs::File;
use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};

use bytes::Bytes;

use crate::{Key, VaultFile};

static SCRATCH: OnceLock<Vault> = OnceLock::new();

/// How things are put on a disk; by default, as they are. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Vault(Option<Arc<Key>>);

impl Vault {
    /// One that encrypts.
    pub fn new(key: Key) -> Self {
        Self(Some(Arc::new(key)))
    }

    /// The one for files that only this process reads.
    pub fn scratch() -> &'static Self {
        SCRATCH.get_or_init(Self::default)
    }

    /// Gives that one a key which dies with the process. False if it was used without one before.
    pub fn encrypt_scratch() -> bool {
        SCRATCH.get_or_init(|| Self::new(Key::random())).key().is_some()
    }

    /// Its key.
    pub fn key(&self) -> Option<&Key> {
        self.0.as_deref()
    }

    /// See [`Key::seal`].
    pub fn seal(&self, context: &[u8], plain: Bytes) -> Bytes {
        self.key().map(|key| key.seal(context, &plain).into()).unwrap_or(plain)
    }

    /// See [`Key::open`].
    pub fn open(&self, context: &[u8], sealed: Bytes) -> Option<Bytes> {
        match self.key() {
            Some(key) => key.open(context, &sealed).map(Bytes::from),
            None => Some(sealed),
        }
    }

    /// Creates or empties a file, for reading and writing.
    ///
    /// # Errors
    /// The system's.
    pub fn create_file(&self, path: &Path) -> io::Result<VaultFile> {
        VaultFile::begin(
            self,
            File::options().read(true).write(true).create(true).truncate(true).open(path)?,
        )
    }

    /// Opens such a file for reading.
    ///
    /// # Errors
    /// The system's.
    pub fn open_file(&self, path: &Path) -> io::Result<VaultFile> {
        VaultFile::resume(self, File::open(path)?)
    }
}
