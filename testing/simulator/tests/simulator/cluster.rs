//! Random and fixed seeds of whole clusters.

use onefold_simulator::{
    Trace,
    cluster::{self, Sabotage},
};

use crate::seeds;

/// Seeds that the ordinary test run draws; `ONEFOLD_SIM_CLUSTER_SEEDS` overrides it.
const SEEDS: u64 = 4;

#[test]
fn random_seeds_hold_and_repeat() {
    let seeds = seeds::random("cluster", "ONEFOLD_SIM_CLUSTER_SEEDS", SEEDS);
    seeds::run_all(&cluster::SIMULATION, seeds);
}

/// The storms among the first seeds. They take a quarter of the time of the average seed.
fn short_seeds() -> impl Iterator<Item = u64> + Clone {
    (0..600).filter(|seed| cluster::is_short(*seed))
}

/// The same seeds in every run, so that a change which breaks them is seen at once.
#[test]
#[ignore = "slow"]
fn fixed_seeds_hold_and_look_everywhere_that_matters() {
    use cluster::Branch;
    let expected = [
        Branch::TwoLeaders,
        Branch::LogTruncated,
        Branch::SnapshotInstalled,
        Branch::SnapshotInPieces,
        Branch::SnapshotResumed,
        Branch::FedFromSpool,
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
    let seeds = [3, 7, 12, 17, 69].into_iter().chain(short_seeds());
    seeds::reach(&cluster::SIMULATION, seeds, &expected, |run, it| run.totals.coverage.count(it));
}

#[test]
fn different_seeds_are_different_runs() {
    let hash = |seed| {
        let report =
            cluster::SIMULATION.run(seed, None, Trace::hashed()).expect("a seed that holds");
        report.trace_hash
    };
    let hashes: Vec<u64> = short_seeds().take(2).map(hash).collect();
    assert_ne!(hashes[0], hashes[1]);
}

#[test]
#[ignore = "slow"]
fn every_bug_put_in_on_purpose_is_found() {
    let hints = [
        (Sabotage::ForgetVote, 33),
        (Sabotage::HardStateLostWithCompaction, 47),
        (Sabotage::ReorderWrites, 20),
        (Sabotage::JumpsEndSessions, 25),
        (Sabotage::SnapshotWithoutSessions, 7),
        (Sabotage::CompactBeforeSync, 11),
        (Sabotage::QuietIgnoresDown, 17),
        (Sabotage::CompactionTakesMore, 19),
    ];
    let others = (0..100).filter(|seed| !cluster::is_short(*seed));
    seeds::find_bugs(&cluster::SIMULATION, &hints, short_seeds().take(40).chain(others));
}

#[test]
fn scenarios_hold_and_repeat() {
    seeds::run_all(&cluster::SCENARIOS, 0..39);
}

#[test]
fn scenarios_find_the_bugs_that_random_faults_miss() {
    // The scenarios are in the order of their bugs.
    let hints: Vec<_> = cluster::SCENARIOS.bugs.iter().copied().zip(0..).collect();
    seeds::find_bugs(&cluster::SCENARIOS, &hints, 0..65);
}
