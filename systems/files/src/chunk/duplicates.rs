//! Reading the files of a chunk that a node has on several disks.

use bytes::Bytes;
use onefold_files_chunkserver::{At, ChunkError, DiskId, ReplicaReport};

use super::ChunkStore;

/// What a verification reads at a time. Other work of the disk comes in between.
const VERIFY_STEP_BYTES: usize = 4 << 20;

impl ChunkStore {
    /// Verifies all blocks of a sealed file, as its disk has them.
    pub(super) async fn verify_whole(
        &self,
        disk: DiskId,
        ReplicaReport { chunk, length, .. }: ReplicaReport,
    ) -> Result<(), ChunkError> {
        let disk = self.disk(disk).ok_or_else(|| ChunkError::disk_lost(chunk, self.node()))?;
        for offset in (0..length).step_by(VERIFY_STEP_BYTES) {
            let step = VERIFY_STEP_BYTES.min((length - offset) as usize);
            let verified =
                disk.run(chunk, move |files| files.verify(chunk, true, offset, step)).await;
            self.watch_damage(&disk, chunk, verified)?;
        }
        Ok(())
    }

    /// Reads bytes that are damaged on one disk from another one, if any has them.
    pub(super) async fn read_duplicate(
        &self,
        At { chunk, version }: At,
        offset: u64,
        length: usize,
        damaged: DiskId,
    ) -> Option<Bytes> {
        let others = self.replicas().disks_with_duplicates(chunk, damaged);
        for other in others {
            let Some(disk) = self.disk(other) else { continue };
            let read = disk.run(chunk, move |files| files.read(chunk, version, offset, length));
            if let Ok(bytes) = read.await {
                return Some(bytes);
            }
        }
        None
    }
}
