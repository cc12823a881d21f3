//! The access to a node's files that cluster images and imports need.

use bytes::Bytes;
use futures::future::BoxFuture;
use onefold_files_client::read::keep_chunks;
use onefold_files_client::write::confirm;
use onefold_files_namespace::{COMMAND_CHUNKS_MAX, Command, Lookup, Query, Reply};
use onefold_replica::Consistency;
use onefold_table::SpaceView;
use onefold_types::{ChunkId, SessionTag};
use onefold_worker::try_blocking;
use tokio::task::JoinError;

use super::LocalFiles;
use crate::api::FilesError;
use crate::content::Extent;
use crate::image::Load;
use crate::import::{Import, ImportStep};

impl LocalFiles {
    /// Takes steps of a load, once for this tag.
    ///
    /// # Errors
    /// When they are refused, or the namespace does not answer.
    pub async fn load(&self, load: Load, tag: SessionTag) -> Result<(), FilesError> {
        self.commands.run_tagged(&Command::Load(load), tag).await.map(drop)
    }

    /// Takes steps of an import, once for this tag; answers those that are refused. Needs format level 3.
    ///
    /// # Errors
    /// When stored bytes were lost meanwhile, the bucket takes none of them, or the namespace does not answer.
    pub fn import(
        &self,
        import: Import,
        tag: SessionTag,
    ) -> BoxFuture<'_, Result<Vec<(u32, FilesError)>, FilesError>> {
        Box::pin(async move {
            let mut extents = Vec::new();
            for (_, step) in &import.steps {
                if let ImportStep::Put { content, .. } = step {
                    extents.extend_from_slice(&content.extents);
                }
            }
            confirm(self.host(), &extents).await?;
            match self.commands.run_tagged(&Command::Import(import), tag).await? {
                Reply::Imported { refused } => Ok(refused),
                other => Err(other.unexpected()),
            }
        })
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

    /// Keeps every chunk that an earlier view of the root refers to, or has pinned for another group.
    ///
    /// # Errors
    /// When the namespace does not answer.
    pub fn keep_all_of(&self, earlier: SpaceView) -> BoxFuture<'_, Result<(), FilesError>> {
        Box::pin(async move {
            if self.commands.root().is_local() {
                let now = self.commands.root_view().await?;
                let scan = move || Query(&now).garbage_needed_by(&Query(&earlier));
                let needed = try_blocking(unfinished, scan).await?;
                return self.keep(&needed).await;
            }
            // The replica has moved away since, so another node says which of the chunks are garbage now.
            let mut after = None;
            loop {
                let earlier = earlier.clone();
                let scan = move || Query(&earlier).chunks(after, COMMAND_CHUNKS_MAX);
                let chunks = try_blocking(unfinished, scan).await?;
                let Some(last) = chunks.last() else { return Ok(()) };
                after = Some(*last);
                keep_chunks(self.host(), chunks.into_iter().collect()).await?;
            }
        })
    }

    /// Checks that the namespace takes writes, as far as the nearest replica knows.
    ///
    /// # Errors
    /// While the cluster is a standby or a restore fills it, or when no replica answers.
    pub async fn check_open(&self) -> Result<(), FilesError> {
        self.commands.look_up(Lookup::Open, Consistency::Local).await
    }

    /// The buckets that a restore has begun to fill, as far as the nearest replica knows.
    ///
    /// # Errors
    /// When no replica answers.
    pub async fn buckets_being_restored(&self) -> Result<Vec<String>, FilesError> {
        self.commands.look_up(Lookup::BucketsBeingRestored, Consistency::Local).await
    }

    /// At most a piece of a chunk, verified.
    ///
    /// # Errors
    /// When the chunk is gone, or no replica gives it.
    pub fn read_piece(&self, piece: Extent) -> BoxFuture<'_, Result<Bytes, FilesError>> {
        Box::pin(async move { self.reader.read(piece).await })
    }
}

fn unfinished(error: JoinError) -> FilesError {
    FilesError::Internal { reason: error.to_string() }
}
