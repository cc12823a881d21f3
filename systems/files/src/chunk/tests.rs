//! Replicas on disk: what survives crashes, and that damage is always found.
#![allow(clippy::unwrap_used)]

use std::fs::OpenOptions;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use bytes::Bytes;
use onefold_cipher::Vault;
use onefold_files_chunkserver::{
    Answer, At, Change, ChunkError, CreateRequest, DATA_AT, DeleteRequest, FenceRequest, Identity,
    Image, Input, Operation, Order, ReplicaReport, Request, SLOT_AT, SealRequest,
};
use onefold_types::{ChunkId, ChunkVersion, ClusterId, NodeId};
use proptest::prelude::*;

use super::StoreError;
use super::disks::tests::Node;
use super::file::{ChunkFile, crc32c};
use super::store::ChunkStore;

const CHUNK: ChunkId = ChunkId(7);
const V1: ChunkVersion = ChunkVersion(1);
const ORDER: Order = Order { term: 1, number: 1 };
const IDENTITY: Identity = Identity { chunk: CHUNK, cluster: ClusterId(42), node: NodeId(1) };
const FENCE: Operation = Operation::Fence { version: ChunkVersion(2) };

fn seal_at(length: u64) -> Operation {
    Operation::Seal { version: ChunkVersion(2), length }
}

pub(super) fn bytes(length: usize, seed: u8) -> Bytes {
    let mut state = u64::from(seed) + 1;
    let next = |_| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
        (state >> 56) as u8
    };
    (0..length).map(next).collect::<Vec<u8>>().into()
}

/// A replica with these appends; answers its content and its file after each of them.
fn written(path: &Path, lengths: &[usize]) -> (Vec<u8>, Vec<(usize, Vec<u8>)>) {
    let file = ChunkFile::create(&Vault::default(), IDENTITY, path, V1).unwrap();
    let (mut content, mut states) = (Vec::new(), Vec::new());
    for (place, length) in lengths.iter().enumerate() {
        let piece = bytes(*length, place as u8);
        let half = piece.len() / 2;
        file.change(
            &Operation::Append { pieces: vec![piece.slice(..half), piece.slice(half..)] },
            &Default::default(),
        )
        .unwrap();
        content.extend_from_slice(&piece);
        states.push((content.len(), std::fs::read(path).unwrap()));
    }
    (content, states)
}

/// Writes those sectors of a change whose bit is set.
fn write_some(disk: &mut Vec<u8>, change: &Change, kept: u64) {
    for (at, bytes) in &change.writes {
        let at = *at as usize;
        disk.resize(disk.len().max(at + bytes.len()), 0);
        for (place, byte) in bytes.iter().enumerate() {
            if kept.rotate_left(((at + place) / 512 * 7) as u32) & 1 == 1 {
                disk[at + place] = *byte;
            }
        }
    }
}

fn read_all(file: &ChunkFile) -> Result<Bytes, ChunkError> {
    file.read(0, file.summary().length as usize)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn every_range_reads_back_before_and_after_reopening(
        lengths in prop::collection::vec(1_usize..200_000, 1..6),
        at in 0.0..1.0_f64,
        to in 0.0..1.0_f64,
    ) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("c");
        let (content, _) = written(&path, &lengths);
        let start = (at * content.len() as f64) as usize;
        let length = (to * (content.len() - start) as f64) as usize;
        let file = ChunkFile::open(&Vault::default(), IDENTITY, &path).unwrap();
        let read = file.read(start as u64, length).unwrap();
        prop_assert_eq!(&read[..], &content[start..start + length]);
        let more = bytes(100_000, 99);
        file.change(&Operation::Append { pieces: vec![more.clone()] }, &Default::default()).unwrap();
        drop(file);
        let file = ChunkFile::open(&Vault::default(), IDENTITY, &path).unwrap();
        prop_assert_eq!(read_all(&file).unwrap(), [&content[..], &more].concat());
        let past = file.read(content.len() as u64, more.len() + 1);
        let refused = matches!(past, Err(ChunkError::OutOfRange { .. }));
        prop_assert!(refused);
    }

    /// A crash during the last append: any part of what it wrote may be on disk.
    #[test]
    fn a_torn_append_never_damages_what_was_acknowledged(
        lengths in prop::collection::vec(1_usize..150_000, 2..5),
        kept in any::<u64>(),
    ) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("c");
        let (content, states) = written(&path, &lengths);
        let [.., (acknowledged, before), (_, after)] = &states[..] else { panic!("two") };
        // Sectors of 512 bytes go to disk or not, each on its own.
        let mut torn = before.clone();
        torn.resize(after.len(), 0);
        for (place, sector) in after.chunks(512).enumerate() {
            if (kept.rotate_left(place as u32 * 7)) & 1 == 1 {
                torn[place * 512..place * 512 + sector.len()].copy_from_slice(sector);
            }
        }
        std::fs::write(&path, torn).unwrap();
        let file = ChunkFile::open(&Vault::default(), IDENTITY, &path).unwrap();
        let read = read_all(&file).unwrap();
        prop_assert!(read.len() >= *acknowledged);
        prop_assert_eq!(&read[..], &content[..read.len()]);
    }

    /// A write fails with any part of it on disk; the fence after it is torn by a crash, or not.
    #[test]
    fn a_failed_append_never_damages_what_was_acknowledged(
        lengths in prop::collection::vec(1_usize..150_000, 1..4),
        failed in 1_usize..150_000,
        kept in any::<(u64, u64)>(),
        is_fenced in any::<bool>(),
    ) {
        let mut image = Image::new(V1, crc32c).bound_to(CHUNK);
        let mut disk = image.header(CHUNK, IDENTITY.cluster);
        let mut content = Vec::new();
        for (place, length) in lengths.iter().enumerate() {
            let piece = bytes(*length, place as u8);
            content.extend_from_slice(&piece);
            let change = image.append(&[piece]).unwrap();
            write_some(&mut disk, &change, u64::MAX);
            image = change.next;
        }
        let change = image.append(&[bytes(failed, 99)]).unwrap();
        write_some(&mut disk, &change, kept.0);
        image.failed(&change);
        let change = image.fence(ChunkVersion(2)).unwrap();
        prop_assert_eq!(change.next.summary().length, content.len() as u64);
        write_some(&mut disk, &change, if is_fenced { u64::MAX } else { kept.1 });
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, &disk).unwrap();
        let summary = ChunkFile::open(&Vault::default(), IDENTITY, file.path()).expect("a slot counts").summary();
        let end = DATA_AT as usize + content.len();
        prop_assert_eq!(&disk[DATA_AT as usize..end], &content[..]);
        if is_fenced {
            prop_assert_eq!((summary.version, summary.length), (ChunkVersion(2), content.len() as u64));
        } else {
            prop_assert!(summary.length >= content.len() as u64);
        }
    }

    #[test]
    fn a_flipped_bit_is_found(
        length in 1_usize..200_000,
        place in any::<prop::sample::Index>(),
        bit in 0..8,
    ) {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("c");
        let (content, _) = written(&path, &[length]);
        ChunkFile::open(&Vault::default(), IDENTITY, &path).unwrap().change(&seal_at(length as u64), &Default::default()).unwrap();
        let mut damaged = std::fs::read(&path).unwrap();
        let place = place.index(damaged.len());
        damaged[place] ^= 1_u8 << bit;
        std::fs::write(&path, damaged).unwrap();
        let read = ChunkFile::open(&Vault::default(), IDENTITY, &path).and_then(|file| read_all(&file));
        match read {
            Err(ChunkError::Corrupt { chunk, node, .. }) => {
                prop_assert_eq!((chunk, node), (CHUNK, NodeId(1)));
            }
            Err(other) => prop_assert!(false, "{}", other),
            // The bit was in a place that nothing relies on, or in the slot before the seal's.
            Ok(read) => {
                prop_assert_eq!(&read[..], &content[..]);
                prop_assert!(place < DATA_AT as usize);
            }
        }
    }
}

#[test]
fn the_checksum_is_crc32c_wherever_it_is_continued() {
    for (first, rest) in (0..=9).map(|at| b"123456789".split_at(at)) {
        assert_eq!(crc32c(crc32c(0, first), rest), 0xe306_9283);
    }
}

/// The file of a sealed replica of two blocks.
fn sealed_file(image: Image, chunk: ChunkId) -> Vec<u8> {
    let mut file = image.header(chunk, IDENTITY.cluster);
    let appended = image.append(&[bytes(128 << 10, chunk.0 as u8)]).unwrap();
    write_some(&mut file, &appended, u64::MAX);
    write_some(&mut file, &appended.next.seal(V1, 128 << 10, &[]), u64::MAX);
    file
}

fn open_bytes(bytes: &[u8]) -> Result<ChunkFile, ChunkError> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, bytes).unwrap();
    ChunkFile::open(&Vault::default(), IDENTITY, file.path())
}

#[test]
fn blocks_that_match_their_checksums_are_refused_in_another_file_or_order() {
    const TABLE_AT: usize = 4096;
    let bound = |chunk| sealed_file(Image::new(V1, crc32c).bound_to(chunk), chunk);
    let (own, other) = (bound(CHUNK), bound(ChunkId(8)));
    let mut reordered = own.clone();
    reordered[TABLE_AT..TABLE_AT + 8].rotate_left(4);
    reordered[DATA_AT as usize..].rotate_left(64 << 10);
    let foreign_from = |at: usize| [&own[..at], &other[at..]].concat();
    for wrong in [foreign_from(SLOT_AT[0] as usize), foreign_from(TABLE_AT), reordered] {
        assert!(matches!(open_bytes(&wrong), Err(ChunkError::Corrupt { .. })));
    }
    let mut flipped = own;
    flipped[TABLE_AT] ^= 1;
    let file = open_bytes(&flipped).expect("only the first block is lost");
    assert!(file.read(0, 1).is_err() && file.read(64 << 10, 1).is_ok());
}

#[test]
fn slots_of_an_older_release_count_with_or_without_a_binding_left_behind_them() {
    let older = sealed_file(Image::new(V1, crc32c), CHUNK);
    let mut rolled_back = older.clone();
    let earlier = Image::new(V1, crc32c).bound_to(CHUNK).append(&[bytes(9, 0)]).unwrap();
    let (_, slot) = earlier.writes.last().unwrap();
    for at in SLOT_AT {
        rolled_back[at as usize..][36..slot.len()].copy_from_slice(&slot[36..]);
    }
    for file in [older, rolled_back] {
        assert!(read_all(&open_bytes(&file).unwrap()).unwrap() == bytes(128 << 10, 7));
    }
}

#[test]
fn a_damaged_newest_slot_falls_back_to_the_one_before() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("c");
    let (content, _) = written(&path, &[10, 20]);
    let file = OpenOptions::new().write(true).open(&path).unwrap();
    // Creation wrote slot A, the appends B and A.
    file.write_all_at(&[0xff; 8], SLOT_AT[0]).unwrap();
    let opened = ChunkFile::open(&Vault::default(), IDENTITY, &path).unwrap();
    assert_eq!(read_all(&opened).unwrap(), &content[..10]);
    file.write_all_at(&[0xff; 8], SLOT_AT[1]).unwrap();
    assert!(matches!(
        ChunkFile::open(&Vault::default(), IDENTITY, &path),
        Err(ChunkError::Corrupt { .. })
    ));
}

#[test]
fn after_a_failed_write_a_replica_is_fenced_and_sealed_at_what_is_durable() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("c");
    let (content, _) = written(&path, &[70_000, 10]);
    let mut file = ChunkFile::open(&Vault::default(), IDENTITY, &path).unwrap();
    file.set_failing(true);
    file.change(&Operation::Append { pieces: vec![bytes(100, 9)] }, &Default::default())
        .unwrap_err();
    file.change(&FENCE, &Default::default()).unwrap_err();
    assert!(!file.is_settled());
    file.set_failing(false);
    assert_eq!(file.change(&FENCE, &Default::default()).unwrap().length, 70_010);
    file.change(&seal_at(70_010), &Default::default()).unwrap();
    assert!(file.is_settled());
    drop(file);
    let file = ChunkFile::open(&Vault::default(), IDENTITY, &path).unwrap();
    assert_eq!(read_all(&file).unwrap(), content);
}

#[test]
fn a_seal_cuts_and_ends_the_replica() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("c");
    let (content, _) = written(&path, &[70_000, 70_000]);
    let file = ChunkFile::open(&Vault::default(), IDENTITY, &path).unwrap();
    let too_long = file.change(&seal_at(140_001), &Default::default());
    assert!(matches!(too_long, Err(ChunkError::OutOfRange { .. })));
    file.change(&seal_at(100_000), &Default::default()).unwrap();
    drop(file);
    let file = ChunkFile::open(&Vault::default(), IDENTITY, &path).unwrap();
    let summary = file.summary();
    assert_eq!((summary.length, summary.sealed), (100_000, true));
    assert_eq!(read_all(&file).unwrap(), &content[..100_000]);
    assert_eq!(std::fs::metadata(&path).unwrap().len(), DATA_AT + 100_000);
}

#[test]
fn a_replica_of_another_cluster_or_chunk_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("c");
    written(&path, &[10]);
    let other_cluster = Identity { cluster: ClusterId(43), ..IDENTITY };
    let other_chunk = Identity { chunk: ChunkId(8), ..IDENTITY };
    for identity in [other_cluster, other_chunk] {
        let Err(ChunkError::Foreign { reason, .. }) =
            ChunkFile::open(&Vault::default(), identity, &path)
        else {
            panic!("it was opened")
        };
        assert!(reason.contains("cluster") || reason.contains("chunk 7"), "{reason}");
    }
    std::fs::write(&path, b"something else").unwrap();
    assert!(matches!(
        ChunkFile::open(&Vault::default(), IDENTITY, &path),
        Err(ChunkError::Corrupt { .. })
    ));
}

async fn open(folder: &Path) -> Result<ChunkStore, StoreError> {
    Node::new(folder).unwatched().await
}

fn file_of(folder: &Path, chunk: ChunkId) -> PathBuf {
    folder.join(format!("{:016x}.chunk", chunk.0))
}

pub(super) async fn ask(store: &ChunkStore, request: Request) -> Result<Answer, ChunkError> {
    let (to, answer) = tokio::sync::oneshot::channel();
    assert!(store.step(Input::Request(request, to)).is_empty(), "no other node is needed");
    answer.await.unwrap()
}

/// Creates a replica whose only primary is this node, with a lease that does not end.
pub(super) async fn create(store: &ChunkStore, chunk: ChunkId) {
    store.step(Input::LeaseRenewed { sent_ms: u64::MAX / 2, term: 0 });
    let request =
        CreateRequest { order: ORDER, at: At { chunk, version: V1 }, secondaries: vec![] };
    ask(store, Request::Create(request)).await.unwrap();
}

pub(super) async fn append_to(
    store: &ChunkStore,
    chunk: ChunkId,
    data: Bytes,
) -> Result<u64, ChunkError> {
    ask(store, Request::Append(At { chunk, version: V1 }, data)).await.map(Answer::appended)
}

async fn append(store: &ChunkStore, data: Bytes) -> Result<u64, ChunkError> {
    append_to(store, CHUNK, data).await
}

async fn fence(
    store: &ChunkStore,
    chunk: ChunkId,
    version: u64,
) -> Result<ReplicaReport, ChunkError> {
    let request = FenceRequest { order: ORDER, at: At { chunk, version: ChunkVersion(version) } };
    ask(store, Request::Fence(request)).await.map(Answer::fenced)
}

async fn seal(store: &ChunkStore, version: u64, length: u64) -> Result<(), ChunkError> {
    let at = At { chunk: CHUNK, version: ChunkVersion(version) };
    let request = SealRequest { order: ORDER, at, length };
    ask(store, Request::Seal(request)).await.map(drop)
}

#[tokio::test]
async fn concurrent_appends_each_get_their_own_place() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path()).await.unwrap();
    create(&store, CHUNK).await;
    let appends = (0..64_u8).map(|seed| append(&store, bytes(1000, seed)));
    let offsets = futures::future::try_join_all(appends).await.unwrap();
    for (seed, offset) in offsets.into_iter().enumerate() {
        let read = store.read(CHUNK, V1, offset, 1000).await.unwrap();
        assert_eq!(read, bytes(1000, seed as u8));
    }
    assert_eq!(store.used(), (1, 64_000));
}

#[tokio::test]
async fn a_fenced_replica_acknowledges_nothing_under_the_old_version() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path()).await.unwrap();
    create(&store, CHUNK).await;
    append(&store, bytes(10, 0)).await.unwrap();
    let report = fence(&store, CHUNK, 2).await.unwrap();
    assert_eq!((report.length, report.version), (10, ChunkVersion(2)));
    assert!(append(&store, bytes(10, 1)).await.is_err());
    let old = store.read(CHUNK, ChunkVersion(3), 0, 10).await;
    assert!(matches!(old, Err(ChunkError::Stale { .. })));
    seal(&store, 2, 10).await.unwrap();
    assert_eq!(store.read(CHUNK, ChunkVersion(2), 0, 10).await.unwrap(), bytes(10, 0));
}

/// Whatever is acknowledged while a fence comes lies within what the fence reports.
#[tokio::test(flavor = "multi_thread")]
async fn no_append_slips_past_a_fence() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path()).await.unwrap();
    for chunk in (0..200).map(ChunkId) {
        create(&store, chunk).await;
        let appends = (0..8_u8).map(|seed| {
            let store = store.clone();
            tokio::spawn(async move {
                append_to(&store, chunk, bytes(100, seed)).await.map(|offset| offset + 100)
            })
        });
        let appends: Vec<_> = appends.collect();
        for _ in 0..chunk.0 % 8 {
            tokio::task::yield_now().await;
        }
        let fenced = fence(&store, chunk, 2).await.unwrap();
        let results = futures::future::join_all(appends).await;
        for end in results.into_iter().filter_map(|result| result.unwrap().ok()) {
            assert!(end <= fenced.length, "{end} was acknowledged, the fence says {fenced:?}");
        }
        assert_eq!(store.stat(chunk).unwrap().length, fenced.length);
    }
}

#[tokio::test]
async fn a_restarted_node_serves_its_replicas_and_takes_no_old_appends() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path()).await.unwrap();
    create(&store, CHUNK).await;
    append(&store, bytes(100_000, 0)).await.unwrap();
    drop(store);
    let store = open(folder.path()).await.unwrap();
    assert_eq!(store.read(CHUNK, V1, 0, 100_000).await.unwrap(), bytes(100_000, 0));
    assert!(append(&store, bytes(10, 1)).await.is_err());
    assert_eq!(fence(&store, CHUNK, 2).await.unwrap().length, 100_000);
}

#[tokio::test]
async fn damage_is_reported_and_remembered() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path()).await.unwrap();
    create(&store, CHUNK).await;
    append(&store, bytes(200_000, 0)).await.unwrap();
    fence(&store, CHUNK, 2).await.unwrap();
    seal(&store, 2, 200_000).await.unwrap();
    let path = file_of(folder.path(), CHUNK);
    let file = OpenOptions::new().write(true).open(&path).unwrap();
    file.write_all_at(b"!", DATA_AT + 100_000).unwrap();
    let v2 = ChunkVersion(2);
    assert_eq!(store.read(CHUNK, v2, 0, 10).await.unwrap(), bytes(200_000, 0)[..10]);
    let read = store.read(CHUNK, v2, 99_000, 10_000).await;
    assert!(matches!(read, Err(ChunkError::Corrupt { chunk: CHUNK, node: NodeId(1), .. })));
    let damaged = store.replicas().damaged_page(10);
    assert!(matches!(&damaged[..], [report] if report.damaged && report.chunk == CHUNK));
    // What is asked now comes after the mark on disk.
    fence(&store, CHUNK, 2).await.unwrap();
    drop(store);
    let store = open(folder.path()).await.unwrap();
    assert!(store.stat(CHUNK).unwrap().damaged);
    ask(&store, Request::Delete(DeleteRequest { order: ORDER, chunk: CHUNK })).await.unwrap();
    assert!(!path.exists() && store.stat(CHUNK).is_none());
}

#[tokio::test]
async fn a_replica_whose_file_somebody_removed_is_reported() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path()).await.unwrap();
    create(&store, CHUNK).await;
    append(&store, bytes(100, 0)).await.unwrap();
    store.verify(CHUNK, 0, 100).await.unwrap();
    std::fs::remove_file(file_of(folder.path(), CHUNK)).unwrap();
    assert!(store.read(CHUNK, V1, 0, 100).await.is_ok(), "the file is still open");
    let verified = store.verify(CHUNK, 0, 100).await;
    assert!(matches!(verified, Err(ChunkError::NotFound { .. })), "{verified:?}");
    assert!(store.report_if_lost(CHUNK).await);
    assert_eq!(store.replicas().damaged_page(10).len(), 1);
    assert!(!store.report_if_lost(ChunkId(99)).await, "it was removed in order");
}

#[tokio::test]
async fn a_file_that_cannot_be_opened_is_kept_aside_and_reported() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path()).await.unwrap();
    create(&store, CHUNK).await;
    append(&store, bytes(100, 0)).await.unwrap();
    drop(store);
    let path = file_of(folder.path(), CHUNK);
    OpenOptions::new().write(true).open(&path).unwrap().set_len(5000).unwrap();
    std::fs::write(folder.path().join("0000000000000009.new"), b"").unwrap();
    for _ in 0..2 {
        let store = open(folder.path()).await.unwrap();
        assert!(store.replicas().damaged_page(10)[0].damaged);
        assert!(path.with_extension("damaged").exists());
    }
    assert!(!folder.path().join("0000000000000009.new").exists());
}

#[tokio::test]
async fn a_file_that_is_not_damaged_but_cannot_be_opened_costs_only_its_replica() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path()).await.unwrap();
    create(&store, CHUNK).await;
    append(&store, bytes(100, 0)).await.unwrap();
    drop(store);
    let path = file_of(folder.path(), CHUNK);
    let whole = std::fs::read(&path).unwrap();
    let mut newer = whole.clone();
    newer[8..12].copy_from_slice(&2_u32.to_le_bytes());
    let checksum = crc_fast::crc32_iscsi(&newer[..32]);
    newer[32..36].copy_from_slice(&checksum.to_le_bytes());
    std::fs::write(&path, newer).unwrap();
    assert!(open(folder.path()).await.unwrap().stat(CHUNK).unwrap().damaged);
    // Opening a folder as a file fails as a bad sector does.
    std::fs::remove_file(&path).unwrap();
    std::fs::create_dir(&path).unwrap();
    assert!(open(folder.path()).await.unwrap().stat(CHUNK).unwrap().damaged);
    std::fs::remove_dir(&path).unwrap();
    std::fs::write(&path, whole).unwrap();
    let store = open(folder.path()).await.unwrap();
    assert_eq!(store.read(CHUNK, V1, 0, 100).await.unwrap(), bytes(100, 0));
}

#[tokio::test]
async fn a_replica_that_was_set_aside_is_tried_again_at_the_next_start() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path()).await.unwrap();
    create(&store, CHUNK).await;
    append(&store, bytes(100, 0)).await.unwrap();
    drop(store);
    let path = file_of(folder.path(), CHUNK);
    std::fs::rename(&path, path.with_extension("damaged")).unwrap();
    let store = open(folder.path()).await.unwrap();
    assert!(!store.stat(CHUNK).unwrap().damaged);
    assert_eq!(store.read(CHUNK, V1, 0, 100).await.unwrap(), bytes(100, 0));
    assert!(path.exists() && !path.with_extension("damaged").exists());
}

#[tokio::test]
async fn a_lost_or_damaged_marker_is_written_anew_where_the_replicas_are_this_clusters() {
    let folder = tempfile::tempdir().unwrap();
    let store = open(folder.path()).await.unwrap();
    create(&store, CHUNK).await;
    append(&store, bytes(100, 0)).await.unwrap();
    drop(store);
    let marker = folder.path().join("chunks.format");
    let whole = std::fs::read(&marker).unwrap();
    let mut another_cluster = whole.clone();
    let through_cluster = "onefold chunks 1\ncluster \n".len() + 16;
    another_cluster[through_cluster - 3] ^= 1;
    let of_last_release = whole[..through_cluster].to_vec();
    for damaged in
        [None, Some(Vec::new()), Some(vec![0xff; 9]), Some(another_cluster), Some(of_last_release)]
    {
        match damaged {
            Some(bytes) => std::fs::write(&marker, bytes).unwrap(),
            None => std::fs::remove_file(&marker).unwrap(),
        }
        let store = open(folder.path()).await.unwrap();
        assert_eq!(store.read(CHUNK, V1, 0, 100).await.unwrap(), bytes(100, 0));
        let written = std::fs::read(&marker).unwrap();
        assert_eq!(
            (&written[..through_cluster], written.len()),
            (&whole[..through_cluster], whole.len())
        );
    }
}

#[tokio::test]
async fn a_folder_of_another_cluster_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    open(folder.path()).await.unwrap();
    let other = Node { cluster: ClusterId(43), ..Node::new(folder.path()) }.unwatched().await;
    assert!(matches!(other, Err(StoreError::OtherCluster { .. })));
    std::fs::remove_file(folder.path().join("chunks.format")).unwrap();
    std::fs::write(folder.path().join("x"), b"").unwrap();
    assert!(matches!(open(folder.path()).await, Err(StoreError::Foreign { .. })));
    std::fs::write(folder.path().join("chunks.format"), "onefold chunks 2\n").unwrap();
    assert!(matches!(open(folder.path()).await, Err(StoreError::Newer { .. })));
}

#[test]
fn fuzz_chunk_file() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("c");
    let (content, states) = written(&path, &[100, 300]);
    let seeds = states.into_iter().map(|(_, file)| file);
    let repair = |file: &mut [u8]| {
        // The identity and both slots end in the checksum of their first 32 bytes.
        for at in [0, SLOT_AT[0] as usize, SLOT_AT[1] as usize] {
            if let Some(record) = file.get_mut(at..at + 36) {
                let checksum = crc32c(0, &record[..32]);
                record[32..].copy_from_slice(&checksum.to_le_bytes());
            }
        }
    };
    onefold_fuzz::Target::new("chunk", seeds).cases(500).repair(repair).run(|bytes| {
        std::fs::write(&path, bytes).unwrap();
        let read = read_all(&ChunkFile::open(&Vault::default(), IDENTITY, &path)?)?;
        assert!(content.starts_with(&read), "{} bytes that were not written", read.len());
        Ok::<_, ChunkError>(())
    });
}
