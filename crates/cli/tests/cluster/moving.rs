//! Moving a store from an etcd and back, by file and by mirror, with real programs.

use onefold_hypervisor::simulated;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::process::{Child, Stdio};

use crate::etcd_programs::{Etcd, Etcdctl};
use crate::local_cluster::{LocalCluster, free_base_port, onefold};

fn fixture() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("../../gateways/bbolt/tests/data/etcd-3.4-snapshot.db")
}

fn json(cluster: &LocalCluster, arguments: &[&str]) -> serde_json::Value {
    let arguments: Vec<&str> = arguments.iter().copied().chain(["--output", "json"]).collect();
    serde_json::from_str(&cluster.must(&arguments)).expect("JSON")
}

#[simulated]
#[test]
fn a_file_is_checked_without_a_cluster() {
    let mut command = onefold();
    command.args(["--endpoint", "127.0.0.1:1", "--output", "json"]);
    command.args(["kv", "--keyspace", "absent", "snapshot", "status"]).arg(fixture());
    let output = command.output().expect("the program starts");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let status: serde_json::Value = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(status["revision"], 115);
}

#[test]
fn a_file_of_a_real_etcd_fills_an_empty_store_once() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = LocalCluster::start(folder.path(), 3);
    let file = fixture();
    let file = file.to_str().expect("plain");

    let damaged = folder.path().join("damaged.db");
    let mut bytes = std::fs::read(file).expect("the file is there");
    bytes[20_000] ^= 1;
    std::fs::write(&damaged, &bytes).expect("writable");
    let refused = cluster.run(&["kv", "import-etcd", damaged.to_str().expect("plain")]);
    assert_eq!(refused.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&refused.stderr).contains("SHA-256"));

    let imported = json(&cluster, &["kv", "import-etcd", file]);
    assert_eq!(imported["revision"], 115);
    assert_eq!((&imported["records"], &imported["leases"]), (&111.into(), &2.into()));
    assert_eq!(imported["users"], 1);
    assert_eq!(imported["auth_enabled"], false);
    assert_eq!(json(&cluster, &["kv", "user", "list"]).as_array().map(Vec::len), Some(1));
    let found = json(&cluster, &["kv", "get", "a"]);
    assert_eq!((&found[0]["create_revision"], &found[0]["version"]), (&8.into(), &1.into()));
    assert_eq!(found[0]["value"], "again");
    assert_eq!(cluster.must(&["kv", "get", "t/2", "--rev", "9", "--print-value-only"]), "two\n");
    assert!(!cluster.run(&["kv", "get", "t/2"]).status.success(), "it was deleted later");
    let below = cluster.run(&["kv", "get", "a", "--rev", "8"]);
    assert!(String::from_utf8_lossy(&below.stderr).contains("compacted"));
    assert!(cluster.must(&["kv", "lease", "timetolive", "792a228ab86880a"]).contains("leased"));
    // The next revision follows the etcd's last one.
    assert_eq!(json(&cluster, &["kv", "put", "next", "x"])["revision"], 116);

    let history = cluster.must(&["kv", "history", "--from-rev", "112"]);
    let events: Vec<serde_json::Value> =
        history.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect();
    let told: Vec<_> =
        events.iter().map(|event| (event["revision"].as_u64(), event["event"].as_str())).collect();
    let expected = [(112, "PUT"), (113, "DELETE"), (114, "PUT"), (115, "DELETE"), (116, "PUT")];
    assert!(told.into_iter().eq(expected.map(|(at, what)| (Some(at), Some(what)))), "{history}");

    let again = cluster.run(&["kv", "import-etcd", file]);
    assert!(String::from_utf8_lossy(&again.stderr).contains("not empty"));
    cluster.stop();
}

#[test]
fn a_killed_member_is_imported_with_the_last_writes_of_its_log() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let data_dir = folder.path().join("etcd");
    let Some(etcd) = Etcd::start(&data_dir, free_base_port()) else { return };
    let cluster = LocalCluster::start(folder.path(), 1);
    let saved = folder.path().join("saved.db");
    let saved = saved.to_str().expect("plain");
    let data_dir = data_dir.to_str().expect("plain");
    etcd.etcdctl.must(&["put", "early", "1"]);
    etcd.etcdctl.must(&["snapshot", "save", saved]);
    let running = cluster.run(&["kv", "import-etcd", data_dir]);
    assert!(String::from_utf8_lossy(&running.stderr).contains("stop that etcd"));
    for number in 1..=9 {
        etcd.etcdctl.must(&["put", "counted", &number.to_string()]);
    }
    let txn = "mod(\"early\") > \"0\"\n\nput last one\ndel early\n\n\n";
    assert!(etcd.etcdctl.feed(&["txn"], txn).status.success());
    // With SIGKILL, so that what it has not written out is in its log alone.
    drop(etcd);
    let imported = json(&cluster, &["kv", "import-etcd", data_dir]);
    assert_eq!(imported["revision"], 12);
    let found = json(&cluster, &["kv", "get", "", "--prefix"]);
    let found = |place: usize, field: &str| found[place][field].clone();
    assert_eq!((found(0, "key"), found(0, "version")), ("counted".into(), 9.into()));
    assert_eq!((found(1, "key"), found(1, "mod_revision")), ("last".into(), 12.into()));
    assert_eq!(cluster.must(&["kv", "get", "early", "--rev", "11", "--print-value-only"]), "1\n");

    // Clients of before have seen later revisions than the older file's.
    let restore = ["kv", "--keyspace", "older", "snapshot", "restore", saved];
    cluster.must(&["kv", "keyspace", "create", "older"]);
    let half = cluster.run(&[&restore[..], &["--bump-revision", "1000"]].concat());
    assert_eq!(half.status.code(), Some(2), "the old revisions have to go, too");
    let bump = ["--bump-revision", "1000", "--mark-compacted"];
    let restored = json(&cluster, &[&restore[..], &bump].concat());
    assert_eq!((&restored["revision"], &restored["compacted"]), (&1002.into(), &1002.into()));
    let read = ["kv", "--keyspace", "older", "get", "early"];
    assert_eq!(json(&cluster, &read)[0]["mod_revision"], 2);
    let below = cluster.run(&[&read[..], &["--rev", "12"]].concat());
    assert!(String::from_utf8_lossy(&below.stderr).contains("compacted"));
    let next = json(&cluster, &["kv", "--keyspace", "older", "put", "next", "x"]);
    assert_eq!(next["revision"], 1003);
    cluster.stop();
}

#[test]
fn a_saved_store_is_restored_by_a_real_etcd() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = LocalCluster::start(folder.path(), 1);
    cluster.must(&["kv", "import-etcd", fixture().to_str().expect("plain")]);
    cluster.must(&["kv", "put", "last", "changed"]);
    let path = folder.path().join("saved.db");
    let file = path.to_str().expect("plain");
    cluster.must(&["kv", "snapshot", "save", file]);
    let status = json(&cluster, &["kv", "snapshot", "status", file]);
    assert_eq!((&status["revision"], &status["records"]), (&116.into(), &112.into()));
    let Some(etcdctl) = Etcdctl::find(&cluster.nodes[0].etcd) else { return };
    let run = |arguments: &[&str]| etcdctl.must(arguments);
    let saved = folder.path().join("by-etcdctl.db");
    let saved = saved.to_str().expect("plain");
    run(&["snapshot", "save", saved]);
    let status = run(&["snapshot", "status", saved, "-w", "json"]);
    let status: serde_json::Value = serde_json::from_str(&status).expect("JSON");
    assert_eq!(status["revision"], 116);
    let etcd = restore(&etcdctl, saved, &folder.path().join("restored"), free_base_port());
    let Some(Etcd { etcdctl: etcd, .. }) = &etcd else { return };
    // Every key at every readable revision, with all that is known of it.
    for revision in 9..=116_u64 {
        let revision = revision.to_string();
        let read = ["get", "--prefix", "", "--rev", &revision, "-w", "json"];
        let kvs = |answer: String| {
            let answer: serde_json::Value = serde_json::from_str(&answer).expect("JSON");
            answer["kvs"].clone()
        };
        assert_eq!(kvs(etcd.must(&read)), kvs(run(&read)), "revision {revision}");
    }
    let below = etcd.run(&["get", "a", "--rev", "8"]);
    assert!(String::from_utf8_lossy(&below.stderr).contains("compacted"));
    // Etcd lists leases in no order.
    let leases = |list: String| list.lines().map(str::to_owned).collect::<BTreeSet<_>>();
    assert_eq!(leases(etcd.must(&["lease", "list"])), leases(run(&["lease", "list"])));
    // It goes on as any etcd, and gives up what was restored.
    etcd.must(&["put", "a", "on"]);
    etcd.must(&["compact", "117", "--physical"]);
    assert_eq!(etcd.must(&["get", "a", "--print-value-only"]), "on\n");
    cluster.stop();
}

#[test]
fn a_mirror_follows_a_real_etcd_and_goes_on_after_a_stop() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let etcd = Etcd::start(&folder.path().join("etcd"), free_base_port());
    let Some(Etcd { etcdctl: etcd, .. }) = &etcd else { return };
    let mut cluster = LocalCluster::start(folder.path(), 1);
    for (key, value) in [("p/a", "1"), ("p/b", "2"), ("other", "x")] {
        etcd.must(&["put", key, value]);
    }
    cluster.must(&["kv", "put", "q/stale", "x"]);
    let mirror =
        ["kv", "mirror", "--from", etcd.endpoints(), "--prefix", "p/", "--dest-prefix", "q/"];
    let once: Vec<&str> = mirror.iter().copied().chain(["--once"]).collect();
    cluster.must(&once);
    let mirrored = |cluster: &LocalCluster| cluster.must(&["kv", "get", "q/", "--prefix"]);
    assert_eq!(mirrored(&cluster), "q/a\n1\nq/b\n2\n");
    // What happens while no mirror runs is made up for, deletions too.
    etcd.must(&["put", "p/c", "3"]);
    etcd.must(&["del", "p/a"]);
    let mut follower = start_mirror(&cluster, &mirror);
    cluster.wait_for("the mirror", |cluster| mirrored(cluster) == "q/b\n2\nq/c\n3\n");
    etcd.must(&["put", "p/b", "4"]);
    etcd.must(&["put", "p/c", "5"]);
    cluster.wait_for("the mirror", |cluster| mirrored(cluster) == "q/b\n4\nq/c\n5\n");
    follower.kill().expect("it runs");
    follower.wait().expect("it ends");
    // The etcd forgets what the mirror has not seen.
    etcd.must(&["del", "p/b"]);
    etcd.must(&["put", "p/d", "6"]);
    let revision = etcd.must(&["get", "p/d", "-w", "json"]);
    let revision: serde_json::Value = serde_json::from_str(&revision).expect("JSON");
    etcd.must(&["compact", &revision["header"]["revision"].to_string()]);
    let mut follower = start_mirror(&cluster, &mirror);
    cluster.wait_for("the mirror", |cluster| mirrored(cluster) == "q/c\n5\nq/d\n6\n");
    follower.kill().expect("it runs");
    follower.wait().expect("it ends");
    cluster.stop();
}

#[test]
fn a_mirror_notices_that_the_etcd_was_restored() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let base = free_base_port();
    let Some(etcd) = Etcd::start(&folder.path().join("etcd"), base) else { return };
    let etcdctl = etcd.etcdctl.clone();
    let mut cluster = LocalCluster::start(folder.path(), 1);
    etcdctl.must(&["put", "p/a", "before"]);
    let saved = folder.path().join("saved.db");
    let saved = saved.to_str().expect("plain");
    etcdctl.must(&["snapshot", "save", saved]);
    for number in 0..5 {
        etcdctl.must(&["put", "p/a", &number.to_string()]);
    }
    let mirror = ["kv", "mirror", "--from", etcdctl.endpoints(), "--prefix", "p/"];
    let mut follower = start_mirror(&cluster, &mirror);
    let mirrored = |cluster: &LocalCluster| cluster.must(&["kv", "get", "p/", "--prefix"]);
    cluster.wait_for("the mirror", |cluster| mirrored(cluster) == "p/a\n4\n");
    drop(etcd);
    let etcd = restore(&etcdctl, saved, &folder.path().join("restored"), base);
    assert!(etcd.is_some(), "it was there");
    etcdctl.must(&["put", "p/b", "after"]);
    cluster.wait_for("the mirror", |cluster| mirrored(cluster) == "p/a\nbefore\np/b\nafter\n");
    follower.kill().expect("it runs");
    follower.wait().expect("it ends");
    cluster.stop();
}

/// An etcd at these ports with what a file holds.
fn restore(etcdctl: &Etcdctl, saved: &str, data_dir: &Path, base: u16) -> Option<Etcd> {
    let peer = format!("http://127.0.0.1:{base}");
    let restore = ["snapshot", "restore", saved, "--name", "one"];
    let cluster = format!("one={peer}");
    let place = ["--initial-cluster", &cluster, "--initial-advertise-peer-urls", &peer];
    let data = ["--data-dir", data_dir.to_str().expect("plain")];
    etcdctl.must(&[&restore[..], &place, &data].concat());
    Etcd::start(data_dir, base)
}

#[test]
fn etcdctl_mirrors_in_both_directions() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let etcd = Etcd::start(&folder.path().join("etcd"), free_base_port());
    let Some(Etcd { etcdctl: etcd, .. }) = &etcd else { return };
    let mut cluster = LocalCluster::start(folder.path(), 1);
    let here = etcd.at(&cluster.nodes[0].etcd);
    for (number, (from, to)) in [(&here, etcd), (etcd, &here)].into_iter().enumerate() {
        let prefix = format!("mirrored{number}/");
        let key = |name: &str| format!("{prefix}{name}");
        from.must(&["put", &key("early"), "1"]);
        let target = to.endpoints();
        let mut mirror = from
            .command(&["make-mirror", "--prefix", &prefix, target])
            .stdout(Stdio::null())
            .spawn()
            .expect("etcdctl starts");
        let arrived = |name: &str| to.must(&["get", &key(name), "--print-value-only"]);
        cluster.wait_for("what was there", |_| arrived("early") == "1\n");
        from.must(&["put", &key("late"), "2"]);
        cluster.wait_for("what came later", |_| arrived("late") == "2\n");
        from.must(&["del", &key("early")]);
        cluster.wait_for("the deletion", |_| arrived("early").is_empty());
        mirror.kill().expect("it runs");
        mirror.wait().expect("it ends");
    }
    cluster.stop();
}

fn start_mirror(cluster: &LocalCluster, arguments: &[&str]) -> Child {
    onefold()
        .args(["--endpoint", &cluster.endpoints()])
        .args(arguments)
        .stdout(Stdio::null())
        .spawn()
        .expect("the program starts")
}

#[test]
fn users_of_an_etcd_log_in_with_the_passwords_that_they_had() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let etcd = Etcd::start(&folder.path().join("etcd"), free_base_port());
    let Some(Etcd { etcdctl: etcd, .. }) = &etcd else { return };
    etcd.must(&["put", "app/a", "1"]);
    etcd.must(&["put", "other", "2"]);
    etcd.must(&["user", "add", "root:secret"]);
    etcd.must(&["user", "grant-role", "root", "root"]);
    etcd.must(&["user", "add", "alice:hidden"]);
    etcd.must(&["role", "add", "staff"]);
    etcd.must(&["role", "grant-permission", "staff", "read", "--prefix", "app/"]);
    etcd.must(&["user", "grant-role", "alice", "staff"]);
    etcd.must(&["auth", "enable"]);
    let saved = folder.path().join("saved.db");
    let saved = saved.to_str().expect("plain");
    etcd.must(&["--user", "root:secret", "snapshot", "save", saved]);

    let cluster = LocalCluster::start(folder.path(), 1);
    let imported = json(&cluster, &["kv", "import-etcd", saved]);
    assert_eq!((&imported["users"], &imported["auth_enabled"]), (&2.into(), &true.into()));
    let etcdctl = etcd.at(&cluster.nodes[0].etcd);
    let alice = |key| ["--user", "alice:hidden", "get", key, "--print-value-only"];
    assert_eq!(etcdctl.must(&alice("app/a")), "1\n");
    assert!(etcdctl.refused(&alice("other")).contains("permission denied"));
    assert!(etcdctl.refused(&["get", "app/a"]).contains("user name is empty"));
    assert!(etcdctl.refused(&["--user", "alice:wrong", "get", "app/a"]).contains("invalid"));

    // Whoever reaches the peer port can change all that, with no password.
    let granted = json(&cluster, &["kv", "role", "list", "staff"]);
    assert_eq!((&granted[0]["permission"], &granted[0]["key"]), (&"read".into(), &"app/".into()));
    cluster.must(&["kv", "role", "grant", "staff", "readwrite", "other"]);
    assert_eq!(etcdctl.must(&alice("other")), "2\n");
    // A file that is saved here has them, too, and the largest values that can be put.
    let large = folder.path().join("large");
    std::fs::write(&large, vec![b'x'; 3 << 20]).expect("a large value");
    let large = std::fs::File::open(&large).expect("a large value");
    let put = onefold()
        .args(["--endpoint", &cluster.endpoints(), "kv", "put", "large"])
        .stdin(large)
        .status();
    assert!(put.expect("onefold runs").success());
    let back = folder.path().join("back.db");
    let back = back.to_str().expect("plain");
    etcdctl.must(&["--user", "root:secret", "snapshot", "save", back]);
    cluster.must(&["kv", "keyspace", "create", "other"]);
    let again = json(&cluster, &["kv", "--keyspace", "other", "import-etcd", back]);
    assert_eq!((&again["users"], &again["auth_enabled"]), (&2.into(), &true.into()));
    let roles = json(&cluster, &["kv", "--keyspace", "other", "role", "list", "staff"]);
    assert_eq!(roles.as_array().map(Vec::len), Some(2));

    cluster.must(&["kv", "user", "delete", "alice"]);
    assert!(!etcdctl.run(&alice("other")).status.success());
    cluster.must(&["kv", "auth", "disable"]);
    assert_eq!(etcdctl.must(&["get", "other", "--print-value-only"]), "2\n");
}
