//! Why a chunk replica cannot do something.

use alloc::string::{String, ToString};

use onefold_files_api::FilesError;
use onefold_files_erasure::name_of;
use onefold_types::{ChunkId, ChunkVersion, NodeId};
use serde::{Deserialize, Serialize};
use thiserror::Error;

/// An error of one replica. It travels between nodes as it is.
#[derive(Clone, Debug, PartialEq, Eq, Error, Serialize, Deserialize)]
pub enum ChunkError {
    /// This node has no such replica.
    #[error("node {node} holds no replica of {}", name_of(*.chunk))]
    NotFound {
        /// The chunk.
        chunk: ChunkId,
        /// The node asked.
        node: NodeId,
    },
    /// The replica, or the caller, is behind: it has another version than the other side.
    #[error("{} on node {node} has version {found}, the request is for {asked}", name_of(*.chunk))]
    Stale {
        /// The chunk.
        chunk: ChunkId,
        /// The node asked.
        node: NodeId,
        /// The replica's version.
        found: ChunkVersion,
        /// The request's version.
        asked: ChunkVersion,
    },
    /// The replica takes no appends (any more).
    #[error("{} on node {node} takes no appends: {reason}", name_of(*.chunk))]
    NotWritable {
        /// The chunk.
        chunk: ChunkId,
        /// The node asked.
        node: NodeId,
        /// The cause, in words for a person.
        reason: String,
    },
    /// The bytes do not fit into the chunk any more.
    #[error("{} is full", name_of(*.chunk))]
    Full {
        /// The chunk.
        chunk: ChunkId,
    },
    /// The range reaches beyond what the replica has.
    #[error("{} on node {node} has {length} bytes, {asked} were asked for", name_of(*.chunk))]
    OutOfRange {
        /// The chunk.
        chunk: ChunkId,
        /// The node asked.
        node: NodeId,
        /// The replica's length.
        length: u64,
        /// The end of the range.
        asked: u64,
    },
    /// Bytes or bookkeeping on disk do not match their checksum.
    #[error("{} on node {node} is corrupt: {reason}", name_of(*.chunk))]
    Corrupt {
        /// The chunk.
        chunk: ChunkId,
        /// The node that holds the replica.
        node: NodeId,
        /// What does not match.
        reason: String,
    },
    /// The disk is full.
    #[error("node {node} has no space for {}", name_of(*.chunk))]
    NoSpace {
        /// The chunk.
        chunk: ChunkId,
        /// The node asked.
        node: NodeId,
    },
    /// The disk or file system failed.
    #[error("node {node} cannot access {}: {reason}", name_of(*.chunk))]
    Io {
        /// The chunk.
        chunk: ChunkId,
        /// The node asked.
        node: NodeId,
        /// What the system said, and where.
        reason: String,
    },
    /// Another node did not answer, or not in time.
    #[error("{}: node {node} did not answer: {reason}", name_of(*.chunk))]
    Unreachable {
        /// The chunk.
        chunk: ChunkId,
        /// The node asked.
        node: NodeId,
        /// What happened.
        reason: String,
    },
    /// The file is intact, but another cluster's, another chunk's or a newer version's.
    #[error("{} on node {node} is not this node's to use: {reason}", name_of(*.chunk))]
    Foreign {
        /// The chunk.
        chunk: ChunkId,
        /// The node asked.
        node: NodeId,
        /// Whose the file is, and what to do.
        reason: String,
    },
    /// A message of a leader that was deposed.
    #[error("node {node} obeys the leader of term {current}, not the one of term {asked}")]
    Deposed {
        /// The node asked.
        node: NodeId,
        /// The newest term that the node knows.
        current: u64,
        /// The request's term.
        asked: u64,
    },
}

impl From<ChunkError> for FilesError {
    fn from(error: ChunkError) -> Self {
        let reason = error.to_string();
        match error {
            ChunkError::Corrupt { chunk, node, reason } => Self::Corrupt { chunk, node, reason },
            ChunkError::NoSpace { .. } => Self::NoSpace { reason },
            _ => Self::Unavailable { reason },
        }
    }
}

impl ChunkError {
    /// What becomes of the work of a disk that is taken out of service.
    pub fn disk_lost(chunk: ChunkId, node: NodeId) -> Self {
        Self::Io { chunk, node, reason: "its disk is out of service".to_string() }
    }

    /// Of the errors of two replicas, the one to act on: damage can be worked around, and says more
    /// than that another replica is missing.
    #[must_use]
    pub fn or(self, later: Self) -> Self {
        if matches!(self, Self::Corrupt { .. }) { self } else { later }
    }
}
