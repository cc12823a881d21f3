//! A majority that starts from older copies of its folders.

use std::path::Path;
use std::process::Command;

use onefold_replica::{Consistency, HostError, Limits};
use onefold_types::NodeId;

use crate::cluster::{Cluster, LONG, Setup, Storage, count, eventually, propose_once};

const ROLLED_BACK: [NodeId; 2] = [NodeId(1), NodeId(2)];
const THIRD: NodeId = NodeId(3);

fn replace_folder(from: &Path, to: &Path) {
    std::fs::remove_dir_all(to).expect("the folder exists");
    let copied = Command::new("cp").arg("-a").arg(from).arg(to).status();
    assert!(copied.expect("cp runs").success());
}

async fn add(cluster: &Cluster, session: u64, times: u64) {
    for sequence in 1..=times {
        let group = cluster.group(NodeId(1));
        propose_once(&group, "add", session, sequence).await.expect("a majority runs");
    }
    cluster.agreed().await;
}

async fn stop_all(cluster: &mut Cluster) {
    for node in cluster.running() {
        cluster.node(node).table.sync().expect("the table is good");
        cluster.stop(node).await;
    }
}

async fn start(cluster: &mut Cluster, nodes: &[NodeId]) {
    for node in nodes {
        cluster.restart(*node).await;
    }
}

async fn count_at(cluster: &Cluster, node: NodeId, consistency: Consistency) -> u64 {
    let view = cluster.group(node).read(consistency, LONG).await.expect("the replica serves");
    count(&view).expect("the table is good")
}

/// A stopped cluster whose third node has counted to 11, while the others are back at 1.
async fn rolled_back() -> Cluster {
    let limits = Limits { compact_after_entries: 8, keep_entries: 2, ..Limits::default() };
    let setup = Setup { storage: Storage::Disk, compares_histories: true, limits, ..Setup::new(3) };
    let mut cluster = Cluster::start(setup).await;
    add(&cluster, 1, 1).await;
    stop_all(&mut cluster).await;
    let copies = ROLLED_BACK.map(|_| tempfile::tempdir().expect("a folder for the test"));
    for (place, copy) in copies.iter().enumerate() {
        replace_folder(cluster.folder(place), copy.path());
    }
    start(&mut cluster, &[1, 2, 3].map(NodeId)).await;
    add(&cluster, 2, 10).await;
    stop_all(&mut cluster).await;
    for (place, copy) in copies.iter().enumerate() {
        replace_folder(copy.path(), cluster.folder(place));
    }
    cluster
}

/// The majority counts so many times before the third node returns.
async fn fork(times: u64) {
    let mut cluster = rolled_back().await;
    start(&mut cluster, &ROLLED_BACK).await;
    add(&cluster, 3, times).await;
    cluster.restart(THIRD).await;
    let failure = cluster.node(THIRD).host.failure();
    let error = eventually("the third node stops", || async { failure.borrow().clone() }).await;
    assert!(matches!(error, HostError::Forked { .. }), "{error}");
    for node in ROLLED_BACK {
        assert_eq!(count_at(&cluster, node, Consistency::Linearizable).await, 1 + times);
    }
    cluster.stop(THIRD).await;
    stop_all(&mut cluster).await;
    cluster.restart(THIRD).await;
    assert_eq!(count_at(&cluster, THIRD, Consistency::Local).await, 11, "it has kept its history");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_longer_history_stops_its_node_and_spares_the_majority() {
    fork(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_shorter_history_is_not_replaced_by_a_snapshot() {
    fork(60).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_majority_that_meets_the_newer_node_before_an_election_loses_nothing() {
    let mut cluster = rolled_back().await;
    // By timeouts alone the third node would stand last.
    cluster.setup.election_ticks *= 4;
    cluster.restart(THIRD).await;
    cluster.setup.election_ticks /= 4;
    start(&mut cluster, &ROLLED_BACK).await;
    for node in cluster.running() {
        assert_eq!(count_at(&cluster, node, Consistency::Linearizable).await, 11);
    }
}
