//! Several files of one chunk on a node: after a move, and when a disk comes back or is taken over.
//!
//! A header does not show a block that has rotted. So the file that counts is read to its end before another one is
//! removed, one chunk at a time. If all are damaged, all stay, and a reader takes each block where it is intact.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use onefold_types::ChunkId;

use super::disk::Disk;
use super::{DiskId, Operation, Output, ReplicaReport, Replicas};

/// The chunks whose duplicates wait for a verification.
#[derive(Default)]
pub(super) struct Duplicates {
    waiting: BTreeSet<ChunkId>,
    is_verifying: bool,
}

impl<W> Replicas<W> {
    /// Removes the other files of a chunk, once the one that counts is sealed, durable and found intact. `intact` is a
    /// disk whose file was just written or verified. A damaged or open file replaces only its like on a disk that drains.
    pub(super) fn drop_duplicates(
        &mut self,
        chunk: ChunkId,
        intact: Option<DiskId>,
        outputs: &mut Vec<Output<W>>,
    ) {
        let Some((holder, kept)) = self.holder_among_duplicates(chunk) else { return };
        let mut others = self.disks.values().filter(|disk| disk.id != holder && disk.has(chunk));
        // The further bytes of a longer file may have been acknowledged in another history.
        let is_longer =
            |disk: &Disk<W>| disk.stat(chunk).is_some_and(|other| other.length > kept.length);
        if others.clone().any(|disk| disk.drain.is_none() && is_longer(disk)) {
            return;
        }
        if !kept.sealed || kept.damaged {
            if others.all(|disk| disk.drain.is_some() && disk.stat(chunk) == Some(kept)) {
                self.delete_except(chunk, holder, outputs);
            }
        } else if intact == Some(holder) {
            self.delete_except(chunk, holder, outputs);
        } else {
            self.duplicates.waiting.insert(chunk);
            self.verify_next(outputs);
        }
    }

    /// Takes in the result of an [`Output::Verify`].
    pub(super) fn verified(
        &mut self,
        chunk: ChunkId,
        intact: Option<DiskId>,
        outputs: &mut Vec<Output<W>>,
    ) {
        self.duplicates.is_verifying = false;
        // A damaged file comes here again when it is marked.
        if intact.is_some() {
            self.drop_duplicates(chunk, intact, outputs);
        }
        self.verify_next(outputs);
    }

    fn verify_next(&mut self, outputs: &mut Vec<Output<W>>) {
        while !self.duplicates.is_verifying
            && let Some(chunk) = self.duplicates.waiting.pop_first()
        {
            if let Some((disk, replica)) = self.holder_among_duplicates(chunk)
                && replica.sealed
                && !replica.damaged
            {
                self.duplicates.is_verifying = true;
                outputs.push(Output::Verify { disk, replica });
            }
        }
    }

    /// The file that counts, if there are several and all are at rest.
    fn holder_among_duplicates(&self, chunk: ChunkId) -> Option<(DiskId, ReplicaReport)> {
        let mut holders = self.disks.values().filter(|disk| disk.has(chunk));
        let count = holders.clone().count();
        if count < 2 || holders.any(|disk| disk.is_busy(chunk) || disk.is_unread(chunk)) {
            return None;
        }
        let holder = self.holder(chunk)?;
        Some((holder.id, holder.stat(chunk)?))
    }

    pub(super) fn delete_except(
        &mut self,
        chunk: ChunkId,
        kept: DiskId,
        outputs: &mut Vec<Output<W>>,
    ) {
        for disk in self.disks.values_mut().filter(|disk| disk.id != kept && disk.has(chunk)) {
            disk.ask(chunk, Operation::Delete, None, outputs);
        }
    }

    /// The disks beside this one that have a file of a chunk.
    pub fn disks_with_duplicates(&self, chunk: ChunkId, beside: DiskId) -> Vec<DiskId> {
        let others = self.disks.values().filter(|disk| disk.id != beside);
        others.filter(|disk| disk.stat(chunk).is_some()).map(|disk| disk.id).collect()
    }
}
