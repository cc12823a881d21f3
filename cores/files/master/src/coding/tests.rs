use std::sync::Arc;

use onefold_files_api::storage::{Code, Storage, Tolerance};
use onefold_files_chunkserver::ReplicaReport;
use onefold_files_erasure::CELL_BYTES;
use onefold_files_layout::testing::sealed;
use onefold_files_layout::{ChunkState, Coding, Layout, Wanted};
use onefold_types::{ChunkId, Locations, NodeId};

use super::plan;
use crate::plan::{Action, Nodes};
use crate::queue::Need;

fn ids(count: u64) -> Vec<NodeId> {
    (1..=count).map(NodeId).collect()
}

fn cluster(size: u64, disks: u32) -> Nodes {
    let disks = ids(size).into_iter().map(|node| (node, disks)).collect();
    let all = || ids(size).into_iter().collect();
    Nodes { alive: all(), members: all(), disks, ..Nodes::default() }
}

fn at(places: &str) -> Nodes {
    let places = Vec::from_iter(places.split(' '));
    Nodes { locations: Arc::new(Locations::of(&places)), ..cluster(places.len() as u64, 1) }
}

fn meaning(nodes: &Nodes, setting: &str) -> String {
    Storage::from(nodes.describe(setting.parse().unwrap()).code).to_string()
}

fn wanted(settings: &str) -> Wanted {
    settings.split(' ').map(|it| it.parse::<Storage>().unwrap().into()).reduce(Wanted::and).unwrap()
}

fn four_and_two(holders: &[NodeId]) -> Layout {
    let coding = Some(Coding::new(Code::new(4, 2).unwrap(), CELL_BYTES, holders));
    Layout { coding, ..Layout::of_copies(ChunkId(1), sealed(holders)) }
}

#[test]
fn auto_follows_the_size_of_the_cluster_and_survives_two_nodes() {
    let codes = [1, 3, 4, 5, 6, 8, 9, 11, 12, 500].map(|it| meaning(&cluster(it, 12), "auto"));
    assert_eq!(codes.join(" "), "copies copies 2+2 3+2 4+2 4+2 6+3 6+3 8+3 8+3");
    assert!((3..20).all(|it| cluster(it, 4).describe(Storage::Auto).tolerance.nodes >= 2));
    let wide = (Storage::Auto.into(), Code::new(8, 3));
    assert_eq!([11, 10].map(|it| cluster(it, 1).target(wide, false)), [wide.1, Code::new(6, 3)]);
}

#[test]
fn auto_survives_a_zone_and_a_rack_where_copies_do() {
    assert_eq!(meaning(&at("a a a a b b b b c c c c"), "auto"), "6+3");
    assert_eq!(meaning(&at("a a a a b b b b"), "auto"), "2+2");
    assert_eq!(meaning(&at("a/1 a/1 a/1 a/1 a/1 a/2"), "auto"), "copies");
}

#[test]
fn two_sites_with_a_tie_breaker_use_no_code_that_is_lost_with_one() {
    let mut nodes = at("a a b b c");
    nodes.leaving.insert(NodeId(5));
    assert_eq!(meaning(&nodes, "2+1"), "2+1", "the third zone is only drained");
    nodes.has_tie_breaker = true;
    assert_eq!(meaning(&nodes, "2+1"), "2+2");
    assert!(nodes.describe("2+1".parse().unwrap()).problem.is_some());
    assert_eq!(nodes.target((wanted("2+1"), Code::new(2, 1)), false), Code::new(2, 2));
    assert_eq!(nodes.describe("2+2".parse().unwrap()).problem, None);
}

#[test]
fn a_node_takes_several_fragments_only_on_several_disks() {
    let info = |nodes, disks| cluster(nodes, disks).describe("4+2".parse().unwrap());
    assert_eq!(info(3, 2).tolerance, Tolerance::new(2, 1, 0, 0));
    assert_eq!(info(1, 6).tolerance, Tolerance::new(2, 0, 0, 0));
    assert!(info(3, 1).problem.is_some() && info(2, 12).problem.is_some());
    assert_eq!(cluster(6, 2).place(Code::new(4, 2), &ids(5)), None);
}

#[test]
fn a_code_that_no_longer_fits_is_given_up_only_for_a_leaving_node() {
    let class = (wanted("4+2"), Code::new(4, 2));
    assert_eq!([false, true].map(|it| cluster(5, 1).target(class, it)), [class.1, Code::new(3, 2)]);
}

#[test]
fn repair_waits_out_a_reboot_while_there_is_a_margin() {
    let (layout, mut nodes) = (four_and_two(&ids(6)), cluster(8, 1));
    let coded = layout.coded().unwrap();
    nodes.recent = [NodeId(1), NodeId(2)].into();
    nodes.alive.remove(&NodeId(2));
    assert_eq!(plan::missing(coded, &nodes), None);
    let later = Nodes { recent: [].into(), ..nodes.clone() };
    assert_eq!(plan::missing(coded, &later), Some((Need::Repair(2), vec![1])));
    nodes.alive.remove(&NodeId(1));
    assert_eq!(plan::missing(coded, &nodes), Some((Need::Repair(1), vec![0, 1])));
    assert_eq!(plan::repair(coded, &nodes, &ids(8)[2..], false).unwrap().target, NodeId(7));
    nodes.alive.remove(&NodeId(3));
    assert_eq!(plan::repair(coded, &nodes, &ids(8)[3..], false), None);
}

#[test]
fn a_fragment_on_a_moved_disk_stands_in_until_its_chunk_is_sealed() {
    let (mut layout, mut nodes) = (four_and_two(&ids(6)), cluster(7, 1));
    nodes.alive.remove(&NodeId(1));
    let (chunk, length) = (layout.coded().unwrap().file(0), layout.file_bytes());
    let version = layout.record.version;
    let moved = ReplicaReport { chunk, version, length, sealed: false, damaged: false };
    assert_eq!(plan::examine(NodeId(7), &moved, &layout, &nodes), Action::Adopt { length });

    layout.record.state = ChunkState::Sealing;
    assert_eq!(plan::examine(NodeId(7), &moved, &layout, &nodes), Action::StandIn);
    let damaged = ReplicaReport { damaged: true, ..moved };
    assert_eq!(plan::examine(NodeId(7), &damaged, &layout, &nodes), Action::None);
}

#[test]
fn fragments_move_apart_and_then_stay() {
    let (nodes, mut holders) = (at("a a a a a a b b c c"), [1, 1, 2, 2, 3, 3].map(NodeId));
    for _ in 0..6 {
        if let Some(it) = plan::spread(four_and_two(&holders).coded().unwrap(), &nodes, &ids(10)) {
            holders[it.chunk.0 as usize & 0xff] = it.target;
        }
    }
    assert_eq!(plan::spread(four_and_two(&holders).coded().unwrap(), &nodes, &ids(10)), None);
    let tolerance = super::policy::tolerance(&holders, 4, &nodes.locations);
    assert_eq!((tolerance.nodes, tolerance.zones), (2, 1));
}

#[test]
fn a_crowded_zone_keeps_no_rack_of_another_one_crowded() {
    let (nodes, layout) = (at("a/1 a/2 a/3 b/1 b/1 c/1 b/2"), four_and_two(&ids(6)));
    let found = plan::spread(layout.coded().unwrap(), &nodes, &ids(7)).unwrap();
    assert_eq!((found.instead_of, found.target), (Some(NodeId(5)), NodeId(7)));
}

#[test]
fn shared_chunks_get_what_survives_most_in_this_cluster() {
    let target = |nodes: Nodes, settings, code| nodes.target((wanted(settings), code), false);
    let (weak, code) = (Code::new(2, 1), Code::new(4, 2));
    assert_eq!(target(cluster(1, 6), "4+2 auto", None), code);
    assert_eq!(target(cluster(1, 5), "4+2 copies", code), code);
    assert_eq!(target(cluster(3, 2), "4+2 auto", code), None);
    assert_eq!(target(cluster(4, 1), "2+1 4+3", weak), None);
    assert_eq!(target(cluster(7, 1), "2+1 4+3 copies", weak), Code::new(4, 3));
}

/// The code that `auto` gives chunks of this one.
fn follows(nodes: &Nodes, code: &str) -> String {
    let current = Code::try_from(code.parse::<Storage>().unwrap()).ok();
    Storage::from(nodes.target((wanted("auto"), current), false)).to_string()
}

fn with_dead(size: u64, dead: u64) -> Nodes {
    Nodes { alive: ids(size - dead).into_iter().collect(), ..cluster(size, 1) }
}

#[test]
fn a_lost_disk_narrows_the_code_as_a_lost_node_does_and_after_the_same_grace() {
    let diskless = Nodes { diskless: [NodeId(6)].into(), ..cluster(6, 1) };
    for mut nodes in [with_dead(6, 1), diskless] {
        assert_eq!(follows(&nodes, "4+2"), "3+2");
        nodes.recent.insert(NodeId(6));
        assert_eq!(follows(&nodes, "4+2"), "4+2");
    }
}

#[test]
fn a_node_that_goes_or_returns_has_nothing_recoded_that_would_survive_no_more() {
    assert_eq!([6, 7].map(|size| follows(&cluster(size, 1), "3+2")), ["3+2", "4+2"]);
    assert_eq!([1, 2].map(|dead| follows(&with_dead(9, dead), "6+3")), ["6+3", "4+2"]);
    assert_eq!(follows(&cluster(9, 1), "4+2"), "6+3", "it survives a third node");
    assert_eq!(follows(&cluster(8, 1), "6+3"), "4+2", "the ninth has left for good");
    assert_eq!(follows(&with_dead(7, 1), "4+2"), "4+2");
}

#[test]
fn stripes_go_to_a_slow_node_only_if_copies_would_survive_less() {
    let place = |size, data, parity| {
        let code = Code::new(data, parity).unwrap();
        let holders = cluster(size, 1).place_stripes(code, &ids(size), |node| node == NodeId(1));
        holders.map(|holders| holders.contains(&NodeId(1)))
    };
    assert_eq!([place(7, 4, 2), place(6, 4, 2), place(9, 6, 3)], [Some(false), None, Some(true)]);
}
