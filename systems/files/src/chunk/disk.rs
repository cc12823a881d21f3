//! One disk, from when it comes into service until it is lost.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use onefold_files_chunkserver::{ChunkError, DiskId};
use onefold_types::ChunkId;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio_util::sync::CancellationToken;

use super::files::Files;
use super::queue::Queue;
use super::scrub::Round;
use super::watermarks;

pub(super) struct Disk {
    pub(super) id: DiskId,
    pub(super) files: Files,
    pub(super) queue: Arc<Queue>,
    /// Cancelled when it is taken out of service.
    pub(super) lost: CancellationToken,
    /// An operation has failed since the disk was probed last.
    pub(super) is_suspect: AtomicBool,
    pub(super) round: Mutex<Round>,
    /// Somebody has asked for a round of the scrub.
    pub(super) round_asked: Notify,
    /// The watermarks with which it came into service, until they are taken to be checked.
    pub(super) found_watermarks: Mutex<Option<Vec<u8>>>,
    /// Whether the watermarks that it came with were replaced durably.
    pub(super) has_replaced_watermarks: AtomicBool,
}

impl Disk {
    /// Blocks.
    pub(super) fn open(id: DiskId, files: Files, queue: Arc<Queue>) -> Arc<Self> {
        let round = Mutex::new(Round::read(files.folder().path()));
        let found_watermarks = Mutex::new(watermarks::read(files.folder().path()));
        let (lost, is_suspect, round_asked, has_replaced_watermarks) = Default::default();
        Arc::new(Self {
            id,
            files,
            queue,
            lost,
            is_suspect,
            round,
            round_asked,
            found_watermarks,
            has_replaced_watermarks,
        })
    }

    /// Fails all that waits for the disk, and closes its files.
    pub(super) fn close(self: Arc<Self>) {
        self.lost.cancel();
        // Closing may hang, too.
        drop(self.queue.clone().spawn(move |_| self.files.close_all()));
    }

    /// Works on a chunk's file; fails as soon as the disk is lost, even if the work hangs.
    pub(super) async fn run<T: Send + 'static>(
        self: &Arc<Self>,
        chunk: ChunkId,
        work: impl FnOnce(&Files) -> Result<T, ChunkError> + Send + 'static,
    ) -> Result<T, ChunkError> {
        let disk = self.clone();
        let done = self.queue.run(move |_| disk.attempt(chunk, work));
        let done = self.lost.run_until_cancelled(done).await;
        done.unwrap_or_else(|| Err(ChunkError::disk_lost(chunk, self.files.node())))
    }

    /// The same on one of its threads.
    pub(super) fn attempt<T>(
        &self,
        chunk: ChunkId,
        work: impl FnOnce(&Files) -> Result<T, ChunkError>,
    ) -> Result<T, ChunkError> {
        if self.lost.is_cancelled() {
            return Err(ChunkError::disk_lost(chunk, self.files.node()));
        }
        let result = work(&self.files);
        if let Err(ChunkError::Io { .. } | ChunkError::Corrupt { .. }) = result {
            self.queue.errors.fetch_add(1, Ordering::Relaxed);
            self.is_suspect.store(true, Ordering::Relaxed);
        }
        if let Err(ChunkError::NotFound { .. } | ChunkError::Corrupt { .. }) = result {
            // That says nothing about a replica whose whole disk is gone.
            self.files.check_present(chunk)?;
        }
        result
    }
}
