//! Random and fixed seeds of the write path of files.

use onefold_simulator::files::{self, Branch, Sabotage};

use crate::seeds;

/// Seeds that the ordinary test run draws; `ONEFOLD_SIM_FILES_SEEDS` overrides it.
const SEEDS: u64 = 8;

#[test]
fn random_seeds_hold_and_repeat() {
    let seeds = seeds::random("files", "ONEFOLD_SIM_FILES_SEEDS", SEEDS);
    seeds::run_all(&files::SIMULATION, seeds);
}

/// The same seeds in every run, so that a change which breaks them is seen at once.
#[test]
#[ignore = "slow"]
fn fixed_seeds_hold_and_look_everywhere_that_matters() {
    let expected = [
        Branch::AppendedElsewhere,
        Branch::FencedInTheMiddle,
        Branch::FencedAfterFailure,
        Branch::SealedShorter,
        Branch::SealedOnFewer,
        Branch::DamageFound,
        Branch::ReplicaRestored,
        Branch::ReplicaAdopted,
        Branch::ReplicaCopied,
        Branch::ReplicaRemoved,
        Branch::Collected,
        Branch::TwoLeaders,
        Branch::RetryAnswered,
        Branch::ReadElsewhere,
        Branch::LastReplicaCopied,
        Branch::LostWriteRefused,
        Branch::StripeWritten,
        Branch::SealedBeyondFragment,
        Branch::Recoded,
        Branch::Decoded,
        Branch::FragmentEntered,
        Branch::ReadDegraded,
        Branch::ScrubFoundDamage,
        Branch::Compacted,
        Branch::CompactedInVain,
        Branch::CompactedCollected,
        Branch::MovedApart,
        Branch::MovedForBalance,
        Branch::MovedToNewNode,
        Branch::Evacuated,
        Branch::RecodedToEvacuate,
        Branch::NodeLeft,
        Branch::LossLogged,
        Branch::LossCleared,
    ];
    let seeds = [0, 1, 2, 3, 6, 8, 11, 18, 20, 87].into_iter().chain(0..200);
    seeds::reach(&files::SIMULATION, seeds, &expected, |run, branch| {
        run.totals.coverage.count(branch)
    });
}

/// Within so many seeds each must be found.
const SEEDS_TO_FIND_A_BUG: u64 = 200;

#[test]
#[ignore = "slow"]
fn every_bug_put_in_on_purpose_is_found() {
    let hints = [
        (Sabotage::SyncRetried, 3),
        (Sabotage::LeaseIgnored, 28),
        (Sabotage::SealBelowCommitted, 4),
        (Sabotage::SilentReplicaKept, 3),
        (Sabotage::StaleReplicaTaken, 3),
        (Sabotage::CollectedWhileHeld, 99),
        (Sabotage::CopyUnverified, 14),
        (Sabotage::ReadUnverified, 18),
        (Sabotage::SwitchBeforeSync, 7),
        (Sabotage::FragmentsOnOneDisk, 17),
        (Sabotage::WrongDecoding, 7),
        (Sabotage::AckBeforeParity, 3),
        (Sabotage::ScrubSkipsData, 39),
        (Sabotage::CompactionMixesExtents, 18),
        (Sabotage::ZonesIgnored, 3),
        (Sabotage::DrainIgnored, 3),
        (Sabotage::UsageUnreported, 78),
        (Sabotage::SpareFilesUnlisted, 3),
    ];
    assert!(hints.iter().all(|(_, seed)| has_digests(*seed)));
    let with_digests = (0..SEEDS_TO_FIND_A_BUG).filter(|seed| has_digests(*seed));
    seeds::find_bugs(&files::SIMULATION, &hints, with_digests);
}

/// Other worlds have whole reports, at first or for good.
fn has_digests(seed: u64) -> bool {
    seed % 5 >= 2
}

/// The one bug that spoils the list of a node's files, which these worlds send in another way.
#[test]
#[ignore = "slow"]
fn a_stale_replica_is_found_with_whole_reports_too() {
    let with_reports = (0..SEEDS_TO_FIND_A_BUG).step_by(5);
    assert!(files::SIMULATION.find_among(Sabotage::StaleReplicaTaken, with_reports).is_some());
}
