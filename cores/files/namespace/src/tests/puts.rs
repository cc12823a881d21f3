//! What puts and lifecycle rules do to modes and owners.

use onefold_files_api::mount::mode::{DIRECTORY, FILE, SYMLINK};
use onefold_files_api::mount::{Operation, Update};
use onefold_files_api::posix::WantedMode::{self, Exact, Initial};

use super::posix::mounted;
use super::*;

fn put(key: &str, text: &'static str, wanted: Option<WantedMode>) -> Command {
    let mut options = CreateOptions::default();
    if let Some(wanted) = wanted {
        wanted.store(&mut options.attributes);
    }
    let content = Content::inline(text.into());
    Command::PutFile { bucket: BUCKET.into(), key: key.into(), content, etag: "e".into(), options }
        .keeping()
}

fn give_away(store: &mut Store, key: &str, permissions: u32) {
    let update = Update { permissions: Some(permissions), uid: Some(7), ..Update::default() };
    store.operate(Operation::Write { file: store.target(key), update, edit: None });
}

#[test]
fn a_put_keeps_the_mode_and_the_owner_of_what_it_replaces() {
    for versioning in [Versioning::Never, Versioning::Enabled, Versioning::Suspended] {
        let mut store = mounted();
        store.run(Command::SetVersioning { bucket: BUCKET.into(), versioning }).unwrap();
        for (before, wanted, after) in [
            (0o600, None, 0o600),
            (0o6755, None, 0o755),
            (0o600, Some(Initial(FILE | 0o755)), 0o600),
            (0o775, Some(Initial(FILE | 0o640)), 0o770),
            (0o600, Some(Exact(FILE | 0o4664)), 0o664),
        ] {
            give_away(&mut store, "d/f", before);
            let former = store.stat("d/f").ino;
            store.run_at_level_4(put("d/f", "new", wanted)).unwrap();
            let stat = store.stat("d/f");
            assert_eq!((stat.posix.mode, stat.posix.uid), (FILE | after, Some(7)), "{wanted:?}");
            assert_ne!(stat.ino, former);
        }
    }
}

#[test]
fn below_level_4_a_put_does_what_the_releases_do() {
    let mut store = mounted();
    give_away(&mut store, "d/f", 0o600);
    store.run(put("d/f", "new", Some(Initial(FILE | 0o700)))).unwrap();
    assert_eq!(store.stat("d/f").posix.mode, FILE | 0o644);
}

#[test]
fn a_put_of_a_marker_keeps_the_directory() {
    let mut store = mounted();
    let file = store.stat("d/f");
    for wanted in [Some(Exact(DIRECTORY | 0o700)), None] {
        store.run_at_level_4(put("d/", "", wanted)).unwrap();
        assert_eq!(store.stat("d/").posix.mode, DIRECTORY | 0o700);
        assert_eq!(store.stat("d/f"), file);
    }
}

#[test]
fn a_kind_has_to_fit_and_is_not_inherited() {
    let mut store = with_bucket();
    for (key, text, kind) in
        [("a", "", SYMLINK), ("a", "", DIRECTORY), ("a/", "", FILE), ("a", "", 0o060_000)]
    {
        let refused = store.run_at_level_4(put(key, text, Some(Exact(kind))));
        assert!(matches!(refused, Err(FilesError::Invalid { .. })), "{key} {kind:o}");
    }
    store.run_at_level_4(put("a", "target", Some(Exact(SYMLINK | 0o777)))).unwrap();
    assert!(store.stat("a").posix.is(SYMLINK));
    store.run_at_level_4(put("a", "data", None)).unwrap();
    assert_eq!(store.stat("a").posix.mode, FILE | 0o644);
}

#[test]
fn a_rename_without_mounts_keeps_the_mode_and_leaves_no_hint() {
    let mut store = with_bucket();
    store.run_at_level_4(put("a", "secret", Some(Initial(FILE | 0o600)))).unwrap();
    let rename = Command::Rename { from: path("a"), to: path("d/b"), condition: Condition::Always };
    store.run_at_level_4(rename).unwrap();
    assert_eq!(store.stat("d/b").posix.mode, FILE | 0o600);
    assert!(store.keys_of(b'h').is_empty());
}

#[test]
fn a_marker_expires_only_while_its_directory_is_empty() {
    let expire = |key: &str| {
        let condition = RemoveCondition::default();
        let target =
            RemoveTarget { key: key.into(), version: None, condition, bypass_governance: false };
        Command::Expire { bucket: BUCKET.into(), targets: vec![target] }
    };
    let mut store = mounted();
    give_away(&mut store, "d/", 0o700);
    for key in ["d/", "d/f"] {
        store.run_at_level_4(expire(key)).unwrap();
        assert_eq!(store.stat("d/").posix.mode, DIRECTORY | 0o700);
    }
    store.run_at_level_4(expire("d/")).unwrap();
    assert_eq!(store.query().bucket(BUCKET).unwrap().used, Totals::default());
}
