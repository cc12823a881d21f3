//! The folders that the attempts of a job on one node share.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use crate::attempt::Attempt;

/// Where the attempts of a job on this node share its side files.
pub(crate) fn shared_folder(attempt: &Attempt) -> PathBuf {
    attempt.scratch.with_file_name("files")
}

/// Makes a folder that the user of a sandbox can read, whatever the node's umask.
pub(super) fn create_readable(folder: &Path) -> std::io::Result<()> {
    fs::create_dir_all(folder)?;
    fs::set_permissions(folder, fs::Permissions::from_mode(0o755))
}
