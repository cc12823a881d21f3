//! Newly formatted disks. One may be mounted as the data directory, or as any part of it.

use std::fs;
use std::io::ErrorKind;
use std::path::Path;

/// What formatting leaves on an ext4 disk.
pub(crate) const LOST_AND_FOUND: &str = "lost+found";

/// Whether a directory is absent, empty, or as formatting left it.
pub(crate) fn is_blank(directory: &Path) -> bool {
    match fs::read_dir(directory) {
        Ok(mut entries) => entries.all(|it| it.is_ok_and(|it| it.file_name() == LOST_AND_FOUND)),
        Err(error) => error.kind() == ErrorKind::NotFound,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{DataDir, DataDirError, PRIVATE_PARTS};

    #[test]
    fn new_disks_make_a_new_data_directory_and_used_ones_do_not() {
        let mounted = || {
            let directory = tempfile::tempdir().unwrap();
            for part in PRIVATE_PARTS.into_iter().chain(["."]) {
                fs::create_dir_all(directory.path().join(part).join(LOST_AND_FOUND)).unwrap();
            }
            directory
        };
        DataDir::open(mounted().path()).unwrap();
        let used = mounted();
        fs::write(used.path().join("chunks/notes.txt"), "").unwrap();
        assert!(matches!(DataDir::open(used.path()), Err(DataDirError::Foreign(_))));
    }
}
