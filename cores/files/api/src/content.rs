//! Where a file's bytes are, and the pieces in which they travel.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Range;

use bytes::Bytes;
use onefold_types::ChunkId;
use serde::{Deserialize, Serialize};

use super::limits::PIECE_BYTES_MAX;

/// A run of bytes within a chunk, or, in the chunk 0, which never exists, of zeros.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Extent {
    /// The chunk.
    pub chunk: ChunkId,
    /// Where the run starts in the chunk's data.
    pub offset: u32,
    /// Its bytes; at least 1.
    pub length: u32,
}

impl Extent {
    /// Bytes that were never written and read as zeros: they lie in no chunk.
    pub fn zeros(length: u32) -> Self {
        Self { chunk: ChunkId(0), offset: 0, length }
    }

    /// Whether it is made of zeros and lies in no chunk.
    pub fn is_zeros(&self) -> bool {
        self.chunk == ChunkId(0)
    }

    /// Where the run ends in the chunk's data.
    pub fn end(&self) -> u64 {
        u64::from(self.offset) + u64::from(self.length)
    }
}

/// Where a file's bytes are: a few at its beginning may be here, the others are in chunks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Content {
    /// The first bytes.
    pub inline: Bytes,
    /// The bytes after them, in this order.
    pub extents: Vec<Extent>,
}

impl Content {
    /// All bytes are here, because they are few.
    pub fn inline(inline: Bytes) -> Self {
        Self { inline, extents: Vec::new() }
    }

    /// All bytes are in chunks.
    pub fn in_chunks(extents: Vec<Extent>) -> Self {
        Self { inline: Bytes::new(), extents }
    }

    /// Bytes of the file.
    pub fn size(&self) -> u64 {
        let in_chunks: u64 = self.extents.iter().map(|extent| u64::from(extent.length)).sum();
        self.inline.len() as u64 + in_chunks
    }

    /// Puts an extent behind the others; says whether it became part of the last one, because it goes
    /// on where that ends.
    pub fn push(&mut self, extent: Extent) -> bool {
        match self.extents.last_mut() {
            Some(last) if last.chunk == extent.chunk && last.end() == u64::from(extent.offset) => {
                last.length += extent.length;
                true
            }
            _ => {
                self.extents.push(extent);
                false
            }
        }
    }
}

/// A range of a file: its bytes that are in the record itself, and the pieces after them, cut at
/// multiples of the piece size within each chunk, so that no block is verified twice.
pub fn pieces(content: Arc<Content>, range: Range<u64>) -> (Bytes, Pieces) {
    let inline_bytes = content.inline.len() as u64;
    let (from, to) = (range.start.min(inline_bytes), range.end.min(inline_bytes));
    let first = content.inline.slice(from as usize..to.max(from) as usize);
    (first, Pieces { content, range, place: 0, start: inline_bytes })
}

/// The pieces of a range. There may be millions, of which a reader wants a few at a time.
pub struct Pieces {
    content: Arc<Content>,
    /// What is still to come.
    range: Range<u64>,
    /// The extent that comes next, and where it starts in the file.
    place: usize,
    start: u64,
}

impl Iterator for Pieces {
    type Item = Extent;

    fn next(&mut self) -> Option<Extent> {
        while let Some(extent) = self.content.extents.get(self.place) {
            let end = self.start + u64::from(extent.length);
            let (from, to) = (self.range.start.max(self.start), self.range.end.min(end));
            if from < to {
                let offset = u64::from(extent.offset) + (from - self.start);
                let to_cut = PIECE_BYTES_MAX as u64 - offset % PIECE_BYTES_MAX as u64;
                let length = to_cut.min(to - from);
                self.range.start = from + length;
                let offset = if extent.is_zeros() { 0 } else { offset as u32 };
                return Some(Extent { chunk: extent.chunk, offset, length: length as u32 });
            }
            if self.range.end <= end {
                return None;
            }
            (self.place, self.start) = (self.place + 1, end);
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn extent(chunk: u64, offset: u32, length: u32) -> Extent {
        Extent { chunk: ChunkId(chunk), offset, length }
    }

    #[test]
    fn pieces_cover_the_range_and_end_at_piece_borders() {
        const MIB: u32 = 1 << 20;
        let extents = vec![extent(1, 100, 2 * MIB), extent(2, 0, 50), extent(3, MIB - 1, 2)];
        let mut content = Content::in_chunks(extents);
        let pieces = |content: &Content, range| {
            let (inline, pieces) = pieces(content.clone().into(), range);
            (inline, pieces.collect::<Vec<_>>())
        };
        let (inline, all) = pieces(&content, 0..u64::from(2 * MIB) + 52);
        assert!(inline.is_empty());
        let expected = vec![
            extent(1, 100, MIB - 100),
            extent(1, MIB, MIB),
            extent(1, 2 * MIB, 100),
            extent(2, 0, 50),
            extent(3, MIB - 1, 1),
            extent(3, MIB, 1),
        ];
        assert_eq!(all, expected);
        let from = u64::from(2 * MIB) - 1;
        let middle = vec![extent(1, 2 * MIB + 99, 1), extent(2, 0, 50), extent(3, MIB - 1, 1)];
        assert_eq!(pieces(&content, from..from + 52).1, middle);
        assert!(pieces(&content, 5..5).1.is_empty());

        content.inline = Bytes::from_static(b"abc");
        let (inline, rest) = pieces(&content, 1..5);
        assert_eq!((inline, rest), ("bc".into(), vec![extent(1, 100, 2)]));
        let (inline, rest) = pieces(&content, from + 3..from + 55);
        assert_eq!((inline, rest), ("".into(), middle));
    }

    #[test]
    fn zeros_are_cut_into_pieces_too() {
        let content = Content::in_chunks(vec![Extent::zeros(PIECE_BYTES_MAX as u32 + 5)]);
        let pieces = pieces(content.into(), 3..u64::MAX).1;
        let lengths: Vec<_> = pieces.map(|piece| piece.length).collect();
        assert_eq!(lengths, [PIECE_BYTES_MAX as u32 - 3, 5]);
    }
}
