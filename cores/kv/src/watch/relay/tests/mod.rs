//! A relay against a replica's hub: under random writes, watches and faults, and case by case.
#![allow(clippy::unwrap_used, reason = "a test that cannot go on fails")]

mod replica;
mod world;

use std::task::Waker;
use std::time::Duration;

use bytes::Bytes;
use onefold_types::{NodeId, Revision, Term};

use self::replica::Replica;
use self::world::{Fate, Tally, World, user};
use super::{Holder, LINGER, NARROWING_INTERVAL, RelayedWatch, Step, WatchRelay};
use crate::store::Change;
use crate::watch::{Found, Pulled, SharedHub, WatchCursor, WatchUpdate};
use crate::{
    AuthChange, Caller, DeleteRangeRequest, Operation, PutRequest, TxnRequest, WatchFilters,
    WatchRequest,
};

const SEEDS: u64 = 60;
const STEPS: usize = 1_000;
const WATCHERS_MAX: usize = 6;

/// Keys are two digits.
const KEYS: u64 = 60;

/// SplitMix64.
struct Random(u64);

impl Random {
    fn below(&mut self, bound: u64) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut mixed = (self.0 ^ (self.0 >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        (mixed ^ (mixed >> 31)) % bound
    }

    fn index(&mut self, length: usize) -> usize {
        self.below(length as u64) as usize
    }

    fn one_in(&mut self, count: u64) -> bool {
        self.below(count) == 0
    }

    /// The prefix of ten keys.
    fn prefix(&mut self) -> String {
        self.below(KEYS / 10).to_string()
    }
}

fn put(key: u64) -> PutRequest {
    PutRequest::new(format!("{:02}", key % KEYS), "value")
}

/// Puts consecutive keys in one revision.
fn put_many(first: u64, count: u64) -> TxnRequest {
    let success = (first..first + count).map(put).map(Operation::Put).collect();
    TxnRequest { success, ..TxnRequest::default() }
}

fn one_key(key: impl Into<Bytes>) -> WatchRequest {
    WatchRequest { key: key.into(), ..WatchRequest::default() }
}

/// A world whose parts have about four events, and whose relay keeps revisions of about eight.
fn small_world() -> World {
    let mut world = World::new();
    world.relay.part_bytes_max = 1_000;
    world.relay.revision_bytes_max = 1_500;
    world
}

fn change_store(world: &mut World, random: &mut Random) {
    match random.below(100) {
        0..50 => world.write(put(random.below(KEYS))),
        50..70 => world.write(put_many(random.below(KEYS), 2 + random.below(20))),
        70..80 => world.write(DeleteRangeRequest::prefix(random.prefix())),
        80..92 => {
            let newest = world.reference.revision().get();
            world.compact(Revision(newest.saturating_sub(random.below(4))));
        }
        92..99 => world.change_auth(AuthChange::RoleAdd { name: random.below(9999).to_string() }),
        _ => world.revoke(),
    }
}

fn begin_watch(world: &mut World, random: &mut Random) {
    let span = match random.below(10) {
        0 => WatchRequest::prefix(""),
        1..5 => WatchRequest::prefix(random.prefix()),
        _ => one_key(put(random.below(KEYS)).key),
    };
    let around_newest = world.reference.revision().get() + 3;
    let named = Revision(around_newest.saturating_sub(random.below(12)).max(2));
    let is_from_now = random.one_in(2);
    let request = WatchRequest {
        from_revision: if is_from_now { Revision::ZERO } else { named },
        filters: WatchFilters { no_put: random.one_in(8), no_delete: random.one_in(8) },
        prev_kv: random.one_in(2),
        ..span
    };
    let caller = if random.one_in(2) { user() } else { Caller::Trusted };
    let is_new = is_from_now || !random.one_in(4);
    world.watch(request, caller, is_new.then(|| random.index(3)));
}

fn change_holders(world: &mut World, random: &mut Random) {
    if random.one_in(4) {
        world.relay.set_own_holder();
        return;
    }
    let mut nodes = vec![NodeId(0), NodeId(1), NodeId(2)];
    nodes.rotate_left(random.index(3));
    nodes.truncate(2 + random.index(2));
    world.relay.set_holders(nodes);
}

fn strike(world: &mut World, random: &mut Random) {
    let replica = random.index(3);
    match random.below(3) {
        0 => world.replicas[replica].is_cut_off = random.one_in(3),
        1 => world.replicas[replica].is_silent = random.one_in(3),
        _ => world.install_snapshot(replica),
    }
}

/// With faults, rings are also short. Each step checks the watch that it concerns.
fn run(seed: u64, has_faults: bool) -> Tally {
    println!("seed {seed}");
    let random = &mut Random(seed);
    let mut world = small_world();
    if has_faults {
        world.relay.hub.keep_at_most(1 + random.index(8));
        for replica in &world.replicas {
            replica.feed.with(|hub| hub.keep_at_most(random.index(8)));
        }
    }
    for _ in 0..STEPS {
        world.now += Duration::from_millis(random.below(200));
        let watchers = world.watchers.len();
        match random.below(100) {
            0..8 => change_store(&mut world, random),
            8..22 => world.follow(random.index(3), 1 + random.index(6)),
            22..26 if watchers < WATCHERS_MAX => begin_watch(&mut world, random),
            26..28 if watchers > 0 => world.unwatch(random.index(watchers)),
            28 => change_holders(&mut world, random),
            29 => {
                world.relay.hurry();
            }
            30..32 if has_faults => strike(&mut world, random),
            32..55 if watchers > 0 => world.advance_watcher(random.index(watchers)),
            _ => world.advance_call(Fate {
                is_wait_over: random.one_in(4),
                is_lost: has_faults && random.one_in(30),
                is_unnoticed: random.one_in(2),
            }),
        }
    }
    // The holder that is asked first may stay cut off, and the second silent.
    for (index, replica) in world.replicas.iter_mut().enumerate() {
        replica.is_cut_off = has_faults && index == 0 && random.one_in(2);
        replica.is_silent = has_faults && index == 1 && random.one_in(2);
    }
    world.relay.set_holders([0, 1, 2].map(NodeId).into());
    world.settle();
    world.tally
}

#[test]
fn under_faults_a_watch_is_told_what_a_replica_tells_and_only_while_it_may() {
    let tallies: Vec<Tally> = (0..SEEDS).map(|seed| run(seed, true)).collect();
    assert!(tallies.iter().any(|tally| tally.events > 100), "{tallies:?}");
    assert!(tallies.iter().any(|tally| tally.overtaken > 0), "{tallies:?}");
    assert!(tallies.iter().any(|tally| tally.denied > 0), "{tallies:?}");
}

#[test]
fn no_compaction_ends_a_watch_while_the_rings_of_the_holders_reach_back() {
    for seed in 0..SEEDS {
        assert_eq!(run(seed, false).overtaken, 0);
    }
}

#[test]
fn idle_watches_cost_neither_calls_nor_events_and_outlive_compactions() {
    let mut world = World::new();
    world.settle();
    for number in 0..200 {
        world.watch(one_key(format!("idle/{number}")), user(), Some(0));
    }
    let calls_before = world.relay.status().calls_total;
    for key in 0..3 {
        world.write(put_many(key, 9));
        world.write(put(key));
        world.compact(world.reference.revision());
        world.settle();
    }
    let status = world.relay.status();
    assert_eq!(status.watches, 200);
    assert_eq!(status.events_total + status.history_reads_total, 0);
    assert!(status.calls_total - calls_before < 10, "{status:?}");
}

#[test]
fn a_watch_from_the_past_is_served_from_the_ring_where_that_has_its_span() {
    let mut world = World::new();
    world.settle();
    world.watch(WatchRequest::prefix("0"), Caller::Trusted, Some(0));
    world.write(put_many(9, 2));
    world.settle();
    for (key, history_reads) in [("09", 0), ("10", 1)] {
        let request = WatchRequest { from_revision: Revision(2), ..one_key(key) };
        world.watch(request, Caller::Trusted, Some(0));
        world.settle();
        assert_eq!(world.watchers.last().unwrap().told.len(), 1);
        assert_eq!(world.relay.status().history_reads_total, history_reads);
    }
}

#[test]
fn a_large_revision_comes_in_parts_and_only_the_watches_that_it_touches_read_it() {
    let mut world = small_world();
    world.settle();
    world.watch(WatchRequest::prefix(""), Caller::Trusted, Some(0));
    world.watch(one_key("quiet"), Caller::Trusted, Some(0));
    world.write(put_many(0, KEYS));
    world.settle();
    let status = world.relay.status();
    assert_eq!(world.watchers[0].told.len() as u64, KEYS);
    assert_eq!(status.history_reads_total, 1);
    assert!(status.calls_total > 5, "{status:?}");
}

#[test]
fn a_large_value_that_was_replaced_while_nobody_watched_is_told_all_the_same() {
    let large = Bytes::from(vec![7; 600]);
    let mut replica = Replica::new();
    let write = PutRequest::new("key", large.clone()).encode();
    replica.apply(&write);
    replica.apply(&write);
    let request = WatchRequest { from_revision: Revision(3), prev_kv: true, ..one_key("key") };
    let mut cursor = WatchCursor::new(replica.feed.clone(), request, usize::MAX);
    let from_history = cursor.next(&replica.space.snapshot()).unwrap();
    assert_eq!(from_history[0].prev_kv.as_ref().unwrap().value, large);

    replica.apply(&write);
    let WatchUpdate::Fresh(fresh) = cursor.look(Waker::noop()) else {
        panic!("a revision that is watched comes from the ring");
    };
    assert_eq!(fresh.events().next().unwrap().prev_kv.unwrap().value, large);
}

#[test]
fn a_holder_without_a_leader_is_left_and_so_is_a_silent_one() {
    let mut world = World::new();
    world.settle();
    world.watch(WatchRequest::prefix(""), Caller::Trusted, Some(0));
    world.replicas[0].is_cut_off = true;
    world.replicas[1].is_silent = true;
    world.write(put(1));
    world.settle();
    assert_eq!(world.watchers[0].told.len(), 1);
    assert_eq!(world.relay.holders()[0], Holder::Node(NodeId(2)));
    assert!(world.relay.status().has_leader);
}

#[test]
fn a_holder_with_a_leader_is_left_when_it_stands_still_before_what_clients_know() {
    let mut world = World::new();
    world.settle();
    world.watch(WatchRequest::prefix(""), Caller::Trusted, Some(0));
    world.write(put(1));
    world.follow(1, usize::MAX);
    world.relay.set_seen(world.reference.revision());
    for _ in 0..100 {
        world.now += Duration::from_millis(100);
        world.advance_call(Fate { is_wait_over: true, ..Fate::default() });
    }
    assert_eq!(world.relay.status().revision, world.reference.revision());
    assert_eq!(world.relay.holders()[0], Holder::Node(NodeId(1)));
}

#[test]
fn a_holder_that_has_compacted_ends_no_watch_while_another_has_the_revisions() {
    let mut world = World::new();
    world.settle();
    world.watch(one_key("quiet"), Caller::Trusted, Some(0));
    world.write(put(1));
    world.write(put(2));
    world.compact(world.reference.revision());
    world.install_snapshot(0);
    world.install_snapshot(1);
    world.settle();
    assert_eq!(world.watchers.len(), 1);
}

#[test]
fn spans_that_never_stop_coming_do_not_hold_up_events() {
    let mut world = World::new();
    world.settle();
    world.watch(one_key("01"), Caller::Trusted, Some(0));
    world.write(put(1));
    world.replicate();
    for number in 100..300 {
        let request = WatchRequest { range_end: format!("x{number}").into(), ..one_key("x") };
        world.watch(request, Caller::Trusted, Some(0));
        world.advance_call(Fate::default());
    }
    assert_eq!(world.relay.status().revision, world.reference.revision());
}

#[test]
fn the_cover_gives_up_the_spans_of_watches_that_have_ended() {
    let mut world = World::new();
    for key in ["a", "c"] {
        world.watch(one_key(key), Caller::Trusted, Some(0));
    }
    world.unwatch(0);
    world.now += 2 * NARROWING_INTERVAL;
    world.settle();
    assert!(world.relay.cover.contains(b"c") && !world.relay.cover.contains(b"a"));
}

#[test]
fn a_store_that_was_set_back_ends_the_watches() {
    let mut relay = WatchRelay::default();
    let mut watch = relay.watch(one_key("a"), &Caller::Trusted, None, 1);
    let errand = relay.next_errand(Duration::ZERO).unwrap();
    let pulled = Pulled { term: Term(1), has_leader: true, found: Found::SetBack(Revision(3)) };
    relay.heard(&errand, Some(pulled), Duration::ZERO);
    assert!(is_compacted(&mut relay, &mut watch));
    assert!(!relay.keep());
}

fn is_compacted(relay: &mut WatchRelay, watch: &mut RelayedWatch) -> bool {
    matches!(relay.step(watch, Waker::noop()), Ok(Step::Compacted(_)))
}

/// Lets the subscription make some calls, unless it ends.
fn pull_for_a_while(world: &mut World) {
    for _ in 0..20 {
        if world.relay.keep() {
            world.advance_call(Fate { is_wait_over: true, ..Fate::default() });
        }
    }
}

#[test]
fn a_load_ends_the_watches_whatever_its_revision_and_however_the_holders_learn_of_it() {
    for revision in [2, 3, 9].map(Revision) {
        for is_by_snapshot in [false, true] {
            let mut world = World::new();
            world.write(put(0));
            world.write(put(1));
            world.settle();
            let mut watch = world.relay.watch(one_key("quiet"), &Caller::Trusted, None, 1);
            pull_for_a_while(&mut world);
            assert!(!is_compacted(&mut world.relay, &mut watch));

            world.load(revision);
            if is_by_snapshot {
                for replica in 0..world.replicas.len() {
                    world.install_snapshot(replica);
                }
            }
            world.replicate();
            pull_for_a_while(&mut world);
            assert!(is_compacted(&mut world.relay, &mut watch), "{revision}, {is_by_snapshot}");
        }
    }
}

#[test]
fn a_holder_that_has_yet_to_apply_a_load_is_not_believed() {
    let mut world = World::new();
    world.write(put_many(0, 2));
    for key in 0..5 {
        world.write(put(key));
    }
    world.replicate();
    world.replicas[0].is_cut_off = true;
    world.load(Revision(3));
    world.replicate();

    let span = WatchRequest::prefix("").span();
    let current = world.replicas[1].admit(&Caller::Trusted, &span).unwrap();
    world.relay.check_admission(&current, Revision::ZERO).unwrap();
    let outdated = world.replicas[0].admit(&Caller::Trusted, &span).unwrap();
    assert!(world.relay.is_outdated(&outdated));
    assert!(world.relay.check_admission(&outdated, Revision::ZERO).is_err());

    pull_for_a_while(&mut world);
    assert!(world.relay.keep());
    assert_eq!(world.relay.header().revision, Revision(3));
}

#[test]
fn a_watch_from_a_replica_that_left_before_a_load_does_not_go_on() {
    let mut world = World::new();
    world.load(Revision(9));
    world.settle();
    for (loads, is_over) in [(0, true), (1, false)] {
        let mut watch = world.relay.watch(one_key("a"), &Caller::Trusted, None, 1);
        world.relay.check_resumed(&mut watch, loads);
        assert_eq!(is_compacted(&mut world.relay, &mut watch), is_over);
    }
}

/// The relay has heard of later revisions than its hub's from an admission, and the store has lost them since.
fn world_set_back_to_the_hub() -> World {
    let mut world = World::new();
    world.write(put(0));
    world.settle();
    let hub_revision = world.relay.status().revision;
    world.write(put(1));
    world.write(put(2));
    world.follow(1, usize::MAX);
    world.watch(WatchRequest::prefix(""), Caller::Trusted, Some(1));
    world.set_back(hub_revision);
    world.replicate();
    assert!(world.relay.header().revision > hub_revision);
    world
}

#[test]
fn a_pull_finds_out_that_the_store_has_lost_what_only_an_admission_has_told() {
    let mut world = world_set_back_to_the_hub();
    pull_for_a_while(&mut world);
    assert!(!world.relay.keep());
}

#[test]
fn no_watch_begins_after_a_revision_that_the_leader_says_is_lost() {
    let mut world = world_set_back_to_the_hub();
    let known = world.relay.header().revision;
    let span = WatchRequest::prefix("").span();

    world.replicas[0].is_cut_off = true;
    let unconfirmed = world.replicas[0].admit(&Caller::Trusted, &span).unwrap();
    assert!(world.relay.check_admission(&unconfirmed, known).is_ok(), "it may merely lag");

    let confirmed = world.replicas[1].admit(&Caller::Trusted, &span).unwrap();
    assert!(world.relay.check_admission(&confirmed, confirmed.header.revision).is_ok());
    assert!(world.relay.check_admission(&confirmed, known).is_err());
    assert!(!world.relay.keep());
}

#[test]
fn a_subscription_ends_a_while_after_its_last_watch() {
    let mut relay = WatchRelay::default();
    let watch = relay.watch(one_key("a"), &Caller::Trusted, None, 1);
    assert!(relay.next_errand(5 * LINGER).is_some());
    relay.unwatch(&watch);
    assert!(relay.next_errand(6 * LINGER).is_some());
    assert!(relay.next_errand(7 * LINGER).is_none());
}
