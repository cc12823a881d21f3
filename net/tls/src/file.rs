//! Files of certificates and keys.

use std::fs::{File, Permissions};
use std::io::{self, Read, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use onefold_disk::Staged;

use crate::TlsError;

/// Twenty times all authorities that a system trusts.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// Reads a PEM file, and makes something of it.
pub(crate) fn read<T>(
    path: &Path,
    parse: impl FnOnce(&str) -> Result<T, TlsError>,
) -> Result<T, TlsError> {
    text(path).and_then(|text| parse(&text)).map_err(|error| error.at(path))
}

/// Reads a file that only its owner may be able to read.
///
/// # Errors
/// When others can, or it cannot be read.
pub fn read_secret(path: &Path) -> Result<Vec<u8>, TlsError> {
    content(path).and_then(|(bytes, closed)| closed.map(|()| bytes)).map_err(|error| error.at(path))
}

/// The bytes, and what is wrong if they are secret.
fn content(path: &Path) -> Result<(Vec<u8>, Result<(), TlsError>), TlsError> {
    let file = File::open(path)?;
    let (about, mut bytes) = (file.metadata()?, Vec::new());
    if file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
        return Err(io::Error::from(io::ErrorKind::FileTooLarge).into());
    }
    // As with ssh, a file of another user is that user's matter: secrets are often mounted so.
    let is_exposed =
        about.uid() == rustix::process::geteuid().as_raw() && about.mode() & 0o077 != 0;
    Ok((bytes, if is_exposed { Err(TlsError::Exposed(about.mode() & 0o777)) } else { Ok(()) }))
}

fn text(path: &Path) -> Result<String, TlsError> {
    let (bytes, closed) = content(path)?;
    // PEM is ASCII: this reads UTF-16 and byte order marks, too.
    let ascii = bytes.into_iter().filter(|byte| (1..0x80).contains(byte));
    let text: String = ascii.map(char::from).collect();
    if text.contains("PRIVATE KEY-----") {
        closed?;
    }
    Ok(text.split(['\r', '\n']).flat_map(|line| [line.trim(), "\n"]).collect())
}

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
