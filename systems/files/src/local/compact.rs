//! Compaction: reclaims the space of deleted files in chunks that they shared with live ones.
//!
//! When enough is to be gained, each group's leader looks through its files once, writes the bytes that
//! lie in mostly empty chunks into others, and has the files refer to them there. The empty chunks are
//! then collected like any others. Readers notice nothing: they keep the chunks that they opened.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt;
use onefold_files_core::router::Groups;
use onefold_replica::Group;
use onefold_types::{ChunkId, GroupId};
use onefold_worker::Worker;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::LocalFiles;
use crate::api::FilesError;
use crate::groups::GroupAccess;
use crate::namespace::{Command, Extent, Query};
use crate::write::{PieceWriter, copy_extents};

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
            if self.groups().led().is_empty() {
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

    /// One pass over each group that this node leads, where it is worth it; says how many bytes they moved.
    async fn compact(&self, dead_bytes_min: u64) -> Result<Option<u64>, FilesError> {
        let mut moved = None;
        for (group, replica) in self.groups().led() {
            let worth = dead_bytes_min
                .max(Query(&replica.view()).counters()?.live_bytes / LIVE_FOR_ONE_DEAD);
            let sparse = self.sparse_chunks(&replica, worth).await?;
            if !sparse.is_empty() {
                *moved.get_or_insert(0) += self.empty(&group, &sparse).await?;
            }
        }
        Ok(moved)
    }

    /// Chunks that a group refers to and that are mostly empty, if they have so many dead bytes together. Those
    /// whose other bytes belong to another group are not.
    async fn sparse_chunks(
        &self,
        replica: &Group,
        worth: u64,
    ) -> Result<BTreeSet<ChunkId>, FilesError> {
        let (mut sparse, mut after) = (BTreeMap::new(), None);
        while sparse.len() < CHUNKS_MAX {
            let page = Query(&replica.view()).sparse(after, CHUNKS_MAX - sparse.len())?;
            let Some(last) = page.last() else { break };
            after = Some(*last);
            sparse.append(&mut self.dead_bytes(replica, &page).await?);
        }
        let is_worth = sparse.values().sum::<u64>() >= worth;
        Ok(sparse.into_keys().filter(|_| is_worth).collect())
    }

    async fn dead_bytes(
        &self,
        replica: &Group,
        chunks: &[ChunkId],
    ) -> Result<BTreeMap<ChunkId, u64>, FilesError> {
        if self.groups().has_several() {
            return self.commands.router().sparse_among(chunks).await;
        }
        let (view, mut dead) = (replica.view(), BTreeMap::new());
        for &chunk in chunks {
            let record = Query(&view).chunk(chunk)?;
            dead.extend(record.map(|it| (chunk, it.length.saturating_sub(it.referenced_bytes))));
        }
        Ok(dead)
    }

    /// Moves a group's files out of some chunks; says how many bytes those were.
    async fn empty(
        &self,
        group: &GroupAccess,
        sparse: &BTreeSet<ChunkId>,
    ) -> Result<u64, FilesError> {
        let (began, moved) = (Instant::now(), Moved::default());
        let (mut after, mut bytes) = (None, 0);
        loop {
            let view = group.own_view().await?;
            let users = Query(&view).users_of(sparse, after, PAGE)?;
            drop(view);
            after = users.next;
            let moving = users
                .rows
                .into_iter()
                .map(|(row, extents)| self.relocate(group.id(), row, extents, &moved));
            let mut done = futures::stream::iter(moving).buffer_unordered(FILES_AT_ONCE);
            while let Some(of_file) = done.next().await {
                match of_file {
                    Ok(of_file) => bytes += of_file,
                    Err(error) => tracing::warn!(%error, "a file stays in a mostly empty chunk"),
                }
            }
            let due = began + Duration::from_secs(bytes / BYTES_PER_SECOND_MAX);
            tokio::time::sleep(due.saturating_duration_since(Instant::now())).await;
            if after.is_none() || group.led().is_none() {
                return Ok(bytes);
            }
        }
    }

    async fn relocate(
        &self,
        group: GroupId,
        row: Bytes,
        extents: Vec<Extent>,
        moved: &Moved,
    ) -> Result<u64, FilesError> {
        let mut bytes = 0;
        for extents in extents.chunks(MOVES_MAX) {
            let layout = self.commands.chunk(extents[0].chunk, false).await?;
            let storage = layout.and_then(|it| it.wanted.settings().next()).unwrap_or_default();
            // Holds the new chunks until the file refers to them.
            let mut writer = PieceWriter::new(self.pools.of_group(group, storage), &self.held);
            let (mut moves, mut unmoved) = (Vec::with_capacity(extents.len()), Vec::new());
            for extent in extents {
                match moved.lock().get(extent) {
                    Some(known) => moves.push((*extent, known.clone())),
                    None => unmoved.push(*extent),
                }
            }
            bytes += unmoved.iter().map(|it| u64::from(it.length)).sum::<u64>();
            let copies = copy_extents(&self.reader, &unmoved, &mut writer).await?;
            for (extent, elsewhere) in unmoved.into_iter().zip(copies) {
                let mut moved = moved.lock();
                if moved.len() < MOVED_MAX {
                    moved.insert(extent, elsewhere.clone());
                }
                moves.push((extent, elsewhere));
            }
            writer.confirm(moves.iter().flat_map(|(_, to)| to)).await?;
            self.commands
                .router()
                .run_in(group, &Command::Relocate { row: row.clone(), moves }, None)
                .await?;
        }
        Ok(bytes)
    }
}
