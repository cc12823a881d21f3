//! Files and directories whose POSIX attributes or locks cannot be read.

use onefold_files_api::image::LoadStep;
use onefold_files_api::lock::{COMPLIANCE, MODE_HEADER, UNTIL_HEADER};
use onefold_files_api::mount::*;
use onefold_files_api::settings::BucketSetting;
use onefold_types::ClusterTime;

use super::posix::mounted;
use super::*;

const HEADER: &str = "x-onefold-posix";

/// One text of which 0.3.0 reads nothing, and one of which it reads all but the owner.
const DAMAGED: [&str; 2] = ["+0ff 100600 7", "+0ff 100640 seven 7 0 1 2 3 created"];

/// The same without the mark of level 4, as a program may have stored them with a release.
const OF_A_PROGRAM: [&str; 2] = ["ff 100600 7", "ff 100640 seven 7 0 1 2 3 created"];

impl Store {
    fn damage(&mut self, key: &str, text: &str) {
        self.set_header(key, HEADER, text);
    }

    fn set_header(&mut self, key: &str, name: &str, text: &str) {
        let change = Command::ChangeHeaders {
            bucket: BUCKET.into(),
            key: key.into(),
            version: None,
            expected: Vec::new(),
            changes: vec![(name.into(), Some(text.into()))],
        };
        self.run(change).unwrap();
    }

    fn header(&self, key: &str) -> Option<String> {
        self.query().file(BUCKET, key).unwrap().info.attributes.headers.remove(HEADER)
    }

    pub(super) fn run_at_level_4(&mut self, command: Command) -> Result<Reply, FilesError> {
        self.time += 1;
        let time = ClusterTime::new(Timestamp(self.time), Timestamp(self.time), true);
        let mut overlay = Overlay::new(&self.table);
        let answer = state::apply_in(crate::ROOT, (TERM, time), &mut overlay, &command.encode());
        listener::check_journal(&self.query(), &Query(&overlay));
        self.table.write(overlay.into_batch(b"")).unwrap();
        self.check();
        answer.unwrap()
    }

    fn operate_at_level_4(&mut self, operation: Operation) -> Result<Outcome, FilesError> {
        let command = MountCommand { bucket: BUCKET.into(), token: Token(1), now: 0, operation };
        match self.run_at_level_4(Command::Mount(command.into()))? {
            Reply::Mount(outcome) => Ok(*outcome),
            other => panic!("{other:?}"),
        }
    }

    fn open(&self, key: &str) -> Result<Outcome, FilesError> {
        let question = Question::Open { file: self.target(key), is_for_writing: false };
        self.query().answer_mount(BUCKET, &question)
    }

    fn entries_of(&self, key: &str) -> Result<Outcome, FilesError> {
        let question = Question::List { directory: self.target(key), after: None };
        self.query().answer_mount(BUCKET, &question)
    }

    fn chmod(&mut self, key: &str, permissions: u32) {
        let update = Update { permissions: Some(permissions), ..Update::default() };
        let chmod = Operation::Write { file: self.target(key), update, edit: None };
        assert!(matches!(self.operate_at_level_4(chmod), Ok(Outcome::Written { .. })));
    }
}

#[track_caller]
fn assert_names<T: core::fmt::Debug>(outcome: Result<T, FilesError>, key: &str) {
    let error = outcome.unwrap_err().to_string();
    assert!(error.contains(&format!("attributes of /{key} in its bucket are damaged")), "{error}");
}

fn rename(from: &str, to: &str) -> Command {
    Command::Rename { from: path(from), to: path(to), condition: Condition::Always }
}

#[test]
fn a_damaged_file_is_listed_and_refuses_to_be_used_until_its_mode_is_set() {
    for text in DAMAGED {
        let mut store = mounted();
        store.damage("d/f", text);
        let listed = store.entries_of("d/");
        assert!(matches!(listed, Ok(Outcome::Entries { entries, .. }) if entries.len() == 1));
        assert_eq!(store.stat("d/f").posix.mode, mode::FILE | 0o600);
        assert_names(store.open("d/f"), "d/f");

        let file = store.target("d/f");
        let touch = Update { mtime: Some(9), ..Update::default() };
        for operation in [
            Operation::Write { file: file.clone(), update: touch, edit: None },
            Operation::Link { file: file.clone(), to: store.at("", "g") },
            Operation::SetXattr { file, name: "user.a".into(), value: None, exists: None },
            Operation::Rename {
                from: store.at("d/", "f"),
                to: store.at("", "g"),
                may_replace: true,
            },
        ] {
            assert_names(store.operate_at_level_4(operation), "d/f");
        }
        assert_names(store.run_at_level_4(rename("d/f", "g")), "d/f");
        assert_names(store.run_at_level_4(Command::Truncate { file: path("d/f"), size: 1 }), "d/f");
        let options = CopyOptions::default();
        store.run_at_level_4(Command::Copy { from: path("d/f"), to: path("g"), options }).unwrap();
        assert_eq!(store.header("g").as_deref(), Some(text));
        assert_eq!(store.query().file(BUCKET, "d/f").unwrap().content.inline, "old");

        store.chmod("d/f", 0o444);
        assert_eq!(store.stat("d/f").posix.mode, mode::FILE | 0o444);
        assert!(matches!(store.open("d/f"), Ok(Outcome::Opened { .. })));
    }
}

#[test]
fn a_file_opens_whatever_text_a_release_has_stored_as_its_attributes() {
    for (text, permissions) in OF_A_PROGRAM.into_iter().zip([0o644, 0o640]) {
        let mut store = mounted();
        store.put("d/", Content::default()).unwrap();
        store.set_header("d/", HEADER, text);
        store.set_header("d/f", HEADER, text);
        store.set_header("d/f", "x-onefold-xattr-colour", "red");
        assert!(matches!(store.entries_of("d/"), Ok(Outcome::Entries { .. })));
        assert!(matches!(store.open("d/f"), Ok(Outcome::Opened { .. })));
        let xattrs = store.query().answer_mount(BUCKET, &Question::Xattrs(store.target("d/f")));
        assert!(matches!(xattrs, Ok(Outcome::Xattrs(all)) if all.is_empty()));
        let before = store.stat("d/f");
        assert_eq!(before.posix.mode, mode::FILE | permissions);

        store.run_at_level_4(rename("d/f", "g")).unwrap();
        let after = store.stat("g");
        assert_eq!(after.ino, before.ino);
        assert_eq!(after.posix.mode, before.posix.mode);
        assert!(store.header("g").unwrap().starts_with("+0"), "damage is noticed from now on");
    }
}

#[test]
fn a_damaged_file_can_be_removed_and_replaced() {
    for text in DAMAGED {
        let mut store = mounted();
        store.put("sound", Content::default()).unwrap();
        for key in ["unlinked", "renamed over", "put over"] {
            store.put(key, Content::default()).unwrap();
            store.damage(key, text);
        }
        let to = store.at("", "renamed over");
        for operation in [
            Operation::Remove(store.at("", "unlinked")),
            Operation::Rename { from: store.at("", "sound"), to, may_replace: true },
        ] {
            assert!(matches!(store.operate_at_level_4(operation), Ok(Outcome::Entered { .. })));
        }
        let put = Command::PutFile {
            bucket: BUCKET.into(),
            key: "put over".into(),
            content: Content::default(),
            etag: "new".into(),
            options: CreateOptions::default(),
        };
        store.run_at_level_4(put).unwrap();
        assert!(store.query().file(BUCKET, "unlinked").is_err());
        for key in ["renamed over", "put over"] {
            assert!(matches!(store.open(key), Ok(Outcome::Opened { .. })), "{key}");
        }
    }
}

#[test]
fn a_damaged_directory_lets_nobody_in_until_its_mode_is_set() {
    let mut store = mounted();
    store.put("d/", Content::default()).unwrap();
    store.damage("d/", "+0ff 40700");
    assert_names(store.entries_of("d/"), "d/");
    let remove = Operation::Remove(store.at("d/", "f"));
    assert_names(store.operate_at_level_4(remove), "d/");
    store.chmod("d/", 0o750);
    assert!(store.entries_of("d/").is_ok());

    let settings = vec![(BucketSetting::TopDirectory.number(), Bytes::from("no marker"))];
    store.load(1, LoadStep::Close("a restore".to_owned())).unwrap();
    store.load(1, LoadStep::Settings(BUCKET.to_owned(), settings)).unwrap();
    store.load(1, LoadStep::Open).unwrap();
    assert_names(store.entries_of(""), "");
    store.chmod("", 0o750);
    assert!(store.entries_of("").is_ok());
}

#[test]
fn below_level_4_commands_take_damaged_attributes_as_release_0_3_does() {
    for (text, mode_and_owners) in DAMAGED.into_iter().zip([" 100644 - - ", " 100640 - 7 "]) {
        let mut store = mounted();
        store.damage("d/f", text);
        let ino = store.stat("d/f").ino;
        store.run(rename("d/f", "g")).unwrap();
        let header = store.header("g").unwrap();
        assert!(header.contains(mode_and_owners) && header.ends_with(" renamed"), "{header}");
        assert_eq!(store.stat("g").ino, ino);

        store.damage("g", text);
        let remove = Operation::Remove(store.at("", "g"));
        assert!(matches!(store.operate(remove), Outcome::Entered { .. }));
    }
}

#[test]
fn a_retention_whose_end_is_damaged_protects_from_level_4_on() {
    let mut store = with_bucket();
    store.put("f", Content::default()).unwrap();
    store.set_header("f", MODE_HEADER, COMPLIANCE);
    store.set_header("f", UNTIL_HEADER, "soon");
    let target = RemoveTarget {
        key: "f".into(),
        version: Some(Version::Null),
        condition: RemoveCondition::default(),
        bypass_governance: false,
    };
    let remove = Command::RemoveVersions { bucket: BUCKET.into(), targets: vec![target] };
    let reply = store.run_at_level_4(remove.clone()).unwrap();
    let Reply::RemovedVersions(outcomes) = reply else { panic!("{reply:?}") };
    assert!(matches!(outcomes[..], [Err(FilesError::Protected { .. })]), "{outcomes:?}");
    store.run(remove).unwrap();
    assert!(store.query().file(BUCKET, "f").is_err());
}
