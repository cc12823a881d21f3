//! The commit of an encrypted file. No sector is ever encrypted twice under one key.
//!
//! A file of [sealed sectors](onefold_files_api::sectors) gets new ones where it has changed. Any other is written anew
//! as a whole. Both repeat bytes that were read, so the cluster refuses the commit if the file has changed since.

use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;
use core::sync::atomic::Ordering::Relaxed;
use core::time::Duration;

use bytes::Bytes;
use futures_util::future::try_join_all;
use md5::{Digest, Md5};
use onefold_files_api::mount::{Operation, PIECES_MAX, Piece, Question, Refusal};
use onefold_files_api::sectors::{SECTOR_BYTES, TURN_MS, layout_header, sector_start, stored_size};

use super::{Commit, UPLOAD_BYTES, zeros};
use crate::file::{Data, File};
use crate::holes::holes_of;
use crate::host::Key;
use crate::inode::Inode;
use crate::ranges::Span;
use crate::read::{Plan, fetch};
use crate::sync::Promise;
use crate::{Error, Host, Mount, Result, SealingKey, Source};

/// Most bytes that one commit encrypts.
const ENCRYPTED_BYTES_MAX: u64 = (PIECES_MAX * UPLOAD_BYTES) as u64;

/// How many ranges are read at once.
const READS_MAX: usize = 16;

/// Time between two requests for a turn that another writer has.
const TURN_PAUSE: Duration = Duration::from_millis(10);

/// A long commit takes its turn again after this time.
const TURN_RENEWAL: Duration = Duration::from_millis(TURN_MS / 4);

/// Puts zeros before the bytes of an upload, so that the sectors of its first run are those of the file.
pub(super) fn align(bytes: &mut Bytes, runs: &mut [Span<()>]) {
    let lead = runs.first().map_or(0, |run| run.start % SECTOR_BYTES);
    if lead > 0 {
        *bytes = [&alloc::vec![0; lead as usize], &bytes[..]].concat().into();
        for run in runs {
            run.skip += lead;
        }
    }
}

/// The ranges of whole sectors that a commit writes, ascending and apart.
fn changed_sectors<H: Host>(file: &File<H>, cut: Option<u64>) -> Vec<Range<u64>> {
    let size = file.size();
    let kept = file.clean_size.min(cut.unwrap_or(u64::MAX));
    let mut changed = Vec::new();
    if cut == Some(0) {
        changed.push(0..size);
    } else if let Some(dirty) = &file.dirty {
        changed.extend(dirty.stored.within(0..size).map(|span| span.start..span.end));
        changed.extend(dirty.memory.within(0..size).map(|span| span.start..span.end));
        changed.extend((dirty.appended_bytes() > 0).then(|| dirty.end(file.clean_size)..size));
        // The last sector that stays gets another length.
        changed.extend((kept != file.clean_size || kept != size).then_some(kept..kept));
    }
    changed.sort_unstable_by_key(|range| range.start);
    let mut sectors = Vec::new();
    for range in changed {
        let end = range.end.next_multiple_of(SECTOR_BYTES).min(size);
        push_merging(&mut sectors, sector_start(range.start)..end);
    }
    sectors
}

/// Adds a range that starts no earlier than the last one.
fn push_merging(ranges: &mut Vec<Range<u64>>, range: Range<u64>) {
    match ranges.last_mut() {
        _ if range.is_empty() => {}
        Some(last) if range.start <= last.end => last.end = last.end.max(range.end),
        _ => ranges.push(range),
    }
}

/// Replaces the spans that are stored without sealed sectors by their holes, since nothing else of them can be ready.
async fn with_holes<H: Host>(plan: Plan<H>) -> Result<Plan<H>> {
    let mut spans = Vec::new();
    for span in plan {
        match &span.data {
            Data::Stored(stored) if stored.get().await?.key().is_none() => {
                let holes = holes_of(&span).await?.into_iter();
                spans.extend(holes.map(|Range { start, end }| Span {
                    start,
                    end,
                    skip: 0,
                    data: Data::Zeros,
                }));
            }
            _ => spans.push(span),
        }
    }
    Ok(spans)
}

/// The whole sectors of a span, if they are a hole or were uploaded just as the file needs them.
async fn ready_sectors<H: Host>(
    mut span: Span<Data<H>>,
    key: &Key<H>,
) -> Result<Option<Span<Data<H>>>> {
    let sectors = span.start.next_multiple_of(SECTOR_BYTES)..sector_start(span.end);
    if sectors.is_empty() {
        return Ok(None);
    }
    span.take_front(sectors.start - span.start);
    span.end = sectors.end;
    let is_ready = match &span.data {
        Data::Zeros => true,
        Data::Memory(_) => false,
        Data::Stored(upload) => {
            let key_id = upload.get().await?.key().map(SealingKey::id);
            span.skip.is_multiple_of(SECTOR_BYTES) && key_id == Some(key.id())
        }
    };
    Ok(is_ready.then_some(span))
}

/// Divides ranges into batches of up to an upload's bytes.
fn batches(ranges: Vec<Range<u64>>) -> Vec<Vec<Range<u64>>> {
    let mut batches: Vec<Vec<Range<u64>>> = Vec::new();
    let mut room = 0;
    for mut range in ranges {
        while !range.is_empty() {
            if room == 0 {
                batches.push(Vec::new());
                room = UPLOAD_BYTES as u64;
            }
            let end = range.end.min(range.start + room);
            room -= end - range.start;
            if let Some(batch) = batches.last_mut() {
                batch.push(range.start..end);
            }
            range.start = end;
        }
    }
    batches
}

/// The plain bytes of some ranges.
async fn read_all<H: Host>(inode: &Inode<H>, ranges: &[Range<u64>]) -> Result<Vec<Bytes>> {
    let mut all = Vec::new();
    for some in ranges.chunks(READS_MAX) {
        all.extend(try_join_all(some.iter().map(|range| fetch(inode, range.clone()))).await?);
    }
    Ok(all)
}

/// A copy of the file's last sector, if it is short and in memory among these spans. The next append repeats it.
pub(super) fn short_sector<H: Host>(spans: &[Span<Data<H>>]) -> Option<Span<Data<H>>> {
    let last = spans.last()?;
    let Data::Memory(bytes) = &last.data else { return None };
    let start = sector_start(last.end);
    Some(Data::in_memory(start, Bytes::copy_from_slice(&bytes[(start - last.start) as usize..])))
}

impl<H: Host> Mount<H> {
    /// Whether the cluster's format level has sealed sectors.
    pub(crate) async fn may_seal_sectors(&self) -> Result<bool> {
        if !self.seals_sectors.load(Relaxed) {
            match self.ask(Question::SealedSectors).await {
                Ok(_) => self.seals_sectors.store(true, Relaxed),
                // A node of 0.4.0 cannot read the question.
                Err(Error::Refused(_) | Error::Files(_)) => {}
                Err(error) => return Err(error),
            }
        }
        Ok(self.seals_sectors.load(Relaxed))
    }

    /// Waits until other writers have to leave a file to this mount. Each of them keeps its turn only while it works.
    pub(super) async fn take_turn(&self, inode: &Inode<H>) -> Result<()> {
        loop {
            match self.change_at([inode], |[file]| Operation::TakeTurn(file)).await {
                Err(Error::Refused(Refusal::Changed)) => self.host.sleep(TURN_PAUSE).await,
                taken => return taken.map(drop),
            }
        }
    }

    /// Stores plain bytes as sectors, for the file of this `name`.
    pub(super) async fn store_sealed(
        &self,
        name: String,
        plain: &[u8],
        key: Key<H>,
    ) -> Result<H::Source> {
        Ok(self.host.store(name, key.seal(plain)).await?.sealed_with(key))
    }

    /// Gives a commit its pieces.
    pub(super) async fn encrypt(&self, inode: &Inode<H>, commit: &mut Commit<H>) -> Result<()> {
        let (is_sealed, key) =
            inode.with_file(|file| (file.is_sealed, file.sealing_key(&self.host)))?;
        if !is_sealed && !self.may_seal_sectors().await? {
            return self.encrypt_whole(inode, commit).await;
        }
        // A file that is written anew comes under the present default of its bucket.
        let is_replaced = is_sealed && commit.cut == Some(0);
        let key = key.filter(|_| !is_replaced).unwrap_or_else(|| self.host.new_key());
        if !is_sealed {
            commit.cut = Some(0);
        }
        let changed = inode.with_file(|file| changed_sectors(file, commit.cut))?;
        let unsealed = commit.take_ready(inode, changed, &key).await?;
        self.add_unsealed(inode, commit, unsealed, &key).await?;
        commit.seal(inode.with_file(|file| file.size())?, key).await
    }

    /// Adds spans for ranges that are not sealed yet. The last ones stay in memory and go with the command.
    async fn add_unsealed(
        &self,
        inode: &Inode<H>,
        commit: &mut Commit<H>,
        ranges: Vec<Range<u64>>,
        key: &Key<H>,
    ) -> Result<()> {
        if ranges.iter().map(|range| range.end - range.start).sum::<u64>() > ENCRYPTED_BYTES_MAX {
            return Err(Error::TooLarge);
        }
        let mut batches = batches(ranges);
        let last = batches.pop().unwrap_or_default();
        for batch in batches {
            if commit.turn_taken.is_some_and(|taken| taken + TURN_RENEWAL < self.host.now()) {
                self.take_turn(inode).await?;
                commit.turn_taken = Some(self.host.now());
            }
            let plain = read_all(inode, &batch).await?.concat();
            let source = self.store_sealed(self.target(inode).key, &plain, key.clone()).await?;
            let data = Data::Stored(Promise::ready(Arc::new(source)));
            let mut skip = 0;
            for Range { start, end } in batch {
                commit.spans.push(Span { start, end, skip, data: data.clone() });
                skip += end - start;
            }
        }
        for (range, bytes) in last.iter().zip(read_all(inode, &last).await?) {
            commit.spans.push(Data::in_memory(range.start, bytes));
        }
        Ok(())
    }

    /// Below format level 5, each commit writes the whole file under a new key.
    async fn encrypt_whole(&self, inode: &Inode<H>, commit: &mut Commit<H>) -> Result<()> {
        let size = inode.with_file(|file| file.size())?;
        if size > ENCRYPTED_BYTES_MAX {
            return Err(Error::TooLarge);
        }
        let (headers, cipher) = self.host.new_cipher();
        let mut md5 = Md5::new();
        for start in (0..size).step_by(UPLOAD_BYTES) {
            let mut bytes = Vec::from(fetch(inode, start..start + UPLOAD_BYTES as u64).await?);
            md5.update(&bytes);
            cipher(start, &mut bytes);
            let mut piece = Piece { offset: Some(start), bytes: bytes.into(), extents: Vec::new() };
            if start + piece.length() < size {
                let bytes = core::mem::take(&mut piece.bytes);
                let source = self.host.store(self.target(inode).key, bytes).await?;
                piece.extents = commit.extents(Arc::new(source), 0..UPLOAD_BYTES as u64);
            }
            commit.edit.pieces.push(piece);
        }
        commit.edit.cut = Some(0);
        commit.edit.md5 = Some(md5.finalize().into());
        commit.edit.encryption = headers;
        Ok(())
    }
}

impl<H: Host> Commit<H> {
    /// Takes the spans of changed sectors that need no sealing, and answers the ranges of the others.
    async fn take_ready(
        &mut self,
        inode: &Inode<H>,
        changed: Vec<Range<u64>>,
        key: &Key<H>,
    ) -> Result<Vec<Range<u64>>> {
        let mut unsealed = Vec::new();
        for sectors in changed {
            let mut start = sectors.start;
            for span in with_holes(inode.with_file(|file| file.plan(sectors.clone()))?).await? {
                let Some(ready) = ready_sectors(span, key).await? else { continue };
                push_merging(&mut unsealed, start..ready.start);
                start = ready.end;
                self.spans.push(ready);
            }
            push_merging(&mut unsealed, start..sectors.end);
        }
        Ok(unsealed)
    }

    /// Makes the edit of its spans, for a file of this size.
    async fn seal(&mut self, size: u64, key: Key<H>) -> Result<()> {
        self.spans.sort_unstable_by_key(|span| span.start);
        let mut end = 0;
        for span in self.spans.clone() {
            let mut piece = Piece { offset: Some(stored_size(span.start)), ..Piece::default() };
            match &span.data {
                Data::Memory(bytes) => piece.bytes = key.seal(bytes),
                Data::Zeros => piece.extents = zeros(stored_size(span.length())),
                Data::Stored(upload) => {
                    let stored = stored_size(span.skip)..stored_size(span.inner().end);
                    piece.extents = self.extents(upload.get().await?, stored);
                }
            }
            // Each dirty range may have become three spans, and a command has room for fewer.
            let follows = core::mem::replace(&mut end, span.end) == span.start;
            match self.edit.pieces.last_mut() {
                Some(last) if follows && last.bytes.is_empty() && piece.bytes.is_empty() => {
                    last.extents.append(&mut piece.extents)
                }
                _ => self.edit.pieces.push(piece),
            }
        }
        self.edit.cut = self.edit.cut.map(stored_size);
        self.edit.size_min = stored_size(size);
        self.edit.encryption =
            if self.cut == Some(0) { key.headers() } else { Vec::from([layout_header(key.id())]) };
        self.key = Some(key);
        Ok(())
    }
}
