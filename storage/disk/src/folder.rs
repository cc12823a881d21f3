//! Durable changes of names.

use std::fs::{self, DirBuilder, File};
use std::io::{self, ErrorKind};
use std::os::unix::fs::DirBuilderExt;
use std::path::Path;

/// Makes durable what was created, renamed or removed in a folder.
///
/// # Errors
/// The system's.
pub fn sync_folder(folder: &Path) -> io::Result<()> {
    match crate::sync_all(&File::open(folder)?, folder) {
        // `EINVAL`: the file system has no sync for folders, as some shares and read-only images.
        Err(error) if error.kind() == ErrorKind::InvalidInput => Ok(()),
        synced => synced,
    }
}

/// Syncs a folder and all folders below it, for names that a library created. Files are not synced.
///
/// # Errors
/// The system's.
pub fn sync_folder_tree(folder: &Path) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            sync_folder_tree(&entry.path())?;
        }
    }
    sync_folder(folder)
}

/// Creates a folder and those above it that are missing, durably. The name of one that exists is
/// synced too, since its creator may have died before doing so.
///
/// # Errors
/// The system's.
pub fn create_folders(folder: &Path) -> io::Result<()> {
    let folder = if folder.as_os_str().is_empty() { Path::new(".") } else { folder };
    if fs::metadata(folder).is_err_and(|error| error.kind() == ErrorKind::NotFound)
        && let Some(parent) = folder.parent()
    {
        create_folders(parent)?;
    }
    create_folder(folder, 0o777)
}

/// Creates a folder that only its owner can enter, durably, unless it exists. Its parent must exist.
///
/// # Errors
/// The system's.
pub fn create_private_folder(folder: &Path) -> io::Result<()> {
    create_folder(folder, 0o700)
}

fn create_folder(folder: &Path, mode: u32) -> io::Result<()> {
    if let Err(error) = DirBuilder::new().mode(mode).create(folder)
        && !folder.is_dir()
    {
        return Err(error);
    }
    // Unlike the parent of the path, `..` is right behind a symbolic link.
    sync_folder(&folder.join("..")).or_else(|error| match error.kind() {
        // The parent is not ours: this user may not read it, or it is the read-only file system
        // that a volume is mounted on.
        ErrorKind::PermissionDenied | ErrorKind::ReadOnlyFilesystem => Ok(()),
        _ => Err(error),
    })
}

/// Renames a file or folder, durably. What it holds must be durable already.
///
/// # Errors
/// The system's. After one of kind [`ErrorKind::Other`] a power loss may leave either name; after
/// any other nothing has changed.
pub fn rename(from: &Path, to: &Path) -> io::Result<()> {
    fs::rename(from, to)?;
    sync_changed_name(to)?;
    if folder_of(from) == folder_of(to) { Ok(()) } else { sync_changed_name(from) }
}

/// Removes a file, durably. One that does not exist counts as removed.
///
/// # Errors
/// As [`rename`].
pub fn remove_file(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(error),
        Err(_) if !folder_of(path).exists() => Ok(()),
        // Whoever removed it before may not have synced.
        _ => sync_changed_name(path),
    }
}

/// Syncs the folder in which a name has changed. The error hides the system's kind, so that no caller
/// takes it for one that left everything as it was, such as a full disk.
pub(crate) fn sync_changed_name(path: &Path) -> io::Result<()> {
    let folder = folder_of(path);
    sync_folder(folder)
        .map_err(|error| io::Error::other(format!("cannot sync {}: {error}", folder.display())))
}

pub(crate) fn folder_of(path: &Path) -> &Path {
    path.parent().filter(|parent| !parent.as_os_str().is_empty()).unwrap_or(Path::new("."))
}
