//! The limits of an account hold at every node, in every group of the namespace, and after a restart.

use std::process::Command;

use onefold_hypervisor::simulated;
use serde_json::Value;

use crate::local_cluster::{LocalCluster, onefold};
use crate::namespace_groups::with_groups;
use crate::standby::record_level;

const OBJECT_BYTES: usize = 600;

/// The S3 client of the account `anna`.
struct Anna {
    curl: String,
    /// The S3 port of each node.
    ports: Vec<String>,
}

impl Anna {
    /// The status line, the headers and the body of the answer.
    fn ask(&self, node: usize, flags: &[&str], path: &str) -> String {
        let output = Command::new(&self.curl)
            .args(["-si", "--aws-sigv4", "aws:amz:us-east-1:s3", "-u", "anna:anna-secret"])
            .args(["-H", "x-amz-content-sha256: UNSIGNED-PAYLOAD"])
            .args(flags)
            .arg(format!("http://{}{path}", self.ports[node]))
            .output()
            .expect("curl starts");
        String::from_utf8_lossy(&output.stdout).into_owned()
    }

    fn put(&self, node: usize, path: &str, length: usize) -> String {
        self.ask(node, &["-X", "PUT", "--data-binary", &"x".repeat(length)], path)
    }

    fn delete(&self, node: usize, path: &str) -> String {
        self.ask(node, &["-X", "DELETE"], path)
    }

    /// Whether the bucket `two` refuses another object. One that it takes is deleted again.
    fn is_full(&self, node: usize) -> bool {
        let answer = self.put(node, "/two/probe", OBJECT_BYTES);
        self.delete(node, "/two/probe");
        answer.contains("<Code>QuotaExceeded</Code>")
    }
}

#[track_caller]
fn assert_status(answer: &str, status: u16) {
    assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{answer}");
}

fn create_anna(cluster: &LocalCluster) {
    let key = ["--account", "anna", "--access-key", "anna", "--secret-key", "anna-secret"];
    cluster.must(&[&["s3", "key", "create"][..], &key[..]].concat());
}

fn limit(cluster: &LocalCluster, flags: &[&str]) {
    cluster.must(&[&["s3", "account", "limit", "anna"], flags].concat());
}

fn refusal(cluster: &LocalCluster, arguments: &[&str]) -> String {
    let output = cluster.run(arguments);
    assert_eq!(output.status.code(), Some(1), "{arguments:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn usage(cluster: &LocalCluster) -> Value {
    let printed = cluster.must(&["s3", "account", "usage", "anna", "--output", "json"]);
    serde_json::from_str::<Value>(&printed).expect("it is JSON")[0].take()
}

#[simulated]
#[test]
fn a_restored_quota_holds_for_the_first_write() {
    let Some(curl) = onefold_untested::program("/usr/bin/curl") else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let backup = folder.path().join("backup");
    let backup = backup.to_str().expect("a path in UTF-8");
    let first = LocalCluster::start(folder.path(), 1);
    create_anna(&first);
    let anna = Anna { curl, ports: vec![first.nodes[0].s3.clone()] };
    assert_status(&anna.put(0, "/two", 0), 200);
    assert_status(&anna.put(0, "/two/kept", OBJECT_BYTES), 200);
    limit(&first, &["--bytes", "700"]);
    first.must(&["backup", "create", backup]);

    let second_folder = tempfile::tempdir().expect("a temporary folder");
    let second = LocalCluster::start(second_folder.path(), 1);
    let anna = Anna { ports: vec![second.nodes[0].s3.clone()], ..anna };
    second.must(&["backup", "restore", backup]);
    let copy = refusal(&second, &["fs", "cp", "/two/kept", "/two/copy"]);
    assert!(copy.contains("1200 bytes of 700"), "{copy}");
    assert!(anna.is_full(0));
}

#[simulated]
#[test]
#[ignore = "slow"]
fn limits_hold_over_nodes_groups_and_a_restart() {
    let Some(curl) = onefold_untested::program("/usr/bin/curl") else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = with_groups(folder.path(), 3, 2);
    let anna = Anna { curl, ports: cluster.nodes.iter().map(|node| node.s3.clone()).collect() };
    let unknown = refusal(&cluster, &["s3", "account", "limit", "anna", "--bytes", "1K"]);
    assert!(unknown.contains("there is no account"), "{unknown}");
    create_anna(&cluster);
    cluster.must(&["rebalance", "pause"]);
    for (bucket, group) in [("/one", "files/1"), ("/two", "files/2")] {
        assert_status(&anna.put(0, bucket, 0), 200);
        cluster.wait_for("the bucket to be in its group", |cluster| {
            cluster.run(&["fs", "groups", "--move", bucket, "--to", group]).status.success()
        });
    }

    limit(&cluster, &["--bytes", "700"]);
    limit(&cluster, &["--objects", "50"]);
    assert_status(&anna.put(1, "/one/kept", OBJECT_BYTES), 200);
    let used = usage(&cluster);
    assert_eq!([&used["buckets"], &used["objects"], &used["bytes"]], [2, 1, 600]);
    assert_eq!([&used["requests"], &used["received_bytes"]], [3, 600]);
    assert_eq!([&used["limits"]["bytes"], &used["limits"]["objects"]], [700, 50]);
    let copy = refusal(&cluster, &["fs", "cp", "/one/kept", "/one/copy"]);
    assert!(copy.contains("1200 bytes of 700") && copy.contains("anna"), "{copy}");
    assert!(anna.is_full(2), "the other group has no room either");
    cluster.wait_for("the doctor's note", |cluster| {
        let said = cluster.run(&["doctor"]).stdout;
        String::from_utf8_lossy(&said).contains("the account anna has used 85 % of its quota")
    });

    let base_port = cluster.base_port();
    cluster.stop();
    let mut program = onefold();
    program.env("ONEFOLD_NAMESPACE_GROUPS", "2");
    let mut cluster = LocalCluster::start_from(program, folder.path(), 3, base_port, &[]);
    cluster.wait_for("the quota to hold after the restart", |_| anna.is_full(0));
    assert_eq!(usage(&cluster)["limits"]["bytes"], 700);

    // The second node moves no bytes itself, so it can only have heard of the debt.
    limit(&cluster, &["--bytes-per-second", "1"]);
    cluster.wait_for("SlowDown", |_| anna.ask(0, &[], "/one/kept").contains("SlowDown"));
    cluster.wait_for("SlowDown at another node", |_| {
        anna.ask(1, &["--head"], "/one/kept").starts_with("HTTP/1.1 503")
    });

    limit(&cluster, &["--bytes-per-second", "none"]);
    cluster.wait_for("the deletion", |_| anna.delete(1, "/one/kept").starts_with("HTTP/1.1 204"));
    assert_status(&anna.put(1, "/two/new", OBJECT_BYTES), 200);

    let canonical_id = usage(&cluster)["canonical_id"].as_str().expect("an id").to_owned();
    let listings = || cluster.must(&["s3", "account", "list"]).matches(&canonical_id).count();
    assert_eq!(listings(), 1);
    cluster.must(&["s3", "key", "remove", "anna"]);
    assert_eq!(listings(), 1, "its buckets keep the account");
    limit(&cluster, &["--none"]);
    limit(&cluster, &["--bytes", "1M"]);
}

#[simulated]
#[tokio::test(flavor = "multi_thread")]
async fn below_level_4_limits_and_usage_name_the_upgrade() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 1);
    create_anna(&cluster);
    assert_eq!(usage(&cluster)["bytes"], 0);
    record_level(&cluster, "3").await;
    cluster.act("stop", 1);
    cluster.act("start", 1);
    cluster.wait_for("level 3", |cluster| {
        let said = cluster.run(&["upgrade", "status"]).stdout;
        String::from_utf8_lossy(&said).contains("uses level 3")
    });
    for command in [&["limit", "anna", "--bytes", "1K"][..], &["usage"]] {
        let said = refusal(&cluster, &[&["s3", "account"], command].concat());
        assert!(said.contains("upgrade finish"), "{said}");
    }
    cluster.must(&["upgrade", "finish"]);
    limit(&cluster, &["--bytes", "1K"]);
    assert_eq!(usage(&cluster)["limits"]["bytes"], 1024);
}
