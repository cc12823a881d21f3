//! The bytes of an open file, in layers: what the cluster has, what is uploaded, what is in memory.

use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;
use core::time::Duration;

use bytes::Bytes;
use md5::{Digest, Md5};
use onefold_files_api::mount::{Rules, Stamp, Stat, Update};

use crate::host::Key;
use crate::ranges::{Ranges, Span};
use crate::sync::{Charge, Promise};
use crate::truncation::Former;
use crate::{Error, Host, Original};

/// What a write counts beside its bytes. This also bounds the ranges of one commit.
pub(crate) const SPAN_BYTES: usize = 512;

/// Bytes that are in the cluster, or on their way there.
pub(crate) type Stored<H> = Arc<Promise<H, Arc<<H as Host>::Source>>>;

pub(crate) enum Data<H: Host> {
    Zeros,
    Memory(Bytes),
    Stored(Stored<H>),
}

impl<H: Host> Clone for Data<H> {
    fn clone(&self) -> Self {
        match self {
            Self::Zeros => Self::Zeros,
            Self::Memory(bytes) => Self::Memory(bytes.clone()),
            Self::Stored(stored) => Self::Stored(stored.clone()),
        }
    }
}

impl<H: Host> Data<H> {
    pub(crate) fn stored(source: H::Source) -> Self {
        Self::Stored(Promise::ready(Arc::new(source)))
    }

    pub(crate) fn in_memory(start: u64, bytes: Bytes) -> Span<Self> {
        Span::new(start, bytes.len() as u64, Self::Memory(bytes))
    }
}

impl Span<Bytes> {
    pub(crate) fn bytes(&self) -> Bytes {
        self.data.slice(self.skip as usize..self.inner().end as usize)
    }
}

/// What the cluster does not know of a file yet.
pub(crate) struct Dirty<H: Host> {
    /// Of the lease under which it was written.
    pub(crate) epoch: u64,
    pub(crate) since: Duration,
    pub(crate) update: Update,
    /// As in an `Edit`.
    pub(crate) cut: Option<u64>,
    pub(crate) size_min: u64,
    /// Uploads, holes and bytes of other files. None ends among the bytes that a record may hold.
    pub(crate) stored: Ranges<Data<H>>,
    /// How many extents those of other files have.
    pub(crate) shared_extents: usize,
    /// Lies over `stored`.
    pub(crate) memory: Ranges<Bytes>,
    /// Goes wherever the file ends when it is committed. Its offsets count from there, and it has no gaps.
    pub(crate) appended_stored: Ranges<Data<H>>,
    /// Follows that.
    pub(crate) appended: Vec<u8>,
    /// For `memory` and `appended`.
    pub(crate) charge: Charge,
    /// Those that nobody has waited for, the oldest first.
    pub(crate) uploads: VecDeque<Stored<H>>,
}

impl<H: Host> Dirty<H> {
    pub(crate) fn new(epoch: u64, since: Duration, charge: Charge) -> Self {
        let (stored, memory) = (Ranges::new(), Ranges::new());
        let (update, appended, uploads) = Default::default();
        Self {
            epoch,
            since,
            update,
            cut: None,
            size_min: 0,
            stored,
            shared_extents: 0,
            memory,
            appended_stored: Ranges::new(),
            appended,
            charge,
            uploads,
        }
    }

    /// Where the appended bytes go in a file of this size.
    pub(crate) fn end(&self, clean_size: u64) -> u64 {
        clean_size.min(self.cut.unwrap_or(u64::MAX)).max(self.size_min)
    }

    /// How many bytes have no offset yet.
    pub(crate) fn appended_bytes(&self) -> u64 {
        self.appended_stored.end() + self.appended.len() as u64
    }

    /// Where the appended bytes of a range are, if they begin `at` this offset.
    pub(crate) fn appended_spans(&self, at: u64, range: Range<u64>) -> Vec<Span<Data<H>>> {
        let inner = range.start.saturating_sub(at)..range.end.saturating_sub(at);
        let mut spans = Vec::new();
        for span in self.appended_stored.within(inner) {
            spans.push(Span { start: at + span.start, end: at + span.end, ..span });
        }
        let memory_at = at + self.appended_stored.end();
        let start = range.start.max(memory_at);
        let end = range.end.min(at + self.appended_bytes());
        if start < end {
            let bytes = &self.appended[(start - memory_at) as usize..(end - memory_at) as usize];
            spans.push(Data::in_memory(start, Bytes::copy_from_slice(bytes)));
        }
        spans
    }

    /// Gives the appended bytes their offset in a file that nobody else can append to.
    pub(crate) fn fix_appended(&mut self, clean_size: u64) {
        let at = self.end(clean_size);
        let memory_at = at + self.appended_stored.end();
        for span in self.appended_spans(at, at..memory_at) {
            self.stored.insert(span);
        }
        self.appended_stored = Ranges::new();
        let bytes = core::mem::take(&mut self.appended).into();
        self.write(memory_at, bytes);
    }

    pub(crate) fn write(&mut self, offset: u64, bytes: Bytes) {
        self.charge.add(bytes.len() + SPAN_BYTES);
        self.size_min = self.size_min.max(offset + bytes.len() as u64);
        self.memory.insert(Span::new(offset, bytes.len() as u64, bytes));
    }

    /// Takes a range of another file, which lies in so many extents.
    pub(crate) fn share(&mut self, span: Span<Data<H>>, extents: usize) {
        self.size_min = self.size_min.max(span.end);
        self.shared_extents += extents;
        self.memory.remove(span.start..span.end);
        self.stored.insert(span);
    }

    /// How large its commit is, beside the bytes in memory.
    pub(crate) fn stored_ranges(&self) -> usize {
        self.stored.len() + self.appended_stored.len() + self.shared_extents
    }

    pub(crate) fn truncate(&mut self, size: u64) {
        (self.cut, self.size_min) = (Some(self.cut.unwrap_or(size).min(size)), size);
        self.stored.remove(size..u64::MAX);
        self.memory.remove(size..u64::MAX);
    }

    /// What is in memory of a range, copied together: all bytes, and where each run of them belongs.
    pub(crate) fn gather(&self, range: Range<u64>) -> (Bytes, Vec<Span<()>>) {
        let length: u64 = self.memory.within(range.clone()).map(|it| it.length()).sum();
        let (mut bytes, mut runs) = (Vec::with_capacity(length as usize), Vec::<Span<()>>::new());
        for span in self.memory.within(range) {
            match runs.last_mut().filter(|run| run.end == span.start) {
                Some(run) => run.end = span.end,
                None => runs.push(Span {
                    start: span.start,
                    end: span.end,
                    skip: bytes.len() as u64,
                    data: (),
                }),
            }
            bytes.extend_from_slice(&span.bytes());
        }
        (bytes.into(), runs)
    }

    /// The same as spans that have their bytes.
    pub(crate) fn runs(&self, range: Range<u64>) -> impl Iterator<Item = Span<Bytes>> + use<H> {
        let (bytes, runs) = self.gather(range);
        runs.into_iter().map(move |Span { start, end, skip, .. }| Span {
            start,
            end,
            skip,
            data: bytes.clone(),
        })
    }
}

/// What all handles of a file on this mount share.
pub(crate) struct File<H: Host> {
    pub(crate) handles: usize,
    pub(crate) writers: usize,
    pub(crate) rules: Rules,
    /// If `is_sealed`, that of the clean bytes. Otherwise the one that the next commit gives an encrypted file.
    pub(crate) key: Option<Key<H>>,
    pub(crate) is_sealed: bool,
    /// The file as it was with that stamp and that size. What is missing is a hole.
    pub(crate) clean: Ranges<Data<H>>,
    pub(crate) clean_stamp: Stamp,
    pub(crate) clean_size: u64,
    /// Others have changed it since it was opened here.
    pub(crate) is_shared: bool,
    /// An answer has shown other bytes than its attributes do.
    pub(crate) is_outdated: bool,
    /// Until then no read commits appended bytes.
    pub(crate) readers_wait_until: Duration,
    /// Those that have added to `clean`; each keeps its chunks by itself.
    pub(crate) commits: usize,
    pub(crate) dirty: Option<Dirty<H>>,
    /// Kept from a truncation until the kernel knows of that.
    pub(crate) former: Option<Former<H>>,
    /// Of the whole file, as long as it is written from its start to its end.
    pub(crate) md5: Option<Md5>,
    /// The file whose first bytes it has, as long as it is copied from its start to its end.
    pub(crate) prefix_of: Option<Original>,
    /// It is empty because those who have it open made it so.
    pub(crate) is_new: bool,
    /// Its last change here told the bucket's journal that it stays open.
    pub(crate) owes_close: bool,
    /// How often dirty bytes were lost, and why last.
    pub(crate) losses: u64,
    pub(crate) loss: Option<Error>,
    /// How many of them any `fsync` has reported.
    pub(crate) losses_reported: u64,
}

impl<H: Host> File<H> {
    pub(crate) fn new(stat: &Stat, rules: Rules) -> Self {
        Self {
            handles: 0,
            writers: 0,
            rules,
            key: None,
            is_sealed: false,
            clean: Ranges::new(),
            clean_stamp: stat.stamp,
            clean_size: stat.size,
            is_shared: false,
            is_outdated: false,
            readers_wait_until: Duration::ZERO,
            commits: 0,
            dirty: None,
            former: None,
            md5: (stat.size == 0).then(Md5::new),
            prefix_of: None,
            is_new: false,
            owes_close: false,
            losses: 0,
            loss: None,
            losses_reported: 0,
        }
    }

    /// The key for its uploads, if it has to be encrypted.
    pub(crate) fn sealing_key(&mut self, host: &H) -> Option<Key<H>> {
        self.rules.encrypts.then(|| self.key.get_or_insert_with(|| host.new_key()).clone())
    }

    /// Learns the key that the cluster's file has, if that has sealed sectors.
    pub(crate) fn note_key(&mut self, key: Option<Key<H>>) {
        let was_sealed = core::mem::replace(&mut self.is_sealed, key.is_some());
        if was_sealed || self.is_sealed {
            self.key = key;
        }
    }

    /// Another writer has changed the bytes under those that are dirty.
    pub(crate) fn note_foreign_change(&mut self) {
        self.is_new = false;
        self.is_shared = true;
        self.prefix_of = None;
        self.md5.take_if(|_| self.dirty.as_ref().is_none_or(|dirty| dirty.cut != Some(0)));
    }

    pub(crate) fn size(&self) -> u64 {
        let dirty = self.dirty.as_ref();
        dirty.map_or(self.clean_size, |it| it.end(self.clean_size) + it.appended_bytes())
    }

    /// The MD5 of all its bytes, if that is known.
    pub(crate) fn digest(&self) -> Option<[u8; 16]> {
        if let Some(md5) = &self.md5 {
            return Some(md5.clone().finalize().into());
        }
        let original = self.prefix_of?;
        (original.size == self.size()).then_some(original.md5)
    }

    /// Whether a range reaches appended bytes, whose offset is not known until they are committed.
    pub(crate) fn reaches_appended(&self, range: &Range<u64>) -> bool {
        let dirty = self.dirty.as_ref().filter(|dirty| dirty.appended_bytes() > 0);
        dirty.is_some_and(|dirty| range.end > dirty.end(self.clean_size))
    }

    /// Where the bytes of a range are, without a gap up to the file's end.
    pub(crate) fn plan(&self, range: Range<u64>) -> Vec<Span<Data<H>>> {
        let (start, end, mut plan) = (range.start, range.end.min(self.size()), Ranges::new());
        plan.insert(Span { start, end, skip: 0, data: Data::Zeros });
        let cut = self.dirty.as_ref().and_then(|it| it.cut).unwrap_or(end);
        self.clean.within(start..end.min(cut)).for_each(|span| plan.insert(span));
        if let Some(dirty) = &self.dirty {
            dirty.stored.within(start..end).for_each(|span| plan.insert(span));
            dirty
                .memory
                .within(start..end)
                .for_each(|it| plan.insert(Data::in_memory(it.start, it.bytes())));
            for span in dirty.appended_spans(dirty.end(self.clean_size), start..end) {
                plan.insert(span);
            }
        }
        let plan: Vec<Span<Data<H>>> = plan.into_spans().collect();
        let planned: u64 = plan.iter().map(|span| span.length()).sum();
        assert_eq!(planned, end.saturating_sub(start), "a plan has each byte of its range once");
        plan
    }
}
