//! The file system as an image, and the checks that an image passes before it is used.

use std::cell::Cell;
use std::collections::BTreeMap;

use onefold_pair::Image;
use serde::{Deserialize, Serialize};

use super::blocks::{Blocks, Slot};
use super::data::BLOCK_BYTES;
use super::records::{FileKind, InodeId};
use super::table::Table;
use super::{
    Index, SCRATCH_DEPTH_MAX, SCRATCH_FILE_BYTES_MAX, SCRATCH_NAME_BYTES_MAX,
    SCRATCH_PATH_BYTES_MAX, Scratch,
};

/// What an image has beside its chunks: the slots of each table's pages. A new format is a new variant.
#[derive(Serialize, Deserialize)]
enum Superblock {
    V1 { inodes: Vec<Slot>, entries: Vec<Slot>, extents: Vec<Slot> },
}

fn require(condition: bool) -> Option<()> {
    condition.then_some(())
}

fn is_name(name: &str) -> bool {
    let is_special = matches!(name, "" | "." | "..") || name.contains(['/', '\0']);
    !is_special && name.len() <= SCRATCH_NAME_BYTES_MAX
}

impl Scratch {
    /// All files, and how often each is open. Unchanged chunks are shared with the last image.
    pub(crate) fn image(&mut self) -> Image {
        let superblock = Superblock::V1 {
            inodes: self.inodes.store(&mut self.blocks),
            entries: self.entries.store(&mut self.blocks),
            extents: self.extents.store(&mut self.blocks),
        };
        let rest = postcard::to_allocvec(&superblock).expect("numbers can be encoded");
        Image { chunks: self.blocks.chunks(), rest: rest.into() }
    }

    /// The files of an image, whose chunks they share, without a limit. `None` if the image is damaged.
    pub(crate) fn from_image(image: &Image) -> Option<Self> {
        let Superblock::V1 { inodes, entries, extents } = postcard::from_bytes(&image.rest).ok()?;
        let mut blocks = Blocks::unclaimed(&image.chunks)?;
        let mut scratch = Self {
            inodes: Table::load(&inodes, &mut blocks)?,
            entries: Table::load(&entries, &mut blocks)?,
            extents: Table::load(&extents, &mut blocks)?,
            blocks,
            index: Index::default(),
            work: Cell::new(0),
        };
        scratch.index_extents()?;
        scratch.index_entries()?;
        scratch.check_inodes()?;
        scratch.check_tree()?;
        Some(scratch)
    }

    fn index_extents(&mut self) -> Option<()> {
        for (row, extent) in self.extents.iter() {
            let inode = self.inodes.get(extent.inode.0)?;
            require(u64::from(extent.block) * BLOCK_BYTES < inode.size)?;
            self.blocks.claim(extent.slot)?;
            let twin = self.index.extents.insert((extent.inode, extent.block), row);
            require(twin.is_none())?;
        }
        self.blocks.finish_claims()
    }

    fn index_entries(&mut self) -> Option<()> {
        for (row, entry) in self.entries.iter() {
            let directory = self.inodes.get(entry.directory.0)?;
            require(directory.kind == FileKind::Directory && directory.links == 1)?;
            let inode = self.inodes.get(entry.inode.0)?;
            require(inode.kind != FileKind::Directory || inode.parent == entry.directory)?;
            require(is_name(&entry.name))?;
            let twin = self.index.names.insert((entry.directory, entry.name.clone()), row);
            require(twin.is_none())?;
            self.index.listings.insert((entry.directory, row));
        }
        Some(())
    }

    fn check_inodes(&self) -> Option<()> {
        let root = self.inodes.get(InodeId::ROOT.0)?;
        require(root.kind == FileKind::Directory && root.parent == InodeId::ROOT)?;
        let mut links = BTreeMap::from([(InodeId::ROOT, 1)]);
        for (_, entry) in self.entries.iter() {
            *links.entry(entry.inode).or_default() += 1;
        }
        for (row, inode) in self.inodes.iter() {
            require(inode.links == links.get(&InodeId(row)).copied().unwrap_or(0))?;
            require(inode.links > 0 || inode.opens > 0)?;
            let has_parent = inode.kind == FileKind::Directory && inode.links > 0;
            require(has_parent || inode.parent == InodeId::ROOT)?;
            require(match inode.kind {
                FileKind::File => inode.size <= SCRATCH_FILE_BYTES_MAX,
                FileKind::Directory => inode.size == 0 && inode.links <= 1,
                FileKind::Symlink => inode.size <= SCRATCH_PATH_BYTES_MAX as u64,
            })?;
        }
        Some(())
    }

    /// Directories that contain each other would have no end of ancestors.
    fn check_tree(&self) -> Option<()> {
        let reaches_root = |id| self.lineage(id).nth(SCRATCH_DEPTH_MAX).is_none();
        require(self.inodes.iter().all(|(row, _)| reaches_root(InodeId(row))))
    }
}
