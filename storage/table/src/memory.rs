//! The long pieces of memory in which buffers and the cache of values keep their records.

use std::hint::black_box;
use std::ops::Range;

use onefold_disk::{BufferPool, DirectBuffer, HUGE_PAGE_BYTES};

/// Huge pages, which go from a flushed buffer to the next. That spares a page fault for every few writes.
static PAGES: BufferPool = BufferPool::of_whole_pages(96);

/// The bytes that the processor fetches together.
const CACHE_LINE_BYTES: usize = 64;

/// The processor follows a longer read by itself.
const PREFETCHED_BYTES_MAX: usize = 1 << 10;

/// Room for [`Piece::BYTES`].
pub(crate) enum Piece {
    /// Grows as it is filled.
    Heap(Vec<u8>),
    Pooled(DirectBuffer),
}

impl Piece {
    pub(crate) const BYTES: usize = HUGE_PAGE_BYTES;

    /// The next piece. The first is on the heap, so that a table with few records takes little memory.
    pub(crate) fn after(earlier: &[Self]) -> Self {
        let page = if earlier.is_empty() { None } else { PAGES.take() };
        page.map_or(Self::Heap(Vec::new()), Self::Pooled)
    }

    /// At least all that was written.
    #[inline]
    pub(crate) fn bytes(&self) -> &[u8] {
        match self {
            Self::Heap(bytes) => bytes,
            Self::Pooled(bytes) => bytes,
        }
    }

    #[inline(always)]
    pub(crate) fn room(&mut self, range: Range<usize>) -> &mut [u8] {
        match self {
            Self::Heap(bytes) => {
                bytes.resize(range.end.max(bytes.len()), 0);
                &mut bytes[range]
            }
            Self::Pooled(bytes) => &mut bytes[range],
        }
    }
}

/// Brings bytes into the processor's caches. Reads that follow each other closely wait for the memory together.
#[inline]
pub(crate) fn prefetch(bytes: &[u8]) {
    let bytes = &bytes[..bytes.len().min(PREFETCHED_BYTES_MAX)];
    for byte in bytes.iter().step_by(CACHE_LINE_BYTES) {
        black_box(*byte);
    }
    black_box(bytes.last().copied());
}
