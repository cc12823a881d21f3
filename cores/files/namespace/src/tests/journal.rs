//! Kinds of changes, large folders, bounds, epochs and moves. That journals are complete is checked by `listener`.

use onefold_files_api::journal::{ChangeCursor, ChangePage, ChangesRequest, Gap, ReaderStep};
use onefold_files_api::mount::{Edit, Mounted, Operation, Posix, Token, Update, mode};
use onefold_types::GroupId;

use super::*;
use crate::{Chore, GroupCommand, Origin, Scope, UserAction};

impl Store {
    pub(super) fn position(&self) -> ChangeCursor {
        self.query().journal_position(BUCKET).unwrap().unwrap()
    }

    fn page(&self, prefix: &str, from: &ChangeCursor) -> ChangePage {
        let request = ChangesRequest::new(BUCKET, prefix, Some(from.clone()));
        self.query().changes(&request).unwrap().unwrap()
    }

    pub(super) fn told(&self, prefix: &str, from: &ChangeCursor) -> Vec<String> {
        let changes = self.page(prefix, from).changes.into_iter();
        changes.map(|change| format!("{} {}", change.kind.name(), change.key)).collect()
    }

    fn tells(&mut self, command: Command) -> Vec<String> {
        let from = self.position();
        self.run(command).unwrap();
        self.told("", &from)
    }

    fn step_reader(&mut self, step: ReaderStep) {
        let reader = Some(("hook".to_owned(), step));
        self.run(Command::Journal { bucket: BUCKET.into(), reader }).unwrap();
        self.check();
    }

    /// Adds rows of about a KiB.
    fn churn(&mut self, rows: usize) {
        for _ in 0..rows {
            self.put(&"k".repeat(1000), Content::default()).unwrap();
        }
        self.check();
    }
}

fn rename(from: &str, to: &str) -> Command {
    Command::Rename { from: path(from), to: path(to), condition: Condition::Always }
}

fn with_large_folder() -> Store {
    let mut store = with_bucket();
    for key in ["a/1", "a/2", "a/d/3"] {
        store.put(key, Content::default()).unwrap();
    }
    store
}

#[test]
fn a_journal_begins_at_level_4_and_then_misses_nothing() {
    let mut store = Store::default();
    store.run(Command::CreateBucket { bucket: BUCKET.into() }).unwrap();
    store.put("a", Content::default()).unwrap();
    assert_eq!(b"JKj".map(|tag| store.keys_of(tag).len()), [0; 3]);
    store.run_at_level_4(rename("a", "b")).unwrap();
    assert_eq!(store.position().row, 2);
    assert_eq!(store.tells(rename("b", "c")), ["deleted b", "created c"]);
}

#[test]
fn a_row_keeps_its_bytes() {
    let mut store = with_bucket();
    store.time = 8;
    store.put("a", Content::inline("text".into())).unwrap();
    let row = store.table.get(&store.keys_of(b'j')[0]).unwrap().unwrap();
    assert_eq!(&row[..], b"\x03\x09\x00\x01\x01a\x00\x04\x01e\x00\x00\0\0\0\0");
    assert_eq!(store.position().checksum, 0x6156_5aa2);
}

#[test]
fn versions_and_tags_have_kinds_of_their_own() {
    let mut store = with_bucket();
    let versioning = Versioning::Enabled;
    store.run(Command::SetVersioning { bucket: BUCKET.into(), versioning }).unwrap();
    let remove = |version| Command::RemoveVersions {
        bucket: BUCKET.into(),
        targets: vec![RemoveTarget { key: "a".into(), version, ..RemoveTarget::default() }],
    };
    let start = store.position();
    store.put("a", Content::default()).unwrap();
    store.put("a", Content::default()).unwrap();
    let tag = Command::ChangeHeaders {
        bucket: BUCKET.into(),
        key: "a".into(),
        version: None,
        expected: Vec::new(),
        changes: vec![("x-amz-tagging".into(), Some("a=b".into()))],
    };
    store.run(tag).unwrap();
    store.run(remove(None)).unwrap();
    assert_eq!(
        store.told("", &start),
        ["created a", "created a", "metadata a", "marker-created a"]
    );
    let changes = store.page("", &start).changes;
    let causes = Vec::from_iter(changes.iter().map(|change| change.cause.name()));
    assert_eq!(causes, ["put", "put", "tags-put", "delete"]);
    assert_eq!(store.tells(remove(changes[3].version)), ["version-deleted a", "revealed a"]);
    assert_eq!(store.tells(remove(changes[1].version)), ["deleted a", "revealed a"]);
    assert_eq!(store.tells(remove(changes[0].version)), ["deleted a"]);
}

#[test]
fn a_mounted_file_is_created_under_all_its_names_when_it_is_closed() {
    let mut store = posix::mounted();
    let start = store.position();
    let posix = Posix { mode: mode::FILE, ..Posix::default() };
    store.operate(Operation::CreateOpen { place: store.at("d/", "a"), posix });
    assert_eq!(store.told("", &start), ["written d/a", "created d/"]);
    let file = store.target("d/a");
    store.operate(Operation::Link { file: file.clone(), to: store.at("", "b") });
    let linked = store.position();
    let edit = Some(Edit { size_min: 9, ..Edit::default() });
    store.operate(Operation::WriteOpen { file: file.clone(), update: Update::default(), edit });
    store.operate(Operation::Close(file));
    assert_eq!(store.told("", &linked), ["written b", "written d/a", "created b", "created d/a"]);
}

fn create_open(store: &mut Store, name: &str) {
    let posix = Posix { mode: mode::FILE, ..Posix::default() };
    store.operate(Operation::CreateOpen { place: store.at("d/", name), posix });
}

#[test]
fn the_files_that_a_dead_or_evicted_mount_has_left_open_are_created() {
    for is_evicted in [false, true] {
        let mut store = posix::mounted();
        let mounted = Mounted { lease_ms: 1000, user: "anna".into(), ..Mounted::default() };
        store.operate(Operation::Begin { mounted, before: None });
        for name in ["closed", "open", "removed"] {
            create_open(&mut store, name);
        }
        store.operate(Operation::Close(store.target("d/closed")));
        store.operate(Operation::Remove(store.at("d/", "removed")));
        let start = store.position();
        let due = |store: &Store| {
            Chore::CloseAbandoned.step(&store.query(), Timestamp(store.time).into()).unwrap()
        };
        assert_eq!(due(&store), None);
        if is_evicted {
            store.operate(Operation::Evict(Token(1).id()));
        } else {
            store.time += 2000;
            store.run(due(&store).unwrap()).unwrap();
        }
        assert_eq!(store.told("", &start), ["created d/open"]);
        assert_eq!(store.page("", &start).changes[0].requester, "anna");
        assert_eq!(due(&store), None);
    }
}

#[test]
fn of_too_many_open_files_the_first_counts_as_closed() {
    let mut store = posix::mounted();
    let name = |number: usize| format!("{number:0250}");
    create_open(&mut store, &name(0));
    let start = store.position();
    for number in 1..63 {
        create_open(&mut store, &name(number));
    }
    let mut created = store.told("", &start);
    created.retain(|line| line.starts_with("created"));
    assert_eq!(created, [format!("created d/{}", name(0))]);
}

#[test]
fn a_change_names_who_has_asked_for_it() {
    let mut store = with_large_folder();
    let start = store.position();
    let copy = Command::Copy { from: path("a/1"), to: path("b"), options: CopyOptions::default() };
    let origin = Origin { requester: "anna".into(), ..Origin::default() };
    store.run(copy.clone().keeping().with_origin(&origin, 4).unwrap()).unwrap();
    store.run(copy).unwrap();
    let changes = store.page("", &start).changes;
    let told =
        Vec::from_iter(changes.iter().map(|change| (change.cause.name(), &change.requester[..])));
    assert_eq!(told, [("copy", "anna"), ("copy", "")]);
}

#[test]
fn a_row_has_details_from_level_5_on_and_metadata_only_for_a_webhook() {
    let mut store = with_large_folder();
    let address = Some([192, 0, 2, 7].into());
    let origin = Origin { requester: "anna".into(), address, action: Some(UserAction::FormUpload) };
    let mut options = CreateOptions::default();
    options.attributes.metadata.insert("album".into(), "spring".into());
    let put = Command::PutFile {
        bucket: BUCKET.into(),
        key: "b".into(),
        content: Content::default(),
        etag: "etag".into(),
        options,
    };
    let details_at = |store: &mut Store, level| {
        let start = store.position();
        store.run_at(level, put.with_origin(&origin, level).unwrap()).unwrap();
        let details = store.page("", &start).changes.remove(0).details;
        (details.address, details.is_form_upload, details.metadata.len())
    };
    assert_eq!(details_at(&mut store, 5), (address, true, 0));
    store.step_reader(ReaderStep::Register);
    assert_eq!(details_at(&mut store, 4), (None, false, 0));
    assert_eq!(details_at(&mut store, 5), (address, true, 1));
}

#[test]
fn a_folder_leaves_in_one_step_that_names_its_files_for_a_webhook_or_says_it_cannot() {
    let remove = |removal| Command::RemovePrefix {
        bucket: BUCKET.into(),
        prefix: "a/".into(),
        limit: 1,
        removal,
    };
    let to = onefold_files_api::FilePath::new("other", "a/").unwrap();
    let move_away = Command::Rename { from: path("a/"), to, condition: Condition::Always };
    for (command, loses_names) in
        [(remove(Removal::Final), true), (move_away, true), (remove(Removal::Undoable), false)]
    {
        let with_webhook = || {
            let mut store = with_large_folder();
            store.run(Command::CreateBucket { bucket: "other".into() }).unwrap();
            store.step_reader(ReaderStep::Register);
            store
        };
        let told = with_webhook().tells(command.clone());
        assert_eq!(told, ["deleted a/1", "deleted a/2", "deleted a/d/3"]);

        let mut store = with_webhook();
        for key in ["a/4", "a/5"] {
            store.put(key, Content::default()).unwrap();
        }
        let start = store.position();
        assert_eq!(store.tells(command).last().unwrap(), "folder-deleted a/");
        assert_eq!(store.page("", &start).changes.last().unwrap().has_unnamed_files, loses_names);
    }
}

#[test]
fn the_rows_of_a_large_folder_are_reclaimed_from_where_the_last_step_ended() {
    let mut store = with_bucket();
    for number in 0..10 {
        store.put(&format!("a/{number}"), Content::default()).unwrap();
    }
    let removal = Removal::Final;
    store
        .run(Command::RemovePrefix {
            bucket: BUCKET.into(),
            prefix: "a/".into(),
            limit: 1,
            removal,
        })
        .unwrap();
    store.run_at_level_4(Command::Reclaim { limit: 4 }).unwrap();
    let resumed = store.table.get(&store.keys_of(b'X')[0]).unwrap().unwrap();
    assert!(resumed.ends_with(b"1"), "a file weighs two, so two are gone: {resumed:?}");
    while store.run_at_level_4(Command::Reclaim { limit: 4 }) == Ok(Reply::Progress { more: true })
    {
    }
    assert_eq!(b"DX".map(|tag| store.keys_of(tag).len()), [0; 2]);
}

#[test]
fn a_large_folder_is_one_row_on_each_side_and_is_resumed_anywhere() {
    let mut store = with_large_folder();
    let start = store.position();
    let told = store.tells(rename("a/", "b/"));
    assert_eq!(store.position().row, start.row + 2);
    assert_eq!(told[..4], ["deleted a/1", "deleted a/2", "deleted a/d/3", "folder-deleted a/"]);
    assert_eq!(told[4..], ["created b/1", "created b/2", "created b/d/3"]);
    for (place, change) in store.page("", &start).changes.iter().enumerate() {
        assert_eq!(store.told("", &change.cursor), told[place + 1..]);
    }
    let removal = Removal::Undoable;
    let remove =
        Command::RemovePrefix { bucket: BUCKET.into(), prefix: "b/".into(), limit: 1, removal };
    assert_eq!(
        store.tells(remove),
        ["deleted b/1", "deleted b/2", "deleted b/d/3", "folder-deleted b/"]
    );
}

#[test]
fn a_reader_of_a_prefix_learns_no_name_outside_it() {
    let mut store = with_large_folder();
    let start = store.position();
    store.run(rename("a/", "b/")).unwrap();
    store.put("b/d/secret", Content::default()).unwrap();
    assert_eq!(store.told("a/d/", &start), ["folder-deleted a/d/"]);
    assert_eq!(store.told("b/2", &start), ["created b/2"]);
}

#[test]
fn changed_parts_are_disjoint_and_come_in_steps() {
    let mut store = with_large_folder();
    let start = store.position();
    for key in ["c", "a/", "a/4", "c", "a"] {
        store.put(key, Content::default()).unwrap();
    }
    store.run(rename("a/", "b/")).unwrap();
    let key = |key: &str| Scope::Key(key.into());
    let changed = |from, rows| store.query().changed_since(BUCKET, &from, rows).unwrap().unwrap();
    let all = changed(start.clone(), 7);
    assert_eq!(all.scopes, [key("a"), Scope::of("a/"), Scope::of("b/"), key("c")]);
    assert_eq!(all.next, None);
    assert_eq!(changed(changed(start, 6).next.unwrap(), 6).scopes, [Scope::of("b/")]);
}

#[test]
fn a_named_reader_holds_rows_up_to_a_bound_and_then_hears_of_the_gap() {
    let mut store = with_bucket();
    let start = store.position();
    store.step_reader(ReaderStep::Register);
    store.churn(192);
    assert_eq!(store.page("", &start).changes.len(), 192);
    store.churn(128);
    assert!(store.query().journal_bytes().unwrap() <= 256 << 10);
    let page = store.page("", &start);
    assert_eq!(page.gap, Some(Gap::Trimmed(page.next.row)));
    assert_eq!(store.query().changed_since(BUCKET, &start, 9), Ok(None));
    let reader = store.query().all_journal_readers().unwrap().remove(0);
    assert_eq!((reader.gap, reader.rows_behind), (page.gap, page.rows_behind));

    store.step_reader(ReaderStep::Advance(store.position(), "note".into()));
    assert!(store.query().journal_bytes().unwrap() <= 64 << 10);
    store.step_reader(ReaderStep::Advance(page.next, "late".into()));
    let reader = store.query().all_journal_readers().unwrap().remove(0);
    assert_eq!((reader.rows_behind, reader.note), (0, "note".into()));
    store.step_reader(ReaderStep::Remove);
    store.step_reader(ReaderStep::Advance(store.position(), Bytes::new()));
    assert_eq!(store.query().all_journal_readers(), Ok(Vec::new()));
}

#[test]
fn a_recovery_is_a_gap_after_which_unread_rows_follow() {
    let mut store = with_large_folder();
    let behind = store.position();
    store.put("before", Content::default()).unwrap();
    let ahead = ChangeCursor::new(behind.epoch, behind.row + 2);
    store.run(GroupCommand::Recover.into()).unwrap();
    store.put("after", Content::default()).unwrap();
    let after_gap = |cursor| {
        let page = store.page("", cursor);
        assert_eq!(page.gap, Some(Gap::OtherEpoch));
        store.told("", &page.next)
    };
    assert_eq!(after_gap(&behind), ["created before", "created after"]);
    assert_eq!(after_gap(&ahead), ["created after"]);
}

#[test]
fn a_cluster_that_was_set_back_does_not_take_the_cursors_of_its_lost_history() {
    let history = |key| {
        let mut store = with_large_folder();
        store.put(key, Content::default()).unwrap();
        store.put("same", Content::default()).unwrap();
        store
    };
    let lost = history("lost").position();
    let mut store = history("kept");
    assert_eq!((store.position().epoch, store.position().row), (lost.epoch, lost.row));
    assert_eq!(store.page("", &lost).gap, Some(Gap::OtherEpoch));
    store.put("later", Content::default()).unwrap();
    assert_eq!(store.query().changed_since(BUCKET, &lost, 9), Ok(None));
}

#[test]
fn a_journal_ends_with_its_bucket() {
    let mut store = with_large_folder();
    let start = ChangeCursor::new(store.position().epoch, 0);
    store.step_reader(ReaderStep::Register);
    store.run(GroupCommand::Discard(BUCKET.into()).into()).unwrap();
    store.run(Command::Reclaim { limit: 100 }).unwrap();
    assert_eq!(b"JKj".map(|tag| store.keys_of(tag).len()), [0; 3]);
    store.run(Command::CreateBucket { bucket: BUCKET.into() }).unwrap();
    store.step_reader(ReaderStep::Register);
    assert_eq!(store.page("", &start).gap, Some(Gap::OtherEpoch));
}

#[test]
fn a_journal_moves_in_parts_while_it_is_trimmed() {
    let mut source = with_bucket();
    let mut target = Store::default();
    let open = GroupCommand::Open { source: GroupId(17), is_move: true };
    let Ok(Reply::Number(number)) = target.run(open.into()) else { panic!("it is not opened") };
    let mut copied = None;
    let mut copy_part = |source: &Store| {
        let part = source.query().journal_part(BUCKET, copied.as_ref()).unwrap().unwrap();
        let is_last = part.is_last;
        copied = Some(part.end());
        let import = GroupCommand::Import { number, items: vec![part.into()], is_urgent: false };
        target.run(import.into()).unwrap();
        assert_eq!(target.query().all_journal_readers(), Ok(Vec::new()));
        is_last
    };
    source.churn(10);
    assert!(!copy_part(&source));
    source.churn(118);
    source.step_reader(ReaderStep::Register);
    let unread = source.position();
    source.churn(10);
    while !copy_part(&source) {}
    let used = Totals::default();
    target
        .run(GroupCommand::Arrive { number, bucket: BUCKET.into(), generation: 0, used }.into())
        .unwrap();
    target.check();
    assert_eq!(target.page("", &unread), source.page("", &unread));
    assert_eq!(target.query().journal_bytes(), source.query().journal_bytes());
    assert_eq!(target.query().all_journal_readers(), source.query().all_journal_readers());
}

#[test]
fn a_renamed_folder_is_not_read_while_there_is_no_journal() {
    let mut store = Store::default();
    store.run(Command::CreateBucket { bucket: BUCKET.into() }).unwrap();
    store.put("a/unread", Content::default()).unwrap();
    let entries = store.keys_of(crate::keys::ENTRY_TAG);
    let file = entries.iter().find(|key| key.ends_with(b"unread")).unwrap();
    let mut damaged = Overlay::new(&store.table);
    damaged.put(file.to_vec(), vec![0xff_u8]);
    let applied = state::apply((TERM, Timestamp(9)), &mut damaged, &rename("a/", "b/").encode());
    applied.expect("the file's row is not decoded").unwrap();
}
