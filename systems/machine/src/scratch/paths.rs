//! Resolves paths as WASI does: from a directory that neither `..` nor a symbolic link may leave.

use super::records::{FileKind, InodeId};
use super::table::RowId;
use super::{FileError, SCRATCH_NAME_BYTES_MAX, SCRATCH_PATH_BYTES_MAX, Scratch};

/// Most symbolic links that one path leads through, as on Linux.
const SYMLINKS_MAX: usize = 40;

/// What a symbolic link at the end of a path stands for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum LastLink {
    /// Its target.
    #[default]
    Follow,
    /// Itself.
    Keep,
}

impl LastLink {
    /// A slash at the end asks for a directory, so a link before it is followed.
    pub(super) fn for_path(self, path: &str) -> Self {
        if path.ends_with('/') { Self::Follow } else { self }
    }
}

/// Where a path leads.
pub(super) enum Resolved {
    /// To a name that exists.
    Entry(RowId),
    /// To a directory, by a last `.` or `..`.
    Dots(InodeId),
    /// To a name that its directory lacks.
    Vacant(Vacancy),
}

/// A name that can be created.
pub(super) struct Vacancy {
    pub(super) directory: InodeId,
    pub(super) name: String,
    /// The path ended with a slash.
    pub(super) needs_directory: bool,
}

pub(super) fn check_path(path: &str) -> Result<(), FileError> {
    if path.is_empty() {
        Err(FileError::NotFound)
    } else if path.len() > SCRATCH_PATH_BYTES_MAX {
        Err(FileError::NameTooLong)
    } else if path.contains('\0') {
        Err(FileError::Invalid)
    } else if path.starts_with('/') {
        Err(FileError::NotPermitted)
    } else {
        Ok(())
    }
}

impl Scratch {
    /// The inode at a path.
    pub(crate) fn lookup(
        &self,
        base: InodeId,
        path: &str,
        last: LastLink,
    ) -> Result<InodeId, FileError> {
        match self.resolve(base, path, last.for_path(path))? {
            Resolved::Entry(row) => Ok(self.entries[row].inode),
            Resolved::Dots(directory) => Ok(directory),
            Resolved::Vacant(_) => Err(FileError::NotFound),
        }
    }

    /// The target of the symbolic link at a path.
    pub(crate) fn read_link(&self, base: InodeId, path: &str) -> Result<String, FileError> {
        self.target(self.lookup(base, path, LastLink::Keep)?)
    }

    fn target(&self, link: InodeId) -> Result<String, FileError> {
        let inode = &self.inodes[link.0];
        if inode.kind != FileKind::Symlink {
            return Err(FileError::Invalid);
        }
        let bytes = self.read_data(link, 0, SCRATCH_PATH_BYTES_MAX);
        String::from_utf8(bytes).map_err(|_| FileError::Invalid)
    }

    /// Puts the names of a path on a stack, with the first on top.
    fn push_names(&self, path: &str, pending: &mut Vec<String>) -> Result<(), FileError> {
        check_path(path)?;
        self.charge_rows(path.split('/').count());
        pending.extend(path.rsplit('/').filter(|name| !name.is_empty()).map(str::to_owned));
        Ok(())
    }

    pub(super) fn resolve(
        &self,
        base: InodeId,
        path: &str,
        last: LastLink,
    ) -> Result<Resolved, FileError> {
        if self.inode(base)?.kind != FileKind::Directory {
            return Err(FileError::NotDirectory);
        }
        let mut pending = Vec::new();
        self.push_names(path, &mut pending)?;
        let mut needs_directory = path.ends_with('/');
        let mut directory = base;
        let mut symlinks = 0;
        while let Some(name) = pending.pop() {
            match name.as_str() {
                "." => continue,
                ".." if directory == base => return Err(FileError::NotPermitted),
                ".." => {
                    directory = self.inodes[directory.0].parent;
                    continue;
                }
                _ if name.len() > SCRATCH_NAME_BYTES_MAX => return Err(FileError::NameTooLong),
                _ => {}
            }
            let is_last = pending.is_empty();
            let key = (directory, name);
            let Some(&row) = self.index.names.get(&key) else {
                // A directory that was removed while open takes no new names.
                if !is_last || self.inodes[directory.0].links == 0 {
                    return Err(FileError::NotFound);
                }
                return Ok(Resolved::Vacant(Vacancy { directory, name: key.1, needs_directory }));
            };
            let found = self.entries[row].inode;
            match self.inodes[found.0].kind {
                FileKind::Symlink if !is_last || last == LastLink::Follow => {
                    symlinks += 1;
                    if symlinks > SYMLINKS_MAX {
                        return Err(FileError::Loop);
                    }
                    let target = self.target(found)?;
                    needs_directory |= is_last && target.ends_with('/');
                    self.push_names(&target, &mut pending)?;
                }
                FileKind::Directory if is_last => return Ok(Resolved::Entry(row)),
                FileKind::Directory => directory = found,
                _ if is_last && !needs_directory => return Ok(Resolved::Entry(row)),
                _ => return Err(FileError::NotDirectory),
            }
        }
        Ok(Resolved::Dots(directory))
    }
}
