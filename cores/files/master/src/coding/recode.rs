//! Coding, recoding and going back to copies are one procedure:
//!
//! ```text
//! each new holder builds its file ─▶ all are durable ─▶ one command switches ─▶ the old files are deleted
//! ```
//!
//! Until the switch the chunk counts on its old files alone, and then on the new ones. Whichever of the two a crash
//! leaves behind are in no record, and are found by the reports.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec;
use alloc::vec::Vec;

use futures_util::future::join_all;
use onefold_files_api::FilesError;
use onefold_files_api::storage::Code;
use onefold_files_erasure::FragmentId;
use onefold_files_host::Host;
use onefold_files_layout::{ChunkRecord, ChunkState, Class, Coding, Layout};
use onefold_files_namespace::{Holders, Query, Reply, StorageCommand};
use onefold_types::limits::CHUNK_REPLICAS;
use onefold_types::{ChunkId, NodeId};

use crate::Master;
use crate::plan::{self, Nodes, Repair};
use crate::servers::DEAD_AFTER_MS;

/// Chunks of one class that are looked at in a round.
const PAGE: usize = 256;

/// Soft state of recoding.
#[derive(Default)]
pub(crate) struct State {
    /// The chunk of each class that was looked at last.
    cursors: BTreeMap<Class, ChunkId>,
    /// Classes take turns at being the first.
    rounds: usize,
}

/// Bytes on disks for a thousand of data.
fn space(code: Option<Code>) -> usize {
    code.map_or(1000 * CHUNK_REPLICAS, |code| 1000 * code.width() / code.data())
}

pub(crate) fn takes_more_space(code: Option<Code>, than: Option<Code>) -> bool {
    space(code) > space(than)
}

/// Whether a chunk has copies, and they take more room than its fragments will.
fn shrinks_copies(old: &Layout, code: Code) -> bool {
    old.coding.is_none() && code.width() < code.data() * old.record.replicas.len()
}

/// Whether a node that leaves still holds fragments.
pub(crate) fn is_evacuating(query: &Query<'_>, nodes: &Nodes) -> Result<bool, FilesError> {
    for &node in &nodes.leaving {
        if !query.chunks_on(node, Some(FragmentId::BEFORE_ALL), 1)?.is_empty() {
            return Ok(true);
        }
    }
    Ok(false)
}

impl<H: Host> Master<H> {
    /// Has a sealed chunk coded that `auto` would leave with copies because it is short.
    pub(crate) async fn code_if_short(&self, chunk: ChunkId) -> Result<(), FilesError> {
        let view = self.host.view();
        let layout = Query(&view).layout(chunk)?;
        let Some(layout) = layout.filter(|layout| layout.record.state == ChunkState::Sealed) else {
            return Ok(());
        };
        for (group, wanted) in Query(&view).claims_at_any_length(&layout)? {
            let claim = StorageCommand::Claim { group, chunks: vec![(chunk, wanted)] };
            self.host.run(&claim.into()).await?;
        }
        Ok(())
    }

    /// Begins to recode as many chunks as the nodes have room for, unless repairs wait.
    pub(crate) fn start_recodes(&self, term: u64) -> Result<(), FilesError> {
        let (round, is_short) = {
            let now = self.now();
            let mut state = self.state(term);
            let is_new = !state.has_caught_up || now < state.since_ms + DEAD_AFTER_MS;
            if is_new || state.scheduler.has_waiting() {
                return Ok(());
            }
            state.recode.rounds += 1;
            (state.recode.rounds, state.servers.are_short_of_space(now))
        };
        let (view, nodes) = (self.host.view(), self.nodes(term));
        let query = Query(&view);
        let (classes, is_evacuating) = (query.classes()?, is_evacuating(&query, &nodes)?);
        for turn in 0..classes.len() {
            let (class, _) = classes[(round + turn) % classes.len()];
            let target = nodes.target(class, is_evacuating);
            if target == class.1 {
                continue;
            }
            // What room is left is for repairs and new data.
            let lacks_room = is_short && takes_more_space(target, class.1);
            let is_paused = self.is_rebalancing_paused() && !nodes.is_safer(target, class.1);
            if !is_evacuating && (lacks_room || is_paused) {
                continue;
            }
            let after = self.state(term).recode.cursors.get(&class).copied();
            let mut page = query.chunks_of_class(class, after, PAGE)?;
            if after.is_some() && page.len() < PAGE {
                page.extend(query.chunks_of_class(class, None, PAGE - page.len())?);
            }
            for chunk in page {
                if !self.start_recode(term, chunk, (class, target), is_evacuating)? {
                    break;
                }
                self.state(term).recode.cursors.insert(class, chunk);
            }
        }
        Ok(())
    }

    /// Says whether to go on with the next chunk: not when the nodes have no room.
    fn start_recode(
        &self,
        term: u64,
        chunk: ChunkId,
        (class, code): (Class, Option<Code>),
        is_evacuating: bool,
    ) -> Result<bool, FilesError> {
        let (nodes, now) = (self.nodes(term), self.now());
        let state = &mut *self.state(term);
        if state.term != term || !state.may_change(now, chunk) {
            return Ok(true);
        }
        // Read only now, when nothing is under way that could change it.
        let Some(old) = Query(&self.host.view()).layout(chunk)? else { return Ok(true) };
        let answering = old.files().iter().filter(|(_, node)| nodes.alive.contains(node)).count();
        let is_garbage = old.record.references == 0 && !is_evacuating;
        if old.class() != class || is_garbage || answering < old.files_needed() {
            return Ok(true);
        }
        let mut candidates = if code.is_some_and(|code| shrinks_copies(&old, code)) {
            state.servers.candidates_to_shrink(now, &nodes.leaving)
        } else {
            state.servers.candidates(now, &nodes.leaving)
        };
        candidates.retain(|node| state.scheduler.may_recode_to(*node));
        let Some(mut holders) = nodes.place(code, &candidates) else { return Ok(false) };
        // Parity is made from all of the chunk, which these have at hand.
        holders.sort_by_key(|node| old.coding.is_none() && old.record.replicas.contains(node));
        let coding = code.map(|code| Coding::new(code, H::CELL_BYTES, &holders));
        let replicas = Vec::from_iter(BTreeSet::from_iter(holders));
        state.servers.reserve(&replicas);
        state.scheduler.begin_recode(chunk, &replicas);
        let record = ChunkRecord { replicas, ..old.record.clone() };
        let new = Layout { record, coding, ..old.clone() };
        self.host.spawn(self.clone().run_recode(term, old, new));
        Ok(true)
    }

    async fn run_recode(self, term: u64, old: Layout, new: Layout) {
        let (chunk, outcome) = (old.chunk, self.recode(term, &old, &new).await);
        let now = self.now();
        let mut state = self.state(term);
        if state.term != term {
            return;
        }
        state.servers.release(&new.record.replicas);
        state.scheduler.end_recode(chunk, &new.record.replicas);
        match outcome {
            Ok(()) => state.scheduler.retries.succeeded(chunk),
            Err(error) => {
                self.host.warn(format_args!(
                    "a chunk was not recoded; trying again chunk={chunk} error={error}"
                ));
                state.scheduler.retries.failed(chunk, now);
            }
        }
        drop(state);
        self.start_round_soon(term);
    }

    async fn recode(&self, term: u64, old: &Layout, new: &Layout) -> Result<(), FilesError> {
        let (chunk, files) = (old.chunk, new.files());
        assert!(old.files().iter().all(|it| !files.contains(it)), "two layouts share no file");
        let holders = match self.build_all(term, old, new).await {
            Ok(holders) => holders,
            Err(error) => {
                self.delete_replaced(term, &files, 0).await;
                return Err(error);
            }
        };
        let switched = self.decide(term, StorageCommand::Switch { chunk, holders }.into()).await?;
        if let Reply::Chunk { changed: true, .. } = switched {
            files.iter().for_each(|it| self.state(term).servers.copied(it.1, new.file_bytes()));
            self.delete_replaced(term, &old.files(), old.file_bytes()).await;
        }
        Ok(())
    }

    async fn build_all(
        &self,
        term: u64,
        old: &Layout,
        new: &Layout,
    ) -> Result<Holders, FilesError> {
        let (nodes, files, length) = (&self.nodes(term), &new.files(), new.file_bytes());
        let build_on = |node: NodeId| async move {
            let copy = plan::copy(old.chunk, &old.record, nodes, node, None);
            for &(chunk, holder) in files {
                if holder == node {
                    self.build(term, old, &Repair { chunk, length, ..copy.clone() }, false).await?;
                }
            }
            Ok::<_, FilesError>(())
        };
        let built = join_all(new.record.replicas.clone().into_iter().map(build_on)).await;
        built.into_iter().collect::<Result<(), _>>()?;
        // Asked when the last one is done, so that none has been lost meanwhile.
        let checksums = files.clone().into_iter().map(|it| self.host.checksum(it.1, it.0, length));
        let checksums: Vec<_> = join_all(checksums).await.into_iter().collect::<Result<_, _>>()?;
        let Some(mut coding) = new.coding.clone() else {
            return Ok(Holders::Replicas(new.record.replicas.clone()));
        };
        coding.fragments.iter_mut().zip(checksums).for_each(|(it, sum)| it.checksum = Some(sum));
        Ok(Holders::Fragments(coding))
    }
}
