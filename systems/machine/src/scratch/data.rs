//! The contents of files.

use std::iter;
use std::ops::Range;

use onefold_pair::limits::CHUNK_BYTES;

use super::blocks::Slot;
use super::records::{Extent, InodeId};
use super::{FileError, SCRATCH_FILE_BYTES_MAX, Scratch};

pub(super) const BLOCK_BYTES: u64 = CHUNK_BYTES as u64;

/// The part of a read or write that falls into one block.
struct Span {
    block: u32,
    in_block: Range<usize>,
    in_buffer: Range<usize>,
}

fn spans(offset: u64, length: usize) -> impl Iterator<Item = Span> {
    let mut done = 0;
    iter::from_fn(move || {
        let position = offset + done as u64;
        let start = (position % BLOCK_BYTES) as usize;
        let count = (CHUNK_BYTES - start).min(length - done);
        let block = (position / BLOCK_BYTES) as u32;
        let span = Span { block, in_block: start..start + count, in_buffer: done..done + count };
        done += count;
        (count > 0).then_some(span)
    })
}

impl Scratch {
    fn slot(&self, id: InodeId, block: u32) -> Option<Slot> {
        let row = self.index.extents.get(&(id, block))?;
        Some(self.extents[*row].slot)
    }

    pub(super) fn read_data(&self, id: InodeId, offset: u64, most: usize) -> Vec<u8> {
        let available = self.inodes[id.0].size.saturating_sub(offset);
        let length = available.min(most as u64) as usize;
        let mut bytes = Vec::with_capacity(length);
        for span in spans(offset, length) {
            match self.slot(id, span.block) {
                Some(slot) => bytes.extend_from_slice(&self.blocks.read(slot)[span.in_block]),
                None => bytes.resize(span.in_buffer.end, 0),
            }
        }
        bytes
    }

    /// Writes all bytes, or none.
    pub(super) fn write_data(
        &mut self,
        id: InodeId,
        offset: u64,
        bytes: &[u8],
        now_ns: u64,
    ) -> Result<(), FileError> {
        self.allocate_data(id, offset, bytes.len() as u64, now_ns)?;
        for span in spans(offset, bytes.len()) {
            let slot = self.slot(id, span.block).expect("the range has no holes");
            self.blocks.write(slot)[span.in_block].copy_from_slice(&bytes[span.in_buffer]);
        }
        Ok(())
    }

    /// Gives blocks to the holes of a range, and extends the file to the range's end.
    pub(super) fn allocate_data(
        &mut self,
        id: InodeId,
        offset: u64,
        length: u64,
        now_ns: u64,
    ) -> Result<(), FileError> {
        if length == 0 {
            return Ok(());
        }
        let end = offset.saturating_add(length);
        if end > SCRATCH_FILE_BYTES_MAX {
            return Err(FileError::TooLarge);
        }
        let blocks = (offset / BLOCK_BYTES) as u32..end.div_ceil(BLOCK_BYTES) as u32;
        let present = self.index.extents.range((id, blocks.start)..(id, blocks.end)).count();
        self.charge_rows(present);
        let holes = blocks.len() - present;
        self.blocks.require_room(holes + self.extents.blocks_for(holes))?;
        self.charge_rows(holes);
        for block in blocks {
            self.index.extents.entry((id, block)).or_insert_with(|| {
                let extent = Extent { inode: id, block, slot: self.blocks.allocate() };
                self.extents.insert(extent, &mut self.blocks)
            });
        }
        let inode = &mut self.inodes[id.0];
        inode.size = inode.size.max(end);
        inode.mark_modified(now_ns);
        Ok(())
    }

    /// Cuts a file off, or extends it with a hole.
    pub(super) fn resize(&mut self, id: InodeId, size: u64, now_ns: u64) -> Result<(), FileError> {
        if size > SCRATCH_FILE_BYTES_MAX {
            return Err(FileError::TooLarge);
        }
        if size < self.inodes[id.0].size {
            self.free_blocks_from(id, size.div_ceil(BLOCK_BYTES) as u32);
            if let Some(slot) = self.slot(id, (size / BLOCK_BYTES) as u32) {
                self.blocks.write(slot)[(size % BLOCK_BYTES) as usize..].fill(0);
            }
        }
        let inode = &mut self.inodes[id.0];
        inode.size = size;
        inode.mark_modified(now_ns);
        Ok(())
    }

    pub(super) fn free_blocks_from(&mut self, id: InodeId, first: u32) {
        for (_, row) in self.index.extents.extract_if((id, first)..=(id, u32::MAX), |_, _| true) {
            let extent = self.extents.remove(row, &mut self.blocks);
            self.blocks.release(extent.slot);
        }
    }
}
