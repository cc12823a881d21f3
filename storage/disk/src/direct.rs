//! Direct I/O (`O_DIRECT`): a handle that bypasses the page cache, and memory to use with it.
//! `docs/decisions/0059-large-transfers.md` has the measurements.

use std::fs::File;
use std::ops::{Deref, DerefMut};
use std::os::fd::AsRawFd;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use rustix::fs::{Mode, OFlags, fcntl_getfl};

use crate::huge_page::{HUGE_PAGE_BYTES, Part, map_parts};

/// Offsets and lengths of direct I/O are multiples of this. A disk that needs more answers `EINVAL`.
pub const DIRECT_ALIGNMENT_BYTES: usize = 4096;

/// Buffers that nobody has needed for so long go back to the system. A new one costs up to 2 ms in a virtual machine.
const IDLE_TIME: Duration = Duration::from_secs(30);

/// For pieces of files on their way from the network to a disk, which takes them from there without a copy.
pub static INCOMING_BUFFERS: BufferPool = BufferPool::new(96);

/// A second handle of an open file, with the same rights, that bypasses the page cache. Nothing where the file
/// system cannot do that. What is written through it still needs a sync, of either handle.
pub fn reopen_direct(file: &File) -> Option<File> {
    let flags = (fcntl_getfl(file).ok()? & OFlags::RWMODE) | OFlags::DIRECT | OFlags::CLOEXEC;
    // Not by its name, which may belong to another file by now.
    let path = format!("/proc/self/fd/{}", file.as_raw_fd());
    rustix::fs::open(path, flags, Mode::empty()).ok().map(File::from)
}

/// A bounded number of [`DirectBuffer`]s, mapped when they are first needed.
pub struct BufferPool {
    lent_max: usize,
    buffer_bytes: usize,
    stock: Mutex<Stock>,
}

struct Stock {
    lent: usize,
    /// The one that was used last is last.
    idle: Vec<Part>,
    /// So many of them were not needed since the last trim.
    spare: usize,
    has_trimmer: bool,
}

impl BufferPool {
    /// A pool that lends at most so many buffers of [`DirectBuffer::PIECE_BYTES`] at once.
    pub const fn new(lent_max: usize) -> Self {
        Self::sized(lent_max, DirectBuffer::PIECE_BYTES)
    }

    /// The same with buffers of [`HUGE_PAGE_BYTES`].
    pub const fn of_whole_pages(lent_max: usize) -> Self {
        Self::sized(lent_max, HUGE_PAGE_BYTES)
    }

    const fn sized(lent_max: usize, buffer_bytes: usize) -> Self {
        let stock = Stock { lent: 0, idle: Vec::new(), spare: 0, has_trimmer: false };
        Self { lent_max, buffer_bytes, stock: Mutex::new(stock) }
    }

    /// A buffer with whatever its last user left in it; nothing if all are lent.
    pub fn take(&'static self) -> Option<DirectBuffer> {
        let mut stock = self.stock();
        if stock.lent == self.lent_max {
            return None;
        }
        if stock.idle.is_empty() {
            stock.idle.extend(map_parts(self.buffer_bytes)?);
        }
        let part = stock.idle.pop()?;
        stock.lent += 1;
        stock.spare = stock.spare.min(stock.idle.len());
        if !stock.has_trimmer {
            let trim = || {
                while self.trim() {
                    thread::sleep(IDLE_TIME)
                }
            };
            stock.has_trimmer =
                thread::Builder::new().name("onefold-buffers".into()).spawn(trim).is_ok();
        }
        Some(DirectBuffer { pool: self, part: Some(part) })
    }

    /// So many bytes, all of which `fill` writes: in a buffer if there is one, and else on the heap.
    pub fn filled(&'static self, length: usize, fill: impl FnOnce(&mut [u8])) -> Bytes {
        let Some(mut buffer) = self.take() else {
            let mut bytes = vec![0; length];
            fill(&mut bytes);
            return bytes.into();
        };
        fill(&mut buffer[..length]);
        buffer.freeze(length)
    }

    /// Drops what was not needed since the last call; false if nothing is left.
    fn trim(&self) -> bool {
        let stock = &mut *self.stock();
        stock.idle.drain(..stock.spare);
        stock.spare = stock.idle.len();
        stock.has_trimmer = stock.lent + stock.spare > 0;
        stock.has_trimmer
    }

    fn stock(&self) -> MutexGuard<'_, Stock> {
        self.stock.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Aligned memory, within one huge page if the system grants that: a request to the disk then has one segment instead
/// of hundreds. Returns to its pool when dropped.
pub struct DirectBuffer {
    pool: &'static BufferPool,
    part: Option<Part>,
}

impl DirectBuffer {
    /// The usual length: that of a piece of a file.
    pub const PIECE_BYTES: usize = HUGE_PAGE_BYTES / 2;

    /// Its first bytes. It returns to its pool with their last clone.
    pub fn freeze(self, length: usize) -> Bytes {
        Bytes::from_owner(self).slice(..length)
    }

    /// Whether bytes are whole pages that begin where a buffer would, so that copying them into one gains nothing.
    pub fn is_aligned(bytes: &[u8]) -> bool {
        bytes.as_ptr().addr().is_multiple_of(Self::PIECE_BYTES)
            && bytes.len().is_multiple_of(DIRECT_ALIGNMENT_BYTES)
    }
}

impl Deref for DirectBuffer {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        self.part.as_ref().expect("only dropping takes it").bytes()
    }
}

impl DerefMut for DirectBuffer {
    #[inline]
    fn deref_mut(&mut self) -> &mut [u8] {
        self.part.as_mut().expect("only dropping takes it").bytes_mut()
    }
}

impl AsRef<[u8]> for DirectBuffer {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl Drop for DirectBuffer {
    fn drop(&mut self) {
        let mut stock = self.pool.stock();
        stock.lent -= 1;
        stock.idle.extend(self.part.take());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_bounds_what_it_lends_and_keeps_what_is_needed() {
        static POOL: BufferPool = BufferPool::new(5);
        // This test is the trimmer.
        POOL.stock().has_trimmer = true;
        let lent = Vec::from_iter(std::iter::from_fn(|| Some(POOL.take()?.freeze(1 << 20))));
        assert_eq!(lent.len(), 5);
        assert!(lent.iter().all(|it| DirectBuffer::is_aligned(it)));
        drop(lent);
        assert!(POOL.trim());
        assert_eq!(POOL.stock().idle.len(), 6, "three pages");
        drop([POOL.take(), POOL.take()]);
        assert!(POOL.trim());
        assert_eq!(POOL.stock().idle.len(), 2);
        assert!(!POOL.trim());
    }
}
