//! The attributes of files, and those of the file system.

use std::time::SystemTime;

use fuser::{FileHandle, INodeNo, ReplyAttr, ReplyStatfs, Request, SetAttr, TimeOrNow};
use onefold_files::mount::{Ino, Update};
use onefold_mount_core::{Error, HandleId, Host, NAME_BYTES_MAX};

use super::dispatch::Calls;
use crate::convert::{file_attr, nanos, shown_for, times};

/// The unit in which `df` is told of space, and what it is told is free in a bucket without a quota.
const BLOCK_BYTES: u64 = 4096;
const UNBOUNDED_BYTES: u64 = 1 << 50;
const UNBOUNDED_FILES: u64 = 1 << 32;

impl Calls {
    pub(super) fn get_attributes(&self, request: &Request, ino: INodeNo, reply: ReplyAttr) {
        self.mount.host().readers().note(Ino(ino.0), request.pid());
        if self.mount.host().resized_by(request.pid()) == Some(Ino(ino.0)) {
            return self.serve_refresh(request, ino, reply);
        }
        let owners = self.owners(request);
        self.serve_by_name(request, ino, reply, |mount, reply| async move {
            let attr = mount.shown_attributes(Ino(ino.0)).await?;
            reply.send(|reply| reply.attr(&shown_for(&attr, &owners), &file_attr(&attr, &owners)))
        });
    }

    pub(super) fn set_attributes(
        &self,
        request: &Request,
        ino: INodeNo,
        change: SetAttr,
        handle: Option<FileHandle>,
        reply: ReplyAttr,
    ) {
        self.mount.host().readers().note(Ino(ino.0), request.pid());
        if self.mount.host().resized_by(request.pid()).is_some() {
            return self.serve_refresh(request, ino, reply);
        }
        let SetAttr { mode, uid, gid, size, atime, mtime, .. } = change;
        let times = times([atime, mtime], size.is_some());
        let now = SystemTime::now();
        let time = |time| nanos(if let TimeOrNow::SpecificTime(time) = time { time } else { now });
        let update = Update {
            permissions: mode.map(|mode| mode.bits().into()),
            uid,
            gid,
            atime: atime.map(time),
            mtime: mtime.map(time),
            ctime: None,
        };
        let access = self.access(request);
        self.serve_by_name(request, ino, reply, |mount, reply| async move {
            let ino = Ino(ino.0);
            if size.is_some() {
                access.check_truncation(&mount, ino, handle.map(|handle| HandleId(handle.0)))?;
            }
            let update = access.checked_update(&mount, ino, update, times)?;
            if size.is_some() && access.squashed.is_some() {
                mount.drop_privileges(ino).await?;
            }
            let attr = mount.set_attributes(ino, update, size).await?;
            let owners = access.owners;
            reply.send(|reply| reply.attr(&shown_for(&attr, &owners), &file_attr(&attr, &owners)))
        });
    }

    /// Answers the mount's own thread, which [lowers the kernel's size](crate::resize).
    fn serve_refresh(&self, request: &Request, ino: INodeNo, reply: ReplyAttr) {
        let owners = self.owners(request);
        self.serve_repeatable(request, ino, reply, |mount, reply| async move {
            let ino = Ino(ino.0);
            let refresh = mount.host().refresh_of(ino).ok_or(Error::Interrupted)?;
            let invalidate = |from| mount.host().invalidate(ino, from);
            let attr = refresh.answer(mount.refreshed_attr(ino), invalidate).await?;
            reply.send(|reply| reply.attr(&shown_for(&attr, &owners), &file_attr(&attr, &owners)))
        });
    }

    pub(super) fn tell_space(&self, request: &Request, ino: INodeNo, reply: ReplyStatfs) {
        self.serve_repeatable(request, ino, reply, |mount, reply| async move {
            let (used, quota) = mount.space(Ino(ino.0)).await?;
            let bytes = quota.bytes.unwrap_or(used.bytes + UNBOUNDED_BYTES);
            let files = quota.files.unwrap_or(used.files + UNBOUNDED_FILES);
            let (free, free_files) =
                (bytes.saturating_sub(used.bytes) / BLOCK_BYTES, files.saturating_sub(used.files));
            let (block, name) = (BLOCK_BYTES as u32, NAME_BYTES_MAX as u32);
            reply.send(|reply| {
                reply.statfs(bytes / BLOCK_BYTES, free, free, files, free_files, block, name, block)
            })
        });
    }
}
