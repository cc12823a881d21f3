//! Makes the kernel take a smaller size, by system calls on the mount's own files.
//!
//! No notification lowers a size, and the kernel discards attributes that overlap a write. But it always takes those
//! that answer a change of attributes, and keeps writes out meanwhile. So the mount makes a change that changes nothing.
//!
//! The kernel then zeroes the rest of the new last page in place, even under a reader that has seen the former size. So
//! that page is dropped first, and no read fills it until the size is set.

use std::collections::BTreeMap;
use std::io;
use std::ops::Range;
use std::os::fd::OwnedFd;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock, Weak};
use std::time::{Duration, Instant};

use onefold_files::mount::Ino;
use onefold_mount_core::{Attr, Error};
use parking_lot::Mutex;
use rustix::fs::{AtFlags, Mode, OFlags, Statx, StatxFlags, chownat, open, openat, statx};
use tokio::sync::Notify;

use crate::callers::{numbers_in, own_thread, read_of_thread};
use crate::mountpoint::Device;

/// The longest that a read waits for the kernel to take the size, and how often it looks.
const HOLD_TIME_MAX: Duration = Duration::from_secs(1);
const LOOK_EVERY: Duration = Duration::from_millis(1);

/// How often attributes are asked for where they cannot be changed.
const ATTEMPTS_MAX: usize = 100;

pub(crate) struct Resizer {
    directory: PathBuf,
    device: Device,
    /// The threads that make such calls, each with its file.
    threads: Mutex<BTreeMap<u32, Ino>>,
    /// Those that have reached their file. The core runs one at a time for each.
    refreshes: Mutex<BTreeMap<Ino, Arc<Refresh>>>,
}

/// One size on its way to the kernel.
pub(crate) struct Refresh {
    /// Is closed when the refresh ends.
    file: Weak<OwnedFd>,
    attr: OnceLock<Attr>,
    read_held: Notify,
}

fn attributes(file: &OwnedFd, flags: AtFlags) -> io::Result<Statx> {
    Ok(statx(file, "", AtFlags::EMPTY_PATH | flags, StatxFlags::SIZE)?)
}

impl Refresh {
    fn is_kernel_beyond(&self, size: u64) -> bool {
        let Some(file) = self.file.upgrade() else { return false };
        attributes(&file, AtFlags::STATX_DONT_SYNC).is_ok_and(|kept| kept.stx_size > size)
    }

    /// What all its requests are answered: the attributes that were `current` at the first one.
    pub(crate) async fn answer<F: Future<Output = ()>>(
        &self,
        current: impl Future<Output = Result<Attr, Error>>,
        invalidate: impl FnOnce(u64) -> F,
    ) -> Result<Attr, Error> {
        if let Some(attr) = self.attr.get() {
            return Ok(*attr);
        }
        let current = current.await?;
        let attr = *self.attr.get_or_init(|| current);
        if self.is_kernel_beyond(attr.stat.size) {
            // A read that is held has the page locked and empty. That is as good, and the invalidation waits for it.
            tokio::select! {
                () = invalidate(attr.stat.size) => {}
                () = self.read_held.notified() => {}
            }
        }
        Ok(attr)
    }

    /// Waits until the pages of a range may be filled.
    pub(crate) async fn hold_read(&self, range: Range<u64>) {
        let Some(size) = self.attr.get().map(|attr| attr.stat.size) else { return };
        let until = Instant::now() + HOLD_TIME_MAX;
        while range.contains(&size) && self.is_kernel_beyond(size) && Instant::now() < until {
            self.read_held.notify_one();
            tokio::time::sleep(LOOK_EVERY).await;
        }
    }
}

impl Resizer {
    pub(crate) fn new(directory: PathBuf, device: Device) -> Self {
        Self { directory, device, threads: Mutex::default(), refreshes: Mutex::default() }
    }

    /// The file that a thread's requests are meant for, if it is one of the mount's own.
    pub(crate) fn file_of(&self, thread: u32) -> Option<Ino> {
        self.threads.lock().get(&thread).copied()
    }

    pub(crate) fn refresh_of(&self, ino: Ino) -> Option<Arc<Refresh>> {
        self.refreshes.lock().get(&ino).cloned()
    }

    /// Waits for the mount's answers, and for the calls on the file that are under way. `readers` are the threads that
    /// are known to use the file, if any program has it open.
    pub(crate) fn refresh(&self, ino: Ino, readers: Option<Vec<u32>>) -> io::Result<()> {
        self.threads.lock().insert(own_thread(), ino);
        let refreshed = match (self.open_by_name(ino), readers) {
            (Ok(file), _) => self.refresh_through(ino, file),
            (Err(error), Some(readers)) => {
                let file = self.open_by_descriptor(ino, readers).ok_or(error);
                file.and_then(|file| self.refresh_through(ino, file))
            }
            // No write can overlap the attributes that the kernel asks for next.
            (Err(_), None) => Ok(()),
        };
        self.threads.lock().remove(&own_thread());
        refreshed
    }

    fn refresh_through(&self, ino: Ino, file: OwnedFd) -> io::Result<()> {
        let file = Arc::new(file);
        let refresh = Refresh {
            file: Arc::downgrade(&file),
            attr: OnceLock::new(),
            read_held: Notify::new(),
        };
        self.refreshes.lock().insert(ino, Arc::new(refresh));
        let refreshed = refresh_size(&file);
        self.refreshes.lock().remove(&ino);
        refreshed
    }

    fn is_at(&self, file: &OwnedFd, ino: Ino) -> bool {
        let Ok(found) = attributes(file, AtFlags::STATX_DONT_SYNC) else { return false };
        (found.stx_dev_major, found.stx_dev_minor) == self.device && found.stx_ino == ino.0
    }

    fn open_by_name(&self, ino: Ino) -> io::Result<OwnedFd> {
        let flags = OFlags::PATH | OFlags::NOFOLLOW | OFlags::CLOEXEC;
        // A descriptor that stayed open would keep umount(8) from working.
        let top = open(&self.directory, flags, Mode::empty())?;
        if !self.is_at(&top, Ino::ROOT) {
            return Err(io::Error::other("the mount was moved, covered or detached"));
        }
        // No key is shown under such a name.
        Ok(openat(top, format!("%file%%inode{}", ino.0), flags, Mode::empty())?)
    }

    /// Reaches a file through a program that has it open, wherever the mount is.
    fn open_by_descriptor(&self, ino: Ino, readers: Vec<u32>) -> Option<OwnedFd> {
        let wanted = format!("\nino:\t{}\n", ino.0);
        for thread in readers.into_iter().chain(numbers_in("/proc")) {
            for descriptor in numbers_in(&format!("/proc/{thread}/fdinfo")) {
                let info = read_of_thread(thread, &format!("fdinfo/{descriptor}"));
                let path = format!("/proc/{thread}/fd/{descriptor}");
                if info.is_some_and(|info| info.contains(&wanted))
                    && let Ok(file) = open(path, OFlags::PATH | OFlags::CLOEXEC, Mode::empty())
                    && self.is_at(&file, ino)
                {
                    return Some(file);
                }
            }
        }
        None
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
