//! Opening and releasing files.

use bytes::Bytes;
use fuser::{
    FileHandle, FopenFlags, INodeNo, OpenFlags, Owner, ReplyCreate, ReplyEmpty, ReplyOpen, Request,
};
use onefold_files::mount::Ino;
use onefold_mount_core::{Attr, Error, Existing, HandleId, right};

use super::dispatch::{Calls, GENERATION};
use crate::Mount;
use crate::convert::{
    caller, file_attr, is_for_writing, open_flags, posix, rights_to_open, shown_for,
    surely_may_open,
};

/// The arguments of open(2) with `O_CREAT`.
pub(super) struct Creation {
    pub(super) name: Bytes,
    pub(super) mode: u32,
    pub(super) flags: i32,
    pub(super) owner: Owner,
}

async fn release(mount: &Mount, ino: Ino, handle: HandleId) -> Result<(), Error> {
    mount.host().readers().note_release(ino);
    mount.release(handle).await
}

impl Calls {
    pub(super) fn open_file(
        &self,
        request: &Request,
        ino: INodeNo,
        flags: OpenFlags,
        reply: ReplyOpen,
    ) {
        let caller = caller(request);
        let access = self.access(request);
        let copies = self.copies.clone();
        let is_scan = || self.scans.as_ref().is_some_and(|scans| scans.begin(Ino(ino.0)));
        let is_direct = !is_for_writing(flags.0) && (self.reads_directly || is_scan());
        self.serve_by_name(request, ino, reply, |mount, reply| async move {
            access.check(&mount, Ino(ino.0), rights_to_open(flags.0))?;
            let opening = mount.open_for(caller, Ino(ino.0), is_for_writing(flags.0));
            let (opened, confirmed) = access.while_confirming(&mount, Ino(ino.0), opening).await;
            let handle = opened?;
            if confirmed.is_err() {
                return mount.release(handle).await.and(confirmed);
            }
            access.note_opening(&mount, Ino(ino.0));
            mount.host().readers().note_open(Ino(ino.0), caller, flags.0);
            copies.note_open(handle, flags.0);
            let mut answer = open_flags(flags.0);
            if is_direct {
                answer |= FopenFlags::FOPEN_DIRECT_IO;
            }
            if reply.send(|reply| reply.opened(FileHandle(handle.0), answer)).is_err() {
                copies.forget(handle);
                release(&mount, Ino(ino.0), handle).await?;
            }
            Ok(())
        });
    }

    pub(super) fn create_file(
        &self,
        request: &Request,
        parent: INodeNo,
        creation: Creation,
        reply: ReplyCreate,
    ) {
        let caller = caller(request);
        let Creation { name, mode, flags, owner } = creation;
        let access = self.access(request);
        let owners = access.owners;
        let copies = self.copies.clone();
        self.serve(request, parent, reply, |mount, reply| async move {
            let (parent, posix) = (Ino(parent.0), posix(mode, owner));
            access.confirm_directory(&mount, parent).await?;
            access.check(&mount, parent, right::CHANGE_NAMES)?;
            let existing = Existing {
                is_allowed: move |attr: &Attr| {
                    surely_may_open(&file_attr(attr, &owners), owner, flags)
                },
                is_for_writing: is_for_writing(flags),
                truncates: flags & libc::O_TRUNC != 0,
            };
            let (attr, handle) = if flags & libc::O_EXCL == 0 {
                mount.create_or_open(parent, &name, posix, existing).await?
            } else {
                mount.create(parent, &name, posix).await?
            };
            if attr.stat.size == 0 {
                access.note_creation(&mount, attr.stat.ino);
            }
            mount.host().readers().note_open(attr.stat.ino, caller, flags);
            copies.note_open(handle, flags);
            let file = FileHandle(handle.0);
            let shown = file_attr(&attr, &owners);
            let sent = reply.send(|reply| {
                reply.created_with_ttls(
                    &shown_for(&attr, &owners),
                    &attr.valid_for,
                    &shown,
                    GENERATION,
                    file,
                    open_flags(flags),
                )
            });
            if sent.is_err() {
                copies.forget(handle);
                mount.forget(attr.stat.ino, 1);
                release(&mount, attr.stat.ino, handle).await?;
            }
            Ok(())
        });
    }

    pub(super) fn release_file(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        reply: ReplyEmpty,
    ) {
        self.habits.forget(HandleId(handle.0));
        self.copies.forget(HandleId(handle.0));
        self.serve_empty(request, ino, reply, |mount| async move {
            release(&mount, Ino(ino.0), HandleId(handle.0)).await
        });
    }
}
