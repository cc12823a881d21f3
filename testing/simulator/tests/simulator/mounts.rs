//! Random and fixed seeds of two mounts and an S3 client.

use onefold_simulator::mounts::{self, Branch};

use crate::seeds;

/// Seeds that the ordinary test run draws; `ONEFOLD_SIM_MOUNTS_SEEDS` overrides it.
const SEEDS: u64 = 3;

#[test]
fn random_seeds_hold_and_repeat() {
    seeds::run_all(&mounts::SIMULATION, seeds::random("mounts", "ONEFOLD_SIM_MOUNTS_SEEDS", SEEDS));
}

#[test]
fn fixed_seeds_hold_and_look_everywhere_that_matters() {
    seeds::reach(&mounts::SIMULATION, 0..20, Branch::ALL, |run, it| run.totals.coverage.count(it));
}

#[test]
fn every_bug_put_in_on_purpose_is_found() {
    seeds::find_bugs(&mounts::SIMULATION, &[], 0..50);
}
