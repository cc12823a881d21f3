//! The check names exactly the files that cannot be read.

use std::os::unix::fs::FileExt;
use std::time::Duration;

use bytes::Bytes;
use futures::future::try_join_all;
use onefold_files::check::{CheckPage, CheckRequest, UnreadableFile};
use onefold_files::{FilePath, FileSystem, VersionedFiles, Versioning};

use crate::cluster::{BUCKET, Cluster, chunk_files, content, eventually, get, put};

const SIZE: usize = 300_000;

/// All pages of a check, as one.
async fn check(cluster: &Cluster, key: &str, reads_bytes: bool) -> CheckPage {
    let mut request = CheckRequest::new(FilePath::existing(BUCKET, key));
    request.reads_bytes = reads_bytes;
    let mut all = CheckPage::default();
    loop {
        let page = cluster.files(1).check(request.clone()).await.unwrap();
        all.checked = all.checked + page.checked;
        all.unreadable.extend(page.unreadable);
        let Some(next) = page.next else { return all };
        request.from = next;
    }
}

async fn unreadable(cluster: &Cluster, reads_bytes: bool) -> Vec<String> {
    check(cluster, "", reads_bytes).await.unreadable.iter().map(UnreadableFile::name).collect()
}

/// Flips a bit wherever a node stores the first of these bytes.
fn flip(cluster: &Cluster, node: u64, data: &[u8]) {
    for path in chunk_files(&cluster.folder(node)) {
        let stored = std::fs::read(&path).unwrap();
        if let Some(at) = stored.windows(16).position(|window| window == &data[..16]) {
            let file = std::fs::OpenOptions::new().write(true).open(path).unwrap();
            file.write_all_at(&[data[0] ^ 1], at as u64).unwrap();
        }
    }
}

async fn start(nodes: usize) -> Cluster {
    let cluster = Cluster::start(nodes).await;
    eventually("all nodes have reported", || async {
        let servers = cluster.files(1).usage().await.ok()?.servers;
        servers.iter().all(|server| server.alive).then_some(())
    })
    .await;
    cluster
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_version_is_named_without_its_neighbours() {
    let cluster = start(1).await;
    let files = cluster.files(1);
    files.set_versioning(BUCKET, Versioning::Enabled).await.unwrap();
    for (key, seed) in [("a/x", 1), ("b/x", 2), ("b/x", 3)] {
        put(&files, key, &content(SIZE, seed)).await.unwrap();
    }
    flip(&cluster, 1, &content(SIZE, 2)[SIZE / 2..]);
    let names = unreadable(&cluster, true).await;
    assert!(matches!(&names[..], [name] if name.starts_with("/bucket/b/x (version ")), "{names:?}");
    assert_eq!(unreadable(&cluster, false).await, names, "the damage is known now");
    assert_eq!(check(&cluster, "a/", false).await.checked.files, 1);
    assert_eq!(check(&cluster, "b/x", false).await.checked.files, 2);
    eventually("the background check counts it", || async {
        files.refresh_check(Duration::ZERO).await;
        files.check_summary().filter(|summary| summary.files == 3 && summary.unreadable_files == 1)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_was_cut_off_is_found_behind_pages_of_other_files() {
    let cluster = start(1).await;
    let files = cluster.files(1);
    let keys: Vec<_> = (0..300).map(|number| format!("{number:01000}")).collect();
    let empty = Bytes::new();
    try_join_all(keys.iter().map(|key| put(&files, key, &empty))).await.unwrap();
    put(&files, "x", &content(SIZE, 1)).await.unwrap();
    assert_eq!(check(&cluster, "", false).await.checked.files, 301);
    for path in chunk_files(&cluster.folder(1)) {
        std::fs::OpenOptions::new().write(true).open(path).unwrap().set_len(100_000).unwrap();
    }
    assert_eq!(unreadable(&cluster, false).await, ["/bucket/x"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_last_append_that_is_damaged_on_every_node_is_pieced_together_and_repaired() {
    let mut cluster = start(2).await;
    let data = content(SIZE, 1);
    put(&cluster.files(1), "x", &data).await.unwrap();
    for node in [1, 2] {
        cluster.stop(node).await;
        flip(&cluster, node, &data[node as usize * 70_000..]);
    }
    for node in [1, 2] {
        cluster.restart(node).await;
    }
    assert!(get(&cluster.files(1), "x").await.unwrap() == data);
    assert_eq!(unreadable(&cluster, false).await, [""; 0]);
    let is_whole = |path| std::fs::read(path).is_ok_and(|stored| stored.ends_with(&data));
    eventually("it is repaired", || async {
        chunk_files(&cluster.folder(1)).into_iter().any(is_whole).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_coded_file_is_named_once_its_losses_exceed_the_parity() {
    let mut cluster = start(3).await;
    cluster.set_storage("2+1").await;
    put(&cluster.files(1), "x", &content(2 << 20, 1)).await.unwrap();
    cluster.stop(3).await;
    assert_eq!(unreadable(&cluster, true).await, [""; 0]);
    for path in chunk_files(&cluster.folder(2)) {
        std::fs::write(path, b"").unwrap();
    }
    let found = check(&cluster, "", false).await.unreadable;
    assert!(
        matches!(&found[..], [file] if file.reason.contains("unreachable on node 3")),
        "{found:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_open_chunk_is_read_and_repaired_from_a_disk_that_takes_no_writes() {
    let mut cluster = start(2).await;
    let data = content(SIZE, 1);
    put(&cluster.files(1), "x", &data).await.unwrap();
    for node in [1, 2] {
        cluster.stop(node).await;
    }
    std::fs::create_dir(cluster.folder(1).join("probe")).unwrap();
    std::fs::remove_dir_all(cluster.folder(2)).unwrap();
    for node in [1, 2] {
        cluster.restart(node).await;
    }
    assert!(get(&cluster.files(2), "x").await.unwrap() == data);
    assert_eq!(unreadable(&cluster, false).await, [""; 0]);
    eventually("the other node has a copy", || async { chunk_files(&cluster.folder(2)).pop() })
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_chunk_goes_once_its_unreadable_file_is_replaced() {
    let cluster = Cluster::start_with(1, Duration::from_secs(2)).await;
    let files = cluster.files(1);
    // The neighbour is the larger one, or compaction would move it.
    let neighbour = content(2 * SIZE, 1);
    put(&files, "neighbour", &neighbour).await.unwrap();
    put(&files, "x", &content(SIZE, 2)).await.unwrap();
    flip(&cluster, 1, &content(SIZE, 2)[SIZE / 2..]);
    assert_eq!(unreadable(&cluster, true).await, ["/bucket/x"]);
    let has_lost = async |count| {
        files.refresh_check(Duration::ZERO).await;
        (files.usage().await.ok()?.chunks_unavailable == count).then_some(())
    };
    eventually("the chunk counts as lost", || has_lost(1)).await;
    put(&files, "x", &content(SIZE, 2)).await.unwrap();
    eventually("the chunk is collected", || has_lost(0)).await;
    assert!(get(&files, "neighbour").await.unwrap() == neighbour);
}
