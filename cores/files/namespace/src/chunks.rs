//! Chunk records: from allocation over sealing to collection.
//!
//! The version rises when a chunk is sealed, and a replica that has accepted the new version refuses
//! appends under the old one. An append counts only when every replica in the record has it. So as
//! soon as one of them is fenced no further append can count, and whatever counted lies below the
//! shortest of the survivors.

use alloc::format;
use alloc::vec;
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_files_api::content::{Content, Extent};
use onefold_files_layout::{ChunkRecord, ChunkState};
use onefold_table_core::{Overlay, TableError, View};
use onefold_types::limits::{CHUNK_BYTES_MAX, CHUNK_REPLICAS};
use onefold_types::{ChunkId, ChunkVersion, ClusterTime, GroupId, NodeId, Timestamp};

use super::chores::due_garbage;
use super::command::{COMMAND_CHUNKS_MAX, Reply};
use super::files::invalid;
use super::groups::{GroupState, ROOT};
use super::keys;
use super::records::{Counters, corrupt, decode, encode};
use super::state::Applied;
use super::storage::layout_of;

pub(super) fn get_chunk(
    view: &dyn View,
    chunk: ChunkId,
) -> Result<Option<ChunkRecord>, TableError> {
    view.get(&keys::chunk(chunk))?.map(|bytes| decode("chunk", &bytes)).transpose()
}

/// The record of a chunk, unless the chunk is gone or was sealed before `end`.
pub(super) fn check_holds(
    chunk: ChunkId,
    record: Option<ChunkRecord>,
    end: u64,
) -> Result<ChunkRecord, FilesError> {
    let lost = |what: &str| FilesError::Unavailable {
        reason: format!("chunk {chunk} {what}; the file has to be written again"),
    };
    match record {
        None => Err(lost("was collected before the file was finished")),
        Some(record) if record.state == ChunkState::Sealed && end > record.length => {
            Err(lost("was sealed without the file's last bytes"))
        }
        Some(record) => Ok(record),
    }
}

/// A command's access to the chunks of its group: their records, layouts, pins and digests. It knows no bucket or file.
pub(crate) struct Chunks<'c, 'a> {
    pub(crate) group: GroupId,
    pub(crate) time: Timestamp,
    pub(crate) cluster_time: ClusterTime,
    pub(crate) table: &'c mut Overlay<'a>,
    pub(crate) counters: &'c mut Counters,
    pub(crate) state: &'c mut GroupState,
}

impl Chunks<'_, '_> {
    pub(super) fn allocate(&mut self, replicas: Vec<NodeId>, writer: NodeId) -> Applied<Reply> {
        let chunk = ChunkId(self.counters.next_id());
        self.open_chunk(chunk, replicas, writer)
    }

    /// Enters an open chunk whose primary is the first of the replicas.
    pub(super) fn open_chunk(
        &mut self,
        chunk: ChunkId,
        replicas: Vec<NodeId>,
        writer: NodeId,
    ) -> Applied<Reply> {
        let Some(&primary) = replicas.first() else {
            return Err(invalid("a chunk needs at least one replica").into());
        };
        let mut sorted = replicas;
        sorted.sort_unstable();
        sorted.dedup();
        let record = ChunkRecord {
            version: ChunkVersion(1),
            state: ChunkState::Open,
            replicas: sorted,
            primary,
            writer,
            length: 0,
            committed_end: 0,
            references: 0,
            referenced_bytes: 0,
            unreferenced_since: Timestamp::ZERO,
        };
        self.counters.chunks += 1;
        for node in &record.replicas {
            self.table.put(keys::replica(*node, chunk), Vec::new());
        }
        self.table.put(keys::open_chunk(chunk), Vec::new());
        self.put_chunk(chunk, &record);
        Ok(Reply::Chunk { chunk, record: Some(record), changed: true })
    }

    pub(super) fn begin_seal(&mut self, chunk: ChunkId) -> Applied<Reply> {
        let mut record = get_chunk(self.table, chunk)?;
        let mut changed = false;
        if let Some(record) = record.as_mut().filter(|record| record.state == ChunkState::Open) {
            record.version = record.version.next();
            record.state = ChunkState::Sealing;
            self.put_chunk(chunk, record);
            changed = true;
        }
        Ok(Reply::Chunk { chunk, record, changed })
    }

    pub(super) fn finish_seal(
        &mut self,
        chunk: ChunkId,
        version: ChunkVersion,
        length: u64,
        survivors: &[NodeId],
    ) -> Applied<Reply> {
        let Some(mut record) = get_chunk(self.table, chunk)? else {
            return Ok(Reply::Chunk { chunk, record: None, changed: false });
        };
        if record.state != ChunkState::Sealing || record.version != version {
            return Ok(Reply::Chunk { chunk, record: Some(record), changed: false });
        }
        let kept: Vec<_> =
            record.replicas.iter().copied().filter(|node| survivors.contains(node)).collect();
        if kept.is_empty() || length > CHUNK_BYTES_MAX {
            let reason = format!("chunk {chunk} cannot be sealed at {length} on {survivors:?}");
            return Err(invalid(reason).into());
        }
        self.check_pins_closed(chunk)?;
        if length < record.committed_end {
            // Never cut what a file refers to: a longer replica must be found first.
            let reason = format!(
                "chunk {chunk} has committed bytes up to {}, the replicas on {survivors:?} only {length}",
                record.committed_end
            );
            return Err(FilesError::Unavailable { reason }.into());
        }
        for node in record.replicas.iter().filter(|node| !kept.contains(node)) {
            self.table.delete(keys::replica(*node, chunk));
        }
        record.replicas = kept;
        // Replicas compare a hash of their changes, in order, also with those of the last release.
        self.table.delete(keys::open_chunk(chunk));
        self.index_under_replicated(chunk, &record);
        let record = self.set_length(chunk, record, length);
        let layout = layout_of(self.table, chunk, record.clone())?;
        assert!(layout.coding.is_none(), "a coded chunk is sealed with its checksums");
        self.enter_class(&layout)?;
        Ok(Reply::Chunk { chunk, record: Some(record), changed: true })
    }

    /// Makes a record that of a sealed chunk with this length.
    pub(super) fn set_length(
        &mut self,
        chunk: ChunkId,
        mut record: ChunkRecord,
        length: u64,
    ) -> ChunkRecord {
        let was_sparse = record.is_sparse();
        match (record.state, record.references) {
            (ChunkState::Sealed, 0) => self.leave_garbage(chunk, &record),
            (ChunkState::Sealed, _) => self.counters.live_bytes -= record.length,
            _ => self.table.delete(keys::open_chunk(chunk)),
        }
        (record.state, record.length) = (ChunkState::Sealed, length);
        if record.references == 0 {
            self.enter_garbage(chunk, &mut record);
        } else {
            self.counters.live_bytes += length;
            self.index_sparse(chunk, was_sparse, &record);
        }
        self.put_chunk(chunk, &record);
        record
    }

    pub(super) fn add_replica(
        &mut self,
        chunk: ChunkId,
        version: ChunkVersion,
        node: NodeId,
        instead_of: Option<NodeId>,
    ) -> Applied<Reply> {
        self.change_replicas(chunk, version, |replicas| {
            if replicas.contains(&node) {
                return false;
            }
            replicas.push(node);
            replicas.sort_unstable();
            replicas.retain(|kept| Some(*kept) != instead_of);
            true
        })
    }

    pub(super) fn drop_replica(
        &mut self,
        chunk: ChunkId,
        version: ChunkVersion,
        node: NodeId,
    ) -> Applied<Reply> {
        self.change_replicas(chunk, version, |replicas| {
            let droppable = replicas.len() > 1 && replicas.contains(&node);
            if droppable {
                replicas.retain(|kept| *kept != node);
            }
            droppable
        })
    }

    /// Changes the replicas of a sealed chunk that still has the version, and is not coded.
    fn change_replicas(
        &mut self,
        chunk: ChunkId,
        version: ChunkVersion,
        change: impl FnOnce(&mut Vec<NodeId>) -> bool,
    ) -> Applied<Reply> {
        let Some(mut record) = get_chunk(self.table, chunk)? else {
            return Ok(Reply::Chunk { chunk, record: None, changed: false });
        };
        let before = record.replicas.clone();
        let changed = record.state == ChunkState::Sealed
            && record.version == version
            && layout_of(self.table, chunk, record.clone())?.coding.is_none()
            && change(&mut record.replicas);
        if !changed {
            record.replicas = before;
            return Ok(Reply::Chunk { chunk, record: Some(record), changed });
        }
        assert!(!record.replicas.is_empty(), "a chunk keeps at least one replica");
        for node in &before {
            self.table.delete(keys::replica(*node, chunk));
        }
        for node in &record.replicas {
            self.table.put(keys::replica(*node, chunk), Vec::new());
        }
        self.table.delete(keys::under_replicated(before.len(), chunk));
        self.index_under_replicated(chunk, &record);
        self.put_chunk(chunk, &record);
        Ok(Reply::Chunk { chunk, record: Some(record), changed })
    }

    pub(super) fn touch(&mut self, chunks: &[ChunkId]) -> Applied<Reply> {
        if chunks.len() > COMMAND_CHUNKS_MAX {
            return Err(invalid(format!("{} chunks in one command", chunks.len())).into());
        }
        for &chunk in chunks {
            if let Some(mut record) = get_chunk(self.table, chunk)?
                && record.state == ChunkState::Sealed
                && record.references == 0
            {
                self.leave_garbage(chunk, &record);
                self.enter_garbage(chunk, &mut record);
                self.put_chunk(chunk, &record);
            }
        }
        Ok(Reply::Done)
    }

    pub(super) fn collect(
        &mut self,
        now: ClusterTime,
        grace_ms: u64,
        limit: u32,
    ) -> Applied<Reply> {
        if self.state.is_recovering {
            return Ok(Reply::Collected(Vec::new()));
        }
        self.redate_garbage()?;
        let limit = (limit as usize).min(COMMAND_CHUNKS_MAX);
        let mut due = Vec::new();
        for key in due_garbage(self.table, now, grace_ms, limit)? {
            due.push(keys::trailing_chunk(&key).ok_or_else(|| corrupt("garbage", "short key"))?);
        }
        let mut collected = Vec::new();
        for chunk in due {
            let record = get_chunk(self.table, chunk)?;
            let record = record.ok_or_else(|| corrupt("garbage", "a chunk without a record"))?;
            assert!(record.references == 0, "garbage has no references");
            self.leave_garbage(chunk, &record);
            let layout = layout_of(self.table, chunk, record)?;
            self.forget_layout(&layout)?;
            self.table.delete(keys::chunk(chunk));
            self.counters.chunks -= 1;
            match layout.coding {
                Some(_) => collected.extend(layout.files().iter().map(|it| (it.0, vec![it.1]))),
                None => collected.push((chunk, layout.record.replicas)),
            }
            // The answer has to stay small.
            if collected.len() >= COMMAND_CHUNKS_MAX {
                break;
            }
        }
        if self.group == ROOT {
            return Ok(Reply::Collected(collected));
        }
        let pins = collected.into_iter().map(|(chunk, _)| Ok((chunk, self.give_up_pin(chunk)?)));
        Ok(Reply::Unpinned(pins.collect::<Applied<_>>()?))
    }

    /// A file or part refers to the content from now on.
    ///
    /// Refused when a chunk is gone, or was sealed below what the writer believes it wrote: the
    /// caller writes the bytes again.
    pub(super) fn reference(&mut self, content: &Content) -> Applied<()> {
        for extent in &content.extents {
            self.reference_extent(extent, false)?;
        }
        Ok(())
    }

    /// Counts a reference of one extent. An extent that is joined to another makes that longer and is no further
    /// reference.
    pub(super) fn reference_extent(&mut self, extent: &Extent, is_joined: bool) -> Applied<()> {
        if extent.is_zeros() {
            return Ok(());
        }
        let chunk = extent.chunk;
        if extent.length == 0 || extent.end() > CHUNK_BYTES_MAX {
            return Err(invalid(format!("{extent:?} lies outside of a chunk")).into());
        }
        let mut record = check_holds(chunk, get_chunk(self.table, chunk)?, extent.end())?;
        self.count_reference(chunk, &mut record, u64::from(!is_joined), extent.length);
        record.committed_end = record.committed_end.max(extent.end());
        self.put_chunk(chunk, &record);
        Ok(())
    }

    /// Adds to the references of a record, which the caller writes.
    pub(super) fn count_reference(
        &mut self,
        chunk: ChunkId,
        record: &mut ChunkRecord,
        references: u64,
        bytes: u32,
    ) {
        if record.state == ChunkState::Sealed && record.references == 0 {
            self.leave_garbage(chunk, record);
            self.counters.live_bytes += record.length;
        }
        let was_sparse = record.is_sparse();
        record.references += references;
        record.referenced_bytes += u64::from(bytes);
        self.index_sparse(chunk, was_sparse, record);
    }

    /// A file or part that referred to the content is gone.
    pub(super) fn unreference(&mut self, content: &Content) -> Applied<()> {
        content.extents.iter().try_for_each(|extent| self.unreference_extent(extent))
    }

    pub(super) fn unreference_extent(&mut self, extent: &Extent) -> Applied<()> {
        if extent.is_zeros() { Ok(()) } else { self.drop_reference(extent.chunk, extent.length) }
    }

    /// One reference to so many bytes is gone.
    pub(super) fn drop_reference(&mut self, chunk: ChunkId, bytes: u32) -> Applied<()> {
        let record = get_chunk(self.table, chunk)?;
        let mut record = record.ok_or_else(|| corrupt("file", "its chunk has no record"))?;
        assert!(record.references > 0, "a chunk in use has references");
        let was_sparse = record.is_sparse();
        record.references -= 1;
        record.referenced_bytes -= u64::from(bytes);
        self.index_sparse(chunk, was_sparse, &record);
        if record.references == 0 && record.state == ChunkState::Sealed {
            self.counters.live_bytes -= record.length;
            self.enter_garbage(chunk, &mut record);
        }
        self.put_chunk(chunk, &record);
        // A pin has no bytes.
        let has_group_left = bytes == 0 || record.referenced_bytes == 0;
        if has_group_left { self.settle_claims(chunk, None) } else { Ok(()) }
    }

    /// Keeps the list of sparse chunks when one becomes so or ceases to be.
    fn index_sparse(&mut self, chunk: ChunkId, was: bool, record: &ChunkRecord) {
        match (was, record.is_sparse()) {
            (false, true) => self.table.put(keys::sparse(chunk), Vec::new()),
            (true, false) => self.table.delete(keys::sparse(chunk)),
            _ => {}
        }
    }

    pub(super) fn put_chunk(&mut self, chunk: ChunkId, record: &ChunkRecord) {
        self.table.put(keys::chunk(chunk), encode(record));
    }

    pub(super) fn index_under_replicated(&mut self, chunk: ChunkId, record: &ChunkRecord) {
        if record.replicas.len() < CHUNK_REPLICAS {
            self.table.put(keys::under_replicated(record.replicas.len(), chunk), Vec::new());
        }
    }

    pub(super) fn enter_garbage(&mut self, chunk: ChunkId, record: &mut ChunkRecord) {
        record.unreferenced_since = self.time;
        self.counters.garbage_bytes += record.length;
        self.table.put(keys::garbage(record.unreferenced_since, chunk), Vec::new());
    }

    pub(super) fn leave_garbage(&mut self, chunk: ChunkId, record: &ChunkRecord) {
        self.counters.garbage_bytes -= record.length;
        self.table.delete(keys::garbage(record.unreferenced_since, chunk));
    }
}
