//! Makes the kernel take a smaller size, by system calls on the mount's own directory.
//!
//! No notification lowers a size, and the kernel discards attributes that overlap a write. But it always takes those
//! that answer a change of attributes, and keeps writes out meanwhile. So the mount makes a change that changes nothing.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::OwnedFd;
use std::path::PathBuf;

use onefold_files::mount::Ino;
use parking_lot::Mutex;
use rustix::fs::{AtFlags, Mode, OFlags, Statx, StatxFlags, chownat, open, openat, statx};

use crate::mountpoint::Device;

/// How often attributes are asked for where they cannot be changed.
const ATTEMPTS_MAX: usize = 100;

pub(crate) struct Resizer {
    directory: PathBuf,
    device: Device,
    /// The threads that make such calls, each with its file.
    threads: Mutex<BTreeMap<u32, Ino>>,
}

fn attributes(file: &OwnedFd, flags: AtFlags) -> io::Result<Statx> {
    Ok(statx(file, "", AtFlags::EMPTY_PATH | flags, StatxFlags::SIZE)?)
}

impl Resizer {
    pub(crate) fn new(directory: PathBuf, device: Device) -> Self {
        Self { directory, device, threads: Mutex::default() }
    }

    /// The file that a thread's requests are meant for, if it is one of the mount's own.
    pub(crate) fn file_of(&self, thread: u32) -> Option<Ino> {
        self.threads.lock().get(&thread).copied()
    }

    /// Waits for the mount's answers, and for the calls on the file that are under way.
    pub(crate) fn refresh(&self, ino: Ino) -> io::Result<()> {
        let thread = rustix::thread::gettid().as_raw_nonzero().get().cast_unsigned();
        self.threads.lock().insert(thread, ino);
        let refreshed = self.reach(ino).and_then(|file| refresh_size(&file));
        self.threads.lock().remove(&thread);
        refreshed
    }

    fn reach(&self, ino: Ino) -> io::Result<OwnedFd> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        // A descriptor that stayed open would keep umount(8) from working.
        let top = open(&self.directory, flags, Mode::empty())?;
        let found = attributes(&top, AtFlags::STATX_DONT_SYNC)?;
        if (found.stx_dev_major, found.stx_dev_minor) != self.device {
            return Err(io::Error::other("the mount was moved, covered or detached"));
        }
        // No key is shown under such a name.
        Ok(openat(top, format!("%file%%inode{}", ino.0), flags, Mode::empty())?)
    }
}

fn refresh_size(file: &OwnedFd) -> io::Result<()> {
    let Err(refusal) = chownat(file, "", None, None, AtFlags::EMPTY_PATH) else { return Ok(()) };
    // A read-only mount refuses that. It has no writes, but an invalidation may overlap the answer.
    for _ in 0..ATTEMPTS_MAX {
        let answered = attributes(file, AtFlags::STATX_FORCE_SYNC)?;
        let kept = attributes(file, AtFlags::STATX_DONT_SYNC)?;
        if kept.stx_size <= answered.stx_size {
            return Ok(());
        }
    }
    Err(refusal.into())
}
