//! Evening out the nodes' work: which serve much more to other nodes than others do, and which of
//! their chunks may move.
//!
//! What a node reads for clients of its own does not count: its replicas are where they are read best.
//! A chunk moves only if its new node has less to do than its old one even then, and no disk that is so
//! much fuller that it would come back. Who reads it next may prefer another of its replicas than before; then a
//! few more moves follow.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use onefold_files_chunkserver::Served;
use onefold_files_layout::{ChunkRecord, ChunkState};
use onefold_types::{ChunkId, NodeId};

use super::balance::Disks;
use super::plan::{self, Nodes, Repair};

/// Rates are means over about this time, so that a moment's load moves nothing.
pub(super) const WINDOW_MS: u64 = 30_000;

/// Bytes a second up to which a node is left alone.
const NODE_RATE_MIN: u64 = 32 << 20;

/// Bytes a second below which a chunk is not worth a look.
const CHUNK_RATE_MIN: u64 = 1 << 20;

/// How many times a chunk has to be read within the window before it moves: a copy reads it once, and who
/// only passes through it does not come back.
const PASSES_MIN: u64 = 2;

/// What a node serves to others, in bytes a second.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Load {
    all: u64,
    chunks: BTreeMap<ChunkId, u64>,
}

/// Of the nodes that stay.
pub(super) type Loads = BTreeMap<NodeId, Load>;

impl Load {
    /// Takes up what was served for so long.
    pub(super) fn heard(&mut self, served: Served, during_ms: u64) {
        let rest_ms = WINDOW_MS.saturating_sub(during_ms);
        let fade = |rate: &mut u64| *rate = rate.saturating_mul(rest_ms) / WINDOW_MS;
        let share = |bytes: u64| bytes.saturating_mul(1000) / WINDOW_MS.max(during_ms);
        fade(&mut self.all);
        self.all = self.all.saturating_add(share(served.bytes));
        self.chunks.values_mut().for_each(fade);
        for (chunk, bytes) in served.chunks {
            let rate = self.chunks.entry(chunk).or_default();
            *rate = rate.saturating_add(share(bytes));
        }
        self.chunks.retain(|_, rate| *rate > CHUNK_RATE_MIN / 16);
    }

    fn of(&self, chunk: ChunkId) -> u64 {
        self.chunks.get(&chunk).copied().unwrap_or_default()
    }

    /// A replica came from another node, or went to one: what was read of it follows.
    pub(super) fn replica_added(&mut self, chunk: ChunkId, rate: u64) {
        self.all += rate;
        *self.chunks.entry(chunk).or_default() += rate;
    }

    pub(super) fn replica_removed(&mut self, chunk: ChunkId) -> u64 {
        let rate = self.chunks.remove(&chunk).unwrap_or_default();
        self.all = self.all.saturating_sub(rate);
        rate
    }
}

/// The chunks that may move away from the node that has most to do, if that is more than twice as much
/// as another one has.
pub(super) fn hot_chunks(loads: &Loads) -> Vec<ChunkId> {
    let (most, least) = (
        loads.values().max_by_key(|load| load.all),
        loads.values().map(|load| load.all).min().unwrap_or_default(),
    );
    let Some(most) = most.filter(|most| most.all >= NODE_RATE_MIN && most.all / 2 > least) else {
        return Vec::new();
    };
    let worth = most.chunks.iter().filter(|(_, rate)| **rate >= CHUNK_RATE_MIN);
    worth.map(|(chunk, _)| *chunk).collect()
}

/// The move of one replica of a whole chunk to a node that has less to do even then, if there is one
/// that does not bring the replicas nearer to each other.
pub(super) fn offload(
    chunk: ChunkId,
    record: &ChunkRecord,
    nodes: &Nodes,
    (loads, disks): (&Loads, &Disks),
    candidates: &[NodeId],
) -> Option<Repair> {
    let replicas = || record.replicas.iter().copied();
    let may_move = record.state == ChunkState::Sealed && plan::may_move(chunk, record, nodes);
    let from = replicas().max_by_key(|node| loads.get(node).map(|load| load.all));
    let from = from.filter(|_| may_move && record.length > 0)?;
    let (here, rate) = (loads.get(&from)?.all, loads.get(&from)?.of(chunk));
    let (spread, disk) = (nodes.locations.spread(replicas()), *disks.get(&from)?);
    let is_better = |to: &NodeId| {
        let there = loads.get(to).map_or(0, |load| load.all);
        let others = replicas().filter(|node| *node != from).chain([*to]);
        let is_full = disks.get(to).is_none_or(|there| there.is_much_fuller_than(disk));
        !record.replicas.contains(to)
            && there + rate <= here.saturating_sub(rate)
            && !is_full
            && nodes.locations.spread(others) >= spread
    };
    let others = candidates.iter().copied().filter(is_better);
    let target = others.min_by_key(|node| loads.get(node).map(|load| load.all))?;
    let is_hot = rate.saturating_mul(WINDOW_MS) / 1000 >= PASSES_MIN * record.length;
    is_hot.then(|| plan::copy(chunk, record, nodes, target, Some(from)))
}

#[cfg(test)]
mod tests {
    use onefold_files_layout::testing::sealed;

    use super::super::balance::Disk;
    use super::*;

    const MIB: u64 = 1 << 20;

    fn served(chunks: &[(u64, u64)]) -> Served {
        let chunks: Vec<_> = chunks.iter().map(|(id, mib)| (ChunkId(*id), mib * MIB)).collect();
        Served { bytes: chunks.iter().map(|(_, bytes)| bytes).sum(), chunks }
    }

    /// Nodes 1 and so on that serve these chunks at so many MiB a second.
    fn loads(nodes: &[&[(u64, u64)]]) -> Loads {
        let load = |chunks: &&[(u64, u64)]| {
            let Served { bytes, chunks } = served(chunks);
            Load { all: bytes, chunks: chunks.into_iter().collect() }
        };
        (1..).map(NodeId).zip(nodes.iter().map(load)).collect()
    }

    fn find(chunk: u64, replicas: &[u64], loads: &Loads) -> Option<(u64, u64)> {
        let disks = loads.keys().map(|node| (*node, Disk { used_bytes: 1, free_bytes: 1 }));
        find_on(chunk, replicas, loads, &disks.collect())
    }

    fn find_on(chunk: u64, replicas: &[u64], loads: &Loads, disks: &Disks) -> Option<(u64, u64)> {
        let record = sealed(&replicas.iter().copied().map(NodeId).collect::<Vec<_>>());
        let candidates: Vec<_> = loads.keys().copied().collect();
        let nodes = Nodes { alive: loads.keys().copied().collect(), ..Nodes::default() };
        let repair = offload(ChunkId(chunk), &record, &nodes, (loads, disks), &candidates)?;
        Some((repair.instead_of.unwrap().0, repair.target.0))
    }

    #[test]
    fn rates_are_means_of_the_last_half_minute() {
        let mut load = Load::default();
        (0..600).for_each(|_| load.heard(served(&[(1, 10)]), 1000));
        assert!(load.all / MIB == 9 && load.of(ChunkId(1)) / MIB == 9, "{load:?}");
        (0..30).for_each(|_| load.heard(Served::default(), 1000));
        assert!(load.all / MIB == 3, "{load:?}");
        load.heard(served(&[(2, 60)]), 60_000);
        assert_eq!(load.all, MIB, "nothing older counts");
    }

    #[test]
    fn a_chunk_goes_from_the_busiest_node_to_the_idlest() {
        let loads = loads(&[&[(1, 40), (2, 20)], &[(1, 30)], &[(2, 5)], &[], &[(3, 1)]]);
        assert_eq!(hot_chunks(&loads), [ChunkId(1), ChunkId(2)]);
        assert_eq!(find(2, &[1, 2, 3], &loads), Some((1, 4)));
        assert_eq!(find(1, &[1, 2, 3], &loads), None, "its new node would be the busier one");
        let disk = |node: &NodeId| (*node, Disk { used_bytes: node.0 << 30, free_bytes: 10 << 30 });
        let fuller = loads.keys().map(disk).collect();
        assert_eq!(find_on(2, &[1, 2, 3], &loads, &fuller), None);
    }

    #[test]
    fn what_is_even_or_idle_is_left_alone() {
        assert!(hot_chunks(&loads(&[&[(1, 60)], &[(1, 40)], &[(1, 35)]])).is_empty());
        assert!(hot_chunks(&loads(&[&[(1, 20)], &[], &[]])).is_empty());
        assert!(hot_chunks(&Loads::new()).is_empty());
    }

    #[test]
    fn many_chunks_move_until_the_nodes_are_even() {
        let hot: Vec<_> = (1..=12).map(|chunk| (chunk, 10)).collect();
        let mut loads = loads(&[&hot, &[], &[]]);
        let mut moves = 0;
        for chunk in 1..=12 {
            let Some((from, to)) = find(chunk, &[1], &loads) else { continue };
            let rate = loads.get_mut(&NodeId(from)).unwrap().replica_removed(ChunkId(chunk));
            loads.get_mut(&NodeId(to)).unwrap().replica_added(ChunkId(chunk), rate);
            moves += 1;
        }
        assert_eq!(moves, 8, "{loads:?}");
        assert!(hot_chunks(&loads).is_empty());
    }
}
