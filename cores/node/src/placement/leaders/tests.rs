#![allow(clippy::unwrap_used)]

use alloc::string::ToString;

use super::*;
use crate::placement::Planner;
use crate::placement::testing::{in_zones, take, view, voters};

/// A node in each of the zones a, b and c, of which c is far. Node 3 leads all of the cluster's own groups.
fn three_zones() -> World {
    let mut world = in_zones("abc");
    for (from, to, milliseconds) in [("a", "b", 40), ("a", "c", 120), ("b", "c", 120)] {
        let row = world.zones.distances.entry(from.to_string()).or_default();
        row.insert(to.to_string(), Duration::from_millis(milliseconds));
    }
    world.groups = Vec::from_iter((1..=3).map(|group| view(group, 3, voters(&[1, 2, 3]))));
    world.hosted = 3;
    world
}

fn leaders_after(world: &mut World, rounds: usize) -> Vec<u64> {
    let mut planner = Planner::default();
    for _ in 0..rounds {
        for step in planner.plan(world) {
            take(world, &step);
        }
    }
    world.groups.iter().map(|view| view.leader.get()).collect()
}

fn prefer(world: &mut World, preferred: &[(&str, &[&str])], buckets: &[&str]) {
    let mut rules = ZoneRules::default();
    for (subject, zones) in preferred {
        let zones = zones.iter().map(ToString::to_string).collect();
        rules.preferred.insert(ZoneSubject::parse(subject).unwrap(), zones);
    }
    let buckets = buckets.iter().map(|bucket| (bucket.to_string(), GroupId::NAMESPACE)).collect();
    world.heed(&rules, &Catalog::default(), &buckets);
}

fn reason(world: &World, group: GroupId) -> Option<String> {
    Some(misplacement(world, world.group(group)?, String::new)?.reason)
}

#[test]
fn leaders_leave_the_zone_where_commits_are_slow_and_are_spread_over_the_others() {
    let mut leaders = leaders_after(&mut three_zones(), 100);
    leaders.sort_unstable();
    leaders.dedup();
    assert_eq!(leaders, [1, 2]);
}

#[test]
fn without_the_second_near_zone_the_far_one_is_as_good() {
    let mut world = three_zones();
    world.up.remove(&NodeId(2));
    assert!(leaders_after(&mut world, 100).contains(&3));
}

#[test]
fn leaders_go_to_the_first_preferred_zone_that_can_lead_and_return() {
    let mut world = three_zones();
    prefer(&mut world, &[("cluster", &["a", "b"]), ("keyspace/default", &["c"])], &[]);
    world.up.remove(&NodeId(1));
    assert_eq!(leaders_after(&mut world, 100), [2, 3, 2]);
    assert_eq!(reason(&world, GroupId::SYSTEM).unwrap(), "node 1 does not answer");
    assert_eq!(reason(&world, GroupId::KV), None);

    world.up.insert(NodeId(1));
    world.held.insert(GroupId::NAMESPACE);
    assert_eq!(leaders_after(&mut world, 100), [1, 3, 2]);
    assert!(reason(&world, GroupId::NAMESPACE).unwrap().contains("on purpose"));
}

#[test]
fn the_first_bucket_of_a_group_has_its_way_and_the_dispute_is_told() {
    let mut world = three_zones();
    prefer(&mut world, &[("bucket/one", &["b"]), ("bucket/two", &["a"])], &["one", "two"]);
    assert_eq!(leaders_after(&mut world, 100)[2], 2);
    assert!(reason(&world, GroupId::NAMESPACE).unwrap().contains("different zones"));
}

#[test]
fn a_tie_breaker_hands_over_at_once_even_what_was_pinned() {
    let mut world = three_zones();
    world.zones.distances.clear();
    world.held = world.groups.iter().map(|view| view.group).collect();
    let rules = ZoneRules { tie_breaker: Some("c".to_string()), ..ZoneRules::default() };
    world.heed(&rules, &Catalog::default(), &BTreeMap::new());
    assert!(!leaders_after(&mut world, 1).contains(&3));
    world.held.clear();
    assert!(!leaders_after(&mut world, 100).contains(&3));
}
