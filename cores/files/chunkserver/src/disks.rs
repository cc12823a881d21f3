//! The disks of a node: which one gets a chunk, which file counts when two have one, and what follows when
//! a disk comes or goes. The leader knows only nodes.
//!
//! ```text
//! Expected ─▶ Listed ─▶ Loaded, Loaded, … ─▶ Lost ┄▶ Listed again, under a new number
//!             serves    is reported           its replicas are missing
//! ```

use alloc::vec::Vec;
use core::cmp::Reverse;

use onefold_files_erasure::FragmentId;
use onefold_types::ChunkId;

use super::disk::{Disk, DiskId, DiskUsage, reply};
use super::free_space::{Filling, FreeSpace};
use super::{Answer, ChunkError, Output, ReplicaReport, Replicas, Summary};

/// What happens to one disk.
#[derive(Debug)]
pub enum DiskEvent {
    /// The node has started, and lists the disk. Until that ends, no replica is said to be missing.
    Expected,
    /// It is in service, and has files of these chunks, whose names are durable.
    Listed {
        /// In any order.
        chunks: Vec<ChunkId>,
        /// Bytes that are free.
        free_bytes: u64,
        /// As [`Self::Draining`].
        is_draining: bool,
    },
    /// The headers of an [`Output::Load`]; [`Summary::GONE`] for one that is of no use.
    Loaded(Vec<(ChunkId, Summary)>),
    /// So many bytes are free. Due about every second: a drain that has paused goes on then.
    Free(u64),
    /// Whether it is to be emptied.
    Draining(bool),
    /// Whether it is much slower than other disks.
    Slow(bool),
    /// It has failed, hangs, or was taken away. It may be listed again once nothing runs on it any more.
    Lost,
}

impl<W> Replicas<W> {
    pub(super) fn disk_event(
        &mut self,
        id: DiskId,
        event: DiskEvent,
        outputs: &mut Vec<Output<W>>,
    ) {
        match (event, self.disks.get_mut(&id)) {
            (DiskEvent::Expected, _) => drop(self.expected.insert(id)),
            (DiskEvent::Listed { chunks, free_bytes, is_draining }, known) => {
                assert!(known.is_none(), "a disk is listed once");
                let mut disk = Disk::listed(id, self.node, chunks);
                disk.free_space.seen(free_bytes);
                disk.drain = is_draining.then(Default::default);
                disk.load_next(outputs);
                self.disks.insert(id, disk);
                self.expected.remove(&id);
                self.disk_changes += 1;
            }
            (DiskEvent::Lost, _) => self.lose(id, outputs),
            (_, None) => {}
            (DiskEvent::Loaded(found), Some(disk)) => {
                for &(chunk, summary) in &found {
                    assert!(disk.is_unread(chunk), "a header is asked for once");
                    disk.record(chunk, summary, false);
                }
                disk.load_next(outputs);
                for (chunk, _) in found {
                    self.drop_duplicates(chunk, None, outputs);
                }
                self.answer_stats(outputs);
            }
            (DiskEvent::Free(bytes), Some(disk)) => {
                disk.free_space.seen(bytes);
                self.drain(id, outputs);
            }
            (DiskEvent::Slow(is_slow), Some(disk)) => {
                let was_slow = core::mem::replace(&mut disk.is_slow, is_slow);
                if is_slow && !was_slow && !self.writes_slowly() {
                    // Their writers go on in new chunks, which get the other disks.
                    for replica in self.disk(id).active.values_mut() {
                        reply(replica.close("its disk is slow"), outputs);
                    }
                }
            }
            (DiskEvent::Draining(is_draining), Some(disk)) => {
                disk.drain = is_draining.then(|| disk.drain.take().unwrap_or_default());
                // What was evicted is whole again.
                self.disk_changes += u64::from(!is_draining);
                self.drain(id, outputs);
            }
        }
    }

    fn lose(&mut self, id: DiskId, outputs: &mut Vec<Output<W>>) {
        self.expected.remove(&id);
        let Some(disk) = self.disks.remove(&id) else { return };
        self.disk_changes += 1;
        for (chunk, replica) in disk.active {
            // An order to create it that comes twice must not make an empty one on another disk.
            self.overtake(chunk);
            reply(replica.abandon(&ChunkError::disk_lost(chunk, self.node)), outputs);
        }
        self.answer_stats(outputs);
    }

    /// Answers those who waited for headers that are read by now, or never will be.
    fn answer_stats(&mut self, outputs: &mut Vec<Output<W>>) {
        for (chunk, to) in core::mem::take(&mut self.stats) {
            if self.is_unread(chunk) {
                self.stats.push((chunk, to));
            } else {
                outputs.push(Output::Reply(to, self.found(chunk).map(Answer::Found)));
            }
        }
    }

    pub(super) fn disk(&mut self, id: DiskId) -> &mut Disk<W> {
        self.disks.get_mut(&id).expect("it was chosen among those in service")
    }

    /// The disks that are not being emptied.
    pub(super) fn staying(&self) -> impl Iterator<Item = &Disk<W>> + Clone {
        self.disks.values().filter(|disk| disk.drain.is_none())
    }

    fn copies_to(&self, disk: DiskId) -> impl Iterator<Item = ChunkId> {
        self.copying.iter().filter(move |(_, copy)| copy.target == disk).map(|(chunk, _)| *chunk)
    }

    /// Whether the disk has or is getting another fragment of the same stripe.
    fn has_sibling(&self, disk: &Disk<W>, chunk: ChunkId) -> bool {
        FragmentId::of_file(chunk).map(FragmentId::siblings).is_some_and(|stripe| {
            let mut all = disk.chunks_in(stripe.clone()).chain(self.copies_to(disk.id));
            all.any(|other| other != chunk && stripe.contains(&other))
        })
    }

    /// Whether there are disks, and all of them [have a sibling](Self::has_sibling).
    pub(super) fn is_taken_by_siblings(&self, chunk: ChunkId) -> bool {
        self.staying().next().is_some() && self.staying().all(|disk| self.has_sibling(disk, chunk))
    }

    /// Chooses the disk for a new file, and takes room there: the one that writes the fewest chunks, and
    /// of these the one with most room, but a slow one last. A damaged file is replaced where it is. No disk
    /// gets two fragments of one stripe.
    pub(super) fn place(&mut self, chunk: ChunkId, bytes: u64) -> Result<DiskId, ChunkError> {
        self.place_for(chunk, bytes, Filling::Data)
    }

    /// What a chunk that the leader has placed here is for. The order does not say, but a node that has reported
    /// only full disks gets none but those of compaction. A report is a second old at most, and one chunk that is
    /// taken for the wrong kind does no harm.
    pub(super) fn filling_of_new(&self, chunk: ChunkId) -> Filling {
        let is_full = self.writable_disks() == 0 && FragmentId::of_file(chunk).is_none();
        if is_full { Filling::Compaction } else { Filling::Data }
    }

    pub(super) fn place_for(
        &mut self,
        chunk: ChunkId,
        bytes: u64,
        filling: Filling,
    ) -> Result<DiskId, ChunkError> {
        let usable = self
            .staying()
            .filter(|disk| disk.free_space.has(bytes, filling) && !self.has_sibling(disk, chunk));
        let best = usable.min_by_key(|disk| {
            let writes = disk.active.len() + self.copies_to(disk.id).count();
            let room = &disk.free_space;
            (
                !disk.has(chunk),
                room.is_scarce(),
                disk.is_slow,
                writes,
                Reverse(room.chunks()),
                disk.usage().replicas,
            )
        });
        let id = best.ok_or(ChunkError::NoSpace { chunk, node: self.node })?.id;
        let has_room = self.disk(id).free_space.take(bytes, filling);
        assert!(has_room, "it was chosen for its room");
        Ok(id)
    }

    /// The disk whose file of a chunk counts. There are several after a move, and when a disk comes
    /// back whose replicas were made anew. All hold a prefix of the same bytes.
    pub(super) fn holder(&self, chunk: ChunkId) -> Option<&Disk<W>> {
        let mut files = self.disks.values().filter_map(|disk| Some((disk, disk.stat(chunk)?)));
        let first = files.next()?;
        let Some(second) = files.next() else { return Some(first.0) };
        let files = [first, second].into_iter().chain(files);
        let (_, length) = files.clone().map(|(_, it)| (it.sealed, it.length)).max()?;
        let best = files.max_by_key(|(disk, it)| {
            let content = (it.length >= length, !it.damaged, it.sealed, it.version);
            (content, disk.drain.is_none(), disk.is_fresh(chunk))
        });
        best.map(|(disk, _)| disk)
    }

    /// Whether a header of the chunk has yet to be read. Requests are refused until then, but for a
    /// [`Stat`](super::Request::Stat), which waits.
    pub fn is_unread(&self, chunk: ChunkId) -> bool {
        self.disks.values().any(|disk| disk.is_unread(chunk))
    }

    /// Where a chunk is read.
    pub fn disk_of(&self, chunk: ChunkId) -> Option<DiskId> {
        self.holder(chunk).map(|disk| disk.id)
    }

    /// Where the copy of an [`Output::Copy`] or [`Output::Move`] is to be made.
    pub fn disk_of_copy(&self, chunk: ChunkId) -> Option<DiskId> {
        self.copying.get(&chunk).map(|copy| copy.target)
    }

    /// The first replica on a disk after a chunk.
    pub fn next_on(&self, disk: DiskId, after: Option<ChunkId>) -> Option<ReplicaReport> {
        let disk = self.disks.get(&disk)?;
        disk.chunks_after(after).find_map(|chunk| disk.stat(chunk))
    }

    /// What a disk holds; nothing if it is not in service.
    pub fn disk_usage(&self, disk: DiskId) -> DiskUsage {
        let usage = self.disks.get(&disk).map(Disk::usage).unwrap_or_default();
        DiskUsage { is_empty: usage.is_empty && self.copies_to(disk).next().is_none(), ..usage }
    }

    /// How many disks take new chunks.
    pub fn writable_disks(&self) -> u32 {
        self.staying().filter(|disk| !disk.free_space.is_scarce()).count() as u32
    }

    /// Whether there are disks that take new chunks, and all of them are slow.
    pub fn writes_slowly(&self) -> bool {
        let mut writable = self.staying().filter(|disk| !disk.free_space.is_scarce()).peekable();
        writable.peek().is_some() && writable.all(|disk| disk.is_slow)
    }

    /// Whether any disk is slow.
    pub fn reads_slowly(&self) -> bool {
        self.disks.values().any(|disk| disk.is_slow)
    }

    /// What the node has free, as if it were one disk.
    pub fn free_bytes(&self) -> u64 {
        FreeSpace::sum(self.staying().map(|disk| &disk.free_space))
    }
}

#[cfg(test)]
mod tests;
