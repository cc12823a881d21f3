//! Between the core's values and the kernel's.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::Bytes;
use fuser::{
    Errno, FileAttr, FileHandle, FileType, FopenFlags, INodeNo, LockOwner, LockType, Mode, Owner,
    Request, TimeOrNow,
};
use onefold_files::mount::{Lock, Nanos, Posix, Refusal, SECOND, Stat, mode};
use onefold_files::{ErrorKind, FilesError};
use onefold_mount_core::{Attr, Caller, Error, HandleId, OwnedLock, Owners, Times, User, right};

/// What programs size their buffers by.
const IO_BYTES: u32 = 128 << 10;

pub(crate) fn nanos(time: SystemTime) -> Nanos {
    time.duration_since(UNIX_EPOCH)
        .map_or_else(|before| -(before.duration().as_nanos() as Nanos), |it| it.as_nanos() as Nanos)
}

fn time(nanos: Nanos) -> SystemTime {
    let span = Duration::new(
        (nanos / SECOND).unsigned_abs() as u64,
        (nanos % SECOND).unsigned_abs() as u32,
    );
    if nanos < 0 { UNIX_EPOCH.checked_sub(span) } else { UNIX_EPOCH.checked_add(span) }
        .unwrap_or(UNIX_EPOCH)
}

/// What a request to set attributes does to the times.
pub(crate) fn times(asked: [Option<TimeOrNow>; 2], truncates: bool) -> Times {
    if truncates || asked.iter().all(Option::is_none) {
        Times::Kept
    } else if asked.iter().all(|time| matches!(time, Some(TimeOrNow::Now))) {
        Times::Now
    } else {
        Times::Given
    }
}

/// How long the kernel may keep attributes. It keeps one owner for all users, so it must ask again after a member.
pub(crate) fn shown_for(attr: &Attr, owners: &Owners) -> Duration {
    if owners.is_members_own(&attr.stat.posix) { Duration::ZERO } else { attr.valid_for }
}

pub(crate) fn file_attr(attr: &Attr, owners: &Owners) -> FileAttr {
    let Stat { ino, posix, size, links, .. } = attr.stat;
    let User { uid, gid } = owners.owner(&posix);
    FileAttr {
        ino: INodeNo(ino.0),
        size,
        blocks: size.div_ceil(512),
        atime: time(posix.atime),
        mtime: time(posix.mtime),
        ctime: time(posix.ctime),
        crtime: UNIX_EPOCH,
        kind: match posix.mode & mode::KIND {
            libc::S_IFDIR => FileType::Directory,
            libc::S_IFLNK => FileType::Symlink,
            libc::S_IFIFO => FileType::NamedPipe,
            libc::S_IFSOCK => FileType::Socket,
            libc::S_IFCHR => FileType::CharDevice,
            libc::S_IFBLK => FileType::BlockDevice,
            _ => FileType::RegularFile,
        },
        perm: owners.permissions(&posix) as u16,
        nlink: links,
        uid,
        gid,
        rdev: posix.rdev,
        blksize: IO_BYTES,
        flags: 0,
    }
}

/// For people, where the error number does not say it all.
pub(crate) fn reason(error: &Error) -> String {
    match error {
        Error::Files(error) => match &**error {
            // Without a bucket, it is the mount itself that has found a quota too small.
            FilesError::QuotaExceeded { bucket, reason } if bucket.is_empty() => {
                format!("a quota has {reason}; raise that quota, or remove files")
            }
            other => other.to_string(),
        },
        Error::Denied(reason) => reason.clone(),
        Error::Unanswered => {
            "the cluster has not answered in time; see `onefold status`".to_owned()
        }
        other => std::io::Error::from_raw_os_error(errno(other).code()).to_string(),
    }
}

pub(crate) fn errno(error: &Error) -> Errno {
    Errno::from_i32(match error {
        Error::Refused(refusal) => match refusal {
            Refusal::Stale => libc::ESTALE,
            Refusal::NotFound => libc::ENOENT,
            Refusal::Exists => libc::EEXIST,
            Refusal::NotDirectory => libc::ENOTDIR,
            Refusal::IsDirectory => libc::EISDIR,
            Refusal::NotEmpty => libc::ENOTEMPTY,
            Refusal::Invalid => libc::EINVAL,
            Refusal::NotPermitted => libc::EPERM,
            Refusal::NameTooLong => libc::ENAMETOOLONG,
            Refusal::TooManyLinks => libc::EMLINK,
            Refusal::NotRenamable => libc::EXDEV,
            Refusal::NoXattr => libc::ENODATA,
            Refusal::RecordFull => libc::ENOSPC,
            Refusal::TooManyLocks => libc::ENOLCK,
            Refusal::MustEncrypt
            | Refusal::Changed
            | Refusal::LeaseEnded
            | Refusal::Evicted
            | Refusal::BytesLost => libc::EIO,
        },
        Error::Files(error) if error.is_closed() => libc::EROFS,
        Error::Files(error) => match error.kind() {
            ErrorKind::QuotaExceeded => libc::EDQUOT,
            ErrorKind::NoSpace => libc::ENOSPC,
            ErrorKind::NoSuchBucket => libc::ESTALE,
            ErrorKind::TooLarge => libc::EFBIG,
            _ => libc::EIO,
        },
        Error::Denied(_) => libc::EACCES,
        Error::Unanswered => libc::EIO,
        // The kernel then walks the path again, and says `ENOENT` if nothing else is there.
        Error::Removed => libc::ESTALE,
        Error::WouldBlock => libc::EAGAIN,
        Error::Interrupted => libc::EINTR,
        Error::TooLarge => libc::EFBIG,
        Error::BadHandle => libc::EBADF,
    })
}

pub(crate) fn owned(name: &OsStr) -> Bytes {
    Bytes::copy_from_slice(name.as_bytes())
}

/// A mode as stat(2) gives it.
pub(crate) fn mode_of(kind: FileType, permissions: Mode) -> u32 {
    let kind = match kind {
        FileType::RegularFile => libc::S_IFREG,
        FileType::Directory => libc::S_IFDIR,
        FileType::Symlink => libc::S_IFLNK,
        FileType::NamedPipe => libc::S_IFIFO,
        FileType::Socket => libc::S_IFSOCK,
        FileType::CharDevice => libc::S_IFCHR,
        FileType::BlockDevice => libc::S_IFBLK,
    };
    kind | u32::from(permissions.bits())
}

pub(crate) fn posix(mode: u32, owner: Owner) -> Posix {
    Posix { mode, uid: Some(owner.uid), gid: Some(owner.gid), ..Posix::default() }
}

pub(crate) fn caller(request: &Request) -> Caller {
    Caller(Some(request.pid()).filter(|pid| *pid != 0))
}

pub(crate) fn is_for_writing(flags: i32) -> bool {
    flags & libc::O_ACCMODE != libc::O_RDONLY
}

pub(crate) fn rights_to_open(flags: i32) -> u32 {
    match flags & libc::O_ACCMODE {
        libc::O_RDONLY => right::READ,
        libc::O_WRONLY => right::WRITE,
        _ => right::READ | right::WRITE,
    }
}

/// Whether the kernel would let a user open a file with these flags, whatever further groups that user has.
pub(crate) fn surely_may_open(shown: &FileAttr, user: Owner, flags: i32) -> bool {
    let FileAttr { uid, gid, perm, .. } = *shown;
    let mode = u32::from(perm);
    let truncates = flags & libc::O_TRUNC != 0;
    // The kernel would clear these bits.
    if truncates && mode & (mode::SET_USER | mode::SET_GROUP) != 0 {
        return false;
    }
    let granted = if user.uid == 0 {
        libc::S_IRWXO
    } else if user.uid == uid {
        mode >> 6
    } else if user.gid == gid {
        mode >> 3
    } else {
        mode & (mode >> 3)
    };
    let reads = flags & libc::O_ACCMODE != libc::O_WRONLY;
    let writes = truncates || is_for_writing(flags);
    (!reads || granted & libc::S_IROTH != 0) && (!writes || granted & libc::S_IWOTH != 0)
}

/// The core tells the kernel when pages are out of date. Appends pass them by, since the kernel does not know
/// where the file ends.
pub(crate) fn open_flags(flags: i32) -> FopenFlags {
    let mut answer = FopenFlags::FOPEN_KEEP_CACHE;
    answer.set(FopenFlags::FOPEN_DIRECT_IO, flags & libc::O_APPEND != 0);
    answer
}

pub(crate) fn owned_lock(
    handle: FileHandle,
    owner: LockOwner,
    range: Option<(u64, u64)>,
    kind: LockType,
    pid: u32,
) -> OwnedLock {
    let (start, last) = range.unwrap_or((0, u64::MAX));
    let lock =
        Lock { is_flock: range.is_none(), is_exclusive: kind == LockType::Write, start, last };
    OwnedLock { lock, owner: owner.0, pid, handle: HandleId(handle.0) }
}

#[cfg(test)]
mod tests {
    use onefold_files::mount::{Ino, Stamp};

    use super::*;

    #[test]
    fn a_file_that_another_mount_has_made_opens_only_as_its_mode_allows() {
        let may_open = |mode, uid, gid, flags| {
            let stat = Stat {
                ino: Ino(2),
                salt: 0,
                posix: posix(mode::FILE | mode, Owner { uid: 1, gid: 1, supplementary_gid: None }),
                size: 0,
                links: 1,
                stamp: Stamp(0),
                has_xattrs: false,
            };
            let shown = file_attr(&Attr { stat, valid_for: Duration::ZERO }, &Owners::default());
            surely_may_open(&shown, Owner { uid, gid, supplementary_gid: None }, flags)
        };
        assert!(may_open(0o000, 0, 0, libc::O_RDWR));
        assert!(may_open(0o640, 1, 9, libc::O_RDWR));
        assert!(may_open(0o640, 2, 1, libc::O_RDONLY));
        assert!(may_open(0o622, 2, 2, libc::O_WRONLY));
        assert!(!may_open(0o466, 1, 1, libc::O_WRONLY));
        assert!(!may_open(0o640, 2, 1, libc::O_RDONLY | libc::O_TRUNC));
        assert!(!may_open(0o606, 2, 2, libc::O_RDONLY));
        assert!(!may_open(0o4777, 2, 2, libc::O_WRONLY | libc::O_TRUNC));
    }
}
