//! Records for the tests of the crates above this one.

use onefold_types::limits::CHUNK_BYTES_MAX;
use onefold_types::{ChunkVersion, NodeId, Timestamp};

use crate::{ChunkRecord, ChunkState};

/// A whole chunk of 64 MiB on these nodes, to which one file refers.
pub fn sealed(replicas: &[NodeId]) -> ChunkRecord {
    ChunkRecord {
        version: ChunkVersion(2),
        state: ChunkState::Sealed,
        replicas: replicas.to_vec(),
        primary: NodeId(1),
        writer: NodeId(1),
        length: CHUNK_BYTES_MAX,
        committed_end: 0,
        references: 1,
        referenced_bytes: 90,
        unreferenced_since: Timestamp::ZERO,
    }
}
