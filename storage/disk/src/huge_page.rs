//! A huge page, cut into parts that have separate owners.

use std::slice::ChunksExactMut;
use std::sync::{Arc, Mutex};

use memmap2::{Advice, MmapMut};
use self_cell::{MutBorrow, self_cell};

/// The size of a huge page.
pub const HUGE_PAGE_BYTES: usize = 2 << 20;

type Unclaimed<'a> = Mutex<ChunksExactMut<'a, u8>>;
type Slice<'a> = &'a mut [u8];

self_cell!(
    struct Page {
        owner: MutBorrow<MmapMut>,
        #[not_covariant]
        dependent: Unclaimed,
    }
);

self_cell!(
    struct Claim {
        owner: Arc<Page>,
        #[covariant]
        dependent: Slice,
    }
);

/// The page is unmapped with its last part.
pub(crate) struct Part(Claim);

impl Part {
    #[inline]
    pub(crate) fn bytes(&self) -> &[u8] {
        self.0.borrow_dependent()
    }

    #[inline]
    pub(crate) fn bytes_mut(&mut self) -> &mut [u8] {
        self.0.with_dependent_mut(|_, bytes| &mut **bytes)
    }
}

/// The parts of a new page; nothing without memory.
pub(crate) fn map_parts(part_bytes: usize) -> Option<impl Iterator<Item = Part>> {
    // Twice its size, so that an aligned one lies within. The rest is never touched, and takes no memory.
    let mapping = MmapMut::map_anon(2 * HUGE_PAGE_BYTES).ok()?;
    // Small pages work too.
    let _ = mapping.advise(Advice::HugePage);
    let start = mapping.as_ptr().align_offset(HUGE_PAGE_BYTES);
    let page = Arc::new(Page::new(MutBorrow::new(mapping), |mapping| {
        Mutex::new(mapping.borrow_mut()[start..][..HUGE_PAGE_BYTES].chunks_exact_mut(part_bytes))
    }));
    Some(std::iter::from_fn(move || {
        let claim = Claim::try_new(page.clone(), |page| {
            page.with_dependent(|_, unclaimed| unclaimed.lock().ok()?.next()).ok_or(())
        });
        claim.ok().map(Part)
    }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_fill_one_page_and_outlive_each_other() {
        let mut parts = Vec::from_iter(map_parts(HUGE_PAGE_BYTES / 2).unwrap());
        let [first, second] = &mut parts[..] else { panic!("{} parts", parts.len()) };
        assert!(first.bytes().as_ptr().addr().is_multiple_of(HUGE_PAGE_BYTES));
        assert_eq!(first.bytes().as_ptr_range().end, second.bytes().as_ptr());
        first.bytes_mut().fill(1);
        second.bytes_mut().fill(2);
        parts.pop();
        assert!(parts[0].bytes().iter().all(|byte| *byte == 1));
    }
}
