//! Quotas of folders. `tests/mount/test_quotas.py` has them between groups and clusters.

use onefold_files_api::image::{Load, LoadStep};
use onefold_files_api::mount::{Operation, Outcome, Question};
use onefold_files_api::settings::BucketSetting;
use onefold_types::Feature;

use super::*;

const QUOTA: Quota = Quota { files: Some(3), bytes: Some(100) };

impl Store {
    fn fill(&mut self, key: &str, length: usize) -> Result<Reply, FilesError> {
        self.put(key, Content::inline(vec![7_u8; length].into()))
    }

    fn bound(&mut self, folder: &str, quota: Quota) -> Result<Reply, FilesError> {
        self.run(Command::SetFolderQuota { folder: path(folder), quota })
    }

    fn bounded(&self) -> Vec<String> {
        self.check();
        let all = self.query().folder_quotas(&path("")).unwrap();
        all.into_iter().map(|quota| quota.folder).collect()
    }
}

/// `home/ann/` holds 60 of its 100 bytes, and `large/` has 50 more.
fn with_quota() -> Store {
    let mut store = with_bucket();
    store.fill("home/ann/a", 60).unwrap();
    store.fill("large/f", 50).unwrap();
    store.bound("home/ann/", QUOTA).unwrap();
    store
}

fn rename(from: &str, to: &str) -> Command {
    Command::Rename { from: path(from), to: path(to), condition: Condition::Always }
}

#[track_caller]
fn assert_refused(outcome: Result<Reply, FilesError>) {
    assert!(matches!(outcome, Err(FilesError::QuotaExceeded { .. })), "{outcome:?}");
}

#[test]
fn every_way_into_a_folder_is_bounded_to_the_byte() {
    let mut store = with_quota();
    let error = store.fill("home/ann/deep/b", 41).unwrap_err().to_string();
    assert!(error.contains("101 bytes of 100 in its folder home/ann/"), "{error}");
    store.fill("other/ann/f", 101).unwrap();
    for command in [
        rename("large/f", "home/ann/f"),
        rename("large/", "home/ann/large/"),
        Command::Copy {
            from: path("large/f"),
            to: path("home/ann/f"),
            options: CopyOptions::default(),
        },
        Command::Snapshot { from: path("large/"), to: path("home/ann/copy/") },
        Command::Truncate { file: path("home/ann/a"), size: 101 },
        Command::Replace { from: path("other/ann/"), to: path("home/ann/") },
        Command::Replace { from: path("other/"), to: path("home/") },
    ] {
        assert_refused(store.run(command));
    }
    store.fill("home/anna/f", 500).unwrap();
    store.fill("home/ann/b", 40).unwrap();
    assert!(store.query().check_room_above(BUCKET, "home/ann/c").is_err());
    store.fill("home/ann/c", 0).unwrap();
    assert_refused(store.fill("home/ann/d", 0));
}

#[test]
fn a_folder_beyond_its_quota_shrinks_and_is_renamed_with_it() {
    let mut store = with_quota();
    store.bound("home/ann/", Quota { files: Some(1), bytes: Some(10) }).unwrap();
    store.fill("home/ann/a", 59).unwrap();
    store.mount();
    let from = store.at("home/ann/", "a");
    store.operate(Operation::Rename { from, to: store.at("home/ann/", "b"), may_replace: true });
    store.run(rename("home/", "users/")).unwrap();
    assert_eq!(store.bounded(), ["home/ann/", "users/ann/"]);
    assert_refused(store.fill("home/ann/b", 11));
    let from = store.at("users/", "ann/");
    store.operate(Operation::Rename { from, to: store.at("", "anna/"), may_replace: true });
    assert_eq!(store.bounded(), ["anna/", "home/ann/", "users/ann/"]);
    assert_refused(store.fill("users/ann/b", 11));
    assert_refused(store.fill("anna/b", 60));
}

#[test]
fn a_lowered_quota_replaces_the_one_that_a_rename_has_left() {
    let mut store = with_quota();
    store.run(rename("home/ann/", "away/")).unwrap();
    store.run(rename("away/", "home/ann/")).unwrap();
    store.bound("home/ann/", Quota { bytes: Some(70), files: None }).unwrap();
    store.run_at(Feature::FairFolderQuotas.level(), rename("home/ann/", "away/")).unwrap();
    assert_refused(store.fill("away/b", 11));
    store.fill("away/b", 10).unwrap();
}

#[test]
fn renames_pile_up_no_quotas_and_free_no_early_path() {
    let mut store = with_quota();
    let mut folder = "home/ann/".to_owned();
    for number in (0..200).rev() {
        let next = format!("{number:0900}/");
        store.run(rename(&folder, &next)).unwrap();
        folder = next;
    }
    assert_eq!(store.bounded().len(), 66);
    assert_refused(store.fill("home/ann/b", 101));
    assert_refused(store.fill(&format!("{:0900}/b", 199), 101));
    assert_refused(store.fill(&format!("{folder}b"), 41));
}

#[test]
fn a_quota_outlasts_its_folder_until_it_is_lifted() {
    let mut store = with_quota();
    let prefix = "home/".to_owned();
    let removal = Removal::Undoable;
    store.run(command(Request::RemoveSome { bucket: BUCKET.into(), prefix, removal })).unwrap();
    assert_refused(store.fill("home/ann/a", 101));
    store.bound("home/ann/", Quota { bytes: Some(49), files: None }).unwrap();
    assert_refused(store.run(Command::Exchange(path("home/"))));
    store.bound("large/", QUOTA).unwrap();
    assert_refused(store.run(rename("large/", "home/ann/")));

    for folder in store.bounded() {
        store.bound(&folder, Quota::default()).unwrap();
    }
    assert!(store.keys_of(b'S').is_empty());
    for other in ["home/ann/", "large/f", ""] {
        assert!(matches!(store.bound(other, QUOTA), Err(FilesError::Invalid { .. })), "{other}");
    }
}

#[test]
fn a_mount_is_told_the_least_room_above_it() {
    let mut store = with_quota();
    let quota = Quota { bytes: Some(120), files: None };
    store.run(Command::SetQuota { bucket: BUCKET.into(), quota }).unwrap();
    let space = store.query().answer_mount(BUCKET, &Question::Space("home/ann/deep/".into()));
    let expected =
        Outcome::Space(Totals { files: 1, bytes: 60 }, Quota { bytes: Some(70), ..QUOTA });
    assert_eq!(space, Ok(expected));
}

#[test]
fn the_quotas_of_a_bucket_have_a_bound() {
    let mut store = with_bucket();
    let taken = (0..200).take_while(|number| {
        let folder = format!("{number:01000}/");
        store.fill(&folder, 0).unwrap();
        store.bound(&folder, QUOTA).is_ok()
    });
    assert_eq!(taken.count(), 130);
}

#[test]
fn damaged_quotas_refuse_growth_until_one_is_set() {
    let mut store = with_quota();
    let settings = vec![(BucketSetting::FolderQuotas.number(), Bytes::from("no quotas"))];
    let step = LoadStep::Settings(BUCKET.into(), settings);
    let load = Command::Load(Load {
        epoch: 1,
        steps: vec![LoadStep::Close("a test".into()), step, LoadStep::Open],
    });
    assert!(matches!(load.describe().needs, Some((Feature::FolderQuotas, _))));
    store.run(load).unwrap();
    assert!(store.fill("large/g", 1).unwrap_err().to_string().contains("damaged"));
    store.bound("large/", QUOTA).unwrap();
    store.fill("large/g", 1).unwrap();
}
