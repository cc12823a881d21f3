//! The entries of directories that an exclusive mount has made, listed or changed.
//!
//! An entry may be gone from the cluster, since lifecycle rules go on. But a complete directory has no others there.

use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;

use onefold_files_api::mount::{Ino, Named};

use crate::inode::Moment;

/// The cache starts anew when it has taken in so much, and what a directory or an entry counts beside its name.
const BYTES_MAX: usize = 32 << 20;
const DIRECTORY_BYTES: usize = 512;
const ENTRY_BYTES: usize = 80;

#[derive(Default)]
pub(crate) struct EntryCache {
    directories: BTreeMap<Ino, Directory>,
    bytes: usize,
    /// An answer to an earlier request may lack changes that are forgotten.
    cleared_at: Moment,
}

#[derive(Default)]
struct Directory {
    entries: BTreeMap<String, Ino>,
    is_complete: bool,
    changed_at: Moment,
}

impl EntryCache {
    pub(crate) fn clear(&mut self, now: Moment) {
        *self = Self { cleared_at: now, ..Self::default() };
    }

    pub(crate) fn get(&self, directory: Ino, entry: &str) -> Option<Ino> {
        self.directories.get(&directory)?.entries.get(entry).copied()
    }

    /// Whether neither a file nor a directory has a name.
    pub(crate) fn lacks(&self, directory: Ino, name: &str) -> bool {
        self.directories.get(&directory).is_some_and(
            |Directory { entries, is_complete, .. }| {
                *is_complete
                    && !entries.contains_key(name)
                    && !entries.contains_key(&format!("{name}/"))
            },
        )
    }

    fn directory(&mut self, ino: Ino) -> &mut Directory {
        self.directories.entry(ino).or_insert_with(|| {
            self.bytes += DIRECTORY_BYTES;
            Directory::default()
        })
    }

    fn insert(&mut self, directory: Ino, entry: &str, ino: Ino) {
        if self.directory(directory).entries.insert(entry.into(), ino).is_none() {
            self.bytes += ENTRY_BYTES + entry.len();
        }
    }

    fn make_room(&mut self, now: Moment) {
        if self.bytes > BYTES_MAX {
            self.clear(now);
        }
    }

    pub(crate) fn note_added(&mut self, directory: Ino, entry: &str, ino: Ino, now: Moment) {
        self.make_room(now);
        self.directory(directory).changed_at = now;
        self.insert(directory, entry, ino);
    }

    /// The answer to a killed caller may come when the entry belongs to another inode.
    pub(crate) fn note_removed(&mut self, directory: Ino, entry: &str, ino: Ino, now: Moment) {
        self.make_room(now);
        self.directory(directory).changed_at = now;
        if self.get(directory, entry) == Some(ino) {
            self.directory(directory).entries.remove(entry);
            self.bytes -= ENTRY_BYTES + entry.len();
        }
    }

    /// Takes in some entries or all, unless the directory has changed since they were `asked` for.
    pub(crate) fn note_listed(
        &mut self,
        directory: Ino,
        entries: &[Named],
        are_all: bool,
        asked: Moment,
        now: Moment,
    ) {
        self.make_room(now);
        if asked < self.cleared_at || asked < self.directory(directory).changed_at {
            return;
        }
        self.directory(directory).is_complete |= are_all;
        for Named { name, stat, .. } in entries {
            self.insert(directory, name, stat.ino);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TOP: Ino = Ino::ROOT;

    fn at(number: u64) -> Moment {
        Moment { number, ..Moment::default() }
    }

    #[test]
    fn only_a_listing_that_no_change_has_overtaken_shows_what_is_absent() {
        let mut cache = EntryCache::default();
        cache.note_added(TOP, "d/", Ino(2), at(2));
        cache.note_listed(TOP, &[], true, at(1), at(3));
        assert!(!cache.lacks(TOP, "f"));
        cache.note_listed(TOP, &[], true, at(4), at(5));
        assert!(cache.lacks(TOP, "f"));

        cache.note_removed(TOP, "d/", Ino(3), at(6));
        assert!(!cache.lacks(TOP, "d"));
        cache.note_removed(TOP, "d/", Ino(2), at(7));
        assert!(cache.lacks(TOP, "d"));
    }

    #[test]
    fn a_full_cache_takes_no_forgotten_name_for_absent() {
        let mut cache = EntryCache::default();
        cache.note_listed(TOP, &[], true, at(1), at(2));
        cache.note_added(TOP, "f", Ino(2), at(4));
        cache.note_added(TOP, &"g".repeat(BYTES_MAX), Ino(3), at(5));
        cache.note_listed(TOP, &[], true, at(3), at(6));
        assert!(cache.bytes < BYTES_MAX);
        assert!(!cache.lacks(TOP, "f"));
    }
}
