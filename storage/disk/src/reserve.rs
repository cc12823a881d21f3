//! Bytes and inodes that a data directory holds for the day when its disk is full.
//!
//! Deleting takes room before it frees any: a command has to be logged, and the table has to be flushed and
//! merged. Free space is no promise of that, since any program may take it. So the reserve is allocated, in
//! pieces. Whoever is about to write removes as many as it lacks, which leaves little for a program that
//! takes whatever becomes free.
//!
//! The pieces have no content and no length, so nothing about them has to be durable, and a copy of the
//! directory skips them.

use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};

use rustix::fs::{FallocateFlags, fallocate};
use rustix::io::Errno;

use crate::Room;

const PIECE_BYTES: u64 = 4 << 20;
const PIECES_MAX: u64 = 32;

/// The largest part of a disk that is reserved, as a divisor.
const DISK_DIVISOR: u64 = 16;

/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// The reserve of a data directory. All its state is on disk, so any number of these may exist.
#[derive(Clone, Debug)]
pub struct Reserve {
    folder: PathBuf,
}

impl Reserve {
    /// The name of its folder in a data directory.
    pub const FOLDER: &str = "reserve";

    /// The reserve of this data directory.
    pub fn of(data_dir: &Path) -> Self {
        Self { folder: data_dir.join(Self::FOLDER) }
    }

    /// The reserve of the data directory that has this file or folder.
    pub fn beside(part: &Path) -> Self {
        Self { folder: part.with_file_name(Self::FOLDER) }
    }

    fn piece(&self, number: u64) -> PathBuf {
        self.folder.join(format!("{number:02}.reserve"))
    }

    /// The pieces that exist, each with the bytes that it holds.
    fn pieces(&self) -> impl Iterator<Item = (PathBuf, u64)> {
        (0..PIECES_MAX).filter_map(|number| {
            let path = self.piece(number);
            let bytes = allocated_bytes(&path)?;
            Some((path, bytes))
        })
    }

    /// The bytes that it holds.
    pub fn bytes(&self) -> u64 {
        self.pieces().map(|(_, bytes)| bytes).sum()
    }

    /// Allocates what is missing of it, as far as that leaves so many bytes and inodes free. Says whether it is
    /// as whole as the file system lets it be.
    ///
    /// # Errors
    /// The system's.
    pub fn fill(&self, spared_bytes: u64, spared_inodes: u64) -> io::Result<bool> {
        if !self.folder.exists() {
            fs::create_dir(&self.folder)?;
        }
        let size_bytes = Room::of(&self.folder)?.size_bytes;
        for number in 0..PIECES_MAX.min(size_bytes / DISK_DIVISOR / PIECE_BYTES) {
            let path = self.piece(number);
            if allocated_bytes(&path) >= Some(PIECE_BYTES) {
                continue;
            }
            if !Room::of(&self.folder)?.fits(spared_bytes + PIECE_BYTES, spared_inodes + 1) {
                return Ok(false);
            }
            let piece = File::options().append(true).create(true).open(path)?;
            match fallocate(&piece, FallocateFlags::KEEP_SIZE, 0, PIECE_BYTES) {
                // Without the bytes, a piece still holds an inode.
                Ok(()) | Err(Errno::OPNOTSUPP | Errno::NOSYS) => {}
                Err(error) => return Err(error.into()),
            }
        }
        Ok(true)
    }

    /// Says whether so many bytes in so many new files fit into `folder`, and gives up as much of the reserve as
    /// that takes. If all of it would not do, it stays. A file system that does not answer is left to fail the write.
    pub fn make_room(&self, folder: &Path, bytes: u64, files: u64) -> bool {
        let Ok(mut room) = Room::of(folder) else { return true };
        if room.fits(bytes, files) {
            return true;
        }
        let device = |path: &Path| fs::metadata(path).ok().map(|found| found.dev());
        if device(folder) != device(&self.folder) {
            return false;
        }
        let mut needed = Vec::new();
        for (path, piece_bytes) in self.pieces() {
            needed.push(path);
            room.free_bytes += piece_bytes;
            room.free_inodes = room.free_inodes.map(|free| free + 1);
            if room.fits(bytes, files) {
                return self.release(&needed).is_ok();
            }
        }
        false
    }

    fn release(&self, pieces: &[PathBuf]) -> io::Result<()> {
        pieces.iter().try_for_each(fs::remove_file)?;
        // A file system with a journal hands the blocks out only once their release is committed.
        crate::sync_folder(&self.folder)
    }
}

fn allocated_bytes(file: &Path) -> Option<u64> {
    Some(fs::metadata(file).ok()?.blocks() * BLOCK_BYTES)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_takes_only_room_that_is_spare_and_stays_for_a_write_that_it_cannot_help() {
        let data_dir = tempfile::tempdir().unwrap();
        let reserve = Reserve::of(data_dir.path());
        assert!(!reserve.fill(u64::MAX / 2, 0).unwrap());
        assert_eq!(reserve.pieces().count(), 0);

        assert!(reserve.fill(0, 0).unwrap());
        let pieces = reserve.pieces().count();
        assert!(pieces > 0);
        assert!(reserve.make_room(data_dir.path(), 1, 1));
        assert!(!reserve.make_room(data_dir.path(), u64::MAX / 2, 1));
        assert_eq!(reserve.pieces().count(), pieces);
    }
}
