//! What expires, and what does not, while the clocks show another time than the one that is trusted.

use onefold_types::ClusterTime;

use super::*;
use crate::{Chore, ROOT};

const HOUR_MS: u64 = 3_600_000;
const GRACE: core::time::Duration = core::time::Duration::from_millis(HOUR_MS);
const TODAY_MS: u64 = 500_000 * HOUR_MS;
const NEXT_YEAR_MS: u64 = TODAY_MS + 9000 * HOUR_MS;

fn time(steady_ms: u64, clocks_ms: u64) -> ClusterTime {
    ClusterTime::new(Timestamp(steady_ms), Timestamp(clocks_ms), true)
}

/// Runs what the leader would, with a grace of an hour. Says how many removed files and unused chunks are left.
fn tidy(store: &mut Store, now: ClusterTime) -> (usize, usize) {
    tidy_by(store, now, Chore::Collect(GRACE))
}

fn tidy_by(store: &mut Store, now: ClusterTime, collect: Chore) -> (usize, usize) {
    for chore in [Chore::Purge(GRACE), collect] {
        // The state machine has to hold even if the leader asks by its clocks alone.
        let eager = chore.step(&store.query(), now.latest().into()).unwrap();
        let Some(command) = chore.step(&store.query(), now).unwrap().or(eager) else { continue };
        let mut overlay = Overlay::new(&store.table);
        state::apply_in(ROOT, (TERM, now), &mut overlay, &command.encode()).unwrap().unwrap();
        store.table.write(overlay.into_batch(b"")).unwrap();
        store.check();
    }
    (store.query().counters().unwrap().removed.files as usize, store.keys_of(b'G').len())
}

/// One removed file and one unused chunk, both of this date.
fn with_leftovers(date_ms: u64) -> Store {
    let mut store = with_bucket();
    store.time = date_ms;
    store.put("a", Content::inline(Bytes::from_static(b"a"))).unwrap();
    let keys = vec!["a".to_owned()];
    store.run(Command::Remove { bucket: BUCKET.into(), keys, removal: Removal::Undoable }).unwrap();
    let chunk = store.allocate(&[1]);
    store.seal(chunk, 50, &[1]).unwrap();
    store
}

#[test]
fn a_removed_file_stays_until_both_times_say_so_and_an_unused_chunk_until_the_steady_one_does() {
    let mut store = with_leftovers(TODAY_MS);
    assert_eq!(tidy(&mut store, time(TODAY_MS + 100, TODAY_MS + HOUR_MS / 2)), (1, 1));
    assert_eq!(tidy(&mut store, time(TODAY_MS + 100, NEXT_YEAR_MS)), (1, 1));
    assert_eq!(tidy(&mut store, time(NEXT_YEAR_MS, TODAY_MS + 100)), (1, 0));
    assert_eq!(tidy(&mut store, time(TODAY_MS + 2 * HOUR_MS, NEXT_YEAR_MS)), (0, 0));
}

#[test]
fn a_chunk_that_became_unused_during_a_doubt_waits_one_grace_and_no_probation() {
    let mut store = with_leftovers(NEXT_YEAR_MS);
    let after = |passed_ms: u64| time(TODAY_MS + passed_ms, NEXT_YEAR_MS + passed_ms);
    assert_eq!(tidy(&mut store, after(HOUR_MS / 2)), (1, 1));
    assert_eq!(tidy(&mut store, after(2 * HOUR_MS)), (1, 0));
}

#[test]
fn what_wrong_clocks_dated_in_the_future_gets_one_grace_from_their_correction() {
    let mut store = with_leftovers(NEXT_YEAR_MS);
    let at = |minutes: u64| time(TODAY_MS + minutes * 60_000, TODAY_MS + minutes * 60_000);
    assert_eq!(tidy(&mut store, at(0)), (1, 1));
    assert_eq!(tidy(&mut store, at(59)), (1, 1));
    assert_eq!(tidy(&mut store, at(61)), (0, 0));
}

#[test]
fn a_cluster_that_lacks_room_collects_by_clocks_that_are_ahead_and_still_gives_a_grace() {
    let mut store = with_leftovers(TODAY_MS);
    let early = Chore::CollectEarly(GRACE);
    assert_eq!(tidy_by(&mut store, time(TODAY_MS + 100, TODAY_MS + HOUR_MS / 2), early), (1, 1));
    assert_eq!(tidy_by(&mut store, time(TODAY_MS + 100, TODAY_MS + 2 * HOUR_MS), early), (1, 0));
}
