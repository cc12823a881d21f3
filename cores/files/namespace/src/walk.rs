//! Walking the tree in the order of keys, from any place.

use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_files_api::FileInfo;
use onefold_table_core::{TableError, View};

use super::layers::{Entries, find_entry};
use super::records::{Directory, Entry, EntryHead, corrupt};

/// The files of a bucket in the byte order of their keys.
pub(super) struct Walk<'a> {
    pub(super) view: &'a dyn View,
    root: Directory,
    /// The directories that the walk is in, outermost first.
    frames: Vec<Frame<'a>>,
}

struct Frame<'a> {
    /// The key of the directory: what its entries' keys start with.
    prefix: Vec<u8>,
    entries: Entries<'a>,
}

/// A file that the walk came to: its key and its undecoded entry.
pub(super) struct Found {
    pub(super) key: Vec<u8>,
    pub(super) value: Bytes,
}

impl<'a> Walk<'a> {
    /// A walk that starts with the first key that is not less than `from`.
    pub(super) fn starting_at(
        view: &'a dyn View,
        root: &Directory,
        from: &[u8],
    ) -> Result<Self, TableError> {
        let mut walk = Self { view, root: root.clone(), frames: Vec::new() };
        walk.seek(from)?;
        Ok(walk)
    }

    /// Goes on with the first key that is not less than `from`, forward or back.
    ///
    /// Within a directory, entries before the one that leads to `from` have only lesser keys: a
    /// directory's name ends in `/` and a file's has none, so no name is the beginning of a key under
    /// another one.
    pub(super) fn seek(&mut self, from: &[u8]) -> Result<(), TableError> {
        self.frames.clear();
        let mut directory = self.root.clone();
        let mut prefix_bytes = 0;
        while let Some(slash) = from[prefix_bytes..].iter().position(|&byte| byte == b'/') {
            let next_bytes = prefix_bytes + slash + 1;
            let name = &from[prefix_bytes..next_bytes];
            self.enter(&from[..prefix_bytes], &directory, name, true);
            // What is no text is no name; the walk goes on with what comes after it.
            let Ok(name) = core::str::from_utf8(name) else { return Ok(()) };
            let found = find_entry(self.view, &directory, name)?.map(|found| found.entry);
            let Some(Entry::Directory(next)) = found else { return Ok(()) };
            (directory, prefix_bytes) = (next, next_bytes);
        }
        self.enter(&from[..prefix_bytes], &directory, &from[prefix_bytes..], false);
        Ok(())
    }

    /// Goes into a directory: from a name on, or after it.
    fn enter(&mut self, prefix: &[u8], directory: &Directory, from: &[u8], is_after: bool) {
        let entries = Entries::starting_at(self.view, directory, from, is_after);
        self.frames.push(Frame { prefix: prefix.to_vec(), entries });
    }

    /// The next file.
    pub(super) fn next(&mut self) -> Result<Option<Found>, TableError> {
        while let Some(frame) = self.frames.last_mut() {
            let Some((name, value)) = frame.entries.next().transpose()? else {
                self.frames.pop();
                continue;
            };
            let mut key = frame.prefix.clone();
            key.extend_from_slice(&name);
            match EntryHead::decode(&value)? {
                EntryHead::File(..) => return Ok(Some(Found { key, value })),
                EntryHead::Directory(directory) => self.enter(&key, &directory, b"", false),
                EntryHead::Gone => return Err(corrupt("directory", "a walk came to a gone entry")),
            }
        }
        Ok(None)
    }
}

impl Found {
    pub(super) fn entry(&self, view: &dyn View) -> Result<Entry, TableError> {
        Entry::load(view, &self.value)
    }

    /// Its key and what listings show of it.
    pub(super) fn described(self) -> Result<(String, FileInfo), TableError> {
        let EntryHead::File(info, _) = EntryHead::decode(&self.value)? else {
            return Err(corrupt("directory", "a walk came to a directory"));
        };
        Ok((String::from_utf8(self.key).map_err(|error| corrupt("name", error))?, info))
    }
}

/// The least string of bytes after all that start with `prefix`.
pub(super) fn after_prefix(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|&byte| byte != u8::MAX)?;
    let mut end = prefix[..=last].to_vec();
    end[last] += 1;
    Some(end)
}
