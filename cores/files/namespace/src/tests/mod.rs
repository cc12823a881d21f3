//! The namespace against the flat model, and its own bookkeeping after every command.
#![allow(clippy::unwrap_used)]

mod accounts;
mod damaged_attributes;
mod digests;
mod doubt;
mod duplicates;
mod exclusive;
mod flat;
mod folder_quotas;
mod guards;
mod imported;
mod journal;
mod listener;
mod load;
mod model;
mod packing;
mod posix;
mod publish;
mod puts;
mod rollbacks;
mod sectors;
mod steps;
mod storage;
mod summaries;
mod tombstones;

use alloc::collections::BTreeMap;

use bytes::Bytes;
use onefold_files_api::content::{Content, Extent};
use onefold_files_api::request::Request;
use onefold_files_api::{
    Condition, CopyOptions, CreateOptions, FilePath, FilesError, FinishOptions, ListRequest, Quota,
    Removal, RemoveCondition, RemoveTarget, Totals, Version, VersionEntry, Versioning,
    VersionsRequest,
};
use onefold_files_layout::{ChunkRecord, ChunkState};
use onefold_table_core::{KeyRange, MemoryTable, Order, Overlay, Table, View};
use onefold_types::{ChunkId, ChunkVersion, NodeId, Term, Timestamp};
use proptest::prelude::*;

use super::command::{Command, Reply, encode_answer};
use super::query::Query;
use super::{Work, state};

const BUCKET: &str = "bucket";

/// The term of all entries.
const TERM: Term = Term(3);

#[derive(Default)]
struct Store {
    table: MemoryTable,
    time: u64,
}

impl Store {
    fn run(&mut self, command: Command) -> Result<Reply, FilesError> {
        self.run_at(4, command)
    }

    fn run_at(&mut self, level: u32, command: Command) -> Result<Reply, FilesError> {
        self.time += 1;
        let mut overlay = Overlay::new(&self.table);
        let answer =
            state::apply((TERM, Timestamp(self.time)), &mut overlay, &command.encode_at(level))
                .unwrap();
        listener::check_journal(&self.query(), &Query(&overlay));
        let batch = overlay.into_batch(b"");
        assert!(answer.is_ok() || batch.is_empty(), "a refused command changes nothing");
        let is_small = encode_answer(&answer).len() <= 8 << 10;
        assert!(is_small || !command.describe().has_small_answer, "{command:?}");
        self.table.write(batch).unwrap();
        answer
    }

    fn query(&self) -> Query<'_> {
        Query(&self.table)
    }

    fn allocate(&mut self, nodes: &[u64]) -> ChunkId {
        let replicas = nodes.iter().copied().map(NodeId).collect();
        match self.run(Command::Allocate { replicas, writer: NodeId(nodes[0]) }) {
            Ok(Reply::Chunk { chunk, .. }) => chunk,
            other => panic!("{other:?}"),
        }
    }

    fn seal(
        &mut self,
        chunk: ChunkId,
        length: u64,
        survivors: &[u64],
    ) -> Result<Reply, FilesError> {
        self.run(Command::BeginSeal { chunk })?;
        let survivors = survivors.iter().copied().map(NodeId).collect();
        self.run(Command::FinishSeal { chunk, version: ChunkVersion(2), length, survivors })
    }

    fn chunk(&self, chunk: ChunkId) -> Option<ChunkRecord> {
        self.query().chunk(chunk).unwrap()
    }

    fn put(&mut self, key: &str, content: Content) -> Result<Reply, FilesError> {
        let (bucket, key, etag) = ("bucket".to_owned(), key.to_owned(), "e".to_owned());
        let options = CreateOptions::default();
        self.run(Command::PutFile { bucket, key, content, etag, options })
    }

    fn upload(&mut self, key: &str) -> String {
        let (bucket, key, options) = (BUCKET.to_owned(), key.to_owned(), CreateOptions::default());
        let reply = self.run(Command::CreateUpload { bucket, key, options }).unwrap();
        reply.into_response().unwrap().try_into().unwrap()
    }

    fn check(&self) {
        super::check_invariants(&self.table);
    }

    fn keys_of(&self, tag: u8) -> Vec<Bytes> {
        self.table
            .scan(KeyRange::prefix(&[tag]), Order::Ascending)
            .map(|pair| pair.unwrap().0)
            .collect()
    }
}

fn extent(chunk: ChunkId, offset: u32, length: u32) -> Extent {
    Extent { chunk, offset, length }
}

fn path(key: &str) -> FilePath {
    FilePath::new(BUCKET, key).unwrap()
}

fn command(request: Request) -> Command {
    let Work::Change(command) = request.into() else { panic!("it changes nothing") };
    command
}

fn with_bucket() -> Store {
    let mut store = Store::default();
    store.run(Command::CreateBucket { bucket: "bucket".to_owned() }).unwrap();
    store.run(Command::Journal { bucket: BUCKET.to_owned(), reader: None }).unwrap();
    store
}

#[test]
fn a_chunk_lives_as_long_as_something_refers_to_it() {
    let mut store = with_bucket();
    let chunk = store.allocate(&[1, 2, 3]);
    store.put("a", Content::in_chunks(vec![extent(chunk, 0, 100)])).unwrap();
    let from: FilePath = "/bucket/a".parse().unwrap();
    let to: FilePath = "/bucket/d/b".parse().unwrap();
    store.run(Command::Copy { from, to, options: CopyOptions::default() }).unwrap();
    store.seal(chunk, 100, &[1, 2, 3]).unwrap();
    let collect = Command::Collect { grace_ms: 0, limit: 10 };
    for key in ["a", "d/b"] {
        assert_eq!(store.run(collect.clone()).unwrap(), Reply::Collected(Vec::new()));
        let keys = vec![key.to_owned()];
        let (bucket, removal) = ("bucket".to_owned(), Removal::Final);
        store.run(Command::Remove { bucket, keys, removal }).unwrap();
        store.check();
    }
    let since = store.chunk(chunk).unwrap().unreferenced_since;
    let early = Command::Collect { grace_ms: store.time + 1 - since.0, limit: 10 };
    assert_eq!(store.run(early).unwrap(), Reply::Collected(Vec::new()));
    let gone = vec![(chunk, vec![NodeId(1), NodeId(2), NodeId(3)])];
    assert_eq!(store.run(collect).unwrap(), Reply::Collected(gone));
    assert_eq!(store.chunk(chunk), None);
    store.check();
}

#[test]
fn a_seal_never_cuts_committed_bytes() {
    let mut store = with_bucket();
    let chunk = store.allocate(&[1, 2, 3]);
    store.put("a", Content::in_chunks(vec![extent(chunk, 10, 90)])).unwrap();
    assert!(matches!(store.seal(chunk, 99, &[1, 2]), Err(FilesError::Unavailable { .. })));
    store.check();
    store.seal(chunk, 120, &[2]).unwrap();
    let record = store.chunk(chunk).unwrap();
    assert_eq!(
        (record.length, record.replicas, record.state),
        (120, vec![NodeId(2)], ChunkState::Sealed)
    );
    store.check();
}

#[test]
fn a_file_is_refused_when_its_chunk_was_sealed_below_it_or_collected() {
    let mut store = with_bucket();
    let chunk = store.allocate(&[1]);
    store.seal(chunk, 50, &[1]).unwrap();
    let beyond = store.put("a", Content::in_chunks(vec![extent(chunk, 0, 51)]));
    assert!(matches!(beyond, Err(FilesError::Unavailable { .. })));
    let within = Content::in_chunks(vec![extent(chunk, 0, 50)]);
    let collect = Command::Collect { grace_ms: 0, limit: 10 };
    store.run(collect).unwrap();
    assert!(matches!(store.put("a", within), Err(FilesError::Unavailable { .. })));
    assert_eq!(store.query().find_file("bucket", "a").unwrap(), None);
    store.check();
}

#[test]
fn a_touched_chunk_is_spared() {
    let mut store = with_bucket();
    let chunk = store.allocate(&[1, 2]);
    store.seal(chunk, 50, &[1, 2]).unwrap();
    let since = store.chunk(chunk).unwrap().unreferenced_since.0;
    store.run(Command::Touch { chunks: vec![chunk, ChunkId(999)] }).unwrap();
    let record = store.chunk(chunk).unwrap();
    let at = |ms| Timestamp(record.unreferenced_since.0 + ms);
    assert!(!record.is_gone(at(180_000)) && record.is_gone(at(180_001)), "untouched for so long");
    let collect = Command::Collect { grace_ms: store.time - since, limit: 10 };
    assert_eq!(store.run(collect).unwrap(), Reply::Collected(Vec::new()));
    store.check();
}

#[test]
fn replicas_come_and_go_only_at_the_version_they_were_meant_for() {
    let mut store = with_bucket();
    let chunk = store.allocate(&[1, 2]);
    store.seal(chunk, 50, &[1, 2]).unwrap();
    assert_eq!(store.query().under_replicated_chunks(2, None, 10).unwrap(), vec![chunk]);
    let add = |version, node| Command::AddReplica {
        chunk,
        version: ChunkVersion(version),
        node: NodeId(node),
        instead_of: None,
    };
    assert!(matches!(store.run(add(1, 3)).unwrap(), Reply::Chunk { changed: false, .. }));
    assert!(matches!(store.run(add(2, 3)).unwrap(), Reply::Chunk { changed: true, .. }));
    assert_eq!(store.query().under_replicated_chunks(2, None, 10).unwrap(), vec![]);
    assert_eq!(store.query().chunks_on(NodeId(3), None, 10).unwrap(), vec![chunk]);
    store.check();
    for node in [3, 2, 1] {
        let (version, node) = (ChunkVersion(2), NodeId(node));
        store.run(Command::DropReplica { chunk, version, node }).unwrap();
        store.check();
    }
    assert_eq!(store.chunk(chunk).unwrap().replicas, vec![NodeId(1)], "the last one stays");
}

#[test]
fn what_a_deposed_leader_decided_changes_nothing() {
    let mut store = with_bucket();
    let chunk = store.allocate(&[1, 2]);
    store.seal(chunk, 50, &[1, 2]).unwrap();
    let (version, node) = (ChunkVersion(2), NodeId(3));
    let add = Command::AddReplica { chunk, version, node, instead_of: None };
    let decided_in = |term| Command::Decision { term: Term(term), command: Box::new(add.clone()) };
    for term in [TERM.0 - 1, TERM.0 + 1] {
        let refused = store.run(decided_in(term)).unwrap_err();
        assert!(matches!(refused, FilesError::Unavailable { .. }), "{refused}");
    }
    assert_eq!(store.chunk(chunk).unwrap().replicas, vec![NodeId(1), NodeId(2)]);
    assert!(matches!(store.run(decided_in(TERM.0)), Ok(Reply::Chunk { changed: true, .. })));
    store.check();
}

#[test]
fn parts_become_one_file_and_unused_parts_are_dropped() {
    const PART: u32 = 5 << 20;
    let mut store = with_bucket();
    let chunk = store.allocate(&[1]);
    let (bucket, key) = ("bucket".to_owned(), "big".to_owned());
    let upload = store.upload(&key);
    for number in [3, 1, 2, 1] {
        let content = Content::in_chunks(vec![extent(chunk, u32::from(number) * PART, PART)]);
        let (bucket, key, upload) = (bucket.clone(), key.clone(), upload.clone());
        let (etag, options) = (format!("part{number}"), FinishOptions::default());
        let put = Command::PutPart { bucket, key, upload, number, content, etag, options };
        store.run(put).unwrap();
        store.check();
    }
    let complete = |parts: &[(u16, &str)]| Command::CompleteUpload {
        bucket: bucket.clone(),
        key: key.clone(),
        upload: upload.clone(),
        parts: parts.iter().map(|(number, etag)| (*number, (*etag).to_owned())).collect(),
        condition: Condition::IfAbsent,
        options: FinishOptions::default(),
    };
    let refused = store.run(complete(&[(3, "part3"), (1, "part1")]));
    assert_eq!(refused, Err(FilesError::InvalidPartOrder));
    let refused = store.run(complete(&[(1, "part1"), (2, "other")]));
    assert!(matches!(refused, Err(FilesError::InvalidPart { number: 2, .. })));
    let refused = store.run(complete(&[(1, "part1"), (9, "part9")]));
    assert!(matches!(refused, Err(FilesError::InvalidPart { number: 9, .. })));
    store.run(complete(&[(1, "part1"), (3, "part3")])).unwrap();
    store.check();
    let file = store.query().file("bucket", "big").unwrap();
    assert_eq!(file.info.size, u64::from(2 * PART));
    assert!(file.info.etag.ends_with("-2"));
    assert_eq!(store.chunk(chunk).unwrap().references, 2);
    let again = store.run(complete(&[(1, "part1")]));
    assert!(matches!(again, Err(FilesError::NoSuchUpload { .. })));
}

#[test]
fn what_was_removed_from_a_bucket_goes_with_it() {
    let mut store = with_bucket();
    let chunk = store.allocate(&[1, 2]);
    for key in ["a", "b", "c"] {
        store.put(key, Content::in_chunks(vec![extent(chunk, 0, 100)])).unwrap();
        let (bucket, keys) = ("bucket".to_owned(), vec![key.to_owned()]);
        store.run(Command::Remove { bucket, keys, removal: Removal::Undoable }).unwrap();
    }
    let purge = Command::Purge { grace_ms: u64::MAX, limit: 2 };
    assert_eq!(store.run(purge.clone()), Ok(Reply::Progress { more: false }));
    assert_eq!(store.keys_of(b'Y').len(), 3);
    store.run(Command::DeleteBucket { bucket: "bucket".to_owned() }).unwrap();
    while store.run(purge.clone()) == Ok(Reply::Progress { more: true }) {}
    assert_eq!(b"TYZ".map(|tag| store.keys_of(tag).len()), [0; 3]);
    assert_eq!(store.chunk(chunk).unwrap().references, 0);
    store.check();
}

#[test]
fn a_quota_refuses_growth_and_nothing_else() {
    let mut store = with_bucket();
    let chunk = store.allocate(&[1]);
    let put = |store: &mut Store, key: &str, length| {
        store.put(key, Content::in_chunks(vec![extent(chunk, 0, length)]))
    };
    put(&mut store, "a", 100).unwrap();
    put(&mut store, "b", 100).unwrap();
    let quota = Quota { files: Some(2), bytes: Some(150) };
    store.run(Command::SetQuota { bucket: "bucket".to_owned(), quota }).unwrap();
    let refused = put(&mut store, "a", 101);
    assert!(matches!(refused, Err(FilesError::QuotaExceeded { .. })), "{refused:?}");
    put(&mut store, "a", 50).unwrap();
    put(&mut store, "a", 49).unwrap();
    assert!(matches!(put(&mut store, "c", 1), Err(FilesError::QuotaExceeded { .. })));
    let copy = Command::Copy { from: path("a"), to: path("c"), options: CopyOptions::default() };
    assert!(matches!(store.run(copy), Err(FilesError::QuotaExceeded { .. })));
    store.check();
    assert_eq!(store.query().bucket("bucket").unwrap().used, Totals { files: 2, bytes: 149 });
}

#[test]
fn parts_count_towards_the_quota_once() {
    let mut store = with_bucket();
    let chunk = store.allocate(&[1]);
    let (bucket, key) = ("bucket".to_owned(), "big".to_owned());
    let quota = Quota { files: None, bytes: Some(150) };
    store.run(Command::SetQuota { bucket: bucket.clone(), quota }).unwrap();
    let put = |store: &mut Store, upload: &str, number, length| {
        let content = Content::in_chunks(vec![extent(chunk, 0, length)]);
        let (bucket, key, upload) = (bucket.clone(), key.clone(), upload.to_owned());
        let (etag, options) = ("part".to_owned(), FinishOptions::default());
        store.run(Command::PutPart { bucket, key, upload, number, content, etag, options })
    };
    let used = |store: &Store| store.query().bucket("bucket").unwrap().used;
    let (first, second) = (store.upload(&key), store.upload(&key));
    put(&mut store, &first, 1, 100).unwrap();
    assert!(matches!(put(&mut store, &second, 1, 51), Err(FilesError::QuotaExceeded { .. })));
    put(&mut store, &first, 1, 140).unwrap();
    put(&mut store, &second, 1, 10).unwrap();
    assert_eq!(used(&store), Totals { files: 0, bytes: 150 });
    let room = |upload: &str, number| store.query().check_part(("bucket", "big", upload), number);
    assert_eq!(room(&first, 1), Ok(()), "it may become smaller");
    assert!(matches!(room(&first, 2), Err(FilesError::QuotaExceeded { .. })));
    store.check();
    store
        .run(Command::CompleteUpload {
            bucket: bucket.clone(),
            key: key.clone(),
            upload: first,
            parts: vec![(1, "part".to_owned())],
            condition: Condition::Always,
            options: FinishOptions::default(),
        })
        .unwrap();
    assert_eq!(used(&store), Totals { files: 1, bytes: 150 });
    store.run(Command::AbortUpload { bucket, key, upload: second }).unwrap();
    assert_eq!(used(&store), Totals { files: 1, bytes: 140 });
    store.check();
}

#[test]
fn requests_and_their_commands_keep_their_bytes() {
    let cases: [(Request, u8, u8, &[u8]); 3] = [
        (Request::Truncate { file: path("a"), size: 7 }, 21, 32, b"\x06bucket\x01a\x07"),
        (Request::Restore { path: path("a"), to: None }, 26, 26, b"\x06bucket\x01a\x00"),
        (Request::Exchange(path("a")), 28, 38, b"\x06bucket\x01a"),
    ];
    for (request, on_the_wire, in_the_log, fields) in cases {
        assert_eq!(postcard::to_allocvec(&request).unwrap(), [&[on_the_wire], fields].concat());
        assert_eq!(command(request).encode(), [&[2, in_the_log], fields].concat());
    }
}
