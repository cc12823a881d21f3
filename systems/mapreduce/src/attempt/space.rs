//! Keeps attempts from filling the disk, which they share with other jobs and the node's own data.

use std::io::{self, ErrorKind};
use std::os::unix::fs::MetadataExt;
use std::path::Path;

use onefold_disk::Room;

/// A disk is nearly full below a tenth of its size, or this if that is less: some seconds of fast writing.
const SCARCE_BYTES_MAX: u64 = 4 << 30;
const SCARCE_INODES: u64 = 4096;

/// No attempt begins below an eighth of the disk's size, or this if that is less. Small ones are never stopped,
/// and what they leave adds up.
const BEGIN_BYTES_MAX: u64 = 192 << 20;
const BEGIN_INODES: u64 = 128;

/// An attempt with no more than this is never to blame.
const HARMLESS_BYTES: u64 = 16 << 20;
const HARMLESS_FILES: u64 = 64;

/// Refuses to begin an attempt in a folder whose disk is full.
pub(crate) fn check_room(folder: &Path) -> io::Result<()> {
    let room = Room::of(folder)?;
    if room.fits(BEGIN_BYTES_MAX.min(room.size_bytes / 8), BEGIN_INODES) {
        return Ok(());
    }
    Err(io::Error::new(ErrorKind::StorageFull, "its disk is full"))
}

/// The room of a folder's disk, if that is nearly full.
pub(super) fn scarce(folder: &Path) -> Option<Room> {
    let room = Room::of(folder).ok()?;
    (!has_bytes(room) || !room.has_inodes(SCARCE_INODES)).then_some(room)
}

fn has_bytes(room: Room) -> bool {
    room.fits(SCARCE_BYTES_MAX.min(room.size_bytes / 10), 0)
}

/// Whether an attempt is to blame for that: its folder holds more than is free, and is not small.
pub(super) fn is_to_blame(folder: &Path, room: Room) -> bool {
    let bytes_max = if has_bytes(room) { u64::MAX } else { room.free_bytes.max(HARMLESS_BYTES) };
    let few_inodes = room.free_inodes.filter(|free| *free < SCARCE_INODES);
    let files_max = few_inodes.map_or(u64::MAX, |free| free.max(HARMLESS_FILES));
    let mut folders = vec![folder.to_owned()];
    let mut bytes = 0;
    let mut files = 0;
    while let Some(folder) = folders.pop() {
        for entry in folder.read_dir().into_iter().flatten().flatten() {
            let Ok(metadata) = entry.metadata() else { continue };
            folders.extend(metadata.is_dir().then(|| entry.path()));
            bytes += metadata.blocks() * 512;
            files += 1;
            if bytes > bytes_max || files > files_max {
                return true;
            }
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_attempt_with_more_files_than_there_are_inodes_left_is_to_blame() {
        let folder = tempfile::tempdir().unwrap();
        for number in 0..100 {
            std::fs::write(folder.path().join(number.to_string()), "").unwrap();
        }
        let room =
            |free| Room { size_bytes: 1 << 40, free_bytes: 1 << 39, free_inodes: Some(free) };
        assert!(is_to_blame(folder.path(), room(99)));
        assert!(!is_to_blame(folder.path(), room(100)));
    }
}
