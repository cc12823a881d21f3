//! Compaction: reclaims the space of deleted files in chunks that they shared with live ones.
//!
//! When enough is to be gained, each group's leader looks through its files once, writes the bytes that
//! lie in mostly empty chunks into others, and has the files refer to them there. The empty chunks are
//! then collected like any others. Readers notice nothing: they keep the chunks that they opened.
//!
//! A nearly full cluster is less patient: it takes chunks with little waste too. A full one writes into the room that
//! new data leaves on each disk.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::StreamExt;
use onefold_files_chunkserver::Filling;
use onefold_files_client::router::Groups;
use onefold_files_layout::{ChunkRecord, Layout};
use onefold_files_master::{CodingRoom, Compaction, CompactionRoom};
use onefold_files_namespace::{Command, Query, ROOT};
use onefold_replica::Group;
use onefold_types::{ChunkId, GroupId};
use onefold_worker::Worker;
use parking_lot::Mutex;
use tokio_util::sync::CancellationToken;

use super::LocalFiles;
use crate::api::FilesError;
use crate::content::Extent;
use crate::groups::GroupAccess;
use crate::storage::Storage;
use crate::write::{PieceWriter, copy_extents};

/// Pause between two looks for empty chunks.
const EVERY: Duration = Duration::from_secs(30);

/// The same while this node's disks are full.
const EVERY_WHEN_FULL: Duration = Duration::from_secs(3);

/// With more than this free, and one byte for so many in chunks, a node is far from full.
const AMPLE_BYTES: u64 = 2 << 30;
const USED_FOR_ONE_FREE: u64 = 8;

/// After a look that found nothing to do, the pause is at least so many times as long as the look.
const PAUSE_FACTOR: u32 = 10;

/// Files or chunks that are looked at before others get their turn.
const PAGE: usize = 1000;

/// Files whose bytes are moved at once.
const FILES_AT_ONCE: usize = 8;

/// Most bytes that are moved in a second.
const BYTES_PER_SECOND_MAX: u64 = 64 << 20;

/// Extents of a file that are moved by one command.
const MOVES_MAX: usize = 1000;

/// Most moved extents that are remembered, for other files that refer to the same bytes.
const MOVED_MAX: usize = 100_000;

/// How long chunks are left alone after a pass won nothing from them, for instance because parts of uploads hold
/// them; and how many of them are remembered.
const PAUSE_IN_VAIN: Duration = Duration::from_secs(3600);
const IN_VAIN_MAX: usize = 100_000;

/// Where moved extents are now.
type Moved = Mutex<BTreeMap<Extent, Vec<Extent>>>;

/// Such chunks of each group, and when that pass was.
type InVain = BTreeMap<(GroupId, ChunkId), Instant>;

/// What the master has said of each setting in one look.
type CodingRooms = BTreeMap<Storage, Option<CodingRoom>>;

impl LocalFiles {
    /// Empties chunks whenever this node leads and it is worth it, until shutdown.
    pub(super) async fn compact_until(
        self,
        dead_bytes_min: u64,
        worker: Worker,
        shutdown: CancellationToken,
    ) {
        let every = EVERY.min(Duration::from_secs(1 + dead_bytes_min));
        let mut in_vain = InVain::new();
        let mut pause_min = Duration::ZERO;
        while shutdown.run_until_cancelled(self.pause(every, pause_min)).await.is_some() {
            pause_min = Duration::ZERO;
            if self.groups().led().is_empty() {
                worker.recover();
                continue;
            }
            in_vain.retain(|_, since| since.elapsed() < PAUSE_IN_VAIN);
            let began = Instant::now();
            let busy = worker.busy();
            let pass = self.compact(dead_bytes_min, &mut in_vain);
            let Some(done) = shutdown.run_until_cancelled(pass).await else { return };
            drop(busy);
            worker.record(&done);
            match done {
                Ok(None) => pause_min = (began.elapsed() * PAUSE_FACTOR).min(PAUSE_IN_VAIN),
                Ok(Some(bytes)) => tracing::info!(bytes, "moved files out of mostly empty chunks"),
                Err(error) => tracing::warn!(%error, "mostly empty chunks stay for now"),
            }
        }
    }

    /// Waits for `every`; for less if this node's disks are full, but then for `at_least`.
    async fn pause(&self, every: Duration, at_least: Duration) {
        let began = Instant::now();
        loop {
            tokio::time::sleep(every.min(EVERY_WHEN_FULL)).await;
            let is_full = self.leader.host.0.chunks.store().replicas().writable_disks() == 0;
            if began.elapsed() >= at_least && (is_full || began.elapsed() >= every) {
                return;
            }
        }
    }

    /// One pass over each group that this node leads, where it is worth it; says how many bytes they moved.
    async fn compact(
        &self,
        dead_bytes_min: u64,
        in_vain: &mut InVain,
    ) -> Result<Option<u64>, FilesError> {
        let mut moved = None;
        for (group, replica) in self.groups().led() {
            let Some(room) = self.room_to_compact(group.id(), &replica).await? else { continue };
            let mut compaction = Compaction::new(room);
            let mut coding_rooms = CodingRooms::new();
            let mut after = None;
            loop {
                let page = candidates(&replica, room, after)?;
                let Some(last) = page.last() else { break };
                after = Some(*last);
                for (chunk, record) in self.records_of_all(&replica, &page).await? {
                    if in_vain.contains_key(&(group.id(), chunk))
                        || !compaction.is_wasteful(&record)
                    {
                        continue;
                    }
                    if room.is_tight {
                        self.consider_if_it_frees_room(
                            &mut compaction,
                            &mut coding_rooms,
                            chunk,
                            &record,
                        )
                        .await?;
                    } else {
                        compaction.consider(chunk, &record);
                    }
                }
                tokio::task::yield_now().await;
            }
            let live_bytes = Query(&replica.view()).counters()?.live_bytes;
            let chunks = compaction.choose(live_bytes, dead_bytes_min);
            if chunks.is_empty() {
                continue;
            }
            let filling = if room.is_full { Filling::Compaction } else { Filling::Data };
            let bytes = self.empty(&group, &chunks, filling).await?;
            if bytes == 0 && in_vain.len() < IN_VAIN_MAX {
                in_vain.extend(chunks.iter().map(|chunk| ((group.id(), *chunk), Instant::now())));
            }
            *moved.get_or_insert(0) += bytes;
        }
        Ok(moved)
    }

    /// The cluster's room, if it has any. Nothing either if this node sees no reason to ask for it, so that an idle
    /// cluster stays silent.
    async fn room_to_compact(
        &self,
        group: GroupId,
        replica: &Group,
    ) -> Result<Option<CompactionRoom>, FilesError> {
        let store = self.leader.host.0.chunks.store();
        let (_, used_bytes) = store.used();
        let free_bytes = store.replicas().free_bytes();
        let has_room = free_bytes > AMPLE_BYTES.max(used_bytes / USED_FOR_ONE_FREE);
        if has_room && Query(&replica.view()).sparse(None, 1)?.is_empty() {
            return Ok(None);
        }
        let usage = self.leader.usage().await?;
        let mut garbage_bytes = usage.garbage_bytes;
        if group != ROOT {
            // The root counts these only when their pins are given up.
            garbage_bytes += Query(&replica.view()).counters()?.garbage_bytes;
        }
        let room = CompactionRoom::of(&usage.servers, garbage_bytes);
        Ok((room.bytes > 0).then_some(room))
    }

    /// Takes up a chunk if the disks will hold less once it is emptied. Only the root knows its code.
    async fn consider_if_it_frees_room(
        &self,
        compaction: &mut Compaction,
        coding_rooms: &mut CodingRooms,
        chunk: ChunkId,
        record: &ChunkRecord,
    ) -> Result<(), FilesError> {
        let Some(layout) = self.commands.chunk(chunk, false).await? else { return Ok(()) };
        if Compaction::frees_room(&layout, record.referenced_bytes) {
            compaction.consider(chunk, record);
            return Ok(());
        }
        let storage = storage_of(&layout);
        let coding_room = match coding_rooms.get(&storage).copied() {
            Some(known) => known,
            None => self.leader.coding_room(storage).await?,
        };
        coding_rooms.insert(storage, coding_room);
        if let Some(coding_room) = coding_room {
            compaction.consider_coded(&layout, record, coding_room);
        }
        Ok(())
    }

    /// The records of chunks. Bytes that belong to another group are alive too.
    async fn records_of_all(
        &self,
        replica: &Group,
        chunks: &[ChunkId],
    ) -> Result<BTreeMap<ChunkId, ChunkRecord>, FilesError> {
        if self.groups().has_several() {
            return self.commands.router().chunks_of_all(chunks).await;
        }
        let view = replica.view();
        let mut records = BTreeMap::new();
        for &chunk in chunks {
            records.extend(Query(&view).chunk(chunk)?.map(|record| (chunk, record)));
        }
        Ok(records)
    }

    /// Moves a group's files out of some chunks; says how many bytes those were.
    pub(super) async fn empty(
        &self,
        group: &GroupAccess,
        sparse: &BTreeSet<ChunkId>,
        filling: Filling,
    ) -> Result<u64, FilesError> {
        let (began, moved) = (Instant::now(), Moved::default());
        let (mut after, mut bytes) = (None, 0);
        let mut failure = None;
        loop {
            let view = group.own_view().await?;
            let users = Query(&view).users_of(sparse, after, PAGE)?;
            drop(view);
            after = users.next;
            let moving = users
                .rows
                .into_iter()
                .map(|(row, extents)| self.relocate(group.id(), filling, row, extents, &moved));
            let mut done = futures::stream::iter(moving).buffer_unordered(FILES_AT_ONCE);
            while let Some(of_file) = done.next().await {
                match of_file {
                    Ok(of_file) => bytes += of_file,
                    Err(error @ FilesError::NoSpace { .. }) => return Err(error),
                    Err(error) => {
                        tracing::warn!(%error, "a file stays in a mostly empty chunk");
                        failure = Some(error);
                    }
                }
            }
            let due = began + Duration::from_secs(bytes / BYTES_PER_SECOND_MAX);
            tokio::time::sleep(due.saturating_duration_since(Instant::now())).await;
            if after.is_none() || group.led().is_none() {
                return failure.filter(|_| bytes == 0).map_or(Ok(bytes), Err);
            }
        }
    }

    async fn relocate(
        &self,
        group: GroupId,
        filling: Filling,
        row: Bytes,
        extents: Vec<Extent>,
        moved: &Moved,
    ) -> Result<u64, FilesError> {
        let mut bytes = 0;
        for extents in extents.chunks(MOVES_MAX) {
            let layout = self.commands.chunk(extents[0].chunk, false).await?;
            let storage = layout.as_ref().map(storage_of).unwrap_or_default();
            // Holds the new chunks until the file refers to them.
            let mut writer =
                PieceWriter::new(self.pools.filling(filling, group, storage), &self.held);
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
            let relocate = Command::Relocate { row: row.clone(), moves };
            let relocated = self.commands.router().run_in(group, &relocate, None).await;
            self.commands.groups().compacted.write().insert(group);
            relocated?;
        }
        Ok(bytes)
    }
}

/// The setting with which the live bytes of a chunk are written anew.
fn storage_of(layout: &Layout) -> Storage {
    layout.wanted.settings().next().unwrap_or_default()
}

/// A page of the chunks that may be worth emptying. Only the mostly empty ones have an index.
fn candidates(
    replica: &Group,
    room: CompactionRoom,
    after: Option<ChunkId>,
) -> Result<Vec<ChunkId>, FilesError> {
    let view = replica.view();
    if room.is_tight { Query(&view).chunks(after, PAGE) } else { Query(&view).sparse(after, PAGE) }
}
