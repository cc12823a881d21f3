//! Data that stays whole, as those see it who run the cluster.

use std::os::unix::fs::FileExt;

use onefold_hypervisor::simulated;
use serde_json::Value;

use crate::local_cluster::{LocalCluster, free_base_port};

#[simulated]
#[test]
fn a_flipped_bit_is_found_and_repaired_without_a_read() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let flags = ["--zones", "3"];
    let mut cluster = LocalCluster::start_with(folder.path(), 3, free_base_port(), &flags);
    cluster.wait_for("every node to say where it stands", |cluster| {
        let nodes = cluster.must(&["node", "list", "--output", "json"]);
        let nodes: Value = serde_json::from_str(&nodes).expect("JSON");
        let zones = nodes.as_array().expect("a list").iter().map(|node| &node["location"]["zone"]);
        zones.eq(["z1", "z2", "z3"])
    });
    let source = folder.path().join("source");
    std::fs::write(&source, vec![7; 300_000]).expect("the folder is writable");
    cluster.must(&["fs", "mkdir", "/data"]);
    cluster.must(&["fs", "put", source.to_str().expect("text"), "/data/x"]);
    let chunks = std::fs::read_dir(cluster.data_dir().join("node2/chunks")).expect("it exists");
    let mut chunks = chunks.map(|entry| entry.expect("readable").path());
    let chunk = chunks.find(|path| path.extension().is_some_and(|e| e == "chunk"));
    let chunk = chunk.expect("each node has a replica");
    let good = std::fs::read(&chunk).expect("readable");
    let at = good.len() / 2;
    let file = std::fs::OpenOptions::new().write(true).open(&chunk).expect("writable");
    file.write_all_at(&[good[at] ^ 8], at as u64).expect("writable");
    drop(file);

    let told = cluster.must(&["fs", "scrub", "--output", "json"]);
    let told: Value = serde_json::from_str(&told).expect("JSON");
    let damaged = told.as_array().expect("a list").iter().map(|node| &node["scrub"]["damaged"]);
    assert!(damaged.eq([&Value::from(0), &Value::from(1), &Value::from(0)]), "{told}");
    cluster.wait_for("the replica to be made anew", |_| {
        std::fs::read(&chunk).is_ok_and(|now| now.get(at) == Some(&good[at]))
    });
    cluster.stop();
}
