//! Each request of FUSE as a call of the core. The kernel applies the umask, and checks modes and owners for all but a
//! squashed root.

use std::ffi::OsStr;
use std::io;
use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::sync::Arc;
use std::time::SystemTime;

use bytes::Bytes;
use fuser::{
    BsdFileFlags, CopyFileRangeFlags, Errno, FileHandle, Filesystem, FopenFlags, INodeNo,
    InitFlags, KernelConfig, LockOwner, OpenFlags, Owner, RenameFlags, ReplyAttr, ReplyCreate,
    ReplyData, ReplyDirectoryPlus, ReplyEmpty, ReplyEntry, ReplyLock, ReplyOpen, ReplyStatfs,
    ReplyWrite, ReplyXattr, Request, RequestId, TimeOrNow, WriteFlags,
};
use onefold_files::mount::{Ino, Posix, Refusal, Update, mode};
use onefold_mount_core::{Attr, Existing, HandleId, NAME_BYTES_MAX, Position, right};

use crate::Mount;
use crate::convert::{
    caller, file_attr, is_for_writing, nanos, open_flags, owned, owned_lock, posix, rights_to_open,
    surely_may_open, times,
};
use crate::dispatch::{Calls, GENERATION};
use crate::requests::CallKind;
use crate::writes::Write;
use crate::xattrs::{check_xattr, is_stored_xattr, send_sized};

/// Most bytes of one write, and so of an append that stays in one piece.
const WRITE_BYTES_MAX: u32 = 1 << 20;

/// Reads ahead, writes of mapped pages and releases that the kernel has under way at once.
const BACKGROUND_MAX: u16 = 64;

/// The unit in which `df` is told of space, and what it is told is free in a bucket without a quota.
const BLOCK_BYTES: u64 = 4096;
const UNBOUNDED_BYTES: u64 = 1 << 50;
const UNBOUNDED_FILES: u64 = 1 << 32;

impl Filesystem for Calls {
    fn init(&mut self, _: &Request, config: &mut KernelConfig) -> io::Result<()> {
        let needed = InitFlags::FUSE_POSIX_LOCKS
            | InitFlags::FUSE_FLOCK_LOCKS
            | InitFlags::FUSE_DO_READDIRPLUS;
        let welcome = InitFlags::FUSE_PARALLEL_DIROPS
            | InitFlags::FUSE_CACHE_SYMLINKS
            | InitFlags::FUSE_DIRECT_IO_ALLOW_MMAP;
        let lacking = |flags| io::Error::other(format!("the kernel's FUSE lacks {flags:?}"));
        config.add_capabilities(needed | welcome & config.capabilities()).map_err(lacking)?;
        config.set_max_write(WRITE_BYTES_MAX).expect("it is within fuser's bounds");
        config.set_max_background(BACKGROUND_MAX).expect("it is not zero");
        Ok(())
    }

    fn interrupt(&self, _: &Request, id: RequestId) -> Result<(), Errno> {
        self.requests.interrupt(id);
        Ok(())
    }

    fn lookup(&self, request: &Request, parent: INodeNo, name: &OsStr, reply: ReplyEntry) {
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

    fn forget(&self, _: &Request, ino: INodeNo, count: u64) {
        self.mount.forget(Ino(ino.0), count);
    }

    fn getattr(&self, request: &Request, ino: INodeNo, _: Option<FileHandle>, reply: ReplyAttr) {
        let owners = self.owners;
        self.serve_by_name(request, ino, reply, |mount, reply| async move {
            let attr = mount.attributes(Ino(ino.0)).await?;
            reply.send(|reply| reply.attr(&attr.valid_for, &file_attr(&attr, &owners)))
        });
    }

    fn setattr(
        &self,
        request: &Request,
        ino: INodeNo,
        permissions: Option<u32>,
        uid: Option<u32>,
        gid: Option<u32>,
        size: Option<u64>,
        atime: Option<TimeOrNow>,
        mtime: Option<TimeOrNow>,
        _: Option<SystemTime>,
        handle: Option<FileHandle>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<SystemTime>,
        _: Option<BsdFileFlags>,
        _: bool,
        reply: ReplyAttr,
    ) {
        if self.mount.host().resized_by(request.pid()).is_some() {
            let owners = self.owners;
            return self.serve_repeatable(request, ino, reply, |mount, reply| async move {
                let attr = mount.refreshed_attr(Ino(ino.0)).await?;
                reply.send(|reply| reply.attr(&attr.valid_for, &file_attr(&attr, &owners)))
            });
        }
        let times = times([atime, mtime], size.is_some());
        let now = SystemTime::now();
        let time = |time| nanos(if let TimeOrNow::SpecificTime(time) = time { time } else { now });
        let update = Update {
            permissions,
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
            let attr = mount.set_attributes(ino, update, size).await?;
            reply.send(|reply| reply.attr(&attr.valid_for, &file_attr(&attr, &access.owners)))
        });
    }

    fn readlink(&self, request: &Request, ino: INodeNo, reply: ReplyData) {
        self.serve_by_name(request, ino, reply, |mount, reply| async move {
            let target = mount.read_link(Ino(ino.0)).await?;
            reply.send(|it| it.data(&target))
        });
    }

    fn mknod(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        rdev: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        self.make(
            request,
            (parent, name),
            Posix { rdev, ..posix(mode, self.creator(request, owner)) },
            Bytes::new(),
            reply,
        );
    }

    fn mkdir(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        permissions: u32,
        _: u32,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        self.make(
            request,
            (parent, name),
            posix(mode::DIRECTORY | permissions, self.creator(request, owner)),
            Bytes::new(),
            reply,
        );
    }

    fn symlink(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        target: &Path,
        owner: Owner,
        reply: ReplyEntry,
    ) {
        self.make(
            request,
            (parent, name),
            posix(mode::SYMLINK | 0o777, self.creator(request, owner)),
            owned(target.as_os_str()),
            reply,
        );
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
            mount.rename((Ino(source.0), &from), (Ino(target.0), &to), flags.is_empty()).await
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
        self.serve_entry(request, parent, CallKind::Change, reply, |mount| async move {
            access.check(&mount, Ino(parent.0), right::CHANGE_NAMES)?;
            mount.link(Ino(ino.0), Ino(parent.0), &name).await
        });
    }

    fn open(&self, request: &Request, ino: INodeNo, flags: OpenFlags, _: bool, reply: ReplyOpen) {
        let caller = caller(request);
        let access = self.access(request);
        let copies = self.copies.clone();
        let is_direct = self.reads_directly && !is_for_writing(flags.0);
        self.serve_by_name(request, ino, reply, |mount, reply| async move {
            access.check(&mount, Ino(ino.0), rights_to_open(flags.0))?;
            let handle = mount.open_for(caller, Ino(ino.0), is_for_writing(flags.0)).await?;
            copies.note_open(handle, flags.0);
            let mut answer = open_flags(flags.0);
            if is_direct {
                answer |= FopenFlags::FOPEN_DIRECT_IO;
            }
            if reply.send(|reply| reply.opened(FileHandle(handle.0), answer)).is_err() {
                copies.forget(handle);
                mount.release(handle).await?;
            }
            Ok(())
        });
    }

    fn create(
        &self,
        request: &Request,
        parent: INodeNo,
        name: &OsStr,
        mode: u32,
        _: u32,
        flags: i32,
        _: bool,
        owner: Owner,
        reply: ReplyCreate,
    ) {
        let name = owned(name);
        let access = self.access(request);
        let owners = self.owners;
        let owner = self.creator(request, owner);
        let copies = self.copies.clone();
        self.serve(request, parent, reply, |mount, reply| async move {
            let (parent, posix) = (Ino(parent.0), posix(mode, owner));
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
            copies.note_open(handle, flags);
            let (valid_for, file) = (attr.valid_for, FileHandle(handle.0));
            let shown = file_attr(&attr, &owners);
            let sent = reply.send(|reply| {
                reply.created(&valid_for, &shown, GENERATION, file, open_flags(flags))
            });
            if sent.is_err() {
                copies.forget(handle);
                mount.forget(attr.stat.ino, 1);
                mount.release(handle).await?;
            }
            Ok(())
        });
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
        self.serve_repeatable(request, ino, reply, |mount, reply| async move {
            let handle = HandleId(handle.0);
            // The kernel names an owner only for bytes that go straight to the caller's memory.
            let bytes = if owner.is_some() {
                mount.read(handle, offset, size).await?
            } else {
                mount.read_pages(handle, offset, size).await?
            };
            reply.send(|it| it.data(&bytes))
        });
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
        reply: ReplyWrite,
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
        mode: i32,
        reply: ReplyEmpty,
    ) {
        let is_hole = mode == libc::FALLOC_FL_PUNCH_HOLE | libc::FALLOC_FL_KEEP_SIZE;
        if mode != 0 && !is_hole {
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
        self.habits.forget(HandleId(handle.0));
        self.copies.forget(HandleId(handle.0));
        self.serve_empty(request, ino, reply, |mount| async move {
            mount.release(HandleId(handle.0)).await
        });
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

    fn opendir(&self, request: &Request, ino: INodeNo, _: OpenFlags, reply: ReplyOpen) {
        let access = self.access(request);
        self.serve(request, ino, reply, |mount, reply| async move {
            access.check(&mount, Ino(ino.0), right::READ)?;
            let handle = mount.open_directory(Ino(ino.0))?;
            reply.send(|it| it.opened(FileHandle(handle.0), FopenFlags::empty()))
        });
    }

    fn readdirplus(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        position: u64,
        reply: ReplyDirectoryPlus,
    ) {
        let owners = self.owners;
        self.serve_repeatable(request, ino, reply, |mount, reply| async move {
            let take = |name: &[u8], attr: Attr, next| {
                let (name, file) = (OsStr::from_bytes(name), file_attr(&attr, &owners));
                let is_full = reply
                    .with(|it| it.add(file.ino, next, name, &attr.valid_for, &file, GENERATION));
                is_full == Some(false)
            };
            mount.read_directory(HandleId(handle.0), position, take).await?;
            reply.send(ReplyDirectoryPlus::ok)
        });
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

    /// Names are durable as soon as they change.
    fn fsyncdir(&self, _: &Request, _: INodeNo, _: FileHandle, _: bool, reply: ReplyEmpty) {
        reply.ok();
    }

    fn statfs(&self, request: &Request, ino: INodeNo, reply: ReplyStatfs) {
        self.serve_repeatable(request, ino, reply, |mount, reply| async move {
            let (used, quota) = mount.space(Ino(ino.0)).await?;
            let bytes = quota.bytes.unwrap_or(used.bytes + UNBOUNDED_BYTES);
            let files = quota.files.unwrap_or(used.files + UNBOUNDED_FILES);
            let (free, free_files) =
                (bytes.saturating_sub(used.bytes) / BLOCK_BYTES, files.saturating_sub(used.files));
            let (block, name) = (BLOCK_BYTES as u32, NAME_BYTES_MAX as u32);
            reply.send(|it| {
                it.statfs(bytes / BLOCK_BYTES, free, free, files, free_files, block, name, block)
            })
        });
    }

    fn setxattr(
        &self,
        request: &Request,
        ino: INodeNo,
        name: &OsStr,
        value: &[u8],
        flags: i32,
        _: u32,
        reply: ReplyEmpty,
    ) {
        if !is_stored_xattr(name) {
            return reply.error(Errno::EOPNOTSUPP);
        }
        let (name, value) = (owned(name), Some(Bytes::copy_from_slice(value)));
        let exists = (flags != 0).then_some(flags == libc::XATTR_REPLACE);
        let access = self.access(request);
        self.serve_empty(request, ino, reply, |mount| async move {
            check_xattr(&access, &mount, Ino(ino.0), &name, right::WRITE)?;
            mount.set_xattr(Ino(ino.0), name, value, exists).await
        });
    }

    fn removexattr(&self, request: &Request, ino: INodeNo, name: &OsStr, reply: ReplyEmpty) {
        if !is_stored_xattr(name) {
            return reply.error(Errno::EOPNOTSUPP);
        }
        let name = owned(name);
        let access = self.access(request);
        self.serve_empty(request, ino, reply, |mount| async move {
            check_xattr(&access, &mount, Ino(ino.0), &name, right::WRITE)?;
            mount.set_xattr(Ino(ino.0), name, None, Some(true)).await
        });
    }

    fn getxattr(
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
            let (_, value) = all.iter().find(|it| it.0 == name).ok_or(Refusal::NoXattr)?;
            reply.send(|it| send_sized(it, room, value))
        });
    }

    fn listxattr(&self, request: &Request, ino: INodeNo, room: u32, reply: ReplyXattr) {
        self.serve_repeatable(request, ino, reply, |mount, reply| async move {
            let all = mount.xattrs(Ino(ino.0)).await?;
            let names =
                Vec::from_iter(all.into_iter().flat_map(|(name, _)| name.into_iter().chain([0])));
            reply.send(|it| send_sized(it, room, &names))
        });
    }

    fn getlk(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        start: u64,
        last: u64,
        kind: i32,
        pid: u32,
        reply: ReplyLock,
    ) {
        self.serve_repeatable(request, ino, reply, |mount, reply| async move {
            let Some((lock, pid)) =
                mount.test_lock(owned_lock(handle, owner, Some((start, last)), kind, pid)).await?
            else {
                return reply.send(|it| it.locked(start, last, libc::F_UNLCK, 0));
            };
            let kind = if lock.is_exclusive { libc::F_WRLCK } else { libc::F_RDLCK };
            reply.send(|it| it.locked(lock.start, lock.last, kind, pid))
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
        kind: i32,
        pid: u32,
        waits: bool,
        reply: ReplyEmpty,
    ) {
        self.set_lock(
            request,
            ino,
            owned_lock(handle, owner, Some((start, last)), kind, pid),
            kind,
            waits,
            reply,
        );
    }

    fn flock(
        &self,
        request: &Request,
        ino: INodeNo,
        handle: FileHandle,
        owner: LockOwner,
        kind: i32,
        pid: u32,
        waits: bool,
        reply: ReplyEmpty,
    ) {
        self.set_lock(request, ino, owned_lock(handle, owner, None, kind, pid), kind, waits, reply);
    }
}
