//! Files go into a service and come out of it, and it changes its mode and its memory while it runs.

use std::fs;

use crate::local_cluster::LocalCluster;
use crate::services::node;
use crate::services_unchanged::{body, build_handler, protected, send};

fn refusal(cluster: &LocalCluster, words: &[&str]) -> String {
    let output = cluster.run(words);
    assert!(!output.status.success(), "{words:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

#[test]
#[ignore = "slow"]
fn files_come_with_a_program_and_never_replace_what_it_has_written() {
    let Some(module) = build_handler() else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let local = |name: &str| folder.path().join(name).to_str().expect("a plain path").to_owned();
    let write = |name: &str, text: &str| fs::write(local(name), text).expect("writable");
    let read = |name: &str| fs::read_to_string(local(name)).expect("it was copied");
    fs::create_dir_all(local("site/static")).expect("writable");
    write("site/notes.txt", "first ");
    write("site/static/page", "old");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let port = (cluster.base_port() + 60).to_string();
    let files = format!("--files={}", local("site"));
    cluster.must(&["service", "deploy", &module, "--name", "handler", "--port", &port, &files]);
    let status = protected(&mut cluster);
    assert_eq!(body(send(&status, 1, "/notes", "second")), "first second");

    write("site/static/page", "new");
    let restart = ["service", "restart", "handler", "--lose-memory", &files];
    cluster.must(&restart);
    write("site/notes.txt", "a developer's notes");
    assert!(refusal(&cluster, &restart).contains("has written \"notes.txt\" itself"));

    cluster.act("kill", node(&status, "primary"));
    cluster.act("start", node(&status, "primary"));
    protected(&mut cluster);
    cluster.must(&["service", "get", "handler", "/", &local("copy")]);
    assert_eq!([read("copy/notes.txt"), read("copy/static/page")], ["first second", "new"]);
    cluster.must(&["service", "get", "handler", "static/page", &local("page")]);
    assert_eq!(read("page"), "new");
    assert!(
        refusal(&cluster, &["service", "get", "handler", "/", &local("copy")]).contains("exists")
    );
    let missing = refusal(&cluster, &["service", "get", "handler", "/none", &local("none")]);
    assert!(missing.contains("it has no file or directory"), "{missing}");
    cluster.stop();
}

#[test]
#[ignore = "slow"]
fn a_service_keeps_its_memory_when_its_mode_or_its_bound_changes() {
    let Some(module) = build_handler() else { return };
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let port = (cluster.base_port() + 60).to_string();
    cluster.must(&["service", "deploy", &module, "--name", "handler", "--port", &port]);
    let mut counts = (1..).map(|count| format!("{count}\n"));
    let mut count = |cluster: &mut LocalCluster| {
        let status = protected(cluster);
        assert_eq!(Some(body(send(&status, 1, "/count", ""))), counts.next());
        status
    };
    count(&mut cluster);
    let small = refusal(&cluster, &["service", "set", "handler", "--memory=64K"]);
    assert!(small.contains("than --memory would allow"), "{small}");
    for change in ["--mode=durable", "--mode=pair", "--mode=durable", "--memory=64M"] {
        cluster.must(&["service", "set", "handler", change]);
        count(&mut cluster);
    }
    for verb in ["kill", "start"] {
        for node in 1..=3 {
            cluster.act(verb, node);
        }
    }
    let status = count(&mut cluster);
    assert_eq!(status["mode"], "durable");
    assert_eq!(status["memory_bytes_max"], 64 << 20);

    cluster.must(&[
        "service",
        "upgrade",
        "handler",
        &module,
        "--lose-memory",
        "--mode=pair",
        "--memory=2G",
    ]);
    let status = protected(&mut cluster);
    assert_eq!(status["mode"], "pair");
    assert_eq!(status["memory_bytes_max"], 2_u64 << 30);
    cluster.stop();
}
