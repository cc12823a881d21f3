//! The data directory of a running node, which several tasks write to.

use std::path::Path;
use std::sync::Arc;

use onefold_worker::blocking;
use parking_lot::{Mutex, MutexGuard};

use super::{DataDir, DataDirError};

/// A shared [`DataDir`]. It stays locked against other processes until the last clone is dropped.
#[derive(Clone)]
pub struct SharedDataDir {
    path: Arc<Path>,
    inner: Arc<Mutex<DataDir>>,
}

impl SharedDataDir {
    /// Shares an opened directory.
    pub fn new(data_dir: DataDir) -> Self {
        Self { path: data_dir.path().into(), inner: Arc::new(Mutex::new(data_dir)) }
    }

    /// Where the directory is. Never waits for the disk.
    pub fn path(&self) -> &Path {
        &self.path
    }

    /// The directory, for reading what it holds in memory. Waits for a write in progress.
    pub fn lock(&self) -> MutexGuard<'_, DataDir> {
        self.inner.lock()
    }

    /// Changes the directory on a thread that may wait for the disk.
    ///
    /// # Errors
    /// Those of `write`.
    pub async fn write(
        &self,
        write: impl FnOnce(&mut DataDir) -> Result<(), DataDirError> + Send + 'static,
    ) -> Result<(), DataDirError> {
        let data_dir = self.clone();
        blocking(move || write(&mut data_dir.lock())).await
    }
}
