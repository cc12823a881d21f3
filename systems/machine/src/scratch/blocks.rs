//! The blocks of the file system, each of which is one chunk of its image.

use std::collections::BTreeSet;
use std::sync::Arc;

use onefold_pair::Chunk;
use onefold_pair::limits::CHUNK_BYTES;
use serde::{Deserialize, Serialize};

use super::FileError;

/// Most blocks, whatever the limit is: 16 GiB. The numbers of rows then fit in 31 bits.
const BLOCKS_MAX: usize = 1 << 20;

static ZEROS: [u8; CHUNK_BYTES] = [0; CHUNK_BYTES];

/// The place of a block among the chunks of an image.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Slot(pub(super) u32);

#[derive(Debug)]
enum Block {
    /// As in the last image. `None` has only zeros.
    Clean(Option<Arc<Chunk>>),
    /// Written since the last image.
    Dirty(Box<[u8]>),
}

impl Block {
    fn bytes(&self) -> &[u8] {
        match self {
            Self::Clean(None) => &ZEROS,
            Self::Clean(Some(chunk)) => chunk.bytes(),
            Self::Dirty(bytes) => bytes,
        }
    }

    fn freeze(&mut self) -> Option<Arc<Chunk>> {
        match self {
            Self::Clean(chunk) => chunk.clone(),
            Self::Dirty(bytes) => {
                let chunk = (**bytes != ZEROS).then(|| Arc::new(Chunk::new(bytes)));
                *self = Self::Clean(chunk.clone());
                chunk
            }
        }
    }
}

/// All blocks. Free ones have only zeros, and the last one is in use.
#[derive(Debug)]
pub(super) struct Blocks {
    slots: Vec<Block>,
    free: BTreeSet<Slot>,
    used_max: usize,
}

impl Default for Blocks {
    fn default() -> Self {
        Self { slots: Vec::new(), free: BTreeSet::new(), used_max: BLOCKS_MAX }
    }
}

impl Blocks {
    /// The chunks of an image, all free until they are [claimed](Self::claim).
    pub(super) fn unclaimed(chunks: &[Option<Arc<Chunk>>]) -> Option<Self> {
        let are_whole = chunks.iter().flatten().all(|chunk| chunk.bytes().len() == CHUNK_BYTES);
        (are_whole && chunks.len() <= BLOCKS_MAX).then(|| Self {
            slots: chunks.iter().cloned().map(Block::Clean).collect(),
            free: (0..chunks.len() as u32).map(Slot).collect(),
            used_max: BLOCKS_MAX,
        })
    }

    /// Marks a block of an image as used. `None` if it is missing, or was claimed before.
    pub(super) fn claim(&mut self, slot: Slot) -> Option<&[u8]> {
        self.free.remove(&slot).then(|| self.read(slot))
    }

    /// Ends the claims. `None` if a block that nothing has claimed holds data.
    pub(super) fn finish_claims(&mut self) -> Option<()> {
        self.free.iter().all(|slot| self.is_hole(*slot)).then(|| self.trim())
    }

    fn is_hole(&self, slot: Slot) -> bool {
        matches!(self.slots[slot.0 as usize], Block::Clean(None))
    }

    fn used(&self) -> usize {
        self.slots.len() - self.free.len()
    }

    pub(super) fn bytes(&self) -> u64 {
        self.used() as u64 * CHUNK_BYTES as u64
    }

    pub(super) fn set_limit(&mut self, bytes: u64) {
        self.used_max = (bytes / CHUNK_BYTES as u64).min(BLOCKS_MAX as u64) as usize;
    }

    /// An operation asks for all its new blocks before it changes anything.
    pub(super) fn require_room(&self, blocks: usize) -> Result<(), FileError> {
        if blocks > self.used_max.saturating_sub(self.used()) {
            return Err(FileError::NoSpace);
        }
        Ok(())
    }

    /// A block of zeros.
    pub(super) fn allocate(&mut self) -> Slot {
        assert!(self.used() < self.used_max, "room is required before it is taken");
        self.free.pop_first().unwrap_or_else(|| {
            self.slots.push(Block::Clean(None));
            Slot(self.slots.len() as u32 - 1)
        })
    }

    pub(super) fn release(&mut self, slot: Slot) {
        self.slots[slot.0 as usize] = Block::Clean(None);
        let was_used = self.free.insert(slot);
        assert!(was_used, "a block has one owner");
        self.trim();
    }

    fn trim(&mut self) {
        while self.free.last().is_some_and(|slot| slot.0 as usize + 1 == self.slots.len()) {
            self.free.pop_last();
            self.slots.pop();
        }
    }

    pub(super) fn read(&self, slot: Slot) -> &[u8] {
        self.slots[slot.0 as usize].bytes()
    }

    /// Only the first write after an image copies the block.
    pub(super) fn write(&mut self, slot: Slot) -> &mut [u8] {
        let block = &mut self.slots[slot.0 as usize];
        if matches!(block, Block::Clean(_)) {
            *block = Block::Dirty(block.bytes().into());
        }
        let Block::Dirty(bytes) = block else { unreachable!("the block was just copied") };
        bytes
    }

    pub(super) fn chunks(&mut self) -> Vec<Option<Arc<Chunk>>> {
        self.slots.iter_mut().map(Block::freeze).collect()
    }
}
