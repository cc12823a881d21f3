//! Random and fixed seeds of a namespace of several groups.

use onefold_simulator::buckets::{self, Branch};

use crate::seeds;

/// Seeds that the ordinary test run draws; `ONEFOLD_SIM_BUCKETS_SEEDS` overrides it.
const SEEDS: u64 = 3;

#[test]
fn random_seeds_hold_and_repeat() {
    let seeds = seeds::random("buckets", "ONEFOLD_SIM_BUCKETS_SEEDS", SEEDS);
    seeds::run_all(&buckets::SIMULATION, seeds);
}

#[test]
#[ignore = "slow"]
fn fixed_seeds_hold_and_look_everywhere_that_matters() {
    seeds::reach(&buckets::SIMULATION, 0..60, Branch::ALL, |run, it| run.totals.coverage.count(it));
}

#[test]
#[ignore = "slow"]
fn every_bug_put_in_on_purpose_is_found() {
    seeds::find_bugs(&buckets::SIMULATION, &[], 0..200);
}

/// Each bucket moves once, with a bounded number of messages; at rest the balancer asks each group once a round.
fn spreads(count: usize, groups: u8) {
    let spread = buckets::spread(count, groups).unwrap_or_else(|violation| panic!("{violation}"));
    let share = count / usize::from(groups);
    assert_eq!((spread.buckets[0], spread.moves), (0, count as u64), "{spread:?}");
    assert!(spread.buckets[1..].iter().all(|it| (share..=share + 1).contains(it)), "{spread:?}");
    assert!(spread.messages <= 29 * spread.moves, "{spread:?}");
    assert_eq!(spread.messages_at_rest, u64::from(groups) + 1);
}

#[test]
fn the_buckets_of_the_root_spread_over_new_groups() {
    spreads(300, 8);
}

#[test]
#[ignore = "slow"]
fn ten_thousand_buckets_spread_over_the_groups_of_500_nodes() {
    spreads(10_000, 166);
}

#[test]
fn a_bucket_has_its_group_to_itself_for_as_long_as_it_is_busy() {
    let counts = buckets::neighbours_of_a_busy_bucket();
    assert_eq!(counts.unwrap_or_else(|violation| panic!("{violation}")), [2, 1, 4]);
}
