//! Directories: creating, linking, renaming, removing and listing names.

use std::iter;

use super::paths::{LastLink, Resolved, Vacancy, check_path};
use super::records::{Entry, FileKind, Inode, InodeId};
use super::table::RowId;
use super::{FileError, SCRATCH_DEPTH_MAX, SCRATCH_ENTRIES_MAX, SCRATCH_INODES_MAX, Scratch};

/// One name of a listing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DirectoryEntry<'a> {
    pub(crate) name: &'a str,
    pub(crate) inode: InodeId,
    pub(crate) kind: FileKind,
    /// The cursor at which the listing goes on.
    pub(crate) next: u64,
}

impl Scratch {
    /// The names in a directory from a cursor on, without `.` and `..`. The first cursor is 0.
    /// A name that stays is listed exactly once, whatever happens to others meanwhile.
    pub(crate) fn list(
        &self,
        directory: InodeId,
        cursor: u64,
    ) -> Result<impl Iterator<Item = DirectoryEntry<'_>>, FileError> {
        if self.inode(directory)?.kind != FileKind::Directory {
            return Err(FileError::NotDirectory);
        }
        Ok(self.children(directory, u32::try_from(cursor).unwrap_or(u32::MAX)))
    }

    fn children(&self, directory: InodeId, first: u32) -> impl Iterator<Item = DirectoryEntry<'_>> {
        let rows = (directory, RowId(first))..=(directory, RowId(u32::MAX));
        self.index.listings.range(rows).map(|(_, row)| {
            self.charge_rows(1);
            let entry = &self.entries[*row];
            let kind = self.inodes[entry.inode.0].kind;
            DirectoryEntry {
                name: &entry.name,
                inode: entry.inode,
                kind,
                next: u64::from(row.0) + 1,
            }
        })
    }

    /// What `..` in a directory stands for.
    pub(crate) fn parent(&self, directory: InodeId) -> Result<InodeId, FileError> {
        Ok(self.inode(directory)?.parent)
    }

    /// `mkdirat`.
    pub(crate) fn create_directory(
        &mut self,
        base: InodeId,
        path: &str,
        now_ns: u64,
    ) -> Result<(), FileError> {
        let vacancy = self.vacancy(base, path, FileKind::Directory)?;
        if self.lineage(vacancy.directory).count() >= SCRATCH_DEPTH_MAX {
            return Err(FileError::NameTooLong);
        }
        self.create(vacancy, FileKind::Directory, now_ns)?;
        Ok(())
    }

    /// `symlinkat`. WASI allows no absolute target.
    pub(crate) fn symlink(
        &mut self,
        target: &str,
        base: InodeId,
        path: &str,
        now_ns: u64,
    ) -> Result<(), FileError> {
        check_path(target)?;
        let vacancy = self.vacancy(base, path, FileKind::Symlink)?;
        let link = self.create(vacancy, FileKind::Symlink, now_ns)?;
        self.write_data(link, 0, target.as_bytes(), now_ns)
    }

    /// `linkat`: gives a further name to what [`Self::lookup`] has found.
    pub(crate) fn link(
        &mut self,
        id: InodeId,
        base: InodeId,
        path: &str,
        now_ns: u64,
    ) -> Result<(), FileError> {
        let kind = self.inode(id)?.kind;
        let vacancy = self.vacancy(base, path, FileKind::File)?;
        if kind == FileKind::Directory {
            return Err(FileError::NotPermitted);
        }
        self.require_room_for_entry(0)?;
        self.add_entry(vacancy, id, now_ns);
        Ok(())
    }

    /// `unlinkat` of a file or symbolic link. An open file keeps its data until it is closed.
    pub(crate) fn unlink(
        &mut self,
        base: InodeId,
        path: &str,
        now_ns: u64,
    ) -> Result<(), FileError> {
        match self.resolve(base, path, LastLink::Keep)? {
            Resolved::Entry(row) if !self.is_directory(self.entries[row].inode) => {
                self.remove_entry(row, now_ns);
                Ok(())
            }
            Resolved::Entry(_) | Resolved::Dots(_) => Err(FileError::IsDirectory),
            Resolved::Vacant(_) => Err(FileError::NotFound),
        }
    }

    /// `unlinkat` of an empty directory.
    pub(crate) fn remove_directory(
        &mut self,
        base: InodeId,
        path: &str,
        now_ns: u64,
    ) -> Result<(), FileError> {
        let row = self.entry_at(base, path)?;
        self.require_empty_directory(self.entries[row].inode)?;
        self.remove_entry(row, now_ns);
        Ok(())
    }

    /// `renameat`. It needs no space.
    pub(crate) fn rename(
        &mut self,
        old_base: InodeId,
        old_path: &str,
        new_base: InodeId,
        new_path: &str,
        now_ns: u64,
    ) -> Result<(), FileError> {
        let source = self.entry_at(old_base, old_path)?;
        let moved = self.entries[source].inode;
        match self.resolve(new_base, new_path, LastLink::Keep)? {
            Resolved::Dots(_) => Err(FileError::Invalid),
            Resolved::Entry(target) => self.rename_over(source, target, now_ns),
            Resolved::Vacant(Vacancy { directory, name, needs_directory }) => {
                if self.is_directory(moved) {
                    self.check_move(moved, directory)?;
                } else if needs_directory {
                    return Err(FileError::NotDirectory);
                }
                self.detach(source, now_ns);
                self.entries[source] = Entry { directory, name, inode: moved };
                self.attach(source, now_ns);
                Ok(())
            }
        }
    }

    /// The target keeps its row, so that a listing that is under way does not miss its name.
    fn rename_over(&mut self, source: RowId, target: RowId, now_ns: u64) -> Result<(), FileError> {
        let moved = self.entries[source].inode;
        let replaced = self.entries[target].inode;
        if moved == replaced {
            return Ok(());
        }
        if self.is_directory(moved) {
            self.check_move(moved, self.entries[target].directory)?;
            self.require_empty_directory(replaced)?;
        } else if self.is_directory(replaced) {
            return Err(FileError::IsDirectory);
        }
        self.detach(source, now_ns);
        self.entries.remove(source, &mut self.blocks);
        self.detach(target, now_ns);
        self.entries[target].inode = moved;
        self.attach(target, now_ns);
        self.free_if_unused(replaced);
        Ok(())
    }

    /// A directory may move neither into itself nor too deep.
    fn check_move(&self, moved: InodeId, new_parent: InodeId) -> Result<(), FileError> {
        if self.lineage(new_parent).any(|ancestor| ancestor == moved) {
            return Err(FileError::Invalid);
        }
        let depth = self.lineage(new_parent).count() + 1;
        let goes_deeper = depth > self.lineage(moved).count();
        if goes_deeper && depth + self.levels_below(moved) > SCRATCH_DEPTH_MAX {
            return Err(FileError::NameTooLong);
        }
        Ok(())
    }

    /// A directory and its ancestors, without the root.
    pub(super) fn lineage(&self, directory: InodeId) -> impl Iterator<Item = InodeId> {
        iter::successors(Some(directory), |id| Some(self.inodes[id.0].parent))
            .take_while(|id| *id != InodeId::ROOT)
    }

    fn levels_below(&self, directory: InodeId) -> usize {
        let below = self.children(directory, 0).filter(|child| child.kind == FileKind::Directory);
        below.map(|child| 1 + self.levels_below(child.inode)).max().unwrap_or(0)
    }

    fn require_empty_directory(&self, id: InodeId) -> Result<(), FileError> {
        if self.list(id, 0)?.next().is_some() {
            return Err(FileError::NotEmpty);
        }
        Ok(())
    }

    fn entry_at(&self, base: InodeId, path: &str) -> Result<RowId, FileError> {
        match self.resolve(base, path, LastLink::Keep)? {
            Resolved::Entry(row) => Ok(row),
            Resolved::Dots(_) => Err(FileError::Invalid),
            Resolved::Vacant(_) => Err(FileError::NotFound),
        }
    }

    fn vacancy(&self, base: InodeId, path: &str, kind: FileKind) -> Result<Vacancy, FileError> {
        check_path(path)?;
        match self.resolve(base, path.trim_end_matches('/'), LastLink::Keep)? {
            Resolved::Entry(_) | Resolved::Dots(_) => Err(FileError::Exists),
            _ if path.ends_with('/') && kind != FileKind::Directory => Err(FileError::NotFound),
            Resolved::Vacant(vacancy) => Ok(vacancy),
        }
    }

    /// Makes an inode with one name. A symbolic link is also sure to have room for its target.
    pub(super) fn create(
        &mut self,
        vacancy: Vacancy,
        kind: FileKind,
        now_ns: u64,
    ) -> Result<InodeId, FileError> {
        if self.inodes.len() >= SCRATCH_INODES_MAX {
            return Err(FileError::NoSpace);
        }
        let data = usize::from(kind == FileKind::Symlink);
        let pages = self.inodes.blocks_for(1) + self.extents.blocks_for(data);
        self.require_room_for_entry(data + pages)?;
        let id = InodeId(self.inodes.insert(Inode::new(kind, now_ns), &mut self.blocks));
        self.add_entry(vacancy, id, now_ns);
        Ok(id)
    }

    fn require_room_for_entry(&self, other_blocks: usize) -> Result<(), FileError> {
        if self.entries.len() >= SCRATCH_ENTRIES_MAX {
            return Err(FileError::NoSpace);
        }
        self.blocks.require_room(self.entries.blocks_for(1) + other_blocks)
    }

    fn add_entry(&mut self, vacancy: Vacancy, inode: InodeId, now_ns: u64) {
        let entry = Entry { directory: vacancy.directory, name: vacancy.name, inode };
        let row = self.entries.insert(entry, &mut self.blocks);
        self.attach(row, now_ns);
    }

    fn remove_entry(&mut self, row: RowId, now_ns: u64) {
        self.detach(row, now_ns);
        let entry = self.entries.remove(row, &mut self.blocks);
        self.free_if_unused(entry.inode);
    }

    /// Makes an entry count: in the index, for its directory and for its inode.
    fn attach(&mut self, row: RowId, now_ns: u64) {
        let entry = &self.entries[row];
        self.index.names.insert((entry.directory, entry.name.clone()), row);
        self.index.listings.insert((entry.directory, row));
        self.inodes[entry.directory.0].mark_modified(now_ns);
        let inode = &mut self.inodes[entry.inode.0];
        inode.links += 1;
        inode.changed_ns = now_ns;
        if inode.kind == FileKind::Directory {
            inode.parent = entry.directory;
        }
    }

    /// Undoes [`Self::attach`].
    fn detach(&mut self, row: RowId, now_ns: u64) {
        let entry = &self.entries[row];
        self.index.names.remove(&(entry.directory, entry.name.clone()));
        self.index.listings.remove(&(entry.directory, row));
        self.inodes[entry.directory.0].mark_modified(now_ns);
        let inode = &mut self.inodes[entry.inode.0];
        inode.links -= 1;
        inode.changed_ns = now_ns;
        inode.parent = InodeId::ROOT;
    }
}
