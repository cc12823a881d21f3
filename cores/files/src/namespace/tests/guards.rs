//! Commands behind guards.

use super::*;
use crate::api::image::LoadStep;
use crate::namespace::GuardSwap;
use crate::namespace::guards::GUARDS_MAX;

/// Writes `next` into the file `out`, and into the owner's guard.
fn write(
    store: &mut Store,
    owner: u64,
    expected: Option<&'static str>,
    next: &'static str,
) -> Result<Reply, FilesError> {
    let put = Command::PutFile {
        bucket: BUCKET.into(),
        key: "out".into(),
        content: Content::inline(next.into()),
        etag: "e".into(),
        options: CreateOptions::default(),
    };
    let expected = expected.map(Bytes::from);
    let swap = GuardSwap { bucket: BUCKET.into(), owner, expected, next: next.into() };
    store.run(Command::Guarded { swap, command: put.into() })
}

#[test]
fn a_late_or_repeated_write_changes_nothing() {
    let mut store = with_bucket();
    write(&mut store, 7, None, "1").unwrap();
    write(&mut store, 7, Some("1"), "2").unwrap();
    for (expected, next) in [(None, "1"), (Some("1"), "2")] {
        let late = write(&mut store, 7, expected, next);
        assert!(matches!(late, Err(FilesError::PreconditionFailed { .. })), "{late:?}");
    }
    assert_eq!(store.query().file(BUCKET, "out").unwrap().content.inline, "2");
    write(&mut store, 8, None, "of another service").unwrap();
    assert_eq!(store.query().guard(BUCKET, 7).unwrap().unwrap(), "2");
    store.check();
}

#[test]
fn a_refused_write_leaves_its_guard() {
    let mut store = with_bucket();
    let quota = Quota { files: Some(0), ..Quota::default() };
    store.run(Command::SetQuota { bucket: BUCKET.into(), quota }).unwrap();
    write(&mut store, 7, None, "1").unwrap_err();
    assert_eq!(store.query().guard(BUCKET, 7), Ok(None));
}

#[test]
fn guards_are_in_an_image() {
    let mut source = with_bucket();
    write(&mut source, 7, None, "1").unwrap();
    let mut copy = Store::default();
    for step in source.steps("~new") {
        copy.load(0, step).unwrap();
    }
    copy.load(0, LoadStep::Reveal("~new".into(), BUCKET.into())).unwrap();
    assert_eq!(copy.query().guard(BUCKET, 7).unwrap().unwrap(), "1");
}

#[test]
fn the_guard_that_was_unused_for_longest_gives_way() {
    let mut store = with_bucket();
    for owner in 0..GUARDS_MAX as u64 {
        write(&mut store, owner, None, "1").unwrap();
    }
    write(&mut store, 0, Some("1"), "2").unwrap();
    write(&mut store, u64::MAX, None, "1").unwrap();
    let is_there = |owner| store.query().guard(BUCKET, owner).unwrap().is_some();
    assert_eq!([0, 1, 2].map(is_there), [true, false, true]);
}
