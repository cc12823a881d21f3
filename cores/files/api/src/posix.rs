//! What mounts keep with a file, for everything else that reads or copies it.
//!
//! Only the namespace makes these headers (`cores/files/namespace/src/posix/header.rs`).

use alloc::format;

use crate::attributes::names;
use crate::mount::mode;
use crate::{Attributes, FilesError};

/// The header that has a file's inode.
pub const POSIX_HEADER: &str = names::INODE;
/// In front of a header that was written from level 4 on. Only such a one can be damaged: the releases let
/// administrators' programs store any text there, and showed those files. To them the mark is a part of the salt
/// that changes nothing.
pub const MARK: &str = "+0";
/// What the headers of extended attributes begin with.
pub const XATTR_HEADERS: &str = names::XATTR_PREFIX;

/// The mode of a file that has none of its own.
pub const DEFAULT_MODE: u32 = mode::FILE | 0o644;

/// A file whose mode is damaged may have been private.
const DAMAGED_MODE: u32 = mode::FILE | 0o600;

/// The kind and the permissions of a file or of a directory's marker; nothing if no mount has written it.
pub fn mode_of(attributes: &Attributes) -> Option<u32> {
    let text = attributes.headers.get(POSIX_HEADER)?;
    let parsed = text.split(' ').nth(1).and_then(|word| u32::from_str_radix(word, 8).ok());
    parsed.or(text.starts_with(MARK).then_some(DAMAGED_MODE))
}

/// The user and the group that own a file, as far as a mount has given it those.
pub fn owners_of(attributes: &Attributes) -> (Option<u32>, Option<u32>) {
    let id = |place| attributes.headers.get(POSIX_HEADER)?.split(' ').nth(place)?.parse().ok();
    (id(2), id(3))
}

/// The [kind](mode::KIND) alone.
pub fn kind_of(attributes: &Attributes) -> Option<u32> {
    Some(mode_of(attributes)? & mode::KIND)
}

/// Whether the bytes of a file are the path that a symbolic link leads to.
pub fn is_symlink(attributes: &Attributes) -> bool {
    kind_of(attributes) == Some(mode::SYMLINK)
}

/// For readers that follow no links, since their rights were checked for one path.
///
/// # Errors
/// [`FilesError::Invalid`] for a symbolic link.
pub fn refuse_symlink(bucket: &str, key: &str, attributes: &Attributes) -> Result<(), FilesError> {
    if !is_symlink(attributes) {
        return Ok(());
    }
    let reason = format!("/{bucket}/{key} is a symbolic link; name what it leads to in its place");
    Err(FilesError::Invalid { reason })
}

/// The kind and the permissions that a put asks for. From level 4 on, the namespace makes a [`POSIX_HEADER`] of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum WantedMode {
    /// Those of a new regular file. A file that is replaced keeps its own, but group and others lose their
    /// permissions unless this mode lets them read.
    Initial(u32),
    /// Those of a regular file, a symbolic link or a directory's marker, whatever it replaces.
    Exact(u32),
}

impl WantedMode {
    /// What these attributes ask for.
    pub fn of(attributes: &Attributes) -> Option<Self> {
        let (word, mode) = attributes.headers.get(names::WANTED_MODE)?.split_once(' ')?;
        let mode = u32::from_str_radix(mode, 8).ok()?;
        match word {
            "initial" => Some(Self::Initial(mode)),
            "exact" => Some(Self::Exact(mode)),
            _ => None,
        }
    }

    /// The same, after which they ask for nothing.
    pub fn take(attributes: &mut Attributes) -> Option<Self> {
        let wanted = Self::of(attributes)?;
        attributes.headers.remove(names::WANTED_MODE);
        Some(wanted)
    }

    /// Has these attributes ask for it.
    pub fn store(self, attributes: &mut Attributes) {
        let text = match self {
            Self::Initial(mode) => format!("initial {mode:o}"),
            Self::Exact(mode) => format!("exact {mode:o}"),
        };
        attributes.headers.insert(names::WANTED_MODE.into(), text);
    }
}

/// The attributes of a file with this mode and no owner, for tests that have no mount.
pub fn example(mode: u32) -> Attributes {
    let mut attributes = Attributes::default();
    attributes.headers.insert(POSIX_HEADER.into(), format!("1 {mode:o} - - 0 0 0 0 created"));
    attributes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_mode_is_private_and_a_program_s_text_is_no_mode() {
        let mut attributes = Attributes::default();
        assert_eq!(mode_of(&attributes), None);
        for (text, expected) in [
            ("+0ff 120777 7 - 0 1 2 3 created", Some(0o120_777)),
            ("+0ff", Some(0o100_600)),
            ("any text", None),
        ] {
            attributes.headers.insert(POSIX_HEADER.into(), text.into());
            assert_eq!(mode_of(&attributes), expected, "{text}");
        }
    }
}
