//! Random and fixed seeds of one Raft group, and the determinism of the world.

use onefold_simulator::{
    Trace,
    raft::{self, Coverage, Sabotage},
};

use crate::seeds;

/// Seeds that the ordinary test run draws; `ONEFOLD_SIM_SEEDS` overrides it.
const SEEDS: u64 = 50;

/// Within so many seeds every rare branch must be taken.
const SEEDS_FOR_COVERAGE: u64 = 1000;

#[test]
fn random_seeds_hold() {
    for seed in seeds::random("raft", "ONEFOLD_SIM_SEEDS", SEEDS) {
        raft::SIMULATION
            .run(seed, None, Trace::hashed())
            .unwrap_or_else(|failure| panic!("{failure}"));
    }
}

/// The same seeds in every run, so that a change which breaks them is seen at once.
#[test]
fn fixed_seeds_hold_and_take_every_branch() {
    let all = Coverage::default().missed();
    // This one has the rarest branch.
    let seeds = [85].into_iter().chain(0..SEEDS_FOR_COVERAGE);
    seeds::reach(&raft::SIMULATION, seeds, &all, |run, branch| run.totals.coverage.count(branch));
}

#[test]
fn the_same_seed_gives_the_same_run() {
    let hash = |seed| {
        let report = raft::SIMULATION.run(seed, None, Trace::hashed()).expect("a seed that holds");
        (report.trace_hash, report.totals.events)
    };
    for seed in 0..5 {
        assert_eq!(hash(seed), hash(seed), "seed {seed}");
        assert_ne!(hash(seed), hash(seed + 1), "different seeds are different runs");
    }
}

/// Within so many seeds each bug must be found.
const SEEDS_TO_FIND_A_BUG: u64 = 2000;

#[test]
#[ignore = "slow"]
fn every_bug_put_in_on_purpose_is_found() {
    let hints = [
        (Sabotage::ForgetVote, 6),
        (Sabotage::IgnoreTruncation, 12),
        (Sabotage::ForgetInstalled, 28),
    ];
    seeds::find_bugs(&raft::SIMULATION, &hints, 0..SEEDS_TO_FIND_A_BUG);
}

#[test]
#[ignore = "takes over a hundred seeds; a scenario finds the same bug at once"]
fn a_frozen_lease_clock_is_found_by_random_faults() {
    assert!(raft::SIMULATION.find(Sabotage::FrozenLeaseClock, SEEDS_TO_FIND_A_BUG).is_some());
}
