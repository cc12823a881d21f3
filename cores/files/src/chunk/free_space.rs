//! The room that chunks leave on a disk. It belongs to the node's log and table, without which the
//! node stops: a full disk shall keep new data away, and nothing else.

/// Bytes that chunks leave free. The leader places no chunks from twice as much on, but those that
/// are open may still grow.
const LEFT_BYTES: u64 = 256 << 20;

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
    pub(super) fn take(&mut self, bytes: u64) -> bool {
        let rest = self.free_bytes.checked_sub(bytes).filter(|rest| *rest >= LEFT_BYTES);
        self.free_bytes = rest.unwrap_or(self.free_bytes);
        rest.is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chunks_leave_room_for_what_the_node_needs() {
        let mut room = FreeSpace::default();
        assert!(room.take(1 << 40), "nobody has looked yet");
        room.seen(LEFT_BYTES + 100);
        assert!(room.take(60) && room.take(40));
        assert!(!room.take(1));
        room.seen(LEFT_BYTES + 1);
        assert!(room.take(1));
    }
}
