//! Pacing for files that need no sync.
//!
//! The kernel writes their pages out in bursts of tens of megabytes, behind which the log's syncs would wait.

use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use crate::{Device, sync_data};

/// Syncs one scratch file slice by slice while its device is paced, and never otherwise.
#[derive(Debug)]
pub struct ScratchPacer {
    path: PathBuf,
    device: Arc<Device>,
    unsynced_bytes: AtomicU64,
}

impl ScratchPacer {
    /// For a file that exists. Blocks.
    pub fn new(path: &Path) -> Self {
        Self { path: path.to_owned(), device: Device::of(path), unsynced_bytes: AtomicU64::new(0) }
    }

    /// Comes after so many bytes were written to the file. Blocks as [`Device::write_bulk`] does.
    ///
    /// # Errors
    /// Those of the sync.
    pub fn wrote(&self, file: &File, bytes: u64) -> io::Result<()> {
        let Some(slice_bytes) = self.device.slice_bytes() else { return Ok(()) };
        if self.unsynced_bytes.fetch_add(bytes, Ordering::Relaxed) + bytes < slice_bytes {
            return Ok(());
        }
        self.unsynced_bytes.store(0, Ordering::Relaxed);
        self.device.write_bulk(0..slice_bytes, |_| sync_data(file, &self.path))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_is_synced_after_a_whole_slice_and_only_on_a_paced_device() {
        // Every sync of it fails, and so shows.
        let path = Path::new("/dev/null");
        let file = File::open(path).unwrap();
        ScratchPacer::new(path).wrote(&file, 1 << 30).unwrap();

        let paced = ScratchPacer { device: Device::pacing(), ..ScratchPacer::new(path) };
        paced.wrote(&file, paced.device.slice_bytes().unwrap() - 1).unwrap();
        paced.wrote(&file, 1).unwrap_err();
        paced.wrote(&file, 1).unwrap();
    }
}
