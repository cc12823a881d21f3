//! Chunks that lose replicas before any file refers to them, or while they are open.

use std::collections::BTreeSet;
use std::time::Duration;

use onefold_files::{Condition, CreateOptions, FileSystem, FileWriter, FilesError, FinishOptions};

use crate::cluster::{BUCKET, Cluster, chunk_files, content, eventually, get, put};

/// The nodes among these that have a chunk file of at least this size.
fn holders(cluster: &Cluster, nodes: impl Iterator<Item = u64>, bytes: u64) -> BTreeSet<u64> {
    let is_long = |path| std::fs::metadata(path).is_ok_and(|file| file.len() >= bytes);
    nodes.filter(|node| chunk_files(&cluster.folder(*node)).into_iter().any(is_long)).collect()
}

/// Restarts the nodes with newly formatted disks for their chunks.
async fn replace_disks(cluster: &mut Cluster, nodes: &[u64]) {
    for node in nodes {
        cluster.stop(*node).await;
        std::fs::remove_dir_all(cluster.folder(*node)).unwrap();
        std::fs::create_dir_all(cluster.folder(*node).join("lost+found")).unwrap();
    }
    for node in nodes {
        cluster.restart(*node).await;
    }
}

async fn finish(writer: Box<dyn FileWriter>) -> Result<String, FilesError> {
    Ok(writer.finish(FinishOptions::default()).await?.etag)
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_committed_whose_bytes_are_lost() {
    let mut cluster = Cluster::start(3).await;
    // Node 1 takes no replicas, so that its writers outlive all of them.
    cluster.set_leaving(&[1]);
    let (files, client) = (cluster.files(1), cluster.client_at(1));
    let options = CreateOptions::default;
    let upload = files.create_upload(BUCKET, "parts", options()).await.unwrap();
    let store_part = async || {
        let mut part = files.upload_part(BUCKET, "parts", &upload, 7).await?;
        part.write(content(50_000, 1)).await?;
        finish(part).await
    };
    let parts = [(7, store_part().await.unwrap())];
    let mut writers = vec![
        files.create(BUCKET, "local", options()).await.unwrap(),
        client.create(BUCKET, "remote", options()).await.unwrap(),
        files.append_large(BUCKET, "record", options(), 0).await.unwrap(),
        files.upload_part(BUCKET, "parts", &upload, 8).await.unwrap(),
    ];
    for writer in &mut writers {
        // More than writer and client still have in memory.
        writer.write(content(17 << 20, 2)).await.unwrap();
    }
    replace_disks(&mut cluster, &[2, 3]).await;
    eventually("the loss is counted", || async {
        let usage = files.usage().await.ok()?;
        let are_back = usage.servers.iter().all(|server| server.alive);
        (are_back && usage.chunks_unavailable > 0).then_some(())
    })
    .await;

    // For a second, the acknowledgement of an append stands for the check before the commit.
    tokio::time::sleep(Duration::from_secs(1)).await;
    for refused in futures::future::join_all(writers.into_iter().map(finish)).await {
        assert!(refused.as_ref().is_err_and(FilesError::is_retryable), "{refused:?}");
    }
    let complete = || {
        let options = FinishOptions::default();
        client.complete_upload(BUCKET, "parts", &upload, &parts, Condition::Always, options)
    };
    let refused = complete().await;
    assert!(matches!(refused, Err(FilesError::InvalidPart { number: 7, .. })), "{refused:?}");
    assert_eq!(files.usage().await.unwrap().files, 0);

    store_part().await.unwrap();
    complete().await.unwrap();
    assert!(get(&files, "parts").await.unwrap() == content(50_000, 1));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chunk_that_only_a_writer_holds_is_repaired() {
    let mut cluster = Cluster::start(3).await;
    cluster.set_leaving(&[1]);
    let (files, data) = (cluster.files(1), content(6 << 20, 1));
    // A writer repeats a failed append only when it is called again, so no chunk would get all the bytes.
    let writer = eventually("a writer has stored all in one chunk", || async {
        let mut writer = files.create(BUCKET, "x", CreateOptions::default()).await.unwrap();
        writer.write(data.clone()).await.unwrap();
        let stored = eventually("both have it", || async {
            (holders(&cluster, 2..=3, 6 << 20).len() == 2).then_some(())
        });
        tokio::time::timeout(Duration::from_secs(20), stored).await.ok().map(|()| writer)
    })
    .await;
    // The disks are replaced one after the other, so that no first replica is left.
    replace_disks(&mut cluster, &[2]).await;
    cluster.set_leaving(&[1]);
    // The last appends may not have been acknowledged, so the chunk may be sealed before them.
    let has_a_piece = || async { holders(&cluster, 2..=2, 1 << 20).first().copied() };
    eventually("the node has a replica", has_a_piece).await;
    eventually("the new replica counts", || async {
        let usage = files.usage().await.ok()?;
        (usage.chunks_under_replicated == 0 && usage.repairs_running == 0).then_some(())
    })
    .await;
    replace_disks(&mut cluster, &[3]).await;
    finish(writer).await.unwrap();
    assert!(get(&files, "x").await.unwrap() == data);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_only_node_counts_what_it_has_lost() {
    let mut cluster = Cluster::start(1).await;
    put(&cluster.files(1), "x", &content(50_000, 1)).await.unwrap();
    replace_disks(&mut cluster, &[1]).await;
    eventually("the loss is counted", || async {
        let usage = cluster.files(1).usage().await.ok()?;
        (usage.servers[0].alive && usage.chunks_unavailable == 1).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unused_chunk_that_only_a_dead_node_may_have_does_not_stay_unavailable() {
    let mut cluster = Cluster::start(3).await;
    cluster.set_leaving(&[1]);
    let files = cluster.files(1);
    let mut writer = files.create(BUCKET, "given up", CreateOptions::default()).await.unwrap();
    writer.write(content(17 << 20, 2)).await.unwrap();
    drop(writer);
    cluster.stop(3).await;
    replace_disks(&mut cluster, &[2]).await;
    eventually("it is sealed as empty, and made anew", || async {
        let is_made = !chunk_files(&cluster.folder(2)).is_empty();
        (is_made && files.usage().await.ok()?.chunks_unavailable == 0).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn uploads_that_are_aborted_during_an_allocation_leave_no_damage() {
    let (cluster, data) = (Cluster::start(3).await, content(2 << 20, 3));
    let files = cluster.files(cluster.leader().await);
    let mut first = files.create(BUCKET, "first", CreateOptions::default()).await.unwrap();
    first.write(data.clone()).await.unwrap();
    for round in 0..24 {
        let files = cluster.files(1 + round % 3);
        let mut writer = files.create(BUCKET, "aborted", CreateOptions::default()).await.unwrap();
        let writing = writer.write(data.clone());
        drop(tokio::time::timeout(Duration::from_millis(round / 3), writing).await);
    }
    eventually("all chunks have their files", || async {
        let usage = files.usage().await.ok()?;
        assert_eq!(usage.chunks_under_replicated, 0);
        let has_all = |node| chunk_files(&cluster.folder(node)).len() as u64 == usage.chunks;
        (1..=3).all(has_all).then_some(())
    })
    .await;
}
