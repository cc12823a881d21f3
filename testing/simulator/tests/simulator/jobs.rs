//! Random and fixed seeds of MapReduce.

use onefold_simulator::jobs::{Branch, FaultKind, SIMULATION};

use crate::seeds;

/// Seeds that the ordinary test run draws; `ONEFOLD_SIM_JOBS_SEEDS` overrides it.
const SEEDS: u64 = 200;

#[test]
fn random_seeds_hold_and_repeat() {
    seeds::run_all(&SIMULATION, seeds::random("jobs", "ONEFOLD_SIM_JOBS_SEEDS", SEEDS));
}

#[test]
fn fixed_seeds_hold_and_look_everywhere_that_matters() {
    seeds::reach(&SIMULATION, 0..200, Branch::ALL, |run, it| run.totals.coverage.count(it));
    seeds::reach(&SIMULATION, 0..200, FaultKind::ALL, |run, it| run.totals.faults.count(it));
}

#[test]
fn every_bug_put_in_on_purpose_is_found() {
    seeds::find_bugs(&SIMULATION, &[], 0..200);
}
