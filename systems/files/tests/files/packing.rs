//! Small files leave the table only for chunks that survive as much.

use std::time::Duration;

use futures::{StreamExt, stream};
use onefold_files::{FilePath, FilesConfig, NativeFiles};

use crate::cluster::{BUCKET, Cluster, chunk_files, content, eventually, get, put};

const AGE: Duration = Duration::from_millis(300);
const FILE_BYTES: usize = 4000;

async fn start(nodes: usize, setting: &str, files: u64) -> Cluster {
    let cluster = Cluster::start_packing(nodes, FilesConfig::GARBAGE_GRACE, AGE).await;
    cluster.set_storage(setting).await;
    let node = &cluster.files(1);
    let write = async |number| put(node, &format!("{number}"), &content(FILE_BYTES, number)).await;
    let mut puts = stream::iter(0..files).map(write).buffer_unordered(64);
    while let Some(outcome) = puts.next().await {
        outcome.unwrap();
    }
    cluster
}

fn packed(cluster: &Cluster, nodes: u64) -> u64 {
    (1..=nodes).map(|node| cluster.files(node).packed().files).sum()
}

async fn read_all(cluster: &Cluster, files: u64) {
    let node = &cluster.files(1);
    let check = async |number| {
        let read = eventually("a read", || async { get(node, &format!("{number}")).await.ok() });
        assert!(read.await == content(FILE_BYTES, number), "{number}");
    };
    stream::iter(0..files).map(check).buffer_unordered(32).count().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn packed_files_are_read_and_written_as_before_while_a_node_is_down() {
    let mut cluster = start(3, "copies", 20).await;
    eventually("all are packed", || async { (packed(&cluster, 3) == 20).then_some(()) }).await;
    cluster.stop(3).await;
    read_all(&cluster, 20).await;
    let files = cluster.files(2);
    let path = FilePath::new(BUCKET, "7").unwrap();
    eventually("a write", || async { files.write_at(&path, 5, "new".into()).await.ok() }).await;
    let mut expected = content(FILE_BYTES, 7).to_vec();
    expected[5..8].copy_from_slice(b"new");
    assert!(get(&files, "7").await.unwrap() == expected);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_of_seven_packs_into_no_code_that_is_weaker_than_copies() {
    const FILES: u64 = 500;
    // This code survives one node, so the files wait for the other setting.
    let mut cluster = start(7, "2+1", FILES).await;
    tokio::time::sleep(4 * AGE).await;
    assert_eq!(packed(&cluster, 7), 0);
    assert!((1..=7).all(|node| chunk_files(&cluster.folder(node)).is_empty()));

    cluster.set_storage("2+3").await;
    eventually("all are packed", || async { (packed(&cluster, 7) == FILES).then_some(()) }).await;
    let holders =
        Vec::from_iter((2..=7).filter(|node| !chunk_files(&cluster.folder(*node)).is_empty()));
    for node in &holders[..3] {
        cluster.stop(*node).await;
    }
    read_all(&cluster, FILES).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_group_of_seven_packs_into_the_copies_that_its_bucket_asks_for() {
    let mut cluster = start(7, "copies", 20).await;
    eventually("all are packed", || async { (packed(&cluster, 7) == 20).then_some(()) }).await;
    let holders =
        Vec::from_iter((2..=7).filter(|node| !chunk_files(&cluster.folder(*node)).is_empty()));
    for node in &holders[..2] {
        cluster.stop(*node).await;
    }
    read_all(&cluster, 20).await;
}
