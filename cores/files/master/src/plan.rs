//! What should be done about replicas: decisions without I/O, from the namespace's records, the
//! chunkservers' reports, and who is alive.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use onefold_files_chunkserver::ReplicaReport;
use onefold_files_layout::{ChunkRecord, ChunkState, Layout};
use onefold_types::limits::CHUNK_REPLICAS;
use onefold_types::{ChunkId, ChunkVersion, Locations, NodeId};

use super::losses::Losses;
use super::queue::Need;

/// How long a seal waits for a second replica, if the first cannot be copied instead.
const SEAL_WAIT_MS: u64 = 60_000;

/// What a report asks the leader to do.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// All is well.
    None,
    /// The replica is in the record and does not hold what it should: it is made anew.
    Restore,
    /// The replica of a chunk that is still open is damaged: sealing the chunk leaves it out.
    Close,
    /// It came with the disk of another node, and may be the only one that can tell where its chunk ends.
    StandIn,
    /// The replica is in the record and does not know yet that the chunk is sealed.
    Seal { length: u64 },
    /// The replica is whole but not in the record, which has too few. It counts once it has confirmed
    /// where the chunk ends: earlier orders that come late change nothing then.
    Adopt { length: u64 },
    /// The replica is not in the record, and nothing needs it.
    Delete,
}

/// The nodes that replicas can be on.
#[derive(Clone, Debug, Default, PartialEq)]
pub(super) struct Nodes {
    /// Those that answered lately.
    pub(super) alive: BTreeSet<NodeId>,
    /// Those that belong to the cluster, whether they answer or not.
    pub(super) members: BTreeSet<NodeId>,
    /// Those that leave the cluster, or have left it: what they hold counts for nothing and is made
    /// anew elsewhere, from them as long as they are alive.
    pub(super) leaving: BTreeSet<NodeId>,
    /// Those that are expected back if they are silent: see [`absence`](super::absence).
    pub(super) awaited: BTreeSet<NodeId>,
    /// Silent or diskless ones within their grace period. The fragments of a silent one wait, since rebuilding one
    /// takes K reads, and no code changes for either.
    pub(super) recent: BTreeSet<NodeId>,
    /// Those that answer, and have no disk in service.
    pub(super) diskless: BTreeSet<NodeId>,
    /// How many disks each has; one if it is not known.
    pub(super) disks: BTreeMap<NodeId, u32>,
    /// Where they stand.
    pub(super) locations: Arc<Locations>,
    /// Replicas that do not hold all that they should. They stay in their chunks' records until a
    /// whole one has taken their place: another replica may be damaged as well, in a part that this
    /// one has.
    pub(super) damaged: Arc<BTreeSet<(ChunkId, NodeId)>>,
    /// Replicas that the root has logged as lost. They count as damaged.
    pub(super) losses: Losses,
    /// Whether the nodes of one zone only vote. They count as leaving.
    pub(super) has_tie_breaker: bool,
}

impl Nodes {
    /// Those that replicas can count on.
    pub(super) fn staying(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.alive.iter().copied().filter(|node| !self.leaving.contains(node))
    }

    pub(super) fn stays(&self, node: NodeId) -> bool {
        self.alive.contains(&node) && !self.leaving.contains(&node)
    }

    /// Whether the node is silent and expected back.
    pub(super) fn is_awaited(&self, node: NodeId) -> bool {
        self.awaited.contains(&node) && !self.alive.contains(&node) && !self.leaving.contains(&node)
    }

    /// Whether the node is silent, and its fragments wait for it.
    pub(super) fn may_return(&self, node: NodeId) -> bool {
        let is_silent = !self.alive.contains(&node) && !self.leaving.contains(&node);
        is_silent && self.is_excused(node)
    }

    /// Whether the node is in its grace period, under maintenance or part of an outage.
    pub(super) fn is_excused(&self, node: NodeId) -> bool {
        self.awaited.contains(&node) || self.recent.contains(&node)
    }

    /// Whether all of a replica or fragment can be read there, as far as is known.
    pub(super) fn is_readable(&self, file: ChunkId, node: NodeId) -> bool {
        self.alive.contains(&node) && !self.is_damaged(file, node)
    }

    pub(super) fn is_damaged(&self, chunk: ChunkId, node: NodeId) -> bool {
        self.damaged.contains(&(chunk, node)) || self.losses.contains(chunk, node)
    }

    /// Whether the node's replica of the chunk can be counted on, as far as is known.
    pub(super) fn is_good(&self, chunk: ChunkId, node: NodeId) -> bool {
        self.stays(node) && !self.is_damaged(chunk, node)
    }

    /// Whether the holders are all in one zone, and the node stays in another.
    pub(super) fn is_second_zone_for(&self, holders: &[NodeId], node: NodeId) -> bool {
        let holders = holders.iter().copied();
        self.stays(node)
            && self.locations.zone_count(holders.clone()) == 1
            && self.locations.zone_count(holders.chain([node])) == 2
    }

    /// The replicas of a chunk that should be on nodes that stay, as far as there are nodes.
    pub(super) fn wanted(&self) -> usize {
        self.staying().take(CHUNK_REPLICAS).count()
    }
}

/// Compares a replica on `node` with the record of its chunk.
pub(super) fn examine(
    node: NodeId,
    report: &ReplicaReport,
    record: &ChunkRecord,
    nodes: &Nodes,
) -> Action {
    let is_member = record.replicas.contains(&node);
    if record.state != ChunkState::Sealed {
        // Members: the seal will find out what they have. Others have it from a member's disk.
        return match is_member {
            true if report.damaged => Action::Close,
            true => Action::None,
            false if report.damaged => Action::None,
            false => Action::StandIn,
        };
    }
    let whole = !report.damaged && report.length >= record.length;
    let as_sealed = report.sealed && report.length == record.length;
    // While no other replica answers, even a damaged one may hold what is asked for.
    let others = record.replicas.iter().any(|other| *other != node && nodes.alive.contains(other));
    match (is_member, whole) {
        (true, false) if others => Action::Restore,
        (true, false) => Action::None,
        (true, true) if as_sealed => Action::None,
        (true, true) => Action::Seal { length: record.length },
        // Every replica holds a prefix of what one primary ordered, so one that is long enough has all
        // of the chunk.
        (false, true) if is_under_replicated(report.chunk, record, nodes) => {
            Action::Adopt { length: record.length }
        }
        (false, true) if nodes.is_second_zone_for(&record.replicas, node) => {
            Action::Adopt { length: record.length }
        }
        // Until the chunk is whole again, any of its bytes may be of use.
        (false, _) if others && !is_under_replicated(report.chunk, record, nodes) => Action::Delete,
        (false, _) => Action::None,
    }
}

/// Whether the record counts on a replica that does not hold all that it should.
pub(super) fn is_faulty(node: NodeId, report: &ReplicaReport, layout: &Layout) -> bool {
    (report.damaged || report.length < layout.file_bytes())
        && layout.files().contains(&(report.chunk, node))
}

/// The good replicas of a chunk on nodes that stay.
pub(super) fn good(chunk: ChunkId, record: &ChunkRecord, nodes: &Nodes) -> usize {
    record.replicas.iter().filter(|node| nodes.is_good(chunk, **node)).count()
}

/// Whether the chunk has fewer of them than there are such nodes for.
pub(super) fn is_under_replicated(chunk: ChunkId, record: &ChunkRecord, nodes: &Nodes) -> bool {
    good(chunk, record, nodes) < nodes.wanted()
}

/// How urgently a chunk needs another replica, if it does. With two good ones it waits for those on
/// awaited nodes.
pub(super) fn need(chunk: ChunkId, record: &ChunkRecord, nodes: &Nodes) -> Option<Need> {
    let good = good(chunk, record, nodes);
    let need = Need::Repair(good);
    let awaited = record.replicas.iter().filter(|node| nodes.is_awaited(**node)).count();
    let counted = if need.is_urgent() { good } else { good + awaited };
    (counted < nodes.wanted()).then_some(need)
}

/// One copy to be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Repair {
    /// The chunk, or one of its fragments.
    pub(super) chunk: ChunkId,
    pub(super) version: ChunkVersion,
    pub(super) length: u64,
    /// Where its bytes are, the good replicas first.
    pub(super) sources: Vec<NodeId>,
    /// Who takes the copy.
    pub(super) target: NodeId,
    /// A replica that the copy replaces: on a dead node, on one that leaves, or in a worse place.
    pub(super) instead_of: Option<NodeId>,
}

/// The replica that a chunk does not need any more, if there is one: on a leaving node, or one more
/// than a chunk should have, as after the return of a node whose replicas were made anew.
pub(super) fn surplus(chunk: ChunkId, record: &ChunkRecord, nodes: &Nodes) -> Option<NodeId> {
    let is_whole = nodes.wanted() > 0 && !is_under_replicated(chunk, record, nodes);
    if record.state != ChunkState::Sealed || !is_whole {
        return None;
    }
    let replicas = || record.replicas.iter().copied();
    if let Some(node) = replicas().find(|node| nodes.leaving.contains(node)) {
        // A replica that can be read is not given up while the node that would make up for it is down.
        let possible = nodes.members.difference(&nodes.leaving).take(CHUNK_REPLICAS).count();
        let is_needed = nodes.alive.contains(&node) && good(chunk, record, nodes) < possible;
        return (!is_needed).then_some(node);
    }
    if good(chunk, record, nodes) < CHUNK_REPLICAS || record.replicas.len() <= CHUNK_REPLICAS {
        return None;
    }
    let bad = replicas().find(|node| !nodes.is_good(chunk, *node));
    let rest = |spare: NodeId| nodes.locations.spread(replicas().filter(|node| *node != spare));
    bad.or_else(|| replicas().max_by_key(|node| (rest(*node), *node != record.primary)))
}

/// The copy that a chunk needs, if one can be made; `candidates` are in order of preference. A
/// damaged replica is made anew where it is, unless `elsewhere` says that this was tried in vain and another node is free.
pub(super) fn repair(
    chunk: ChunkId,
    record: &ChunkRecord,
    nodes: &Nodes,
    candidates: &[NodeId],
    elsewhere: bool,
) -> Option<Repair> {
    if record.state != ChunkState::Sealed || need(chunk, record, nodes).is_none() {
        return None;
    }
    let replicas = || record.replicas.iter().copied();
    if !replicas().any(|node| nodes.alive.contains(&node)) {
        return None;
    }
    let damaged = replicas().find(|node| nodes.stays(*node) && nodes.is_damaged(chunk, *node));
    if let Some(target) = damaged.filter(|_| !elsewhere) {
        return Some(copy(chunk, record, nodes, target, None));
    }
    let dead = replicas().find(|node| !nodes.alive.contains(node) && !nodes.is_awaited(*node));
    let replaced = dead.or_else(|| replicas().find(|node| nodes.leaving.contains(node)));
    let replaced = replaced.or(damaged).or_else(|| replicas().find(|node| nodes.is_awaited(*node)));
    let instead_of = replaced.filter(|_| record.replicas.len() >= CHUNK_REPLICAS);
    let good: Vec<_> = replicas().filter(|node| nodes.is_good(chunk, *node)).collect();
    let Some(target) = nodes.locations.farthest(&good, &without(candidates, record)) else {
        // The earlier tries may have failed only because a source was away.
        let in_place = copy(chunk, record, nodes, damaged?, None);
        return (in_place.sources.len() > 1).then_some(in_place);
    };
    Some(copy(chunk, record, nodes, target, instead_of))
}

/// A copy to a node, from the good replicas nearest to it, of which equally near ones take turns.
/// Damaged ones are read last: they may have what is damaged elsewhere.
pub(super) fn copy(
    chunk: ChunkId,
    record: &ChunkRecord,
    nodes: &Nodes,
    target: NodeId,
    instead_of: Option<NodeId>,
) -> Repair {
    let ChunkRecord { version, length, ref replicas, .. } = *record;
    let mut sources = replicas.clone();
    sources.rotate_left((chunk.0 % replicas.len().max(1) as u64) as usize);
    sources.retain(|node| nodes.alive.contains(node));
    sources.sort_by_key(|node| {
        (nodes.is_damaged(chunk, *node), nodes.locations.distance(target, *node))
    });
    Repair { chunk, version, length, sources, target, instead_of }
}

/// Whether a replica can be let go now that a copy has been made to take its place: others may have
/// been lost meanwhile.
pub(super) fn may_replace(
    chunk: ChunkId,
    record: &ChunkRecord,
    nodes: &Nodes,
    (old, new): (NodeId, NodeId),
) -> bool {
    let others = record.replicas.iter().filter(|node| **node != old && **node != new);
    let others = others.filter(|node| nodes.is_good(chunk, **node)).count();
    !nodes.is_good(chunk, old) || others + 1 >= nodes.wanted()
}

fn without(candidates: &[NodeId], record: &ChunkRecord) -> Vec<NodeId> {
    candidates.iter().copied().filter(|node| !record.replicas.contains(node)).collect()
}

/// Whether a replica of the chunk may move: all are good, and none is spare. A move that was planned beside a spare
/// replica could leave the others closer together once that one has gone.
pub(super) fn may_move(chunk: ChunkId, record: &ChunkRecord, nodes: &Nodes) -> bool {
    let count = record.replicas.len();
    record.state != ChunkState::Sealing
        && count <= CHUNK_REPLICAS
        && good(chunk, record, nodes) == count
}

/// The move of one replica that keeps those of a whole chunk better apart, if there is one. An open
/// chunk has to be sealed first.
pub(super) fn spread(
    chunk: ChunkId,
    record: &ChunkRecord,
    nodes: &Nodes,
    candidates: &[NodeId],
) -> Option<Repair> {
    let replicas = || record.replicas.iter().copied();
    if !may_move(chunk, record, nodes) {
        return None;
    }
    let candidates = without(candidates, record);
    let moves = replicas().filter_map(|from| {
        let rest: Vec<_> = replicas().filter(|node| *node != from).collect();
        let target = nodes.locations.farthest(&rest, &candidates)?;
        let spread = nodes.locations.spread(rest.into_iter().chain([target]));
        Some((spread, from, target))
    });
    // The writer reads its own files best from its own node.
    let (best, from, target) =
        moves.max_by_key(|(spread, from, _)| (*spread, *from != record.primary))?;
    let is_better = best > nodes.locations.spread(replicas());
    is_better.then(|| copy(chunk, record, nodes, target, Some(from)))
}

/// The first of the targets that can take the replica on `from` without bringing those of a whole chunk
/// nearer to each other. Each target comes with the most bytes that it may take. An open chunk has to be
/// sealed first.
pub(super) fn balance(
    chunk: ChunkId,
    record: &ChunkRecord,
    nodes: &Nodes,
    from: NodeId,
    targets: &[(NodeId, u64)],
) -> Option<NodeId> {
    let replicas = || record.replicas.iter().copied();
    let length = record.length.max(record.committed_end);
    if !may_move(chunk, record, nodes) || length == 0 {
        return None;
    }
    let spread = nodes.locations.spread(replicas());
    let is_apart = |to: NodeId| {
        nodes.locations.spread(replicas().filter(|node| *node != from).chain([to])) >= spread
    };
    let fits = |(to, room): &&(NodeId, u64)| length <= *room && !record.replicas.contains(to);
    targets.iter().filter(fits).map(|(to, _)| *to).find(|to| is_apart(*to))
}

/// How a chunk can be sealed: the length, and the replicas that have it.
///
/// Whatever was acknowledged is on every replica of the record, so the shortest of those that are
/// fenced has it all. One that lost bytes that a file refers to does not take part. A damaged one
/// says nothing about the length while there are others, and stays if it reaches that far: what it
/// has lost another one may have, and the other way round.
///
/// When those that answer have no replica, a chunk that no file refers to ends with nothing in it. A leader
/// that dies for good before it has created them leaves such a chunk, which must not wait for the `silent`.
/// If the replicas were lost instead, the commit of their bytes is refused.
pub(super) fn seal(
    record: &ChunkRecord,
    fenced: &[(NodeId, ReplicaReport)],
    silent: usize,
) -> Option<(u64, Vec<NodeId>)> {
    if fenced.is_empty() && silent < record.replicas.len() && record.committed_end == 0 {
        return Some((0, record.replicas.clone()));
    }
    let has_all = |(_, report): &&(NodeId, ReplicaReport)| report.length >= record.committed_end;
    let survivors = || fenced.iter().filter(has_all);
    let sound = survivors().filter(|(_, report)| !report.damaged);
    let length = sound.map(|(_, report)| report.length).min();
    let length = length.or_else(|| survivors().map(|(_, report)| report.length).min())?;
    let members = survivors().filter(|(_, report)| report.length >= length);
    Some((length, members.map(|(node, _)| *node).collect()))
}

/// Leaves the shorter files out of a seal, so that it cuts no byte that can be read from `needed` sound ones.
pub(super) fn keep_longest(fenced: &mut Vec<(NodeId, ReplicaReport)>, needed: usize) {
    let sound = fenced.iter().filter(|(_, report)| !report.damaged);
    let mut lengths = Vec::from_iter(sound.map(|(_, report)| report.length));
    lengths.sort_unstable();
    if let Some(&readable) = lengths.iter().nth_back(needed - 1) {
        fenced.retain(|(_, report)| report.length >= readable);
    }
}

/// Whether a seal may leave out the replicas that did not take part.
///
/// While one is silent, a chunk does not end on a single replica: that one's disk would be all
/// there is. Waiting for those that answered would change nothing, and waiting has an end.
pub(super) fn may_finish(
    record: &ChunkRecord,
    survivors: usize,
    silent: usize,
    tried_for_ms: u64,
) -> bool {
    silent == 0 || survivors >= record.replicas.len().min(2) || tried_for_ms >= SEAL_WAIT_MS
}

#[cfg(test)]
mod tests;
