//! Hard links in quotas.

use alloc::collections::BTreeSet;

use onefold_files_api::image::LoadStep;
use onefold_files_api::mount::{
    Ino, MountCommand, Mounted, Operation, Outcome, Place, Question, Stat, Target, Token,
};
use onefold_types::Feature;

use super::*;
use crate::Chore;

const LEVEL: u32 = Feature::FairFolderQuotas.level();
const FOLDERS: [&str; 6] = ["a/", "a/x/", "a/y/", "b/", "b/x/", "c/"];

impl Store {
    fn now(&mut self, command: Command) -> Result<Reply, FilesError> {
        let reply = self.run_at(LEVEL, command);
        self.check();
        reply
    }

    fn by_mount(&mut self, operation: Operation) -> Result<Reply, FilesError> {
        let command = MountCommand { bucket: BUCKET.into(), token: Token(1), now: 0, operation };
        self.now(Command::Mount(command.into()))
    }

    fn found(&self, key: &str) -> Option<Stat> {
        match self.query().answer_mount(BUCKET, &Question::Folder(key.into())) {
            Ok(Outcome::Stats(stats)) => stats[0],
            _ => None,
        }
    }

    fn place_in(&self, folder: &str, name: &str) -> Place {
        let ino = self.found(folder).map_or(Ino(0), |stat| stat.ino);
        Place { directory: Target { key: folder.into(), ino }, name: name.into() }
    }

    fn put_bytes(&mut self, key: &str, length: usize) -> Result<Reply, FilesError> {
        self.now(Command::PutFile {
            bucket: BUCKET.into(),
            key: key.into(),
            content: Content::inline(vec![7_u8; length].into()),
            etag: "e".into(),
            options: CreateOptions::default(),
        })
    }

    fn link(&mut self, key: &str, folder: &str, name: &str) -> Result<Reply, FilesError> {
        let file = self.place_in(key, "").directory;
        self.by_mount(Operation::Link { file, to: self.place_in(folder, name) })
    }

    fn limit(&mut self, folder: &str, bytes: Option<u64>) -> Result<Reply, FilesError> {
        let quota = Quota { bytes, files: None };
        self.now(Command::SetFolderQuota { folder: path(folder), quota })
    }

    fn remove_key(&mut self, key: &str) -> Result<Reply, FilesError> {
        let keys = vec![key.into()];
        self.now(Command::Remove { bucket: BUCKET.into(), keys, removal: Removal::Undoable })
    }

    fn remove_folder(&mut self, folder: &str) -> Result<Reply, FilesError> {
        self.now(Command::RemovePrefix {
            bucket: BUCKET.into(),
            prefix: folder.into(),
            limit: 1000,
            removal: Removal::Undoable,
        })
    }

    fn move_key(&mut self, from: &str, to: &str) -> Result<Reply, FilesError> {
        self.now(Command::Rename { from: path(from), to: path(to), condition: Condition::Always })
    }

    /// Says whether there was a step to take.
    fn count_step(&mut self) -> bool {
        let step = Chore::CountLinks.step(&self.query(), Timestamp(self.time).into()).unwrap();
        step.is_some_and(|command| self.now(command).is_ok())
    }

    /// What du(1) would find.
    fn disk_usage(&self, folder: &str) -> Totals {
        let mut seen = BTreeSet::new();
        let mut usage = Totals::default();
        for (key, file) in self.query().files_under(BUCKET, folder, None, 1000).unwrap() {
            if key.ends_with('/') || seen.insert(self.found(&key).unwrap().ino) {
                usage = usage + file.totals();
            }
        }
        usage
    }

    fn assert_exact(&mut self) {
        while self.count_step() {}
        assert_eq!(self.query().bucket(BUCKET).unwrap().used, self.disk_usage(""));
        for quota in self.query().folder_quotas(&path("")).unwrap() {
            assert_eq!(quota.used, self.disk_usage(&quota.folder), "{}", quota.folder);
        }
    }
}

fn with_folders() -> Store {
    let mut store = with_bucket();
    store.by_mount(Operation::Begin { mounted: Mounted::default(), before: None }).unwrap();
    for folder in FOLDERS {
        store.put_bytes(&format!("{folder}0"), 10).unwrap();
    }
    store
}

/// `a/` holds 30 of its 35 bytes, and one of its files has three names.
fn with_links() -> Store {
    let mut store = with_folders();
    store.limit("a/", Some(35)).unwrap();
    store.link("a/0", "a/x/", "1").unwrap();
    store.link("a/0", "a/y/", "1").unwrap();
    store
}

fn is_refused(outcome: Result<Reply, FilesError>) -> bool {
    matches!(outcome, Err(FilesError::QuotaExceeded { .. }))
}

#[test]
fn a_further_name_is_free_until_it_parts_from_its_file() {
    let mut store = with_links();
    let quota = Quota { bytes: Some(65), files: None };
    store.now(Command::SetQuota { bucket: BUCKET.into(), quota }).unwrap();
    assert!(is_refused(store.link("b/0", "a/", "1")));
    assert!(is_refused(store.put_bytes("a/x/1", 10)));
    assert!(is_refused(store.now(Command::Truncate { file: path("a/x/1"), size: 9 })));
    store.link("a/0", "c/", "1").unwrap();
    assert!(is_refused(store.put_bytes("c/1", 10)));
    store.put_bytes("a/x/1", 5).unwrap();
    store.assert_exact();
}

#[test]
fn a_removed_marker_parts_the_links_below_it_and_is_not_refused() {
    let mut store = with_links();
    let quota = Quota { bytes: Some(65), files: None };
    store.now(Command::SetQuota { bucket: BUCKET.into(), quota }).unwrap();
    store.move_key("a/x/", "a/z/").unwrap();
    store.remove_key("a/z/").unwrap();
    store.assert_exact();
    assert_eq!(store.disk_usage("a/").bytes, 40);
}

#[test]
fn a_copy_of_the_bucket_counts_them_once_too() {
    let source = with_links();
    let mut copy = Store::default();
    let reveal = LoadStep::Reveal("~new".into(), BUCKET.into());
    for step in source.steps("~new").into_iter().chain([reveal]) {
        let load = onefold_files_api::image::Load { epoch: 0, steps: vec![step] };
        copy.now(Command::Load(load)).unwrap();
    }
    copy.assert_exact();
    assert_eq!(copy.query().bucket(BUCKET).unwrap().used.bytes, 60);
}

#[test]
fn links_of_an_earlier_level_are_counted_when_a_mount_renews_its_lease() {
    let mut store = with_folders();
    store.operate(Operation::Link { file: store.target("a/0"), to: store.at("b/", "1") });
    assert_eq!(store.query().bucket(BUCKET).unwrap().used.bytes, 70);
    store.by_mount(Operation::Renew(String::new())).unwrap();
    store.assert_exact();
    store.operate(Operation::Remove(store.at("b/", "1")));
    store.assert_exact();
}

proptest! {
    #![proptest_config(ProptestConfig {
        rng_seed: proptest::test_runner::RngSeed::Fixed(1),
        ..ProptestConfig::with_cases(60)
    })]

    #[test]
    fn quotas_count_what_du_finds(
        steps in prop::collection::vec((0..24, 0..6_usize, 0..3, 0..6_usize, 0..3), 60)
    ) {
        let mut store = with_folders();
        for (kind, folder, name, other_folder, other_name) in steps {
            play(&mut store, kind, (FOLDERS[folder], name), (FOLDERS[other_folder], other_name));
        }
        store.assert_exact();
    }
}

/// Many steps are refused, which changes nothing.
fn play(store: &mut Store, kind: i32, (folder, name): (&str, i32), other: (&str, i32)) {
    let key = format!("{folder}{name}");
    let other_name = other.1.to_string();
    let from = store.place_in(folder, &name.to_string());
    let to = store.place_in(other.0, &other_name);
    let _ = match kind {
        0 | 1 => store.put_bytes(&key, 1 + other.0.len()),
        2 => store.by_mount(Operation::Remove(from)),
        3 => store.by_mount(Operation::Rename { from, to, may_replace: true }),
        4 => store.remove_key(if name == 0 { folder } else { &key }),
        5 => store.remove_folder(folder),
        6 => store.move_key(folder, other.0),
        7 => store.limit(folder, (name > 0).then_some(1000)),
        8 => store.now(Command::Restore { path: path(folder), to: None }),
        9 => store.now(Command::Snapshot { from: path(folder), to: path(other.0) }),
        10 => store.now(Command::Replace { from: path(folder), to: path(other.0) }),
        11 => store.now(Command::Truncate { file: path(&key), size: 3 }),
        12 => store.now(Command::CountLinks),
        13 => store.put_bytes(folder, 0),
        14 => store.now(Command::Truncate { file: path(folder), size: 0 }),
        15 => store.now(Command::Restore { path: path(&key), to: None }),
        _ => store.link(&key, other.0, &other_name),
    };
}
