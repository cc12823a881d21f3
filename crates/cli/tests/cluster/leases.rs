//! Leases of nodes that stand still, as a machine does that is suspended or starved.

use std::process::{Child, Stdio};
use std::time::Duration;

use onefold_hypervisor::simulated;
use rustix::process::Signal;

use crate::local_cluster::{LocalCluster, onefold};

/// The group of the default keyspace.
const KV: u64 = 2;
/// Seconds that a lease lives here without being renewed.
const TTL: u64 = 20;

/// Longer than a lease lives.
fn outlive_a_lease() {
    std::thread::sleep(Duration::from_secs(TTL + 2));
}

/// A lease with a key; its id.
fn grant(cluster: &LocalCluster) -> String {
    let id = cluster.must(&["kv", "lease", "grant", &TTL.to_string()]);
    let id = id.trim().to_owned();
    cluster.must(&["kv", "put", "leased", "here", "--lease", &id]);
    id
}

fn is_there(cluster: &LocalCluster) -> bool {
    cluster.run(&["kv", "get", "leased"]).status.success()
}

#[simulated]
#[test]
#[ignore = "slow"]
fn time_in_which_nobody_could_renew_a_lease_does_not_count() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    grant(&cluster);
    for id in 1..=3 {
        cluster.signal(id, Signal::STOP);
    }
    outlive_a_lease();
    for id in 1..=3 {
        cluster.signal(id, Signal::CONT);
    }
    assert!(is_there(&cluster), "a lease ended that nobody could renew");
    cluster.wait_for("the lease to end", |cluster| !is_there(cluster));
    cluster.stop();
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_leader_that_wakes_up_ends_no_lease_that_was_renewed_elsewhere() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let id = grant(&cluster);
    let leader = cluster.leader(KV);
    let mut renewing = renew(&cluster, &id);
    cluster.signal(leader, Signal::STOP);
    cluster.wait_for("another leader", |cluster| cluster.leader(KV) != leader);
    outlive_a_lease();
    assert!(is_there(&cluster), "the new leader ended it");
    cluster.signal(leader, Signal::CONT);
    cluster.wait_for("the old leader", |cluster| cluster.run(&["status"]).status.success());
    assert!(is_there(&cluster), "the old leader ended it");
    renewing.kill().expect("it runs");
    renewing.wait().expect("it ends");
    cluster.wait_for("the lease to end", |cluster| !is_there(cluster));
    cluster.stop();
}

fn renew(cluster: &LocalCluster, id: &str) -> Child {
    onefold()
        .args(["--endpoint", &cluster.endpoints(), "kv", "lease", "keep-alive", id])
        .stdout(Stdio::null())
        .spawn()
        .expect("the program starts")
}
