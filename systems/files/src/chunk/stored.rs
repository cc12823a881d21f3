//! The replicas in a folder of chunks, read without a chunkserver. Writes nothing; blocks the calling thread.

use std::io;
use std::os::unix::fs::FileExt;
use std::path::PathBuf;

use bytes::Bytes;
use onefold_cipher::{Vault, VaultFile};
use onefold_files_core::chunk::{ChunkError, Crc32c, Identity, Image, Medium};
use onefold_types::{ChunkId, ClusterId, NodeId};

use super::file::{crc32c, io_error};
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
        match self.open(chunk) {
            Ok((_, image)) => Ok(image.summary().length),
            Err(ChunkError::NotFound { .. } | ChunkError::Corrupt { .. }) => Ok(0),
            Err(error) => Err(error),
        }
    }

    /// The bytes of at most one piece, verified.
    ///
    /// # Errors
    /// When they are not here, or damaged.
    pub fn read(&self, piece: Extent) -> Result<Bytes, ChunkError> {
        let (file, image) = self.open(piece.chunk)?;
        image.read(&file, piece.offset.into(), piece.length as usize)
    }

    fn open(&self, chunk: ChunkId) -> Result<(ReadOnly, Image), ChunkError> {
        let path = path_of(&self.folder, chunk, "chunk");
        let failed = |error: io::Error| io_error(chunk, self.node, &path, &error);
        let file = self.vault.open_file(&path).map_err(failed)?;
        let file_bytes = file.size().map_err(failed)?;
        let identity = Identity { chunk, cluster: self.cluster, node: self.node };
        let mut file = ReadOnly { identity, path, file };
        let image = Image::open(&mut file, file_bytes)?;
        Ok((file, image))
    }
}

/// A chunk file whose reader promises nobody that it is durable, so that the cache is as good as the disk.
struct ReadOnly {
    identity: Identity,
    path: PathBuf,
    file: VaultFile,
}

impl Medium for ReadOnly {
    const CRC32C: Crc32c = crc32c;

    fn identity(&self) -> Identity {
        self.identity
    }

    fn name(&self) -> String {
        self.path.display().to_string()
    }

    fn read(&self, at: u64, length: usize) -> Result<Vec<u8>, ChunkError> {
        let mut bytes = vec![0; length];
        let read = self.file.read_exact_at(&mut bytes, at);
        read.map(|()| bytes).map_err(|error| self.corrupt(&error.to_string()))
    }

    fn flush(&mut self) {}

    fn forget(&mut self, _: u64, _: u64) {}
}
