//! The access to a node's files that taking and loading a cluster image need.

use bytes::Bytes;
use onefold_table::SpaceView;
use onefold_types::{ChunkId, SessionTag};

use super::LocalFiles;
use crate::api::FilesError;
use crate::content::Extent;
use crate::image::Load;
use crate::namespace::{COMMAND_CHUNKS_MAX, Command, Query};

impl LocalFiles {
    /// Takes steps of a load, once for this tag.
    ///
    /// # Errors
    /// When they are refused, or the namespace does not answer.
    pub async fn load(&self, load: Load, tag: SessionTag) -> Result<(), FilesError> {
        self.commands.run_tagged(&Command::Load(load), tag).await.map(drop)
    }

    /// Has the time of grace of these chunks begin anew.
    ///
    /// # Errors
    /// When the namespace does not answer.
    pub async fn keep(&self, chunks: &[ChunkId]) -> Result<(), FilesError> {
        for chunks in chunks.chunks(COMMAND_CHUNKS_MAX) {
            self.commands.run(&Command::Touch { chunks: chunks.to_vec() }).await?;
        }
        Ok(())
    }

    /// Keeps every chunk that an earlier view of the namespace refers to.
    ///
    /// # Errors
    /// When the namespace does not answer.
    pub async fn keep_all_of(&self, earlier: SpaceView) -> Result<(), FilesError> {
        let now = self.commands.view().await?;
        let looking = move || Query(&now).garbage_needed_by(&Query(&earlier));
        let needed = tokio::task::spawn_blocking(looking).await;
        self.keep(&needed.map_err(|error| FilesError::Internal { reason: error.to_string() })??)
            .await
    }

    /// At most a piece of a chunk, verified.
    ///
    /// # Errors
    /// When the chunk is gone, or no replica gives it.
    pub async fn read_piece(&self, piece: Extent) -> Result<Bytes, FilesError> {
        self.reader.read(piece).await
    }
}
