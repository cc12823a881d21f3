//! copy_file_range(2): the target takes the source's stored bytes as if it had uploaded them itself.
//!
//! So the cluster sees an ordinary write, with its rights, quotas and versions. The [`Source`] keeps the chunks from
//! collection until that write refers to them.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use bytes::Bytes;
use futures_util::future::try_join_all;
use md5::Digest;
use onefold_files_api::content::Extent;

use crate::file::Data;
use crate::host::Original;
use crate::ranges::Span;
use crate::read::{Handle, Plan, fetch_span};
use crate::write::{HEAD_BYTES, check_size};
use crate::{Error, HandleId, Host, Mount, Result, Sought, Source};

/// Most bytes of one call. Callers go on after a short copy, and FUSE counts in 32 bits.
const COPY_BYTES_MAX: u64 = 1 << 30;

/// A shorter range is shared only at the end of its file. Many short ones would fill commits, and so make versions.
const SHARED_BYTES_MIN: u64 = 64 << 10;

/// The target's bounds are checked after so many bytes in memory, or so many extents.
const PART_BYTES_MAX: u64 = 1 << 20;
const PART_EXTENTS_MAX: usize = 1024;

/// Chunks that are tried at once.
const PROBES_MAX: usize = 16;

/// An offset in an open file.
#[derive(Clone, Copy, Debug)]
pub struct Position {
    /// The file.
    pub handle: HandleId,
    /// Bytes from its start.
    pub offset: u64,
}

/// A range of the target.
struct Part<H: Host> {
    span: Span<Data<H>>,
    /// How many it adds to the next commit.
    extents: usize,
    /// The file that has these bytes at the same offset.
    original: Option<Original>,
}

impl<H: Host> Mount<H> {
    /// Says how many bytes it has copied. Nothing if they cannot be shared: then the caller reads and writes them.
    pub async fn copy_range(
        self: &Arc<Self>,
        from: Position,
        to: Position,
        length: u64,
    ) -> Result<Option<u64>> {
        let source = self.readable(from.handle)?;
        let target = self.handle(to.handle)?;
        let range = from.offset..from.offset.saturating_add(length.min(COPY_BYTES_MAX));
        let plan = self.plan_read(&source.inode, &range).await?;
        let is_short =
            length < SHARED_BYTES_MIN && range.end < source.inode.with_file(|file| file.size())?;
        if is_short {
            return Ok(None);
        }
        let length: u64 = plan.iter().map(Span::length).sum();
        if length == 0 {
            return Ok(Some(0));
        }
        check_size(to.offset.saturating_add(length))?;

        let encrypts = |handle: &Handle<H>| handle.inode.with_file(|file| file.rules.encrypts);
        let copied = if encrypts(&source)? || encrypts(&target)? {
            self.copy_runs(from, to, length).await.map(Some)
        } else {
            let Some(parts) = parts_of(plan, from, to).await? else { return Ok(None) };
            self.put_parts(&target, parts).await.map(|()| Some(length))
        };
        // The kernel drops its pages of the range only after a success.
        copied.inspect_err(|_| target.inode.with(|state| state.pages.note_change(0)))
    }

    /// Each encrypted file has a key of its own, so it shares nothing but holes. Says how many bytes it has copied.
    async fn copy_runs(self: &Arc<Self>, from: Position, to: Position, length: u64) -> Result<u64> {
        let target = self.handle(to.handle)?;
        let mut rest = from.offset..from.offset + length;
        while let Some(run) = self.first_run(from.handle, rest.clone()).await? {
            rest.start = run.end;
            let start = to.offset + (run.start - from.offset);
            let parts = divide(Span { start, end: start + run.length(), ..run }).await?;
            self.put_parts(&target, parts).await?;
        }
        Ok(rest.start - from.offset)
    }

    /// The hole with which a range begins, or else its first bytes. Nothing at the end of the range or the file.
    async fn first_run(
        &self,
        handle: HandleId,
        range: Range<u64>,
    ) -> Result<Option<Span<Data<H>>>> {
        let start = range.start;
        let part = start..range.end.min(start + PART_BYTES_MAX);
        let Some(hole) = self.seek_before(handle, part, Sought::Hole).await? else {
            return Ok(None);
        };
        if hole == start {
            let end =
                self.seek_before(handle, range.clone(), Sought::Data).await?.unwrap_or(range.end);
            // Another writer may have filled the hole meanwhile.
            return Ok((start < end).then_some(Span { start, end, skip: 0, data: Data::Zeros }));
        }
        let bytes = self.read(handle, start, (hole - start) as u32).await?;
        Ok((!bytes.is_empty()).then(|| Data::in_memory(start, bytes)))
    }

    async fn put_parts(self: &Arc<Self>, target: &Handle<H>, parts: Vec<Part<H>>) -> Result<()> {
        let inode = &target.inode;
        let turn = inode.gate.enter().await;
        self.check_epoch(target.epoch)?;
        target.check_losses(false)?;
        self.place_appended(inode, &turn).await?;
        for part in parts {
            self.put_part(target, part)?;
            self.relieve(inode, &turn).await?;
        }
        Ok(())
    }

    /// The caller holds the target's gate.
    fn put_part(&self, target: &Handle<H>, part: Part<H>) -> Result<()> {
        let Part { span, extents, original } = part;
        let inode = &target.inode;
        let is_behind = inode.with(|state| state.is_behind());
        let continues_original = inode.with_file(|file| {
            span.start == file.size() && (span.start == 0 || file.prefix_of == original)
        })?;
        self.edit(inode, target.epoch, |dirty, size, md5, pages| {
            pages.note_use();
            let Data::Memory(bytes) = span.data else {
                *md5 = None;
                return dirty.share(span, extents);
            };
            md5.take_if(|_| span.start != size);
            if let Some(md5) = md5 {
                md5.update(&bytes);
            }
            dirty.write(span.start, bytes);
        })?;
        let prefix_of = original.filter(|_| continues_original && !is_behind);
        inode.with_file(|file| file.prefix_of = prefix_of)
    }
}

/// What the target takes of a plan. Nothing if the bytes are no longer where it says: a read asks where they are now.
async fn parts_of<H: Host>(
    plan: Plan<H>,
    from: Position,
    to: Position,
) -> Result<Option<Vec<Part<H>>>> {
    let mut parts = Vec::new();
    for span in plan {
        let start = to.offset + (span.start - from.offset);
        match divide(Span { start, end: start + span.length(), ..span }).await {
            Err(Error::Files(_)) => return Ok(None),
            divided => parts.extend(divided?),
        }
    }
    Ok(Some(parts))
}

/// The parts of a span that has its offsets in the target.
async fn divide<H: Host>(mut span: Span<Data<H>>) -> Result<Vec<Part<H>>> {
    let mut extents = Vec::new();
    let mut original = None;
    match &span.data {
        Data::Memory(_) => {}
        Data::Zeros => extents.push(Extent::zeros(span.length() as u32)),
        Data::Stored(stored) => {
            let source = stored.get().await?;
            extents = source.extents(span.inner());
            original = source.original().filter(|_| span.skip == span.start);
            probe(&*source, span.inner().end, &extents).await?;
        }
    }

    let mut parts = Vec::new();
    let shared_from = span.end - bytes_of(&extents);
    while span.start < shared_from {
        let front = span.take_front(PART_BYTES_MAX.min(shared_from - span.start));
        parts.push(Part { span: in_memory(front).await?, extents: 0, original });
    }
    for extents in extents.chunks(PART_EXTENTS_MAX) {
        let mut front = span.take_front(bytes_of(extents));
        if front.end <= HEAD_BYTES {
            front = in_memory(front).await?;
        }
        parts.push(Part { span: front, extents: extents.len(), original });
    }
    assert_eq!(span.length(), 0, "the parts have each byte of their span");
    Ok(parts)
}

fn bytes_of(extents: &[Extent]) -> u64 {
    extents.iter().map(|extent| u64::from(extent.length)).sum()
}

/// The bytes are copied, since a slice would keep more memory than the target is charged for.
async fn in_memory<H: Host>(span: Span<Data<H>>) -> Result<Span<Data<H>>> {
    let start = span.start;
    let bytes = fetch_span(span, None).await?;
    Ok(Data::in_memory(start, Bytes::copy_from_slice(&bytes)))
}

/// Reads a byte of each chunk of the extents, which `end` at this offset of their source. A commit that named a lost
/// chunk would time out, and that ends the lease of the whole mount.
async fn probe(source: &impl Source, mut end: u64, extents: &[Extent]) -> Result<()> {
    let mut ends = BTreeMap::new();
    for extent in extents.iter().rev() {
        if !extent.is_zeros() {
            ends.entry(extent.chunk).or_insert(end);
        }
        end -= u64::from(extent.length);
    }
    let ends: Vec<u64> = ends.into_values().collect();
    for some in ends.chunks(PROBES_MAX) {
        let reads: Vec<_> = some.iter().map(|end| source.read(end - 1..*end)).collect();
        try_join_all(reads).await?;
    }
    Ok(())
}
