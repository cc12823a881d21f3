//! Making replicas: finds out which chunks need one, the most endangered first, and has them copied
//! from node to node.
//!
//! ```text
//! records that say so · dead, leaving nodes · reports of damage ─┐
//! survey: replicas that stand too near ──────────────────────────┼─▶ queue ─▶ plan ─▶ copy ─▶ record
//! balance: disks that are fuller than others ────────────────────┤
//! load: nodes that serve more than others ───────────────────────┘
//! ```
//!
//! The queue only remembers chunks and why they are there. What is copied is planned when it begins,
//! from the record and the nodes as they are then.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::string::ToString;
use alloc::vec::Vec;

use onefold_table_core::SpaceView;
use onefold_types::{ChunkId, NodeId};

use super::Master;
use super::balance::{self, Balance, Disks};
use super::load;
use super::meter::Meter;
use super::plan::{self, Nodes, Repair};
use super::queue::{Need, Queue};
use super::repair::{PAGE, next_cursor};
use super::retries::Retries;
use super::servers::DEAD_AFTER_MS;
use crate::api::FilesError;
use crate::chunk::{At, CopyRequest, Request};
use crate::host::Host;
use crate::namespace::{ChunkRecord, Command, Query, Reply};

/// Copies under way at once in the cluster.
const COPIES_MAX: usize = 64;

/// Copies to one node at once. A chunk with a single good replica may take one more.
const COPIES_TO_ONE_MAX: usize = 3;

/// Chunks that may wait for a busy node before it is no longer looked for others that need not.
const BLOCKED_MAX: usize = 32;

/// After so many failures a damaged replica is made anew on another node.
const TRIES_IN_PLACE: u32 = 3;

/// Soft state of copying.
#[derive(Default)]
pub(super) struct State {
    queue: Queue,
    running: BTreeMap<ChunkId, Running>,
    retries: Retries,
    meter: Meter,
    balance: Balance,
    /// When it is looked next for nodes that serve too much.
    relief_ms: u64,
    /// Where the next look at the replicas of each dead or leaving node starts.
    lost: BTreeMap<NodeId, Option<ChunkId>>,
    /// Where the next look at chunks with so many replicas starts.
    under_replicated: BTreeMap<usize, Option<ChunkId>>,
}

/// A copy under way.
struct Running {
    need: Need,
    target: NodeId,
    /// The replica that goes.
    from: Option<NodeId>,
    length: u64,
}

/// What is under way, in numbers.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Progress {
    pub(super) repairs: u64,
    pub(super) moves: u64,
    pub(super) bytes_per_second: u64,
    pub(super) is_balancing: bool,
}

impl State {
    /// Notes that a chunk needs a copy. After a failure it has to come here again.
    pub(super) fn need(&mut self, now: u64, chunk: ChunkId, need: Need) {
        if !self.running.contains_key(&chunk) && self.retries.next_ms(chunk) <= now {
            self.queue.put(chunk, need);
        }
    }

    pub(super) fn is_copying(&self, chunk: ChunkId) -> bool {
        self.running.contains_key(&chunk)
    }

    /// Whether chunks that are only in the wrong place may be entered.
    pub(super) fn has_room(&self) -> bool {
        !self.queue.is_full()
    }

    /// A node came back: what failed for want of it may be tried at once.
    pub(super) fn reset_backoff(&mut self) {
        self.retries.reset_backoff();
    }

    pub(super) fn progress(&mut self, now: u64) -> Progress {
        let repairs = self.running.values().filter(|copy| copy.need.is_repair()).count();
        Progress {
            repairs: repairs as u64,
            moves: (self.running.len() - repairs) as u64,
            bytes_per_second: self.meter.per_second(now),
            is_balancing: self.balance.is_on(),
        }
    }

    /// Whether any chunk is being copied.
    pub(super) fn has_running(&self) -> bool {
        !self.running.is_empty()
    }

    /// Copies that the node receives.
    fn incoming(&self, node: NodeId) -> usize {
        self.running.values().filter(|copy| copy.target == node).count()
    }

    fn take(&mut self) -> Option<(ChunkId, Need)> {
        (self.running.len() < COPIES_MAX).then(|| self.queue.take()).flatten()
    }
}

/// What can be done about a chunk in the queue.
enum Choice {
    Copy(Repair),
    /// The node that should take the copy has enough to do.
    Later,
    Nothing,
}

impl<H: Host> Master<H> {
    /// Enters the chunks that have too few replicas, and lets go of what leaving nodes hold.
    pub(super) async fn find_repairs(&self, term: u64) -> Result<(), FilesError> {
        // A new leader takes nobody for dead whom it has not given the time to report.
        if self.now().saturating_sub(self.state(term).since_ms) < DEAD_AFTER_MS {
            return Ok(());
        }
        let view = self.leader_view(term).await?;
        let (nodes, time) = (self.nodes(term), self.host.wall_time());
        for chunk in self.suspects(term, &view, &nodes)? {
            let Some(record) = Query(&view).chunk(chunk)? else { continue };
            let is_leaving = record.replicas.iter().any(|node| nodes.leaving.contains(node));
            if record.is_gone(time) && !is_leaving {
                continue;
            }
            if plan::is_under_replicated(chunk, &record, &nodes) {
                let need = Need::Repair(plan::good(chunk, &record, &nodes));
                self.state(term).copies.need(self.now(), chunk, need);
            } else if let Some(node) = plan::surplus(chunk, &record, &nodes) {
                let version = record.version;
                self.decide(term, Command::DropReplica { chunk, version, node }).await?;
            }
        }
        self.start_copies(term)
    }

    /// Chunks that may have too few replicas: a page of those whose records say so, and of those on
    /// each node that is dead or leaves.
    fn suspects(
        &self,
        term: u64,
        view: &SpaceView,
        nodes: &Nodes,
    ) -> Result<BTreeSet<ChunkId>, FilesError> {
        let query = Query(view);
        let mut suspects = BTreeSet::new();
        for replicas in 1..nodes.wanted() {
            let cursor = self.state(term).copies.under_replicated.get(&replicas).copied().flatten();
            let page = query.under_replicated_chunks(replicas, cursor, PAGE)?;
            self.state(term).copies.under_replicated.insert(replicas, next_cursor(&page));
            suspects.extend(page);
        }
        let known = self.state(term).servers.members(&self.host.hosts());
        let lost = known.difference(&nodes.alive).chain(&nodes.leaving).copied();
        for node in lost.collect::<BTreeSet<_>>() {
            let cursor = self.state(term).copies.lost.get(&node).copied().flatten();
            let page = query.chunks_on(node, cursor, PAGE)?;
            self.state(term).copies.lost.insert(node, next_cursor(&page));
            suspects.extend(page);
        }
        Ok(suspects)
    }

    /// Enters chunks whose move would make the nodes' disks more alike, when nothing else waits.
    pub(super) async fn find_moves(&self, term: u64) -> Result<(), FilesError> {
        let (nodes, disks, now) = (self.nodes(term), self.disks(term), self.now());
        let time = self.host.wall_time();
        let next = {
            let mut state = self.state(term);
            let is_idle = state.copies.queue.is_empty();
            let is_new = now.saturating_sub(state.since_ms) < DEAD_AFTER_MS;
            (is_idle && !is_new).then(|| state.copies.balance.next(now, &disks)).flatten()
        };
        let Some((node, after)) = next else { return Ok(()) };
        let view = self.leader_view(term).await?;
        let page = Query(&view).chunks_on(node, after, PAGE)?;
        let candidates = self.state(term).servers.candidates(now, &nodes.leaving);
        let mut found = 0;
        for chunk in &page {
            let record = Query(&view).chunk(*chunk)?.filter(|record| !record.is_gone(time));
            let Some(record) = record else { continue };
            if balance::rebalance(*chunk, &record, &nodes, &disks, &candidates).is_some() {
                self.state(term).copies.need(now, *chunk, Need::Balance);
                found += 1;
            }
        }
        self.state(term).copies.balance.looked(node, next_cursor(&page), found);
        self.start_copies(term)
    }

    /// Enters chunks that are read much on a node that serves far more than another one, when nothing
    /// else waits.
    pub(super) fn find_load_moves(&self, term: u64) -> Result<(), FilesError> {
        let (leaving, now) = (self.host.leaving(), self.now());
        let chunks = {
            let mut state = self.state(term);
            let is_idle = state.copies.queue.is_empty() && state.copies.running.is_empty();
            let is_due = is_idle && (1..=now).contains(&state.copies.relief_ms);
            if is_due || !is_idle || state.copies.relief_ms == 0 {
                // What a copy reads passes for load until then.
                state.copies.relief_ms = now + load::WINDOW_MS;
            }
            if !is_due {
                return Ok(());
            }
            load::hot_chunks(&state.servers.loads(now, &leaving))
        };
        for chunk in chunks {
            self.state(term).copies.need(now, chunk, Need::Relief);
        }
        self.start_copies(term)
    }

    /// The disks of the nodes that stay, as they will be when the copies under way are made.
    pub(super) fn disks(&self, term: u64) -> Disks {
        let (leaving, now) = (self.host.leaving(), self.now());
        let state = self.state(term);
        let mut disks = state.servers.disks(now, &leaving);
        for copy in state.copies.running.values() {
            if let Some(disk) = disks.get_mut(&copy.target) {
                disk.fill(copy.length);
            }
            if let Some(disk) = copy.from.and_then(|from| disks.get_mut(&from)) {
                disk.free(copy.length);
            }
        }
        disks
    }

    /// Starts the most urgent copies for which there is room. Comes here whenever one has ended.
    pub(super) fn start_copies(&self, term: u64) -> Result<(), FilesError> {
        if self.term().ok() != Some(term) {
            return Ok(());
        }
        // What it shows may be overtaken; then the command that enters the copy changes nothing.
        let view = self.host.view();
        let nodes = self.nodes(term);
        let mut later = Vec::new();
        while later.len() < BLOCKED_MAX {
            let Some((chunk, need)) = self.state(term).copies.take() else { break };
            let Some(record) = Query(&view).chunk(chunk)? else { continue };
            match self.choose(term, (chunk, need), &record, &nodes) {
                Choice::Copy(repair) => self.start_copy(term, need, repair),
                Choice::Later => later.push((chunk, need)),
                Choice::Nothing => {}
            }
        }
        let mut state = self.state(term);
        later.into_iter().for_each(|(chunk, need)| state.copies.need(self.now(), chunk, need));
        Ok(())
    }

    /// What to do about a chunk now.
    fn choose(
        &self,
        term: u64,
        (chunk, need): (ChunkId, Need),
        record: &ChunkRecord,
        nodes: &Nodes,
    ) -> Choice {
        let disks = match need {
            Need::Balance | Need::Relief => self.disks(term),
            Need::Repair(_) | Need::Spread => Disks::new(),
        };
        let state = self.state(term);
        if state.repair.is_removing(chunk) {
            return Choice::Later;
        }
        let mut candidates = state.servers.candidates(self.now(), &nodes.leaving);
        // Of equally good nodes, the one with the least to do.
        candidates.sort_by_key(|node| state.copies.incoming(*node));
        let elsewhere = state.copies.retries.failures(chunk) >= TRIES_IN_PLACE;
        let found = match need {
            Need::Repair(_) => plan::repair(chunk, record, nodes, &candidates, elsewhere),
            Need::Spread => plan::spread(chunk, record, nodes, &candidates),
            Need::Balance => balance::rebalance(chunk, record, nodes, &disks, &candidates),
            Need::Relief => {
                let loads = state.servers.loads(self.now(), &nodes.leaving);
                load::offload(chunk, record, nodes, (&loads, &disks), &candidates)
            }
        };
        let Some(repair) = found else { return Choice::Nothing };
        let slots = COPIES_TO_ONE_MAX + usize::from(need.is_urgent());
        match state.copies.incoming(repair.target) < slots {
            true => Choice::Copy(repair),
            false => Choice::Later,
        }
    }

    fn start_copy(&self, term: u64, need: Need, repair: Repair) {
        let Repair { chunk, target, instead_of: from, length, .. } = repair;
        {
            let mut state = self.state(term);
            state.copies.running.insert(chunk, Running { need, target, from, length });
            if let Some(from) = from {
                state.servers.load_moves(chunk, from, target);
            }
        }
        let (master, began) = (self.clone(), self.now());
        self.host.spawn(async move {
            let outcome = master.copy(term, &repair, need.is_urgent()).await;
            let now = master.now();
            {
                let mut state = master.state(term);
                state.copies.running.remove(&chunk);
                match outcome {
                    Ok(()) => {
                        state.servers.copied(target, length);
                        state.copies.retries.succeeded(chunk);
                        state.copies.meter.add(began, now, length);
                    }
                    Err(error) => {
                        master.host.warn(format_args!("a chunk was not copied; trying again chunk={chunk} target={target} error={error}"));
                        state.servers.suspect(target);
                        state.copies.retries.failed(chunk, now);
                    }
                }
            }
            if let Err(error) = master.start_copies(term) {
                master.host.warn(format_args!("the next chunk is copied later error={error}"));
            }
        });
    }

    async fn copy(&self, term: u64, repair: &Repair, is_urgent: bool) -> Result<(), FilesError> {
        let Repair { chunk, version, length, target: node, .. } = *repair;
        let (at, sources) = (At { chunk, version }, repair.sources.clone());
        let request = CopyRequest { order: self.order(term), at, length, sources, is_urgent };
        let copied = self.host.ask(node, Request::Copy(request)).await;
        copied.map_err(|error| FilesError::Unavailable { reason: error.to_string() })?;
        self.state(term).repaired(chunk, node);
        let record = Query(&self.host.view()).chunk(chunk)?;
        let Some(record) = record else { return Ok(()) };
        if record.replicas.contains(&node) {
            self.host
                .info(format_args!("a damaged replica was made anew chunk={chunk} node={node}"));
            return Ok(());
        }
        let nodes = self.nodes(term);
        let may_go = |old: &NodeId| plan::may_replace(chunk, &record, &nodes, (*old, node));
        let instead_of = repair.instead_of.filter(may_go);
        let add = Command::AddReplica { chunk, version, node, instead_of };
        let entered = self.decide(term, add).await?;
        self.host.info(format_args!("a chunk has a new replica chunk={chunk} node={node}"));
        if let Reply::Chunk { changed: true, .. } = entered
            && let Some(old) = instead_of.filter(|old| nodes.alive.contains(old))
        {
            match self.delete_replica(term, old, chunk).await {
                Ok(()) => self.state(term).servers.removed(old, length),
                Err(error) => {
                    self.host.info(format_args!(
                        "its old replica is removed later chunk={chunk} node={old} error={error}"
                    ));
                }
            }
        }
        Ok(())
    }
}
