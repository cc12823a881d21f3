//! Extended attributes: which of them a mount stores, and who may use them.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;

use bytes::Bytes;
use fuser::{Errno, INodeNo, ReplyEmpty, ReplyXattr, Request};
use onefold_files::mount::{Ino, Refusal};
use onefold_mount_core::{Access, Error, right};

use super::dispatch::Calls;
use crate::Mount;
use crate::convert::{caller, owned};

fn send_sized(reply: ReplyXattr, room: u32, bytes: &[u8]) {
    match room as usize {
        0 => reply.size(bytes.len() as u32),
        room if room < bytes.len() => reply.error(Errno::ERANGE),
        _ => reply.data(bytes),
    }
}

/// Access control lists and capabilities would be stored and not heeded. The kernel asks for the latter before
/// each write.
fn is_stored_xattr(name: &OsStr) -> bool {
    name != "security.capability"
        && ["user.", "trusted.", "security."]
            .iter()
            .any(|prefix| name.as_bytes().starts_with(prefix.as_bytes()))
}

/// Only root may change extended attributes outside `user.`, and read those in `trusted.`.
fn check_xattr(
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

impl Calls {
    pub(super) fn set_xattr(
        &self,
        request: &Request,
        ino: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: i32,
        reply: ReplyEmpty,
    ) {
        if !is_stored_xattr(name) {
            return reply.error(Errno::EOPNOTSUPP);
        }
        let (name, value) = (owned(name), Some(Bytes::copy_from_slice(value)));
        let exists = (flags != 0).then_some(flags == libc::XATTR_REPLACE);
        let access = self.access(request);
        let caller = caller(request);
        self.serve_empty(request, ino, reply, |mount| async move {
            check_xattr(&access, &mount, Ino(ino.0), &name, right::WRITE)?;
            let set = mount.set_xattr(Ino(ino.0), name, value, exists).await;
            mount.unless_replaced(caller, Ino(ino.0), set).map(drop)
        });
    }

    pub(super) fn remove_xattr(
        &self,
        request: &Request,
        ino: INodeNo,
        name: &OsStr,
        reply: ReplyEmpty,
    ) {
        if !is_stored_xattr(name) {
            return reply.error(Errno::EOPNOTSUPP);
        }
        let name = owned(name);
        let access = self.access(request);
        let caller = caller(request);
        self.serve_empty(request, ino, reply, |mount| async move {
            check_xattr(&access, &mount, Ino(ino.0), &name, right::WRITE)?;
            let removed = mount.set_xattr(Ino(ino.0), name, None, Some(true)).await;
            mount.unless_replaced(caller, Ino(ino.0), removed).map(drop)
        });
    }

    pub(super) fn get_xattr(
        &self,
        request: &Request,
        ino: INodeNo,
        name: &OsStr,
        room: u32,
        reply: ReplyXattr,
    ) {
        if !is_stored_xattr(name) {
            return reply.error(Errno::EOPNOTSUPP);
        }
        let name = owned(name);
        let access = self.access(request);
        self.serve_repeatable(request, ino, reply, |mount, reply| async move {
            check_xattr(&access, &mount, Ino(ino.0), &name, right::READ)?;
            let all = mount.xattrs(Ino(ino.0)).await?;
            let (_, value) =
                all.iter().find(|(stored, _)| *stored == name).ok_or(Refusal::NoXattr)?;
            reply.send(|reply| send_sized(reply, room, value))
        });
    }

    pub(super) fn list_xattrs(
        &self,
        request: &Request,
        ino: INodeNo,
        room: u32,
        reply: ReplyXattr,
    ) {
        let is_root = request.uid() == Some(0);
        self.serve_repeatable(request, ino, reply, |mount, reply| async move {
            let mut all = mount.xattrs(Ino(ino.0)).await?;
            // The kernel hides their values, and leaves their names to the file system.
            all.retain(|(name, _)| is_root || !name.starts_with(b"trusted."));
            let names =
                Vec::from_iter(all.into_iter().flat_map(|(name, _)| name.into_iter().chain([0])));
            reply.send(|reply| send_sized(reply, room, &names))
        });
    }
}
