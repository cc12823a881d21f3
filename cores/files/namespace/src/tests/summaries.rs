//! Which of the groups that a bucket has left have to be asked about a command.

use onefold_types::{GroupId, SessionId, SessionTag};

use super::*;
use crate::{FORMER_MS, GroupCommand, ROOT, Route, SessionSummary};

const FIRST: GroupId = GroupId::of_namespace(1, 16);
const SECOND: GroupId = GroupId::of_namespace(2, 17);
const THIRD: GroupId = GroupId::of_namespace(3, 18);

const SESSION: SessionId = SessionId(7);

/// A root whose bucket is in the first group.
fn root() -> Store {
    let mut store = Store::default();
    let groups = vec![(FIRST, true), (SECOND, true), (THIRD, true)];
    store.run(GroupCommand::Enroll(groups).into()).unwrap();
    move_to(&mut store, FIRST);
    store
}

fn move_to(store: &mut Store, group: GroupId) -> Route {
    let generation = store.query().locate(BUCKET).unwrap().route.generation;
    let point = GroupCommand::Point { bucket: BUCKET.to_owned(), generation, group };
    store.run(point.into()).unwrap();
    store.query().locate(BUCKET).unwrap().route
}

/// The group has answered the session up to `sequence`.
fn summarize(store: &mut Store, group: GroupId, sequence: u64) {
    let as_of = store.query().locate(BUCKET).unwrap().as_of;
    let summary = SessionSummary::new([(SESSION, sequence)].into());
    store.run(GroupCommand::KeepSummary { group, as_of, summary }.into()).unwrap();
}

/// The groups beside the root that are asked about this command of the session.
fn asked(store: &Store, route: &Route, sequence: u64) -> Vec<GroupId> {
    let tag = SessionTag { session: SESSION, sequence, acknowledged_below: 0 };
    let mut groups = store.query().possible_answerers(BUCKET, route, tag).unwrap();
    groups.retain(|group| *group != ROOT);
    groups
}

#[test]
fn a_summary_holds_however_often_the_bucket_moves_on() {
    let mut store = root();
    move_to(&mut store, SECOND);
    summarize(&mut store, FIRST, 10);
    let cached = move_to(&mut store, THIRD);
    assert_eq!(asked(&store, &cached, 21), [SECOND], "the second group has no summary yet");
    summarize(&mut store, SECOND, 20);
    let latest = move_to(&mut store, ROOT);
    summarize(&mut store, THIRD, 20);
    assert!(asked(&store, &latest, 21).is_empty());
    assert!(asked(&store, &cached, 21).is_empty());
    assert_eq!(asked(&store, &latest, 10), [FIRST, SECOND, THIRD], "each may have answered it");

    store.time += FORMER_MS;
    store.run(GroupCommand::ExpireRoutes(vec![BUCKET.to_owned()]).into()).unwrap();
    assert!(store.keys_of(b't').is_empty(), "what was carried over goes with the route");
}

#[test]
fn a_summary_from_before_the_bucket_left_never_holds() {
    let mut store = root();
    summarize(&mut store, FIRST, 10);
    move_to(&mut store, SECOND);
    let route = move_to(&mut store, THIRD);
    assert_eq!(asked(&store, &route, 11), [FIRST, SECOND]);
}

#[test]
fn a_summary_does_not_hold_for_a_second_stay_in_its_group() {
    let mut store = root();
    move_to(&mut store, SECOND);
    summarize(&mut store, FIRST, 10);
    for group in [THIRD, FIRST, SECOND, THIRD] {
        move_to(&mut store, group);
    }
    let route = store.query().locate(BUCKET).unwrap().route;
    assert_eq!(asked(&store, &route, 11), [FIRST, SECOND]);
}

#[test]
fn moves_without_summaries_write_no_row_that_earlier_releases_lack() {
    let mut store = root();
    move_to(&mut store, SECOND);
    move_to(&mut store, THIRD);
    assert!(store.keys_of(b't').is_empty());
}
