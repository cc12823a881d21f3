//! Removed buckets.

use onefold_files_api::Versioning;
use onefold_files_api::settings::BucketSetting;

use super::*;
use crate::{COMMAND_CHUNKS_MAX, GroupCommand};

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
fn a_second_attempt_brings_the_quota_to_the_bucket_that_the_first_has_left() {
    let mut store = after_removal(0);
    create(&mut store, "ann");
    let former = store.query().tombstone(BUCKET).unwrap().unwrap().id;
    let step = Command::Inherit { bucket: BUCKET.to_owned(), former, with_settings: false };
    store.run(step).unwrap();
    assert_eq!(store.query().bucket(BUCKET).unwrap().quota.files, Some(7));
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

fn enable_versioning(store: &mut Store) {
    let versioning = Versioning::Enabled;
    store.run(Command::SetVersioning { bucket: BUCKET.to_owned(), versioning }).unwrap();
}

fn undelete(store: &mut Store, key: &str, to: Option<&str>) -> Result<Reply, FilesError> {
    let path = format!("/{BUCKET}/{key}").parse().unwrap();
    match to {
        Some(to) => store.run_at(5, Command::Restore { path, to: Some(to.to_owned()) }),
        None => store.run_at(5, Command::Exchange(path)),
    }
}

#[test]
fn a_bucket_without_the_former_policy_gets_none_of_the_files() {
    let mut store = Store::default();
    let create_with = |store: &mut Store, policy: &'static str| {
        let settings =
            vec![(BucketSetting::Owner, "ann".into()), (BucketSetting::Policy, policy.into())];
        store.run(Command::CreateBucketWith { bucket: BUCKET.to_owned(), settings }).unwrap();
    };
    create_with(&mut store, "deny");
    put_and_remove(&mut store, "pay", "");
    let remove = || Command::RemoveBucket { bucket: BUCKET.to_owned() };
    store.run(remove()).unwrap();

    create(&mut store, "ann");
    assert!(inherit(&mut store).unwrap_err().to_string().contains("another policy"));
    store.run(remove()).unwrap();
    create_with(&mut store, "allow");
    assert!(inherit(&mut store).unwrap_err().to_string().contains("another policy"));
    store.run(remove()).unwrap();
    create_with(&mut store, "deny");
    assert_eq!(inherit(&mut store), Ok(Reply::Progress { more: false }));
}

#[test]
fn a_folder_comes_back_after_its_bucket_has_got_versions() {
    let mut store = Store::default();
    create(&mut store, "ann");
    put_and_remove(&mut store, "free/file", "free/");
    put_and_remove(&mut store, "taken/file", "taken/");
    enable_versioning(&mut store);
    store.put("taken/file", Content::default()).unwrap();

    // Replicas of release 0.4.0 refuse it.
    assert!(store.run(Command::Exchange(path("free/"))).is_err());
    undelete(&mut store, "free/", None).unwrap();
    let refusal = undelete(&mut store, "taken/", None).unwrap_err();
    assert!(refusal.to_string().contains("--to"), "{refusal}");
    undelete(&mut store, "taken/", Some("former/")).unwrap();
    assert_eq!(store.query().bucket(BUCKET).unwrap().used.files, 3);
    store.check();
}

#[test]
fn removed_files_outlast_an_heir_with_versions() {
    let mut store = after_removal(0);
    create(&mut store, "ann");
    enable_versioning(&mut store);
    let former = store.query().tombstone(BUCKET).unwrap().unwrap().id;
    store
        .run(Command::Inherit { bucket: BUCKET.to_owned(), former, with_settings: false })
        .unwrap();
    store.run(Command::RemoveBucket { bucket: BUCKET.to_owned() }).unwrap();

    create(&mut store, "ann");
    inherit(&mut store).unwrap();
    undelete(&mut store, "", None).unwrap();
    let bucket = store.query().bucket(BUCKET).unwrap();
    assert_eq!(bucket.used.files, 1);
    assert_eq!(bucket.versioning, Versioning::Enabled);
    store.check();
}

#[test]
fn a_bucket_that_is_set_aside_keeps_its_files_and_what_its_policy_denies() {
    let mut store = Store::default();
    let policy = |bucket: &str| format!(r#"{{"Resource":"arn:aws:s3:::{bucket}/*"}}"#);
    let settings = vec![(BucketSetting::Policy, policy(BUCKET).into())];
    store.run(Command::CreateBucketWith { bucket: BUCKET.to_owned(), settings }).unwrap();
    store.put("photo", Content::default()).unwrap();
    let set_aside = GroupCommand::SetAside { bucket: BUCKET.to_owned(), name: "second".to_owned() };
    store.run(set_aside.into()).unwrap();
    store.check();

    assert!(store.query().bucket(BUCKET).is_err());
    assert_eq!(store.query().bucket("second").unwrap().used.files, 1);
    let kept = store.query().setting("second", BucketSetting::Policy).unwrap();
    assert_eq!(kept, Some(policy("second").into()));
}

#[test]
fn a_null_version_that_a_removal_takes_can_be_undeleted() {
    for (level, removal, kept) in
        [(5, Removal::Undoable, 2), (5, Removal::Final, 0), (4, Removal::Undoable, 0)]
    {
        let mut store = Store::default();
        create(&mut store, "ann");
        store.put("covered", Content::default()).unwrap();
        enable_versioning(&mut store);
        store.put("covered", Content::default()).unwrap();
        let versioning = Versioning::Suspended;
        store.run(Command::SetVersioning { bucket: BUCKET.to_owned(), versioning }).unwrap();
        store.put("latest", Content::default()).unwrap();

        let keys = vec!["covered".to_owned(), "latest".to_owned()];
        store.run_at(level, Command::Remove { bucket: BUCKET.to_owned(), keys, removal }).unwrap();
        store.check();
        let undeleted = ["covered", "latest"].map(|key| undelete(&mut store, key, None));
        assert_eq!(undeleted.iter().flatten().count(), kept, "{level} {removal:?}");
        store.check();
    }
}
