//! Files that are shorter than the kernel believes.
//!
//! The kernel fills a short read up with zeros, and keeps its size if a write has overlapped that read. So until it
//! surely has the new size, its pages get the former bytes. The read cannot wait instead: the size is set under the
//! lock of the kernel's inode, and a writer may hold that while it waits for the same page.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;
use core::time::Duration;

use bytes::Bytes;
use onefold_files_api::mount::{Ino, Refusal};

use crate::file::{Data, File, SPAN_BYTES};
use crate::inode::Inode;
use crate::ranges::Ranges;
use crate::read::{Plan, fetch_plan};
use crate::{Attr, HandleId, Host, Mount, Result};

/// Most bytes of appends that are kept for the kernel. It usually has the new size after a few of them.
const APPENDED_BYTES_MAX: usize = 16 << 20;

/// How long attributes wait for a truncation to be shown, and how often they look. Their caller may hold the lock that
/// showing it takes.
const SHOW_TIME_MAX: Duration = Duration::from_millis(100);
const SHOW_PAUSE: Duration = Duration::from_millis(1);

/// How often others, or failed commits, have made a file shorter.
#[derive(Clone, Copy, Default)]
pub(crate) struct Truncations {
    pub(crate) seen: u64,
    /// Those that the kernel surely knows of.
    shown: u64,
    /// A task has been started to show them.
    has_task: bool,
    /// The number of the last one that was a failed commit.
    last_loss: u64,
}

impl Truncations {
    pub(crate) fn note_loss(&mut self) {
        self.seen += 1;
        self.last_loss = self.seen;
    }

    fn has_unshown_loss(&self) -> bool {
        self.shown < self.last_loss
    }
}

/// A file as it is to a kernel that has missed its truncation.
pub(crate) struct Former<H: Host> {
    bytes: Ranges<Data<H>>,
    appended_bytes: usize,
}

impl<H: Host> File<H> {
    /// Is called before it gets shorter.
    pub(crate) fn keep_former(&mut self) {
        let spans = self.plan(0..u64::MAX);
        let former = self.former.get_or_insert(Former { bytes: Ranges::new(), appended_bytes: 0 });
        for span in spans {
            former.bytes.insert(span);
        }
    }

    /// Is called before it is cut to a size. Appended bytes that would all be cut off then need no commit of their own,
    /// which a full folder would refuse.
    pub(crate) fn place_appended_behind(&mut self, size: u64) {
        if let Some(dirty) = &mut self.dirty
            && dirty.appended_bytes() > 0
            && size <= dirty.end(self.clean_size)
        {
            dirty.fix_appended(self.clean_size);
        }
    }

    /// The kernel believes that it has appended bytes at an offset.
    pub(crate) fn append_to_former(&mut self, offset: u64, bytes: &Bytes) {
        if let Some(former) = &mut self.former
            && former.appended_bytes < APPENDED_BYTES_MAX
        {
            former.appended_bytes += bytes.len() + SPAN_BYTES;
            former.bytes.insert(Data::in_memory(offset, bytes.clone()));
        }
    }

    /// Where the former bytes of a range are, up to the first gap.
    fn plan_former(&self, range: Range<u64>) -> Plan<H> {
        let mut plan = Vec::new();
        let Some(former) = &self.former else { return plan };
        let mut end = range.start;
        for span in former.bytes.within(range) {
            if span.start != end {
                break;
            }
            end = span.end;
            plan.push(span);
        }
        plan
    }
}

impl<H: Host> Inode<H> {
    /// Whether it is open, and the kernel may take it for longer than it is.
    pub(crate) fn has_unshown_truncation(&self) -> bool {
        self.with(|state| state.file.is_some() && state.truncations.shown < state.truncations.seen)
    }

    pub(crate) fn drop_former(&self) {
        if let Some(file) = &mut self.state.lock().file {
            file.former = None;
        }
    }
}

impl<H: Host> Mount<H> {
    /// As [`read`](Self::read), for the kernel's pages.
    pub async fn read_pages(
        self: &Arc<Self>,
        handle: HandleId,
        offset: u64,
        length: u32,
    ) -> Result<Bytes> {
        let inode = self.handle(handle)?.inode.clone();
        let bytes = self.read(handle, offset, length).await?;
        let rest = offset + bytes.len() as u64..offset.saturating_add(length.into());
        if !rest.is_empty() && inode.with(|state| state.truncations.has_unshown_loss()) {
            // The lost bytes were never in the file. A follower that got them would miss those that take their place.
            self.show_truncations_soon(&inode);
            return Err(Refusal::BytesLost.into());
        }
        let plan = inode.with_file(|file| file.plan_former(rest))?;
        if plan.is_empty() {
            return Ok(bytes);
        }
        self.show_truncations_soon(&inode);
        let former = fetch_plan(plan, None).await?;
        Ok([bytes, former].concat().into())
    }

    /// As [`attributes`](Self::attributes), and a program that sees a smaller size then reads no former bytes.
    pub async fn shown_attributes(self: &Arc<Self>, ino: Ino) -> Result<Attr> {
        let inode = self.inode(ino)?;
        let attr = self.attributes(ino).await?;
        if !inode.has_unshown_truncation() {
            return Ok(attr);
        }
        let until = self.host.now() + SHOW_TIME_MAX;
        while inode.has_unshown_truncation() && self.host.now() < until {
            self.show_truncations_soon(&inode);
            self.host.sleep(SHOW_PAUSE).await;
        }
        Ok(self.settled_attr(&inode).await)
    }

    /// Returns once the kernel knows of all truncations so far. The caller's request must hold no lock of the kernel.
    pub(crate) async fn show_truncations(&self, inode: &Inode<H>) {
        let wanted = inode.with(|state| state.truncations.seen);
        let _turn = inode.resizing.enter().await;
        let Truncations { seen, shown, .. } = inode.with(|state| state.truncations);
        if shown >= wanted {
            return;
        }
        self.host.refresh_size(inode.ino).await;
        inode.with(|state| {
            if state.truncations.seen == seen
                && let Some(file) = &mut state.file
            {
                file.former = None;
            }
            state.pages.note_change(0);
        });
        // It may have grown since the refresh took its size.
        self.show_whole_file(inode).await;
        inode.with(|state| state.truncations.shown = seen);
    }

    /// The same without waiting.
    pub(crate) fn show_truncations_soon(self: &Arc<Self>, inode: &Arc<Inode<H>>) {
        let mut state = inode.state.lock();
        let truncations = &mut state.truncations;
        if truncations.shown == truncations.seen || truncations.has_task {
            return;
        }
        truncations.has_task = true;
        drop(state);
        let mount = self.clone();
        let inode = inode.clone();
        self.host.spawn(Box::pin(async move {
            mount.show_truncations(&inode).await;
            inode.with(|state| state.truncations.has_task = false);
        }));
    }

    /// The answer to the change of attributes that [`Host::refresh_size`] causes.
    pub async fn refreshed_attr(&self, ino: Ino) -> Result<Attr> {
        let inode = self.inode(ino)?;
        let attr = self.truncated_attr(&inode).await;
        // It may have grown again.
        self.tell_kernel(&inode).await;
        Ok(attr)
    }

    /// The entry by which [`Host::refresh_size`] reaches an inode, whatever names that has.
    pub async fn refreshed_entry(&self, ino: Ino) -> Result<Attr> {
        let attr = self.refreshed_attr(ino).await?;
        self.retain(&self.inode(ino)?);
        Ok(Attr { valid_for: Duration::ZERO, ..attr })
    }
}
