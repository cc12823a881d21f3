//! Transfers that pause for longer than garbage is kept, and that outlive their node.

use std::time::Duration;

use futures::TryStreamExt;
use md5::{Digest, Md5};
use onefold_files::{
    CreateOptions, FileSystem, FinishOptions, Removal, Setting, VersionedFiles, etag,
};

use crate::cluster::{BUCKET, Cluster, chunk_files, content, eventually, get, put, read};

/// Longer than a change of leader and a resumption take on a busy machine.
const GRACE: Duration = Duration::from_secs(10);

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn an_upload_goes_on_at_one_node_after_the_other() {
    let mut cluster = Cluster::start(3).await;
    let data = content((30 << 20) + 12_345, 1);
    let md5 = etag::plain(Md5::digest(&data).into());
    let encrypted = "encrypted";
    let settings = vec![(Setting::Encryption, "on".into())];
    cluster.files(1).create_bucket_with(encrypted, settings).await.unwrap();
    let client = cluster.client_at(1);
    let mut writers = Vec::new();
    for bucket in [BUCKET, encrypted] {
        writers.push((bucket, client.create(bucket, "x", CreateOptions::default()).await.unwrap()));
    }
    for (node, range) in [(1, 0..17 << 20), (2, 17 << 20..data.len())] {
        for (_, writer) in &mut writers {
            writer.write(data.slice(range.clone())).await.unwrap();
        }
        cluster.stop(node).await;
        cluster.restart(node).await;
    }
    for (bucket, writer) in writers {
        let info = writer.finish(FinishOptions::default()).await.unwrap();
        assert_eq!((info.size, &info.etag), (data.len() as u64, &md5));
        assert_eq!(info.attributes.is_encrypted(), bucket == encrypted);
        let reader = cluster.files(3).open(bucket, "x").await.unwrap();
        assert!(read(&reader).await.unwrap() == data, "{bucket}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn transfers_wait_for_the_only_node_to_restart() {
    let mut cluster = Cluster::start(1).await;
    let (client, data) = (cluster.client(), content(13 << 20, 1));
    put(&client, "old", &data).await.unwrap();
    let reader = client.open(BUCKET, "old").await.unwrap();
    let mut writer = client.create(BUCKET, "new", CreateOptions::default()).await.unwrap();
    writer.write(data.clone()).await.unwrap();
    cluster.stop(1).await;
    let restart = async {
        tokio::time::sleep(Duration::from_secs(2)).await;
        cluster.restart(1).await;
    };
    let (written, old, ()) =
        tokio::join!(writer.finish(FinishOptions::default()), read(&reader), restart);
    written.unwrap();
    assert!(old.unwrap() == data && get(&client, "new").await.unwrap() == data);
}

#[tokio::test(flavor = "multi_thread")]
async fn paused_transfers_keep_their_chunks_from_collection() {
    let mut cluster = Cluster::start_with(3, GRACE).await;
    let (files, client) = (cluster.files(2), cluster.client_at(1));
    let data = content(9 << 20, 1);
    // All begun at once, so that each has a chunk of its own.
    let mut writers = Vec::new();
    for key in ["unread", "local", "remote"] {
        let mut writer =
            cluster.files(1).create(BUCKET, key, CreateOptions::default()).await.unwrap();
        writer.write(data.clone()).await.unwrap();
        writers.push(writer);
    }
    let mut paused = client.create(BUCKET, "paused", CreateOptions::default()).await.unwrap();
    paused.write(content(17 << 20, 2)).await.unwrap();
    for writer in writers {
        writer.finish(FinishOptions::default()).await.unwrap();
    }
    // Only the streams are kept, as by the S3 gateway.
    let local = files.open(BUCKET, "local").await.unwrap().read(0..u64::MAX);
    let remote = client.open(BUCKET, "remote").await.unwrap().read(0..u64::MAX);
    let unread = chunk_files(&cluster.folder(2)).remove(0);
    // Its chunks are sealed, and the paused writer has to find another node by itself.
    cluster.stop(1).await;
    eventually("the namespace takes commands", || async {
        files.remove_tree(BUCKET, "", Removal::Final).await.ok()
    })
    .await;
    let is_collected = || async { (!unread.exists()).then_some(()) };
    eventually("the file that nobody reads is collected", is_collected).await;

    for stream in [local, remote] {
        assert!(stream.try_collect::<Vec<_>>().await.unwrap().concat() == data);
    }
    paused.finish(FinishOptions::default()).await.unwrap();
    assert!(get(&files, "paused").await.unwrap() == content(17 << 20, 2));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_suspended_reader_finds_an_unchanged_file_where_it_was_moved() {
    let mut cluster = Cluster::start_with(1, Duration::from_secs(2)).await;
    let files = cluster.files(1);
    for (key, bytes) in [("kept", 100_000), ("replaced", 100_000), ("gone", 900_000)] {
        put(&files, key, &content(bytes, 1)).await.unwrap();
    }
    // It sends no sign of life, like a process that is suspended.
    let client = cluster.client().with_keep_alive(Duration::from_secs(3600));
    let kept = client.open(BUCKET, "kept").await.unwrap();
    let replaced = client.open(BUCKET, "replaced").await.unwrap();
    files.remove(BUCKET, "gone").await.unwrap();
    put(&files, "replaced", &content(100_000, 2)).await.unwrap();
    // Only sealed chunks are compacted.
    let old = chunk_files(&cluster.folder(1));
    cluster.stop(1).await;
    cluster.restart(1).await;
    eventually("the chunk is collected", || async { (!old[0].exists()).then_some(()) }).await;

    assert!(read(&kept).await.unwrap() == content(100_000, 1));
    let refused = read(&replaced).await.unwrap_err().to_string();
    assert!(refused.contains("removed or replaced"), "{refused}");
}
