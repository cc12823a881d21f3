//! Disks that take no writes. The master counts their replicas as lost and has them made anew. Until then they stay
//! in their chunks' records, so readers and repairs still ask for them, and get them from here.

use std::sync::Arc;

use onefold_files_chunkserver::{ReplicaReport, Summary};
use onefold_types::ChunkId;
use parking_lot::RwLock;

use super::disk::Disk;
use super::queue::Queue;

/// Each disk with its chunks in ascending order.
#[derive(Default)]
pub(super) struct ReadOnlyDisks(RwLock<Vec<(Arc<Disk>, Vec<ChunkId>)>>);

impl ReadOnlyDisks {
    pub(super) fn insert(&self, disk: Arc<Disk>, chunks: Vec<ChunkId>) {
        self.0.write().push((disk, chunks));
    }

    /// Lets go of the disk that has this queue, if it is here.
    pub(super) fn remove(&self, queue: &Arc<Queue>) {
        let mut disks = self.0.write();
        if let Some(place) = disks.iter().position(|(disk, _)| Arc::ptr_eq(&disk.queue, queue)) {
            let (disk, _) = disks.remove(place);
            disk.close();
        }
    }

    pub(super) fn disk_of(&self, chunk: ChunkId) -> Option<Arc<Disk>> {
        let disks = self.0.read();
        let (disk, _) = disks.iter().find(|(_, chunks)| chunks.binary_search(&chunk).is_ok())?;
        Some(disk.clone())
    }

    /// What these disks have of a chunk. It counts as damaged, since it has to be replaced and no scrub verifies it.
    pub(super) async fn report(&self, chunk: ChunkId) -> Option<ReplicaReport> {
        let summary = self.disk_of(chunk)?.run(chunk, move |files| files.summary(chunk)).await;
        let Summary { version, length, sealed, .. } = summary.ok()?;
        Some(ReplicaReport { chunk, version, length, sealed, damaged: true })
    }
}
