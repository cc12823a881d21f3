//! Looking names up, and listing them.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::sync::Arc;

use fuser::{
    FileHandle, FopenFlags, INodeNo, OpenFlags, ReplyDirectoryPlus, ReplyEntry, ReplyOpen, Request,
};
use onefold_files::mount::Ino;
use onefold_mount_core::{Attr, HandleId, right};

use super::dispatch::{Calls, GENERATION};
use crate::Mount;
use crate::convert::{caller, file_attr, owned, shown_for};
use crate::requests::CallKind;

impl Calls {
    pub(super) fn look_up(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        reply: ReplyEntry,
    ) {
        if let Some(ino) = self.mount.host().resized_by(request.pid()) {
            let work = |mount: Arc<Mount>| async move { mount.refreshed_entry(ino).await };
            return self.serve_entry(request, parent, CallKind::Repeatable, reply, work);
        }
        let name = owned(name);
        let caller = caller(request);
        let kind = CallKind::Lookup(name.clone());
        let access = self.access(request);
        self.serve_entry(request, parent, kind, reply, |mount| async move {
            access.check(&mount, Ino(parent.0), right::SEARCH)?;
            mount.look_up_for(caller, Ino(parent.0), &name).await
        });
    }

    pub(super) fn open_directory(
        &self,
        request: &Request,
        ino: INodeNo,
        flags: OpenFlags,
        reply: ReplyOpen,
    ) {
        let access = self.access(request);
        self.serve_repeatable(request, ino, reply, |mount, reply| async move {
            access.check(&mount, Ino(ino.0), right::READ)?;
            // SQLite opens a directory without this flag for each transaction, only to sync it.
            if flags.0 & libc::O_DIRECTORY != 0 {
                let check = mount.check_not_removed(Ino(ino.0));
                let (checked, confirmed) = access.while_confirming(&mount, Ino(ino.0), check).await;
                checked.and(confirmed)?;
            }
            access.note_opening(&mount, Ino(ino.0));
            let handle = mount.open_directory(Ino(ino.0))?;
            let sent = reply.send(|reply| reply.opened(FileHandle(handle.0), FopenFlags::empty()));
            sent.inspect_err(|_| mount.close_directory(handle))
        });
    }

    pub(super) fn read_directory(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        position: u64,
        reply: ReplyDirectoryPlus,
    ) {
        let owners = self.owners(request);
        self.serve_repeatable(request, ino, reply, |mount, reply| async move {
            let take = |name: &[u8], attr: Attr, next| {
                let (name, file) = (OsStr::from_bytes(name), file_attr(&attr, &owners));
                let is_full = reply.with(|reply| {
                    reply.add(next, name, &shown_for(&attr, &owners), &file, GENERATION)
                });
                is_full == Some(false)
            };
            mount.read_directory(HandleId(handle.0), position, take).await?;
            reply.send(ReplyDirectoryPlus::ok)
        });
    }
}
