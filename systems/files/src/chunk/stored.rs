//! The replicas in a folder of chunks, read without a chunkserver. Writes nothing; blocks the calling thread.

use std::io;
use std::path::PathBuf;

use bytes::Bytes;
use onefold_cipher::Vault;
use onefold_files_core::chunk::{ChunkError, Identity, Image};
use onefold_types::{ChunkId, ClusterId, NodeId};

use super::file::{Access, OnDisk, io_error};
use super::files::path_of;
use crate::content::Extent;

/// One node's folder of chunks.
#[derive(Clone)]
pub struct StoredChunks {
    vault: Vault,
    folder: PathBuf,
    cluster: ClusterId,
    node: NodeId,
}

impl StoredChunks {
    /// The folder of this node, whose chunk files name this cluster.
    pub fn new(vault: Vault, folder: PathBuf, cluster: ClusterId, node: NodeId) -> Self {
        Self { vault, folder, cluster, node }
    }

    /// The durable bytes of a chunk here; zero without a replica whose header verifies. Every replica
    /// holds a prefix of the chunk, so one that is long enough has the right bytes, whatever its version.
    ///
    /// # Errors
    /// When the file is there and cannot be judged.
    pub fn length(&self, chunk: ChunkId) -> Result<u64, ChunkError> {
        match self.with_replica(chunk, |_, image| Ok(image.summary().length)) {
            Err(ChunkError::NotFound { .. } | ChunkError::Corrupt { .. }) => Ok(0),
            judged => judged,
        }
    }

    /// The bytes of at most one piece, verified.
    ///
    /// # Errors
    /// When they are not here, or damaged.
    pub fn read(&self, piece: Extent) -> Result<Bytes, ChunkError> {
        self.with_replica(piece.chunk, |file, image| {
            image.read(file, piece.offset.into(), piece.length as usize)
        })
    }

    fn with_replica<T>(
        &self,
        chunk: ChunkId,
        read: impl FnOnce(&OnDisk<'_>, Image) -> Result<T, ChunkError>,
    ) -> Result<T, ChunkError> {
        let path = path_of(&self.folder, chunk, "chunk");
        let failed = |error: io::Error| io_error(chunk, self.node, &path, &error);
        let file = self.vault.open_file(&path).map_err(failed)?;
        let file_bytes = file.size().map_err(failed)?;
        let identity = Identity { chunk, cluster: self.cluster, node: self.node };
        let mut medium = OnDisk { identity, path: &path, file: &file, access: Access::ReadOnly };
        let image = Image::open(&mut medium, file_bytes)?;
        read(&medium, image)
    }
}
