//! Compaction: reclaims the space of deleted files in chunks that they shared with live ones.
//!
//! When enough is to be gained, the leader's node looks through all files once, writes the bytes that
//! lie in mostly empty chunks into others, and has the files refer to them there. The empty chunks are
//! then collected like any others. Readers notice nothing: they keep the chunks that they opened.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt;
use onefold_worker::Worker;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::LocalFiles;
use crate::api::FilesError;
use crate::api::limits::PIECE_BYTES_MAX;
use crate::content::pieces;
use crate::namespace::{Command, Content, Extent, Query};
use crate::write::PieceWriter;

/// Pause between two looks for empty chunks.
const EVERY: Duration = Duration::from_secs(30);

/// Most chunks that are emptied in one pass over all files.
const CHUNKS_MAX: usize = 4096;

/// Files that are looked at before others get their turn.
const PAGE: usize = 1000;

/// Files whose bytes are moved at once.
const FILES_AT_ONCE: usize = 8;

/// Most bytes that are moved in a second.
const BYTES_PER_SECOND_MAX: u64 = 64 << 20;

/// It is worth a pass when one byte is dead for so many that are alive.
const LIVE_FOR_ONE_DEAD: u64 = 8;

/// Extents of a file that are moved by one command.
const MOVES_MAX: usize = 1000;

/// Most moved extents that are remembered, for other files that refer to the same bytes.
const MOVED_MAX: usize = 100_000;

/// Pause after a pass that won nothing, for instance because parts of uploads hold the chunks.
const PAUSE_IN_VAIN: Duration = Duration::from_secs(3600);

/// Where moved extents are now.
type Moved = Mutex<BTreeMap<Extent, Vec<Extent>>>;

impl LocalFiles {
    /// Empties chunks whenever this node leads and it is worth it, until shutdown.
    pub(super) async fn compact_until(
        self,
        dead_bytes_min: u64,
        worker: Worker,
        shutdown: CancellationToken,
    ) {
        let every = EVERY.min(Duration::from_secs(1 + dead_bytes_min));
        while shutdown.run_until_cancelled(tokio::time::sleep(every)).await.is_some() {
            if !self.leads() {
                worker.recover();
                continue;
            }
            let busy = worker.busy();
            let Some(done) = shutdown.run_until_cancelled(self.compact(dead_bytes_min)).await
            else {
                return;
            };
            drop(busy);
            worker.record(&done);
            let is_vain = match done {
                Ok(None) => false,
                Ok(Some(bytes)) => {
                    tracing::info!(bytes, "moved files out of mostly empty chunks");
                    bytes == 0
                }
                Err(error) => {
                    tracing::warn!(%error, "mostly empty chunks stay for now");
                    false
                }
            };
            if is_vain {
                shutdown.run_until_cancelled(tokio::time::sleep(PAUSE_IN_VAIN)).await;
            }
        }
    }

    /// One pass, if it is worth it; says how many bytes it moved.
    async fn compact(&self, dead_bytes_min: u64) -> Result<Option<u64>, FilesError> {
        let (sparse, live_bytes) = {
            let view = self.commands.group().replica().view();
            (Query(&view).sparse(CHUNKS_MAX)?, Query(&view).counters()?.live_bytes)
        };
        let worth = dead_bytes_min.max(live_bytes / LIVE_FOR_ONE_DEAD);
        if sparse.chunks.is_empty() || sparse.dead_bytes < worth {
            return Ok(None);
        }
        let (began, moved) = (Instant::now(), Moved::default());
        let (mut after, mut bytes) = (None, 0);
        loop {
            let view = self.commands.reads().own_view().await?;
            let users = Query(&view).users_of(&sparse.chunks, after, PAGE)?;
            drop(view);
            after = users.next;
            let moving =
                users.rows.into_iter().map(|(row, extents)| self.relocate(row, extents, &moved));
            let mut done = futures::stream::iter(moving).buffer_unordered(FILES_AT_ONCE);
            while let Some(of_file) = done.next().await {
                match of_file {
                    Ok(of_file) => bytes += of_file,
                    Err(error) => tracing::warn!(%error, "a file stays in a mostly empty chunk"),
                }
            }
            let due = began + Duration::from_secs(bytes / BYTES_PER_SECOND_MAX);
            tokio::time::sleep(due.saturating_duration_since(Instant::now())).await;
            if after.is_none() || !self.leads() {
                return Ok(Some(bytes));
            }
        }
    }

    async fn relocate(
        &self,
        row: Bytes,
        extents: Vec<Extent>,
        moved: &Moved,
    ) -> Result<u64, FilesError> {
        let mut bytes = 0;
        for extents in extents.chunks(MOVES_MAX) {
            // Holds the new chunks until the file refers to them.
            let mut writer = PieceWriter::new(self.pool.clone(), &self.held);
            let mut moves = Vec::with_capacity(extents.len());
            for extent in extents {
                let known = moved.lock().get(extent).cloned();
                let elsewhere = match known {
                    Some(known) => known,
                    None => {
                        bytes += u64::from(extent.length);
                        self.copy(*extent, &mut writer).await?
                    }
                };
                let mut moved = moved.lock();
                if moved.len() < MOVED_MAX {
                    moved.insert(*extent, elsewhere.clone());
                }
                moves.push((*extent, elsewhere));
            }
            writer.confirm(moves.iter().flat_map(|(_, to)| to)).await?;
            self.commands.run(&Command::Relocate { row: row.clone(), moves }).await?;
        }
        Ok(bytes)
    }

    async fn copy(
        &self,
        extent: Extent,
        writer: &mut PieceWriter,
    ) -> Result<Vec<Extent>, FilesError> {
        let content = Content::in_chunks(vec![extent]);
        for piece in pieces(content.into(), 0..u64::MAX).1 {
            let data = self.reader.read(piece).await?;
            match extent.length as usize >= PIECE_BYTES_MAX {
                true => writer.submit(data).await?,
                false => writer.submit_small(data).await?,
            }
        }
        Ok(writer.settle().await?.extents)
    }
}
