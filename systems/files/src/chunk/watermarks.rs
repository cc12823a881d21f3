//! The file in which a disk remembers how far the namespace was. It outlasts a rollback of the data directory.

use std::fs::{self, OpenOptions};
use std::io::{self, Write};
use std::path::Path;

use super::folder::{Folder, WATERMARKS};

/// What the file in a folder holds; nothing if it is missing or a crash has torn it. Blocks.
pub(super) fn read(folder: &Path) -> Option<Vec<u8>> {
    let stored = fs::read(folder.join(WATERMARKS)).ok()?;
    let (checksum, content): (u32, Vec<u8>) = postcard::from_bytes(&stored).ok()?;
    (checksum == crc_fast::crc32_iscsi(&content)).then_some(content)
}

/// Overwrites the file in place. Without a sync a busy disk pays nothing for it. Blocks.
pub(super) fn write(folder: &Folder, content: &[u8], syncs: bool) -> io::Result<()> {
    folder.check_present().map_err(io::Error::other)?;
    let stored = postcard::to_stdvec(&(crc_fast::crc32_iscsi(content), content));
    let path = folder.path().join(WATERMARKS);
    let mut file = OpenOptions::new().write(true).create(true).truncate(false).open(&path)?;
    file.write_all(&stored.map_err(io::Error::other)?)?;
    if syncs {
        onefold_disk::sync_data(&file, &path)?;
    }
    Ok(())
}
