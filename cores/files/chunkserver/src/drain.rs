//! Emptying a disk. Its replicas move to the node's other disks, one at a time, and the leader hears nothing
//! of that. One that cannot is *evicted*: reported as damaged while it stays readable, so that the leader
//! seals its chunk if that is open, and else has it made on another node.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;

use onefold_types::ChunkId;

use super::copies::{Copying, Purpose};
use super::{DiskId, Output, Replicas};

/// Replicas of a disk that are evicted at once. To the leader each is a chunk that lacks a replica.
pub(super) const EVICTED_MAX: usize = 64;

/// Replicas that one step looks at in search of one that can move.
const SEARCHED_MAX: usize = 1000;

/// A drain goes round and round its disk, since what cannot move now may be able to later.
#[derive(Default)]
pub(super) struct Drain {
    after: Option<ChunkId>,
    pub(super) evicted: BTreeSet<ChunkId>,
}

impl<W> Replicas<W> {
    /// Begins the next move off a disk, if it drains and none is under way.
    pub(super) fn drain(&mut self, source: DiskId, outputs: &mut Vec<Output<W>>) {
        let is_moving = self.copying.values().any(|copy| copy.source() == Some(source));
        // Disks that are merely not mounted yet shall not send everything to other nodes.
        if is_moving || !self.expected.is_empty() || self.staying().next().is_none() {
            return;
        }
        for _ in 0..SEARCHED_MAX {
            let Some(chunk) = self.next_to_drain(source) else { return };
            self.drop_duplicates(chunk, None, outputs);
            if self.is_unread(chunk)
                || self.is_copying(chunk)
                || self.disk_of(chunk) != Some(source)
            {
                continue;
            }
            // A damaged one moves too: its intact blocks may exist nowhere else.
            let Some(replica) = self.disk(source).stat(chunk) else { continue };
            // So does an open one that has no writer. If it is an orphan, no leader will ever seal it.
            let may_grow = !replica.sealed && self.disk(source).active.contains_key(&chunk);
            if !may_grow && let Ok(target) = self.place(chunk, replica.length) {
                let purpose = Purpose::Move { source, is_deleted: false };
                self.copying.insert(chunk, Copying { target, purpose });
                return outputs.push(Output::Move(replica));
            }
            if replica.sealed || !replica.damaged {
                self.evict(source, chunk);
            }
        }
    }

    /// Nothing at the end of each round.
    fn next_to_drain(&mut self, source: DiskId) -> Option<ChunkId> {
        let disk = self.disks.get_mut(&source)?;
        let next = disk.chunks_after(disk.drain.as_ref()?.after).next();
        disk.drain.as_mut()?.after = next;
        next
    }

    pub(super) fn evict(&mut self, source: DiskId, chunk: ChunkId) {
        if let Some(disk) = self.disks.get_mut(&source).filter(|disk| disk.has(chunk))
            && let Some(drain) = disk.drain.as_mut().filter(|it| it.evicted.len() < EVICTED_MAX)
        {
            drain.evicted.insert(chunk);
        }
    }
}
