//! Sealing: fence the replicas, find out what all survivors have, make that the chunk for good.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::vec;
use alloc::vec::Vec;

use futures_util::future::join_all;
use onefold_files_api::FilesError;
use onefold_files_api::content::{Content, Extent, pieces};
use onefold_files_api::storage::{Code, Storage};
use onefold_files_chunkserver::{
    At, ChunkError, FenceRequest, LEASE_MS, ReplicaReport, Request, SealRequest, read,
};
use onefold_files_erasure::chunk_of;
use onefold_files_host::Host;
use onefold_files_layout::{ChunkRecord, ChunkState, Coded, Layout};
use onefold_files_namespace::{Command, Query, Reply, StorageCommand};
use onefold_types::limits::CHUNK_REPLICAS;
use onefold_types::{ChunkId, ChunkVersion, Distance, NodeId};

use super::retries::Retries;
use super::second_zone::{ZONE_WAIT_MS, is_narrow};
use super::servers::DEAD_AFTER_MS;
use super::{Master, plan};

/// Most chunks that are sealed at once: so many, or so many for each node if that is more. At most half
/// of them were tried in vain before, so that those of dead nodes do not hold up the others.
const SEALING_MAX: usize = 64;
const SEALING_PER_NODE: usize = 4;

/// An open chunk is sealed when its writer has not been heard of for this long: its primary has
/// stopped by itself before.
pub(super) const ABANDONED_AFTER_MS: u64 = LEASE_MS + 2_000;

/// An open chunk that should be coded is sealed for that when no file has got bytes of it for this long;
/// and at this age, if the code that its bucket names survives more than its copies do.
const CODED_AFTER_MS: u64 = 30_000;

/// The age at which a chunk is sealed if `auto` means a code that survives more than copies do. It is longer, since
/// `auto` is the default, and a trickle of small files would else make many tiny chunks.
const AUTO_CODED_AFTER_MS: u64 = 120_000;

/// Open chunks that are looked at in one step.
const OPEN_PAGE: usize = 500;

/// Soft state of sealing.
#[derive(Default)]
pub(super) struct State {
    /// Chunks that are being sealed now, and whether that has failed before.
    running: BTreeMap<ChunkId, bool>,
    /// Of how many it has.
    again: usize,
    retries: Retries,
    /// Chunks that could be sealed on what answers, since when that is tried.
    answered: BTreeMap<ChunkId, u64>,
    /// Nodes that have a replica or fragment of an unsealed chunk because they took over the disk of one of its nodes.
    stand_ins: BTreeMap<ChunkId, NodeId>,
    /// Chunks whose last committed bytes are on no node that is expected back.
    pub(super) truncated: BTreeSet<ChunkId>,
}

impl State {
    /// Whether the chunk may be sealed now: not just after a failure, and not too many at once.
    fn begin(&mut self, chunk: ChunkId, now: u64, nodes: usize) -> bool {
        let is_again = self.retries.failures(chunk) > 0;
        let most = SEALING_MAX.max(SEALING_PER_NODE * nodes);
        let may = !self.running.contains_key(&chunk)
            && self.retries.next_ms(chunk) <= now
            && self.running.len() < most
            && (!is_again || self.again < most / 2);
        if may {
            self.running.insert(chunk, is_again);
            self.again += usize::from(is_again);
        }
        may
    }

    fn end(&mut self, chunk: ChunkId, now: u64, is_sealed: bool) {
        self.again -= usize::from(self.running.remove(&chunk) == Some(true));
        if is_sealed {
            self.answered.remove(&chunk);
            self.truncated.remove(&chunk);
            self.retries.succeeded(chunk);
        } else {
            self.retries.failed(chunk, now);
        }
    }

    pub(super) fn note_stand_in(&mut self, file: ChunkId, node: NodeId) {
        self.stand_ins.insert(file, node);
    }

    /// A node came back: what failed for want of it may be tried at once.
    pub(super) fn reset_backoff(&mut self) {
        self.retries.reset_backoff();
    }
}

impl<H: Host> Master<H> {
    /// Seals open chunks whose writers are gone, that lose a replica or could have one more, and goes
    /// on with seals that were interrupted.
    pub(super) async fn seal_abandoned(&self, term: u64) -> Result<(), FilesError> {
        let view = self.leader_view(term).await?;
        let query = Query(&view);
        let leaving = self.host.leaving();
        let candidates = self.state(term).servers.candidates(self.now(), &leaving);
        let (nodes, mut targets) = (self.nodes(term), BTreeMap::new());
        let codes_short_chunks = nodes.is_auto_safer_than_copies();
        let (mut after, mut open, mut due) = (None, BTreeSet::new(), Vec::new());
        loop {
            let chunks = query.open_chunks(after, OPEN_PAGE)?;
            after = chunks.last().copied();
            let is_last = chunks.len() < OPEN_PAGE;
            for chunk in chunks {
                open.insert(chunk);
                let Some(layout) = query.layout(chunk)? else { continue };
                let (record, mut class) = (&layout.record, layout.class());
                // A coded chunk grows by whole stripes, so it will not be too short.
                if layout.coding.is_some() || codes_short_chunks && record.references > 0 {
                    class.0 = layout.wanted;
                }
                let target = *targets.entry(class).or_insert_with(|| nodes.target(class, false));
                let now = self.now();
                let mut state = self.state(term);
                state.servers.opened(now, chunk, &record.replicas, record.committed_end);
                let heard = *state.leases.entry(chunk).or_insert(now);
                let is_abandoned = now.saturating_sub(heard) > ABANDONED_AFTER_MS;
                // Only sealed chunks are replicated again.
                let may_be_dead = now.saturating_sub(state.since_ms) >= DEAD_AFTER_MS;
                let lost_one = may_be_dead
                    && record.replicas.iter().any(|node| !state.servers.is_alive(*node, now));
                let loses_one = record.replicas.iter().any(|node| leaving.contains(node));
                let may_have_more = layout.coding.is_none()
                    && record.replicas.len() < CHUNK_REPLICAS
                    && candidates.iter().any(|node| !record.replicas.contains(node));
                let may_have_second_zone =
                    candidates.iter().any(|node| nodes.is_second_zone_for(&record.replicas, *node));
                let needs_recoding = may_be_dead
                    && target != class.1
                    && is_due_for(target, &layout, state.servers.open_and_idle_ms(chunk, now));
                let is_fast_and_free = |node: &NodeId| {
                    !record.replicas.contains(node) && !state.servers.is_slow(*node)
                };
                // Its writer goes on in a chunk on other nodes, with copies if the code needs them all.
                let can_be_faster = state.servers.has_slowed_down(chunk)
                    && (layout.coding.is_some() || candidates.iter().any(is_fast_and_free));
                let is_ill_placed = lost_one
                    || loses_one
                    || may_have_more
                    || may_have_second_zone
                    || needs_recoding
                    || can_be_faster;
                // Only sealed chunks give the room of deleted files back.
                let holds_room = state.servers.is_idle(chunk)
                    && record.replicas.iter().any(|node| state.servers.is_full(*node, now));
                if record.state == ChunkState::Sealing
                    || is_abandoned
                    || is_ill_placed
                    || holds_room
                {
                    due.push((state.seals.retries.next_ms(chunk), chunk));
                }
            }
            if is_last {
                break;
            }
        }
        // Those that were tried longest ago first.
        due.sort_unstable();
        due.into_iter().for_each(|(_, chunk)| self.seal_soon(chunk));
        // Forget what is not open any more; what was placed since the view was taken comes again.
        let mut state = self.state(term);
        state.seals.answered.retain(|chunk, _| open.contains(chunk));
        state.seals.stand_ins.retain(|file, _| open.contains(&chunk_of(*file)));
        state.seals.truncated.retain(|chunk| open.contains(chunk));
        state.seals.retries.retain(|chunk| open.contains(&chunk));
        let gone: Vec<_> =
            state.leases.keys().filter(|chunk| !open.contains(chunk)).copied().collect();
        for chunk in gone {
            let placed = state.leases.get(&chunk).copied().unwrap_or_default();
            if self.now().saturating_sub(placed) > ABANDONED_AFTER_MS {
                state.leases.remove(&chunk);
                state.servers.closed(chunk);
            }
        }
        Ok(())
    }

    /// Seals a chunk in the background, if this node leads. The tick does again what fails.
    pub fn seal_soon(&self, chunk: ChunkId) {
        let Ok(term) = self.term() else { return };
        let nodes = self.nodes(term).members.len();
        if !self.state(term).seals.begin(chunk, self.now(), nodes) {
            // Of all that waits, the lease ends, and then it comes here again.
            return;
        }
        let master = self.clone();
        self.host.spawn(async move {
            let outcome = master.seal(term, chunk).await;
            if let Err(error) = &outcome {
                master
                    .host
                    .warn(format_args!("a chunk is not sealed yet chunk={chunk} error={error}"));
            }
            master.state(term).seals.end(chunk, master.now(), outcome.is_ok());
        });
    }

    async fn seal(&self, term: u64, chunk: ChunkId) -> Result<(), FilesError> {
        let begun = self.host.run(&Command::BeginSeal { chunk }).await?;
        let Reply::Chunk { record: Some(record), .. } = begun else { return Ok(()) };
        if record.state == ChunkState::Sealed {
            return Ok(());
        }
        let Some(layout) = Query(&self.leader_view(term).await?).layout(chunk)? else {
            return Ok(());
        };
        let mut layout = Layout { record, ..layout };
        let (files, version) = (layout.files(), layout.record.version);
        let fences = files.iter().map(|(file, node)| {
            let at = At { chunk: *file, version };
            self.host.ask(*node, Request::Fence(FenceRequest { order: self.order(term), at }))
        });
        let results = join_all(fences).await;
        let pinned_end = self.host.close_pins(chunk).await?;
        layout.record.committed_end = layout.record.committed_end.max(pinned_end);
        let (mut fenced, mut silent) = (Vec::new(), Vec::new());
        for ((_, node), result) in files.iter().zip(results) {
            match result {
                Ok(answer) => fenced.push((*node, answer.fenced())),
                Err(error) => {
                    // A node that says it has none will not have one later.
                    if !matches!(error, ChunkError::NotFound { .. }) {
                        silent.push(*node);
                    }
                    self.host.warn(format_args!(
                        "a replica is not fenced chunk={chunk} node={node} error={error}"
                    ));
                }
            }
        }
        let holders = Vec::from_iter(fenced.iter().map(|(node, _)| *node));
        if self.awaits_second_zone_to_seal(term, chunk, &holders, &silent) {
            let reason = format!("only one zone of chunk {chunk} answers; waiting for another");
            return Err(FilesError::Unavailable { reason });
        }
        if silent.is_empty() {
            self.claim_appends_in_doubt(term, &layout, &mut fenced).await;
        }
        // After a rollback the shortest file may be that of an older disk, and the others' further bytes acknowledged.
        if self.holds_deletions(term) || fenced.iter().any(|(_, report)| report.sealed) {
            plan::keep_longest(&mut fenced, layout.files_needed());
        }
        let is_truncated = self.note_truncation(term, &layout, &fenced, &silent);
        let finish = match layout.coded() {
            Some(coded) => self.coded_seal_with_stand_ins(term, coded, fenced, silent.len()).await,
            None => self.replicated_seal(term, &layout, &fenced, &silent).await,
        };
        let is_unused = layout.record.references == 0 && !self.holds_deletions(term);
        let finish = match finish {
            // While files refer to it, a disk that is found again can still complete it.
            Err(_) if is_truncated && is_unused => seal_as_garbage(&layout),
            finish => finish?,
        };
        let finished = self.host.run(&finish).await?;
        {
            let mut state = self.state(term);
            state.leases.remove(&chunk);
            state.servers.closed(chunk);
        }
        // If another leader has sealed it, it may have other files by now.
        if let Reply::Chunk { record: Some(record), changed: true, .. } = finished {
            self.notify_sealed(term, &Layout { record, ..layout }).await;
            if self.nodes(term).is_auto_safer_than_copies() {
                self.code_if_short(chunk).await?;
            }
        }
        Ok(())
    }

    /// Whether too few of a chunk's files have all committed bytes, and no `silent` node is expected back. It then
    /// counts as unavailable, so that its intact files are moved out.
    fn note_truncation(
        &self,
        term: u64,
        layout: &Layout,
        fenced: &[(NodeId, ReplicaReport)],
        silent: &[NodeId],
    ) -> bool {
        let nodes = self.nodes(term);
        let is_given_up = silent.iter().all(|node| nodes.leaving.contains(node));
        let is_truncated = is_given_up && !has_committed_bytes(layout, fenced);
        let truncated = &mut self.state(term).seals.truncated;
        if is_truncated {
            truncated.insert(layout.chunk);
        } else {
            truncated.remove(&layout.chunk);
        }
        is_truncated
    }

    /// Whether the `fenced` are in one zone, and a `silent` node in [another](super::second_zone) may answer soon.
    fn awaits_second_zone_to_seal(
        &self,
        term: u64,
        chunk: ChunkId,
        fenced: &[NodeId],
        silent: &[NodeId],
    ) -> bool {
        let nodes = self.nodes(term);
        let is_awaited = |node: &NodeId| {
            !nodes.leaving.contains(node)
                && nodes.locations.distance(fenced[0], *node) == Distance::Far
        };
        if !is_narrow(&nodes.locations, &nodes.members, fenced) || !silent.iter().any(is_awaited) {
            return false;
        }
        let now = self.now();
        let since = *self.state(term).seals.answered.entry(chunk).or_insert(now);
        now < since + ZONE_WAIT_MS
    }

    /// A replica does not count a last append that fails its checksums, since a crash may have torn it. If files
    /// refer to that append and too few replicas have it, a seal tells the others to keep it as damaged.
    async fn claim_appends_in_doubt(
        &self,
        term: u64,
        layout: &Layout,
        fenced: &mut [(NodeId, ReplicaReport)],
    ) {
        if has_committed_bytes(layout, fenced) {
            return;
        }
        let length = committed_file_bytes(layout);
        for (node, report) in fenced {
            let at = At { chunk: report.chunk, version: layout.record.version };
            if report.length < length && self.seal_replica(term, *node, at, length).await.is_ok() {
                *report = ReplicaReport { length, sealed: true, damaged: true, ..*report };
            }
        }
    }

    /// The command that ends the sealing of a chunk with copies.
    async fn replicated_seal(
        &self,
        term: u64,
        &Layout { chunk, ref record, .. }: &Layout,
        fenced: &[(NodeId, ReplicaReport)],
        silent: &[NodeId],
    ) -> Result<Command, FilesError> {
        let Some((mut length, survivors)) = plan::seal(record, fenced, silent.len()) else {
            if let Some(length) = self.length_at_stand_in(term, chunk, record).await {
                // The record keeps its nodes. The stand-in is adopted afterwards, as any whole replica is.
                let survivors = record.replicas.clone();
                return Ok(Command::FinishSeal {
                    chunk,
                    version: record.version,
                    length,
                    survivors,
                });
            }
            let reason = format!("no replica with all committed bytes of chunk {chunk} answers");
            return Err(FilesError::Unavailable { reason });
        };
        let now = self.now();
        let since = *self.state(term).seals.answered.entry(chunk).or_insert(now);
        let tried_for_ms = now.saturating_sub(since);
        let is_alone = !plan::may_finish(record, survivors.len(), silent.len(), 0);
        if is_alone {
            let has_waited = plan::may_finish(record, survivors.len(), silent.len(), tried_for_ms);
            let is_due = has_waited || self.is_copy_sooner(term, survivors[0], silent);
            let is_whole = is_due && self.is_readable(survivors[0], chunk, record, length).await;
            if !is_whole && !has_waited {
                let reason =
                    format!("only one replica of chunk {chunk} answers; waiting for others");
                return Err(FilesError::Unavailable { reason });
            }
            if !is_whole {
                // The others may be shorter than this one. At this length each can repair it on its return.
                length = record.committed_end;
            }
        }
        // Before the record shows that a replica is missing, or it would be made anew at once.
        if let [node] = silent[..] {
            self.state(term).scheduler.left_out.insert(chunk, node);
        }
        Ok(Command::FinishSeal { chunk, version: record.version, length, survivors })
    }

    /// The length of a replica that came to another node with its disk. It took part in every append that was
    /// acknowledged, so it tells where the chunk ends as well as it did at its own node.
    async fn length_at_stand_in(
        &self,
        term: u64,
        chunk: ChunkId,
        record: &ChunkRecord,
    ) -> Option<u64> {
        let (node, report) = self.fence_stand_in(term, chunk, record.version).await?;
        let is_whole = !report.damaged
            && report.length >= record.committed_end
            && self.is_readable(node, chunk, record, report.length).await;
        is_whole.then_some(report.length)
    }

    /// The command that ends the sealing of a coded chunk. If too few of its own nodes answer, fragments count
    /// that came to others with their disks. They are adopted afterwards, as any whole fragment is.
    async fn coded_seal_with_stand_ins(
        &self,
        term: u64,
        coded: Coded<'_>,
        mut fenced: Vec<(NodeId, ReplicaReport)>,
        silent: usize,
    ) -> Result<Command, FilesError> {
        if let Ok(finish) = self.coded_seal(coded, &fenced, silent).await {
            return Ok(finish);
        }
        for index in coded.indexes() {
            let file = coded.file(index);
            if fenced.iter().any(|(_, report)| report.chunk == file && !report.damaged) {
                continue;
            }
            if let Some(stand_in) = self.fence_stand_in(term, file, coded.record.version).await {
                // Each fragment counts once.
                fenced.retain(|(_, report)| report.chunk != file);
                fenced.push(stand_in);
            }
        }
        self.coded_seal(coded, &fenced, silent).await
    }

    /// Fences a replica or fragment that came to another node with its disk, if there is one.
    async fn fence_stand_in(
        &self,
        term: u64,
        file: ChunkId,
        version: ChunkVersion,
    ) -> Option<(NodeId, ReplicaReport)> {
        let node = *self.state(term).seals.stand_ins.get(&file)?;
        let at = At { chunk: file, version };
        let fence = Request::Fence(FenceRequest { order: self.order(term), at });
        let report = self.host.ask(node, fence).await.ok()?.fenced();
        Some((node, report))
    }

    /// Whether a copy of the only replica that answers gives a second one sooner than waiting does: the
    /// others are on dead nodes, and a node has room. Only sealed chunks are copied.
    fn is_copy_sooner(&self, term: u64, survivor: NodeId, silent: &[NodeId]) -> bool {
        let (leaving, now) = (self.host.leaving(), self.now());
        let state = self.state(term);
        now.saturating_sub(state.since_ms) >= DEAD_AFTER_MS
            && silent.iter().all(|node| !state.servers.is_alive(*node, now))
            && state.servers.candidates(now, &leaving).iter().any(|node| *node != survivor)
    }

    /// Whether every block of a replica matches its checksum. A seal on it alone relies on that: the
    /// replicas that it leaves out may be shorter, and then cannot repair it when they return.
    async fn is_readable(
        &self,
        node: NodeId,
        chunk: ChunkId,
        record: &ChunkRecord,
        length: u64,
    ) -> bool {
        let whole = Content::in_chunks(vec![Extent { chunk, offset: 0, length: length as u32 }]);
        for piece in pieces(whole.into(), 0..length).1 {
            if self.host.read(node, read::request(piece, record)).await.is_err() {
                return false;
            }
        }
        true
    }

    /// Tells the replicas where their chunk ends. One that does not hear it is told when it reports.
    async fn notify_sealed(&self, term: u64, layout: &Layout) {
        let (chunk, version, length) = (layout.chunk, layout.record.version, layout.file_bytes());
        let seals = layout
            .files()
            .into_iter()
            .map(|(chunk, node)| self.seal_replica(term, node, At { chunk, version }, length));
        for result in join_all(seals).await {
            if let Err(error) = result {
                self.host.info(format_args!(
                    "a replica does not know yet that it is sealed chunk={chunk} error={error}"
                ));
            }
        }
    }

    pub(super) async fn seal_replica(
        &self,
        term: u64,
        node: NodeId,
        at: At,
        length: u64,
    ) -> Result<(), ChunkError> {
        let request = SealRequest { order: self.order(term), at, length };
        self.host.ask(node, Request::Seal(request)).await.map(drop)
    }
}

/// The length of a replica or fragment that has all committed bytes of its chunk.
fn committed_file_bytes(layout: &Layout) -> u64 {
    let end = layout.record.committed_end;
    let Some(geometry) = layout.coded().map(Coded::geometry) else { return end };
    end.div_ceil(geometry.stripe_bytes()) * u64::from(geometry.cell_bytes)
}

/// Whether enough of the `fenced` files are long enough to give all committed bytes.
fn has_committed_bytes(layout: &Layout, fenced: &[(NodeId, ReplicaReport)]) -> bool {
    let length = committed_file_bytes(layout);
    let complete = fenced.iter().filter(|(_, report)| report.length >= length);
    complete.count() >= layout.files_needed()
}

/// The command that ends a truncated chunk to which no file refers, so that it is collected.
fn seal_as_garbage(layout: &Layout) -> Command {
    let (chunk, version) = (layout.chunk, layout.record.version);
    let length = committed_file_bytes(layout) * layout.files_needed() as u64;
    if layout.coding.is_some() {
        let checksums = vec![None; layout.files().len()];
        return StorageCommand::FinishSeal { chunk, version, length, checksums }.into();
    }
    Command::FinishSeal { chunk, version, length, survivors: layout.record.replicas.clone() }
}

/// Whether an open chunk that should have another code is sealed for that now.
fn is_due_for(target: Option<Code>, layout: &Layout, (open_ms, idle_ms): (u64, u64)) -> bool {
    // The root does not see other groups' writes; their writers let go of idle chunks.
    let is_idle = layout.record.referenced_bytes > 0 && idle_ms >= CODED_AFTER_MS;
    let is_auto = layout.wanted == Storage::Auto.into();
    let (copies, age_max_ms) = if is_auto {
        (CHUNK_REPLICAS, AUTO_CODED_AFTER_MS)
    } else {
        (layout.record.replicas.len(), CODED_AFTER_MS)
    };
    let is_weaker = target.is_some_and(|code| code.parity() >= copies);
    layout.coding.is_some() || is_idle || is_weaker && open_ms >= age_max_ms
}

#[cfg(test)]
mod tests;
