//! Replicas that move by themselves: onto new nodes, off draining ones, and away from dead ones.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::path::Path;

use serde_json::Value;

use crate::local_cluster::{LocalCluster, TIMEOUT, free_base_port, onefold};
use crate::planned::{ask, under_load};

const KV: u64 = 2;

/// The groups `system`, `kv` and `files`.
const OWN_GROUPS: [u64; 3] = [1, KV, 3];

fn status(cluster: &LocalCluster) -> Value {
    serde_json::from_slice(&cluster.run(&["status", "--events", "--output=json"]).stdout)
        .unwrap_or_default()
}

fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// The nodes that answer and have data of a group.
fn holders(status: &Value, group: u64) -> BTreeSet<u64> {
    let holds = |node: &&Value| list(&node["status"]["groups"]).any(|it| it["group"] == group);
    list(&status["nodes"]).filter(holds).filter_map(|node| node["node"].as_u64()).collect()
}

fn voters(status: &Value, group: u64) -> BTreeSet<u64> {
    let groups = list(&status["placement"]["groups"]).filter(|it| it["group"] == group);
    groups.flat_map(|it| list(&it["voters"])).filter_map(Value::as_u64).collect()
}

/// Waits until a group has so many voters, nobody else that answers has its data, and they are as `are_right` says.
fn wait_until_on(
    cluster: &mut LocalCluster,
    group: u64,
    count: usize,
    are_right: impl Fn(&BTreeSet<u64>) -> bool,
) -> BTreeSet<u64> {
    let mut found = BTreeSet::new();
    cluster.wait_for(&format!("group {group} to be on {count} nodes"), |cluster| {
        let status = status(cluster);
        found = voters(&status, group);
        found.len() == count && holders(&status, group) == found && are_right(&found)
    });
    found
}

/// Waits until the cluster's own groups are all on the same five nodes, which are as `are_right` says.
fn wait_until_own_groups_on(
    cluster: &mut LocalCluster,
    are_right: impl Fn(&BTreeSet<u64>) -> bool,
) {
    let on = OWN_GROUPS.map(|group| wait_until_on(cluster, group, 5, &are_right));
    assert!(on.iter().all(|nodes| *nodes == on[0]), "{on:?}");
}

/// Replaces a file through one node, and finds its new content through another. It lies in the namespace's
/// record or in a chunk, by turns.
fn write_and_read(folder: &Path, writer: &str, reader: &str, round: usize) {
    let content = format!("{round}\n").repeat(if round.is_multiple_of(3) { 10 } else { 10_000 });
    let local = folder.join("file");
    std::fs::write(&local, &content).expect("the folder is writable");
    let through = |node: &str, arguments: &[&str]| {
        let output = onefold().args(["--endpoint", node, "fs"]).args(arguments).output();
        let output = output.expect("the program starts");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        output.stdout
    };
    through(writer, &["put", local.to_str().expect("a plain path"), "/files/file"]);
    assert!(through(reader, &["cat", "/files/file"]) == content.as_bytes(), "round {round}");
}

/// A watch of the key "key" at one node, over plain HTTP.
struct Watch {
    lines: BufReader<TcpStream>,
    next_revision: u64,
}

impl Watch {
    fn start(address: &str) -> Self {
        let mut stream = TcpStream::connect(address).expect("the node listens");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
        let body = r#"{"create_request":{"key":"a2V5","start_revision":1}}"#;
        write!(stream, "POST /v3/watch HTTP/1.0\r\nContent-Length: {}\r\n\r\n{body}", body.len())
            .expect("it is open");
        // The empty store has revision 1.
        Self { lines: BufReader::new(stream), next_revision: 2 }
    }

    /// Reads up to a revision. Each must come once, in order.
    fn follow_to(&mut self, revision: u64) {
        while self.next_revision <= revision {
            let mut line = String::new();
            assert!(
                self.lines.read_line(&mut line).expect("events come") > 0,
                "the watch has ended"
            );
            let message: Value = serde_json::from_str(&line).unwrap_or_default();
            assert!(message["error"].is_null() && message["result"]["canceled"] != true, "{line}");
            for event in list(&message["result"]["events"]) {
                assert_eq!(event["kv"]["mod_revision"], self.next_revision.to_string());
                self.next_revision += 1;
            }
        }
    }
}

/// Puts "key" through a node, and answers the revision.
fn put(address: &str) -> u64 {
    let (head, body) = ask(address, "POST /v3/kv/put", r#"{"key":"a2V5","value":"dg=="}"#)
        .expect("the node answers");
    let revision = body
        .split_once(r#""revision":""#)
        .and_then(|(_, rest)| rest.split('"').next()?.parse().ok());
    revision.unwrap_or_else(|| panic!("{head} {body}"))
}

#[test]
#[ignore = "slow"]
fn the_clusters_own_groups_move_away_and_back_under_load_and_no_client_notices() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 5);
    cluster.act_on_nodes(&["add"]);
    wait_until_own_groups_on(&mut cluster, |nodes| !nodes.contains(&6));
    cluster.must(&["fs", "mkdir", "/files"]);
    let mut watches: Vec<_> = cluster.nodes.iter().map(|node| Watch::start(&node.etcd)).collect();

    let first = cluster.leader(KV);
    let peers = [first, 6].map(|id| cluster.nodes[id as usize - 1].peer.clone());
    under_load(&mut cluster, "moves", |cluster| {
        std::thread::scope(|scope| {
            let moving = scope.spawn(|| {
                cluster.must(&["node", "drain", &first.to_string()]);
                wait_until_own_groups_on(cluster, |nodes| !nodes.contains(&first));
                cluster.must(&["node", "drain", "--undo", &first.to_string()]);
                cluster.must(&["node", "drain", "6"]);
                wait_until_own_groups_on(cluster, |it| it.contains(&first) && !it.contains(&6));
            });
            for round in (0..).take_while(|_| !moving.is_finished()) {
                write_and_read(folder.path(), &peers[round % 2], &peers[1 - round % 2], round);
            }
        });
    });
    let revision = put(&cluster.nodes[5].etcd);
    watches.iter_mut().for_each(|watch| watch.follow_to(revision));

    // A replica that has retired stays so, and its node answers for all that a holder does.
    cluster.act("kill", 6);
    cluster.act("start", 6);
    let without = cluster.nodes[5].clone();
    cluster.wait_for("node 6 to be ready", |_| {
        ask(&without.http, "GET /readyz", "").is_ok_and(|it| it.0.ends_with("200 OK"))
    });
    assert!(OWN_GROUPS.iter().all(|group| !holders(&status(&cluster), *group).contains(&6)));
    (0..3).for_each(|round| write_and_read(folder.path(), &without.peer, &without.peer, round));
    let revision = put(&without.etcd);
    let answer = |request: &str, body: &str| ask(&without.etcd, request, body).expect("an answer");
    assert_eq!(answer("GET /readyz", "").1, "ok\n");
    let (_, members) = answer("POST /v3/cluster/member/list", "{}");
    assert!(members.contains("node6") && !members.contains("isLearner"), "{members}");
    let (_, metrics) = answer("GET /metrics", "");
    assert!(!metrics.contains("\netcd_debugging_mvcc_keys_total 0\n"), "it shows a holder's");
    let file = folder.path().join("snapshot.db");
    let file = file.to_str().expect("a plain path");
    let saving =
        onefold().args(["--endpoint", &without.peer, "kv", "snapshot", "save", file]).output();
    assert!(saving.as_ref().is_ok_and(|it| it.status.success()), "{saving:?}");
    let saved = cluster.must(&["kv", "snapshot", "status", file, "--output=json"]);
    assert_eq!(serde_json::from_str::<Value>(&saved).expect("JSON")["revision"], revision);
    cluster.stop();
}

#[test]
#[ignore = "takes a minute on the real clock"]
fn nodes_that_die_one_by_one_are_replaced_and_used_again() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut program = onefold();
    program.env("ONEFOLD_REPLACE_DEAD_AFTER", "5s");
    // Their replicas would count in each node's share too.
    program.env("ONEFOLD_NAMESPACE_GROUPS", "0");
    let mut cluster = LocalCluster::start_from(program, folder.path(), 3, free_base_port(), &[]);
    for name in ["a", "b"] {
        cluster.must(&["kv", "keyspace", "create", name]);
        cluster.must(&["kv", "--keyspace", name, "put", "name", name]);
    }
    (0..3).for_each(|_| cluster.act_on_nodes(&["add"]));
    wait_until_on(&mut cluster, KV, 5, |_| true);

    cluster.must(&["node", "maintenance", "1", "--for", "10m"]);
    cluster.act("kill", 1);
    cluster.wait_for("node 1 to be silent for long", |cluster| {
        list(&status(cluster)["placement"]["absent"]).any(|it| it["silent_s"].as_u64() > Some(6))
    });
    assert!(voters(&status(&cluster), 1).contains(&1), "it keeps its seats");
    cluster.must(&["node", "maintenance", "1", "--end"]);
    for dead in 1..=3 {
        if dead > 1 {
            cluster.act("kill", dead);
        }
        for (group, count) in [
            (KV, 6 - dead as usize),
            (1, 6 - dead as usize),
            (3, 6 - dead as usize),
            (16, 3),
            (17, 3),
        ] {
            wait_until_on(&mut cluster, group, count, |nodes| {
                nodes.iter().all(|node| *node > dead)
            });
        }
    }
    cluster.act("kill", 4);
    for name in ["a", "b"] {
        cluster.wait_for("the two that are left to serve", |cluster| {
            cluster
                .run(&["kv", "--keyspace", name, "get", "name"])
                .stdout
                .ends_with(format!("{name}\n").as_bytes())
        });
    }

    (1..=4).for_each(|node| cluster.act("start", node));
    wait_until_on(&mut cluster, KV, 5, |_| true);
    cluster.wait_for("all nodes to hold their share, and no stale replica", |cluster| {
        let status = status(cluster);
        let placed = [KV, 16, 17].map(|group| (voters(&status, group), holders(&status, group)));
        let held = |node| placed.iter().filter(|(voters, _)| voters.contains(&node)).count();
        placed.iter().all(|(voters, holders)| voters == holders)
            && (1..=6).all(|node| (1..=2).contains(&held(node)))
    });
    let status = status(&cluster);
    let kinds: BTreeSet<_> = list(&status["events"]).filter_map(|it| it["kind"].as_str()).collect();
    assert!(kinds.is_superset(&["joined", "died", "moved", "elected"].into()), "{kinds:?}");
    cluster.stop();
}
