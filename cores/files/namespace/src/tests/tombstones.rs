//! Removed buckets.

use onefold_files_api::settings::BucketSetting;

use super::*;
use crate::COMMAND_CHUNKS_MAX;

fn create(store: &mut Store, owner: &'static str) {
    let settings = vec![(BucketSetting::Owner, owner.into())];
    store.run(Command::CreateBucketWith { bucket: BUCKET.to_owned(), settings }).unwrap();
}

fn put_and_remove(store: &mut Store, key: &str, prefix: &str) {
    store.put(key, Content::default()).unwrap();
    let request = Request::RemoveSome {
        bucket: BUCKET.to_owned(),
        prefix: prefix.to_owned(),
        removal: Removal::Undoable,
    };
    store.run(command(request)).unwrap();
}

/// A store whose bucket was removed with one file, after so many others had been removed from it.
fn after_removal(earlier: usize) -> Store {
    let mut store = Store::default();
    create(&mut store, "ann");
    let quota = Quota { files: Some(7), bytes: None };
    store.run(Command::SetQuota { bucket: BUCKET.to_owned(), quota }).unwrap();
    for _ in 0..earlier {
        put_and_remove(&mut store, "old/file", "old/");
    }
    put_and_remove(&mut store, "photo", "");
    store.run(Command::RemoveBucket { bucket: BUCKET.to_owned() }).unwrap();
    store.check();
    store
}

fn inherit(store: &mut Store) -> Result<Reply, FilesError> {
    let former = store.query().tombstone(BUCKET).unwrap().unwrap().id;
    store.run(Command::Inherit { bucket: BUCKET.to_owned(), former, with_settings: true })
}

#[test]
fn a_removed_bucket_comes_back_in_steps_with_its_settings() {
    let mut store = after_removal(COMMAND_CHUNKS_MAX);
    let tombstone = store.query().tombstone(BUCKET).unwrap().unwrap();
    assert_eq!(tombstone.documents(), [(BucketSetting::Owner, "ann".into())]);
    create(&mut store, "ann");
    assert_eq!(inherit(&mut store), Ok(Reply::Progress { more: true }));
    assert_eq!(inherit(&mut store), Ok(Reply::Progress { more: false }));
    store.run(Command::Exchange("/bucket".parse().unwrap())).unwrap();
    store.run(Command::Exchange(path("old/"))).unwrap();
    let bucket = store.query().bucket(BUCKET).unwrap();
    assert_eq!(bucket.used.files, 2);
    assert_eq!(bucket.quota.files, Some(7));
    store.check();
}

#[test]
fn another_account_that_takes_the_name_gets_none_of_the_files() {
    let mut store = after_removal(0);
    create(&mut store, "bob");
    assert!(inherit(&mut store).unwrap_err().to_string().contains("another account"));
}

#[test]
fn a_tombstone_lasts_as_long_as_its_last_file() {
    let mut store = after_removal(1);
    for (grace_ms, buckets) in [(1000, 1), (0, 1), (0, 0)] {
        store.run(Command::Purge { grace_ms, limit: 1 }).unwrap();
        assert_eq!(store.query().removed_buckets().unwrap().len(), buckets);
        store.check();
    }
}
