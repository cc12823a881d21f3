//! Folders that stand in for disks: which ones a node takes, and what it remembers of them.
#![allow(clippy::unwrap_used)]

use std::fs;
use std::os::unix::fs::{FileExt, symlink};
use std::time::{Duration, Instant};

use onefold_cipher::Key;
use onefold_crash::{Recording, scratch_folder};
use onefold_files_chunkserver::{At, ChunkError, DATA_AT, Order, Request, SealRequest};
use onefold_types::limits::CHUNK_BLOCK_BYTES;
use onefold_types::{ChunkId, ChunkVersion};

use super::*;
use crate::api::DiskState::{Active, Drained, Failed, Missing};
use crate::chunk::StoredChunks;
use crate::chunk::folder::{names, path_of, read_label};
use crate::chunk::tests::{append_to, ask, bytes, create};
use crate::content::Extent;

const LENGTH: usize = 3_000;
const V1: ChunkVersion = ChunkVersion(1);

/// What a node is started with.
#[derive(Clone)]
pub(in crate::chunk) struct Node {
    pub(in crate::chunk) default: PathBuf,
    pub(in crate::chunk) cluster: ClusterId,
    pub(in crate::chunk) number: u64,
    pub(in crate::chunk) vault: Vault,
}

impl Node {
    pub(in crate::chunk) fn new(default: &Path) -> Self {
        Self {
            default: default.to_owned(),
            cluster: ClusterId(42),
            number: 1,
            vault: Vault::default(),
        }
    }

    fn within(root: &Path, number: u64) -> Self {
        let data_dir = root.join(format!("node{number}"));
        fs::create_dir(&data_dir).unwrap();
        Self { number, ..Self::new(&data_dir.join("chunks")) }
    }

    async fn start(&self, named: &[&PathBuf]) -> Result<Arc<Disks>, StoreError> {
        let Self { default, cluster, number: incarnation, vault } = self.clone();
        let (node, scrub, (tasks, shutdown)) =
            (NodeId(incarnation), Worker::new("scrub"), Default::default());
        let config =
            DisksConfig { vault, cluster, node, incarnation, default, scrub, tasks, shutdown };
        let disks = Disks::start(config, named.iter().copied().cloned().collect()).await?;
        let is_read =
            |disk: &DiskInfo| disk.state != DiskState::Opening && disk.replicas_unread == 0;
        until(&disks, |all| all.iter().all(is_read)).await;
        Ok(disks)
    }

    /// Its replicas, with all headers read and nothing running in the background.
    pub(in crate::chunk) async fn unwatched(&self) -> Result<ChunkStore, StoreError> {
        let disks = self.start(&[]).await?;
        stop(&disks).await;
        Ok(disks.store.clone())
    }
}

async fn until(disks: &Disks, holds: impl Fn(&[DiskInfo]) -> bool) {
    let give_up = Instant::now() + Duration::from_secs(120);
    while !holds(&disks.list()) {
        assert!(Instant::now() < give_up, "{:#?}", disks.list());
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

async fn until_states(disks: &Disks, states: &[DiskState]) {
    until(disks, |all| all.iter().map(|disk| &disk.state).eq(states)).await;
}

async fn stop(disks: &Disks) {
    disks.config.shutdown.cancel();
    disks.config.tasks.close();
    disks.config.tasks.wait().await;
    until(disks, |all| all.iter().all(|disk| disk.queued == 0)).await;
}

/// All are open at once, so that they are spread evenly.
async fn put(disks: &Disks, chunks: &[u64]) {
    for chunk in chunks {
        create(&disks.store, ChunkId(*chunk)).await;
    }
    for chunk in chunks.iter().copied().map(ChunkId) {
        append_to(&disks.store, chunk, bytes(LENGTH, chunk.0 as u8)).await.unwrap();
        let (order, at) = (Order { term: 1, number: 1 }, At { chunk, version: V1 });
        ask(&disks.store, Request::Seal(SealRequest { order, at, length: LENGTH as u64 }))
            .await
            .unwrap();
    }
}

/// How many chunks can be read; each has the right bytes.
async fn readable(disks: &Disks) -> usize {
    let mut count = 0;
    for chunk in 0..10 {
        if let Ok(read) = disks.store.read(ChunkId(chunk.into()), V1, 0, LENGTH).await {
            assert_eq!(read, bytes(LENGTH, chunk));
            count += 1;
        }
    }
    count
}

fn site() -> (tempfile::TempDir, Node, [PathBuf; 3]) {
    let root = scratch_folder();
    let (node, folders) =
        (Node::within(root.path(), 1), ["a", "b", "c"].map(|it| root.path().join(it)));
    (root, node, folders)
}

#[tokio::test]
async fn an_empty_mount_point_is_never_written_to_and_its_disk_counts_again_when_it_is_back() {
    let (_root, node, [a, b, away]) = site();
    fs::create_dir_all(a.join("lost+found")).unwrap();
    let disks = node.start(&[&a, &b]).await.unwrap();
    put(&disks, &[1, 2, 3, 4]).await;
    fs::rename(&a, &away).unwrap();
    fs::create_dir(&a).unwrap();
    until_states(&disks, &[Missing, Active]).await;
    assert_eq!(readable(&disks).await, 2);
    stop(&disks).await;

    let disks = node.start(&[&a, &b]).await.unwrap();
    put(&disks, &[5, 6]).await;
    assert_eq!(fs::read_dir(&a).unwrap().count(), 0);
    fs::rename(&away, &a).unwrap();
    until_states(&disks, &[Active, Active]).await;
    assert_eq!(readable(&disks).await, 6);
}

#[tokio::test]
async fn no_power_loss_costs_a_replica_while_the_default_folder_moves_to_the_first_named_disk() {
    let (_root, node, _) = site();
    let node = Node { vault: Vault::new(Key::random()), ..node };
    let disks = node.start(&[]).await.unwrap();
    put(&disks, &[1]).await;
    stop(&disks).await;
    // Within the data directory, so that each copy of that has its own.
    let recording = Recording::start(data_dir(&node.default));
    let disks = node.start(&[&node.default.with_file_name("disk")]).await.unwrap();
    until_states(&disks, &[Active, Drained]).await;
    disks.remove(node.default.clone(), false).await.unwrap();
    stop(&disks).await;
    assert_eq!(readable(&disks).await, 1);
    let check = |root: &Path| -> Result<(), Box<dyn std::error::Error>> {
        let default = root.join("chunks");
        for disk in DiskList::read(&default)?.unwrap_or_default().disks {
            assert_eq!(read_label(&disk.path, node.cluster)?.map(|it| it.disk), disk.id);
        }
        let stored = StoredChunks::open(node.vault.clone(), &default, node.cluster, NodeId(1))?;
        let read = stored.read(Extent { chunk: ChunkId(1), offset: 0, length: LENGTH as u32 })?;
        assert_eq!((read, stored.length(ChunkId(1))?), (bytes(LENGTH, 1), LENGTH as u64));
        Ok(())
    };
    recording.finish().check(|crash| check(crash.root)).unwrap();
}

#[tokio::test]
async fn changes_outlast_restarts_whatever_the_flags_say() {
    let (root, node, [a, b, _]) = site();
    let disks = node.start(&[&a]).await.unwrap();
    put(&disks, &[1, 2]).await;
    assert!(disks.drain(a.clone(), true).await.unwrap_err().to_string().contains("last disk"));
    disks.add(b.clone()).await.unwrap();
    assert!(disks.remove(a.clone(), false).await.unwrap_err().to_string().contains("not drained"));
    disks.drain(a.clone(), true).await.unwrap();
    until_states(&disks, &[Drained, Active]).await;
    stop(&disks).await;

    let disks = node.start(&[]).await.unwrap();
    disks.remove(a.clone(), false).await.unwrap();
    stop(&disks).await;
    let disks = node.start(&[&a]).await.unwrap();
    assert_eq!((disks.list().len(), readable(&disks).await), (1, 2));
    Node::within(root.path(), 2).start(&[&a]).await.expect("it is nobody's");

    disks.remove(b.clone(), true).await.unwrap();
    assert_eq!(readable(&disks).await, 0);
    until(&disks, |_| disks.state.lock().retired.iter().all(|(_, it)| it.pending() == 0)).await;
    disks.add(b).await.unwrap();
    assert_eq!(readable(&disks).await, 2);
}

#[tokio::test]
async fn a_damaged_label_does_not_make_a_disk_anybodys() {
    let (root, node, [disk, ..]) = site();
    let owner = Node { vault: Vault::new(Key::random()), ..node };
    let disks = owner.start(&[&disk]).await.unwrap();
    put(&disks, &[1]).await;
    stop(&disks).await;
    let marker = disk.join("chunks.format");
    let text = fs::read_to_string(&marker).unwrap();
    fs::write(&marker, text.replace("\nnode 1\n", "\nnode one\n")).unwrap();

    let other = Node { vault: Vault::new(Key::random()), ..Node::within(root.path(), 2) };
    let refusal = other.start(&[&disk]).await.err().unwrap().to_string();
    assert!(refusal.contains("its label is damaged"), "{refusal}");
}

#[tokio::test]
async fn what_is_not_a_further_disk_of_the_node_is_refused_at_the_start_and_later() {
    let (root, node, [a, link, others]) = site();
    stop(&node.start(&[&a]).await.unwrap()).await;
    stop(&Node::within(root.path(), 2).start(&[&others]).await.unwrap()).await;
    symlink(&a, &link).unwrap();
    let [copy, used] = ["copy", "used"].map(|name| root.path().join(name));
    for (folder, name) in [(&copy, "chunks.format"), (&used, "notes")] {
        fs::create_dir(folder).unwrap();
        fs::copy(a.join("chunks.format"), folder.join(name)).unwrap();
    }
    for (path, words) in [
        (&link, "are the same disk"),
        (&copy, "are the same disk"),
        (&a.join("below"), "are the same disk"),
        (&others, "is a disk of node 2"),
        (&used, "has files that are no replicas"),
        (&node.default.with_file_name("log"), "overlaps"),
    ] {
        let at_start = node.start(&[&a, path]).await.err().unwrap().to_string();
        let disks = node.start(&[]).await.unwrap();
        let later = disks.add(path.clone()).await.unwrap_err().to_string();
        assert!(at_start.contains(words) && later == at_start, "{at_start}\n{later}");
        until_states(&disks, &[Active]).await;
        stop(&disks).await;
    }
    fs::remove_dir_all(&a).unwrap();
    fs::rename(&others, &a).unwrap();
    until_states(&node.start(&[&a]).await.expect("a known path refuses no start"), &[Failed]).await;
}

#[tokio::test]
async fn the_default_folder_takes_chunks_again_after_its_successor_was_refused() {
    let (_root, node, [used, ..]) = site();
    let disks = node.start(&[]).await.unwrap();
    put(&disks, &[1]).await;
    stop(&disks).await;
    fs::create_dir_all(used.join("notes")).unwrap();
    assert!(node.start(&[&used]).await.is_err());
    until_states(&node.start(&[]).await.unwrap(), &[Active]).await;
}

#[tokio::test]
async fn disks_may_swap_their_mount_points() {
    let (_root, node, [a, b, spare]) = site();
    let disks = node.start(&[&a, &b]).await.unwrap();
    disks.drain(a.clone(), true).await.unwrap();
    put(&disks, &[1, 2]).await;
    stop(&disks).await;
    for (from, to) in [(&a, &spare), (&b, &a), (&spare, &b)] {
        fs::rename(from, to).unwrap();
    }
    let disks = node.start(&[&a, &b]).await.unwrap();
    until_states(&disks, &[Active, Drained]).await;
    assert_eq!(readable(&disks).await, 2);
}

#[tokio::test]
async fn a_renewed_node_keeps_its_disks_and_sets_their_replicas_aside() {
    let (_root, node, [a, ..]) = site();
    let disks = node.start(&[&a]).await.unwrap();
    put(&disks, &[1, 2]).await;
    stop(&disks).await;
    let disks =
        Node { number: 4, vault: Vault::new(Key::random()), ..node }.start(&[]).await.unwrap();
    put(&disks, &[1]).await;
    assert_eq!((disks.store.used().0, names(&a.join("set-aside/node-1")).unwrap().count()), (1, 2));
}

#[tokio::test]
async fn the_file_of_another_chunk_is_damage() {
    let (_root, node, [a, ..]) = site();
    let disks = node.start(&[&a]).await.unwrap();
    put(&disks, &[1, 2]).await;
    stop(&disks).await;
    fs::copy(path_of(&a, ChunkId(1), "chunk"), path_of(&a, ChunkId(2), "chunk")).unwrap();
    let store = node.unwatched().await.unwrap();
    assert!(store.stat(ChunkId(2)).unwrap().damaged);
    assert!(matches!(store.read(ChunkId(2), V1, 0, 1).await, Err(ChunkError::Foreign { .. })));
}

#[tokio::test]
async fn a_copy_of_a_disk_is_taken_over_beside_it_and_a_second_path_to_it_is_not() {
    let (_root, node, [disk, copy, link]) = site();
    let disks = node.start(&[&disk]).await.unwrap();
    put(&disks, &[1, 2]).await;
    stop(&disks).await;
    fs::create_dir(&copy).unwrap();
    for entry in fs::read_dir(&disk).unwrap() {
        let name = entry.unwrap().file_name();
        fs::copy(disk.join(&name), copy.join(&name)).unwrap();
    }
    fs::remove_file(path_of(&disk, ChunkId(2), "chunk")).unwrap();
    symlink(&disk, &link).unwrap();

    let disks = node.start(&[]).await.unwrap();
    let refusal = disks.take_over(link, TakeOver::default()).await.unwrap_err();
    assert!(matches!(refusal, StoreError::Twice(..)), "{refusal}");
    disks.take_over(copy, TakeOver::default()).await.unwrap();
    until(&disks, |all| all.iter().map(|disk| disk.replicas).sum::<u64>() == 2).await;
    assert_eq!(readable(&disks).await, 2);
}

#[tokio::test]
async fn two_files_of_a_chunk_that_have_rotted_in_different_blocks_both_stay_and_are_read() {
    let (root, node, [own, other, _]) = site();
    let chunk = ChunkId(1);
    let block = CHUNK_BLOCK_BYTES as usize;
    let content = bytes(3 * block, 1);
    let former = Node::within(root.path(), 2);
    for (owner, folder, rotten) in [(&node, &own, 0), (&former, &other, 1)] {
        let disks = owner.start(&[folder]).await.unwrap();
        create(&disks.store, chunk).await;
        append_to(&disks.store, chunk, content.clone()).await.unwrap();
        let at = At { chunk, version: V1 };
        let seal =
            SealRequest { order: Order { term: 1, number: 1 }, at, length: content.len() as u64 };
        ask(&disks.store, Request::Seal(seal)).await.unwrap();
        stop(&disks).await;
        let file = fs::File::options().write(true).open(path_of(folder, chunk, "chunk")).unwrap();
        file.write_all_at(b"junk", DATA_AT + rotten * CHUNK_BLOCK_BYTES).unwrap();
    }

    let disks = node.start(&[]).await.unwrap();
    disks.take_over(other, TakeOver::default()).await.unwrap();
    until(&disks, |all| all.iter().all(|disk| disk.replicas_damaged == 1)).await;
    for start in [0, block, 2 * block] {
        let read = disks.store.read(chunk, V1, start as u64, block).await.unwrap();
        assert!(read == content[start..start + block], "the block at {start}");
    }
}

fn with_key(key_file: Option<PathBuf>) -> TakeOver {
    TakeOver { key_file, ..TakeOver::default() }
}

#[tokio::test]
async fn the_disk_of_a_forced_node_goes_to_a_node_that_joined_it_later() {
    let (root, survivor, [disk, ..]) = site();
    let disks = survivor.start(&[&disk]).await.unwrap();
    put(&disks, &[1, 2]).await;
    stop(&disks).await;

    let heir = Node { cluster: ClusterId(43), ..Node::within(root.path(), 4) };
    let order = |forced_node| {
        let former = vec![survivor.cluster];
        let forced = ClusterIds {
            current: heir.cluster,
            former,
            survivors: [NodeId(forced_node), NodeId(9)].into(),
        };
        TakeOver { forced: Some(forced), ..TakeOver::default() }
    };
    let disks = heir.start(&[]).await.unwrap();
    let refusal = disks.take_over(disk.clone(), order(2)).await.unwrap_err();
    assert!(matches!(refusal, StoreError::OtherCluster { .. }), "{refusal}");
    let of_fork = TakeOver { forked: [NodeId(1)].into(), ..order(1) };
    let refusal = disks.take_over(disk.clone(), of_fork).await.unwrap_err();
    assert!(refusal.to_string().contains("another history"), "{refusal}");
    fs::write(disk.join("aquota.user"), "").unwrap();
    disks.take_over(disk, order(1)).await.unwrap();
    stop(&disks).await;

    let stored = StoredChunks::open(Vault::default(), &heir.default, heir.cluster, NodeId(4));
    assert_eq!(stored.unwrap().length(ChunkId(1)).unwrap(), LENGTH as u64);
    let disks = heir.start(&[]).await.unwrap();
    assert_eq!(readable(&disks).await, 2);
}

/// A node with a key of its own, and the file of its operator's key.
fn encrypted(root: &Path, number: u64) -> (Node, PathBuf) {
    let (operator_key, node_key) = (Key::random(), Key::random());
    let plain = Node::within(root, number);
    fs::write(plain.default.with_file_name("data.key"), operator_key.wrap(&node_key)).unwrap();
    let key_file = root.join(format!("key{number}"));
    fs::write(&key_file, operator_key.reveal()).unwrap();
    (Node { vault: Vault::new(node_key), ..plain }, key_file)
}

#[tokio::test]
async fn an_encrypted_disk_goes_from_node_to_node_with_the_key_of_the_last_one() {
    let root = scratch_folder();
    let disk = root.path().join("disk");
    let (mut former, mut former_key_file) = encrypted(root.path(), 1);
    let disks = former.start(&[&disk]).await.unwrap();
    put(&disks, &[1, 2]).await;
    stop(&disks).await;

    for number in [2, 3] {
        fs::remove_dir_all(data_dir(&former.default)).unwrap();
        let (node, key_file) = encrypted(root.path(), number);
        let disks = node.start(&[]).await.unwrap();
        let wrong_keys = [(None, "--former-key-file"), (Some(key_file.clone()), "does not open")];
        for (given, words) in wrong_keys {
            let refusal = disks.take_over(disk.clone(), with_key(given)).await.unwrap_err();
            assert!(refusal.to_string().contains(words), "{refusal}");
        }
        disks.take_over(disk.clone(), with_key(Some(former_key_file))).await.unwrap();
        stop(&disks).await;

        let disks = node.start(&[]).await.unwrap();
        assert_eq!(readable(&disks).await, 2);
        stop(&disks).await;
        let stored =
            StoredChunks::open(node.vault.clone(), &node.default, node.cluster, NodeId(number));
        assert_eq!(stored.unwrap().length(ChunkId(1)).unwrap(), LENGTH as u64);
        (former, former_key_file) = (node, key_file);
    }
}

/// An encrypted node that has stopped with two chunks on this disk, and the file of its operator's key.
async fn with_two_chunks(root: &Path, disk: &PathBuf) -> (Node, PathBuf) {
    let (node, key_file) = encrypted(root, 1);
    let disks = node.start(&[disk]).await.unwrap();
    put(&disks, &[1, 2]).await;
    stop(&disks).await;
    (node, key_file)
}

fn damage_label(disk: &Path) {
    let marker = disk.join("chunks.format");
    let text = fs::read_to_string(&marker).unwrap();
    fs::write(&marker, text.replace("\nincarnation ", "\nincarnatiom ")).unwrap();
}

#[tokio::test]
async fn an_encrypted_disk_keeps_its_key_in_the_place_of_another_nodes_default_folder() {
    for is_label_damaged in [false, true] {
        let root = scratch_folder();
        let disk = root.path().join("disk");
        let (_, key_file) = with_two_chunks(root.path(), &disk).await;
        if is_label_damaged {
            damage_label(&disk);
        }
        let (other, _) = encrypted(root.path(), 2);
        fs::rename(&disk, &other.default).unwrap();
        let refusal = other.start(&[]).await.err().unwrap().to_string();
        assert!(refusal.contains("--take-over"), "{refusal}");

        fs::rename(&other.default, &disk).unwrap();
        let disks = other.start(&[]).await.unwrap();
        disks.take_over(disk, with_key(Some(key_file))).await.unwrap();
        until(&disks, |all| all.iter().all(|disk| disk.replicas_unread == 0)).await;
        assert_eq!(readable(&disks).await, 2);
    }
}

#[tokio::test]
async fn a_disk_that_was_taken_over_keeps_its_key_when_its_label_is_written_anew() {
    let root = scratch_folder();
    let disk = root.path().join("disk");
    let (_, key_file) = with_two_chunks(root.path(), &disk).await;
    let (heir, _) = encrypted(root.path(), 2);
    let disks = heir.start(&[]).await.unwrap();
    disks.take_over(disk.clone(), with_key(Some(key_file))).await.unwrap();
    stop(&disks).await;
    damage_label(&disk);

    let disks = heir.start(&[]).await.unwrap();
    disks.remove(disk.clone(), true).await.unwrap();
    disks.add(disk).await.unwrap();
    stop(&disks).await;
    assert_eq!(readable(&heir.start(&[]).await.unwrap()).await, 2);
}

#[tokio::test]
async fn a_disk_that_takes_no_writes_serves_reads_until_it_takes_them_again() {
    let (_root, node, [a, ..]) = site();
    let disks = node.start(&[&a]).await.unwrap();
    put(&disks, &[1, 2]).await;
    // A folder in the place of the probe fails the test write, also for root.
    fs::create_dir(a.join("probe")).unwrap();
    disks.store.disks()[0].is_suspect.store(true, std::sync::atomic::Ordering::Relaxed);
    until(&disks, |all| all[0].problem.iter().any(|text| text.contains("only serves reads"))).await;
    assert_eq!(readable(&disks).await, 2);
    stop(&disks).await;

    let disks = node.start(&[&a]).await.unwrap();
    until_states(&disks, &[Failed]).await;
    assert_eq!(readable(&disks).await, 2);
    fs::remove_dir(a.join("probe")).unwrap();
    until_states(&disks, &[Active]).await;
    put(&disks, &[3]).await;
    assert_eq!(readable(&disks).await, 3);
}
