//! Which extended attributes a mount stores, and who may use them.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use fuser::{Errno, ReplyXattr};
use onefold_files::mount::Ino;
use onefold_mount_core::{Access, Error, right};

use crate::Mount;

pub(crate) fn send_sized(reply: ReplyXattr, room: u32, bytes: &[u8]) {
    match room as usize {
        0 => reply.size(bytes.len() as u32),
        room if room < bytes.len() => reply.error(Errno::ERANGE),
        _ => reply.data(bytes),
    }
}

/// Access control lists and capabilities would be stored and not heeded. The kernel asks for the latter before
/// each write.
pub(crate) fn is_stored_xattr(name: &OsStr) -> bool {
    name != "security.capability"
        && ["user.", "trusted.", "security."]
            .iter()
            .any(|prefix| name.as_bytes().starts_with(prefix.as_bytes()))
}

/// Only root may change extended attributes outside `user.`, and read those in `trusted.`.
pub(crate) fn check_xattr(
    access: &Access,
    mount: &Mount,
    ino: Ino,
    name: &[u8],
    rights: u32,
) -> Result<(), Error> {
    if name.starts_with(b"user.") {
        access.check(mount, ino, rights)
    } else if name.starts_with(b"security.") && rights == right::READ {
        Ok(())
    } else {
        access.check_privilege()
    }
}
