//! The calls for which there is no safe wrapper. All are made in the helper.

#![expect(unsafe_code, reason = "each use says why it is sound")]

use std::ffi::CString;
use std::io;
use std::os::fd::AsRawFd;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::net::UnixDatagram;
use std::os::unix::process::CommandExt;
use std::path::Path;
use std::process::Command;

use rustix::process::{Pid, Resource};
use rustix::thread::UnshareFlags;

fn checked(result: impl Into<i64>) -> io::Result<()> {
    if result.into() < 0 { Err(io::Error::last_os_error()) } else { Ok(()) }
}

pub(super) fn unshare(flags: UnshareFlags) -> io::Result<()> {
    // SAFETY: only a table of files of its own would make other threads' descriptors wrong.
    Ok(unsafe { rustix::thread::unshare_unsafe(flags - UnshareFlags::FILES) }?)
}

/// The child; in the child, nothing.
pub(super) fn fork() -> io::Result<Option<Pid>> {
    assert_eq!(std::fs::read_dir("/proc/self/task")?.count(), 1, "the helper has one thread");
    // SAFETY: with one thread, the child inherits no lock that somebody else holds.
    let child = unsafe { libc::fork() };
    checked(child).map(|()| Pid::from_raw(child))
}

pub(super) fn die_by(signal: i32) {
    // SAFETY: the default action runs no code of this process.
    unsafe {
        libc::signal(signal, libc::SIG_DFL);
        libc::raise(signal);
    }
}

/// Kills all other processes of the namespace of which this is process 1.
pub(super) fn kill_namespace() {
    let is_init = rustix::process::getpid().is_init() && rustix::process::getppid().is_none();
    assert!(is_init, "anywhere else this would reach beyond the sandbox");
    // SAFETY: it touches no memory.
    unsafe { libc::kill(-1, libc::SIGKILL) };
}

/// For the command alone: this process's allocator has reserved more than that already.
pub(super) fn limit_data(command: &mut Command, bytes: u64) {
    // SAFETY: two system calls, without a lock or an allocation.
    unsafe { command.pre_exec(move || super::processes::lower(Resource::Data, bytes)) };
}

/// A mount with all below it (Linux 5.12).
pub(super) fn make_read_only(path: &Path) -> io::Result<()> {
    let path = CString::new(path.as_os_str().as_bytes())?;
    let change = libc::mount_attr {
        attr_set: libc::MOUNT_ATTR_RDONLY | libc::MOUNT_ATTR_NOSUID,
        attr_clr: 0,
        propagation: 0,
        userns_fd: 0,
    };
    // SAFETY: both pointers are to values that outlive the call, and the size is that of the second.
    checked(unsafe {
        libc::syscall(
            libc::SYS_mount_setattr,
            libc::AT_FDCWD,
            path.as_ptr(),
            libc::AT_RECURSIVE,
            &raw const change,
            size_of_val(&change),
        )
    })
}

/// Runtimes talk to themselves over it.
pub(super) fn raise_loopback() -> io::Result<()> {
    let socket = UnixDatagram::unbound()?;
    // SAFETY: all zeros are a valid `ifreq`.
    let mut request: libc::ifreq = unsafe { std::mem::zeroed() };
    request.ifr_name[..2].copy_from_slice(&b"lo".map(|it| it as libc::c_char));
    request.ifr_ifru.ifru_flags = libc::IFF_UP as libc::c_short;
    // SAFETY: this request reads one `ifreq`.
    checked(unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCSIFFLAGS as _, &raw const request) })
}
