//! Where replicas and fragments are: no move costs a chunk protection, and in the end they are kept
//! apart and the disks are even.
//!
//! All of this is judged from the sites of the nodes, without the cores' own measures.

use onefold_files_erasure::chunk_of;
use onefold_files_layout::{ChunkState, Layout};
use onefold_files_namespace::{Command, StorageCommand};
use onefold_types::{ChunkId, NodeId, limits::CHUNK_REPLICAS};

use super::{
    coverage::Branch,
    topology::Standing,
    world::{Micros, SECOND, World},
};

/// How old the picture of the nodes may be that a command follows from: it is sent for 15 s, and may be
/// committed 20 s late.
const DECISION_MAX: Micros = 40 * SECOND;

/// How far a disk may be off the mean: the 10 % at which rebalancing begins, and a margin for rounding.
const UNEVEN_PERCENT_MAX: u64 = 12;

/// How many pairs of a chunk's files share a node, a zone and a rack. Less is better, in this order.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Crowding {
    nodes: usize,
    zones: usize,
    racks: usize,
}

/// The node of each replica or fragment.
fn holders(layout: &Layout) -> Vec<NodeId> {
    layout.files().into_iter().map(|(_, node)| node).collect()
}

impl World {
    fn crowding(&self, holders: &[NodeId]) -> Crowding {
        let mut crowding = Crowding::default();
        for (position, &one) in holders.iter().enumerate() {
            for &other in &holders[..position] {
                let (here, there) = (self.node(one).site, self.node(other).site);
                crowding.nodes += usize::from(one == other);
                crowding.zones += usize::from(here.zone == there.zone);
                crowding.racks += usize::from(here == there);
            }
        }
        crowding
    }

    /// The same after one file has moved.
    fn crowding_after(&self, holders: &[NodeId], from: NodeId, to: NodeId) -> Crowding {
        let mut holders = holders.to_vec();
        *holders.iter_mut().find(|node| **node == from).expect("it is a holder") = to;
        self.crowding(&holders)
    }

    /// The present layout of the chunk whose holders a command may change, in a world with upkeep.
    pub(super) fn layout_to_change(&self, command: &Command) -> Option<Layout> {
        self.plan.upkeep?;
        match command {
            Command::Decision { command, .. } => self.layout_to_change(command),
            Command::AddReplica { chunk, .. }
            | Command::DropReplica { chunk, .. }
            | Command::Storage(StorageCommand::Switch { chunk, .. })
            | Command::Storage(StorageCommand::Move { file: chunk, .. }) => self.layout(*chunk),
            _ => None,
        }
    }

    /// That command has been applied.
    pub(super) fn judge_change(&mut self, before: &Layout) {
        let after = self.layout(before.chunk).expect("only collection removes a chunk");
        let (old, new) = (before.files(), after.files());
        let gone = old.iter().copied().find(|file| !new.contains(file));
        let come = new.iter().copied().find(|file| !old.contains(file));
        let ordered_at = come
            .and_then(|(file, node)| self.checker.chunks.get_mut(&file)?.ordered_at.remove(&node));
        let Some((file, from)) = gone else { return };
        let is_leaving = self.node(from).standing != Standing::Staying;
        if before.class().1 != after.class().1 {
            let is_forced = self.storage() != after.class().1.into();
            return self.hit_if(is_leaving && is_forced, Branch::RecodedToEvacuate);
        }
        let Some((_, to)) = come else { return self.judge_drop(&after, from) };
        if is_leaving {
            return self.coverage.hit(Branch::Evacuated);
        }
        // A repair takes whichever node there is.
        let Some(ordered_at) = ordered_at else { return };
        let source = self.node(from);
        let was_lost = source.unheard_at.max(source.undrained_at) + SECOND >= ordered_at;
        // An empty chunk is sealed with all its nodes, also one that could not create its replica.
        let was_never_there = before.record.length == 0 && !source.disk.files.contains_key(&file);
        if was_lost || was_never_there || self.checker.is_harmed(from, file) {
            return;
        }
        let crowding = self.crowding(&holders(&after));
        let former = self.crowding(&holders(before));
        self.ensure(crowding <= former, "no move brings replicas closer together", || {
            format!("{file} moves from n{from} to n{to}: {crowding:?} after {former:?}")
        });
        self.hit_if(crowding < former, Branch::MovedApart);
        self.hit_if(crowding == former, Branch::MovedForBalance);
        self.hit_if(crowding == former && to.0 > self.plan.nodes, Branch::MovedToNewNode);
    }

    /// A replica is given up, and none takes its place.
    fn judge_drop(&mut self, after: &Layout, from: NodeId) {
        let node = self.node(from);
        let may_be_dead =
            node.standing == Standing::Gone || node.unheard_at + DECISION_MAX >= self.now;
        let is_spare = after.record.replicas.len() >= CHUNK_REPLICAS;
        self.ensure(
            is_spare || may_be_dead,
            "a replica goes only when another has its place",
            || format!("n{from} is dropped from {after:?}"),
        );
    }

    /// The sealed chunks that files refer to.
    fn used_layouts(&self) -> impl Iterator<Item = Layout> {
        let mut chunks: Vec<ChunkId> =
            self.records().iter().map(|(file, _)| chunk_of(*file)).collect();
        chunks.sort_unstable();
        chunks.dedup();
        let layouts = chunks.into_iter().filter_map(|chunk| self.layout(chunk));
        layouts.filter(|layout| {
            layout.record.state == ChunkState::Sealed && layout.record.references > 0
        })
    }

    /// Says so if the move of one replica or fragment would keep those of its chunk better apart.
    pub(super) fn crowded(&self) -> Option<String> {
        let staying = self.staying();
        for layout in self.used_layouts() {
            let holders = holders(&layout);
            let present = self.crowding(&holders);
            for &from in &holders {
                let is_better = |to: &&NodeId| self.crowding_after(&holders, from, **to) < present;
                if let Some(to) = staying.iter().find(is_better) {
                    return Some(format!("n{to} is a better place than n{from}: {layout:?}"));
                }
            }
        }
        None
    }

    fn used_bytes(&self, id: NodeId) -> u64 {
        let node = self.node(id);
        let running = node.running.as_ref().expect("all nodes run");
        node.disk.in_service.iter().map(|disk| running.replicas.disk_usage(*disk).bytes).sum()
    }

    /// Says so if disks are too unequal, and a move to the emptiest would make two of them more alike
    /// without bringing replicas closer together.
    pub(super) fn uneven(&self) -> Option<String> {
        let staying = self.staying();
        let mean =
            staying.iter().map(|id| self.used_bytes(*id)).sum::<u64>() / staying.len() as u64;
        let is_off = |bytes: u64| bytes.abs_diff(mean) * 100 > mean * UNEVEN_PERCENT_MAX;
        let to = *staying.iter().min_by_key(|id| self.used_bytes(**id))?;
        let least = self.used_bytes(to);
        for layout in self.used_layouts() {
            let holders = holders(&layout);
            for &from in &holders {
                let used = self.used_bytes(from);
                // A little less than half the difference, since the master's disks differ in size by what they hold.
                let movable = used.saturating_sub(least) * 49 / 100;
                let is_due =
                    (is_off(least) || is_off(used)) && movable >= self.plan.piece_bytes_max;
                let is_apart = self.crowding_after(&holders, from, to) <= self.crowding(&holders);
                if is_due && is_apart && layout.file_bytes() <= movable {
                    return Some(format!(
                        "n{from} has {used} bytes, n{to} has {least}: {layout:?}"
                    ));
                }
            }
        }
        None
    }
}
