//! A folder that is merged into a table.

use onefold_files_api::{ListRequest, Versioning};

use super::*;

const BEFORE: &str = "t/_SUCCESS t/d=1/old t/d=2/old w/_SUCCESS w/d=2/a w/d=2/b w/d=3/a";

fn with_table(versioning: Versioning) -> Store {
    let mut store = with_bucket();
    store.run(Command::SetVersioning { bucket: BUCKET.into(), versioning }).unwrap();
    for key in BEFORE.split(' ') {
        store.put(key, Content::inline("row".into())).unwrap();
    }
    store
}

fn publish(replaces_folders: bool) -> Command {
    Command::Publish { marker: path("w/_SUCCESS"), to: "t/".to_owned(), replaces_folders }
}

fn listed(store: &Store) -> String {
    store.check();
    let all = ListRequest { bucket: BUCKET.into(), limit: 100, ..ListRequest::default() };
    let entries = store.query().list(&all).unwrap().entries;
    Vec::from_iter(entries.into_iter().map(|entry| entry.key)).join(" ")
}

#[test]
fn files_are_added_or_replace_their_folders_once() {
    for versioning in [Versioning::Never, Versioning::Enabled, Versioning::Suspended] {
        for (replaces_folders, kept) in [(false, " t/d=2/old"), (true, "")] {
            let mut store = with_table(versioning);
            store.run(publish(replaces_folders)).unwrap();
            let again = store.run(publish(replaces_folders));
            assert!(matches!(again, Err(FilesError::NoSuchKey { .. })), "{again:?}");
            let expected = format!("t/_SUCCESS t/d=1/old t/d=2/a t/d=2/b{kept} t/d=3/a");
            assert_eq!(listed(&store), expected);
        }
    }
}

#[test]
fn a_refusal_changes_nothing() {
    for versioning in [Versioning::Never, Versioning::Enabled] {
        let mut store = with_table(versioning);
        let quota = Quota { files: Some(4), bytes: None };
        store.run(Command::SetFolderQuota { folder: path("t/"), quota }).unwrap();
        assert!(matches!(store.run(publish(true)), Err(FilesError::QuotaExceeded { .. })));
        assert_eq!(listed(&store), BEFORE);

        store.put("w/d=2/old", Content::inline("new".into())).unwrap();
        assert!(matches!(store.run(publish(false)), Err(FilesError::PreconditionFailed { .. })));
    }
}
