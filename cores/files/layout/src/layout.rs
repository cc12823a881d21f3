//! Which files a chunk consists of, and where they are.

use alloc::vec::Vec;
use core::ops::Range;

use onefold_files_api::storage::{Code, Storage};
use onefold_files_erasure::{FragmentId, Geometry};
use onefold_types::{ChunkId, NodeId};
use serde::{Deserialize, Serialize};

use crate::{ChunkRecord, ChunkState, Digest};

/// With `auto`, a shorter chunk keeps its copies unless a code is safer: the headers of its fragments would eat much of
/// the gain.
const CODED_BYTES_MIN: u64 = 256 << 10;

/// One fragment of a chunk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Fragment {
    /// Who holds it, or did last.
    pub node: NodeId,
    /// Of all its bytes. Unknown while the chunk is open, and if the holder missed the seal.
    pub checksum: Option<u32>,
}

/// What the namespace has on record of a sealed fragment. A holder whose file differs serves none of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FragmentChecksum {
    /// Bytes of the fragment.
    pub length: u64,
    /// Their checksum, as the chunkserver's `Image::checksum` computes it.
    pub checksum: u32,
}

/// How a chunk is coded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Coding {
    /// The code.
    pub code: Code,
    /// Bytes of a full cell.
    pub cell_bytes: u32,
    /// K + M, by index.
    pub fragments: Vec<Fragment>,
}

impl Coding {
    /// Fragments on these nodes, of which nothing is known yet.
    pub fn new(code: Code, cell_bytes: u32, nodes: &[NodeId]) -> Self {
        assert_eq!(nodes.len(), code.width(), "each fragment has a holder");
        let fragments = nodes.iter().map(|&node| Fragment { node, checksum: None }).collect();
        Self { code, cell_bytes, fragments }
    }

    /// The holder of each fragment.
    pub fn holders(&self) -> Vec<NodeId> {
        self.fragments.iter().map(|fragment| fragment.node).collect()
    }
}

/// The settings of the buckets that share a chunk: the safest code among them, and the safest other one. Which of
/// the two survives more depends on the cluster: on a single node, `copies` is one copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Wanted {
    /// The setting that holds for a chunk of any length: a code, or `auto` where that is safer than copies.
    code: Option<Storage>,
    other: Option<Storage>,
}

impl Wanted {
    /// What the buckets of both want.
    #[must_use]
    pub fn and(self, more: Self) -> Self {
        Self { code: self.code.max(more.code), other: self.other.max(more.other) }
    }

    /// The claim that gets a short chunk coded too. There is one only for `auto` alone.
    pub fn at_any_length(self) -> Option<Self> {
        (self == Storage::Auto.into()).then_some(Self { code: Some(Storage::Auto), ..self })
    }

    /// One or two settings.
    pub fn settings(self) -> impl Iterator<Item = Storage> {
        self.code.into_iter().chain(self.other)
    }
}

impl From<Storage> for Wanted {
    // The lint names a variant that `Storage` gains.
    #[deny(clippy::wildcard_enum_match_arm)]
    fn from(storage: Storage) -> Self {
        match storage {
            Storage::Code(_) => Self { code: Some(storage), other: None },
            Storage::Copies | Storage::Auto => Self { code: None, other: Some(storage) },
            _ => unreachable!("every setting has an arm"),
        }
    }
}

impl Default for Wanted {
    fn default() -> Self {
        Storage::Copies.into()
    }
}

/// All that the root knows of a chunk.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Layout {
    /// The chunk.
    pub chunk: ChunkId,
    /// Its record. The `replicas` of a coded chunk are the nodes that hold its fragments.
    pub record: ChunkRecord,
    /// The settings of the buckets that refer to it.
    pub wanted: Wanted,
    /// None while it has copies.
    pub coding: Option<Coding>,
}

/// What chunks should be kept as, and the code that they have.
pub type Class = (Wanted, Option<Code>);

impl Layout {
    /// Of a chunk that has copies, and is to keep them.
    pub fn of_copies(chunk: ChunkId, record: ChunkRecord) -> Self {
        Self { chunk, record, wanted: Wanted::default(), coding: None }
    }

    /// The same, if it is coded.
    pub fn coded(&self) -> Option<Coded<'_>> {
        self.coding.as_ref().map(|coding| Coded { chunk: self.chunk, record: &self.record, coding })
    }

    /// The same with the index of this file, if that is one of its fragments.
    pub fn fragment(&self, file: ChunkId) -> Option<(Coded<'_>, usize)> {
        let (coded, id) = (self.coded()?, FragmentId::of_file(file)?);
        (coded.id(id.index) == id).then_some((coded, id.index))
    }

    /// Its replicas or its fragments.
    pub fn files(&self) -> Vec<(ChunkId, NodeId)> {
        match self.coded() {
            Some(coded) => coded.indexes().map(|it| (coded.file(it), coded.holder(it))).collect(),
            None => self.record.replicas.iter().map(|node| (self.chunk, *node)).collect(),
        }
    }

    /// How many of them it takes to read it.
    pub fn files_needed(&self) -> usize {
        self.coding.as_ref().map_or(1, |coding| coding.code.data())
    }

    /// Bytes of data in each of them once it is sealed, else zero.
    pub fn file_bytes(&self) -> u64 {
        self.record.length.div_ceil(self.files_needed() as u64)
    }

    /// The digest that one of them should have.
    pub fn digest(&self, file: ChunkId) -> Digest {
        match self.record.state {
            ChunkState::Sealed => Digest::of_sealed(file, self.file_bytes()),
            ChunkState::Open | ChunkState::Sealing => Digest::of_open(file),
        }
    }

    /// Bytes of the chunk that can be read from enough files of this length.
    pub fn covered_by(&self, file_bytes: u64) -> u64 {
        self.coded().map_or(file_bytes, |coded| coded.geometry().covered_by(file_bytes))
    }

    /// Its class; that of an open chunk if it were sealed now.
    pub fn class(&self) -> Class {
        let least = if self.wanted.code.is_none() { CODED_BYTES_MIN } else { 1 };
        let is_worth = self.record.length.max(self.record.committed_end) >= least
            && self.chunk <= FragmentId::CHUNK_MAX;
        let wanted = if is_worth { self.wanted } else { Wanted::default() };
        (wanted, self.coding.as_ref().map(|coding| coding.code))
    }
}

/// The [`Layout`] of a coded chunk.
#[derive(Clone, Copy, Debug)]
#[expect(missing_docs, reason = "fields are those of the layout")]
pub struct Coded<'a> {
    pub chunk: ChunkId,
    pub record: &'a ChunkRecord,
    pub coding: &'a Coding,
}

impl Coded<'_> {
    /// A chunk that is coded while it is written has only full stripes, so its seal moves no byte.
    pub fn geometry(self) -> Geometry {
        let full = Geometry::full(self.coding.code, self.coding.cell_bytes);
        match self.record.state {
            ChunkState::Sealed => Geometry { length: self.record.length, ..full },
            ChunkState::Open | ChunkState::Sealing => full,
        }
    }

    /// The indexes of its fragments.
    pub fn indexes(self) -> Range<usize> {
        0..self.coding.code.width()
    }

    /// One of its fragments.
    pub fn id(self, index: usize) -> FragmentId {
        FragmentId { chunk: self.chunk, code: self.coding.code, index }
    }

    /// The file of a fragment.
    pub fn file(self, index: usize) -> ChunkId {
        self.id(index).file()
    }

    /// What this node's file has to match, if it holds one of the fragments and a checksum is on record.
    pub fn checksum_of(self, file: ChunkId, node: NodeId) -> Option<FragmentChecksum> {
        let id = FragmentId::of_file(file).filter(|id| self.id(id.index) == *id)?;
        let checksum = self.coding.fragments[id.index].checksum?;
        let length = self.geometry().fragment_bytes();
        (self.holder(id.index) == node).then_some(FragmentChecksum { length, checksum })
    }

    /// The node of a fragment.
    pub fn holder(self, index: usize) -> NodeId {
        self.coding.fragments[index].node
    }
}
