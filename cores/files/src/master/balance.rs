//! Evening out the nodes' disks: which are fuller than others, and what may move from one to another.
//!
//! It begins when the emptiest disk is less than four fifths as full as the fullest, and ends when no
//! chunk is left that would make any two disks more alike. Since a move never makes the target the
//! fuller one, none is ever taken back.

use alloc::collections::BTreeMap;

use onefold_types::limits::CHUNK_BYTES_MAX;
use onefold_types::{ChunkId, NodeId};

use super::plan::{self, Nodes, Repair};
use crate::namespace::{ChunkRecord, ChunkState};

/// How long nothing is moved after all that could be was.
const REST_MS: u64 = 600_000;

/// A node's disk, as far as chunks can use it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Disk {
    pub(super) used_bytes: u64,
    pub(super) free_bytes: u64,
}

impl Disk {
    fn all_bytes(self) -> u128 {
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

    /// Parts of a million that are used.
    fn fullness(self) -> u128 {
        u128::from(self.used_bytes) * 1_000_000 / self.all_bytes()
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
        other.fullness() * 5 < self.fullness() * 4 && self.excess_over(other) >= CHUNK_BYTES_MAX
    }
}

/// The disks of the nodes that stay.
pub(super) type Disks = BTreeMap<NodeId, Disk>;

/// Whether the disks are so unequal that it is worth while to begin.
fn are_uneven(disks: &Disks) -> bool {
    let fullest = disks.values().max_by_key(|disk| disk.fullness());
    let emptiest = disks.values().min_by_key(|disk| disk.fullness());
    let (Some(fullest), Some(emptiest)) = (fullest, emptiest) else { return false };
    fullest.is_much_fuller_than(*emptiest)
}

/// Bytes that would have to move to make all disks equally full.
pub(super) fn bytes_to_move(disks: &Disks) -> u64 {
    let used: u128 = disks.values().map(|disk| u128::from(disk.used_bytes)).sum();
    let all: u128 = disks.values().map(|disk| disk.all_bytes()).sum();
    let share = |disk: &Disk| u64::try_from(used * disk.all_bytes() / all).unwrap_or(u64::MAX);
    disks.values().map(|disk| disk.used_bytes.saturating_sub(share(disk))).sum()
}

/// The move of one replica of a whole chunk that makes two disks most alike, if there is one that
/// does not bring the replicas nearer to each other.
pub(super) fn rebalance(
    chunk: ChunkId,
    record: &ChunkRecord,
    nodes: &Nodes,
    disks: &Disks,
    candidates: &[NodeId],
) -> Option<Repair> {
    let replicas = || record.replicas.iter().copied();
    let is_whole =
        record.state == ChunkState::Sealed && replicas().all(|node| nodes.is_good(chunk, node));
    if !is_whole || record.length == 0 {
        return None;
    }
    let spread = nodes.locations.spread(replicas());
    let others = candidates.iter().copied().filter(|node| !record.replicas.contains(node));
    let moves = others.flat_map(|to| replicas().map(move |from| (from, to)));
    let excess = |from: NodeId, to: NodeId| Some(disks.get(&from)?.excess_over(*disks.get(&to)?));
    let moves = moves.filter_map(|(from, to)| Some((excess(from, to)?, from, to)));
    let is_apart = |from: NodeId, to: NodeId| {
        nodes.locations.spread(replicas().filter(|node| *node != from).chain([to])) >= spread
    };
    let moves = moves.filter(|(excess, from, to)| *excess >= record.length && is_apart(*from, *to));
    let (_, from, target) = moves.max_by_key(|(excess, ..)| *excess)?;
    Some(plan::copy(chunk, record, nodes, target, Some(from)))
}

/// Where the search for chunks to move is.
#[derive(Debug, Default)]
pub(super) struct Balance {
    is_on: bool,
    /// Nodes whose chunks were looked at since it began.
    passes: BTreeMap<NodeId, Pass>,
    rest_until_ms: u64,
}

/// A look through the chunks of one node.
#[derive(Clone, Copy, Debug, Default)]
struct Pass {
    after: Option<ChunkId>,
    found: usize,
    /// None of its chunks can move.
    is_over: bool,
}

impl Balance {
    /// Whether data is being moved.
    pub(super) fn is_on(&self) -> bool {
        self.is_on
    }

    /// The node whose chunks are to be looked at now, and after which chunk: the fullest of which
    /// something may still move.
    pub(super) fn next(&mut self, now: u64, disks: &Disks) -> Option<(NodeId, Option<ChunkId>)> {
        if !self.is_on {
            if now < self.rest_until_ms || !are_uneven(disks) {
                return None;
            }
            *self = Self { is_on: true, ..Self::default() };
        }
        let emptiest = *disks.values().min_by_key(|disk| disk.fullness())?;
        let is_over = |node: &NodeId| self.passes.get(node).is_some_and(|pass| pass.is_over);
        let open =
            disks.iter().filter(|(node, disk)| disk.excess_over(emptiest) > 0 && !is_over(node));
        let Some((node, _)) = open.max_by_key(|(_, disk)| disk.fullness()) else {
            (self.is_on, self.rest_until_ms) = (false, now + REST_MS);
            return None;
        };
        Some((*node, self.passes.get(node).and_then(|pass| pass.after)))
    }

    /// The node's chunks up to this one were looked at (all, without one), and so many can move.
    pub(super) fn looked(&mut self, node: NodeId, through: Option<ChunkId>, found: usize) {
        let pass = self.passes.entry(node).or_default();
        pass.found += found;
        pass.after = through;
        if through.is_none() {
            *pass = Pass { is_over: pass.found == 0, ..Pass::default() };
        }
    }
}

#[cfg(test)]
pub(super) mod tests {
    use alloc::sync::Arc;

    use onefold_types::{ChunkVersion, Locations, Timestamp};

    use super::*;

    const MIB: u64 = 1 << 20;

    /// Disks of the nodes 1 and so on, of 10,000 MiB each, with so many used.
    fn disks(used: &[u64]) -> Disks {
        let disk = |used: &u64| Disk { used_bytes: used * MIB, free_bytes: (10_000 - used) * MIB };
        (1..).map(NodeId).zip(used.iter().map(disk)).collect()
    }

    fn nodes(disks: &Disks) -> Nodes {
        Nodes { alive: disks.keys().copied().collect(), ..Nodes::default() }
    }

    /// A whole chunk of 64 MiB.
    pub(in super::super) fn sealed(replicas: &[NodeId]) -> ChunkRecord {
        ChunkRecord {
            version: ChunkVersion(2),
            state: ChunkState::Sealed,
            replicas: replicas.to_vec(),
            primary: NodeId(1),
            writer: NodeId(1),
            length: 64 * MIB,
            committed_end: 0,
            references: 1,
            referenced_bytes: 90,
            unreferenced_since: Timestamp::ZERO,
        }
    }

    fn find(record: &ChunkRecord, disks: &Disks, nodes: &Nodes) -> Option<(NodeId, NodeId)> {
        let candidates: Vec<_> = disks.keys().copied().collect();
        let found = rebalance(ChunkId(1), record, nodes, disks, &candidates)?;
        Some((found.instead_of.unwrap(), found.target))
    }

    #[test]
    fn a_replica_goes_from_the_fullest_disk_to_the_emptiest_if_that_stays_emptier() {
        let record = sealed(&[NodeId(1), NodeId(2), NodeId(3)]);
        let uneven = disks(&[500, 900, 700, 600, 100]);
        assert_eq!(find(&record, &uneven, &nodes(&uneven)), Some((NodeId(2), NodeId(5))));
        let nearly = disks(&[500, 500, 500, 373]);
        assert_eq!(find(&record, &nearly, &nodes(&nearly)), None, "it would become the fuller one");
        let same_zone = Nodes {
            locations: Arc::new(Locations::of(&["a", "b", "c", "a", "a"])),
            ..nodes(&uneven)
        };
        assert_eq!(find(&record, &uneven, &same_zone), Some((NodeId(1), NodeId(5))));
    }

    #[test]
    fn disks_of_different_sizes_become_equally_full() {
        let small = Disk { used_bytes: 50, free_bytes: 50 };
        let large = Disk { used_bytes: 50, free_bytes: 850 };
        assert_eq!(small.excess_over(large), 40);
        assert_eq!(large.excess_over(small), 0);
    }

    /// Moves chunks until nothing moves any more, as the leader does.
    fn settle(disks: &mut Disks, chunks: &mut [ChunkRecord]) -> usize {
        let (mut balance, mut moves) = (Balance::default(), 0);
        while let Some((node, _)) = balance.next(0, disks) {
            let mut found = 0;
            for record in chunks.iter_mut().filter(|record| record.replicas.contains(&node)) {
                let Some((from, to)) = find(record, disks, &nodes(disks)) else { continue };
                record.replicas.retain(|replica| *replica != from);
                record.replicas.push(to);
                disks.get_mut(&from).unwrap().free(record.length);
                disks.get_mut(&to).unwrap().fill(record.length);
                found += 1;
            }
            moves += found;
            balance.looked(node, None, found);
        }
        moves
    }

    #[test]
    fn a_new_node_fills_up_and_then_nothing_moves() {
        let mut disks = disks(&[64 * 40, 64 * 40, 64 * 40, 0]);
        let mut chunks = vec![sealed(&[NodeId(1), NodeId(2), NodeId(3)]); 40];
        assert_eq!(bytes_to_move(&disks), 30 * 64 * MIB);
        assert_eq!(settle(&mut disks, &mut chunks), 30, "no byte is moved in vain");
        assert!(disks.values().all(|disk| disk.used_bytes == 30 * 64 * MIB), "{disks:?}");
        assert_eq!(settle(&mut disks, &mut chunks), 0);
        assert!(chunks.iter().all(|record| record.replicas.len() == 3));
    }

    #[test]
    fn small_differences_are_left_alone_and_so_is_what_cannot_move() {
        assert!(!are_uneven(&disks(&[1_000, 900, 800])));
        assert!(!are_uneven(&disks(&[100, 100, 0])), "it is not worth while");
        let stuck = disks(&[5_000, 5_000, 100]);
        let mut balance = Balance::default();
        for _ in 0..2 {
            let (node, _) = balance.next(7, &stuck).unwrap();
            balance.looked(node, None, 0);
        }
        assert_eq!(balance.next(7, &stuck), None);
        assert_eq!(balance.next(7 + REST_MS - 1, &stuck), None, "it rests");
        assert!(balance.next(7 + REST_MS, &stuck).is_some());
    }
}
