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

/// The same seeds in every run, so that a change which breaks them is seen at once.
#[test]
#[ignore = "slow"]
fn fixed_seeds_hold_and_look_everywhere_that_matters() {
    // These take more seeds.
    let rare = [Branch::Recovered, Branch::Slowed, Branch::TookOverUntold];
    let expected: Vec<_> = Branch::ALL.iter().copied().filter(|it| !rare.contains(it)).collect();
    seeds::reach(&services::SIMULATION, 0..120, &expected, |run, it| run.totals.coverage.count(it));
}

/// Within so many seeds each must be found.
const SEEDS_TO_FIND_A_BUG: u64 = 100;

#[test]
#[ignore = "slow"]
fn every_bug_put_in_on_purpose_is_found() {
    seeds::find_bugs(&services::SIMULATION, &[], 0..SEEDS_TO_FIND_A_BUG);
}
