//! Stored bytes, written anew: for compaction, and to join short extents.

use std::sync::Arc;

use bytes::BytesMut;
use futures::{StreamExt, TryStreamExt, stream};

use super::PieceWriter;
use crate::api::FilesError;
use crate::api::limits::PIECE_BYTES_MAX;
use crate::content::{Content, Extent, extents_in, pieces};
use crate::read::ChunkReader;

/// Each of up to a piece.
const READS_AT_ONCE: usize = 4;

/// Stores the bytes of extents behind each other, and says where each is then. Short ones share an append.
pub(crate) async fn copy_extents(
    reader: &ChunkReader,
    extents: &[Extent],
    writer: &mut PieceWriter,
) -> Result<Vec<Vec<Extent>>, FilesError> {
    let (_, parts) = pieces(Content::in_chunks(extents.to_vec()).into(), 0..u64::MAX);
    let mut reads = stream::iter(parts).map(|it| reader.read(it)).buffered(READS_AT_ONCE).boxed();
    let mut gathered = BytesMut::new();
    while let Some(bytes) = reads.try_next().await? {
        gathered.extend_from_slice(&bytes);
        if gathered.len() >= PIECE_BYTES_MAX {
            writer.submit(gathered.split_to(PIECE_BYTES_MAX).freeze()).await?;
        }
    }
    writer.submit_all(gathered.freeze()).await?;
    let (stored, mut end) = (Arc::new(writer.settle().await?), 0);
    let copy = |extent: &Extent| {
        end += u64::from(extent.length);
        extents_in(&stored, end - u64::from(extent.length)..end)
    };
    Ok(extents.iter().map(copy).collect())
}
