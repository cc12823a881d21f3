//! The root's digests of what each node should have, and its list of files that nodes have lost
//! (`docs/formats/digests.md`).
//!
//! A lost file stays in its chunk's layout, and leaves its node's digests. So the two sides agree again once a loss
//! is logged, and differ again if the file comes back or was logged by mistake.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_files_erasure::chunk_of;
use onefold_files_layout::{ChunkState, Digest, FileRange, Layout, RangeLevel};
use onefold_table_core::{KeyRange, Order, TableError, View};
use onefold_types::{ChunkId, NodeId};
use serde::{Deserialize, Serialize};

use super::chunks::get_layout;
use crate::chunks::Chunks;
use crate::files::invalid;
use crate::records::{corrupt, decode, encode};
use crate::state::Applied;
use crate::{COMMAND_CHUNKS_MAX, Query, ROOT, Reply, keys};

/// Beyond the id of every chunk.
const END: ChunkId = ChunkId(u64::MAX);

/// How far the root's digests are built, and what they leave out.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct DigestState {
    /// The digests cover the chunks below this one.
    covered_below: ChunkId,
    /// How many lost files each node has, if any.
    pub lost: BTreeMap<NodeId, u64>,
}

impl DigestState {
    fn read(view: &dyn View) -> Result<Self, TableError> {
        view.get(keys::DIGEST_STATE)?.map_or(Ok(Self::default()), |row| decode("digests", &row))
    }

    /// Whether the digests cover all chunks, now and from now on.
    pub fn is_complete(&self) -> bool {
        self.covered_below == END
    }

    fn is_lost(&self, view: &dyn View, node: NodeId, file: ChunkId) -> Result<bool, TableError> {
        Ok(self.lost.contains_key(&node) && view.get(&keys::lost(node, file))?.is_some())
    }
}

/// What one command adds to the digests. Each row is then written once.
#[derive(Default)]
struct Deltas(BTreeMap<(NodeId, FileRange), Digest>);

impl Deltas {
    fn add(&mut self, node: NodeId, file: ChunkId, layout: &Layout) {
        for level in RangeLevel::EACH {
            *self.0.entry((node, FileRange::of(level, file))).or_default() += layout.digest(file);
        }
    }

    fn subtract(&mut self, node: NodeId, file: ChunkId, layout: &Layout) {
        for level in RangeLevel::EACH {
            *self.0.entry((node, FileRange::of(level, file))).or_default() -= layout.digest(file);
        }
    }
}

fn get_digest(view: &dyn View, node: NodeId, range: FileRange) -> Result<Digest, TableError> {
    let row = view.get(&keys::digest(node, range))?;
    row.map_or(Ok(Digest::default()), |row| decode("digest", &row))
}

fn trailing_file(key: &[u8]) -> Result<ChunkId, TableError> {
    keys::trailing_chunk(key).ok_or_else(|| corrupt("chunk", "short key"))
}

impl Query<'_> {
    /// How far the digests are built, and how many files are lost.
    pub fn digest_state(&self) -> Result<DigestState, FilesError> {
        Ok(DigestState::read(self.0)?)
    }

    /// The digest of what a node should have in a range.
    pub fn digest(&self, node: NodeId, range: FileRange) -> Result<Digest, FilesError> {
        Ok(get_digest(self.0, node, range)?)
    }

    /// The same of up to [`FileRange::PARTS_MAX`] parts of a range, after one, without the empty ones.
    pub fn digests_of_parts(
        &self,
        node: NodeId,
        parent: FileRange,
        after: Option<FileRange>,
    ) -> Result<Vec<(FileRange, Digest)>, FilesError> {
        let level = parent.level().below();
        let key = |file| keys::digest(node, FileRange::of(level, file));
        let mut range = keys::of_range(parent, key);
        if let Some(after) = after {
            range = range.rest_after(keys::digest(node, after));
        }
        let mut parts = Vec::new();
        for pair in self.0.scan(range, Order::Ascending).take(FileRange::PARTS_MAX) {
            let (key, row) = pair?;
            parts.push((FileRange::of(level, trailing_file(&key)?), decode("digest", &row)?));
        }
        Ok(parts)
    }

    /// The replicas or fragments that layouts list on a node, lost or not, in one leaf.
    pub fn files_on(&self, node: NodeId, leaf: FileRange) -> Result<Vec<ChunkId>, FilesError> {
        assert_eq!(leaf.level(), RangeLevel::Leaf, "only a leaf is small enough");
        let range = keys::of_range(leaf, |file| keys::replica(node, file));
        self.0.scan(range, Order::Ascending).map(|pair| Ok(trailing_file(&pair?.0)?)).collect()
    }

    /// Whether a node is known to have lost a replica or fragment that a layout lists there.
    pub fn is_lost(&self, node: NodeId, file: ChunkId) -> Result<bool, FilesError> {
        Ok(self.0.get(&keys::lost(node, file))?.is_some())
    }

    /// Such files of a node, after one.
    pub fn lost_on(
        &self,
        node: NodeId,
        after: Option<ChunkId>,
        limit: usize,
    ) -> Result<Vec<ChunkId>, FilesError> {
        self.chunks_in(&keys::lost_on(node), after, limit)
    }
}

impl Chunks<'_, '_> {
    /// Enters up to `limit` further chunks into the digests.
    pub(super) fn build_digests(&mut self, limit: u32) -> Applied<Reply> {
        let mut state = DigestState::read(self.table)?;
        let limit = (limit as usize).min(COMMAND_CHUNKS_MAX);
        let rest = KeyRange::half_open(keys::chunk(state.covered_below), keys::chunk(END));
        let mut deltas = Deltas::default();
        state.covered_below = END;
        for (count, pair) in self.table.scan(rest, Order::Ascending).enumerate() {
            let chunk = trailing_file(&pair?.0)?;
            if count == limit {
                state.covered_below = chunk;
                break;
            }
            let layout = get_layout(self.table, chunk)?.expect("its record was just read");
            for (file, node) in layout.files() {
                deltas.add(node, file, &layout);
            }
        }
        self.write_digests(deltas)?;
        self.table.put(keys::DIGEST_STATE, encode(&state));
        Ok(Reply::Progress { more: !state.is_complete() })
    }

    /// Notes that files of a node are lost, or whole again. Leaves out those that no sealed chunk lists there.
    pub(super) fn set_lost(
        &mut self,
        node: NodeId,
        files: &[ChunkId],
        is_lost: bool,
    ) -> Applied<()> {
        let mut state = DigestState::read(self.table)?;
        if files.len() > COMMAND_CHUNKS_MAX {
            return Err(invalid(format!("{} files in one command", files.len())).into());
        }
        if !state.is_complete() {
            return Err(invalid("losses are logged only once all chunks have digests").into());
        }
        let mut deltas = Deltas::default();
        for &file in files {
            let Some(layout) = get_layout(self.table, chunk_of(file))? else { continue };
            let is_sealed = layout.record.state == ChunkState::Sealed;
            let is_news = state.is_lost(self.table, node, file)? != is_lost;
            if !is_sealed || !is_news || !layout.files().contains(&(file, node)) {
                continue;
            }
            if is_lost {
                self.table.put(keys::lost(node, file), Vec::new());
                *state.lost.entry(node).or_default() += 1;
                deltas.subtract(node, file, &layout);
            } else {
                self.forget_loss(&mut state, node, file);
                deltas.add(node, file, &layout);
            }
        }
        self.table.put(keys::DIGEST_STATE, encode(&state));
        self.write_digests(deltas)
    }

    fn forget_loss(&mut self, state: &mut DigestState, node: NodeId, file: ChunkId) {
        self.table.delete(keys::lost(node, file));
        let count = state.lost.get_mut(&node).expect("lost files are counted");
        *count -= 1;
        if *count == 0 {
            state.lost.remove(&node);
        }
    }

    /// Follows whatever a command has done to chunks. It goes by the rows that were written, so that no command can
    /// forget it.
    pub(crate) fn settle_digests(&mut self, before: &dyn View) -> Applied<()> {
        if self.group != ROOT {
            return Ok(());
        }
        let files = self.table.keys().filter_map(keys::parse_replica_or_open_chunk);
        let chunks: BTreeSet<ChunkId> = files.map(chunk_of).collect();
        if chunks.is_empty() {
            return Ok(());
        }
        let state_before = DigestState::read(self.table)?;
        let mut state = state_before.clone();
        let mut deltas = Deltas::default();
        for &chunk in chunks.range(..state.covered_below) {
            let mut listed = Vec::new();
            if let Some(layout) = get_layout(self.table, chunk)? {
                listed = layout.files();
                for &(file, node) in &listed {
                    if !state.is_lost(before, node, file)? {
                        deltas.add(node, file, &layout);
                    }
                }
            }
            let Some(former) = get_layout(before, chunk)? else { continue };
            for (file, node) in former.files() {
                if !state.is_lost(before, node, file)? {
                    deltas.subtract(node, file, &former);
                } else if !listed.contains(&(file, node)) {
                    self.forget_loss(&mut state, node, file);
                }
            }
        }
        if state != state_before {
            self.table.put(keys::DIGEST_STATE, encode(&state));
        }
        self.write_digests(deltas)
    }

    fn write_digests(&mut self, deltas: Deltas) -> Applied<()> {
        for ((node, range), delta) in deltas.0 {
            if delta == Digest::default() {
                continue;
            }
            let mut digest = get_digest(self.table, node, range)?;
            digest += delta;
            if digest == Digest::default() {
                self.table.delete(keys::digest(node, range));
            } else {
                self.table.put(keys::digest(node, range), encode(&digest));
            }
        }
        Ok(())
    }
}

/// Asserts that the digests and the lost files are what a recount of all layouts gives.
pub(crate) fn check_digests(view: &dyn View) -> Result<(), FilesError> {
    let state = DigestState::read(view)?;
    let mut sums = Deltas::default();
    let mut lost = BTreeMap::<NodeId, u64>::new();
    let chunks = Query(view).chunks(None, usize::MAX)?;
    for chunk in chunks.into_iter().filter(|chunk| *chunk < state.covered_below) {
        let layout = get_layout(view, chunk)?.expect("its record was just read");
        for (file, node) in layout.files() {
            if Query(view).is_lost(node, file)? {
                assert_eq!(layout.record.state, ChunkState::Sealed, "only sealed files are lost");
                *lost.entry(node).or_default() += 1;
            } else {
                sums.add(node, file, &layout);
            }
        }
    }
    assert_eq!(state.lost, lost, "lost files are counted");
    for (&(node, range), &sum) in &sums.0 {
        assert_eq!(get_digest(view, node, range)?, sum, "node {node} has the digest of {range:?}");
    }
    let others = KeyRange::prefix(keys::DIGEST_STATE).rest_after(keys::DIGEST_STATE);
    let rows = view.scan(others, Order::Ascending).count() as u64;
    let expected = sums.0.len() as u64 + lost.values().sum::<u64>();
    assert_eq!(rows, expected, "digests and lost files have no stale rows");
    Ok(())
}
