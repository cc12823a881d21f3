//! Quotas over all buckets of an account.

use onefold_files_api::settings::BucketSetting;
use onefold_types::GroupId;

use super::*;
use crate::{FIRST_ACCOUNT, GroupCommand, Ledger, Ledgers, plan_ledgers};

const QUOTA: Quota = Quota { files: Some(3), bytes: Some(100) };

/// Anna owns `one` and `two`, and the first account `bucket`.
fn with_annas_buckets() -> Store {
    let mut store = with_bucket();
    for bucket in ["one", "two"] {
        let settings = vec![(BucketSetting::Owner, Bytes::from_static(b"anna"))];
        store.run(Command::CreateBucketWith { bucket: bucket.to_owned(), settings }).unwrap();
    }
    store
}

fn limit(store: &mut Store, account: &str, elsewhere: Totals) {
    let ledger = Ledger { quota: QUOTA, elsewhere, ..Ledger::default() };
    let ledgers = Ledgers::from([(account.to_owned(), ledger)]);
    store.run(GroupCommand::SetLedgers(ledgers).into()).unwrap();
}

fn put(store: &mut Store, path: &str, length: usize) -> Result<Reply, FilesError> {
    let file = at(path);
    store.run(Command::PutFile {
        bucket: file.bucket().to_owned(),
        key: file.key().to_owned(),
        content: Content::inline(vec![7_u8; length].into()),
        etag: "e".to_owned(),
        options: CreateOptions::default(),
    })
}

fn at(path: &str) -> FilePath {
    path.parse().unwrap()
}

fn is_refused<T>(outcome: Result<T, FilesError>) -> bool {
    matches!(outcome, Err(FilesError::QuotaExceeded { .. }))
}

fn held(store: &Store, account: &str) -> Totals {
    store.check();
    store.query().ledgers().unwrap()[account].here
}

#[test]
fn the_buckets_of_an_account_share_its_quota_to_the_byte() {
    let mut store = with_annas_buckets();
    put(&mut store, "/one/a", 60).unwrap();
    limit(&mut store, "anna", Totals::default());
    let refusal = put(&mut store, "/two/b", 41).unwrap_err().to_string();
    assert!(refusal.contains("\"two\"") && refusal.contains("101 bytes of 100"), "{refusal}");
    assert!(refusal.contains("\"anna\""), "{refusal}");
    put(&mut store, "/two/b", 40).unwrap();
    assert!(is_refused(store.query().check_room("one")));

    put(&mut store, "/bucket/other", 500).unwrap();
    let options = CopyOptions::default();
    assert!(is_refused(store.run(Command::Copy { from: at("/one/a"), to: at("/two/c"), options })));
    assert!(is_refused(store.run(Command::Snapshot { from: at("/one/"), to: at("/two/copy/") })));
    put(&mut store, "/two/empty", 0).unwrap();
    assert!(is_refused(put(&mut store, "/two/fourth", 0)));
    assert_eq!(held(&store, "anna"), Totals { files: 3, bytes: 100 });
}

#[test]
fn beyond_its_quota_an_account_can_still_shrink_rename_and_delete() {
    let mut store = with_annas_buckets();
    put(&mut store, "/one/a", 300).unwrap();
    limit(&mut store, "anna", Totals::default());
    put(&mut store, "/one/a", 200).unwrap();
    let condition = Condition::Always;
    store.run(Command::Rename { from: at("/one/a"), to: at("/two/a"), condition }).unwrap();
    store.run(Command::DeleteBucket { bucket: "one".to_owned() }).unwrap();
    assert_eq!(held(&store, "anna"), Totals { files: 1, bytes: 200 });

    let keys = vec!["a".to_owned()];
    store.run(Command::Remove { bucket: "two".to_owned(), keys, removal: Removal::Final }).unwrap();
    assert_eq!(held(&store, "anna"), Totals::default());
}

#[test]
fn what_other_groups_hold_counts_until_the_quota_is_lifted() {
    let mut store = with_bucket();
    limit(&mut store, FIRST_ACCOUNT, Totals { files: 1, bytes: 90 });
    assert!(is_refused(put(&mut store, "/bucket/a", 11)));
    put(&mut store, "/bucket/a", 10).unwrap();

    store.run(GroupCommand::SetLedgers(Ledgers::new()).into()).unwrap();
    put(&mut store, "/bucket/b", 500).unwrap();
    assert!(store.keys_of(b'q').is_empty() && store.keys_of(b'Q').is_empty());
}

#[test]
fn a_bucket_counts_for_its_new_owner() {
    let mut store = with_annas_buckets();
    put(&mut store, "/bucket/a", 500).unwrap();
    limit(&mut store, "anna", Totals::default());
    let bucket = BUCKET.to_owned();
    let value = Some(Bytes::from_static(b"anna"));
    store.run(Command::SetSetting { bucket, setting: BucketSetting::Owner, value }).unwrap();
    assert_eq!(held(&store, "anna"), Totals { files: 1, bytes: 500 });
}

#[test]
fn each_group_is_told_what_the_others_hold_and_a_silent_one_frees_nothing() {
    let ledgers = |here, elsewhere| {
        let here = Totals { files: 0, bytes: here };
        let elsewhere = Totals { files: 0, bytes: elsewhere };
        Ledgers::from([("anna".to_owned(), Ledger { quota: QUOTA, here, elsewhere })])
    };
    let quotas = BTreeMap::from([("anna".to_owned(), QUOTA)]);
    let answers = BTreeMap::from([(GroupId(3), ledgers(10, 70)), (GroupId(4), ledgers(20, 10))]);
    let lowered = Command::Group(GroupCommand::SetLedgers(ledgers(10, 20)));
    assert_eq!(plan_ledgers(&quotas, &answers, true), [(GroupId(3), lowered)]);
    assert!(plan_ledgers(&quotas, &answers, false).is_empty());
    assert_eq!(plan_ledgers(&BTreeMap::new(), &answers, false).len(), 2);
}
