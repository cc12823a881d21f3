//! Compaction: the leader moves files out of mostly empty chunks, while clients go on using them.
//!
//! The choice of chunks, the search for their files, reader, writer and the command that moves a file are
//! the core's. The loop between them is modelled on the driver's, for a cluster that has room.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use onefold_files_api::{
    FilesError,
    content::{Content, Extent, pieces},
};
use onefold_files_host::Host;
use onefold_files_layout::ChunkState;
use onefold_files_master::{Compaction, CompactionRoom, Master};
use onefold_files_namespace::{Command, Query};
use onefold_types::ChunkId;

use super::{
    coverage::Branch,
    sabotage::Sabotage,
    world::{Micros, Process, World},
};

/// Files that are looked at in one view; few, so that a pass has several pages.
const PAGE: usize = 4;

/// What a pass has to win. With one byte, only the core's own bound is left.
const DEAD_BYTES_MIN: u64 = 1;

/// Sparse chunks may waste one part in so many of all chunks that files use.
const WASTE_DIVISOR: u64 = 8;

/// Where moved extents are now, for other files that refer to the same bytes.
type Moved = BTreeMap<Extent, Vec<Extent>>;

/// On the leader: empties chunks whenever that is worth it, with a pause before each pass.
pub(super) async fn passes(process: Process, pause: Micros) {
    loop {
        process.wait(pause).await;
        if let Some(master) = process.master()
            && let Err(error) = process.compact(&master).await
        {
            process.warn(format_args!("mostly empty chunks stay for now: {error}"));
        }
    }
}

impl Process {
    async fn compact(&self, master: &Master<Self>) -> Result<(), FilesError> {
        let chunks = self.choose_chunks(master).await?;
        if chunks.is_empty() {
            return Ok(());
        }
        let mut moved = Moved::new();
        let mut after = None;
        loop {
            let users = Query(&self.view()).users_of(&chunks, after, PAGE)?;
            for (row, extents) in users.rows {
                if let Err(error) = self.relocate(row, extents, &mut moved).await {
                    self.warn(format_args!("a file stays in a mostly empty chunk: {error}"));
                }
            }
            after = users.next;
            if after.is_none() || self.term().is_none() {
                return Ok(());
            }
        }
    }

    async fn choose_chunks(&self, master: &Master<Self>) -> Result<BTreeSet<ChunkId>, FilesError> {
        if Query(&self.view()).sparse(None, 1)?.is_empty() {
            return Ok(BTreeSet::new());
        }
        let usage = master.stock().await?.usage;
        let room = CompactionRoom::of(&usage.servers, usage.garbage_bytes);
        let mut compaction = Compaction::new(room);
        let view = self.view();
        let query = Query(&view);
        for chunk in query.sparse(None, usize::MAX)? {
            let record = query.chunk(chunk)?.expect("a sparse chunk has a record");
            compaction.consider(chunk, &record);
        }
        Ok(compaction.choose(query.counters()?.live_bytes, DEAD_BYTES_MIN))
    }

    /// Writes extents of one file anew, and has the file refer to them there.
    async fn relocate(
        &self,
        row: Bytes,
        extents: Vec<Extent>,
        moved: &mut Moved,
    ) -> Result<(), FilesError> {
        let sabotage = self.world().sabotage;
        let reader = self.with(|running| running.reader.clone());
        let mut unmoved = extents.clone();
        unmoved.retain(|extent| !moved.contains_key(extent));
        let mut parts = Vec::new();
        for extent in &unmoved {
            parts.push(reader.read(*extent).await?);
        }
        if sabotage == Some(Sabotage::CompactionMixesExtents) {
            parts.reverse();
        }
        // Holds the new chunks until the file refers to them.
        let mut writer = self.writer();
        writer.submit_all(parts.concat().into()).await?;
        let stored = writer.settle().await?;
        let mut start = 0;
        for extent in unmoved {
            let end = start + u64::from(extent.length);
            moved.insert(extent, pieces(stored.clone().into(), start..end).1.collect());
            start = end;
        }
        let moves: Vec<_> = extents.iter().map(|from| (*from, moved[from].clone())).collect();
        let targets: Vec<Extent> = moves.iter().flat_map(|(_, to)| to.clone()).collect();
        writer.confirm(&targets).await?;
        if sabotage == Some(Sabotage::CompactionNotEntered) {
            return Ok(());
        }
        self.run(&Command::Relocate { row, moves }).await.map(drop)
    }
}

fn overlap(one: &Extent, other: &Extent) -> bool {
    one.chunk == other.chunk
        && u64::from(one.offset) < other.end()
        && u64::from(other.offset) < one.end()
}

impl World {
    /// Whichever file refers to one of these places has its own bytes there. Says whether any does.
    fn check_users_of(&mut self, targets: &[&Extent]) -> bool {
        let mut is_used = false;
        for (key, Content { inline, extents }) in self.contents() {
            let expected = self.checker.files()[&key].clone();
            let mut start = inline.len();
            for extent in extents {
                let end = start + extent.length as usize;
                if targets.iter().any(|target| overlap(target, &extent)) {
                    is_used = true;
                    self.refers(&[extent], &expected.slice(start..end));
                }
                start = end;
            }
        }
        is_used
    }

    /// Compaction has moved extents.
    pub(super) fn relocated(&mut self, moves: &[(Extent, Vec<Extent>)]) {
        let targets: Vec<&Extent> = moves.iter().flat_map(|(_, to)| to).collect();
        let is_used = self.check_users_of(&targets);
        self.coverage.hit(if is_used { Branch::Compacted } else { Branch::CompactedInVain });
        for (from, _) in moves {
            if is_used && self.record(from.chunk).is_some_and(|record| record.references == 0) {
                self.checker.chunks.entry(from.chunk).or_default().is_emptied = true;
            }
        }
    }

    /// Says so if mostly empty chunks waste more than compaction leaves. Counted from the files, and not
    /// from the index that compaction uses.
    pub(super) fn wasted(&self) -> Option<String> {
        let mut used_bytes = BTreeMap::<ChunkId, u64>::new();
        for extent in self.contents().into_iter().flat_map(|(_, content)| content.extents) {
            *used_bytes.entry(extent.chunk).or_default() += u64::from(extent.length);
        }
        let mut all_bytes = 0;
        let mut dead_bytes = 0;
        for (chunk, used) in used_bytes {
            let record = self.layout(chunk).expect("a file refers to it").record;
            if record.state != ChunkState::Sealed {
                continue;
            }
            all_bytes += record.length;
            if used < record.length / 2 {
                dead_bytes += record.length - used;
            }
        }
        let is_much = dead_bytes > all_bytes / WASTE_DIVISOR;
        is_much.then(|| format!("mostly empty chunks waste {dead_bytes} of {all_bytes} bytes"))
    }
}
