//! Moving a damaged or open replica off a disk that drains. Its header and checksums are copied as they are, so the
//! blocks that fail on the old disk fail on the new one, and all others can still be read.

use std::ops::Range;
use std::sync::Arc;

use onefold_files_chunkserver::{ChunkError, DATA_AT, ReplicaReport};
use onefold_types::limits::CHUNK_BLOCK_BYTES;

use super::disk::Disk;
use super::file::ChunkFile;

/// Blocks that are given up because the disk cannot read them. More suggest a fault of the whole disk, which may pass.
const UNREADABLE_BLOCKS_MAX: usize = 16;

/// How often a block is tried before it is given up.
const ATTEMPTS: usize = 3;

/// Makes a durable copy beside the replicas of `target`.
pub(super) async fn copy(
    source: &Arc<Disk>,
    target: &Arc<Disk>,
    replica: ReplicaReport,
) -> Result<(), ChunkError> {
    let ReplicaReport { chunk, version, length, sealed, damaged } = replica;
    let original = source.run(chunk, move |files| files.file(chunk)).await?;
    let sized = original.clone();
    let size = source.run(chunk, move |_| sized.size()).await?;
    // Behind the end of an open replica may lie an append that only a seal can judge.
    let end = if sealed { size.min(DATA_AT + length) } else { size };
    let copy = Arc::new(target.run(chunk, move |files| files.start_copy(chunk, version)).await?);
    let starts = (DATA_AT..end).step_by(CHUNK_BLOCK_BYTES as usize);
    let blocks = starts.map(|start| start..end.min(start + CHUNK_BLOCK_BYTES));
    let ranges: Vec<_> = std::iter::once(0..DATA_AT).chain(blocks).collect();
    let mut unreadable = 0;
    for range in ranges {
        let Range { start, end } = range;
        let original = original.clone();
        let bytes = match source.run(chunk, move |_| read(&original, &range)).await {
            Err(ChunkError::Corrupt { .. }) if damaged && unreadable < UNREADABLE_BLOCKS_MAX => {
                unreadable += 1;
                vec![0; (end - start) as usize]
            }
            read => read?,
        };
        let copy = copy.clone();
        target.run(chunk, move |_| copy.write_unverified(start, &bytes)).await?;
    }
    target.run(chunk, move |files| files.finish_verbatim_copy(&copy, replica)).await
}

fn read(file: &ChunkFile, range: &Range<u64>) -> Result<Vec<u8>, ChunkError> {
    let attempt = || file.read_unverified(range.start, (range.end - range.start) as usize);
    (1..ATTEMPTS).find_map(|_| attempt().ok()).map_or_else(attempt, Ok)
}
