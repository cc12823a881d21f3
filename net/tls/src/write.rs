//! Replacing files of certificates and keys.

use std::fs::Permissions;
use std::io::{self, Write};
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use onefold_disk::Staged;

use crate::TlsError;

/// Replaces a file, whole and durably, by one that only its owner can read.
///
/// # Errors
/// When it cannot be written.
pub fn write_secret(path: &Path, text: &str) -> Result<(), TlsError> {
    write(path, text, 0o600).map_err(|error| TlsError::from(error).at(path))
}

/// Replaces a file, whole and durably, by one that everybody can read.
///
/// # Errors
/// When it cannot be written.
pub fn write_public(path: &Path, text: &str) -> Result<(), TlsError> {
    write(path, text, 0o644).map_err(|error| TlsError::from(error).at(path))
}

fn write(path: &Path, text: &str, mode: u32) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let folder = path.parent().ok_or(io::ErrorKind::IsADirectory)?;
    onefold_disk::create_folders(folder)?;
    let staged = Staged::unique(&path, ".tmp")?;
    staged.file().write_all(text.as_bytes())?;
    staged.file().set_permissions(Permissions::from_mode(mode))?;
    staged.commit().map(drop)
}

#[cfg(test)]
mod tests {
    use onefold_crash::{Recording, Violation, scratch_folder};

    use super::*;

    /// Writes a key and a certificate into new folders, and renews both. After a power loss each file has the whole
    /// text of the last acknowledged step or of the next.
    fn power_loss(is_ignored: fn(&Path) -> bool) -> Result<usize, Violation> {
        const FILES: [&str; 2] = ["data/tls/node.key", "data/tls/node.pem"];
        let root = scratch_folder();
        let recording = Recording::start(root.path()).ignoring_syncs(is_ignored);
        let mut texts = [None, None];
        let mut steps = vec![texts.clone()];
        for (file, text) in [(0, "key "), (1, "certificate "), (0, "new key "), (1, "renewed ")] {
            let (write, text) = ([write_secret, write_public][file], text.repeat(200));
            write(&root.path().join(FILES[file]), &text).unwrap();
            texts[file] = Some(text.into_bytes());
            steps.push(texts.clone());
            recording.acknowledge();
        }
        recording.finish().check(|crash| {
            let found = FILES.map(|file| std::fs::read(crash.root.join(file)).ok());
            match steps.iter().skip(crash.acknowledged).take(2).any(|step| *step == found) {
                true => Ok(()),
                false => Err("a file is lost, torn or outdated".into()),
            }
        })
    }

    #[test]
    fn a_power_loss_leaves_whole_keys_and_certificates() {
        power_loss(|_| false).unwrap();
    }

    #[test]
    fn a_missing_sync_of_a_new_folders_name_is_found() {
        power_loss(|path| path.ends_with("data")).unwrap_err();
    }
}
