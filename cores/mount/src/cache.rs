//! Which blocks a cache on the local disk has, and which of them go when it is full.

use alloc::collections::BTreeMap;
use core::ops::Range;

/// The most that a block has. Reading ahead asks for the same ranges.
pub const CACHE_BLOCK_BYTES: u64 = crate::read::BLOCK_BYTES;

/// Bounds the memory of the index, and the files in one directory.
const BLOCKS_MAX: usize = 4 << 20;

/// The unit in which a local file system gives out space. One more is counted for a block's checksums, inode and name.
const PAGE_BYTES: u64 = 4096;

/// One block of one state of a file. Its bytes never change.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct BlockId {
    /// A hash of that state, and of the block's offset.
    pub hash: u128,
    /// Its bytes, at most [`CACHE_BLOCK_BYTES`].
    pub length: u32,
}

impl BlockId {
    /// What it takes of the cache.
    pub fn disk_bytes(&self) -> u64 {
        u64::from(self.length).next_multiple_of(PAGE_BYTES) + PAGE_BYTES
    }
}

/// The range of the block in which an offset lies, in a file of some size.
pub fn block_around(offset: u64, size: u64) -> Range<u64> {
    let start = offset - offset % CACHE_BLOCK_BYTES;
    start..size.min(start + CACHE_BLOCK_BYTES)
}

/// The blocks of a cache, in the order of their last use.
pub struct CacheIndex {
    bytes_max: u64,
    bytes: u64,
    uses: u64,
    last_use: BTreeMap<BlockId, u64>,
    by_use: BTreeMap<u64, BlockId>,
}

impl CacheIndex {
    /// An empty one, whose blocks may take so much of the disk.
    pub fn new(bytes_max: u64) -> Self {
        Self { bytes_max, bytes: 0, uses: 0, last_use: BTreeMap::new(), by_use: BTreeMap::new() }
    }

    /// Whether it has a block, which then goes last.
    pub fn touch(&mut self, block: BlockId) -> bool {
        let Some(last_use) = self.last_use.get_mut(&block) else { return false };
        self.by_use.remove(last_use);
        self.uses += 1;
        *last_use = self.uses;
        self.by_use.insert(self.uses, block);
        true
    }

    /// Whether a block fits beside the others.
    pub fn has_room_for(&self, block: BlockId) -> bool {
        self.last_use.len() < BLOCKS_MAX && self.bytes + block.disk_bytes() <= self.bytes_max
    }

    /// The block that has not been used for the longest time.
    pub fn oldest(&self) -> Option<BlockId> {
        self.by_use.values().next().copied()
    }

    /// Adds a block.
    ///
    /// # Panics
    /// If it has the block, or no room for it.
    pub fn insert(&mut self, block: BlockId) {
        assert!(self.has_room_for(block), "a cache stays within its bounds");
        self.uses += 1;
        let former = self.last_use.insert(block, self.uses);
        assert!(former.is_none(), "a block is counted once");
        self.by_use.insert(self.uses, block);
        self.bytes += block.disk_bytes();
    }

    /// Forgets a block, if it has it.
    pub fn remove(&mut self, block: BlockId) {
        if let Some(last_use) = self.last_use.remove(&block) {
            self.by_use.remove(&last_use);
            self.bytes -= block.disk_bytes();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_block_that_was_used_longest_ago_makes_room() {
        let [first, second, third] = [1, 2, 3].map(|hash| BlockId { hash, length: 1 });
        let mut index = CacheIndex::new(2 * first.disk_bytes());
        index.insert(first);
        index.insert(second);
        assert!(index.touch(first));
        assert!(!index.has_room_for(third));
        assert_eq!(index.oldest(), Some(second));

        index.remove(second);
        assert!(index.has_room_for(third));
        assert!(!index.touch(second));
    }

    #[test]
    fn the_last_block_ends_with_its_file() {
        let size = CACHE_BLOCK_BYTES + 5;
        assert_eq!(block_around(CACHE_BLOCK_BYTES - 1, size), 0..CACHE_BLOCK_BYTES);
        assert_eq!(block_around(CACHE_BLOCK_BYTES + 1, size), CACHE_BLOCK_BYTES..size);
    }
}
