//! Random and fixed seeds of whole clusters.

use onefold_simulator::{
    Trace,
    cluster::{self, Sabotage},
};

use crate::seeds;

/// Seeds that the ordinary test run draws; `ONEFOLD_SIM_CLUSTER_SEEDS` overrides it.
const SEEDS: u64 = 20;

#[test]
fn random_seeds_hold_and_repeat() {
    let seeds = seeds::random("cluster", "ONEFOLD_SIM_CLUSTER_SEEDS", SEEDS);
    seeds::run_all(&cluster::SIMULATION, seeds);
}

/// The same seeds in every run, so that a change which breaks them is seen at once. What they reach
/// says that the world still looks where it should.
#[test]
fn fixed_seeds_hold_and_look_everywhere_that_matters() {
    use cluster::Branch;
    let totals = seeds::run_once(&cluster::SIMULATION, 0..40);
    let expected = [
        Branch::TwoLeaders,
        Branch::LogTruncated,
        Branch::SnapshotInstalled,
        Branch::SnapshotInPieces,
        Branch::SnapshotResumed,
        Branch::AppliedAgain,
        Branch::LeaseRead,
        Branch::FollowerRead,
        Branch::RetryAnswered,
        Branch::OutcomeUnknown,
        Branch::JointLeft,
        Branch::LearnerPromoted,
        Branch::WipedReplaced,
        Branch::WokeByDown,
        Branch::QuietLeaderReplaced,
        Branch::DivergenceRebuilt,
    ];
    let missed = expected.into_iter().filter(|&branch| totals.coverage.count(branch) == 0);
    let missed: Vec<_> = missed.map(Branch::name).collect();
    assert!(missed.is_empty(), "never: {missed:?}");
}

#[test]
fn different_seeds_are_different_runs() {
    let hash = |seed| {
        let report = cluster::run(seed, None, Trace::hashed()).expect("a seed that holds");
        report.trace_hash
    };
    assert_ne!(hash(0), hash(1));
}

/// Within so many seeds each must be found.
const SEEDS_TO_FIND_A_BUG: u64 = 100;

#[test]
fn every_bug_put_in_on_purpose_is_found() {
    let hints = [
        (Sabotage::ForgetVote, 5),
        (Sabotage::HardStateLostWithCompaction, 38),
        (Sabotage::ReorderWrites, 20),
        (Sabotage::QuietIgnoresDown, 6),
        (Sabotage::CompactionTakesMore, 5),
        (Sabotage::JumpsEndSessions, 27),
        (Sabotage::StallEndsLeases, 27),
        (Sabotage::WatchForgetsAtElection, 7),
        (Sabotage::BookmarkAhead, 5),
    ];
    seeds::find_bugs(&cluster::SIMULATION, &hints, SEEDS_TO_FIND_A_BUG);
}

#[test]
fn scenarios_hold_and_repeat() {
    seeds::run_all(&cluster::SCENARIOS, 0..21);
}

#[test]
fn scenarios_find_the_bugs_that_random_faults_miss() {
    // The scenarios are in the order of their bugs.
    let hints: Vec<_> = cluster::SCENARIOS.bugs.iter().copied().zip(0..).collect();
    seeds::find_bugs(&cluster::SCENARIOS, &hints, 35);
}
