//! `onefold dev` keeps its promises to scripts.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::path::Path;

use onefold_client::Client;
use onefold_hypervisor::simulated;

use crate::first_steps::first_steps;
use crate::local_cluster::{LocalCluster, onefold};

#[simulated]
#[test]
fn a_stopped_cluster_goes_on_with_everything_that_it_held() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = LocalCluster::start(folder.path(), 3);
    let base_port = cluster.base_port();
    cluster.must(&["kv", "put", "colour", "blue"]);
    cluster.must(&["fs", "mkdir", "/shelf"]);
    let file = folder.path().join("book");
    std::fs::write(&file, "once upon a time").expect("writable");
    cluster.must(&["fs", "put", file.to_str().expect("plain"), "/shelf/a/book"]);
    cluster.stop();

    let cluster = LocalCluster::start_at(folder.path(), 3, base_port);
    assert_eq!(cluster.must(&["kv", "get", "colour", "--print-value-only"]), "blue\n");
    assert_eq!(cluster.must(&["fs", "cat", "/shelf/a/book"]), "once upon a time");
    // Killed without any warning, and at once started again.
    cluster.must(&["kv", "put", "colour", "red"]);
    cluster.kill_dev();
    let cluster = LocalCluster::start_at(folder.path(), 3, base_port);
    assert_eq!(cluster.must(&["kv", "get", "colour", "--print-value-only"]), "red\n");
    assert_eq!(cluster.must(&["fs", "cat", "/shelf/a/book"]), "once upon a time");
    cluster.stop();
}

#[test]
#[ignore = "starts twelve nodes twice"]
fn a_cluster_of_more_nodes_than_can_found_one_starts_and_goes_on() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let base_port = onefold_local::free_base_port(12).expect("free ports");
    let mut cluster = LocalCluster::start_at(folder.path(), 12, base_port);
    assert!(cluster.output().contains("and 7 more nodes"), "{}", cluster.output());
    let listed = cluster.must(&["node", "list", "--output", "json"]);
    let listed: serde_json::Value = serde_json::from_str(&listed).expect("JSON");
    for (position, node) in cluster.nodes.iter().enumerate() {
        assert_eq!(listed[position]["node"], node.id);
        assert_eq!(listed[position]["address"], node.peer);
        assert_eq!(listed[position]["state"], "active");
    }
    cluster.must(&["kv", "put", "colour", "blue"]);
    cluster.act_on_nodes(&["kill", "1", "2", "3", "4", "12"]);
    assert_eq!(cluster.nodes.iter().filter(|node| node.pid == 0).count(), 5);
    cluster.act_on_nodes(&["start", "1", "2", "3", "4", "12"]);
    assert!(cluster.nodes.iter().all(|node| node.pid != 0));
    cluster.stop();

    let cluster = LocalCluster::start_at(folder.path(), 12, base_port);
    assert_eq!(cluster.must(&["kv", "get", "colour", "--print-value-only"]), "blue\n");
    cluster.stop();
}

#[simulated]
#[test]
fn every_node_answers_files_and_keys_alike() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = LocalCluster::start(folder.path(), 3);
    let at = |node: usize, arguments: &[&str]| {
        let output = onefold()
            .args(["--endpoint", &cluster.nodes[node].peer])
            .args(arguments)
            .output()
            .expect("the program starts");
        assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).expect("text")
    };
    for (position, node) in cluster.nodes.iter().enumerate() {
        assert_eq!(node.id, position as u64 + 1);
        assert!(Path::new(&format!("/proc/{}", node.pid)).exists(), "node {} runs", node.id);
        for page in ["/livez", "/readyz", "/metrics"] {
            assert!(get(&node.http, page).starts_with("HTTP/1.1 200"), "{page}");
        }
    }
    at(0, &["kv", "put", "k", "v"]);
    at(1, &["fs", "mkdir", "-p", "/shelf/box"]);
    let file = folder.path().join("note");
    std::fs::write(&file, "remember").expect("writable");
    at(2, &["fs", "put", file.to_str().expect("plain"), "/shelf/box/"]);
    for node in 0..3 {
        assert_eq!(at(node, &["kv", "get", "k"]), "k\nv\n");
        assert_eq!(at(node, &["fs", "cat", "/shelf/box/note"]), "remember");
        let listing = at(node, &["fs", "ls", "/shelf", "--output", "json"]);
        let listing: serde_json::Value = serde_json::from_str(&listing).expect("JSON");
        assert_eq!(listing[0]["path"], "/shelf/box/");
        let status = at(node, &["status"]);
        assert_eq!(status.matches("ready").count(), 3, "{status}");
    }
    at(1, &["fs", "mv", "/shelf/box", "/shelf/chest"]);
    assert_eq!(at(2, &["fs", "cat", "/shelf/chest/note"]), "remember");
    at(0, &["fs", "rm", "-r", "/shelf"]);
    assert_eq!(at(1, &["fs", "ls", "--output", "json"]).trim(), "[]");
    cluster.stop();
}

#[simulated]
#[test]
fn commands_and_programs_go_on_without_the_node_that_they_were_told_of() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let told = cluster.nodes[0].peer.clone();
    let cache = folder.path().join("cache");
    let command = |arguments: &[&str]| {
        let mut command = onefold();
        command.args(arguments).env("XDG_CACHE_HOME", &cache);
        command
    };
    // As it stands in a profile, which a person wrote once.
    let run = |arguments: &[&str]| {
        command(arguments).env("ONEFOLD_ENDPOINT", &told).output().expect("the program starts")
    };
    assert!(run(&["kv", "put", "colour", "blue"]).status.success());
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let client = runtime.block_on(Client::connect(vec![told.clone()])).expect("the node answers");
    assert_eq!(runtime.block_on(first_steps(&client)).expect("all of it works"), 3);

    cluster.act("kill", 1);
    assert_eq!(runtime.block_on(first_steps(&client)).expect("all of it still works"), 3);
    std::thread::scope(|scope| {
        let commands: Vec<_> =
            (0..10).map(|_| scope.spawn(|| run(&["kv", "get", "colour"]))).collect();
        for command in commands {
            let output = command.join().expect("no panic");
            assert_eq!(output.stdout, b"colour\nblue\n", "{output:?}");
        }
    });
    assert!(run(&["fs", "ls", "/shelf"]).status.success());
    // Who types an address means that one.
    let typed = command(&["--endpoint", &told, "kv", "get", "colour"]).output();
    assert_eq!(typed.expect("the program starts").status.code(), Some(1));
    cluster.stop();

    // Another cluster has one of the remembered addresses now.
    let other = folder.path().join("other");
    std::fs::create_dir(&other).expect("writable");
    let port = told.rsplit_once(':').expect("HOST:PORT").1.parse::<u16>().expect("a port");
    let other = LocalCluster::start_at(&other, 1, port + 10);
    let refused = run(&["kv", "put", "colour", "red"]);
    assert_eq!(refused.status.code(), Some(1), "{refused:?}");
    other.stop();
}

fn get(address: &str, page: &str) -> String {
    let mut stream = TcpStream::connect(address).expect("the node listens");
    write!(stream, "GET {page} HTTP/1.1\r\nHost: {address}\r\nConnection: close\r\n\r\n")
        .expect("the node reads");
    let mut answer = String::new();
    stream.read_to_string(&mut answer).expect("the node answers with text");
    answer
}
