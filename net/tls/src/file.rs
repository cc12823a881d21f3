//! Reading files of certificates and keys.

use std::fs::File;
use std::io::{self, Read};
use std::os::fd::OwnedFd;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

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
    let is_exposed = about.mode() & 0o077 != 0 && about.uid() == effective_user()?;
    Ok((bytes, if is_exposed { Err(TlsError::Exposed(about.mode() & 0o777)) } else { Ok(()) }))
}

/// The regular file behind a path, if a new file in its place would have the same owner.
#[cfg(feature = "node")]
pub(crate) fn own_file(path: &Path) -> io::Result<std::path::PathBuf> {
    let about = path.metadata()?;
    if !about.is_file() || about.uid() != effective_user()? {
        return Err(io::Error::other("it is another user's, or no regular file"));
    }
    path.canonicalize()
}

/// `std` lacks `geteuid`, but POSIX gives a new pipe to that user. It saves every client three crates.
fn effective_user() -> io::Result<u32> {
    let (reader, _writer) = io::pipe()?;
    let pipe = File::from(OwnedFd::from(reader));
    Ok(pipe.metadata()?.uid())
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pipe_tells_the_effective_user() {
        assert_eq!(effective_user().unwrap(), rustix::process::geteuid().as_raw());
    }
}
