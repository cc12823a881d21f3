//! What chunkservers are asked, and how long their answers are waited for.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use bytes::Bytes;
use onefold_types::{ChunkId, ChunkVersion, NodeId};
use serde::{Deserialize, Serialize};

use crate::BuildRequest;

/// What the [`Replicas`](super::Replicas) of a node answer. Reads go to the files directly.
#[derive(Clone, Debug)]
pub enum Request {
    /// The leader wants an empty replica.
    Create(CreateRequest),
    /// A writer appends through its primary.
    Append(At, Bytes),
    /// A primary has ordered a piece.
    Write(WriteRequest, Bytes),
    /// The leader wants older versions refused.
    Fence(FenceRequest),
    /// The leader says where a chunk ends.
    Seal(SealRequest),
    /// The leader wants a replica made from those of other nodes.
    Copy(CopyRequest),
    /// The leader wants a replica removed.
    Delete(DeleteRequest),
    /// The leader wants to know what there is of a chunk.
    Stat(ChunkId),
    /// The leader wants a fragment made, or a replica from fragments.
    Build(Box<BuildRequest>),
}

impl Request {
    /// The chunk that it is about.
    pub fn chunk(&self) -> ChunkId {
        match self {
            Self::Create(CreateRequest { at, .. })
            | Self::Append(at, _)
            | Self::Write(WriteRequest { at, .. }, _)
            | Self::Fence(FenceRequest { at, .. })
            | Self::Seal(SealRequest { at, .. })
            | Self::Copy(CopyRequest { at, .. }) => at.chunk,
            Self::Delete(DeleteRequest { chunk, .. }) | Self::Stat(chunk) => *chunk,
            Self::Build(build) => build.copy.at.chunk,
        }
    }

    /// How long another node may take.
    pub fn timeout(&self) -> Duration {
        Duration::from_secs(match self {
            Self::Create(_) => 3,
            Self::Fence(_) | Self::Seal(_) | Self::Delete(_) | Self::Stat(_) => 4,
            Self::Write(..) => 5,
            // Longer than the primary waits for its secondaries.
            Self::Append(..) => 7,
            // The slowest pace that can be chosen, for four at once. A node that dies meanwhile is
            // noticed sooner.
            Self::Copy(_) | Self::Build(_) => 600,
        })
    }
}

/// A chunk and the version under which something is asked of it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct At {
    /// The chunk.
    pub chunk: ChunkId,
    /// The version.
    pub version: ChunkVersion,
}

/// Tells the orders of leaders apart, and which came later.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Order {
    /// The leader's term.
    pub term: u64,
    /// Greater with each order of the term.
    pub number: u64,
}

/// The leader wants an empty replica.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CreateRequest {
    /// Whose order it is.
    pub order: Order,
    /// The new chunk and its first version.
    pub at: At,
    /// Who else gets each append, when this node is the primary.
    pub secondaries: Vec<NodeId>,
}

/// A primary wants a piece written.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct WriteRequest {
    /// The chunk and the version under which the piece was ordered.
    pub at: At,
    /// Where it goes in the chunk's data.
    pub offset: u64,
}

/// Somebody wants verified bytes.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct ReadRequest {
    /// The chunk, and the version that the replica must have at least.
    pub at: At,
    /// Where the range starts in the chunk's data.
    pub offset: u64,
    /// Its bytes.
    pub length: u32,
}

impl ReadRequest {
    /// How long another node may take.
    pub const TIMEOUT: Duration = Duration::from_secs(5);
}

/// The leader wants older versions refused.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct FenceRequest {
    /// Whose order it is.
    pub order: Order,
    /// The chunk and its new version.
    pub at: At,
}

/// The leader says where a chunk ends.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SealRequest {
    /// Whose order it is.
    pub order: Order,
    /// The chunk and its version.
    pub at: At,
    /// Bytes of its data.
    pub length: u64,
}

/// The leader wants a replica made from those of other nodes.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct CopyRequest {
    /// Whose order it is.
    pub order: Order,
    /// The chunk and its version.
    pub at: At,
    /// Bytes of its data.
    pub length: u64,
    /// Where the bytes may be, the best first; the node itself if its replica is damaged.
    pub sources: Vec<NodeId>,
    /// The chunk is in danger: copy it as fast as possible.
    pub is_urgent: bool,
}

impl CopyRequest {
    /// The reads that fetch all of the chunk, so many bytes at a time.
    pub fn pieces(&self, bytes: usize) -> impl Iterator<Item = ReadRequest> + use<> {
        let Self { at, length, .. } = *self;
        (0..length).step_by(bytes).map(move |offset| {
            let length = (length - offset).min(bytes as u64) as u32;
            ReadRequest { at, offset, length }
        })
    }
}

/// The leader wants a replica removed.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DeleteRequest {
    /// Whose order it is.
    pub order: Order,
    /// The chunk.
    pub chunk: ChunkId,
}
