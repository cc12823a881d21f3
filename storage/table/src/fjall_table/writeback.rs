//! Syncs the files of a flush or a merge while they grow, as long as bulk writes are paced for the log.
//!
//! lsm-tree syncs a file once, when it is complete, and the log's syncs would wait behind those tens of megabytes.
//! It does not hand out its files, but it numbers them in the order of their creation.

use std::collections::VecDeque;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use lsm_tree::file::{BLOBS_FOLDER, TABLES_FOLDER};
use onefold_disk::Device;

/// Records between two looks at the clock, and the time between two looks at the files.
const LOOK_RECORDS: u64 = 16;
const LOOK_INTERVAL: Duration = Duration::from_millis(1);

/// One flush and two merges can write at once.
const GROWING_FILES_MAX: usize = 3;

/// Belongs to one flush or merge. It never rests, since writers of the table would wait for that.
pub(super) struct Writeback {
    device: Arc<Device>,
    folders: [NewestFiles; 2],
    records: u64,
    looked_at: Instant,
}

struct NewestFiles {
    folder: PathBuf,
    /// Of the file that will be created next. Unknown before the first look.
    next_number: Option<u64>,
    files: VecDeque<GrowingFile>,
}

struct GrowingFile {
    path: PathBuf,
    file: File,
    synced_bytes: u64,
}

impl Writeback {
    /// For the tree in this folder.
    pub(super) fn new(tree: &Path) -> Self {
        let folders = [TABLES_FOLDER, BLOBS_FOLDER].map(|name| NewestFiles::new(tree.join(name)));
        Self { device: Device::of(tree), folders, records: 0, looked_at: Instant::now() }
    }

    /// Comes before each record that is written.
    pub(super) fn advance(&mut self) -> io::Result<()> {
        self.records += 1;
        if !self.records.is_multiple_of(LOOK_RECORDS) || self.looked_at.elapsed() < LOOK_INTERVAL {
            return Ok(());
        }
        if let Some(slice_bytes) = self.device.slice_bytes() {
            for folder in &mut self.folders {
                folder.sync_grown(slice_bytes)?;
            }
        }
        self.looked_at = Instant::now();
        Ok(())
    }
}

impl NewestFiles {
    fn new(folder: PathBuf) -> Self {
        Self { folder, next_number: None, files: VecDeque::new() }
    }

    /// Syncs the files that have grown by so much.
    fn sync_grown(&mut self, slice_bytes: u64) -> io::Result<()> {
        self.open_new();
        for growing in &mut self.files {
            let bytes = growing.file.metadata()?.len();
            if bytes >= growing.synced_bytes + slice_bytes {
                onefold_disk::sync_data(&growing.file, &growing.path)?;
                growing.synced_bytes = bytes;
            }
        }
        Ok(())
    }

    /// A file that is missed is still synced when it is complete.
    fn open_new(&mut self) {
        let number = self.next_number.get_or_insert_with(|| highest_number(&self.folder));
        loop {
            let path = self.folder.join(number.to_string());
            let Ok(file) = File::open(&path) else { return };
            if self.files.len() == GROWING_FILES_MAX {
                self.files.pop_front();
            }
            self.files.push_back(GrowingFile { path, file, synced_bytes: 0 });
            *number += 1;
        }
    }
}

fn highest_number(folder: &Path) -> u64 {
    let Ok(entries) = fs::read_dir(folder) else { return 0 };
    let numbers = entries.flatten().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    numbers.max().unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_files_are_synced_when_they_have_grown_by_a_slice() {
        let folder = tempfile::tempdir().unwrap();
        let mut newest = NewestFiles::new(folder.path().to_owned());
        let mut synced_after = |files: &[(&str, usize)]| {
            for &(name, bytes) in files {
                fs::write(folder.path().join(name), vec![0; bytes]).unwrap();
            }
            newest.sync_grown(100).unwrap();
            Vec::from_iter(newest.files.iter().map(|growing| growing.synced_bytes))
        };
        assert_eq!(synced_after(&[("9", 500), ("10", 150)]), [150]);
        assert_eq!(synced_after(&[("10", 249), ("11", 100)]), [150, 100]);
        assert_eq!(synced_after(&[("11", 200), ("12", 0), ("13", 300)]), [200, 0, 300]);
    }
}
