//! The room that chunks leave on a disk. It belongs to the node's log and table, and to compaction, which has to
//! write before it frees anything: a full disk shall keep new data away, and nothing else.

use onefold_types::limits::CHUNK_BYTES_MAX;

/// Bytes that chunks leave free. The leader places no chunks from twice as much on, but those that
/// are open may still grow.
const LEFT_BYTES: u64 = 256 << 20;

/// With no more than this free, a disk gets a new chunk only if no other one can.
const SCARCE_BYTES: u64 = 2 * LEFT_BYTES;

/// Bytes that even compaction leaves free.
pub const COMPACTION_LEFT_BYTES: u64 = 32 << 20;

/// What a chunk is written for, which decides how far it may fill a disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Filling {
    /// New data, and copies.
    Data,
    /// What frees more than it takes: the live bytes of other chunks in a cluster that is full, and fragments that
    /// replace copies.
    Compaction,
}

/// What chunks may still take, as far as is known: what was free when somebody looked, less what they
/// took since.
#[derive(Debug)]
pub(super) struct FreeSpace {
    free_bytes: u64,
}

impl Default for FreeSpace {
    /// All that anybody wants, until somebody has looked.
    fn default() -> Self {
        Self { free_bytes: u64::MAX }
    }
}

impl FreeSpace {
    /// Notes what the disk has free.
    pub(super) fn seen(&mut self, free_bytes: u64) {
        self.free_bytes = free_bytes;
    }

    /// Takes room for a chunk's bytes; says whether there is as much.
    #[must_use]
    pub(super) fn take(&mut self, bytes: u64, filling: Filling) -> bool {
        let has_room = self.has(bytes, filling);
        if has_room {
            self.free_bytes -= bytes;
        }
        has_room
    }

    pub(super) fn has(&self, bytes: u64, filling: Filling) -> bool {
        let left_bytes = match filling {
            Filling::Data => LEFT_BYTES,
            Filling::Compaction => COMPACTION_LEFT_BYTES,
        };
        self.free_bytes.saturating_sub(bytes) >= left_bytes
    }

    pub(super) fn is_scarce(&self) -> bool {
        self.free_bytes <= SCARCE_BYTES
    }

    /// What is free, in whole chunks.
    pub(super) fn chunks(&self) -> u64 {
        self.free_bytes / CHUNK_BYTES_MAX
    }

    /// The free bytes of several disks. The leader sets one reserve aside for a node, so those of the
    /// other disks are left out: a dozen full ones must not add up to room.
    pub(super) fn sum<'a>(disks: impl Iterator<Item = &'a Self> + Clone) -> u64 {
        let free = disks.map(|disk| disk.free_bytes);
        let reserve = free.clone().max().unwrap_or(0).min(SCARCE_BYTES);
        free.map(|bytes| bytes.saturating_sub(SCARCE_BYTES)).fold(reserve, u64::saturating_add)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_leave_room_for_what_the_node_needs() {
        let mut room = FreeSpace::default();
        assert!(room.take(1 << 40, Filling::Data), "nobody has looked yet");
        room.seen(LEFT_BYTES + 100);
        assert!(room.take(60, Filling::Data) && room.take(40, Filling::Data));
        assert!(!room.take(1, Filling::Data));
        room.seen(LEFT_BYTES + 1);
        assert!(room.take(1, Filling::Data));
    }
}
