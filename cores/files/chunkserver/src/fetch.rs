//! Fetching a chunk's bytes from whichever replicas still have them.

use alloc::vec::Vec;

use bytes::{Bytes, BytesMut};
use onefold_types::NodeId;
use onefold_types::limits::CHUNK_BLOCK_BYTES;

use super::{ChunkError, ReadRequest};

/// A piece of the copy that `node` makes, from the first of the sources that gives it.
///
/// # Errors
/// When none of them gives one of its blocks.
pub async fn fetch<F: Future<Output = Result<Bytes, ChunkError>>>(
    node: NodeId,
    sources: &[NodeId],
    piece: ReadRequest,
    read: impl Fn(NodeId, ReadRequest) -> F,
) -> Result<Bytes, ChunkError> {
    let read = &read;
    let from_any = |request| async move {
        let mut problem = ChunkError::NotFound { chunk: piece.at.chunk, node };
        for &source in sources {
            match read(source, request).await {
                Ok(bytes) => return Ok(bytes),
                Err(error) => problem = problem.or(error),
            }
        }
        Err(problem)
    };
    around_damage(piece, from_any).await
}

/// Reads a piece whole, or else block by block: every replica may be damaged, each in another one.
///
/// # Errors
/// That of `from_any`, when it gives neither the whole piece nor one of its blocks.
pub async fn around_damage<F: Future<Output = Result<Bytes, ChunkError>>>(
    piece: ReadRequest,
    from_any: impl Fn(ReadRequest) -> F,
) -> Result<Bytes, ChunkError> {
    match from_any(piece).await {
        Err(ChunkError::Corrupt { .. }) if blocks(&piece).len() > 1 => {}
        other => return other,
    }
    let mut bytes = BytesMut::with_capacity(piece.length as usize);
    for block in blocks(&piece) {
        bytes.extend_from_slice(&from_any(block).await?);
    }
    Ok(bytes.freeze())
}

/// The same bytes in pieces that end where blocks do: each is verified by one checksum.
fn blocks(request: &ReadRequest) -> Vec<ReadRequest> {
    let end = request.offset + u64::from(request.length);
    let mut blocks = Vec::new();
    let mut offset = request.offset;
    while offset < end {
        let next = (offset / CHUNK_BLOCK_BYTES + 1) * CHUNK_BLOCK_BYTES;
        let length = (next.min(end) - offset) as u32;
        blocks.push(ReadRequest { at: request.at, offset, length });
        offset += u64::from(length);
    }
    blocks
}

#[cfg(test)]
mod tests {
    use onefold_types::{ChunkId, ChunkVersion};

    use super::*;
    use crate::At;

    #[test]
    fn blocks_cover_a_piece_and_end_at_their_borders() {
        let at = At { chunk: ChunkId(1), version: ChunkVersion(1) };
        let block = CHUNK_BLOCK_BYTES;
        let request = ReadRequest { at, offset: block - 10, length: 2 * block as u32 };
        let found: Vec<_> = blocks(&request).iter().map(|it| (it.offset, it.length)).collect();
        let expected = [(block - 10, 10), (block, block as u32), (2 * block, block as u32 - 10)];
        assert_eq!(found, expected);
    }
}
