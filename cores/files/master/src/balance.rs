//! Evening out the nodes' disks: when chunks move for it, and from which disks to which.
//!
//! It begins when a disk is a tenth fuller or emptier than the mean, and ends when all are within a
//! twentieth, or no chunk is found that would make two disks more alike. Since a move never makes the
//! target the fuller one, none is ever taken back.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use onefold_types::limits::CHUNK_BYTES_MAX;
use onefold_types::{ChunkId, NodeId};

/// By how much of the mean a disk has to be off for rebalancing to begin, and to go on.
const BEGIN_PERCENT: u64 = 10;
const END_PERCENT: u64 = 5;

/// Chunks that cannot move and are looked at in one tick.
const MISSES_PER_TICK: u64 = 2_000;

/// A node is given up for this pass after so many such chunks in a row. The next goes on behind them.
const MISSES_OF_NODE_MAX: u64 = 256;

/// How long nothing is looked for after nothing was found: longer the more that search has cost.
const REST_MS: u64 = 10_000;
const REST_MS_PER_MISS: u64 = 2;

/// A node's disk, as far as chunks can use it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Disk {
    pub(super) used_bytes: u64,
    pub(super) free_bytes: u64,
}

impl Disk {
    pub(super) fn all_bytes(self) -> u128 {
        (u128::from(self.used_bytes) + u128::from(self.free_bytes)).max(1)
    }

    /// Counts in bytes that come.
    pub(super) fn fill(&mut self, bytes: u64) {
        self.used_bytes = self.used_bytes.saturating_add(bytes);
        self.free_bytes = self.free_bytes.saturating_sub(bytes);
    }

    /// Counts out bytes that go.
    pub(super) fn free(&mut self, bytes: u64) {
        self.used_bytes = self.used_bytes.saturating_sub(bytes);
        self.free_bytes = self.free_bytes.saturating_add(bytes);
    }

    /// Parts of a billion that are used.
    pub(super) fn fullness(self) -> u64 {
        (u128::from(self.used_bytes) * 1_000_000_000 / self.all_bytes()) as u64
    }

    /// Whole chunks that another disk would hold if it were as full as this one.
    pub(super) fn chunks_if_as_large_as(self, other: Self) -> u128 {
        u128::from(self.used_bytes) * other.all_bytes()
            / self.all_bytes()
            / u128::from(CHUNK_BYTES_MAX)
    }

    /// All of the disks as one, which has their mean fullness.
    pub(super) fn sum(disks: impl Iterator<Item = Self>) -> Self {
        disks.fold(Self { used_bytes: 0, free_bytes: 0 }, |sum, disk| Self {
            used_bytes: sum.used_bytes.saturating_add(disk.used_bytes),
            free_bytes: sum.free_bytes.saturating_add(disk.free_bytes),
        })
    }

    fn is_above(self, other: Self, percent: u64) -> bool {
        self.fullness() * 100 > other.fullness() * (100 + percent)
    }

    fn is_below(self, other: Self, percent: u64) -> bool {
        self.fullness() * 100 < other.fullness() * (100 - percent)
    }

    /// Whether further chunks would likely have to be moved away again; `all` is the sum of all disks.
    pub(super) fn is_overfull(self, all: Self) -> bool {
        self.is_above(all, END_PERCENT) && self.excess_over(all) >= 2 * CHUNK_BYTES_MAX
    }

    /// The bytes that would make the two equally full if they went from here to there.
    fn excess_over(self, other: Self) -> u64 {
        let (here, there) = (self.all_bytes(), other.all_bytes());
        let more = (u128::from(self.used_bytes) * there)
            .saturating_sub(u128::from(other.used_bytes) * here);
        u64::try_from(more / (here + there)).unwrap_or(u64::MAX)
    }

    /// Whether it is so much fuller than another one that it is worth while to move chunks there.
    pub(super) fn is_much_fuller_than(self, other: Self) -> bool {
        other.is_below(self, BEGIN_PERCENT) && self.excess_over(other) >= CHUNK_BYTES_MAX
    }
}

/// The disks of the nodes that stay.
pub(super) type Disks = BTreeMap<NodeId, Disk>;

/// Whether a disk is off the mean by more than so much of it.
fn are_off(disks: &Disks, percent: u64) -> bool {
    let all = Disk::sum(disks.values().copied());
    disks.values().any(|disk| disk.is_above(all, percent) || disk.is_below(all, percent))
}

/// Whether the disks are so unequal that it is worth while to begin.
fn are_uneven(disks: &Disks, bytes_min: u64) -> bool {
    let fullest = disks.values().max_by_key(|disk| disk.fullness());
    let emptiest = disks.values().min_by_key(|disk| disk.fullness());
    let (Some(fullest), Some(emptiest)) = (fullest, emptiest) else { return false };
    are_off(disks, BEGIN_PERCENT) && fullest.excess_over(*emptiest) >= bytes_min
}

/// Bytes that would have to move to make all disks equally full.
pub(super) fn bytes_to_move(disks: &Disks) -> u64 {
    let used: u128 = disks.values().map(|disk| u128::from(disk.used_bytes)).sum();
    let all: u128 = disks.values().map(|disk| disk.all_bytes()).sum();
    let share = |disk: &Disk| u64::try_from(used * disk.all_bytes() / all).unwrap_or(u64::MAX);
    disks.values().map(|disk| disk.used_bytes.saturating_sub(share(disk))).sum()
}

/// Between which disks a round looks for moves.
#[derive(Clone, Copy, Debug)]
pub(super) struct Search {
    all: Disk,
    /// No move from above the mean to below it is left, which are those that never have to be made up
    /// for. Zones of unequal size have all their nodes on one side of the mean.
    pub(super) is_last_resort: bool,
}

impl Search {
    /// The candidates to which a node may give chunks, each with the most bytes that one may have.
    pub(super) fn targets(
        self,
        from: NodeId,
        disks: &Disks,
        candidates: &[NodeId],
    ) -> Vec<(NodeId, u64)> {
        let (source, all) = (disks[&from], self.all);
        let room = |node: &NodeId| {
            let target = disks[node];
            let is_needed = source.is_above(all, END_PERCENT) || target.is_below(all, END_PERCENT);
            let is_across = source.is_above(all, 0) && target.is_below(all, 0);
            let bytes = source.excess_over(target);
            (is_needed && (is_across || self.is_last_resort) && bytes > 0).then_some((*node, bytes))
        };
        candidates.iter().filter_map(room).collect()
    }
}

/// Where the search for chunks to move is.
#[derive(Debug)]
pub(super) struct Balance {
    /// See [`Host::uneven_bytes_min`](onefold_files_host::Host::uneven_bytes_min).
    pub(super) uneven_bytes_min: u64,
    run: Option<Run>,
    /// The chunk that was looked at last on each node.
    cursors: BTreeMap<NodeId, Option<ChunkId>>,
    /// Chunks that cannot move and may still be looked at before the next tick.
    misses_left: u64,
    rest_until_ms: u64,
    /// How many disks there were in the last round: one more or less ends the rest.
    disks: usize,
}

impl Default for Balance {
    fn default() -> Self {
        Self {
            uneven_bytes_min: CHUNK_BYTES_MAX,
            run: None,
            cursors: BTreeMap::new(),
            misses_left: 0,
            rest_until_ms: 0,
            disks: 0,
        }
    }
}

/// Rebalancing, from when it begins until it ends.
#[derive(Debug, Default)]
struct Run {
    has_moved: bool,
    pass: Pass,
}

/// A look at the chunks of all nodes.
#[derive(Debug, Default)]
struct Pass {
    is_last_resort: bool,
    has_moved: bool,
    misses: u64,
    /// For each node since its last move: misses, and how often the end of its chunks was reached.
    in_vain: BTreeMap<NodeId, (u64, u32)>,
}

impl Balance {
    /// Whether data is being moved.
    pub(super) fn is_on(&self) -> bool {
        self.run.as_ref().is_some_and(|run| run.has_moved)
    }

    /// Lets the search go on until the next tick, or holds it.
    pub(super) fn tick(&mut self, may_search: bool) {
        self.misses_left = if may_search { MISSES_PER_TICK } else { 0 };
    }

    /// What to look for now, if anything.
    pub(super) fn search(&mut self, now: u64, disks: &Disks) -> Option<Search> {
        if core::mem::replace(&mut self.disks, disks.len()) != disks.len() {
            self.rest_until_ms = 0;
        }
        if !are_off(disks, END_PERCENT) {
            self.run = None;
        } else if self.run.is_none()
            && now >= self.rest_until_ms
            && are_uneven(disks, self.uneven_bytes_min)
        {
            self.run = Some(Run::default());
        }
        let run = self.run.as_ref().filter(|_| self.misses_left > 0)?;
        let all = Disk::sum(disks.values().copied());
        Some(Search { all, is_last_resort: run.pass.is_last_resort })
    }

    /// After which of the node's chunks to look next, unless that is not worth while now.
    pub(super) fn cursor(&self, node: NodeId) -> Option<Option<ChunkId>> {
        let in_vain = self.run.as_ref()?.pass.in_vain.get(&node);
        let (misses, ends) = in_vain.copied().unwrap_or_default();
        // The first end may come after only a part of its chunks.
        let may_look = self.misses_left > 0 && misses < MISSES_OF_NODE_MAX && ends < 2;
        may_look.then(|| self.cursors.get(&node).copied().flatten())
    }

    /// The node's next chunk cannot move; without one, there is no next.
    pub(super) fn missed(&mut self, node: NodeId, chunk: Option<ChunkId>) {
        let Some(Run { pass, .. }) = &mut self.run else { return };
        self.cursors.insert(node, chunk);
        self.misses_left -= 1;
        pass.misses += 1;
        let (misses, ends) = pass.in_vain.entry(node).or_default();
        *misses += 1;
        *ends += u32::from(chunk.is_none());
    }

    /// The node's next chunk moves.
    pub(super) fn moved(&mut self, node: NodeId, chunk: ChunkId) {
        let Some(run) = &mut self.run else { return };
        self.cursors.insert(node, Some(chunk));
        (run.has_moved, run.pass.has_moved) = (true, true);
        run.pass.in_vain.remove(&node);
    }

    /// A round has left no move waiting. `is_busy` says that chunks are being copied or sealed, which
    /// may move afterwards.
    pub(super) fn searched(&mut self, now: u64, is_busy: bool) {
        let Some(Run { pass, .. }) = self.run.as_mut().filter(|_| self.misses_left > 0) else {
            return;
        };
        if !pass.is_last_resort {
            pass.is_last_resort = true;
            pass.in_vain.clear();
        } else if pass.has_moved || is_busy {
            *pass = Pass::default();
        } else {
            self.rest_until_ms = now + REST_MS + REST_MS_PER_MISS * pass.misses;
            self.run = None;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: u64 = 1 << 20;

    /// Disks of the nodes 1 and so on, of 10,000 MiB each, with so many used.
    fn disks(used: &[u64]) -> Disks {
        let disk = |used: &u64| Disk { used_bytes: used * MIB, free_bytes: (10_000 - used) * MIB };
        (1..).map(NodeId).zip(used.iter().map(disk)).collect()
    }

    #[test]
    fn disks_of_different_sizes_become_equally_full() {
        let small = Disk { used_bytes: 50, free_bytes: 50 };
        let large = Disk { used_bytes: 50, free_bytes: 850 };
        assert_eq!(small.excess_over(large), 40);
        assert_eq!(large.excess_over(small), 0);
        assert_eq!(bytes_to_move(&[(NodeId(1), small), (NodeId(2), large)].into()), 40);
    }

    #[test]
    fn small_differences_are_left_alone() {
        let are_uneven = |disks: &Disks| are_uneven(disks, CHUNK_BYTES_MAX);
        assert!(!are_uneven(&disks(&[1_090, 1_000, 910])));
        assert!(are_uneven(&disks(&[1_040, 1_040, 1_040, 880])));
        assert!(!are_uneven(&disks(&[100, 100, 0])), "it is not worth while");
    }

    #[test]
    fn the_search_rests_when_nothing_can_move_until_a_node_comes() {
        let (mut balance, stuck) = (Balance::default(), disks(&[5_000, 5_000, 100]));
        assert!(balance.search(7, &stuck).is_none(), "no tick has allowed it");
        let mut search_in_vain = |now, disks: &Disks| {
            balance.tick(true);
            let search = balance.search(now, disks)?;
            balance.searched(now, false);
            assert!(!balance.is_on());
            Some(search.is_last_resort)
        };
        let passes = [7, 7, 6 + REST_MS, 7 + REST_MS, 7 + REST_MS, 8 + REST_MS];
        let passes = passes.map(|now| search_in_vain(now, &stuck));
        assert_eq!(passes, [Some(false), Some(true), None, Some(false), Some(true), None]);
        assert_eq!(search_in_vain(8 + REST_MS, &disks(&[5_000, 5_000, 100, 0])), Some(false));
    }
}
