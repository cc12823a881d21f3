//! Each request of FUSE as a call of the core. The kernel applies the umask, and checks modes and owners for all but a
//! squashed root.

mod attributes;
mod directories;
mod dispatch;
mod handles;
mod init;
mod reads;
mod xattrs;

use std::ffi::OsStr;
use std::io;
use std::path::Path;

use bytes::Bytes;
use fuser::{
    CopyFileRangeFlags, Errno, FallocateFlags, FileHandle, FileType, Filesystem, INodeNo,
    KernelConfig, LockOwner, LockType, Mode, OpenFlags, Owner, RenameFlags, ReplyAttr,
    ReplyCopyFileRange, ReplyCreate, ReplyData, ReplyDirectoryPlus, ReplyEmpty, ReplyEntry,
    ReplyLock, ReplyLseek, ReplyOpen, ReplyStatfs, ReplyWrite, ReplyXattr, Request, RequestId,
    SecurityContext, SetAttr, Whence, WriteFlags, XattrFlags,
};
use onefold_files::mount::{Ino, Posix, mode};
use onefold_mount_core::{HandleId, Position, right};

pub(crate) use self::dispatch::Calls;
use self::handles::Creation;
use self::reads::Read;
use crate::convert::{caller, mode_of, owned, owned_lock, posix};
use crate::requests::CallKind;
use crate::writes::Write;

impl Filesystem for Calls {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        self.negotiate(config)
    }

    fn interrupt(&self, _: &Request, id: RequestId) -> Result<(), Errno> {
        self.requests.interrupt(id);
        Ok(())
    }

    fn lookup(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
        self.look_up(request, parent, name, reply);
    }

    fn forget(&self, _: &Request, ino: INodeNo, count: u64) {
        self.mount.forget(Ino(ino.0), count);
    }

    fn getattr(&self, request: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        self.get_attributes(request, ino, reply);
    }

    fn setattr(
        &self,
        request: &Request,
        ino: INodeNo,
        change: SetAttr,
        handle: Option<FileHandle>,
        _: bool,
        reply: ReplyAttr,
    ) {
        self.set_attributes(request, ino, change, handle, reply);
    }

    fn readlink(&self, request: &Request, ino: INodeNo, reply: ReplyData) {
        self.serve_by_name(request, ino, reply, |mount, reply| async move {
            let target = mount.read_link(Ino(ino.0)).await?;
            reply.send(|reply| reply.data(&target))
        });
    }

    fn mknod(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        kind: FileType,
        permissions: Mode,
        _: Mode,
        rdev: u32,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let mode = mode_of(kind, permissions);
        let posix = Posix { rdev, ..posix(mode, self.creator(request, owner)) };
        self.make(request, (parent, name), posix, Bytes::new(), reply);
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        permissions: Mode,
        _: Mode,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let posix = posix(mode_of(FileType::Directory, permissions), self.creator(request, owner));
        self.make(request, (parent, name), posix, Bytes::new(), reply);
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyEntry,
    ) {
        let posix = posix(mode::SYMLINK | 0o777, self.creator(request, owner));
        self.make(request, (parent, name), posix, owned(target.as_os_str()), reply);
    }

    fn unlink(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let name = owned(name);
        let access = self.access(request);
        self.serve_empty(request, parent, reply, |mount| async move {
            access.check_removal(&mount, Ino(parent.0), &name).await?;
            mount.remove(Ino(parent.0), &name, false).await
        });
    }

    fn rmdir(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        let name = owned(name);
        let access = self.access(request);
        self.serve_empty(request, parent, reply, |mount| async move {
            access.check_removal(&mount, Ino(parent.0), &name).await?;
            mount.remove(Ino(parent.0), &name, true).await
        });
    }

    fn rename(
        &self,
        request: &Request,
        source: INodeNo,
        from: &OsStr,
        target: INodeNo,
        to: &OsStr,
        flags: RenameFlags,
        _: Option<Owner>,
        reply: ReplyEmpty,
    ) {
        if !RenameFlags::RENAME_NOREPLACE.contains(flags) {
            return reply.error(Errno::EINVAL);
        }
        let (from, to) = (owned(from), owned(to));
        let access = self.access(request);
        self.serve_empty(request, source, reply, |mount| async move {
            access.check_removal(&mount, Ino(source.0), &from).await?;
            access.check_removal(&mount, Ino(target.0), &to).await?;
            if source != target {
                access.check_move(&mount, Ino(source.0), &from).await?;
            }
            let from = (Ino(source.0), &from[..]);
            let to = (Ino(target.0), &to[..]);
            access.keep_private(&mount, from, to).await?;
            mount.rename(from, to, flags.is_empty()).await
        });
    }

    fn link(
        &self,
        request: &Request,
        ino: INodeNo,
        parent: INodeNo,
        name: &OsStr,
        reply: ReplyEntry,
    ) {
        let name = owned(name);
        let access = self.access(request);
        let caller = caller(request);
        self.serve_entry(request, parent, CallKind::Change, reply, |mount| async move {
            access.confirm_directory(&mount, Ino(parent.0)).await?;
            access.check(&mount, Ino(parent.0), right::CHANGE_NAMES)?;
            access.check_link(&mount, Ino(ino.0))?;
            mount.link_for(caller, Ino(ino.0), Ino(parent.0), &name).await
        });
    }

    fn open(&self, request: &Request, ino: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        self.open_file(request, ino, flags, reply);
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        permissions: Mode,
        _: Mode,
        flags: OpenFlags,
        _: bool,
        owner: Owner,
        _: &[SecurityContext<'_>],
        reply: ReplyCreate,
    ) {
        let creation = Creation {
            name: owned(name),
            mode: mode_of(FileType::RegularFile, permissions),
            flags: flags.0,
            owner: self.creator(request, owner),
        };
        self.create_file(request, parent, creation, reply);
    }

    fn read(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        offset: u64,
        size: u32,
        _: OpenFlags,
        owner: Option<LockOwner>,
        reply: ReplyData,
    ) {
        // The kernel names an owner only for bytes that go straight to the caller's memory.
        let read = Read { handle: HandleId(handle.0), offset, size, is_direct: owner.is_some() };
        self.read_file(request, ino, read, reply);
    }

    fn lseek(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        offset: u64,
        whence: Whence,
        reply: ReplyLseek,
    ) {
        self.seek(request, ino, HandleId(handle.0), offset, whence, reply);
    }

    fn write(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        offset: u64,
        data: &[u8],
        origin: WriteFlags,
        flags: OpenFlags,
        owner: Option<LockOwner>,
        reply: ReplyWrite,
    ) {
        let write = Write {
            pid: request.pid(),
            ino: Ino(ino.0),
            handle: HandleId(handle.0),
            offset,
            bytes: Bytes::copy_from_slice(data),
            origin,
            flags: flags.0,
            has_owner: owner.is_some(),
            is_squashed: self.access(request).squashed.is_some(),
        };
        self.serve(request, ino, reply, |mount, reply| {
            write.serve(mount, self.habits.clone(), reply)
        });
    }

    fn copy_file_range(
        &self,
        request: &Request,
        _: INodeNo,
        source: FileHandle,
        source_offset: u64,
        ino: INodeNo,
        target: FileHandle,
        target_offset: u64,
        length: u64,
        _: CopyFileRangeFlags,
        reply: ReplyCopyFileRange,
    ) {
        let from = Position { handle: HandleId(source.0), offset: source_offset };
        let to = Position { handle: HandleId(target.0), offset: target_offset };
        let copies = self.copies.clone();
        self.serve(request, ino, reply, |mount, reply| {
            copies.serve(mount, from, to, length, reply)
        });
    }

    fn fallocate(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        offset: u64,
        length: u64,
        mode: FallocateFlags,
        reply: ReplyEmpty,
    ) {
        let is_hole =
            mode == FallocateFlags::FALLOC_FL_PUNCH_HOLE | FallocateFlags::FALLOC_FL_KEEP_SIZE;
        if !mode.is_empty() && !is_hole {
            return reply.error(Errno::EOPNOTSUPP);
        }
        let range = offset..offset.saturating_add(length);
        self.serve_empty(request, ino, reply, |mount| async move {
            mount.allocate(HandleId(handle.0), range, is_hole).await
        });
    }

    fn flush(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        reply: ReplyEmpty,
    ) {
        self.requests.start(request, ino, CallKind::Close, reply, |mount, reply| async move {
            mount.flush(HandleId(handle.0), owner.0).await?;
            reply.send(ReplyEmpty::ok)
        });
    }

    fn release(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        _: Option<LockOwner>,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.release_file(request, ino, handle, reply);
    }

    fn fsync(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.serve_empty(request, ino, reply, |mount| async move {
            mount.sync(HandleId(handle.0)).await
        });
    }

    fn opendir(&self, request: &Request, ino: INodeNo, flags: OpenFlags, reply: ReplyOpen) {
        self.open_directory(request, ino, flags, reply);
    }

    fn readdirplus(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        position: u64,
        reply: ReplyDirectoryPlus,
    ) {
        self.read_directory(request, ino, handle, position, reply);
    }

    fn releasedir(
        &self,
        _: &Request,
        _: INodeNo,
        handle: FileHandle,
        _: OpenFlags,
        reply: ReplyEmpty,
    ) {
        self.mount.close_directory(HandleId(handle.0));
        reply.ok();
    }

    fn fsyncdir(&self, request: &Request, ino: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        self.serve_empty(request, ino, reply, |mount| async move {
            mount.sync_directory(Ino(ino.0)).await
        });
    }

    fn statfs(&self, request: &Request, ino: INodeNo, reply: ReplyStatfs) {
        self.tell_space(request, ino, reply);
    }

    fn setxattr(
        &self,
        request: &Request,
        ino: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: XattrFlags,
        _: u32,
        _: bool,
        reply: ReplyEmpty,
    ) {
        self.set_xattr(request, ino, name, value, flags.bits(), reply);
    }

    fn removexattr(&self, request: &Request, ino: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        self.remove_xattr(request, ino, name, reply);
    }

    fn getxattr(
        &self,
        request: &Request,
        ino: INodeNo,
        name: &OsStr,
        room: u32,
        reply: ReplyXattr,
    ) {
        self.get_xattr(request, ino, name, room, reply);
    }

    fn listxattr(&self, request: &Request, ino: INodeNo, room: u32, reply: ReplyXattr) {
        self.list_xattrs(request, ino, room, reply);
    }

    fn getlk(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        start: u64,
        last: u64,
        kind: LockType,
        reply: ReplyLock,
    ) {
        self.serve_repeatable(request, ino, reply, |mount, reply| async move {
            let Some((lock, pid)) =
                mount.test_lock(owned_lock(handle, owner, Some((start, last)), kind, 0)).await?
            else {
                return reply.send(|reply| reply.locked(start, last, LockType::Unlock, 0));
            };
            let kind = if lock.is_exclusive { LockType::Write } else { LockType::Read };
            reply.send(|reply| reply.locked(lock.start, lock.last, kind, pid))
        });
    }

    fn setlk(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        start: u64,
        last: u64,
        kind: LockType,
        pid: u32,
        waits: bool,
        reply: ReplyEmpty,
    ) {
        let lock = owned_lock(handle, owner, Some((start, last)), kind, pid);
        self.set_lock(request, ino, lock, kind, waits, reply);
    }

    fn flock(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        kind: LockType,
        pid: u32,
        waits: bool,
        reply: ReplyEmpty,
    ) {
        self.set_lock(request, ino, owned_lock(handle, owner, None, kind, pid), kind, waits, reply);
    }
}
