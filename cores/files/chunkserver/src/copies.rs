//! Replicas that are made from others: written beside the replicas of a disk, and installed when whole.

use alloc::vec::Vec;

use onefold_files_erasure::FragmentId;
use onefold_types::ChunkId;

use super::free_space::Filling;
use super::{
    Answer, ChunkError, CopyRequest, DiskId, Operation, Order, Output, ReplicaReport, Replicas,
};
use crate::BuildRequest;

/// Copies that a node makes for the leader at once.
const COPIES_MAX: usize = 4;

/// A copy that is under way.
pub(super) struct Copying<W> {
    pub(super) target: DiskId,
    pub(super) purpose: Purpose<W>,
}

pub(super) enum Purpose<W> {
    /// The leader waits for it.
    Ordered(Order, W),
    /// It empties another disk. The leader may have the replica removed meanwhile.
    Move { source: DiskId, is_deleted: bool },
}

impl<W> Copying<W> {
    /// The disk that it empties.
    pub(super) fn source(&self) -> Option<DiskId> {
        match self.purpose {
            Purpose::Move { source, .. } => Some(source),
            Purpose::Ordered(..) => None,
        }
    }
}

/// How far a file that is built may fill a disk. A fragment that replaces copies may take the reserve.
pub(super) fn filling_of_build(request: &BuildRequest) -> Filling {
    let is_fragment = FragmentId::of_file(request.copy.at.chunk).is_some();
    if is_fragment && request.source.coding.is_none() { Filling::Compaction } else { Filling::Data }
}

impl<W> Replicas<W> {
    /// Whether a copy is being made or installed. A second one would write into its file.
    pub(super) fn is_copying(&self, chunk: ChunkId) -> bool {
        self.copying.contains_key(&chunk)
            || self.disks.values().any(|disk| disk.is_being_installed(chunk))
    }

    /// Whether the copy is to be made now; if not, the leader has its answer.
    pub(super) fn accept_copy(
        &mut self,
        request: &CopyRequest,
        filling: Filling,
        to: W,
        outputs: &mut Vec<Output<W>>,
    ) -> bool {
        let placed = self.begin_copy(request, filling);
        let Ok(Some(target)) = placed else {
            outputs.push(Output::Reply(to, placed.map(|_| Answer::Done)));
            return false;
        };
        let purpose = Purpose::Ordered(request.order, to);
        self.copying.insert(request.at.chunk, Copying { target, purpose });
        true
    }

    /// The disk for a copy; none when the node has the whole chunk already.
    fn begin_copy(
        &mut self,
        request: &CopyRequest,
        filling: Filling,
    ) -> Result<Option<DiskId>, ChunkError> {
        self.adopt_term(request.order.term)?;
        let chunk = request.at.chunk;
        if let Some(ReplicaReport { length, sealed, damaged, .. }) = self.stat(chunk)
            && sealed
            && length == request.length
            && !damaged
        {
            self.note_order(chunk, request.order);
            return Ok(None);
        }
        if self.is_copying(chunk) {
            return Err(self.refuse(chunk, "it is being copied already"));
        }
        if self.copying.values().filter(|copy| copy.source().is_none()).count() >= COPIES_MAX {
            return Err(self.refuse(chunk, "this node makes as many copies as it may"));
        }
        if self.is_taken_by_siblings(chunk) {
            return Err(self.refuse(chunk, "each disk still has another fragment of it"));
        }
        self.place_for(chunk, request.length, filling).map(Some)
    }

    pub(super) fn copied(
        &mut self,
        chunk: ChunkId,
        mut result: Result<(), ChunkError>,
        outputs: &mut Vec<Output<W>>,
    ) {
        let Copying { target, purpose } =
            self.copying.remove(&chunk).expect("a copy was asked for");
        if !self.disks.contains_key(&target) {
            result = Err(ChunkError::disk_lost(chunk, self.node));
        }
        match (purpose, result) {
            (Purpose::Ordered(order, to), Ok(())) => {
                self.note_order(chunk, order);
                self.disk(target).ask(chunk, Operation::Install, Some(to), outputs);
            }
            (Purpose::Ordered(_, to), Err(error)) => outputs.push(Output::Reply(to, Err(error))),
            // Once this is durable, the source's file is a duplicate.
            (Purpose::Move { source, is_deleted }, Ok(())) => {
                self.disk(target).ask(chunk, Operation::Install, None, outputs);
                if is_deleted {
                    self.disk(target).ask(chunk, Operation::Delete, None, outputs);
                }
                self.drain(source, outputs);
            }
            (Purpose::Move { source, .. }, Err(_)) => self.evict(source, chunk),
        }
    }
}
