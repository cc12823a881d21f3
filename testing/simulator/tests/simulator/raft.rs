//! A thousand random seeds, and the determinism of the world.

use onefold_simulator::{
    Trace,
    raft::{self, Coverage},
};

use crate::seeds;

/// Seeds that the ordinary test run draws; `ONEFOLD_SIM_SEEDS` overrides it.
const SEEDS: u64 = 100;

/// Fixed seeds that take every rare branch.
const SEEDS_FOR_COVERAGE: u64 = 1000;

fn run_all(seeds: impl Iterator<Item = u64>) -> Coverage {
    let mut coverage = Coverage::default();
    for seed in seeds {
        match raft::run(seed, None, Trace::hashed()) {
            Ok(report) => coverage.merge(&report.coverage),
            Err(failure) => panic!("{failure}"),
        }
    }
    coverage
}

#[test]
fn random_seeds_hold() {
    let seeds = seeds::random("raft", "ONEFOLD_SIM_SEEDS", SEEDS);
    println!("{}", run_all(seeds));
}

/// The same seeds in every run, so that a change which breaks them is seen at once.
#[test]
fn fixed_seeds_hold_and_take_every_branch() {
    let missed = run_all(0..SEEDS_FOR_COVERAGE).missed();
    let missed: Vec<_> = missed.into_iter().map(raft::Branch::name).collect();
    assert!(missed.is_empty(), "never: {missed:?}");
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let hash = |seed| {
        let report = raft::run(seed, None, Trace::hashed()).expect("a seed that holds");
        (report.trace_hash, report.events)
    };
    for seed in 0..20 {
        assert_eq!(hash(seed), hash(seed), "seed {seed}");
        assert_ne!(hash(seed), hash(seed + 1), "different seeds are different runs");
    }
}

/// Within so many seeds each bug must be found.
const SEEDS_TO_FIND_A_BUG: u64 = 2000;

#[test]
fn every_bug_put_in_on_purpose_is_found() {
    seeds::find_bugs(&raft::SIMULATION, &[], SEEDS_TO_FIND_A_BUG);
}
