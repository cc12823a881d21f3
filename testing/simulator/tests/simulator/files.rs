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
    let seeds = [0, 1, 2, 3, 6, 8, 20, 43, 87].into_iter().chain(0..200);
    seeds::reach(&files::SIMULATION, seeds, &expected, |run, branch| {
        run.totals.coverage.count(branch)
    });
}

/// Within so many seeds each must be found.
const SEEDS_TO_FIND_A_BUG: u64 = 200;

#[test]
fn every_bug_put_in_on_purpose_is_found() {
    let hints = [
        (Sabotage::UnfencedPrimary, 5),
        (Sabotage::LeaseIgnored, 28),
        (Sabotage::SilentReplicaKept, 2),
        (Sabotage::CollectedWhileHeld, 5),
        (Sabotage::CopyUnverified, 10),
        (Sabotage::ReadUnverified, 7),
        (Sabotage::ScrubSkipsData, 7),
        (Sabotage::CompactionMixesExtents, 14),
        (Sabotage::CompactionNotEntered, 3),
        (Sabotage::ZonesIgnored, 3),
        (Sabotage::DrainIgnored, 2),
        (Sabotage::MoveDropsFirst, 2),
        (Sabotage::UsageUnreported, 6),
    ];
    seeds::find_bugs(&files::SIMULATION, &hints, 0..SEEDS_TO_FIND_A_BUG);
}
