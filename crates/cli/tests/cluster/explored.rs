//! Whole clusters under the hypervisor: a seed decides their trace, their faults, and what their operator does.

use std::path::Path;
use std::time::UNIX_EPOCH;

use onefold_explorer::{Choices, Episode, explore};
use onefold_hypervisor::{SEED_VARIABLE, is_guest, run_test, simulated};

use crate::local_cluster::{LocalCluster, program_path};

#[simulated]
#[test]
fn a_put_outlives_one_of_three_nodes() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    cluster.must(&["kv", "put", "colour", "blue"]);
    let leader = cluster.leader(2);
    cluster.act("kill", leader);
    assert_eq!(cluster.must(&["kv", "get", "colour"]), "colour\nblue\n");
}

#[test]
fn a_seed_gives_whole_nodes_the_same_trace_twice() {
    let run = |seed| run_test("explored::a_put_outlives_one_of_three_nodes", seed);
    let Some(first) = run(2) else { return };
    assert_eq!(run(2), Some(first));
}

#[test]
fn episodes_of_a_seed_from_the_clock_violate_nothing() {
    let seed = UNIX_EPOCH.elapsed().expect("it is after 1970").as_micros() as u64;
    run_test("explored::episodes_of_a_seed", seed);
}

#[simulated]
#[test]
#[ignore = "the test above runs it with a seed from the clock"]
fn episodes_of_a_seed() {
    if is_guest() {
        let seed = std::env::var(SEED_VARIABLE).expect("guests have it").parse().expect("a number");
        let choices = Choices::new(3, vec![Episode::Blackout], 1);
        explore(Path::new(program_path()), seed, &choices).expect("nothing is violated");
    }
}

/// Plays episodes among so many nodes in three zones, which are 20 to 40 ms apart.
fn among_zones(nodes: usize, episodes: &[Episode]) {
    if is_guest() {
        let choices = Choices::new(nodes, episodes.to_vec(), 0).with_zone_distance(20);
        explore(Path::new(program_path()), 1, &choices).expect("nothing is violated");
    }
}

#[simulated]
#[test]
#[ignore = "slow"]
fn four_nodes_in_three_zones_serve_without_a_link_and_without_a_zone() {
    among_zones(4, &[Episode::BreakLink, Episode::LoseZone]);
}

#[simulated]
#[test]
#[ignore = "slow"]
fn leaders_return_to_the_preferred_zone() {
    among_zones(3, &[Episode::PreferZone]);
}

#[simulated]
#[test]
#[ignore = "slow"]
fn each_of_two_sites_serves_with_the_tie_breaker_alone() {
    among_zones(5, &[Episode::TieBreaker]);
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_pair_loses_no_answer_with_a_zone_whose_link_broke_first() {
    among_zones(5, &[Episode::PartPair; 3]);
}
