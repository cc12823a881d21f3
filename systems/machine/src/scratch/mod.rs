//! The scratch files of a WASI program: a file system in memory that is part of the replicated state.
//!
//! ```text
//!  names, paths ──▶ entries ─┐
//!  open         ──▶ inodes  ─┼─▶ pages ──▶ blocks ◀──▶ image
//!  data         ──▶ extents ─┘               ▲
//!    └─────────────── contents ──────────────┘
//! ```
//!
//! Metadata is three tables whose pages lie in blocks, as the contents of files do. A block keeps its slot,
//! which is its place in the image, so an image copies and hashes only the blocks that changed.
//!
//! Slots and rows are allocated lowest first, and never while an image is taken. So equal operations give equal
//! images, whenever a replica took or restored one in between. Times are nanoseconds since the Unix epoch and
//! come from the caller. Reading changes no time, as with `noatime`.

mod blocks;
mod data;
mod export;
mod image;
mod import;
mod locks;
mod names;
mod open;
mod paths;
mod records;
mod table;
#[cfg(test)]
mod tests;

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use blocks::Blocks;
pub(crate) use open::{Access, OpenFile, OpenOptions};
pub(crate) use paths::LastLink;
use records::{Entry, Extent, Inode};
pub(crate) use records::{FileKind, InodeId, Metadata, NewTimes};
use table::{RowId, Table};

/// Most files, directories and symbolic links.
const SCRATCH_INODES_MAX: usize = 1 << 17;

/// Most names in all directories together.
const SCRATCH_ENTRIES_MAX: usize = 1 << 17;

/// Longest name in a directory, in bytes.
const SCRATCH_NAME_BYTES_MAX: usize = 255;

/// Longest path, and longest target of a symbolic link, in bytes.
pub(crate) const SCRATCH_PATH_BYTES_MAX: usize = 4096;

/// Most levels of directories below the root.
const SCRATCH_DEPTH_MAX: usize = 128;

/// Largest file with its holes, in bytes.
const SCRATCH_FILE_BYTES_MAX: u64 = 1 << 40;

/// The fuel for looking at one name or extent. A short call can have many: a path of links, or a large range.
const FUEL_PER_ROW: u64 = 200;

/// Why an operation was refused. It has changed nothing then.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FileError {
    /// `EBADF`: the file is not open for this.
    BadDescriptor,
    /// `EEXIST`.
    Exists,
    /// `EFBIG`.
    TooLarge,
    /// `EINVAL`.
    Invalid,
    /// `EISDIR`.
    IsDirectory,
    /// `ELOOP`: too many symbolic links, or one that was not to be followed.
    Loop,
    /// `ENAMETOOLONG`: a name or path is too long, or a directory would be too deep.
    NameTooLong,
    /// `ENOENT`.
    NotFound,
    /// `ENOSPC`: the limit of bytes, inodes or names is reached.
    NoSpace,
    /// `ENOTDIR`.
    NotDirectory,
    /// `ENOTEMPTY`.
    NotEmpty,
    /// `EPERM`: a path leaves the directory that it starts at, or a directory would get a hard link.
    NotPermitted,
}

/// A file system. A new one has the directories `/` and `/tmp`, and no limit.
#[derive(Debug)]
pub(crate) struct Scratch {
    blocks: Blocks,
    inodes: Table<Inode>,
    entries: Table<Entry>,
    extents: Table<Extent>,
    index: Index,
    /// Fuel that the caller has not taken yet.
    work: Cell<u64>,
}

/// Finds rows. It follows from the tables, and is not in the image.
#[derive(Debug, Default)]
struct Index {
    /// Entries by directory and name.
    names: BTreeMap<(InodeId, String), RowId>,
    /// Entries by directory, in the order of listings.
    listings: BTreeSet<(InodeId, RowId)>,
    /// Extents by file and number of the block in it.
    extents: BTreeMap<(InodeId, u32), RowId>,
}

impl Default for Scratch {
    fn default() -> Self {
        let mut scratch = Self {
            blocks: Blocks::default(),
            inodes: Table::default(),
            entries: Table::default(),
            extents: Table::default(),
            index: Index::default(),
            work: Cell::new(0),
        };
        let root = Inode { links: 1, ..Inode::new(FileKind::Directory, 0) };
        let row = scratch.inodes.insert(root, &mut scratch.blocks);
        assert_eq!(InodeId(row), InodeId::ROOT);
        scratch.create_directory(InodeId::ROOT, "tmp", 0).expect("there is no limit yet");
        scratch.take_work();
        scratch
    }
}

impl Scratch {
    /// Bytes of all blocks of data and metadata. A file that has any data takes at least one block.
    pub(crate) fn bytes(&self) -> u64 {
        self.blocks.bytes()
    }

    /// Sets how far [`Self::bytes`] may grow. What needs no new block also works above the limit.
    pub(crate) fn set_limit(&mut self, bytes: u64) {
        self.blocks.set_limit(bytes);
    }

    /// The fuel that operations have cost since the last call, beyond the bytes that they copied.
    pub(crate) fn take_work(&mut self) -> u64 {
        self.work.take()
    }

    fn charge_rows(&self, rows: usize) {
        self.work.update(|work| work + rows as u64 * FUEL_PER_ROW);
    }

    /// What `stat` tells.
    pub(crate) fn metadata(&self, id: InodeId) -> Result<Metadata, FileError> {
        Ok(self.inode(id)?.metadata(id))
    }

    /// Sets the times of last access and modification.
    pub(crate) fn set_times(
        &mut self,
        id: InodeId,
        times: NewTimes,
        now_ns: u64,
    ) -> Result<(), FileError> {
        self.inode(id)?;
        if times != NewTimes::default() {
            let inode = &mut self.inodes[id.0];
            inode.accessed_ns = times.accessed_ns.unwrap_or(inode.accessed_ns);
            inode.modified_ns = times.modified_ns.unwrap_or(inode.modified_ns);
            inode.changed_ns = now_ns;
        }
        Ok(())
    }

    /// An inode that the caller names. Descriptors are restored apart from the files, so they are not trusted.
    fn inode(&self, id: InodeId) -> Result<&Inode, FileError> {
        self.inodes.get(id.0).ok_or(FileError::BadDescriptor)
    }

    fn is_directory(&self, id: InodeId) -> bool {
        self.inodes[id.0].kind == FileKind::Directory
    }

    fn free_if_unused(&mut self, id: InodeId) {
        let inode = &self.inodes[id.0];
        if inode.links == 0 && inode.opens == 0 {
            self.free_blocks_from(id, 0);
            self.inodes.remove(id.0, &mut self.blocks);
        }
    }
}
