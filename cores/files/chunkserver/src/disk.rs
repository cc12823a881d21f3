//! The replicas on one disk. A million of them take 24 bytes each: only one that takes appends, or whose
//! file is being changed, is a whole [`Replica`].

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::Bound::{Excluded, Unbounded};
use core::ops::RangeInclusive;

use onefold_files_layout::{Digest, FileRange, RangeLevel};
use onefold_types::{ChunkId, ChunkVersion, NodeId};

use super::drain::Drain;
use super::free_space::FreeSpace;
use super::replica::{Answers, Replica, ReplicaReport, Summary};
use super::{ChunkError, Operation, Output};

/// Headers that are read in one go. A request for one of them waits for all.
const HEADERS_AT_ONCE: usize = 64;

/// A disk, for as long as it stays in service. One that comes back gets a new number, so that nothing
/// counts which it finishes of its former work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DiskId(pub u64);

impl DiskId {
    /// The disk of [`Replicas::new`](super::Replicas::new).
    pub const FIRST: Self = Self(0);
}

/// What a disk holds.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskUsage {
    /// Files of replicas.
    pub replicas: u64,
    /// Data in them; an estimate while some are unread.
    pub bytes: u64,
    /// Those whose header is not read yet.
    pub unread: u64,
    /// Those that are damaged.
    pub damaged: u64,
    /// Whether new chunks avoid it for lack of room.
    pub is_full: bool,
    /// Whether it has no replica, and none is on its way there.
    pub is_empty: bool,
}

/// What is known of a file.
#[derive(Clone, Copy)]
enum Entry {
    /// Its name.
    Listed,
    /// Its header is being read.
    Loading,
    /// Its [`Summary`], and whether it was written since the disk came into service.
    Known { version: ChunkVersion, length: u32, sealed: bool, damaged: bool, is_fresh: bool },
}

const _: () = assert!(size_of::<Entry>() == 16);

impl Entry {
    fn summary(self) -> Option<Summary> {
        let Self::Known { version, length, sealed, damaged, .. } = self else { return None };
        Some(Summary { version, length: length.into(), sealed, damaged })
    }

    fn digest(self, file: ChunkId) -> Digest {
        match self {
            Self::Listed | Self::Loading => Digest::of_sealed(file, 0),
            Self::Known { damaged: true, .. } => Digest::of_damaged(file),
            Self::Known { sealed: true, length, .. } => Digest::of_sealed(file, length.into()),
            Self::Known { .. } => Digest::of_open(file),
        }
    }
}

/// One disk that is in service.
pub(super) struct Disk<W> {
    pub(super) id: DiskId,
    node: NodeId,
    files: BTreeMap<ChunkId, Entry>,
    /// The digests of `files`, without the empty ones.
    pub(super) branches: BTreeMap<FileRange, Digest>,
    /// Those of `files` that take appends or are being changed.
    pub(super) active: BTreeMap<ChunkId, Replica<W>>,
    /// Those that the leader should replace.
    pub(super) damaged: BTreeSet<ChunkId>,
    unread: u64,
    /// The headers up to this chunk's have been asked for.
    loading_through: Option<ChunkId>,
    known_bytes: u64,
    pub(super) free_space: FreeSpace,
    pub(super) drain: Option<Drain>,
    /// It gets only the files that no other disk of the node can take.
    pub(super) is_slow: bool,
}

impl<W> Disk<W> {
    /// A disk with files of these names.
    pub(super) fn listed(id: DiskId, node: NodeId, chunks: Vec<ChunkId>) -> Self {
        let files: BTreeMap<_, _> = chunks.into_iter().map(|it| (it, Entry::Listed)).collect();
        let mut branches = BTreeMap::<FileRange, Digest>::new();
        for (&file, entry) in &files {
            *branches.entry(FileRange::of(RangeLevel::Branch, file)).or_default() +=
                entry.digest(file);
        }
        Self {
            id,
            node,
            unread: files.len() as u64,
            files,
            branches,
            active: BTreeMap::new(),
            damaged: BTreeSet::new(),
            loading_through: None,
            known_bytes: 0,
            free_space: FreeSpace::default(),
            drain: None,
            is_slow: false,
        }
    }

    pub(super) fn has(&self, chunk: ChunkId) -> bool {
        self.files.contains_key(&chunk)
    }

    pub(super) fn chunks_in(
        &self,
        range: RangeInclusive<ChunkId>,
    ) -> impl Iterator<Item = ChunkId> {
        self.files.range(range).map(|(chunk, _)| *chunk)
    }

    /// The files in a range, each with its digest.
    pub(super) fn digests_in(&self, range: FileRange) -> impl Iterator<Item = (ChunkId, Digest)> {
        self.files.range(range.ids()).map(|(file, entry)| (*file, entry.digest(*file)))
    }

    /// Enters or removes a file; answers what was known of it.
    fn replace(&mut self, file: ChunkId, entry: Option<Entry>) -> Option<Entry> {
        let branch = FileRange::of(RangeLevel::Branch, file);
        let digest = self.branches.entry(branch).or_default();
        let before = match entry {
            Some(entry) => {
                *digest += entry.digest(file);
                self.files.insert(file, entry)
            }
            None => self.files.remove(&file),
        };
        if let Some(before) = before {
            *digest -= before.digest(file);
        }
        if digest.files == 0 {
            assert_eq!(*digest, Digest::default(), "a branch is the sum of its files");
            self.branches.remove(&branch);
        }
        before
    }

    pub(super) fn chunks_after(&self, after: Option<ChunkId>) -> impl Iterator<Item = ChunkId> {
        self.files.range((after.map_or(Unbounded, Excluded), Unbounded)).map(|(chunk, _)| *chunk)
    }

    pub(super) fn is_unread(&self, chunk: ChunkId) -> bool {
        self.unread > 0 && matches!(self.files.get(&chunk), Some(Entry::Listed | Entry::Loading))
    }

    pub(super) fn is_fresh(&self, chunk: ChunkId) -> bool {
        matches!(self.files.get(&chunk), Some(Entry::Known { is_fresh: true, .. }))
    }

    pub(super) fn is_busy(&self, chunk: ChunkId) -> bool {
        self.active.get(&chunk).is_some_and(Replica::is_busy)
    }

    pub(super) fn is_being_installed(&self, chunk: ChunkId) -> bool {
        self.active.get(&chunk).is_some_and(Replica::is_being_installed)
    }

    /// What it has of a chunk, if that could be counted.
    pub(super) fn stat(&self, chunk: ChunkId) -> Option<ReplicaReport> {
        match self.active.get(&chunk) {
            Some(replica) => replica.report_entry(),
            None => Some(self.files.get(&chunk)?.summary()?.report(chunk)),
        }
    }

    /// The same for the leader, who is to replace what cannot leave a draining disk otherwise.
    pub(super) fn report(&self, chunk: ChunkId) -> Option<ReplicaReport> {
        let is_evicted = self.drain.as_ref().is_some_and(|drain| drain.evicted.contains(&chunk));
        self.stat(chunk).map(|it| ReplicaReport { damaged: it.damaged || is_evicted, ..it })
    }

    pub(super) fn usage(&self) -> DiskUsage {
        let (replicas, unread) = (self.files.len() as u64, self.unread);
        // Else the leader would take a node that has just started for empty, and move chunks there.
        let unread_bytes = self.known_bytes / (replicas - unread).max(1) * unread;
        DiskUsage {
            replicas,
            bytes: self.known_bytes + unread_bytes,
            unread,
            damaged: self.damaged.len() as u64,
            is_full: self.free_space.is_scarce(),
            is_empty: replicas == 0,
        }
    }

    /// Has the next headers read, in the order of reports, unless the last ones still are.
    pub(super) fn load_next(&mut self, outputs: &mut Vec<Output<W>>) {
        if self.unread == 0 || self.loading_through.is_some_and(|last| self.is_unread(last)) {
            return;
        }
        let rest = self.chunks_after(self.loading_through);
        let listed = rest.filter(|chunk| matches!(self.files[chunk], Entry::Listed));
        let chunks: Vec<_> = listed.take(HEADERS_AT_ONCE).collect();
        self.loading_through = chunks.last().copied().or(self.loading_through);
        self.load(chunks, outputs);
    }

    /// Has those of these headers read that nobody has asked for yet.
    pub(super) fn load(&mut self, mut chunks: Vec<ChunkId>, outputs: &mut Vec<Output<W>>) {
        chunks.retain(|chunk| matches!(self.files.get(chunk), Some(Entry::Listed)));
        self.files.extend(chunks.iter().map(|chunk| (*chunk, Entry::Loading)));
        if !chunks.is_empty() {
            outputs.push(Output::Load { disk: self.id, chunks });
        }
    }

    /// Notes what a file has now.
    pub(super) fn record(&mut self, chunk: ChunkId, summary: Summary, is_fresh: bool) {
        let Summary { version, sealed, damaged, .. } = summary;
        let length = u32::try_from(summary.length).expect("a chunk is far smaller");
        let entry = Entry::Known { version, length, sealed, damaged, is_fresh };
        match self.replace(chunk, Some(entry)).map(Entry::summary) {
            Some(Some(before)) => self.known_bytes -= before.length,
            Some(None) => self.unread -= 1,
            None => {}
        }
        self.known_bytes += summary.length;
        if damaged {
            self.damaged.insert(chunk);
        } else {
            self.damaged.remove(&chunk);
        }
    }

    /// Enters a replica that has no file yet.
    pub(super) fn insert(&mut self, chunk: ChunkId, replica: Replica<W>) {
        assert!(!self.has(chunk), "a disk has one file of a chunk");
        self.record(chunk, Summary { damaged: false, ..replica.summary() }, true);
        self.active.insert(chunk, replica);
    }

    fn activate(&mut self, chunk: ChunkId) -> &mut Replica<W> {
        self.active.entry(chunk).or_insert_with(|| {
            let summary = self.files[&chunk].summary().expect("a file is read before it changes");
            Replica::found(chunk, self.node, summary)
        })
    }

    /// Has something done to a file, after what was asked before.
    pub(super) fn ask(
        &mut self,
        chunk: ChunkId,
        operation: Operation,
        to: Option<W>,
        outputs: &mut Vec<Output<W>>,
    ) {
        if operation == Operation::Install && !self.has(chunk) {
            self.insert(chunk, Replica::awaited(chunk, self.node));
        }
        reply(self.activate(chunk).ask(operation, to), outputs);
        self.advance(chunk, outputs);
    }

    /// Gives the disk the next thing to do to a replica, if it has none.
    pub(super) fn advance(&mut self, chunk: ChunkId, outputs: &mut Vec<Output<W>>) {
        let Some(replica) = self.active.get_mut(&chunk) else { return };
        if let Some(operation) = replica.next() {
            outputs.push(Output::Persist { disk: self.id, chunk, operation });
        } else if replica.is_at_rest() {
            self.active.remove(&chunk);
        }
    }

    /// The disk has done what it was asked to, or failed.
    pub(super) fn persisted(
        &mut self,
        chunk: ChunkId,
        result: Result<Summary, ChunkError>,
        outputs: &mut Vec<Output<W>>,
    ) {
        let is_corrupt = matches!(&result, Err(ChunkError::Corrupt { .. }));
        let replica = self.active.get_mut(&chunk).expect("it stays while the disk is busy");
        let before = replica.summary();
        reply(replica.finished(result), outputs);
        let (summary, exists) = (replica.summary(), replica.exists());
        if let Some(drain) = &mut self.drain
            && (!exists || summary.sealed && !before.sealed)
        {
            drain.evicted.remove(&chunk);
        }
        if exists {
            self.record(chunk, summary, true);
            if is_corrupt {
                self.damage(chunk, outputs);
            }
            return self.advance(chunk, outputs);
        }
        let gone = self.active.remove(&chunk).expect("it was there just now");
        self.replace(chunk, None);
        self.known_bytes -= before.length;
        self.damaged.remove(&chunk);
        reply(gone.abandon(&ChunkError::NotFound { chunk, node: self.node }), outputs);
    }

    /// Notes that the leader should replace a replica; on disk too, since the damaged block may not
    /// be read again.
    pub(super) fn damage(&mut self, chunk: ChunkId, outputs: &mut Vec<Output<W>>) {
        if self.damaged.insert(chunk) {
            self.activate(chunk).damage();
            self.ask(chunk, Operation::MarkDamaged, None, outputs);
        }
    }
}

pub(super) fn reply<W>(answers: Answers<W>, outputs: &mut Vec<Output<W>>) {
    outputs.extend(answers.into_iter().map(|(to, answer)| Output::Reply(to, answer)));
}
