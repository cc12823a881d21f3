//! When the kernel has to forget the pages of a file (`docs/decisions/0061-mounts.md`).
//!
//! The kernel fills the page in which a file ends with zeros, and serves them as soon as it believes the file to be
//! longer. So that page has to go before the kernel hears of a larger size, be it from attributes or from the answer
//! to a write that has passed its pages by.
//!
//! The kernel also discards attributes whose request overlaps a write or an invalidation. So of a file that is in use
//! here, it may keep a size that others have changed.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::time::Duration;

use crate::inode::Inode;
use crate::{Attr, HandleId, Host, Mount, Result};

/// How long a truncation waits for larger sizes that are on their way to the kernel, and how often it looks. One that
/// takes longer has arrived and waits for a page, which may in turn wait for the truncation.
const RAISE_TIME_MAX: Duration = Duration::from_secs(1);
const RAISE_PAUSE: Duration = Duration::from_millis(1);

/// Where the bytes of a write go, and how they have come.
#[derive(Clone, Copy, Debug)]
pub struct Placement {
    /// Of an append, where the kernel believes the file to end.
    pub offset: u64,
    /// They go to the file's end, in one piece whoever else appends.
    pub appends: bool,
    /// The kernel has left its pages as they were.
    pub is_direct: bool,
}

impl Placement {
    /// That of an ordinary pwrite(2).
    pub fn at(offset: u64) -> Self {
        Self { offset, appends: false, is_direct: false }
    }
}

/// Where an open file ends.
#[derive(Clone, Copy, Debug)]
pub struct End {
    /// As this mount knows it.
    pub offset: u64,
    /// Others have changed the file since it was opened here, so it may end elsewhere.
    pub is_shared: bool,
}

/// What the kernel may have cached of an inode.
#[derive(Clone, Copy, Default)]
pub(crate) struct Pages {
    /// Changes that its cache lacks, and how many of them it has been told of.
    changes: u64,
    invalidated: u64,
    /// The lowest offset of those that it has not been told of.
    stale_from: u64,
    /// Whether it may have the page in which the file ends. Otherwise an append makes no page wrong.
    may_have_end: bool,
    /// Others have made the file longer, and the kernel may have missed that.
    has_grown: bool,
    /// The same since the kernel was last told of the size.
    has_unshown_growth: bool,
    /// Larger sizes that are on their way to the kernel.
    raises: usize,
}

impl Pages {
    /// Others have left the file with a size.
    pub(crate) fn note_resize(&mut self, before: u64, after: u64) {
        self.has_grown |= after > before;
        self.has_unshown_growth |= after > before;
    }

    /// The attributes have changed, and the bytes from an offset on may have.
    pub(crate) fn note_change(&mut self, from: u64) {
        let is_first = self.changes == self.invalidated;
        self.stale_from = if is_first { from } else { self.stale_from.min(from) };
        self.changes += 1;
    }

    /// The kernel gets pages, or the file ends in another one.
    pub(crate) fn note_use(&mut self) {
        self.may_have_end = true;
    }

    /// A write to a file of this size.
    pub(crate) fn note_write(&mut self, placement: Placement, size: u64) {
        let Placement { offset, appends, is_direct } = placement;
        let makes_stale = if is_direct { !appends || self.may_have_end } else { appends };
        if makes_stale {
            self.note_change(offset.min(size));
        }
        self.may_have_end = !is_direct;
    }
}

impl<H: Host> Mount<H> {
    /// Has the kernel forget what is out of date. The inode's gate must not be held: the kernel first waits for
    /// the reads and writes that are under way.
    pub(crate) async fn tell_kernel(&self, inode: &Inode<H>) {
        let Pages { changes, invalidated, stale_from, .. } = inode.with(|state| state.pages);
        if changes > invalidated {
            self.host.invalidate(inode.ino, stale_from).await;
            inode.with(|state| state.pages.invalidated = state.pages.invalidated.max(changes));
        }
        // Only a refresh lowers the kernel's size without showing zeros to a reader.
        if inode.has_unshown_truncation() {
            self.host.expire_attributes(inode.ino);
        }
    }

    /// The same, and the kernel's reads and mappings then reach the end of what is committed.
    pub(crate) async fn show_whole_file(&self, inode: &Inode<H>) {
        let committed = inode.with(|state| state.stat.size);
        self.tell_kernel(inode).await;
        let size = inode.with(|state| {
            state.pages.raises += usize::from(state.pages.has_grown);
            state.pages.has_grown.then(|| committed.min(state.size()))
        });
        if let Some(size) = size {
            self.host.raise_size(inode.ino, size).await;
            inode.with(|state| state.pages.raises -= 1);
        }
    }

    /// Shows what others have appended, without waiting. `sendfile` and `splice` ask for no attributes at a file's end.
    pub(crate) fn show_growth_soon(self: &Arc<Self>, inode: &Arc<Inode<H>>) {
        let is_due = inode.with(|state| {
            state.pages.raises == 0 && core::mem::take(&mut state.pages.has_unshown_growth)
        });
        if is_due {
            let (mount, inode) = (self.clone(), inode.clone());
            self.host.spawn(Box::pin(async move { mount.show_whole_file(&inode).await }));
        }
    }

    /// The answer to a truncation, once no larger size can follow it to the kernel.
    pub(crate) async fn truncated_attr(&self, inode: &Inode<H>) -> Attr {
        let until = self.host.now() + RAISE_TIME_MAX;
        while inode.with(|state| state.pages.raises > 0) && self.host.now() < until {
            self.host.sleep(RAISE_PAUSE).await;
        }
        inode.attr(self.host.now())
    }

    /// Where an append would go now.
    pub fn end_of(&self, handle: HandleId) -> Result<End> {
        let handle = self.handle(handle)?;
        handle.inode.with_file(|file| End { offset: file.size(), is_shared: file.is_shared })
    }

    /// Has the kernel forget the pages that a write has made wrong. For a [direct](Placement::is_direct) write this
    /// comes before its answer. For another it comes after that, since the kernel keeps pages locked until then.
    pub async fn drop_stale_pages(&self, handle: HandleId) {
        if let Ok(handle) = self.handle(handle) {
            self.tell_kernel(&handle.inode).await;
        }
    }

    /// The attributes of an inode, once it is safe to give them to the kernel. The bytes of an open file are
    /// fetched with its size: after its removal nobody could ask for them.
    pub(crate) async fn settled_attr(&self, inode: &Inode<H>) -> Attr {
        if inode.with(|state| state.needs_reload()) {
            // Until it succeeds the file is shown as it was.
            let _ = self.reload_if_needed(inode).await;
        }
        let attr = inode.attr(self.host.now());
        if inode.is_open() {
            self.tell_kernel(inode).await;
        }
        attr
    }

    pub(crate) async fn reload_if_needed(&self, inode: &Inode<H>) -> Result<()> {
        let turn = inode.gate.enter().await;
        if inode.with(|state| state.needs_reload()) {
            self.reload(inode, &turn).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_append_drops_the_last_page_only_if_the_kernel_may_have_it() {
        let append = |offset| Placement { offset, appends: true, is_direct: true };
        let mut pages = Pages::default();
        pages.note_write(append(0), 0);
        assert_eq!(pages.changes, 0);

        pages.note_use();
        pages.note_write(append(5000), 5000);
        pages.note_write(append(5004), 5004);
        assert_eq!((pages.changes, pages.stale_from), (1, 5000));

        pages.note_write(Placement { is_direct: true, ..Placement::at(7) }, 5008);
        assert_eq!((pages.changes, pages.stale_from), (2, 7));
    }
}
