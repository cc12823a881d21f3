//! What the namespace stores of a chunk. The order of variants and fields is the format of its rows.

use alloc::vec::Vec;

use onefold_types::{ChunkVersion, NodeId, Timestamp};
use serde::{Deserialize, Serialize};

/// The life of a chunk: open for appends, then (fenced by a new version) being sealed, then sealed
/// for good.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum ChunkState {
    /// A writer appends through the primary.
    Open,
    /// The leader finds out which length all survivors have.
    Sealing,
    /// Its length is known and never changes.
    Sealed,
}

/// One chunk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ChunkRecord {
    /// Raised through the log before any lease or seal relies on it.
    pub version: ChunkVersion,
    /// Where it is in its life.
    pub state: ChunkState,
    /// The nodes whose replicas hold every acknowledged byte, ascending.
    pub replicas: Vec<NodeId>,
    /// Who orders the appends while it is open.
    pub primary: NodeId,
    /// Whose files go into it while it is open.
    pub writer: NodeId,
    /// Bytes of data once it is sealed, else zero.
    pub length: u64,
    /// The end of the last byte that a file refers to: a seal never cuts below it.
    pub committed_end: u64,
    /// Extents of files and parts that lie in it, and groups that have pinned it.
    pub references: u64,
    /// Bytes of all these extents.
    pub referenced_bytes: u64,
    /// Since when it is sealed and without references.
    pub unreferenced_since: Timestamp,
}

/// Writers touch the chunks of unfinished files every minute: what had no reference for so long belongs to
/// files that are gone.
const GONE_AFTER_MS: u64 = 180_000;

impl ChunkRecord {
    /// Whether it only waits for its removal: then no more copies are made of it.
    pub fn is_gone(&self, now: Timestamp) -> bool {
        self.state == ChunkState::Sealed
            && self.references == 0
            && now.0.saturating_sub(self.unreferenced_since.0) > GONE_AFTER_MS
    }

    /// Whether most of its bytes are of files that are gone. Its space comes back when the others are
    /// moved elsewhere.
    pub fn is_sparse(&self) -> bool {
        let is_used = self.state == ChunkState::Sealed && self.referenced_bytes > 0;
        is_used && self.referenced_bytes < self.length / 2
    }
}
