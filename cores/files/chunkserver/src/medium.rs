//! A replica's file behind a cache that may pretend: what is read from the disk itself before it is
//! believed.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use onefold_types::limits::CHUNK_BLOCK_BYTES;
use onefold_types::{ChunkId, ChunkVersion, ClusterId, NodeId};

use super::format::{self, CHUNK_FORMAT, Crc32c, DATA_AT, Mismatch};
use super::{Change, ChunkError, Image, Operation, Summary};

/// Whose replica of which chunk a file is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Identity {
    /// The chunk.
    pub chunk: ChunkId,
    /// Its cluster.
    pub cluster: ClusterId,
    /// Who holds the replica.
    pub node: NodeId,
}

/// One replica's file, real or simulated.
pub trait Medium {
    /// How checksums are computed.
    const CRC32C: Crc32c;

    /// What the file should be.
    fn identity(&self) -> Identity;

    /// What errors call it.
    fn name(&self) -> String;

    /// So many bytes from this place in the file.
    ///
    /// # Errors
    /// [`corrupt`](Self::corrupt) when they are lost, another one when that cannot be told.
    fn read(&self, at: u64, length: usize) -> Result<Vec<u8>, ChunkError>;

    /// Tries to make durable what was written.
    fn flush(&mut self);

    /// Has the cache let go of a range of the file; without a length, up to its end. Only advice.
    fn forget(&mut self, at: u64, length: u64);

    /// The error that has the replica replaced.
    fn corrupt(&self, reason: &str) -> ChunkError {
        let Identity { chunk, node, .. } = self.identity();
        ChunkError::Corrupt { chunk, node, reason: format!("{}: {reason}", self.name()) }
    }
}

impl Image {
    /// What the last process left in a file of so many bytes.
    ///
    /// # Errors
    /// When it is damaged, not this node's to use, or cannot be read.
    pub fn open<M: Medium>(file: &mut M, file_bytes: u64) -> Result<Self, ChunkError> {
        let mut header = file.read(0, DATA_AT as usize)?;
        if !Self::is_settled(&header, file_bytes, M::CRC32C) {
            // What the last process failed to sync may still be in memory as if it were on disk. A
            // failure now changes nothing: what counts is read from the disk itself.
            file.flush();
            file.forget(0, 0);
            header = file.read(0, DATA_AT as usize)?;
        }
        let Identity { chunk, cluster, node } = file.identity();
        let reason = match format::check_identity(&header, chunk, cluster, M::CRC32C) {
            Ok(()) => return Self::recover(file, &header),
            Err(Mismatch::Damaged(reason)) => return Err(file.corrupt(&reason)),
            Err(Mismatch::Foreign(reason)) => reason,
            Err(Mismatch::Newer(found)) => format!(
                "it has format {found}, and this version reads formats up to {CHUNK_FORMAT}; \
                 start the newer version again"
            ),
        };
        Err(ChunkError::Foreign { chunk, node, reason: format!("{}: {reason}", file.name()) })
    }

    /// Checks that the replica is not behind the version that a reader asks for.
    ///
    /// # Errors
    /// When it is.
    pub fn check_version(&self, identity: Identity, asked: ChunkVersion) -> Result<(), ChunkError> {
        let (Identity { chunk, node, .. }, found) = (identity, self.summary().version);
        if found < asked { Err(ChunkError::Stale { chunk, node, found, asked }) } else { Ok(()) }
    }

    /// The writes that carry out an operation within the file, if there is anything to change.
    ///
    /// # Errors
    /// When the bytes do not fit, or those that the operation builds on are not there.
    pub fn plan(
        &self,
        file: &mut impl Medium,
        operation: &Operation,
    ) -> Result<Option<Change>, ChunkError> {
        match *operation {
            Operation::Append { ref pieces } => self
                .append(pieces)
                .map(Some)
                .ok_or(ChunkError::Full { chunk: file.identity().chunk }),
            Operation::Fence { version } => {
                self.check_after_failure(file)?;
                Ok(self.fence(version))
            }
            Operation::Seal { version, length } if self.is_sealed_at(version, length) => Ok(None),
            Operation::Seal { version, length } => {
                self.check_after_failure(file)?;
                self.plan_seal(file, version, length).map(Some)
            }
            Operation::MarkDamaged => Ok(self.damage()),
            Operation::Create { .. } | Operation::Install | Operation::Delete => {
                unreachable!("{operation:?} changes the folder")
            }
        }
    }

    /// After a failed write the last block is looked at anew: bytes of it were written again beside
    /// the new ones, and what the kernel has of them need not be what the disk has.
    fn check_after_failure(&self, file: &mut impl Medium) -> Result<(), ChunkError> {
        let Summary { length, damaged, .. } = self.summary();
        if !self.has_failed() || damaged {
            return Ok(());
        }
        let partial = length % CHUNK_BLOCK_BYTES;
        file.forget(DATA_AT + length - partial, partial);
        self.tail(file, length).map(drop)
    }

    /// The bytes between the last full block before `length` and there.
    pub(super) fn tail(&self, file: &impl Medium, length: u64) -> Result<Bytes, ChunkError> {
        let partial = length % CHUNK_BLOCK_BYTES;
        self.read(file, length - partial, partial as usize)
    }
}
