//! Records that many append to one file, while nodes die and come back: each acknowledged record is
//! there once, whole, and at the place that its writer was told.
use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use crate::cluster::{BUCKET, Cluster, LONG, content, eventually, get, put};
use bytes::Bytes;
use onefold_files::{
    AppendRequest, Appended, ErrorKind, FilePath, FileSystem, FilesError, NativeFiles, RemoteFiles,
};

const LOG: &str = "log";

fn path(key: &str) -> FilePath {
    FilePath::new(BUCKET, key).unwrap()
}

async fn append(files: &dyn FileSystem, records: &[Bytes]) -> Result<Appended, FilesError> {
    let lengths = records.iter().map(|record| record.len() as u64).collect();
    let (bucket, key) = (BUCKET.to_owned(), LOG.to_owned());
    let request = AppendRequest { bucket, key, lengths, ..AppendRequest::default() };
    files.append(request, records.concat().into()).await
}

/// All records of the file, by the places that it tells.
async fn records(files: &impl NativeFiles) -> Vec<Bytes> {
    let all = get(files, LOG).await.unwrap();
    let mut records = Vec::new();
    loop {
        let page = files.records(&path(LOG), records.len() as u64, 100).await.unwrap();
        if page.lengths.is_empty() {
            assert_eq!(page.total, records.len() as u64);
            return records;
        }
        let mut at = page.offset as usize;
        for length in page.lengths {
            records.push(all.slice(at..at + length as usize));
            at += length as usize;
        }
    }
}

/// The `number`th append of a writer: some records that say so.
fn batch(writer: u64, number: u64) -> Vec<Bytes> {
    let sizes = [20, 1_000, 70_000, 1_200_000];
    let record = |place: u64| {
        let mut record = format!("{writer} {number} {place} ").into_bytes();
        record.extend(content(sizes[(number % 4) as usize], writer + number + place));
        record.into()
    };
    (0..1 + number % 3).map(record).collect()
}

struct Acknowledged {
    writer: u64,
    number: u64,
    /// `None` when it is not known whether it was appended.
    appended: Option<Appended>,
}

async fn write(
    files: RemoteFiles,
    writer: u64,
    stop: Arc<AtomicBool>,
) -> (Vec<Acknowledged>, Vec<(u64, u64)>) {
    let (mut told, mut refused) = (Vec::new(), Vec::new());
    for number in 0.. {
        // However slow the machine is, each writer gets some appends through.
        let acknowledged = told.iter().filter(|told: &&Acknowledged| told.appended.is_some());
        if stop.load(Ordering::Relaxed) && acknowledged.count() >= 4 {
            break;
        }
        match append(&files, &batch(writer, number)).await {
            Ok(appended) => told.push(Acknowledged { writer, number, appended: Some(appended) }),
            Err(error) if error.kind() == ErrorKind::Unknown => {
                told.push(Acknowledged { writer, number, appended: None });
            }
            // It was certainly not appended, so it can be done again.
            Err(error) if error.is_retryable() => refused.push((writer, number)),
            Err(error) => panic!("{error}"),
        }
    }
    (told, refused)
}

#[tokio::test(flavor = "multi_thread")]
async fn each_record_is_there_once_whatever_dies() {
    let mut cluster = Cluster::start(3).await;
    let stop = Arc::new(AtomicBool::new(false));
    let writers = (0..6).map(|writer| tokio::spawn(write(cluster.client(), writer, stop.clone())));
    let writers: Vec<_> = writers.collect();
    for round in 0..3 {
        tokio::time::sleep(Duration::from_millis(500)).await;
        let victim = if round % 2 == 0 { cluster.leader().await } else { cluster.follower().await };
        cluster.stop(victim).await;
        tokio::time::sleep(Duration::from_millis(700)).await;
        cluster.restart(victim).await;
    }
    stop.store(true, Ordering::Relaxed);
    let told: Vec<_> = futures::future::try_join_all(writers).await.unwrap();
    let found = eventually("the log can be read", || async {
        get(&cluster.files(1), LOG).await.is_ok().then_some(())
    });
    found.await;
    let found = records(&cluster.files(1)).await;
    assert_eq!(found, records(&cluster.files(2)).await, "all readers see one order");
    assert_eq!(found.iter().collect::<BTreeSet<_>>().len(), found.len(), "none is there twice");
    let mut acknowledged = 0;
    for (writer, number) in told.iter().flat_map(|(_, refused)| refused) {
        assert!(!found.contains(&batch(*writer, *number)[0]), "{writer} {number} was refused");
    }
    for Acknowledged { writer, number, appended } in told.iter().flat_map(|(told, _)| told) {
        let batch = batch(*writer, *number);
        let place = match appended {
            Some(appended) => Some(appended.first as usize),
            None => found.iter().position(|record| *record == batch[0]),
        };
        // One that is not known to be there is there as a whole or not at all.
        let there = place.map(|place| &found[place..place + batch.len()]);
        assert!(there.is_none_or(|there| there == batch), "{writer} {number}");
        acknowledged += usize::from(appended.is_some());
    }
    assert!(acknowledged > 20, "{acknowledged} appends were acknowledged");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_hears_of_new_records() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client();
    let first = append(&client, &[Bytes::from_static(b"one")]).await.unwrap();
    assert_eq!((first.first, first.offset, first.size), (0, 0, 3));
    let waiting = {
        let files = cluster.client();
        let etag = first.etag.clone();
        tokio::spawn(async move { files.wait_for_change(&path(LOG), &etag, LONG).await })
    };
    let second = append(&cluster.files(2), &[Bytes::from_static(b"two")]).await.unwrap();
    assert_eq!((second.first, second.offset), (1, 3));
    assert_eq!(waiting.await.unwrap().unwrap().etag, second.etag);
    let short = Duration::from_millis(50);
    let same = client.wait_for_change(&path(LOG), &second.etag, short).await.unwrap();
    assert_eq!(same.etag, second.etag, "nothing happened");
    let options = onefold_files::CreateOptions::default();
    let refused = client.append_large(BUCKET, LOG, options.clone(), 5).await;
    assert!(matches!(refused, Err(FilesError::WrongOffset { size: 6, .. })));
    let mut writer = client.append_large(BUCKET, LOG, options, 6).await.unwrap();
    let large = content(5_000_000, 1);
    writer.write(large.clone()).await.unwrap();
    let info = writer.finish(onefold_files::FinishOptions::default()).await.unwrap();
    assert_eq!(info.size, 5_000_006);
    assert!(get(&client, LOG).await.unwrap() == [b"onetwo", &large[..]].concat());
}

#[tokio::test(flavor = "multi_thread")]
async fn files_can_be_changed_anywhere() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client();
    for size in [10_usize, 5_000, 3_000_000] {
        let mut model = content(size, 1).to_vec();
        put(&client, "file", &model.clone().into()).await.unwrap();
        let writes =
            [(0, 3), (size / 2, 4), (size - 1, 100), (size + 1_000, 2_000), (7, 1_500_000)];
        for (seed, (offset, length)) in writes.into_iter().enumerate() {
            let bytes = content(length, seed as u64 + 2);
            let info = client.write_at(&path("file"), offset as u64, bytes.clone()).await.unwrap();
            model.resize(model.len().max(offset + length), 0);
            model[offset..offset + length].copy_from_slice(&bytes);
            assert_eq!(info.size, model.len() as u64);
            assert!(get(&client, "file").await.unwrap() == model, "{size} bytes, at {offset}");
        }
        for size in [model.len() - 1, 4_000, 4_000_000, 3, 0] {
            client.truncate(&path("file"), size as u64).await.unwrap();
            model.resize(size, 0);
            assert!(get(&client, "file").await.unwrap() == model, "cut to {size}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_keeps_what_changes_and_what_is_removed_comes_back() {
    let cluster = Cluster::start_with(3, Duration::from_secs(600)).await;
    let client = cluster.client();
    let (old, new) = (content(200_000, 1), content(300_000, 2));
    for key in ["d/a", "d/sub/b", "d/sub/c"] {
        put(&client, key, &old).await.unwrap();
    }
    let copied = client.snapshot(&path("d/"), &path("monday/")).await.unwrap();
    assert_eq!((copied.files, copied.bytes), (3, 600_000));
    put(&client, "d/sub/b", &new).await.unwrap();
    client.remove(BUCKET, "d/a").await.unwrap();
    assert!(get(&client, "monday/sub/b").await.unwrap() == old);
    assert!(get(&client, "monday/a").await.unwrap() == old);
    assert!(get(&client, "d/sub/b").await.unwrap() == new);
    assert_eq!(client.totals(&path("d/")).await.unwrap().bytes, 500_000);

    let removal = onefold_files::Removal::Undoable;
    assert_eq!(client.remove_tree(BUCKET, "d/", removal).await.unwrap(), 2);
    let removed = client.list_removed(BUCKET, "d/", None).await.unwrap();
    let keys: Vec<_> = removed.iter().map(|removed| removed.key.as_str()).collect();
    assert_eq!(keys, ["d/", "d/a", "d/sub/b"], "what was replaced counts as removed");
    client.restore(&path("d/"), None).await.unwrap();
    client.restore(&path("d/a"), Some("a again")).await.unwrap();
    assert!(get(&client, "d/sub/b").await.unwrap() == new);
    assert!(get(&client, "a again").await.unwrap() == old);
    assert!(client.restore(&path("d/"), None).await.is_err(), "it came back already");
}
