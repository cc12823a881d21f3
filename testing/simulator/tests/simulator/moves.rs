//! Random and fixed seeds of clusters whose replicas move.

use onefold_simulator::cluster::{
    Sabotage,
    moves::{self, Branch},
};

use crate::seeds;

/// Seeds that the ordinary test run draws; `ONEFOLD_SIM_MOVES_SEEDS` overrides it.
const SEEDS: u64 = 8;

#[test]
fn random_seeds_hold_and_repeat() {
    seeds::run_all(&moves::SIMULATION, seeds::random("moves", "ONEFOLD_SIM_MOVES_SEEDS", SEEDS));
}

/// The same seeds in every run, so that a change which breaks them is seen at once.
#[test]
fn fixed_seeds_hold_and_take_every_branch() {
    seeds::reach(&moves::SIMULATION, 0..200, Branch::ALL, |run, it| run.totals.coverage.count(it));
}

#[test]
fn every_bug_put_in_on_purpose_is_found() {
    seeds::find_bugs(&moves::SIMULATION, &[(Sabotage::RemovedServesReads, 4)], 0..50);
}
