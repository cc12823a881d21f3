//! Where the bytes of a chunk lie in its data fragments.

use core::ops::Range;

use onefold_files_api::limits::PIECE_BYTES_MAX;
use onefold_files_api::storage::Code;
use onefold_types::limits::CHUNK_BYTES_MAX;

/// Bytes of a cell: a piece of a file is read from one node.
pub const CELL_BYTES: u32 = PIECE_BYTES_MAX as u32;

/// A chunk cut into stripes of K cells. A last stripe that is not full has shorter cells, so that less than K bytes
/// are padding.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Geometry {
    /// The code.
    pub code: Code,
    /// Bytes of a cell in a full stripe.
    pub cell_bytes: u32,
    /// Bytes of the chunk.
    pub length: u64,
}

impl Geometry {
    /// Of a chunk with as many full stripes as fit.
    pub fn full(code: Code, cell_bytes: u32) -> Self {
        let whole = Self { code, cell_bytes, length: CHUNK_BYTES_MAX };
        Self { length: CHUNK_BYTES_MAX - CHUNK_BYTES_MAX % whole.stripe_bytes(), ..whole }
    }

    /// Bytes of data in a full stripe.
    pub fn stripe_bytes(self) -> u64 {
        self.code.data() as u64 * u64::from(self.cell_bytes)
    }

    /// Bytes of each fragment.
    pub fn fragment_bytes(self) -> u64 {
        self.length.div_ceil(self.code.data() as u64)
    }

    /// Bytes of the chunk that can be read from K fragments of this length.
    pub fn covered_by(self, fragment_bytes: u64) -> u64 {
        if fragment_bytes >= self.fragment_bytes() {
            return self.length;
        }
        fragment_bytes / u64::from(self.cell_bytes) * self.stripe_bytes()
    }

    fn cell_bytes_in(self, stripe: u64) -> u64 {
        let full = u64::from(self.cell_bytes);
        full.min(self.fragment_bytes() - stripe * full)
    }

    /// The bytes of the chunk that are one data cell, without its padding.
    pub fn cell(self, stripe: u64, index: usize) -> Range<u64> {
        let bytes = self.cell_bytes_in(stripe);
        let start = stripe * self.stripe_bytes() + index as u64 * bytes;
        start.min(self.length)..(start + bytes).min(self.length)
    }

    /// The parts of a range of the chunk, in order: a data fragment, and the range in that.
    pub fn locate(self, mut range: Range<u64>) -> impl Iterator<Item = (usize, Range<u64>)> {
        assert!(range.end <= self.length, "the range lies in the chunk");
        core::iter::from_fn(move || {
            if range.is_empty() {
                return None;
            }
            let (stripe, within) =
                (range.start / self.stripe_bytes(), range.start % self.stripe_bytes());
            let cell = self.cell_bytes_in(stripe);
            let start = stripe * u64::from(self.cell_bytes) + within % cell;
            let bytes = (cell - within % cell).min(range.end - range.start);
            range.start += bytes;
            Some(((within / cell) as usize, start..start + bytes))
        })
    }
}
