//! What holds the file system up: slow nodes, repairs that wait, and rebalancing that is paused.

use std::sync::atomic::Ordering;

use onefold_files_chunkserver::Slowness;

use super::LocalFiles;
use crate::api::FilesError;
use crate::repairs::WaitingChunks;

impl LocalFiles {
    /// Tells whether this node is slow as a whole, and whether the disk of its log is. All nodes hear of it within
    /// two heartbeats.
    pub fn set_slow(&self, is_node_slow: bool, is_log_slow: bool) {
        let consensus = is_node_slow || is_log_slow;
        *self.leader.host.0.slow.own.write() =
            Slowness { writes: is_node_slow, reads: is_node_slow, consensus };
    }

    /// What the under-replicated chunks wait for.
    ///
    /// # Errors
    /// When this node does not lead the namespace.
    pub async fn waiting_chunks(&self) -> Result<Vec<WaitingChunks>, FilesError> {
        Ok(self.leader.master.stock().await?.waiting)
    }

    /// Stops or resumes the moves of chunks and buckets that make no data safer. Whichever node leads the namespace
    /// has to be told within 5 s of its election.
    pub fn set_rebalancing_paused(&self, is_paused: bool) {
        self.leader.master.set_rebalancing_paused(is_paused);
        self.groups().is_balancing_paused.store(is_paused, Ordering::Relaxed);
    }

    /// What this node was told last.
    pub fn is_rebalancing_paused(&self) -> bool {
        self.leader.master.is_rebalancing_paused()
    }
}
