//! What other nodes read from this one. The leader moves chunks that are read much away from nodes
//! that have more to do than others.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use onefold_types::ChunkId;
use serde::{Deserialize, Serialize};

/// Chunks that are named to the leader.
const CHUNKS_MAX: usize = 32;

/// Bytes that other nodes read since the leader was told last.
#[derive(Debug, Default)]
pub struct Demand(BTreeMap<ChunkId, u64>);

/// Bytes that other nodes read of this one, as a heartbeat reports them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Served {
    /// Of all chunks.
    pub bytes: u64,
    /// Of those that were read most.
    pub chunks: Vec<(ChunkId, u64)>,
}

impl Demand {
    /// Counts bytes that another node got.
    pub fn add(&mut self, chunk: ChunkId, bytes: u64) {
        *self.0.entry(chunk).or_default() += bytes;
    }

    /// What was counted; from now on it starts anew.
    pub fn take(&mut self) -> Served {
        let mut chunks: Vec<_> = core::mem::take(&mut self.0).into_iter().collect();
        let bytes = chunks.iter().map(|(_, bytes)| bytes).sum();
        chunks.sort_by_key(|(_, bytes)| core::cmp::Reverse(*bytes));
        chunks.truncate(CHUNKS_MAX);
        Served { bytes, chunks }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_chunks_that_are_read_most_are_named() {
        let mut demand = Demand::default();
        (1..=40).for_each(|chunk| demand.add(ChunkId(chunk), chunk));
        demand.add(ChunkId(7), 100);
        let served = demand.take();
        assert_eq!(served.bytes, 40 * 41 / 2 + 100);
        assert_eq!(served.chunks.len(), CHUNKS_MAX);
        assert_eq!(served.chunks[..2], [(ChunkId(7), 107), (ChunkId(40), 40)]);
        assert_eq!(demand.take(), Served::default());
    }
}
