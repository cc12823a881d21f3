//! What should be done about replicas: decisions without I/O, from the namespace's records, the
//! chunkservers' reports, and who is alive.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;

use onefold_types::limits::CHUNK_REPLICAS;
use onefold_types::{ChunkId, ChunkVersion, Locations, NodeId};

use crate::chunk::ReplicaReport;
use crate::namespace::{ChunkRecord, ChunkState};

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
    /// The replica is in the record and does not know yet that the chunk is sealed.
    Seal { length: u64 },
    /// The replica is whole but not in the record, which has too few. It counts once it has confirmed
    /// where the chunk ends: earlier orders that come late change nothing then.
    Adopt { length: u64 },
    /// The replica is not in the record, and nothing needs it.
    Delete,
}

/// The nodes that replicas can be on.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Nodes {
    /// Those that answered lately.
    pub(super) alive: BTreeSet<NodeId>,
    /// Those that belong to the cluster, whether they answer or not.
    pub(super) members: BTreeSet<NodeId>,
    /// Those that leave the cluster, or have left it: what they hold counts for nothing and is made
    /// anew elsewhere, from them as long as they are alive.
    pub(super) leaving: BTreeSet<NodeId>,
    /// Where they stand.
    pub(super) locations: Arc<Locations>,
    /// Replicas that do not hold all that they should. They stay in their chunks' records until a
    /// whole one has taken their place: another replica may be damaged as well, in a part that this
    /// one has.
    pub(super) damaged: Arc<BTreeSet<(ChunkId, NodeId)>>,
}

impl Nodes {
    /// Those that replicas can count on.
    fn staying(&self) -> impl Iterator<Item = NodeId> + '_ {
        self.alive.difference(&self.leaving).copied()
    }

    fn stays(&self, node: NodeId) -> bool {
        self.alive.contains(&node) && !self.leaving.contains(&node)
    }

    fn is_damaged(&self, chunk: ChunkId, node: NodeId) -> bool {
        self.damaged.contains(&(chunk, node))
    }

    /// Whether the node's replica of the chunk can be counted on, as far as is known.
    pub(super) fn is_good(&self, chunk: ChunkId, node: NodeId) -> bool {
        self.stays(node) && !self.is_damaged(chunk, node)
    }

    /// The replicas of a chunk that should be on nodes that stay, as far as there are nodes.
    pub(super) fn wanted(&self) -> usize {
        CHUNK_REPLICAS.min(self.staying().count())
    }
}

/// Compares a replica on `node` with the record of its chunk.
pub(super) fn examine(
    node: NodeId,
    report: &ReplicaReport,
    record: Option<&ChunkRecord>,
    nodes: &Nodes,
) -> Action {
    let Some(record) = record else { return Action::Delete };
    let is_member = record.replicas.contains(&node);
    if record.state != ChunkState::Sealed {
        // Members: the seal will find out what they have. Others were never created for it.
        return match is_member {
            true if report.damaged => Action::Close,
            true => Action::None,
            false => Action::Delete,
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
        // Until the chunk is whole again, any of its bytes may be of use.
        (false, _) if others && !is_under_replicated(report.chunk, record, nodes) => Action::Delete,
        (false, _) => Action::None,
    }
}

/// Whether the record counts on a replica that does not hold all that it should.
pub(super) fn is_faulty(node: NodeId, report: &ReplicaReport, record: &ChunkRecord) -> bool {
    record.replicas.contains(&node) && (report.damaged || report.length < record.length)
}

/// The good replicas of a chunk on nodes that stay.
pub(super) fn good(chunk: ChunkId, record: &ChunkRecord, nodes: &Nodes) -> usize {
    record.replicas.iter().filter(|node| nodes.is_good(chunk, **node)).count()
}

/// Whether the chunk has fewer of them than there are such nodes for.
pub(super) fn is_under_replicated(chunk: ChunkId, record: &ChunkRecord, nodes: &Nodes) -> bool {
    good(chunk, record, nodes) < nodes.wanted()
}

/// One copy to be made.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Repair {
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
        let possible = CHUNK_REPLICAS.min(nodes.members.difference(&nodes.leaving).count());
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
/// damaged replica is made anew where it is, unless `elsewhere` says that this was tried in vain.
pub(super) fn repair(
    chunk: ChunkId,
    record: &ChunkRecord,
    nodes: &Nodes,
    candidates: &[NodeId],
    elsewhere: bool,
) -> Option<Repair> {
    if record.state != ChunkState::Sealed || !is_under_replicated(chunk, record, nodes) {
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
    let dead = replicas().find(|node| !nodes.alive.contains(node));
    let replaced = dead.or_else(|| replicas().find(|node| nodes.leaving.contains(node)));
    let replaced = replaced.or(damaged);
    let instead_of = replaced.filter(|_| record.replicas.len() >= CHUNK_REPLICAS);
    let good: Vec<_> = replicas().filter(|node| nodes.is_good(chunk, *node)).collect();
    let target = nodes.locations.farthest(&good, &without(candidates, record))?;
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

/// The move of one replica that keeps those of a whole chunk better apart, if there is one. An open
/// chunk has to be sealed first.
pub(super) fn spread(
    chunk: ChunkId,
    record: &ChunkRecord,
    nodes: &Nodes,
    candidates: &[NodeId],
) -> Option<Repair> {
    let replicas = || record.replicas.iter().copied();
    if record.state == ChunkState::Sealing || !replicas().all(|node| nodes.is_good(chunk, node)) {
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

/// How a chunk can be sealed: the length, and the replicas that have it.
///
/// Whatever was acknowledged is on every replica of the record, so the shortest of those that are
/// fenced has it all. One that lost bytes that a file refers to does not take part. A damaged one
/// says nothing about the length while there are others, and stays if it reaches that far: what it
/// has lost another one may have, and the other way round.
///
/// When nobody is `silent` and none has a replica, as when none could be created, a chunk that no file
/// refers to ends with nothing in it: it would wait for ever.
pub(super) fn seal(
    record: &ChunkRecord,
    fenced: &[(NodeId, ReplicaReport)],
    silent: usize,
) -> Option<(u64, Vec<NodeId>)> {
    if fenced.is_empty() && silent == 0 && record.committed_end == 0 {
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
mod tests {
    use onefold_types::Timestamp;

    use super::*;

    const CHUNK: ChunkId = ChunkId(6);

    fn nodes(numbers: &[u64]) -> Vec<NodeId> {
        numbers.iter().copied().map(NodeId).collect()
    }

    fn set(numbers: &[u64]) -> BTreeSet<NodeId> {
        nodes(numbers).into_iter().collect()
    }

    /// These nodes live, and none leaves.
    fn live(numbers: &[u64]) -> Nodes {
        Nodes { alive: set(numbers), ..Nodes::default() }
    }

    fn leaving(alive: &[u64], leaving: &[u64]) -> Nodes {
        Nodes { leaving: set(leaving), members: set(alive), ..live(alive) }
    }

    fn sealed(replicas: &[u64]) -> ChunkRecord {
        ChunkRecord {
            version: ChunkVersion(2),
            state: ChunkState::Sealed,
            replicas: nodes(replicas),
            primary: NodeId(1),
            writer: NodeId(1),
            length: 100,
            committed_end: 90,
            references: 1,
            referenced_bytes: 90,
            unreferenced_since: Timestamp::ZERO,
        }
    }

    fn report(length: u64, sealed: bool, damaged: bool) -> ReplicaReport {
        ReplicaReport { chunk: CHUNK, version: ChunkVersion(2), length, sealed, damaged }
    }

    #[test]
    fn members_that_lost_something_are_made_anew() {
        let record = sealed(&[1, 2, 3]);
        let alive = live(&[1, 2, 3]);
        let examine = |report| examine(NodeId(1), &report, Some(&record), &alive);
        assert_eq!(examine(report(100, true, false)), Action::None);
        assert_eq!(examine(report(100, true, true)), Action::Restore);
        assert_eq!(examine(report(99, false, false)), Action::Restore);
        assert_eq!(examine(report(120, false, false)), Action::Seal { length: 100 });
    }

    #[test]
    fn a_returning_replica_is_taken_up_again_when_it_is_needed() {
        let record = sealed(&[1, 2]);
        let whole = report(100, true, false);
        let examine = |report, alive| examine(NodeId(3), &report, Some(&record), &alive);
        assert_eq!(examine(whole, live(&[1, 2, 3])), Action::Adopt { length: 100 });
        assert_eq!(examine(whole, live(&[1, 3])), Action::Adopt { length: 100 });
        assert_eq!(examine(report(100, true, true), live(&[1, 2, 3])), Action::None);
        let full = sealed(&[1, 2, 4]);
        let alive = live(&[1, 2, 3, 4]);
        assert_eq!(super::examine(NodeId(3), &whole, Some(&full), &alive), Action::Delete);
        assert_eq!(super::examine(NodeId(3), &whole, None, &alive), Action::Delete);
    }

    #[test]
    fn a_complete_replica_that_the_seal_left_out_is_adopted_while_it_is_needed() {
        let record = sealed(&[1]);
        let examine =
            |report, alive: &[u64]| examine(NodeId(3), &report, Some(&record), &live(alive));
        for length in [100, 120] {
            let complete = report(length, false, false);
            assert_eq!(examine(complete, &[1, 3]), Action::Adopt { length: 100 });
            assert_eq!(examine(complete, &[3]), Action::Adopt { length: 100 });
        }
        for unfit in [report(99, false, false), report(100, false, true)] {
            assert!(!matches!(examine(unfit, &[3]), Action::Adopt { .. }));
        }
        let full = sealed(&[1, 2, 4]);
        let alive = live(&[1, 2, 3, 4]);
        let spare = report(100, false, false);
        assert_eq!(super::examine(NodeId(3), &spare, Some(&full), &alive), Action::Delete);
    }

    #[test]
    fn a_chunk_ends_on_one_replica_only_after_the_others_had_their_time() {
        let three = sealed(&[1, 2, 3]);
        let may_finish = |survivors, silent, ms| may_finish(&three, survivors, silent, ms);
        assert!(!may_finish(1, 2, 0) && !may_finish(1, 1, SEAL_WAIT_MS - 1));
        assert!(may_finish(1, 2, SEAL_WAIT_MS));
        assert!(may_finish(2, 1, 0), "two are enough");
        assert!(may_finish(1, 0, 0), "all have answered");
        assert!(super::may_finish(&sealed(&[1]), 1, 0, 0));
    }

    #[test]
    fn a_damaged_replica_is_kept_while_no_other_answers() {
        let record = sealed(&[1, 2]);
        let damaged = report(100, true, true);
        let examine =
            |node, alive: &[u64]| examine(NodeId(node), &damaged, Some(&record), &live(alive));
        assert_eq!(examine(1, &[1, 3]), Action::None);
        assert_eq!(examine(3, &[3]), Action::None);
        assert_eq!(examine(1, &[1, 2]), Action::Restore);
    }

    #[test]
    fn open_chunks_are_left_to_the_seal() {
        let record = ChunkRecord { state: ChunkState::Open, ..sealed(&[1, 2]) };
        let short = report(1, false, false);
        let alive = live(&[1, 2, 3]);
        assert_eq!(examine(NodeId(1), &short, Some(&record), &alive), Action::None);
        assert_eq!(examine(NodeId(3), &short, Some(&record), &alive), Action::Delete);
        let damaged = report(1, false, true);
        assert_eq!(examine(NodeId(1), &damaged, Some(&record), &alive), Action::Close);
    }

    #[test]
    fn a_copy_replaces_a_dead_replica_when_there_is_somewhere_to_go() {
        let record = sealed(&[1, 2, 3]);
        let find = |alive: &[u64], candidates: &[u64]| {
            repair(CHUNK, &record, &live(alive), &nodes(candidates), false)
        };
        assert_eq!(find(&[1, 2, 3, 4], &[4]), None, "it has enough");
        assert_eq!(find(&[1, 2], &[1, 2]), None, "no node is without a replica");
        assert_eq!(find(&[4, 5], &[4, 5]), None, "no replica is left to copy");
        let found = find(&[1, 2, 4], &[1, 4]).unwrap();
        assert_eq!((found.target, found.instead_of), (NodeId(4), Some(NodeId(3))));
        assert_eq!(found.sources, nodes(&[1, 2]));
    }

    #[test]
    fn a_chunk_with_two_replicas_gets_a_third() {
        let found =
            repair(CHUNK, &sealed(&[1, 2]), &live(&[1, 2, 3]), &nodes(&[3]), false).unwrap();
        assert_eq!((found.target, found.instead_of), (NodeId(3), None));
    }

    #[test]
    fn replicas_on_leaving_nodes_are_made_anew_from_them_and_then_let_go() {
        let record = sealed(&[1, 4, 5]);
        let all = [1, 2, 3, 4, 5];
        let found =
            repair(CHUNK, &record, &leaving(&all, &[4, 5]), &nodes(&[2, 3]), false).unwrap();
        assert_eq!((found.target, found.instead_of), (NodeId(2), Some(NodeId(4))));
        assert_eq!(found.sources, nodes(&[1, 4, 5]), "they can still be read");
        let found =
            repair(CHUNK, &record, &leaving(&[1, 2, 3, 4], &[4, 5]), &nodes(&[2]), false).unwrap();
        assert_eq!(found.instead_of, Some(NodeId(5)), "a dead one goes first");
        assert_eq!(
            surplus(CHUNK, &record, &leaving(&all, &[4, 5])),
            None,
            "there is one copy without"
        );
        let moved = sealed(&[1, 2, 3]);
        assert_eq!(repair(CHUNK, &moved, &leaving(&all, &[4, 5]), &nodes(&[]), false), None);
        let left = report(100, true, false);
        let action = examine(NodeId(4), &left, Some(&moved), &leaving(&all, &[4, 5]));
        assert_eq!(action, Action::Delete);
    }

    #[test]
    fn a_leaving_replica_is_let_go_when_as_many_stay_as_there_are_nodes() {
        let record = sealed(&[1, 2, 3]);
        assert_eq!(surplus(CHUNK, &record, &leaving(&[1, 2, 3], &[3])), Some(NodeId(3)));
        assert_eq!(surplus(CHUNK, &record, &leaving(&[1, 3], &[3])), Some(NodeId(3)));
        let with = |alive| Nodes { members: set(&[1, 2, 3, 4]), ..leaving(alive, &[3]) };
        assert_eq!(surplus(CHUNK, &record, &with(&[1, 2, 3])), None, "node 4 may come back");
        assert_eq!(surplus(CHUNK, &record, &with(&[1, 2])), Some(NodeId(3)), "it is lost anyway");
        assert_eq!(surplus(CHUNK, &record, &leaving(&[1, 2, 3], &[1, 2, 3])), None, "nobody stays");
        assert_eq!(surplus(CHUNK, &record, &live(&[1, 2, 3])), None);
    }

    /// The nodes 1 and so on, all alive, at these places.
    fn at(places: &[&str]) -> Nodes {
        let alive: Vec<u64> = (1..=places.len() as u64).collect();
        Nodes { locations: Arc::new(Locations::of(places)), ..live(&alive) }
    }

    #[test]
    fn a_copy_goes_where_the_chunk_has_none_yet() {
        let all = at(&["a", "b", "b", "c"]);
        let found = repair(CHUNK, &sealed(&[1, 2]), &all, &nodes(&[3, 4]), false).unwrap();
        assert_eq!(found.target, NodeId(4));
        let dead = Nodes { alive: set(&[1, 2, 4, 5]), ..at(&["a", "b", "c", "b", "c"]) };
        let found = repair(CHUNK, &sealed(&[1, 2, 3]), &dead, &nodes(&[4, 5]), false).unwrap();
        assert_eq!((found.target, found.instead_of), (NodeId(5), Some(NodeId(3))));
    }

    #[test]
    fn replicas_that_stand_too_near_are_moved_apart() {
        let record = sealed(&[1, 2, 3]);
        let find = |places: &[&str], candidates: &[u64]| {
            let found = spread(CHUNK, &record, &at(places), &nodes(candidates))?;
            Some((found.instead_of.unwrap().0, found.target.0))
        };
        assert_eq!(find(&["a", "a", "b", "c"], &[4]), Some((2, 4)), "the writer's own stays");
        assert_eq!(find(&["a", "b", "b", "b", "c"], &[4, 5]), Some((3, 5)));
        assert_eq!(find(&["a/1", "a/1", "b", "a/2"], &[4]), Some((2, 4)), "another rack at least");
        assert_eq!(find(&["a", "b", "c", "d"], &[4]), None, "they are apart");
        assert_eq!(find(&["a", "a", "b", "b"], &[4]), None, "no better place exists");
        assert_eq!(find(&["a", "a", "b", "c"], &[]), None, "node 4 has no room");
        let dead = Nodes { alive: set(&[1, 2, 4]), ..at(&["a", "a", "b", "c"]) };
        assert_eq!(spread(CHUNK, &record, &dead, &nodes(&[4])), None, "repair comes first");
    }

    #[test]
    fn one_replica_too_many_is_let_go() {
        let four = sealed(&[1, 2, 3, 4]);
        assert_eq!(surplus(CHUNK, &four, &at(&["a", "b", "c", "b"])), Some(NodeId(4)));
        assert_eq!(surplus(CHUNK, &four, &at(&["a", "a", "b", "c"])), Some(NodeId(2)));
        assert_eq!(
            surplus(CHUNK, &four, &live(&[1, 2, 4])),
            Some(NodeId(3)),
            "a dead one goes first"
        );
        assert_eq!(surplus(CHUNK, &four, &live(&[1, 2])), None, "it may be needed");
    }

    /// All of these nodes live, and the replicas on some of them are damaged.
    fn with_damage(alive: &[u64], damaged: &[u64]) -> Nodes {
        let damaged = nodes(damaged).into_iter().map(|node| (CHUNK, node)).collect();
        Nodes { damaged: Arc::new(damaged), ..live(alive) }
    }

    #[test]
    fn a_damaged_replica_is_made_anew_where_it_is_and_read_last() {
        let record = sealed(&[1, 2, 3]);
        let damaged = with_damage(&[1, 2, 3, 4], &[1]);
        let found = repair(CHUNK, &record, &damaged, &nodes(&[4]), false).unwrap();
        assert_eq!((found.target, found.instead_of), (NodeId(1), None));
        assert_eq!(found.sources, nodes(&[2, 3, 1]), "what nobody else has it may have");
        let found = repair(CHUNK, &record, &damaged, &nodes(&[4]), true).unwrap();
        assert_eq!((found.target, found.instead_of), (NodeId(4), Some(NodeId(1))));
        assert_eq!(repair(CHUNK, &record, &damaged, &[], true), None, "there it stays");
        assert_eq!(surplus(CHUNK, &record, &damaged), None);
        let four = sealed(&[1, 2, 3, 4]);
        assert_eq!(surplus(CHUNK, &four, &damaged), Some(NodeId(1)), "three good ones are left");
    }

    #[test]
    fn what_a_copy_was_to_replace_stays_when_others_were_lost_meanwhile() {
        let record = sealed(&[1, 2, 3]);
        let may = |nodes: &Nodes| may_replace(CHUNK, &record, nodes, (NodeId(1), NodeId(4)));
        assert!(may(&live(&[1, 2, 3, 4])));
        assert!(!may(&live(&[1, 2, 4])), "node 3 has died");
        assert!(!may(&with_damage(&[1, 2, 3, 4], &[2])));
        assert!(may(&live(&[2, 4])), "it is itself dead");
    }

    #[test]
    fn a_damaged_replica_does_not_shorten_a_chunk_and_is_kept_if_it_is_long_enough() {
        let record = sealed(&[1, 2, 3]);
        let fenced = |lengths: [(u64, bool); 3]| -> Vec<_> {
            let reports = lengths.map(|(length, damaged)| report(length, false, damaged));
            (1..).map(NodeId).zip(reports).collect()
        };
        let found = seal(&record, &fenced([(95, true), (100, false), (110, false)]), 0);
        assert_eq!(found, Some((100, nodes(&[2, 3]))));
        let found = seal(&record, &fenced([(120, true), (100, false), (110, false)]), 0);
        assert_eq!(found, Some((100, nodes(&[1, 2, 3]))));
        let found = seal(&record, &fenced([(95, true), (100, true), (89, false)]), 0);
        assert_eq!(found, Some((95, nodes(&[1, 2]))));
    }

    #[test]
    fn a_seal_takes_the_shortest_replica_that_has_what_was_committed() {
        let record = sealed(&[1, 2, 3]);
        let fenced = |lengths: &[u64]| -> Vec<_> {
            let report = |(place, length): (usize, &u64)| {
                (NodeId(place as u64 + 1), report(*length, false, false))
            };
            lengths.iter().enumerate().map(report).collect()
        };
        assert_eq!(seal(&record, &fenced(&[95, 90, 120]), 0), Some((90, nodes(&[1, 2, 3]))));
        assert_eq!(seal(&record, &fenced(&[95, 89]), 0), Some((95, nodes(&[1]))));
        assert_eq!(seal(&record, &fenced(&[89]), 0), None);
        assert_eq!(seal(&record, &[], 0), None);
        let unused = ChunkRecord { committed_end: 0, ..record };
        assert_eq!(seal(&unused, &[], 1), None, "one may have something");
        assert_eq!(seal(&unused, &[], 0), Some((0, nodes(&[1, 2, 3]))), "none was ever made");
    }
}
