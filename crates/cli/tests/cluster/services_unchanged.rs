//! A standard `wasi:http` component, as cargo builds it, outlives its machines and its cluster.

use std::collections::BTreeSet;
use std::io::{self, Write};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::process::Command;
use std::thread::sleep;
use std::time::Duration;

use serde_json::Value;

use crate::local_cluster::{LocalCluster, TIMEOUT};
use crate::services::node;

const REPOSITORY: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");

pub(crate) fn build_handler() -> Option<String> {
    if !onefold_untested::rust_target("wasm32-wasip2") {
        return None;
    }
    let script = format!("{REPOSITORY}/examples/services/build.sh");
    let built = Command::new("bash").args([&script, "rust"]).output().expect("bash starts");
    assert!(built.status.success(), "{}", String::from_utf8_lossy(&built.stderr));
    Some(format!("{REPOSITORY}/target/services/rust-handler.wasm"))
}

/// The service's status, once it has a backup and all three nodes take its requests.
pub(crate) fn protected(cluster: &mut LocalCluster) -> Value {
    let mut status = Value::Null;
    cluster.wait_for("a backup", |cluster| {
        let output = cluster.run(&["service", "status", "handler", "--output", "json"]);
        status = serde_json::from_slice(&output.stdout).unwrap_or_default();
        status["state"] == "protected" && (1..=3).all(|node| connect(&status, node).is_some())
    });
    status
}

fn connect(status: &Value, node: u64) -> Option<TcpStream> {
    let mut endpoints = status["endpoints"].as_array()?.iter();
    let endpoint = endpoints.find(|endpoint| endpoint["node"] == node)?;
    TcpStream::connect(endpoint["address"].as_str()?).ok()
}

/// Sends a request once. With HTTP/1.0 the answer has no chunks, and ends with the connection.
pub(crate) fn send(status: &Value, node: u64, path: &str, body: &str) -> TcpStream {
    let mut connection = connect(status, node).expect("the node listens");
    connection.set_read_timeout(Some(TIMEOUT)).expect("the time is not zero");
    let length = body.len();
    let request =
        format!("POST {path} HTTP/1.0\r\nhost: test\r\ncontent-length: {length}\r\n\r\n{body}");
    connection.write_all(request.as_bytes()).expect("the node reads");
    connection
}

pub(crate) fn body(connection: TcpStream) -> String {
    let answer = io::read_to_string(connection).expect("the answer ends");
    assert_eq!(answer.split(' ').nth(1), Some("200"), "{answer}");
    answer.split_once("\r\n\r\n").expect("the head ends").1.to_owned()
}

/// Checks that the counter in memory and the file both have all earlier visits.
fn visit(status: &Value, node: u64, visits: &mut usize) {
    *visits += 1;
    assert_eq!(body(send(status, node, "/count", "")), format!("{visits}\n"));
    assert_eq!(body(send(status, node, "/notes", "x")), "x".repeat(*visits));
}

/// The second primary dies too, so the last one has its state from a transfer.
fn kill_two_primaries(cluster: &mut LocalCluster, visits: &mut usize) {
    for _ in 0..2 {
        let status = protected(cluster);
        let primary = node(&status, "primary");
        let backup = node(&status, "backup");
        visit(&status, primary, visits);
        let ticks = send(&status, backup, "/ticks", "");
        ticks.peek(&mut [0]).expect("the answer begins");
        cluster.act("kill", primary);
        assert_eq!(body(ticks), "tick 1\ntick 2\ntick 3\ntick 4\ntick 5\n");
        visit(&status, backup, visits);
        cluster.act("start", primary);
    }
}

#[test]
#[ignore = "slow"]
fn a_component_counts_on_through_two_kills_and_a_restore() {
    let Some(module) = build_handler() else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let base_port = cluster.base_port();
    let port = (base_port + 60).to_string();
    let deploy = ["service", "deploy", &module, "--name", "handler", "--port", &port];
    cluster.must(&deploy);
    kill_two_primaries(&mut cluster, &mut 0);
    cluster.must(&["service", "remove", "handler"]);

    cluster.must(&[&deploy[..], &["--mode", "durable"]].concat());
    let mut visits = 0;
    kill_two_primaries(&mut cluster, &mut visits);
    let backups = tempfile::tempdir().expect("a temporary folder");
    let target = backups.path().to_str().expect("a plain path");
    cluster.must(&["backup", "create", target]);
    cluster.stop();

    let other = tempfile::tempdir().expect("a temporary folder");
    let mut restored = LocalCluster::start_at(other.path(), 3, base_port);
    restored.must(&["backup", "restore", target]);
    visit(&protected(&mut restored), 1, &mut visits);
    restored.stop();
}

#[test]
#[ignore = "waits for a long poll of 30 s"]
fn idle_connections_outlast_a_failover_as_their_long_polls_end() {
    let Some(handler) = build_handler() else { return };
    let module = handler.replace("rust-handler", "rust-server");
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let port = (cluster.base_port() + 60).to_string();
    cluster.must(&["service", "deploy", &module, "--name", "handler", "--port", &port]);
    let status = protected(&mut cluster);
    let mut connections = Vec::new();
    for _ in 0..80 {
        connections.push(connect(&status, node(&status, "backup")).expect("the node listens"));
        sleep(Duration::from_millis(50));
    }
    sleep(Duration::from_secs(27));
    cluster.act("kill", node(&status, "primary"));
    sleep(Duration::from_secs(3));
    for connection in &mut connections {
        connection.set_read_timeout(Some(TIMEOUT)).expect("the time is not zero");
        connection.write_all(b"line\n").expect("it is open");
        connection.shutdown(Shutdown::Write).expect("it is open");
    }
    let answer = |connection| io::read_to_string(connection).expect("it is open");
    let counts: BTreeSet<String> = connections.into_iter().map(answer).collect();
    assert_eq!(counts, (1..=80).map(|count| format!("{count}\n")).collect());
    cluster.stop();
}

#[test]
#[ignore = "waits for a call's time limit of 30 s"]
fn a_handler_whose_call_hangs_gives_its_own_answer() {
    let Some(module) = build_handler() else { return };
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let host = silent.local_addr().expect("it is bound");
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let port = (cluster.base_port() + 60).to_string();
    let allow = format!("--allow=http://{host}");
    cluster.must(&["service", "deploy", &module, "--name", "handler", "--port", &port, &allow]);
    let request = send(&protected(&mut cluster), 1, &format!("/fetch/{host}/"), "");
    request
        .set_read_timeout(Some(TIMEOUT + Duration::from_secs(30)))
        .expect("the time is not zero");
    let answer = io::read_to_string(request).expect("the answer ends");
    assert!(answer.contains(" 502 ") && answer.contains("HttpResponseTimeout"), "{answer}");
    cluster.stop();
}
