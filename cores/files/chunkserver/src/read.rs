//! How a replica is asked for bytes, by readers and by the master alike.

use onefold_files_api::content::Extent;
use onefold_files_layout::{ChunkRecord, ChunkState};
use onefold_types::ChunkVersion;

use crate::{At, ReadRequest};

/// What a replica of a chunk with this record is asked for a piece.
pub fn request(piece: Extent, record: &ChunkRecord) -> ReadRequest {
    let version = match record.state {
        ChunkState::Sealed => record.version,
        // Every replica in the record has what is committed, fenced already or not.
        ChunkState::Open | ChunkState::Sealing => ChunkVersion::ZERO,
    };
    let at = At { chunk: piece.chunk, version };
    ReadRequest { at, offset: piece.offset.into(), length: piece.length }
}
