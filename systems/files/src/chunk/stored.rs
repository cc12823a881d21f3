//! The replicas on a node's disks, read without a chunkserver. Writes nothing; blocks the calling thread.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use futures::future::{FutureExt, ready};
use onefold_cipher::Vault;
use onefold_files_api::storage::Code;
use onefold_files_chunkserver::read::request;
use onefold_files_chunkserver::{
    ChunkError, Fragments, Identity, Image, ReadRequest, around_damage,
};
use onefold_files_erasure::{CELL_BYTES, FragmentId};
use onefold_files_layout::{ChunkRecord, ChunkState, Coding, Layout};
use onefold_types::{ChunkId, ClusterId, NodeId};

use super::StoreError;
use super::disks::DiskList;
use super::file::{Access, OnDisk, io_error};
use super::folder::{self, path_of, read_label};
use super::keys::WrappedKeys;
use crate::content::Extent;

/// One node's folders of chunks.
#[derive(Clone)]
pub struct StoredChunks {
    folders: Vec<StoredFolder>,
    node: NodeId,
}

#[derive(Clone)]
struct StoredFolder {
    path: PathBuf,
    /// What opens its files.
    vault: Vault,
    /// The cluster that they name.
    cluster: ClusterId,
}

impl StoredChunks {
    /// The disks of the node that has this default folder, whose chunk files name this cluster. One that
    /// is not mounted or has failed holds nothing, and the log says so.
    ///
    /// # Errors
    /// When the node's list of disks cannot be read.
    pub fn open(
        vault: Vault,
        default: &Path,
        cluster: ClusterId,
        node: NodeId,
    ) -> Result<Self, StoreError> {
        let mut folders = DiskList::folders(default, cluster)?;
        folders.retain(|(folder, cluster)| {
            let problem = match read_label(folder, *cluster) {
                _ if folder == default => return true,
                Ok(_) => return true,
                Err(StoreError::Foreign { .. }) => StoreError::Missing(folder.clone()),
                Err(problem) => problem,
            };
            tracing::error!("{problem}");
            // Its replicas may have outlived its marker.
            matches!(problem, StoreError::Missing(_))
        });
        let mut with_vaults = Vec::new();
        for (folder, cluster) in folders {
            // Its replicas may have outlived its marker here too.
            let keys = WrappedKeys::read(&folder).unwrap_or_default();
            match keys.vault(&folder, &vault) {
                Ok(vault) => with_vaults.push(StoredFolder { path: folder, vault, cluster }),
                Err(problem) => log_unopened(&folder, node, &problem),
            }
        }
        Ok(Self { folders: with_vaults, node })
    }

    /// The durable bytes of a chunk here; zero without a replica whose header verifies. Every replica
    /// holds a prefix of the chunk, so one that is long enough has the right bytes, whatever its version.
    ///
    /// # Errors
    /// When the file is there and cannot be judged.
    pub fn length(&self, chunk: ChunkId) -> Result<u64, ChunkError> {
        let (mut longest, mut problem) = (0, None);
        for folder in &self.folders {
            match self.with_replica(folder, chunk, |_, image| Ok(image.summary().length)) {
                Ok(length) => longest = longest.max(length),
                Err(ChunkError::NotFound { .. } | ChunkError::Corrupt { .. }) => {}
                Err(error) => problem = Some(error),
            }
        }
        problem.filter(|_| longest == 0).map_or(Ok(longest), Err)
    }

    /// The bytes of at most one piece, verified.
    ///
    /// # Errors
    /// When they are not here, or damaged.
    pub fn read(&self, piece: Extent) -> Result<Bytes, ChunkError> {
        let mut problem = ChunkError::NotFound { chunk: piece.chunk, node: self.node };
        for folder in &self.folders {
            let read = self.with_replica(folder, piece.chunk, |file, image| {
                image.read(file, piece.offset.into(), piece.length as usize)
            });
            match read {
                Ok(bytes) => return Ok(bytes),
                Err(ChunkError::NotFound { .. }) => {}
                Err(error) => problem = error,
            }
        }
        Err(problem)
    }

    /// The layout of a chunk that the root has no record of, by the files that some nodes have. `record` is that of a
    /// group which refers to the chunk.
    ///
    /// # Errors
    /// When a file is there and cannot be judged.
    pub fn layout_among(
        nodes: &[Self],
        chunk: ChunkId,
        record: ChunkRecord,
    ) -> Result<Option<Layout>, ChunkError> {
        let Some(any) = nodes.first().map(|first| first.node) else { return Ok(None) };
        let sealed = |length| ChunkRecord {
            state: ChunkState::Sealed,
            replicas: vec![any],
            length,
            ..record.clone()
        };
        let length = Self::longest_among(nodes, chunk)?;
        if length > 0 {
            return Ok(Some(Layout::of_copies(chunk, sealed(length))));
        }
        let shapes = (1..=Code::DATA_MAX)
            .flat_map(|data| (1..=Code::PARITY_MAX).map(move |parity| (data, parity)));
        let codes = shapes.filter_map(|(data, parity)| Code::new(data, parity));
        for code in codes.filter(|_| chunk <= FragmentId::CHUNK_MAX) {
            // Any K fragments include one of these.
            for index in 0..=code.parity() {
                let fragment_bytes =
                    Self::longest_among(nodes, FragmentId { chunk, code, index }.file())?;
                if fragment_bytes > 0 {
                    // This length includes the padding of the last stripe, which moves no byte.
                    let copies =
                        Layout::of_copies(chunk, sealed(fragment_bytes * code.data() as u64));
                    let coding = Coding::new(code, CELL_BYTES, &vec![any; code.width()]);
                    return Ok(Some(Layout { coding: Some(coding), ..copies }));
                }
            }
        }
        Ok(None)
    }

    fn longest_among(nodes: &[Self], file: ChunkId) -> Result<u64, ChunkError> {
        nodes.iter().try_fold(0, |longest, node| Ok(node.length(file)?.max(longest)))
    }

    /// How many bytes of a chunk can be read from some nodes together.
    ///
    /// # Errors
    /// When a file is there and cannot be judged.
    pub fn length_among(nodes: &[Self], layout: &Layout) -> Result<u64, ChunkError> {
        let mut lengths = Vec::new();
        for file in BTreeSet::from_iter(layout.files().into_iter().map(|(file, _)| file)) {
            lengths.push(Self::longest_among(nodes, file)?);
        }
        lengths.sort_unstable();
        Ok(layout.covered_by(lengths[lengths.len() - layout.files_needed()]))
    }

    /// At most one piece of a chunk, from whichever of the nodes have a replica or fragments.
    ///
    /// # Errors
    /// When too few of them do.
    pub fn read_among(nodes: &[Self], layout: &Layout, piece: Extent) -> Result<Bytes, ChunkError> {
        let from_any = |node, piece: Extent| {
            let missing = Err(ChunkError::NotFound { chunk: piece.chunk, node });
            nodes.iter().fold(missing, |read, next| {
                read.or_else(|first| next.read(piece).map_err(|it| first.or(it)))
            })
        };
        let read = |node, ReadRequest { at, offset, length }| {
            ready(from_any(node, Extent { chunk: at.chunk, offset: offset as u32, length })).boxed()
        };
        let Some(coded) = layout.coded() else {
            let record = &layout.record;
            let blocks = around_damage(request(piece, record), |part| read(record.primary, part));
            return futures::executor::block_on(blocks);
        };
        let fragments = Fragments { coded, order: coded.indexes().collect(), read: &read };
        futures::executor::block_on(fragments.read(piece.offset.into()..piece.end()))
    }

    fn with_replica<T>(
        &self,
        StoredFolder { path: folder, vault, cluster }: &StoredFolder,
        chunk: ChunkId,
        read: impl FnOnce(&OnDisk<'_>, Image) -> Result<T, ChunkError>,
    ) -> Result<T, ChunkError> {
        let path = path_of(folder, chunk, "chunk");
        let failed = |error: io::Error| io_error(chunk, self.node, &path, &error);
        let file = vault.open_file(&path).map_err(failed)?;
        let file_bytes = file.size().map_err(failed)?;
        let identity = Identity { chunk, cluster: *cluster, node: self.node };
        let mut medium = OnDisk { identity, path: &path, file: &file, access: Access::ReadOnly };
        let image = Image::open(&mut medium, file_bytes)?;
        read(&medium, image)
    }
}

/// Says why a disk of `node` does not open with that node's key.
fn log_unopened(disk: &Path, node: NodeId, problem: &StoreError) {
    if let Some(owner) = folder::owner(disk).filter(|owner| *owner != node) {
        let disk = disk.display();
        tracing::error!(
            "node {owner} has taken over the disk {disk}; give that node's data directory too"
        );
    } else {
        tracing::error!("{problem}");
    }
}

#[cfg(test)]
mod tests {
    use onefold_files_chunkserver::{DATA_AT, Operation};
    use onefold_types::limits::CHUNK_BLOCK_BYTES;
    use onefold_types::{ChunkVersion, Timestamp};

    use super::*;
    use crate::chunk::file::ChunkFile;

    #[test]
    fn replicas_that_are_damaged_in_different_blocks_give_the_whole_piece() {
        let identity = Identity { chunk: ChunkId(1), cluster: ClusterId(7), node: NodeId(1) };
        let Identity { chunk, cluster, node } = identity;
        let version = ChunkVersion(1);
        let length = 2 * CHUNK_BLOCK_BYTES;
        let data = Bytes::from(vec![7; length as usize]);
        let folders = [tempfile::tempdir().unwrap(), tempfile::tempdir().unwrap()];
        let mut nodes = Vec::new();
        for (block, folder) in (0..).zip(&folders) {
            let path = path_of(folder.path(), chunk, "chunk");
            let file = ChunkFile::create(&Vault::default(), identity, &path, version).unwrap();
            for operation in [
                Operation::Append { pieces: vec![data.clone()] },
                Operation::Seal { version, length },
            ] {
                file.change(&operation, &Default::default()).unwrap();
            }
            file.write_unverified(DATA_AT + block * CHUNK_BLOCK_BYTES, b"junk").unwrap();
            let folders = vec![StoredFolder {
                path: folder.path().to_owned(),
                vault: Vault::default(),
                cluster,
            }];
            nodes.push(StoredChunks { folders, node });
        }
        let record = ChunkRecord {
            version,
            state: ChunkState::Sealed,
            replicas: vec![node],
            primary: node,
            writer: node,
            length,
            committed_end: length,
            references: 1,
            referenced_bytes: length,
            unreferenced_since: Timestamp(0),
        };
        let piece = Extent { chunk, offset: 0, length: length as u32 };
        let read = StoredChunks::read_among(&nodes, &Layout::of_copies(chunk, record), piece);
        assert!(read.unwrap() == data);
    }
}
