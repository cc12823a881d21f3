//! Direct I/O (`O_DIRECT`): a handle that bypasses the page cache, and memory to use with it.
//! `docs/decisions/0059-large-transfers.md` has the measurements.

use std::fs::File;
use std::ops::{Deref, DerefMut, Range};
use std::os::fd::AsRawFd;
use std::sync::{Mutex, MutexGuard, PoisonError};

use memmap2::{Advice, MmapMut};
use rustix::fs::{Mode, OFlags, fcntl_getfl};

/// Offsets and lengths of direct I/O are multiples of this. A disk that needs more answers `EINVAL`.
pub const DIRECT_ALIGNMENT_BYTES: usize = 4096;

/// Buffers that are kept for reuse; further ones go back to the system.
const IDLE_BUFFERS_MAX: usize = 16;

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
    stock: Mutex<Stock>,
}

struct Stock {
    lent: usize,
    idle: Vec<MmapMut>,
}

impl BufferPool {
    /// A pool that lends at most so many buffers at once.
    pub const fn new(lent_max: usize) -> Self {
        Self { lent_max, stock: Mutex::new(Stock { lent: 0, idle: Vec::new() }) }
    }

    /// A buffer with whatever its last user left in it; nothing if all are lent.
    pub fn take(&'static self) -> Option<DirectBuffer> {
        let mut stock = self.stock();
        if stock.lent == self.lent_max {
            return None;
        }
        let mapping = stock.idle.pop().or_else(map_huge_page)?;
        stock.lent += 1;
        let start = mapping.as_ptr().align_offset(DirectBuffer::BYTES);
        let page = start..start + DirectBuffer::BYTES;
        Some(DirectBuffer { pool: self, mapping: Some(mapping), page })
    }

    fn stock(&self) -> MutexGuard<'_, Stock> {
        self.stock.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Twice a page's size, so that an aligned one lies within. The rest is never touched, and takes no memory.
fn map_huge_page() -> Option<MmapMut> {
    let mapping = MmapMut::map_anon(2 * DirectBuffer::BYTES).ok()?;
    // Small pages work too.
    let _ = mapping.advise(Advice::HugePage);
    Some(mapping)
}

/// Aligned memory, and one huge page if the system grants that: a request to the disk then has one segment instead
/// of hundreds. Returns to its pool when dropped.
pub struct DirectBuffer {
    pool: &'static BufferPool,
    mapping: Option<MmapMut>,
    page: Range<usize>,
}

impl DirectBuffer {
    /// The length of each.
    pub const BYTES: usize = 2 << 20;
}

impl Deref for DirectBuffer {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.mapping.as_ref().expect("only dropping takes it")[self.page.clone()]
    }
}

impl DerefMut for DirectBuffer {
    fn deref_mut(&mut self) -> &mut [u8] {
        &mut self.mapping.as_mut().expect("only dropping takes it")[self.page.clone()]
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
        if stock.idle.len() < IDLE_BUFFERS_MAX {
            stock.idle.extend(self.mapping.take());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_pool_bounds_what_it_lends_and_what_it_keeps() {
        static POOL: BufferPool = BufferPool::new(IDLE_BUFFERS_MAX + 2);
        for _ in 0..2 {
            let lent: Vec<_> = std::iter::from_fn(|| POOL.take()).collect();
            assert_eq!(lent.len(), IDLE_BUFFERS_MAX + 2);
            assert!(lent.iter().all(|it| it.as_ptr().addr().is_multiple_of(DirectBuffer::BYTES)));
            drop(lent);
            assert_eq!(POOL.stock().idle.len(), IDLE_BUFFERS_MAX);
        }
    }
}
