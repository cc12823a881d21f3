//! Which copies begin now: decisions without I/O.
//!
//! Copies are bounded for each source and each target and not for the cluster, so that every node adds
//! to the speed of repair. The work of a round grows with the nodes, and not with the chunks.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;

use onefold_files_api::FilesError;
use onefold_files_erasure::chunk_of;
use onefold_files_layout::{ChunkState, Layout};
use onefold_files_namespace::Query;
use onefold_types::{ChunkId, NodeId, Timestamp};

use super::absence::LeftOut;
use super::balance::{Balance, Disks, Search};
use super::plan::{self, Nodes, Repair};
use super::queue::{Need, Queue};
use super::ranking::{Domains, Ranking};
use super::retries::Retries;
use super::servers::Servers;
use super::{coding, load};

/// Copies to one node at once. A chunk with a single good replica may take one more.
pub(super) const COPIES_TO_ONE_MAX: u64 = 3;

/// Copies from one node at once, and one more likewise. More than it may take, since a chunk has a choice
/// of only two sources: with equal bounds, targets would stand idle.
pub(super) const COPIES_FROM_ONE_MAX: u64 = 4;

/// Chunks that may be found waiting for a busy node in one round, and so many more for each node.
const BLOCKED_MAX: usize = 32;
const BLOCKED_PER_NODE: usize = 2;

/// After so many failures a damaged replica is made anew on another node.
const TRIES_IN_PLACE: u32 = 3;

/// Most failed moves that are remembered; the next survey finds further ones.
const POSTPONED_MAX: usize = 100_000;

/// The namespace's records of chunks.
pub(super) trait Chunks {
    fn layout(&self, chunk: ChunkId) -> Result<Option<Layout>, FilesError>;

    /// The replicas and fragments on the node, after one.
    fn on(
        &self,
        node: NodeId,
        after: Option<ChunkId>,
        limit: usize,
    ) -> Result<Vec<ChunkId>, FilesError>;
}

impl Chunks for Query<'_> {
    fn layout(&self, chunk: ChunkId) -> Result<Option<Layout>, FilesError> {
        Query::layout(self, chunk)
    }

    fn on(
        &self,
        node: NodeId,
        after: Option<ChunkId>,
        limit: usize,
    ) -> Result<Vec<ChunkId>, FilesError> {
        self.chunks_on(node, after, limit)
    }
}

/// What a round is decided from, and what it has decided.
pub(super) struct Round<'a> {
    pub(super) now: u64,
    pub(super) time: Timestamp,
    pub(super) chunks: &'a dyn Chunks,
    pub(super) nodes: &'a Nodes,
    pub(super) servers: &'a mut Servers,
    /// Chunks of which a replica is being removed: none is made meanwhile.
    pub(super) removing: &'a BTreeSet<ChunkId>,
    /// Copies that count as under way until the scheduler is told that they have ended.
    pub(super) copies: Vec<(Need, Repair)>,
    /// Open chunks that are to be sealed, so that they can move.
    pub(super) seals: Vec<ChunkId>,
}

/// The copies that wait, and those under way.
#[derive(Default)]
pub(super) struct Scheduler {
    queue: Queue,
    running: BTreeMap<ChunkId, Running>,
    recoding: BTreeSet<ChunkId>,
    /// Failed moves that keep replicas apart, by when they are tried again.
    postponed: BTreeSet<(u64, ChunkId)>,
    slots: BTreeMap<NodeId, Slots>,
    domains: Domains,
    pub(super) retries: Retries,
    pub(super) balance: Balance,
    pub(super) left_out: LeftOut,
}

/// A copy under way.
struct Running {
    need: Need,
    /// The node that is read, unless it fails.
    source: NodeId,
    target: NodeId,
    /// The replica that goes.
    from: Option<NodeId>,
    length: u64,
}

impl Running {
    fn count_in(&self, disks: &mut Disks) {
        if let Some(disk) = disks.get_mut(&self.target) {
            disk.fill(self.length);
        }
        if let Some(disk) = self.from.and_then(|from| disks.get_mut(&from)) {
            disk.free(self.length);
        }
    }
}

/// The copies that a node takes part in.
#[derive(Clone, Copy, Default)]
struct Slots {
    incoming: u64,
    outgoing: u64,
}

impl Scheduler {
    /// Notes that a chunk needs a copy. A repair that has failed has to come here again.
    pub(super) fn need(&mut self, now: u64, chunk: ChunkId, need: Need) {
        if self.may_begin(now, chunk) && !self.may_wait(chunk, need) {
            self.queue.put(chunk, need);
        }
    }

    /// A copy was not made. Moves often fail at first: a node that returns refuses a fragment until the spare one of
    /// the same chunk is off its disk. They cannot wait for the next survey, which takes hours with many chunks.
    pub(super) fn failed(&mut self, now: u64, chunk: ChunkId, need: Need) {
        self.retries.failed(chunk, now);
        let next_ms = self.retries.next_ms(chunk);
        if need == Need::Spread && next_ms > now && self.postponed.len() < POSTPONED_MAX {
            self.postponed.insert((next_ms, chunk));
        }
    }

    fn enter_postponed(&mut self, now: u64) {
        while let Some(&(next_ms, chunk)) = self.postponed.first()
            && next_ms <= now
            && self.has_room()
        {
            self.postponed.pop_first();
            // It may wait for a repair by now, which is more urgent.
            if !self.queue.contains(chunk) {
                self.need(now, chunk, Need::Spread);
            }
        }
    }

    /// Whether the chunk waits for a replica that its seal has left out.
    pub(super) fn may_wait(&self, chunk: ChunkId, need: Need) -> bool {
        !need.is_urgent() && self.left_out.is_awaited(chunk)
    }

    pub(super) fn may_begin(&self, now: u64, chunk: ChunkId) -> bool {
        !self.is_copying(chunk) && self.retries.next_ms(chunk) <= now
    }

    pub(super) fn is_copying(&self, chunk: ChunkId) -> bool {
        self.running.contains_key(&chunk) || self.recoding.contains(&chunk)
    }

    /// Whether chunks wait for a copy.
    pub(super) fn has_waiting(&self) -> bool {
        !self.queue.is_empty()
    }

    /// Recoding leaves each node room for a repair.
    pub(super) fn may_recode_to(&self, node: NodeId) -> bool {
        self.slots(node).incoming + 1 < COPIES_TO_ONE_MAX
    }

    /// These nodes make new files of a chunk, each one at a time.
    pub(super) fn begin_recode(&mut self, chunk: ChunkId, targets: &[NodeId]) {
        assert!(!self.is_copying(chunk), "a chunk has one copy under way at a time");
        self.recoding.insert(chunk);
        targets.iter().for_each(|node| self.slots.entry(*node).or_default().incoming += 1);
    }

    pub(super) fn end_recode(&mut self, chunk: ChunkId, targets: &[NodeId]) {
        assert!(self.recoding.remove(&chunk), "recoding ends once");
        targets.iter().for_each(|node| self.slots.entry(*node).or_default().incoming -= 1);
    }

    /// Whether chunks that are only in the wrong place may be entered.
    pub(super) fn has_room(&self) -> bool {
        !self.queue.is_full()
    }

    /// Whether any chunk is being copied.
    pub(super) fn has_running(&self) -> bool {
        !self.running.is_empty() || !self.recoding.is_empty()
    }

    /// Whether no chunk is being copied or waits for it.
    pub(super) fn is_idle(&self) -> bool {
        self.queue.is_empty() && !self.has_running()
    }

    /// Copies under way: of missing replicas, and of those in the wrong place.
    pub(super) fn repairs_and_moves(&self) -> (u64, u64) {
        let repairs = self.running.values().filter(|copy| copy.need.is_repair()).count();
        (repairs as u64, (self.running.len() - repairs) as u64)
    }

    /// The disks of the nodes that stay, as they will be when the copies under way are made.
    pub(super) fn disks(&self, now: u64, servers: &Servers, nodes: &Nodes) -> Disks {
        let mut disks = servers.disks(now, &nodes.leaving);
        self.running.values().for_each(|copy| copy.count_in(&mut disks));
        disks
    }

    /// Begins the most urgent copies for which there is room; moves for balance if no other waits.
    ///
    /// # Errors
    /// When a record cannot be read. The copies that were begun until then stand.
    pub(super) fn plan(&mut self, round: &mut Round<'_>) -> Result<(), FilesError> {
        self.enter_postponed(round.now);
        if !self.queue.is_empty() {
            self.plan_queued(round)?;
        }
        if self.queue.is_empty() {
            self.plan_balance(round)?;
        }
        Ok(())
    }

    /// A copy has ended, whether it was made or not.
    pub(super) fn end(&mut self, chunk: ChunkId) {
        let copy = self.running.remove(&chunk).expect("a copy ends once");
        self.slots.entry(copy.source).or_default().outgoing -= 1;
        self.slots.entry(copy.target).or_default().incoming -= 1;
    }

    fn slots(&self, node: NodeId) -> Slots {
        self.slots.get(&node).copied().unwrap_or_default()
    }

    /// The candidates, first those that take the fewest copies.
    pub(super) fn targets(&mut self, nodes: &Nodes, candidates: &[NodeId]) -> Ranking {
        let incoming = |node| self.slots.get(&node).map_or(0, |slots| slots.incoming);
        self.domains.rank(&nodes.locations, candidates, incoming)
    }

    fn plan_queued(&mut self, round: &mut Round<'_>) -> Result<(), FilesError> {
        let nodes = round.nodes;
        let candidates = round.servers.candidates(round.now, &nodes.leaving);
        let mut targets = self.targets(nodes, &candidates);
        let mut blocked = Vec::new();
        while blocked.len() < BLOCKED_MAX + BLOCKED_PER_NODE * candidates.len() {
            let Some((chunk, need)) = self.queue.take() else { break };
            let layout = round.chunks.layout(chunk)?.filter(|_| !self.is_copying(chunk));
            let Some(layout) = layout else { continue };
            let record = &layout.record;
            let elsewhere = self.retries.failures(chunk) >= TRIES_IN_PLACE;
            let found = match (need, layout.coded()) {
                (Need::Repair(_), Some(coded)) => {
                    coding::plan::repair(coded, nodes, &targets.longlist(), elsewhere)
                }
                (Need::Repair(_), None) => {
                    plan::repair(chunk, record, nodes, targets.shortlist(), elsewhere)
                }
                (Need::Spread, Some(coded)) => {
                    coding::plan::spread(coded, nodes, &targets.longlist())
                }
                (Need::Spread, None) => plan::spread(chunk, record, nodes, targets.shortlist()),
                // Its reads go to K nodes as it is.
                (Need::Relief, Some(_)) => None,
                (Need::Relief, None) => {
                    let loads = round.servers.loads(round.now, &nodes.leaving);
                    let disks = self.disks(round.now, round.servers, nodes);
                    let fast = round.servers.fast_candidates(round.now, &nodes.leaving);
                    load::offload(chunk, record, nodes, (&loads, &disks), &fast)
                }
                (Need::Balance, _) => unreachable!("moves for balance do not wait in the queue"),
            };
            let Some(repair) = found else { continue };
            let target = repair.target;
            match self.begin(round, need, repair) {
                true => targets.set_cost(target, self.slots(target).incoming),
                false => blocked.push((chunk, need)),
            }
        }
        blocked.into_iter().for_each(|(chunk, need)| self.queue.put(chunk, need));
        Ok(())
    }

    /// Begins a copy if its target and one of its best sources have room; says whether they have.
    fn begin(&mut self, round: &mut Round<'_>, need: Need, mut repair: Repair) -> bool {
        let Repair { chunk, target, instead_of: from, length, .. } = repair;
        let extra = u64::from(need.is_urgent());
        let is_busy = |node| self.slots(node).outgoing >= COPIES_FROM_ONE_MAX + extra;
        repair.sources.sort_by_key(|&node| {
            let distance = round.nodes.locations.distance(target, node);
            (
                round.nodes.is_damaged(chunk, node),
                is_busy(node),
                distance,
                self.slots(node).outgoing,
            )
        });
        let source = *repair.sources.first().expect("a copy is planned from a live replica");
        let has_room = !is_busy(source) && self.slots(target).incoming < COPIES_TO_ONE_MAX + extra;
        if !has_room || round.removing.contains(&chunk_of(chunk)) {
            return false;
        }
        self.slots.entry(source).or_default().outgoing += 1;
        self.slots.entry(target).or_default().incoming += 1;
        let before =
            self.running.insert(chunk_of(chunk), Running { need, source, target, from, length });
        assert!(before.is_none(), "a chunk has one copy under way at a time");
        if let Some(from) = from {
            round.servers.load_moves(chunk, from, target);
        }
        round.copies.push((need, repair));
        true
    }

    /// Moves one replica after the other from the disk that is then the fullest to the emptiest.
    fn plan_balance(&mut self, round: &mut Round<'_>) -> Result<(), FilesError> {
        let nodes = round.nodes;
        let mut disks = self.disks(round.now, round.servers, nodes);
        let Some(search) = self.balance.search(round.now, &disks) else { return Ok(()) };
        let candidates = round.servers.fast_candidates(round.now, &nodes.leaving);
        let fullness = |node| disks[&node].fullness();
        let mut targets = self.domains.rank(&nodes.locations, &candidates, fullness);
        let mut sources: BTreeSet<_> = disks.keys().map(|node| (fullness(*node), *node)).collect();
        let mut is_blocked = false;
        while let Some((_, from)) = sources.pop_last() {
            let Some(repair) = self.find_move(round, search, from, &disks, &targets)? else {
                continue;
            };
            let (chunk, target) = (repair.chunk, repair.target);
            if !self.begin(round, Need::Balance, repair) {
                is_blocked = true;
                continue;
            }
            self.balance.moved(from, chunk);
            self.running[&chunk_of(chunk)].count_in(&mut disks);
            for node in [from, target] {
                targets.set_cost(node, disks[&node].fullness());
            }
            sources.insert((disks[&from].fullness(), from));
        }
        if !is_blocked {
            self.balance.searched(round.now, self.has_running() || !round.seals.is_empty());
        }
        Ok(())
    }

    /// The move of the node's next chunk that can move.
    fn find_move(
        &mut self,
        round: &mut Round<'_>,
        search: Search,
        from: NodeId,
        disks: &Disks,
        ranking: &Ranking,
    ) -> Result<Option<Repair>, FilesError> {
        let targets = search.targets(from, disks, ranking.shortlist());
        if targets.is_empty() {
            return Ok(None);
        }
        while let Some(after) = self.balance.cursor(from) {
            let next = round.chunks.on(from, after, 1)?.pop();
            let free = next.map(chunk_of).filter(|chunk| self.may_begin(round.now, *chunk));
            let layout = free.map(|chunk| round.chunks.layout(chunk)).transpose()?.flatten();
            let layout = layout.filter(|it| !it.record.is_gone(round.time));
            if let Some(fragment) =
                layout.as_ref().zip(next).and_then(|(it, file)| it.fragment(file))
            {
                let targets = search.targets(from, disks, &ranking.longlist());
                if let Some(repair) = coding::plan::balance(fragment, round.nodes, &targets) {
                    return Ok(Some(repair));
                }
            } else if let Some(Layout { chunk, record, .. }) = layout
                && let Some(target) = plan::balance(chunk, &record, round.nodes, from, &targets)
            {
                if record.state == ChunkState::Sealed {
                    return Ok(Some(plan::copy(chunk, &record, round.nodes, target, Some(from))));
                }
                // A node's writers keep a few chunks open for as long as it runs.
                if search.is_last_resort && round.servers.is_idle(chunk) {
                    round.seals.push(chunk);
                }
            }
            self.balance.missed(from, next);
        }
        Ok(None)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_failed_move_is_entered_again_after_its_pause_and_displaces_no_repair() {
        let (mut scheduler, [moved, damaged]) = (Scheduler::default(), [1, 2].map(ChunkId));
        scheduler.failed(0, moved, Need::Spread);
        scheduler.failed(0, damaged, Need::Spread);
        let due = scheduler.retries.next_ms(moved);
        scheduler.enter_postponed(due - 1);
        assert!(!scheduler.has_waiting());
        scheduler.need(due, damaged, Need::Repair(1));
        scheduler.enter_postponed(due);
        assert_eq!(scheduler.queue.take(), Some((damaged, Need::Repair(1))));
        assert_eq!(scheduler.queue.take(), Some((moved, Need::Spread)));
    }
}
