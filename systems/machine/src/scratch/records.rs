//! The rows of the three tables, which are a stored format, and what callers see of them.

use serde::{Deserialize, Serialize};

use super::blocks::Slot;
use super::table::{Row, RowId};

/// A file, directory or symbolic link, while it has a name or is open.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct InodeId(pub(super) RowId);

impl InodeId {
    /// The directory `/`.
    pub(crate) const ROOT: Self = Self(RowId(0));

    /// The number that programs see. C libraries take 0 for a missing one.
    pub(crate) fn number(self) -> u64 {
        u64::from(self.0.0) + 1
    }
}

/// What an inode is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum FileKind {
    File,
    Directory,
    /// Its target is its data.
    Symlink,
}

#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Inode {
    pub(super) kind: FileKind,
    /// The entries that name it. The root counts as having one.
    pub(super) links: u32,
    pub(super) opens: u32,
    /// Of a directory that has a name. Otherwise it is the root.
    pub(super) parent: InodeId,
    pub(super) size: u64,
    pub(super) accessed_ns: u64,
    pub(super) modified_ns: u64,
    pub(super) changed_ns: u64,
}

impl Row for Inode {
    const BYTES_MAX: usize = 64;
}

impl Inode {
    pub(super) fn new(kind: FileKind, now_ns: u64) -> Self {
        Self {
            kind,
            links: 0,
            opens: 0,
            parent: InodeId::ROOT,
            size: 0,
            accessed_ns: now_ns,
            modified_ns: now_ns,
            changed_ns: now_ns,
        }
    }

    pub(super) fn mark_modified(&mut self, now_ns: u64) {
        self.modified_ns = now_ns;
        self.changed_ns = now_ns;
    }

    pub(super) fn metadata(&self, inode: InodeId) -> Metadata {
        let Self { kind, links, size, accessed_ns, modified_ns, changed_ns, .. } = *self;
        Metadata { inode, kind, links, size, accessed_ns, modified_ns, changed_ns }
    }
}

/// A name in a directory.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Entry {
    pub(super) directory: InodeId,
    pub(super) name: String,
    pub(super) inode: InodeId,
}

impl Row for Entry {
    const BYTES_MAX: usize = 272;
}

/// Where one block of a file is. Its bytes past the end of the file are zeros.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Extent {
    pub(super) inode: InodeId,
    pub(super) block: u32,
    pub(super) slot: Slot,
}

impl Row for Extent {
    const BYTES_MAX: usize = 16;
}

/// What `stat` tells.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Metadata {
    pub(crate) inode: InodeId,
    pub(crate) kind: FileKind,
    pub(crate) links: u32,
    /// In bytes, with holes. That of a directory is 0.
    pub(crate) size: u64,
    pub(crate) accessed_ns: u64,
    pub(crate) modified_ns: u64,
    pub(crate) changed_ns: u64,
}

/// Times to set. `None` leaves one as it is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NewTimes {
    pub(crate) accessed_ns: Option<u64>,
    pub(crate) modified_ns: Option<u64>,
}
