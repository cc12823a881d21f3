//! Files of sealed sectors. The simulator's world `mounts` has their bytes.

use onefold_files_api::mount::{
    Edit, MountCommand, Operation, Outcome, Piece, Refusal, Token, Update,
};
use onefold_files_api::sectors::{layout_header, stored_size};
use onefold_files_api::{FileInfo, SplitRequest};
use onefold_types::LEVEL;

use super::*;
use crate::{NewRecords, SectorWrite, is_final};

const SIZE: u64 = 10_000;

/// Gives a file this size and the key 1.
fn whole(store: &mut Store, size: u64) -> Edit {
    let extents = vec![extent(store.allocate(&[1]), 0, stored_size(size) as u32)];
    let pieces = vec![Piece { offset: Some(0), extents, ..Piece::default() }];
    Edit { cut: Some(0), pieces, encryption: vec![layout_header(1)], ..Edit::default() }
}

const WRITER: u64 = 7;

fn append(store: &mut Store, read: Option<FileInfo>, length: u64) -> Result<Reply, FilesError> {
    let edit = whole(store, read.as_ref().map_or(0, |info| info.size) + length);
    let records =
        NewRecords { lengths: vec![length], options: CreateOptions::default(), offset: None };
    let write = SectorWrite {
        bucket: BUCKET.into(),
        key: "f".into(),
        writer: WRITER,
        read,
        edit,
        records: Some(records),
    };
    store.run_at(LEVEL, Command::WriteSectors(write.into()))
}

fn with_file() -> Store {
    let mut store = with_bucket();
    append(&mut store, None, SIZE).unwrap();
    store
}

#[test]
fn an_outdated_append_changes_nothing_and_leaves_its_name_free() {
    let mut store = with_file();
    let read = store.query().file(BUCKET, "f").unwrap().info;
    let appended = append(&mut store, Some(read.clone()), 5);
    assert!(
        matches!(&appended, Ok(Reply::Appended(done)) if (done.first, done.offset) == (1, SIZE))
    );
    assert!(is_final(&encode_answer(&appended)));

    for outdated in [None, Some(read)] {
        let reply = append(&mut store, outdated, 7);
        assert_eq!(reply, Ok(Reply::Outdated));
        assert!(!is_final(&encode_answer(&reply)));
    }
    assert_eq!(store.query().file(BUCKET, "f").unwrap().info.size, SIZE + 5);
    store.check();
}

#[test]
fn a_mount_changes_sectors_only_under_the_present_key_and_at_level_5() {
    let mut store = with_file();
    store.mount();
    let mut truncate = |level, key_id| {
        let base = store.stat("f").stamp;
        let encryption = vec![layout_header(key_id)];
        let edit = Edit { base, cut: Some(stored_size(4096)), encryption, ..Edit::default() };
        let operation = Operation::Write {
            file: store.target("f"),
            update: Update::default(),
            edit: Some(edit),
        };
        let command = MountCommand { bucket: BUCKET.into(), token: Token(1), now: 0, operation };
        let Ok(Reply::Mount(outcome)) = store.run_at(level, Command::Mount(command.into())) else {
            panic!()
        };
        *outcome
    };
    assert_eq!(truncate(4, 1), Outcome::Refused(Refusal::Invalid));
    assert_eq!(truncate(LEVEL, 2), Outcome::Refused(Refusal::Changed));
    assert!(matches!(truncate(LEVEL, 1), Outcome::Written { stat, .. } if stat.size == 4096));
    store.check();
}

#[test]
fn splits_count_plain_bytes() {
    let request = SplitRequest {
        bucket: BUCKET.into(),
        prefix: "f".into(),
        exact: true,
        target_bytes: 3000,
        start_after: None,
        limit: 1,
    };
    let splits = with_file().query().splits(request).unwrap().splits;
    assert_eq!(splits.last().map(|split| split.offset + split.length), Some(SIZE));
}

#[test]
fn a_turn_keeps_others_away_until_its_write_or_its_time() {
    let mut store = with_file();
    let take = |store: &mut Store, writer| {
        let command = Command::TakeTurn { bucket: BUCKET.into(), key: "f".into(), writer };
        store.run_at(LEVEL, command) == Ok(Reply::Done)
    };
    let write = |store: &mut Store| {
        let read = store.query().file(BUCKET, "f").unwrap().info;
        append(store, Some(read), 1) != Ok(Reply::Outdated)
    };
    assert!(take(&mut store, WRITER));
    assert!(!take(&mut store, 8));
    assert!(write(&mut store));
    assert!(take(&mut store, 8));
    assert!(!write(&mut store));
    store.time += onefold_files_api::sectors::TURN_MS;
    assert!(write(&mut store));
    store.check();
}
