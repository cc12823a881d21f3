//! Placement, repair and rebalancing in clusters of up to 500 nodes, by counts. A step of the model is
//! a tick, and the time that a copy takes.

use core::cell::Cell;
use core::ops::Bound::{Excluded, Included};
use core::ops::RangeInclusive;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use onefold_files_api::FilesError;
use onefold_files_layout::testing::sealed;
use onefold_files_layout::{ChunkRecord, ChunkState, Layout, scramble};
use onefold_types::limits::CHUNK_BYTES_MAX;
use onefold_types::{ChunkId, Locations, NodeId, Timestamp};

use super::absence::Outages;
use super::copies::{LOST_PER_TICK, LostScan};
use super::plan::{self, Nodes, Repair};
use super::repair::PAGE;
use super::schedule::{COPIES_FROM_ONE_MAX, COPIES_TO_ONE_MAX, Chunks, Round, Scheduler};
use super::servers::Servers;

const SIZES: [u64; 3] = [12, 24, 500];
const DISK_BYTES: u64 = 1 << 40;

#[derive(Default)]
struct Records {
    all: BTreeMap<ChunkId, ChunkRecord>,
    replicas: BTreeSet<(NodeId, ChunkId)>,
    used: BTreeMap<NodeId, u64>,
    reads: Cell<usize>,
}

impl Records {
    fn put(&mut self, chunk: ChunkId, record: ChunkRecord) {
        if let Some(old) = self.all.remove(&chunk) {
            for node in old.replicas {
                self.replicas.remove(&(node, chunk));
                *self.used.entry(node).or_default() -= old.length.max(old.committed_end);
            }
        }
        for node in &record.replicas {
            self.replicas.insert((*node, chunk));
            *self.used.entry(*node).or_default() += record.length.max(record.committed_end);
        }
        self.all.insert(chunk, record);
    }

    fn add(&mut self, record: ChunkRecord) {
        self.put(ChunkId(self.all.len() as u64 + 1), record);
    }

    fn used(&self, node: u64) -> u64 {
        self.used.get(&NodeId(node)).copied().unwrap_or_default()
    }
}

impl Chunks for Records {
    fn layout(&self, chunk: ChunkId) -> Result<Option<Layout>, FilesError> {
        self.reads.set(self.reads.get() + 1);
        Ok(self.all.get(&chunk).map(|record| Layout::of_copies(chunk, record.clone())))
    }

    fn on(
        &self,
        node: NodeId,
        after: Option<ChunkId>,
        limit: usize,
    ) -> Result<Vec<ChunkId>, FilesError> {
        let from = Excluded((node, after.unwrap_or(ChunkId(0))));
        let found = self.replicas.range((from, Included((node, ChunkId(u64::MAX)))));
        Ok(found.take(limit).map(|(_, chunk)| *chunk).collect())
    }
}

/// The nodes 1 and so on, with equal disks, and what the master knows of them.
#[derive(Default)]
struct Model {
    now: u64,
    draws: u64,
    nodes: Nodes,
    records: Records,
    servers: Servers,
    scheduler: Scheduler,
    scan: LostScan,
}

impl Model {
    fn new(size: u64) -> Self {
        let mut model = Self::default();
        model.nodes.members = (1..=size).map(NodeId).collect();
        model.nodes.alive = model.nodes.members.clone();
        model.heartbeats();
        model
    }

    /// Puts each node into the zone that `zone` gives for its number.
    fn with_zones(mut self, zone: fn(u64) -> u64) -> Self {
        let zones: Vec<_> = self.nodes.members.iter().map(|it| zone(it.0).to_string()).collect();
        let zones: Vec<_> = zones.iter().map(String::as_str).collect();
        self.nodes.locations = Arc::new(Locations::of(&zones));
        self
    }

    fn heartbeats(&mut self) {
        self.now += 1_000;
        for node in &self.nodes.alive {
            let used = self.records.used(node.0);
            self.servers.heard(*node, self.now, (DISK_BYTES - used, used, 0));
        }
    }

    fn silence(&mut self, is_silent: impl Fn(u64) -> bool) {
        self.nodes.alive.retain(|node| !is_silent(node.0));
        (0..5).for_each(|_| self.heartbeats());
    }

    fn place(&mut self, writer: u64) -> Vec<NodeId> {
        let Nodes { leaving, locations, .. } = &self.nodes;
        let nodes = self.servers.place(self.now, NodeId(writer), 2, leaving, locations).unwrap();
        self.servers.reserve(&nodes);
        nodes
    }

    /// Adds chunks that have a replica on each of `on`, and the rest on random nodes of `among` that are
    /// as far apart as three zones allow.
    fn fill(&mut self, chunks: u64, on: &[u64], among: RangeInclusive<u64>) {
        let best = self.nodes.locations.spread((1..=3).map(NodeId));
        let all = self.records.all.len() + chunks as usize;
        while self.records.all.len() < all {
            let mut replicas: BTreeSet<_> = on.iter().copied().map(NodeId).collect();
            while replicas.len() < 3 {
                self.draws += 1;
                let drawn = scramble(self.draws) % (among.end() - among.start() + 1);
                replicas.insert(NodeId(among.start() + drawn));
            }
            if self.nodes.locations.spread(replicas.iter().copied()) == best {
                self.records.add(sealed(&Vec::from_iter(replicas)));
            }
        }
    }

    /// One tick; answers the copies that were made in it, and the records that its round has read.
    fn step(&mut self, may_balance: bool) -> (Vec<Repair>, usize) {
        self.heartbeats();
        let (now, nodes) = (self.now, &self.nodes);
        let lost = nodes.members.difference(&nodes.alive).copied().collect();
        let suspects = self
            .scan
            .next(&lost, |node, after, limit| self.records.on(node, after, limit))
            .unwrap();
        assert!(suspects.len() < LOST_PER_TICK + PAGE);
        for chunk in suspects {
            if let Some(need) = plan::need(chunk, &self.records.all[&chunk], nodes) {
                self.scheduler.need(now, chunk, need);
            }
        }
        self.scheduler.balance.tick(may_balance);
        let mut round = Round {
            now,
            time: Timestamp::ZERO,
            chunks: &self.records,
            nodes,
            servers: &mut self.servers,
            removing: &BTreeSet::new(),
            copies: Vec::new(),
            seals: Vec::new(),
        };
        self.scheduler.plan(&mut round).unwrap();
        let Round { copies, seals, .. } = round;
        let extra = u64::from(copies.iter().any(|(need, _)| need.is_urgent()));
        let copies: Vec<_> = copies.into_iter().map(|(_, repair)| repair).collect();
        assert!(most(copies.iter().map(|it| it.target)) <= COPIES_TO_ONE_MAX + extra);
        assert!(most(copies.iter().map(|it| it.sources[0])) <= COPIES_FROM_ONE_MAX + extra);
        for Repair { chunk, target, instead_of, .. } in &copies {
            let mut record = self.records.all[chunk].clone();
            record.replicas.retain(|node| Some(*node) != *instead_of);
            record.replicas.push(*target);
            self.records.put(*chunk, record);
            self.scheduler.end(*chunk);
        }
        for chunk in seals {
            self.records.put(chunk, sealed(&self.records.all[&chunk].replicas));
            self.servers.closed(chunk);
        }
        (copies, self.records.reads.take())
    }

    /// The copies of each step until one has none.
    fn repair(&mut self) -> Vec<Vec<Repair>> {
        core::iter::repeat_with(|| self.step(false).0).take_while(|it| !it.is_empty()).collect()
    }

    /// The moves until none has been made for longer than a rest lasts.
    fn rebalance(&mut self) -> Vec<Repair> {
        let (mut moves, mut calm) = (Vec::new(), 0);
        while calm < 15 {
            let (copies, _) = self.step(true);
            calm = if copies.is_empty() { calm + 1 } else { 0 };
            moves.extend(copies);
        }
        assert!(!self.scheduler.balance.is_on());
        moves
    }

    /// By how many percent of their mean the disks of these nodes are off at most.
    fn deviation(&self, nodes: impl Iterator<Item = u64>) -> u64 {
        let used: Vec<_> = nodes.map(|node| self.records.used(node)).collect();
        let mean = used.iter().sum::<u64>() / used.len() as u64;
        used.iter().map(|used| (used.abs_diff(mean) * 100).div_ceil(mean)).max().unwrap()
    }

    /// The fewest and the most replicas that a chunk has on live nodes.
    fn replication(&self) -> (usize, usize) {
        let all = self.records.all.iter();
        let good = all.map(|(chunk, record)| plan::good(*chunk, record, &self.nodes));
        (good.clone().min().unwrap(), good.max().unwrap())
    }
}

/// How often the most frequent node comes.
fn most(nodes: impl Iterator<Item = NodeId>) -> u64 {
    let mut counts = BTreeMap::<_, u64>::new();
    nodes.for_each(|node| *counts.entry(node).or_default() += 1);
    counts.into_values().max().unwrap_or_default()
}

#[test]
fn writers_that_begin_at_once_load_all_nodes_alike() {
    for (size, writers) in [(12, 8), (24, 8), (500, 1)] {
        let mut model = Model::new(size);
        let mut placed = Vec::new();
        for writer in (0..writers).flat_map(|_| 1..=size) {
            placed.push(model.place(writer));
            assert_eq!(placed.last().unwrap()[0], NodeId(writer), "primaries follow the writers");
        }
        let most = most(placed.into_iter().flatten());
        assert!(most <= 3 * writers + 1, "{size} nodes: {most} replicas on one");
    }
}

#[test]
fn one_writer_fills_all_nodes_alike_and_pairs_each_with_many_others() {
    for size in [12, 24] {
        let mut model = Model::new(size);
        for _ in 0..20 * size {
            let nodes = model.place(1);
            model.servers.release(&nodes);
            model.records.add(sealed(&nodes));
            model.heartbeats();
        }
        assert!(model.deviation(1..=size) <= 10, "{:?}", model.records.used);
        assert_eq!(model.rebalance(), []);
        let shared = model.records.all.values().filter(|it| it.replicas.contains(&NodeId(5)));
        let partners: BTreeSet<_> = shared.flat_map(|record| &record.replicas).collect();
        assert!(partners.len() as u64 >= size - 2, "{partners:?}");
    }
}

#[test]
fn every_node_makes_repair_faster() {
    const CHUNKS: u64 = 1_400;
    for (size, zones) in SIZES.into_iter().flat_map(|size| [(size, 1), (size, 3)]) {
        let mut model = Model::new(size).with_zones(if zones == 1 { |_| 0 } else { |it| it % 3 });
        model.fill(CHUNKS, &[1], 2..=size);
        model.silence(|node| node == 1);
        let steps = model.repair();
        assert_eq!(model.replication(), (3, 3));
        // With zones, only that of the dead node takes its replicas.
        let targets = size.div_ceil(zones) - 1;
        let ideal = CHUNKS.div_ceil(COPIES_TO_ONE_MAX * targets) as usize;
        assert!(steps.len() <= ideal + ideal / 10 + 1, "{size} nodes: {} steps", steps.len());
        let copies = || steps.iter().flatten();
        assert_eq!(copies().count() as u64, CHUNKS);
        assert!(most(copies().map(|it| it.target)) <= CHUNKS * 11 / 10 / targets + 2);
        let sources = if zones == 1 { size - 1 } else { size - targets - 1 };
        assert!(most(copies().map(|it| it.sources[0])) <= CHUNKS * 13 / 10 / sources + 5);
    }
}

#[test]
fn a_round_reads_a_few_records_for_each_node_however_many_chunks_wait() {
    for size in SIZES {
        let mut model = Model::new(size);
        // The chunks that are found first all wait for the same two sources.
        model.fill(200, &[1, 2, 3], 1..=3);
        model.fill(9_000, &[1], 2..=size);
        model.silence(|node| node == 1);
        let steps: Vec<_> = (0..6).map(|_| model.step(false)).collect();
        assert!(steps.iter().all(|(_, reads)| *reads as u64 <= 32 + 5 * size));
        assert!(steps[5].0.len() as u64 >= (2 * size).min(900), "{}", steps[5].0.len());
    }
}

#[test]
fn new_nodes_get_their_share_and_no_replica_moves_in_vain() {
    for (size, old) in [(4, 3), (12, 3), (12, 11), (24, 12), (500, 480)] {
        let mut model = Model::new(size);
        let chunks = size * if size < 500 { 20 } else { 10 };
        model.fill(chunks, &[], 1..=old);
        let share = 3 * chunks / size;
        let held = |node| model.records.used(node) / CHUNK_BYTES_MAX;
        let least: u64 = (1..=size).map(|node| held(node).saturating_sub(share)).sum();
        let moves = model.rebalance().len() as u64;
        assert!(model.deviation(1..=size) <= 5, "{size} nodes: {:?}", model.records.used);
        assert!(moves <= least, "{size} nodes: {moves} moves, {least} make all equal");
        assert_eq!(model.replication(), (3, 3));
    }
}

#[test]
fn zones_of_unequal_size_become_even_each_in_itself() {
    let zone = |node| if node <= 12 { node % 3 } else { 0 };
    let mut model = Model::new(16).with_zones(zone);
    model.fill(320, &[], 1..=12);
    model.rebalance();
    for number in 0..3 {
        let nodes = (1..=16).filter(|node| zone(*node) == number);
        assert!(model.deviation(nodes) <= 5, "{:?}", model.records.used);
    }
    let zones = |it: &ChunkRecord| BTreeSet::from_iter(it.replicas.iter().map(|it| zone(it.0)));
    assert!(model.records.all.values().all(|record| zones(record).len() == 3));
}

#[test]
fn open_chunks_are_sealed_for_balance_only_when_they_are_idle() {
    let (mut model, nodes) = (Model::new(6), [1, 2, 3].map(NodeId));
    let (state, committed_end) = (ChunkState::Open, CHUNK_BYTES_MAX);
    for _ in 0..4 {
        model.records.add(ChunkRecord { state, committed_end, length: 0, ..sealed(&nodes) });
    }
    for expected in [0, 6] {
        for chunk in (1..=4).map(ChunkId) {
            model.servers.opened(model.now, chunk, &nodes, committed_end);
        }
        assert_eq!(model.rebalance().len(), expected);
    }
    assert_eq!(model.deviation(1..=6), 0);
}

#[test]
fn a_node_under_maintenance_costs_copies_only_of_chunks_with_one_replica_left() {
    for size in SIZES {
        let mut model = Model::new(size);
        model.fill(100, &[1], 3..=size);
        model.fill(10, &[1, 2], 3..=size);
        model.nodes.awaited.insert(NodeId(1));
        model.silence(|node| node == 1);
        assert_eq!(model.repair().concat(), []);
        model.silence(|node| node == 2);
        assert_eq!((model.repair().concat().len(), model.replication()), (10, (2, 2)));
        model.nodes.awaited.clear();
        assert_eq!((model.repair().concat().len(), model.replication()), (110, (3, 3)));
    }
}

#[test]
fn half_of_the_nodes_at_once_cost_copies_only_of_chunks_with_one_replica_left() {
    for size in SIZES {
        let mut model = Model::new(size).with_zones(|node| node % 2);
        model.fill(1_000, &[], 1..=size);
        let silent = (1..=size / 2).map(|node| (NodeId(2 * node), model.now)).collect();
        model.silence(|node| node % 2 == 0);
        let mut outages = Outages::default();
        outages.observe(model.now, &silent, &model.nodes.alive, &model.nodes.locations);
        model.nodes.awaited = outages.nodes().collect();
        let all = model.records.all.iter();
        let last = all.filter(|(chunk, it)| plan::good(**chunk, it, &model.nodes) == 1).count();
        assert!((300..700).contains(&last));
        assert_eq!((model.repair().concat().len(), model.replication()), (last, (2, 2)));
    }
}
