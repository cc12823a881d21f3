//! Open files, and what is done through them.

use std::io::SeekFrom;

use serde::{Deserialize, Serialize};

use super::paths::{LastLink, Resolved};
use super::records::{FileKind, InodeId};
use super::{FileError, Scratch};

/// What a file is open for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Access {
    pub(crate) read: bool,
    pub(crate) write: bool,
    /// [`Scratch::write`] goes to the end of the file.
    pub(crate) append: bool,
}

/// The flags of `openat`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct OpenOptions {
    pub(crate) access: Access,
    pub(crate) last_link: LastLink,
    pub(crate) create: bool,
    pub(crate) directory: bool,
    pub(crate) exclusive: bool,
    pub(crate) truncate: bool,
}

/// An open file or directory: plain data, which the process keeps among its handles.
///
/// It holds its inode until [`Scratch::close`]. A clone does not: a second handle takes [`Scratch::duplicate`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct OpenFile {
    pub(crate) inode: InodeId,
    pub(crate) access: Access,
    /// The offset in a file, or the cursor of a listing.
    pub(crate) position: u64,
    /// Flags that a program can read back and that mean nothing in memory, such as `O_SYNC`.
    pub(crate) inert_flags: u16,
    /// The program was given this directory at its start.
    pub(crate) is_preopened: bool,
}

impl OpenFile {
    /// The preopened directory `/`. It cannot be removed, so its handles are not counted.
    pub(crate) fn root() -> Self {
        let access = Access { read: true, ..Access::default() };
        Self { is_preopened: true, ..Self::new(InodeId::ROOT, access) }
    }

    fn new(inode: InodeId, access: Access) -> Self {
        Self { inode, access, position: 0, inert_flags: 0, is_preopened: false }
    }
}

impl Scratch {
    /// `openat`.
    pub(crate) fn open(
        &mut self,
        base: InodeId,
        path: &str,
        options: OpenOptions,
        now_ns: u64,
    ) -> Result<OpenFile, FileError> {
        if options.directory && (options.create || options.truncate) {
            return Err(FileError::Invalid);
        }
        let must_create = options.create && options.exclusive;
        let last = if must_create { LastLink::Keep } else { options.last_link.for_path(path) };
        let id = match self.resolve(base, path, last)? {
            Resolved::Vacant(_) if !options.create => return Err(FileError::NotFound),
            Resolved::Vacant(vacancy) if vacancy.needs_directory => {
                return Err(FileError::IsDirectory);
            }
            Resolved::Vacant(vacancy) => self.create(vacancy, FileKind::File, now_ns)?,
            _ if must_create => return Err(FileError::Exists),
            Resolved::Entry(row) => self.entries[row].inode,
            Resolved::Dots(directory) => directory,
        };
        let needs_file = options.access.write || options.create || options.truncate;
        match self.inodes[id.0].kind {
            FileKind::Directory if needs_file => return Err(FileError::IsDirectory),
            FileKind::Directory => {}
            _ if options.directory => return Err(FileError::NotDirectory),
            FileKind::Symlink => return Err(FileError::Loop),
            FileKind::File if options.truncate => self.resize(id, 0, now_ns)?,
            FileKind::File => {}
        }
        self.duplicate(&OpenFile::new(id, options.access))
    }

    /// Another handle of the same file, with a position of its own.
    pub(crate) fn duplicate(&mut self, file: &OpenFile) -> Result<OpenFile, FileError> {
        let opens = self.inode(file.inode)?.opens;
        if file.inode != InodeId::ROOT {
            self.inodes[file.inode.0].opens = opens.saturating_add(1);
        }
        Ok(file.clone())
    }

    /// Ends a handle. With its last handle, a file without a name is freed.
    pub(crate) fn close(&mut self, file: OpenFile) {
        if self.inode(file.inode).is_ok_and(|inode| inode.opens > 0) {
            self.inodes[file.inode.0].opens -= 1;
            self.free_if_unused(file.inode);
        }
    }

    /// Ends all handles, for a process that takes over the files of another.
    pub(crate) fn close_all(&mut self) {
        let open = self.inodes.iter().filter(|(_, inode)| inode.opens > 0);
        let rows: Vec<_> = open.map(|(row, _)| row).collect();
        for row in rows {
            self.inodes[row].opens = 0;
            self.free_if_unused(InodeId(row));
        }
    }

    /// The size of a file that is open for reading.
    pub(crate) fn readable_size(&self, file: &OpenFile) -> Result<u64, FileError> {
        let inode = self.inode(file.inode)?;
        match inode.kind {
            FileKind::File if file.access.read => Ok(inode.size),
            FileKind::Directory => Err(FileError::IsDirectory),
            _ => Err(FileError::BadDescriptor),
        }
    }

    /// The size of a file that is open for writing.
    pub(crate) fn writable_size(&self, file: &OpenFile) -> Result<u64, FileError> {
        let inode = self.inode(file.inode)?;
        if inode.kind != FileKind::File || !file.access.write {
            return Err(FileError::BadDescriptor);
        }
        Ok(inode.size)
    }

    /// `pread`: `length` bytes, or as many as the file has.
    pub(crate) fn read_at(
        &self,
        file: &OpenFile,
        offset: u64,
        length: usize,
    ) -> Result<Vec<u8>, FileError> {
        self.readable_size(file)?;
        Ok(self.read_data(file.inode, offset, length))
    }

    /// `read`: the next `length` bytes, or as many as the file has.
    pub(crate) fn read(&self, file: &mut OpenFile, length: usize) -> Result<Vec<u8>, FileError> {
        let bytes = self.read_at(file, file.position, length)?;
        file.position += bytes.len() as u64;
        Ok(bytes)
    }

    /// `pwrite`. It writes all bytes, or none.
    pub(crate) fn write_at(
        &mut self,
        file: &OpenFile,
        offset: u64,
        bytes: &[u8],
        now_ns: u64,
    ) -> Result<(), FileError> {
        self.writable_size(file)?;
        self.write_data(file.inode, offset, bytes, now_ns)
    }

    /// `write`. It writes all bytes, or none.
    pub(crate) fn write(
        &mut self,
        file: &mut OpenFile,
        bytes: &[u8],
        now_ns: u64,
    ) -> Result<(), FileError> {
        let size = self.writable_size(file)?;
        let offset = if file.access.append && !bytes.is_empty() { size } else { file.position };
        self.write_data(file.inode, offset, bytes, now_ns)?;
        file.position = offset + bytes.len() as u64;
        Ok(())
    }

    /// `lseek`.
    pub(crate) fn seek(&self, file: &mut OpenFile, to: SeekFrom) -> Result<u64, FileError> {
        let inode = self.inode(file.inode)?;
        if inode.kind != FileKind::File {
            return Err(FileError::BadDescriptor);
        }
        let position = match to {
            SeekFrom::Start(position) => Some(position),
            SeekFrom::Current(distance) => file.position.checked_add_signed(distance),
            SeekFrom::End(distance) => inode.size.checked_add_signed(distance),
        };
        let position = position.filter(|position| i64::try_from(*position).is_ok());
        file.position = position.ok_or(FileError::Invalid)?;
        Ok(file.position)
    }

    /// `ftruncate`.
    pub(crate) fn set_size(
        &mut self,
        file: &OpenFile,
        size: u64,
        now_ns: u64,
    ) -> Result<(), FileError> {
        self.writable_size(file)?;
        self.resize(file.inode, size, now_ns)
    }

    /// `posix_fallocate`: later writes to the range need no space.
    pub(crate) fn allocate(
        &mut self,
        file: &OpenFile,
        offset: u64,
        length: u64,
        now_ns: u64,
    ) -> Result<(), FileError> {
        self.writable_size(file)?;
        self.allocate_data(file.inode, offset, length, now_ns)
    }
}
