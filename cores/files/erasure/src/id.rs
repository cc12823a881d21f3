//! The ids under which chunkservers know fragments.

use alloc::format;
use alloc::string::String;
use core::ops::RangeInclusive;

use onefold_files_api::storage::Code;
use onefold_types::ChunkId;

/// Set in the id of every fragment, and of no chunk.
const FRAGMENT: u64 = 1 << 63;

/// One fragment of a chunk under one code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FragmentId {
    /// The chunk.
    pub chunk: ChunkId,
    /// The code.
    pub code: Code,
    /// Data fragments come first, from 0.
    pub index: usize,
}

impl FragmentId {
    /// The last chunk whose number fits into the id of a fragment.
    pub const CHUNK_MAX: ChunkId = ChunkId((FRAGMENT >> 16) - 1);

    /// The ids of all fragments come after this one.
    pub const BEFORE_ALL: ChunkId = ChunkId(FRAGMENT);

    /// The id of its file.
    pub fn file(self) -> ChunkId {
        assert!(self.chunk <= Self::CHUNK_MAX && self.index < self.code.width(), "{self:?}");
        let low = (self.code.data() - 1) << 12 | self.code.parity() << 8 | self.index;
        ChunkId(FRAGMENT | self.chunk.0 << 16 | low as u64)
    }

    /// The fragment that a file holds; none for a replica.
    pub fn of_file(file: ChunkId) -> Option<Self> {
        let [index, code, ..] = file.0.checked_sub(FRAGMENT)?.to_le_bytes();
        let (code, index) = (Code::new((code >> 4) + 1, code & 0xf)?, index.into());
        let chunk = ChunkId((file.0 - FRAGMENT) >> 16);
        (index < code.width()).then_some(Self { chunk, code, index })
    }

    /// The files of all fragments of its chunk under its code.
    pub fn siblings(self) -> RangeInclusive<ChunkId> {
        Self { index: 0, ..self }.file()..=Self { index: self.code.width() - 1, ..self }.file()
    }
}

/// The chunk of which a file is a replica or a fragment.
pub fn chunk_of(file: ChunkId) -> ChunkId {
    FragmentId::of_file(file).map_or(file, |fragment| fragment.chunk)
}

/// What messages call a file: `chunk 42` for a replica, `chunk 42 (fragment 0 of 4+2)` for a fragment.
pub fn name_of(file: ChunkId) -> String {
    match FragmentId::of_file(file) {
        Some(FragmentId { chunk, code, index }) => {
            format!("chunk {chunk} (fragment {index} of {code})")
        }
        None => format!("chunk {file}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_name_chunk_code_and_index() {
        let last =
            FragmentId { chunk: FragmentId::CHUNK_MAX, code: Code::new(16, 8).unwrap(), index: 23 };
        assert_eq!(FragmentId::of_file(last.file()), Some(last));
        assert_eq!(FragmentId::of_file(ChunkId(last.file().0 + 1)), None);
        assert_eq!(chunk_of(ChunkId(0x1100)), ChunkId(0x1100));
    }
}
