//! Random and fixed seeds of a service on a pair of nodes.

use onefold_simulator::services::{self, Branch};

use crate::seeds;

/// Seeds that the ordinary test run draws; `ONEFOLD_SIM_SERVICES_SEEDS` overrides it.
const SEEDS: u64 = 60;

#[test]
fn random_seeds_hold_and_repeat() {
    seeds::run_all(
        &services::SIMULATION,
        seeds::random("services", "ONEFOLD_SIM_SERVICES_SEEDS", SEEDS),
    );
}

/// The same seeds in every run, so that a change which breaks them is seen at once. What they reach
/// says that the world still looks where it should.
#[test]
fn fixed_seeds_hold_and_look_everywhere_that_matters() {
    let totals = seeds::run_once(&services::SIMULATION, 0..60);
    // These take more seeds.
    let rare = [Branch::Recovered, Branch::Slowed, Branch::TookOverUntold];
    let missed = totals.coverage.missed().into_iter().filter(|branch| !rare.contains(branch));
    let missed: Vec<_> = missed.map(Branch::name).collect();
    assert!(missed.is_empty(), "never: {missed:?}");
}

/// Within so many seeds each must be found.
const SEEDS_TO_FIND_A_BUG: u64 = 100;

#[test]
fn every_bug_put_in_on_purpose_is_found() {
    seeds::find_bugs(&services::SIMULATION, &[], SEEDS_TO_FIND_A_BUG);
}
