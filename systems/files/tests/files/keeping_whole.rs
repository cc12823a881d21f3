//! Replicas where they should be, on real nodes: apart, whole and spread.
use std::collections::BTreeSet;
use std::os::unix::fs::{FileExt, MetadataExt};

use crate::cluster::{BUCKET, Cluster, chunk_files, content, eventually, get, put};
use onefold_files::{FileSystem, SplitRequest};

/// The nodes that hold the bytes of a file that lies in one chunk.
async fn hosts(files: &dyn FileSystem, key: &str) -> Option<BTreeSet<u64>> {
    let request = SplitRequest {
        bucket: BUCKET.to_owned(),
        prefix: key.to_owned(),
        target_bytes: 64 << 20,
        limit: 1,
        ..SplitRequest::default()
    };
    let page = files.splits(request).await.ok()?;
    Some(page.splits.first()?.hosts.iter().map(|node| node.0).collect())
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_are_kept_in_different_zones() {
    let cluster = Cluster::start(4).await;
    let files = cluster.files(1);
    cluster.set_zones(&["a", "a", "b", "c"]);
    put(&files, "apart", &content(100_000, 1)).await.unwrap();
    let apart = hosts(&files, "apart").await.unwrap();
    assert!(apart.contains(&1), "the writer's own node has one: {apart:?}");
    assert!(apart.is_superset(&[3, 4].into()), "one in each zone: {apart:?}");
    // Now that place is no good any more.
    cluster.set_zones(&["a", "b", "c", "c"]);
    eventually("the replicas are moved apart", || async {
        (hosts(&files, "apart").await?.is_superset(&[1, 2].into())).then_some(())
    })
    .await;
    for node in 1..=4 {
        assert!(get(&cluster.files(node), "apart").await.unwrap() == content(100_000, 1));
    }
    let usage = files.usage().await.unwrap();
    assert_eq!((usage.chunks_under_replicated, usage.chunks_unavailable), (0, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replica_that_vanishes_from_a_stopped_node_is_lost_until_it_returns() {
    let mut cluster = Cluster::start(1).await;
    let data = content(100_000, 1);
    put(&cluster.files(1), "x", &data).await.unwrap();
    cluster.stop(1).await;
    cluster.restart(1).await;
    eventually("its chunk is sealed", || async {
        (cluster.files(1).usage().await.ok()?.live_bytes > 0).then_some(())
    })
    .await;
    let [path] = &chunk_files(&cluster.folder(1))[..] else { panic!("one chunk") };
    let aside = cluster.folder(1).with_file_name("aside");
    for (from, to, lost) in [(path, &aside, 1), (&aside, path, 0)] {
        cluster.stop(1).await;
        std::fs::rename(from, to).unwrap();
        cluster.restart(1).await;
        eventually("the leader has compared the node", || async {
            let patrol = cluster.files(1).patrol_metrics()?;
            let unavailable = cluster.files(1).usage().await.ok()?.chunks_unavailable;
            let is_compared = patrol.compares_digests && patrol.pending_nodes == 0;
            (is_compared && patrol.lost_files == lost && unavailable == lost).then_some(())
        })
        .await;
    }
    assert!(get(&cluster.files(1), "x").await.unwrap() == data);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_scrub_finds_a_flipped_bit_before_anybody_reads_it() {
    let cluster = Cluster::start(3).await;
    let files = cluster.files(1);
    put(&files, "x", &content(3 << 20, 1)).await.unwrap();
    let [path] = &chunk_files(&cluster.folder(2))[..] else { panic!("one chunk") };
    let (good, at) = (std::fs::read(path).unwrap(), 2 << 20);
    let file = std::fs::OpenOptions::new().write(true).open(path).unwrap();
    file.write_all_at(&[good[at] ^ 1], at as u64).unwrap();
    drop(file);
    let began = files.scrub().await.unwrap();
    assert_eq!(began.len(), 3, "every node takes part");
    eventually("every node has verified what it has", || async {
        let servers = files.usage().await.ok()?.servers;
        let is_over = |began, scrub: onefold_files::Scrub| scrub.began >= began && !scrub.runs;
        servers.iter().all(|server| is_over(began[&server.node], server.scrub)).then_some(())
    })
    .await;
    let servers = files.usage().await.unwrap().servers;
    let damaged: Vec<_> = servers.iter().map(|server| server.scrub.damaged).collect();
    assert_eq!(damaged, [0, 1, 0]);
    eventually("the damaged replica is replaced", || async {
        (std::fs::read(path).ok()?.get(at) == Some(&good[at])).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn replicas_damaged_in_different_places_give_one_whole_file() {
    let cluster = Cluster::start(3).await;
    let data = content(1 << 20, 1);
    put(&cluster.files(1), "x", &data).await.unwrap();
    let replicas: Vec<_> = (1..=3).flat_map(|node| chunk_files(&cluster.folder(node))).collect();
    let good = std::fs::read(&replicas[0]).unwrap();
    for (place, path) in replicas.iter().enumerate() {
        let at = 8192 + (place << 17);
        let file = std::fs::OpenOptions::new().write(true).open(path).unwrap();
        file.write_all_at(&[good[at] ^ 4], at as u64).unwrap();
    }
    for node in 1..=3 {
        assert!(get(&cluster.files(node), "x").await.unwrap() == data, "node {node}");
    }
    eventually("every replica is whole again", || async {
        let is_good = |path| std::fs::read(path).is_ok_and(|now| now[8192..] == good[8192..]);
        replicas.iter().all(is_good).then_some(())
    })
    .await;
}

async fn wait_until_all_hold_the_same(files: &dyn FileSystem) {
    eventually("each node holds as much as the others", || async {
        let usage = files.usage().await.ok()?;
        let is_whole = usage.chunks_under_replicated == 0 && usage.repairs_running == 0;
        let used: BTreeSet<_> = usage.servers.iter().map(|server| server.used_bytes).collect();
        (is_whole && used.len() == 1).then_some(())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_node_that_returns_keeps_what_it_has_and_gets_what_it_missed() {
    let mut cluster = Cluster::start(3).await;
    put(&cluster.files(3), "before", &content(70 << 20, 1)).await.unwrap();
    // A write goes on without a node that is slow, whose replica is then rightly copied.
    wait_until_all_hold_the_same(&cluster.files(1)).await;
    let inodes = |folder: std::path::PathBuf| -> BTreeSet<_> {
        let inode = |path| (std::fs::metadata(&path).unwrap().ino(), path);
        chunk_files(&folder).into_iter().map(inode).collect()
    };
    cluster.stop(3).await;
    let kept = inodes(cluster.folder(3));
    let files = cluster.files(1);
    put(&files, "meanwhile", &content(70 << 20, 2)).await.unwrap();
    cluster.restart(3).await;
    wait_until_all_hold_the_same(&files).await;
    assert!(inodes(cluster.folder(3)).is_superset(&kept), "no replica was copied in vain");
    assert!(get(&cluster.files(3), "meanwhile").await.unwrap() == content(70 << 20, 2));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "waits twice until a node counts as dead"]
async fn the_chunks_of_a_node_under_maintenance_are_not_copied() {
    let mut cluster = Cluster::start(4).await;
    let node = cluster.follower().await;
    let files = cluster.files(node % 4 + 1);
    put(&cluster.files(node), "x", &content(100_000, 1)).await.unwrap();
    let is_held_by = async |count: usize, with_node: bool| {
        let is_so = |it: &BTreeSet<u64>| it.len() == count && it.contains(&node) == with_node;
        eventually("the record lists these replicas", || async {
            hosts(&files, "x").await.filter(is_so)
        })
        .await;
    };
    let waits_uncopied = async || {
        let usage = eventually("a replica is missed", || async {
            files.usage().await.ok().filter(|usage| usage.chunks_under_replicated == 1)
        })
        .await;
        assert_eq!((usage.missing_bytes, usage.copied_bytes_per_second), (0, 0));
    };

    // The chunk is open, so its seal leaves the node out.
    cluster.set_maintenance(&[node]);
    cluster.stop(node).await;
    is_held_by(2, false).await;
    waits_uncopied().await;
    cluster.restart(node).await;
    is_held_by(3, true).await;

    cluster.stop(node).await;
    waits_uncopied().await;
    cluster.set_maintenance(&[]);
    is_held_by(3, false).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_new_node_fills_up_and_then_nothing_moves() {
    let mut cluster = Cluster::start(4).await;
    cluster.stop(4).await;
    let files = cluster.files(1);
    let data = content(200 << 20, 1);
    put(&files, "x", &data).await.unwrap();
    cluster.restart(4).await;
    eventually("the new node has its share", || async {
        let usage = files.usage().await.ok()?;
        let is_at_rest = usage.moves_running == 0 && usage.uneven_bytes == 0;
        let used = |server: &onefold_files::ServerUsage| server.used_bytes;
        let least = usage.servers.iter().map(used).min()?;
        (is_at_rest && least >= 100 << 20).then_some(())
    })
    .await;
    let usage = files.usage().await.unwrap();
    assert_eq!((usage.chunks_under_replicated, usage.chunks_unavailable), (0, 0));
    for node in 1..=4 {
        assert!(get(&cluster.files(node), "x").await.unwrap() == data, "node {node}");
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "mounts a small file system, which takes root"]
async fn a_full_disk_takes_no_new_chunks_and_does_everything_else() {
    let mut cluster = Cluster::start(4).await;
    cluster.stop(4).await;
    let mount = Mount::small(&cluster.folder(4));
    cluster.restart(4).await;
    let is_full = |files: onefold_files::LocalFiles, full| async move {
        let usage = files.usage().await.ok()?;
        (usage.servers[3].alive && usage.servers[3].is_full == full).then_some(())
    };
    eventually("it takes chunks", || is_full(cluster.files(1), false)).await;
    put(&cluster.files(4), "before", &content(3 << 20, 1)).await.unwrap();
    // Its chunk is open, and the disk fills up with something else.
    std::fs::write(cluster.folder(4).join("else"), vec![1; 700 << 20]).unwrap_err();
    for seed in 2..5 {
        let key = format!("file-{seed}");
        put(&cluster.files(4), &key, &content(9 << 20, seed)).await.unwrap();
        assert!(get(&cluster.files(4), &key).await.unwrap() == content(9 << 20, seed));
    }
    assert!(get(&cluster.files(4), "before").await.unwrap() == content(3 << 20, 1));
    eventually("it is known to be full", || is_full(cluster.files(1), true)).await;
    std::fs::remove_file(cluster.folder(4).join("else")).unwrap();
    eventually("it takes chunks again", || is_full(cluster.files(1), false)).await;
    for node in 1..=4 {
        cluster.stop(node).await;
    }
    drop(mount);
}

/// A file system of 600 MiB in memory.
struct Mount(std::path::PathBuf);

impl Mount {
    fn small(folder: &std::path::Path) -> Self {
        let mount = std::process::Command::new("mount")
            .args(["-t", "tmpfs", "-o", "size=600m", "none"])
            .arg(folder)
            .status();
        assert!(mount.unwrap().success(), "the test runs as root");
        Self(folder.to_owned())
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let unmounted = std::process::Command::new("umount").arg(&self.0).status();
        assert!(unmounted.is_ok_and(|status| status.success()), "{} is busy", self.0.display());
    }
}
