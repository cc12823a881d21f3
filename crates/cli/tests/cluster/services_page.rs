//! The pages about services say what is true: their commands run as they stand there.

use std::path::Path;

use serde_json::Value;

use crate::local_cluster::LocalCluster;
use crate::readme::{bash, block, must};

const COUNTER: &str = include_str!("modules/counter.wat");

/// Where the page has its first service built.
const BUILT: &str = "tally/target/wasm32-unknown-unknown/release/tally.wasm";

/// What `cargo` and `rustup` say when they miss the network.
const OFFLINE: [&str; 4] =
    ["could not download", "failed to download", "registry `crates-io`", "index.crates.io"];

fn status(cluster: &LocalCluster, name: &str) -> Value {
    let output = cluster.run(&["service", "status", name, "--output", "json"]);
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

fn wait_for_backup(cluster: &mut LocalCluster, name: &str) {
    cluster.wait_for("a backup", |cluster| status(cluster, name)["state"] == "protected");
}

/// Builds the service as the page says. Without the network or `rustup` another one takes its place.
fn build(cluster: &LocalCluster, folder: &Path, commands: &str) {
    let output = bash(cluster, folder, commands);
    let wrong = String::from_utf8_lossy(&output.stderr);
    if !output.status.success() {
        let is_missing = wrong.contains("rustup: command not found")
            || OFFLINE.iter().any(|words| wrong.contains(words));
        assert!(is_missing, "{commands}\n{wrong}");
        eprintln!("{wrong}");
        onefold_untested::skip("rustup and crates.io, to build a service");
        let built = folder.join(BUILT);
        std::fs::create_dir_all(built.parent().expect("it is in a folder")).expect("writable");
        std::fs::write(built, COUNTER).expect("writable");
    }
}

#[test]
#[ignore = "slow"]
fn ten_minutes_lead_to_a_service_that_survives() {
    if onefold_untested::program("curl").is_none() {
        return;
    }
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let root = root.canonicalize().expect("it exists");
    let read = |page: &str| std::fs::read_to_string(root.join(page)).expect("it exists");
    let page = read("docs/services/programming.md");
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let port = cluster.base_port() + 60;
    let here = |line: &str| {
        // What is beside the reader's folder, and the ports of this cluster.
        block(&page, line)
            .replace("../onefold/", &format!("{}/", root.display()))
            .replace("7100", &port.to_string())
            .replace("7101", &(port + 1).to_string())
    };
    build(&cluster, folder.path(), &here("cargo new"));
    let tally = folder.path().join("tally");

    let said = must(&cluster, &tally, &here("--name tally"));
    assert!(said.contains("\n1\n2\n") && said.contains("protected"), "{said}");
    assert_eq!(status(&cluster, "tally")["primary"], 1, "{said}");

    let said = must(&cluster, &tally, &here("dev node kill"));
    assert!(said.lines().any(|line| line == "3"), "{said}");
    assert_ne!(status(&cluster, "tally")["primary"], 1, "{said}");

    wait_for_backup(&mut cluster, "tally");
    let managing = block(&read("docs/services.md"), "service move").replace("notes", "tally");
    let said = must(&cluster, &tally, &managing);
    assert!(said.contains("tally is removed"), "{said}");
    cluster.stop();
}

/// A counter that passes its count on to its next version.
fn counter(load: &str) -> String {
    let imports = r#"(module
        (import "onefold" "state" (func $state (param i32 i32)))
        (import "onefold" "event" (func $event (param i32 i32 i32)))"#;
    let methods = r#"
        (func (export "save")
            (i64.store (i32.const 200) (global.get $count))
            (call $state (i32.const 200) (i32.const 8)))
        (func (export "load") (param i32) LOAD)
        (data (i32.const 100)"#;
    let module = COUNTER.replacen("(module", imports, 1);
    module.replacen("(data (i32.const 100)", &methods.replace("LOAD", load), 1)
}

#[test]
#[ignore = "slow"]
fn a_service_keeps_its_state_through_upgrades_and_when_all_nodes_are_stopped() {
    if onefold_untested::program("curl").is_none() {
        return;
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let base_port = cluster.base_port();
    let port = (base_port + 60).to_string();
    let write = |name: &str, load: &str| {
        let path = folder.path().join(name);
        std::fs::write(&path, counter(load)).expect("writable");
        path.to_str().expect("a plain path").to_owned()
    };
    let good = write(
        "good.wat",
        "(call $event (i32.const 0) (i32.const 200) (i32.const 8))
         (global.set $count (i64.load (i32.const 200)))",
    );
    let bad = write("bad.wat", "unreachable");
    let ask = |cluster: &LocalCluster| {
        must(cluster, folder.path(), &format!("curl -s --retry 9 127.0.0.1:{port}"))
    };

    cluster.must(&["service", "deploy", &bad, "--name", "tally", "--port", &port]);
    assert_eq!(ask(&cluster), "1\n");
    cluster.must(&["service", "upgrade", "tally", &good]);
    assert_eq!(ask(&cluster), "2\n");
    let refused = cluster.run(&["service", "upgrade", "tally", &bad]);
    let reason = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(!refused.status.success() && reason.contains("goes on with its old"), "{reason}");
    assert_eq!(ask(&cluster), "3\n");

    for expected in ["4\n", "5\n", "6\n"] {
        wait_for_backup(&mut cluster, "tally");
        cluster.stop();
        cluster = LocalCluster::start_at(folder.path(), 3, base_port);
        assert_eq!(ask(&cluster), expected);
    }
    cluster.stop();
}
