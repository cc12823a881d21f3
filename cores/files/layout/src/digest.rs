//! Digests of a node's replicas and fragments, by ranges of their ids (`docs/formats/digests.md`).
//!
//! The root sums up what a node should have, and the node what it has. The sums are stored, so the ranges and the hash
//! are a format.

use core::iter::Sum;
use core::ops::{AddAssign, RangeInclusive, SubAssign};

use onefold_files_erasure::FragmentId;
use onefold_types::ChunkId;
use serde::{Deserialize, Serialize};

/// Bits of a fragment's id below the number of its chunk.
const FRAGMENT_BITS: u32 = 16;

/// How large a range is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum RangeLevel {
    /// The replicas, or the fragments, of 1,024 consecutive chunk ids.
    Leaf,
    /// 256 leaves.
    Branch,
    /// Every file.
    All,
}

impl RangeLevel {
    /// A file counts in one range of each of these.
    pub const EACH: [Self; 3] = [Self::Leaf, Self::Branch, Self::All];

    /// The level of a range's parts. A leaf is its own only part.
    #[must_use]
    pub fn below(self) -> Self {
        if self == Self::All { Self::Branch } else { Self::Leaf }
    }

    /// The bits in which the ids of a range with this file differ.
    fn mask(self, file: ChunkId) -> u64 {
        let chunk_bits = match self {
            Self::Leaf => 10,
            Self::Branch => 18,
            Self::All => return u64::MAX,
        };
        let low_bits = if file < FragmentId::BEFORE_ALL { 0 } else { FRAGMENT_BITS };
        (1 << (chunk_bits + low_bits)) - 1
    }
}

/// An aligned range of the ids of replicas or fragments.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FileRange {
    level: RangeLevel,
    first: ChunkId,
}

impl FileRange {
    /// Every file.
    pub const ALL: Self = Self { level: RangeLevel::All, first: ChunkId(0) };

    /// Most parts of a range that are listed at once. A branch has fewer.
    pub const PARTS_MAX: usize = 1_024;

    /// The range of this level that contains the file.
    pub fn of(level: RangeLevel, file: ChunkId) -> Self {
        Self { level, first: ChunkId(file.0 & !level.mask(file)) }
    }

    /// How large it is.
    pub fn level(self) -> RangeLevel {
        self.level
    }

    /// Its lowest id.
    pub fn first(self) -> ChunkId {
        self.first
    }

    /// Its highest id.
    pub fn last(self) -> ChunkId {
        ChunkId(self.first.0 | self.level.mask(self.first))
    }

    /// All its ids.
    pub fn ids(self) -> RangeInclusive<ChunkId> {
        self.first..=self.last()
    }
}

/// A sum over files. All fields wrap around, so files can be added and subtracted in any order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Digest {
    /// How many files there are.
    pub files: u64,
    /// The sum of a hash of each file's id and state.
    pub hash: u64,
    /// Bytes of data in the sealed ones. They are apart from the hash, because a node that starts knows the names of
    /// its files long before their lengths.
    pub bytes: u64,
}

impl Digest {
    /// The digest of one sealed file.
    pub fn of_sealed(file: ChunkId, bytes: u64) -> Self {
        Self::of_state(file, 1, bytes)
    }

    /// The digest of one file that is not sealed, whatever its length.
    pub fn of_open(file: ChunkId) -> Self {
        Self::of_state(file, 2, 0)
    }

    /// The digest of one damaged file. The root never expects one, so its range differs until it is replaced.
    pub fn of_damaged(file: ChunkId) -> Self {
        Self::of_state(file, 3, 0)
    }

    fn of_state(file: ChunkId, state: u64, bytes: u64) -> Self {
        Self { files: 1, hash: scramble(scramble(file.0).wrapping_add(state)), bytes }
    }

    /// Whether both are of the same files. Lengths do not count while a node `has_unread` headers.
    pub fn agrees_with(self, other: Self, has_unread: bool) -> bool {
        let has_same_names = self.files == other.files && self.hash == other.hash;
        has_same_names && (has_unread || self.bytes == other.bytes)
    }
}

impl AddAssign for Digest {
    fn add_assign(&mut self, other: Self) {
        self.files = self.files.wrapping_add(other.files);
        self.hash = self.hash.wrapping_add(other.hash);
        self.bytes = self.bytes.wrapping_add(other.bytes);
    }
}

impl SubAssign for Digest {
    fn sub_assign(&mut self, other: Self) {
        self.files = self.files.wrapping_sub(other.files);
        self.hash = self.hash.wrapping_sub(other.hash);
        self.bytes = self.bytes.wrapping_sub(other.bytes);
    }
}

impl Sum for Digest {
    fn sum<I: Iterator<Item = Self>>(digests: I) -> Self {
        let mut sum = Self::default();
        for digest in digests {
            sum += digest;
        }
        sum
    }
}

/// The finalizer of SplitMix64: numbers that lie close together give unrelated ones.
pub fn scramble(number: u64) -> u64 {
    let number = (number ^ (number >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let number = (number ^ (number >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    number ^ (number >> 31)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_and_hashes_keep_their_format() {
        let ids = |level, file| FileRange::of(level, ChunkId(file)).ids();
        assert_eq!(ids(RangeLevel::Leaf, 0x4_0567), ChunkId(0x4_0400)..=ChunkId(0x4_07ff));
        assert_eq!(ids(RangeLevel::Branch, 0x4_0567), ChunkId(0x4_0000)..=ChunkId(0x7_ffff));
        let of_fragment = ChunkId(0x8000_0004_0400_0000)..=ChunkId(0x8000_0004_07ff_ffff);
        assert_eq!(ids(RangeLevel::Leaf, 0x8000_0004_0567_7302), of_fragment);
        assert_eq!(ids(RangeLevel::All, u64::MAX), ChunkId(0)..=ChunkId(u64::MAX));
        let file = ChunkId(7);
        let digests = [Digest::of_sealed(file, 5), Digest::of_open(file), Digest::of_damaged(file)];
        assert_eq!(
            digests.map(|digest| digest.hash),
            [0x6268_de56_4d05_820b, 0x1d5f_8287_a3bc_79bd, 0x46f2_50de_03ec_3614]
        );
    }
}
