//! What a file system has left: bytes and inodes.

use std::io;
use std::path::Path;

/// The size of a file system, and what a process without privileges can still take of it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Room {
    /// Its size.
    pub size_bytes: u64,
    /// What is free.
    pub free_bytes: u64,
    /// How many more files it takes. `None` if it has no fixed number of inodes, as btrfs.
    pub free_inodes: Option<u64>,
}

impl Room {
    /// Asks the file system that holds `path`.
    ///
    /// # Errors
    /// The system's.
    pub fn of(path: &Path) -> io::Result<Self> {
        let system = rustix::fs::statvfs(path)?;
        Ok(Self {
            size_bytes: system.f_blocks.saturating_mul(system.f_frsize),
            free_bytes: system.f_bavail.saturating_mul(system.f_frsize),
            free_inodes: (system.f_files > 0).then_some(system.f_favail),
        })
    }

    /// Whether so many bytes in so many new files fit. They do if the file system reports no size.
    pub fn fits(&self, bytes: u64, files: u64) -> bool {
        let has_bytes = self.size_bytes == 0 || self.free_bytes >= bytes;
        has_bytes && self.has_inodes(files)
    }

    /// Whether so many new files can be created.
    pub fn has_inodes(&self, files: u64) -> bool {
        self.free_inodes.is_none_or(|free| free >= files)
    }
}
