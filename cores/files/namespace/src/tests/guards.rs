//! Commands behind guards.

use onefold_files_api::image::LoadStep;

use super::*;
use crate::guards::GUARDS_MAX;
use crate::{GuardSwap, Presumption};

fn put(text: &'static str) -> Command {
    Command::PutFile {
        bucket: BUCKET.into(),
        key: "out".into(),
        content: Content::inline(text.into()),
        etag: "e".into(),
        options: CreateOptions::default(),
    }
}

/// Writes `next` into the file `out`, and into the owner's guard.
fn write(
    store: &mut Store,
    owner: u64,
    expected: Option<&'static str>,
    next: &'static str,
) -> Result<Reply, FilesError> {
    let expected = expected.map(Bytes::from);
    let swap = GuardSwap { bucket: BUCKET.into(), owner, expected, next: next.into() };
    store.run(Command::Guarded { swap, command: put(next).into() })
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

#[test]
fn a_full_group_refuses_a_guarded_write_and_takes_a_guarded_removal() {
    let adds_data = |command: Command| {
        let swap = GuardSwap { bucket: BUCKET.into(), owner: 7, expected: None, next: "1".into() };
        Command::Guarded { swap, command: command.into() }.describe().adds_data
    };
    assert!(adds_data(put("1")));
    let keys = vec!["out".to_owned()];
    assert!(!adds_data(Command::Remove {
        bucket: BUCKET.into(),
        keys,
        removal: Removal::Undoable
    }));
}

#[test]
fn a_write_counts_only_while_the_settings_are_as_presumed() {
    let mut store = with_bucket();
    let setting = onefold_files_api::settings::BucketSetting::Policy;
    let presuming = |policy: Option<&'static str>, text| Command::Presuming {
        presumption: Presumption::new(BUCKET, vec![setting], &[policy.map(Bytes::from)]),
        command: put(text).into(),
    };
    store.run(presuming(None, "1")).unwrap();
    store
        .run(Command::SetSetting { bucket: BUCKET.into(), setting, value: Some("new".into()) })
        .unwrap();
    for policy in [None, Some(""), Some("old")] {
        let late = store.run(presuming(policy, "2"));
        assert!(matches!(late, Err(FilesError::PreconditionFailed { .. })), "{late:?}");
    }
    assert_eq!(store.query().file(BUCKET, "out").unwrap().content.inline, "1");
    store.run(presuming(Some("new"), "3")).unwrap();
    store.check();
}
