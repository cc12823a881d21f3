//! Each decision about replicas, on a handful of nodes.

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
    let examine = |report| examine(NodeId(1), &report, &record, &alive);
    assert_eq!(examine(report(100, true, false)), Action::None);
    assert_eq!(examine(report(100, true, true)), Action::Restore);
    assert_eq!(examine(report(99, false, false)), Action::Restore);
    assert_eq!(examine(report(120, false, false)), Action::Seal { length: 100 });
}

#[test]
fn a_returning_replica_is_taken_up_again_when_it_is_needed() {
    let record = sealed(&[1, 2]);
    let whole = report(100, true, false);
    let examine = |report, alive| examine(NodeId(3), &report, &record, &alive);
    assert_eq!(examine(whole, live(&[1, 2, 3])), Action::Adopt { length: 100 });
    assert_eq!(examine(whole, live(&[1, 3])), Action::Adopt { length: 100 });
    assert_eq!(examine(report(100, true, true), live(&[1, 2, 3])), Action::None);
    let full = sealed(&[1, 2, 4]);
    let alive = live(&[1, 2, 3, 4]);
    assert_eq!(super::examine(NodeId(3), &whole, &full, &alive), Action::Delete);
}

#[test]
fn a_complete_replica_that_the_seal_left_out_is_adopted_while_it_is_needed() {
    let record = sealed(&[1]);
    let examine = |report, alive: &[u64]| examine(NodeId(3), &report, &record, &live(alive));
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
    assert_eq!(super::examine(NodeId(3), &spare, &full, &alive), Action::Delete);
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
    let examine = |node, alive: &[u64]| examine(NodeId(node), &damaged, &record, &live(alive));
    assert_eq!(examine(1, &[1, 3]), Action::None);
    assert_eq!(examine(3, &[3]), Action::None);
    assert_eq!(examine(1, &[1, 2]), Action::Restore);
}

#[test]
fn open_chunks_are_left_to_the_seal() {
    let record = ChunkRecord { state: ChunkState::Open, ..sealed(&[1, 2]) };
    let short = report(1, false, false);
    let alive = live(&[1, 2, 3]);
    assert_eq!(examine(NodeId(1), &short, &record, &alive), Action::None);
    assert_eq!(examine(NodeId(3), &short, &record, &alive), Action::StandIn);
    let damaged = report(1, false, true);
    assert_eq!(examine(NodeId(1), &damaged, &record, &alive), Action::Close);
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
    let found = repair(CHUNK, &sealed(&[1, 2]), &live(&[1, 2, 3]), &nodes(&[3]), false).unwrap();
    assert_eq!((found.target, found.instead_of), (NodeId(3), None));
}

#[test]
fn replicas_on_leaving_nodes_are_made_anew_from_them_and_then_let_go() {
    let record = sealed(&[1, 4, 5]);
    let all = [1, 2, 3, 4, 5];
    let found = repair(CHUNK, &record, &leaving(&all, &[4, 5]), &nodes(&[2, 3]), false).unwrap();
    assert_eq!((found.target, found.instead_of), (NodeId(2), Some(NodeId(4))));
    assert_eq!(found.sources, nodes(&[1, 4, 5]), "they can still be read");
    let found =
        repair(CHUNK, &record, &leaving(&[1, 2, 3, 4], &[4, 5]), &nodes(&[2]), false).unwrap();
    assert_eq!(found.instead_of, Some(NodeId(5)), "a dead one goes first");
    assert_eq!(surplus(CHUNK, &record, &leaving(&all, &[4, 5])), None, "there is one copy without");
    let moved = sealed(&[1, 2, 3]);
    assert_eq!(repair(CHUNK, &moved, &leaving(&all, &[4, 5]), &nodes(&[]), false), None);
    let left = report(100, true, false);
    let action = examine(NodeId(4), &left, &moved, &leaving(&all, &[4, 5]));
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
fn no_replica_moves_while_one_is_spare() {
    let (four, sites) = (sealed(&[1, 2, 3, 4]), at(&["a", "b", "c", "c", "d"]));
    assert_eq!(spread(CHUNK, &four, &sites, &nodes(&[5])), None);
    assert_eq!(balance(CHUNK, &four, &sites, NodeId(1), &[(NodeId(5), 100)]), None);
}

#[test]
fn one_replica_too_many_is_let_go() {
    let four = sealed(&[1, 2, 3, 4]);
    assert_eq!(surplus(CHUNK, &four, &at(&["a", "b", "c", "b"])), Some(NodeId(4)));
    assert_eq!(surplus(CHUNK, &four, &at(&["a", "a", "b", "c"])), Some(NodeId(2)));
    assert_eq!(surplus(CHUNK, &four, &live(&[1, 2, 4])), Some(NodeId(3)), "a dead one goes first");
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
    let found = repair(CHUNK, &record, &damaged, &[], true).unwrap();
    assert_eq!((found.target, found.instead_of), (NodeId(1), None), "no other node is free");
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
    assert_eq!(seal(&unused, &[], 3), None, "all may have something");
    assert_eq!(seal(&unused, &[], 1), seal(&unused, &[], 0), "one has died meanwhile");
    assert_eq!(seal(&unused, &[], 0), Some((0, nodes(&[1, 2, 3]))), "none was ever made");
}

#[test]
fn a_chunk_waits_for_an_awaited_node_while_it_has_two_good_replicas() {
    let record = sealed(&[1, 2, 3]);
    let find = |nodes: Nodes| {
        let awaiting = Nodes { awaited: set(&[2]), ..nodes };
        let found = repair(CHUNK, &record, &awaiting, &[NodeId(4)], false);
        assert_eq!(need(CHUNK, &record, &awaiting).is_some(), found.is_some());
        found.map(|found| (found.target.0, found.instead_of.map(|node| node.0)))
    };
    assert_eq!(find(live(&[1, 3, 4, 5])), None);
    assert_eq!(find(live(&[1, 4, 5])), Some((4, Some(3))), "the awaited replica stays listed");
    assert_eq!(find(live(&[1, 2, 4])), Some((4, Some(3))), "another node is dead");
    assert_eq!(find(with_damage(&[1, 3, 4], &[1])), Some((1, None)));
    assert_eq!(find(leaving(&[1, 3, 4, 5], &[3])), Some((4, Some(3))));
    assert_eq!(find(leaving(&[1, 3, 4], &[2])), Some((4, Some(2))), "it was removed");
}

#[test]
fn a_move_for_balance_takes_the_first_target_with_room_that_keeps_the_replicas_apart() {
    let record = sealed(&[1, 2, 3]);
    let find = |nodes: &Nodes, targets: &[(u64, u64)]| {
        let targets: Vec<_> = targets.iter().map(|(node, room)| (NodeId(*node), *room)).collect();
        balance(CHUNK, &record, nodes, NodeId(2), &targets).map(|node| node.0)
    };
    let all = live(&[1, 2, 3, 4, 5]);
    assert_eq!(find(&all, &[(3, 500), (5, 400), (4, 300)]), Some(5));
    assert_eq!(find(&all, &[(5, 99)]), None, "it would become the fuller one");
    assert_eq!(find(&at(&["a", "b", "c", "b", "a"]), &[(5, 400), (4, 300)]), Some(4));
    assert_eq!(find(&live(&[1, 2, 4, 5]), &[(5, 400)]), None, "repair comes first");
}

#[test]
fn after_a_rollback_a_seal_keeps_all_that_can_be_read() {
    let reports = [
        report(30, false, false),
        report(60, false, false),
        report(50, false, false),
        report(90, false, true),
    ];
    for (needed, kept) in [(1, vec![2, 4]), (2, vec![2, 3, 4]), (4, vec![1, 2, 3, 4])] {
        let mut fenced = Vec::from_iter((1..).map(NodeId).zip(reports));
        keep_longest(&mut fenced, needed);
        assert_eq!(Vec::from_iter(fenced.iter().map(|(node, _)| node.0)), kept);
    }
}

#[test]
fn a_replica_in_a_second_zone_is_adopted_by_a_chunk_that_has_enough_in_one() {
    let mut nodes = live(&[1, 2, 3, 4, 5]);
    nodes.locations = Arc::new(Locations::of(&["a", "a", "a", "a", "b"]));
    let examine =
        |node| examine(NodeId(node), &report(100, false, false), &sealed(&[1, 2, 3]), &nodes);
    assert_eq!(examine(4), Action::Delete);
    assert_eq!(examine(5), Action::Adopt { length: 100 });
}
