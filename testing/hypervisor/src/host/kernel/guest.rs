//! A guest's process as the kernel shows it: its memory, its files and its signals.

use std::io;
use std::os::fd::{AsFd, AsRawFd, BorrowedFd, OwnedFd};

use rustix::io::Errno;
use rustix::process::{Pid, PidfdFlags, PidfdGetfdFlags};

use super::checked;

/// The command of `fcntl` that chooses the signal of `O_ASYNC`.
const F_SETSIG: i32 = 10;

/// The handle of a process. It is readable once the process has ended. Dropping it kills the process.
pub(crate) struct Guest {
    pub(crate) pid: Pid,
    pidfd: OwnedFd,
    _kill_on_close: [OwnedFd; 2],
}

impl AsFd for Guest {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.pidfd.as_fd()
    }
}

/// Sets of signals, in which signal N is bit N − 1.
pub(crate) struct Signals {
    pub(crate) pending: u64,
    /// The set that the first thread blocks.
    pub(crate) blocked: u64,
    pub(crate) ignored: u64,
    pub(crate) caught: u64,
}

impl Guest {
    pub(crate) fn open(pid: i32) -> io::Result<Self> {
        let pid = Pid::from_raw(pid).expect("a caller has a process id");
        let pidfd = rustix::process::pidfd_open(pid, PidfdFlags::empty())?;
        Ok(Self { pid, pidfd, _kill_on_close: kill_on_close(pid)? })
    }

    /// A descriptor of the same open file as the guest's descriptor `number`.
    pub(crate) fn file(&self, number: i32) -> Result<OwnedFd, Errno> {
        rustix::process::pidfd_getfd(&self.pidfd, number, PidfdGetfdFlags::empty())
    }

    pub(crate) fn read_into(&self, address: u64, bytes: &mut [u8]) -> Result<(), Errno> {
        let local = libc::iovec { iov_base: bytes.as_mut_ptr().cast(), iov_len: bytes.len() };
        let remote = libc::iovec { iov_base: address as *mut _, iov_len: bytes.len() };
        // SAFETY: in this process, the kernel writes only to `bytes`.
        let count = checked(unsafe {
            libc::process_vm_readv(self.pid.as_raw_pid(), &local, 1, &remote, 1, 0)
        })?;
        if count as usize == bytes.len() { Ok(()) } else { Err(Errno::FAULT) }
    }

    pub(crate) fn read(&self, address: u64, length: usize) -> Result<Vec<u8>, Errno> {
        let mut bytes = vec![0; length];
        self.read_into(address, &mut bytes)?;
        Ok(bytes)
    }

    pub(crate) fn read_u32(&self, address: u64) -> Result<u32, Errno> {
        let mut bytes = [0; 4];
        self.read_into(address, &mut bytes)?;
        Ok(u32::from_ne_bytes(bytes))
    }

    /// Reads a struct that consists of `N` fields of 64 bits.
    pub(crate) fn read_words<const N: usize>(&self, address: u64) -> Result<[u64; N], Errno> {
        let mut words = [[0; 8]; N];
        self.read_into(address, words.as_flattened_mut())?;
        Ok(words.map(u64::from_ne_bytes))
    }

    pub(crate) fn write(&self, address: u64, bytes: &[u8]) -> Result<(), Errno> {
        let local =
            libc::iovec { iov_base: bytes.as_ptr().cast_mut().cast(), iov_len: bytes.len() };
        let remote = libc::iovec { iov_base: address as *mut _, iov_len: bytes.len() };
        // SAFETY: in this process, the kernel only reads `bytes`.
        let count = checked(unsafe {
            libc::process_vm_writev(self.pid.as_raw_pid(), &local, 1, &remote, 1, 0)
        })?;
        if count as usize == bytes.len() { Ok(()) } else { Err(Errno::FAULT) }
    }

    /// Writes a struct that consists of `N` fields of 64 bits.
    pub(crate) fn write_words<const N: usize>(
        &self,
        address: u64,
        words: [u64; N],
    ) -> Result<(), Errno> {
        self.write(address, words.map(u64::to_ne_bytes).as_flattened())
    }

    pub(crate) fn signals(&self) -> io::Result<Signals> {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.pid))?;
        let set = |name: &str| {
            let digits = status.lines().find_map(|line| line.strip_prefix(name));
            digits.and_then(|digits| u64::from_str_radix(digits.trim(), 16).ok()).unwrap_or(0)
        };
        Ok(Signals {
            pending: set("SigPnd:") | set("ShdPnd:"),
            blocked: set("SigBlk:"),
            ignored: set("SigIgn:"),
            caught: set("SigCgt:"),
        })
    }
}

/// A pipe whose ends send SIGKILL to the process when the other end closes. That also happens when the hypervisor
/// is killed, after which the guests' calls would fail forever.
fn kill_on_close(pid: Pid) -> io::Result<[OwnedFd; 2]> {
    let (reader, writer) = io::pipe()?;
    let ends: [OwnedFd; 2] = [reader.into(), writer.into()];
    let settings = [
        (libc::F_SETOWN, pid.as_raw_pid()),
        (F_SETSIG, libc::SIGKILL),
        (libc::F_SETFL, libc::O_ASYNC),
    ];
    for end in &ends {
        for (command, value) in settings {
            // SAFETY: these commands take an integer.
            checked(unsafe { libc::fcntl(end.as_raw_fd(), command, value) })?;
        }
    }
    Ok(ends)
}
