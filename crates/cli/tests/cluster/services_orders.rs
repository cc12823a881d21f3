//! What a service writes is written once, and what it draws is drawn once, wherever its data comes from.

use onefold_hypervisor::simulated;
use rustix::process::Signal;
use serde_json::Value;

use crate::local_cluster::LocalCluster;
use crate::services::{ask, node};

const SCRIBE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/modules/scribe.wat");
const BURSTS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/modules/bursts.wat");

fn deploy(cluster: &LocalCluster, module: &str, mode: &str) {
    let port = (cluster.base_port() + 60).to_string();
    cluster.must(&["fs", "mkdir", "/data"]);
    cluster
        .must(&["service", "deploy", module, "--name", "scribe", "--port", &port, "--mode", mode]);
}

fn json(cluster: &LocalCluster, arguments: &[&str]) -> Value {
    let output = cluster.run(&[arguments, &["--output", "json"]].concat());
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

fn status(cluster: &LocalCluster) -> Value {
    json(cluster, &["service", "status", "scribe"])
}

fn address(cluster: &LocalCluster, node: u64) -> String {
    format!("127.0.0.1:{}", u64::from(cluster.base_port()) + 59 + node)
}

fn wait_for_count(cluster: &mut LocalCluster, count: &str) {
    let get = ["kv", "get", "count", "--print-value-only"];
    cluster.wait_for("the last order", |cluster| {
        cluster.run(&get).stdout.trim_ascii() == count.as_bytes()
    });
}

#[simulated]
#[test]
fn orders_happen_once_beside_a_foreign_guard_and_a_primary_that_wakes() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    cluster.must(&["kv", "put", "onefold/services/scribe", "500"]);
    deploy(&cluster, SCRIBE, "pair");
    cluster.wait_for("a backup", |cluster| status(cluster)["state"] == "protected");
    let before = status(&cluster);
    let (primary, backup) = (node(&before, "primary"), node(&before, "backup"));
    let front = address(&cluster, backup);
    ask(&front, "");
    wait_for_count(&mut cluster, "A");

    for request in 2..=26 {
        if request == 20 {
            cluster.signal(primary, Signal::STOP);
        }
        ask(&front, "");
    }
    cluster.signal(primary, Signal::CONT);
    wait_for_count(&mut cluster, "Z");
    cluster.wait_for("a backup", |cluster| status(cluster)["state"] == "protected");

    assert_eq!(cluster.must(&["fs", "cat", "/data/count"]), "Z");
    let count = json(&cluster, &["kv", "get", "count"]);
    assert_eq!(count[0]["version"], 26, "{count}");
    cluster.stop();
}

#[simulated]
#[test]
fn each_order_of_a_batch_happens_once_and_has_its_own_outcome_through_a_failover() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    deploy(&cluster, BURSTS, "durable");
    cluster.wait_for("a backup", |cluster| status(cluster)["state"] == "protected");
    let before = status(&cluster);
    let primary = node(&before, "primary");
    let front = address(&cluster, node(&before, "backup"));
    ask(&front, "");
    cluster.signal(primary, Signal::STOP);
    // Only the next primary can answer this.
    ask(&front, "");
    cluster.signal(primary, Signal::CONT);

    let get = ["kv", "get", "outcomes", "--print-value-only"];
    cluster
        .wait_for("the last order", |cluster| cluster.run(&get).stdout.trim_ascii().len() == 800);
    let of_burst = format!("{}-{}", "+".repeat(99), "+".repeat(300));
    assert_eq!(cluster.must(&get).trim(), of_burst.repeat(2));
    assert_eq!(cluster.must(&["fs", "cat", "/data/count"]), "400");
    assert_eq!(cluster.must(&["kv", "get", "count", "--print-value-only"]).trim(), "200");
    let count = json(&cluster, &["kv", "get", "count"]);
    assert_eq!(count[0]["version"], 2 * 199, "{count}");
    cluster.stop();
}

#[simulated]
#[test]
fn a_restored_service_draws_other_random_bytes() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let backup = folder.path().join("backup");
    let backup = backup.to_str().expect("a plain path");
    let original = LocalCluster::start(folder.path(), 1);
    let base_port = original.base_port();
    let front = address(&original, 1);
    deploy(&original, SCRIBE, "durable");
    ask(&front, "");
    original.must(&["backup", "create", backup]);
    let drawn = ask(&front, "");
    original.stop();

    let other = tempfile::tempdir().expect("a temporary folder");
    let mut restored = LocalCluster::start_at(other.path(), 1, base_port);
    restored.must(&["backup", "restore", backup]);
    assert_ne!(ask(&front, ""), drawn);
    wait_for_count(&mut restored, "B");
    restored.stop();
}
