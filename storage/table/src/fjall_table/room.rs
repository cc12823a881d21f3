//! The table on a disk that is nearly full. A write that fails leaves files behind or stops the table, so none is begun without room:
//! a flush waits for it, and a merge is put off.

use lsm_tree::AbstractTree;
use onefold_disk::{Reserve, Room};

use super::tree::Tree;

/// Most bytes of keys in one step of merging: the tree takes at most 50 files of the lower level.
const STEP_KEYS_BYTES_MAX: u64 = 2 << 30;

/// A merge writes at most one in so many files of large values anew, and only those with one part in so many of garbage.
const VALUES_DIVISOR: u64 = 4;
const VALUES_FILE_BYTES: u64 = 64 << 20;

/// What a flush or a merge takes beside its records: indexes, filters and the tree's new version.
const OVERHEAD_BYTES: u64 = 1 << 20;

/// Files that it creates, at least and for each so many bytes.
const FILES_MIN: u64 = 4;
const BYTES_PER_FILE: u64 = 16 << 20;

/// With less than this free beyond what merging may take, even a small gain is worth a merge.
const SHORT_BYTES: u64 = 256 << 20;

/// What a tree has on disk.
#[derive(Clone, Copy, Debug)]
pub(super) struct Sizes {
    keys_bytes: u64,
    values_bytes: u64,
    /// The part of the values that is known to be garbage.
    stale_bytes: u64,
}

impl Sizes {
    /// The most that one step of merging writes now.
    pub(super) fn step_bytes(self) -> u64 {
        self.keys_bytes.min(STEP_KEYS_BYTES_MAX) + self.moved_values_bytes()
    }

    /// The most that a merge of everything writes now.
    pub(super) fn whole_merge_bytes(self) -> u64 {
        self.keys_bytes + self.moved_values_bytes()
    }

    /// About the most that one step of merging will write, whatever is deleted until then.
    pub(super) fn worst_step_bytes(self) -> u64 {
        self.keys_bytes.min(STEP_KEYS_BYTES_MAX) + self.values_bytes / VALUES_DIVISOR
    }

    fn moved_values_bytes(self) -> u64 {
        let live_bytes = self.values_bytes.saturating_sub(self.stale_bytes);
        let beside_garbage_bytes = self.stale_bytes * (VALUES_DIVISOR - 1);
        let chosen_bytes = self.values_bytes / VALUES_DIVISOR + VALUES_FILE_BYTES;
        live_bytes.min(beside_garbage_bytes).min(chosen_bytes)
    }
}

impl Tree {
    pub(super) fn sizes(&self) -> Sizes {
        let version = self.lsm.current_version();
        Sizes {
            keys_bytes: version.iter_levels().map(|level| level.size()).sum(),
            values_bytes: version.blob_files.on_disk_size(),
            stale_bytes: version.gc_stats().stale_bytes(),
        }
    }

    /// Whether the disk has room for so many bytes of records as it is.
    pub(super) fn has_room(&self, bytes: u64) -> bool {
        let room = Room::of(self.folder.path());
        room.ok().is_none_or(|room| room.fits(bytes + OVERHEAD_BYTES, files_for(bytes)))
    }

    /// Whether it has, with the help of the data directory's reserve.
    pub(super) fn make_room(&self, bytes: u64) -> bool {
        let folder = self.folder.path();
        Reserve::beside(folder).make_room(folder, bytes + OVERHEAD_BYTES, files_for(bytes))
    }

    pub(super) fn is_room_short(&self) -> bool {
        !self.has_room(self.sizes().worst_step_bytes() + SHORT_BYTES)
    }
}

fn files_for(bytes: u64) -> u64 {
    FILES_MIN + bytes / BYTES_PER_FILE
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn a_merge_needs_room_only_for_live_values_that_lie_beside_garbage() {
        let with_stale =
            |stale_bytes| Sizes { keys_bytes: GIB, values_bytes: 40 * GIB, stale_bytes };
        assert_eq!(with_stale(0).step_bytes(), GIB);
        assert_eq!(with_stale(GIB).step_bytes(), 4 * GIB);
        assert_eq!(with_stale(40 * GIB).step_bytes(), GIB);
        for stale_gib in 0..=40 {
            let step_bytes = with_stale(stale_gib * GIB).step_bytes();
            assert!(step_bytes <= with_stale(0).worst_step_bytes() + VALUES_FILE_BYTES);
        }
    }
}
