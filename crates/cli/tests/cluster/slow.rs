//! What holds a cluster up, as its operator is told.

use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::{scope, sleep};
use std::time::{Duration, Instant};

use onefold_hypervisor::simulated;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};

use crate::local_cluster::{LocalCluster, free_base_port, onefold};
use crate::namespace_groups::places;
use crate::readme::must;

fn status(cluster: &LocalCluster) -> Value {
    let output = cluster.run(&["status", "--output", "json"]);
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

#[test]
fn status_tells_of_a_pause_and_of_what_fragments_wait_for() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let source = folder.path().join("source");
    std::fs::write(&source, vec![7; 4 << 20]).expect("the folder is writable");
    cluster.must(&["fs", "mkdir", "/coded"]);
    cluster.must(&["fs", "storage", "/coded", "2+1"]);
    cluster.must(&["fs", "put", source.to_str().expect("text"), "/coded/x"]);
    for (verb, is_paused) in [("pause", true), ("resume", false)] {
        cluster.must(&["rebalance", verb]);
        cluster.wait_for("the switch to show", |cluster| {
            status(cluster)["delays"]["is_rebalancing_paused"] == is_paused
        });
    }
    cluster.act("kill", 3);
    cluster.wait_for("the wait to be explained", |cluster| {
        let text = cluster.run(&["status"]).stdout;
        String::from_utf8_lossy(&text).contains("for node 3, which is in its grace period")
    });
    cluster.stop();
}

/// Pauses each node in turn while the others are asked, and returns the longest time that this has taken.
fn slowest_beside_paused_nodes(cluster: &LocalCluster, ask: impl Fn(&str)) -> Duration {
    let mut slowest = Duration::ZERO;
    for paused in &cluster.nodes {
        cluster.signal(paused.id, Signal::STOP);
        let began = Instant::now();
        for node in cluster.nodes.iter().filter(|node| node.id != paused.id) {
            ask(&node.peer);
        }
        slowest = slowest.max(began.elapsed());
        cluster.signal(paused.id, Signal::CONT);
        sleep(Duration::from_secs(5));
    }
    slowest
}

#[simulated]
#[test]
#[ignore = "slow"]
fn no_lookup_waits_for_its_timeout_at_a_paused_holder() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut program = onefold();
    program.env("ONEFOLD_NAMESPACE_GROUPS", "1").env("ONEFOLD_NAMESPACE_REPLICAS", "3");
    let mut cluster = LocalCluster::start_from(program, folder.path(), 5, free_base_port(), &[]);
    let mut bucket = String::new();
    let mut number = 0;
    cluster.wait_for("a bucket in the further group", |cluster| {
        number += 1;
        bucket = format!("bucket-{number}");
        cluster.must(&["fs", "mkdir", &format!("/{bucket}")]);
        places(cluster).get(&bucket).is_some_and(|group| group != "files")
    });
    let file = format!("/{bucket}/x");
    must(&cluster, folder.path(), &format!("echo x >x; onefold fs put x {file}"));
    let slowest = slowest_beside_paused_nodes(&cluster, |peer| {
        must(&cluster, folder.path(), &format!("onefold --endpoint {peer} fs stat {file}"));
    });
    assert!(slowest < Duration::from_secs(3), "{slowest:?} of simulated time");
    cluster.stop();
}

#[simulated]
#[test]
#[ignore = "slow"]
fn no_coded_read_waits_for_its_timeout_at_a_paused_holder() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = LocalCluster::start(folder.path(), 3);
    let store = "onefold fs mkdir /coded; onefold fs storage /coded 2+1
                 head -c 24000000 /dev/urandom >x; onefold fs put x /coded/x";
    must(&cluster, folder.path(), store);
    let slowest = slowest_beside_paused_nodes(&cluster, |peer| {
        let read = format!("onefold --endpoint {peer} fs cat /coded/x | cmp - x");
        must(&cluster, folder.path(), &read);
    });
    assert!(slowest < Duration::from_secs(5), "{slowest:?} of simulated time");
    cluster.stop();
}

/// Ends a loop of another thread, also when the test fails.
struct SetOnDrop<'a>(&'a AtomicBool);

impl Drop for SetOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}

#[test]
#[ignore = "takes a minute"]
fn a_starved_node_is_named_leads_nothing_gets_no_chunk_and_comes_back() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 4);
    cluster.must(&["fs", "mkdir", "/data"]);
    let source = folder.path().join("source");
    std::fs::write(&source, vec![7; 100_000]).expect("the folder is writable");
    let slow = cluster.leader(3);
    let node = &cluster.nodes[slow as usize - 1];
    let pid = Pid::from_raw(node.pid as i32).expect("it runs");
    let chunks = node.data_dir.join("chunks");
    let is_over = AtomicBool::new(false);
    scope(|threads| {
        let _end = SetOnDrop(&is_over);
        threads.spawn(|| {
            while !is_over.load(Ordering::Relaxed) {
                for (signal, millis) in [(Signal::STOP, 95), (Signal::CONT, 5)] {
                    let _ = kill_process(pid, signal);
                    sleep(Duration::from_millis(millis));
                }
            }
        });
        cluster.wait_for("the node to be named", |cluster| {
            let parts = status(cluster)["delays"]["slow"].take();
            let mut parts = parts.as_array().into_iter().flatten();
            parts.any(|part| part["node"] == slow && part["cause"] == "processor")
        });
        cluster.wait_for("others to lead", |cluster| {
            (1..=3).all(|group| cluster.leader(group) != slow)
        });
        let source = source.to_str().expect("text");
        cluster.must(&["fs", "put", source, "/data/x"]);
        let files = std::fs::read_dir(&chunks).expect("it exists").flatten();
        assert_eq!(
            files.filter(|file| file.path().extension() == Some("chunk".as_ref())).count(),
            0
        );
    });
    cluster
        .wait_for("the node to be well", |cluster| status(cluster)["delays"]["slow"] == json!([]));
    cluster.stop();
}
