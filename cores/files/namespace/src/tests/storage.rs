use onefold_files_api::image::LoadStep;
use onefold_files_api::settings::BucketSetting;
use onefold_files_api::storage::Storage;
use onefold_files_layout::Wanted;
use onefold_types::GroupId;

use super::*;
use crate::{GroupCommand, ROOT, StorageCommand};

fn text(wanted: Wanted) -> String {
    Vec::from_iter(wanted.settings().map(|setting| setting.to_string())).join(" ")
}

impl Store {
    fn bucket_with(&mut self, bucket: &str, setting: &str) {
        self.run(Command::CreateBucket { bucket: bucket.to_owned() }).unwrap();
        let (bucket, storage) = (bucket.to_owned(), setting.parse().unwrap());
        self.run(StorageCommand::Set { bucket, storage }.into()).unwrap();
    }

    fn sealed_file(&mut self, key: &str) -> ChunkId {
        let chunk = self.allocate(&[1, 2, 3]);
        self.put(key, Content::in_chunks(vec![extent(chunk, 0, 10)])).unwrap();
        self.seal(chunk, 10, &[1, 2, 3]).unwrap();
        chunk
    }

    fn claim(&mut self, group: GroupId, chunk: ChunkId, setting: &str) -> String {
        let chunks = vec![(chunk, setting.parse::<Storage>().unwrap().into())];
        self.run(StorageCommand::Claim { group, chunks: chunks.clone() }.into()).unwrap();
        assert_eq!(self.query().new_claims(group, &chunks).unwrap(), []);
        self.check();
        text(self.query().layout(chunk).unwrap().unwrap().wanted)
    }
}

#[test]
fn only_buckets_that_are_created_at_level_3_get_auto() {
    let mut store = Store::default();
    store.run(Command::CreateBucket { bucket: "old".to_owned() }).unwrap();
    store.run(StorageCommand::Enable.into()).unwrap();
    store.run(Command::CreateBucket { bucket: "new".to_owned() }).unwrap();
    let settings = ["old", "new"].map(|it| store.query().write_settings(it).unwrap().1);
    assert_eq!(settings, [Storage::Copies, Storage::Auto]);
}

#[test]
fn one_scan_finds_the_buckets_and_their_greatest_parity() {
    let mut store = Store::default();
    store.bucket_with("coded", "4+3");
    store.bucket_with("narrow", "2+1");
    store.bucket_with("plain", "copies");
    let (buckets, parity) = store.query().summaries_and_parity().unwrap();
    assert_eq!(buckets.len(), 3);
    assert_eq!(parity, 3);
}

#[test]
fn the_census_gives_shared_bytes_the_safer_setting() {
    let mut store = Store::default();
    store.bucket_with(BUCKET, "2+1");
    store.bucket_with("safer", "4+2");
    let chunks = ["own", "deep/er/file", "removed"].map(|key| store.sealed_file(key));
    let safer = |key| FilePath::new("safer", key).unwrap();
    store.run(Command::Snapshot { from: path("deep/"), to: safer("deep/") }).unwrap();
    let options = CopyOptions::default();
    store.run(Command::Copy { from: path("removed"), to: safer("x"), options }).unwrap();
    let (bucket, keys) = ("safer".to_owned(), vec!["x".to_owned()]);
    store.run(Command::Remove { bucket, keys, removal: Removal::Undoable }).unwrap();
    let found = store.query().census(&chunks).unwrap().into_iter().map(|(_, wanted)| text(wanted));
    assert_eq!(Vec::from_iter(found), ["2+1", "4+2", "4+2"]);
}

#[test]
fn a_chunk_has_the_safest_claim_of_the_groups_that_refer_to_it() {
    let (mut store, group) = (Store::default(), GroupId(77));
    store.bucket_with(BUCKET, "2+1");
    let chunk = store.sealed_file("file");
    store.run(GroupCommand::Pin { group, chunks: vec![(chunk, 10)] }.into()).unwrap();
    assert_eq!(store.claim(ROOT, chunk, "2+1"), "2+1 copies");
    assert_eq!(store.claim(group, chunk, "4+2"), "4+2");
    store.run(GroupCommand::Unpin { group, pins: vec![(chunk, u64::MAX)] }.into()).unwrap();
    assert_eq!(text(store.query().layout(chunk).unwrap().unwrap().wanted), "2+1");
    assert_eq!(store.claim(ROOT, chunk, "copies"), "copies");
    assert!(b"ckn".iter().all(|tag| store.keys_of(*tag).is_empty()));
}

#[test]
fn a_damaged_storage_setting_is_an_error_and_changes_no_code() {
    let mut store = Store::default();
    store.bucket_with(BUCKET, "2+1");
    store.bucket_with("damaged", "4+3");
    let [own, shared] = ["own", "shared"].map(|key| store.sealed_file(key));
    let to = FilePath::new("damaged", "copy").unwrap();
    store.run(Command::Copy { from: path("shared"), to, options: CopyOptions::default() }).unwrap();
    let settings = vec![
        (BucketSetting::Encryption.number(), Bytes::from("on")),
        (BucketSetting::Storage.number(), Bytes::from("4+")),
    ];
    store.load(1, LoadStep::Close("a restore".to_owned())).unwrap();
    store.load(1, LoadStep::Settings("damaged".to_owned(), settings)).unwrap();
    store.load(1, LoadStep::Open).unwrap();

    let error = store.query().write_settings("damaged").unwrap_err();
    assert!(error.to_string().contains("the bucket \"damaged\" is damaged"), "{error}");
    assert_eq!(store.query().check_storage_settings(), Err(error));
    assert!(store.query().summaries_and_parity().is_err());
    assert_eq!(store.query().encrypts("damaged"), Ok(true));
    let wanted = Wanted::from("2+1".parse::<Storage>().unwrap());
    assert_eq!(store.query().census(&[own, shared]).unwrap(), [(own, wanted)]);

    let set = StorageCommand::Set { bucket: "damaged".to_owned(), storage: Storage::Auto };
    store.run(set.into()).unwrap();
    assert_eq!(store.query().check_storage_settings(), Ok(()));
}

#[test]
fn a_setting_is_replaced_only_if_it_is_the_expected_one() {
    let mut store = with_bucket();
    let setting = BucketSetting::Policy;
    let replace = |former: &'static str, value: &'static str| Command::ReplaceSetting {
        bucket: BUCKET.to_owned(),
        setting,
        former: former.into(),
        value: Some(value.into()),
    };
    store
        .run(Command::SetSetting {
            bucket: BUCKET.to_owned(),
            setting,
            value: Some("first".into()),
        })
        .unwrap();
    store.run(replace("first", "second")).unwrap();
    assert!(store.run(replace("first", "third")).is_err());
    store.run(replace("second", "third")).unwrap();
}

#[test]
fn a_setting_with_a_command_of_its_own_takes_no_bytes() {
    let mut store = with_bucket();
    for setting in [BucketSetting::Storage, BucketSetting::TopDirectory, BucketSetting::Guards] {
        let value = Some(Bytes::from("anything"));
        let set = Command::SetSetting { bucket: BUCKET.to_owned(), setting, value };
        assert!(store.run(set).is_err(), "{setting:?}");
    }
}

#[test]
fn journals_tell_the_census_which_settings_changed_files_bring_to_their_chunks() {
    let mut store = Store::default();
    for (bucket, setting) in [(BUCKET, "2+1"), ("safer", "4+2")] {
        store.bucket_with(bucket, setting);
        store.run(Command::Journal { bucket: bucket.into(), reader: None }).unwrap();
    }
    let [deep, copied, untouched] =
        ["deep/er/file", "copied", "untouched"].map(|key| store.sealed_file(key));
    let mark = store.query().census_mark().unwrap();
    let claims = |store: &Store, rows_max| store.query().claims_since(&mark, rows_max).unwrap();
    assert_eq!(claims(&store, 0), Some(Vec::new()));

    let safer = |key| FilePath::new("safer", key).unwrap();
    store.run(Command::Snapshot { from: path("deep/"), to: safer("deep/") }).unwrap();
    let options = CopyOptions::default();
    store.run(Command::Copy { from: path("copied"), to: safer("x"), options }).unwrap();
    let new = store.sealed_file("new");
    assert_eq!(claims(&store, 100), store.query().census(&[deep, copied, new]).ok());
    assert_eq!(claims(&store, 4), None);

    let set = StorageCommand::Set { bucket: BUCKET.to_owned(), storage: Storage::Copies };
    store.run(set.into()).unwrap();
    assert_eq!(claims(&store, 100), store.query().census(&[deep, copied, untouched, new]).ok());
}
