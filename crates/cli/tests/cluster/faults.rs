//! Nodes die; users notice nothing.

use onefold_hypervisor::simulated;
use std::sync::atomic::{AtomicBool, Ordering};

use crate::disk::Disk;
use crate::local_cluster::LocalCluster;
use crate::surface::try_send;

/// The group of the default keyspace.
const KV: u64 = 2;
/// The group of the file system's namespace.
const FILES: u64 = 3;

#[simulated]
#[test]
fn acknowledged_writes_survive_the_death_of_each_leader() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    cluster.must(&["fs", "mkdir", "/shelf"]);
    let file = folder.path().join("book");
    let book = "all work and no play makes a dull node\n".repeat(100_000);
    std::fs::write(&file, &book).expect("writable");
    let file = file.to_str().expect("plain").to_owned();
    for (round, group) in [KV, FILES].into_iter().enumerate() {
        let (key, path) = (format!("key{round}"), format!("/shelf/book{round}"));
        cluster.must(&["kv", "put", &key, "kept"]);
        cluster.must(&["fs", "put", &file, &path]);
        let leader = cluster.leader(group);
        cluster.act("kill", leader);
        assert_eq!(cluster.must(&["kv", "get", &key, "--print-value-only"]), "kept\n");
        assert_eq!(cluster.must(&["fs", "cat", &path]), book);
        // With two of three nodes, everything can be written as well.
        cluster.must(&["kv", "put", &key, "changed"]);
        cluster.must(&["fs", "put", &file, &format!("{path}-degraded")]);
        cluster.act("start", leader);
        assert_eq!(cluster.must(&["kv", "get", &key, "--print-value-only"]), "changed\n");
        assert_eq!(cluster.must(&["fs", "cat", &format!("{path}-degraded")]), book);
    }
    cluster.stop();
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_leader_that_is_told_to_stop_answers_what_it_was_asked() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let leader = cluster.leader(KV);
    let address = cluster.nodes[leader as usize - 1].etcd.clone();
    let body = r#"{"key":"a2V5","value":"dmFsdWU="}"#;
    let answered = std::thread::scope(|scope| {
        let put = || {
            let puts = std::iter::repeat_with(|| try_send(&address, "POST", "/v3/kv/put", body));
            puts.take_while(|answer| matches!(answer, Ok((200, _)))).count()
        };
        let clients: Vec<_> = std::iter::repeat_with(|| scope.spawn(put)).take(16).collect();
        std::thread::sleep(std::time::Duration::from_secs(1));
        cluster.act("stop", leader);
        clients.into_iter().map(|client| client.join().expect("it ends")).sum::<usize>()
    });
    assert!(answered > 0);
    let log = cluster.data_dir().join(format!("node{leader}.log"));
    let log = std::fs::read_to_string(log).expect("the node writes it");
    assert!(!log.contains("cut off"), "{log}");
    cluster.stop();
}

#[test]
#[ignore = "slow"]
fn files_written_while_a_node_dies_are_whole_or_refused() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    cluster.must(&["fs", "mkdir", "/shelf"]);
    let file = folder.path().join("book");
    let book = "the quick brown fox jumps over the lazy dog\n".repeat(50_000);
    std::fs::write(&file, &book).expect("writable");
    let done = AtomicBool::new(false);
    let victim = cluster.leader(FILES);
    let written = std::thread::scope(|scope| {
        let (file, endpoints, done) = (&file, cluster.endpoints(), &done);
        let writer = scope.spawn(move || {
            let mut written = Vec::new();
            for number in 0.. {
                let path = format!("/shelf/book{number}");
                let output = crate::local_cluster::onefold()
                    .args(["--endpoint", &endpoints, "fs", "put"])
                    .arg(file)
                    .arg(&path)
                    .output()
                    .expect("the program starts");
                if output.status.success() {
                    written.push(path);
                }
                if done.load(Ordering::Relaxed) {
                    break;
                }
            }
            written
        });
        std::thread::sleep(std::time::Duration::from_millis(500));
        cluster.act("kill", victim);
        std::thread::sleep(std::time::Duration::from_secs(3));
        done.store(true, Ordering::Relaxed);
        writer.join().expect("the writer ends")
    });
    assert!(!written.is_empty());
    for path in &written {
        assert_eq!(cluster.must(&["fs", "cat", path]), book, "{path}");
    }
    cluster.act("start", victim);
    for path in &written {
        assert_eq!(cluster.must(&["fs", "cat", path]), book, "{path}");
    }
    cluster.stop();
}

#[test]
#[ignore = "needs root, to mount a file system for each node"]
fn a_leader_whose_disk_stands_still_is_replaced_and_named() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mount = |node: u64| {
        let data = folder.path().join(format!("data/node{node}"));
        Disk::mount(&folder.path().join(format!("disk{node}")), &data)
    };
    let disks: Vec<_> = (1..=3).map(mount).collect();
    let mut cluster = LocalCluster::start(folder.path(), 3);
    cluster.must(&["kv", "put", "key", "before"]);

    let leader = cluster.leader(KV);
    let disk = &disks[leader as usize - 1];
    disk.freeze();
    cluster.wait_for("a write without that disk", |cluster| {
        cluster.run(&["kv", "put", "key", "after"]).status.success()
    });
    assert_ne!(cluster.leader(KV), leader);
    // Not a script.
    let complaint = format!("! the disk of node {leader} has not finished a write");
    cluster.wait_for("the disk to be named", |cluster| {
        let status = cluster.run(&["status"]);
        !status.status.success() && String::from_utf8_lossy(&status.stdout).contains(&complaint)
    });

    disk.thaw();
    cluster.wait_for("the disk to go on", |cluster| cluster.run(&["status"]).status.success());
    assert_eq!(cluster.must(&["kv", "get", "key", "--print-value-only"]), "after\n");
    cluster.stop();
}
