//! Random and fixed seeds of two mounts and an S3 client.

use onefold_simulator::Trace;
use onefold_simulator::mounts::{self, Branch, Sabotage};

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
#[ignore = "slow"]
fn every_bug_put_in_on_purpose_is_found() {
    seeds::find_bugs(&mounts::SIMULATION, &[], 0..50);
}

#[test]
fn the_invariants_of_a_mount_are_checked_after_each_step() {
    let run = mounts::SIMULATION.run(0, Some(Sabotage::OpenInodeForgotten), Trace::hashed());
    let failure = run.expect_err("the bug is found");
    assert_eq!(failure.violation.detail, "a handle keeps its inode in the table");
}
