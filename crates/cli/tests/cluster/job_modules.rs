//! The page about jobs in Rust runs as it stands, and its module counts rightly while nodes die.

use std::path::Path;

use serde_json::Value;

use crate::jobs::{count, output, text};
use crate::local_cluster::LocalCluster;
use crate::readme::{block, must};

const PAGE: &str = include_str!("../../../../docs/mapreduce/rust.md");

const LOOPS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/modules/loops.wat");

#[test]
fn the_page_quotes_the_examples() {
    let sources = [
        include_str!("../../../job/examples/wordcount.rs"),
        include_str!("../../../job/examples/top_orders.rs"),
    ];
    let programs: Vec<_> =
        PAGE.split("```rust\n").skip(1).filter_map(|it| it.split("```").next()).collect();
    assert_eq!(programs.len(), sources.len());
    for (program, source) in programs.iter().zip(sources) {
        assert!(source.contains(program), "{program}");
    }
}

fn status(cluster: &LocalCluster, job: &str) -> Value {
    let said = cluster.run(&["mr", "status", job.trim(), "--output", "json"]);
    serde_json::from_slice::<Value>(&said.stdout).unwrap_or_default()["summary"].take()
}

/// The node whose log is the last to say that it coordinates.
fn coordinator(cluster: &LocalCluster) -> u64 {
    let since = |id: &u64| {
        let log = cluster.nodes[*id as usize - 1].data_dir.with_extension("log");
        let log = std::fs::read_to_string(log).expect("it has a log");
        log.lines().rfind(|line| line.contains("coordinates the jobs now")).map(str::to_owned)
    };
    (1..=5).max_by_key(since).filter(|id| since(id).is_some()).expect("one coordinates")
}

#[test]
#[ignore = "slow"]
fn an_empty_folder_leads_to_a_job_that_survives() {
    if !onefold_untested::rust_target("wasm32-unknown-unknown") {
        return;
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    std::os::unix::fs::symlink(root, folder.path().join("onefold")).expect("writable");
    let mut cluster = LocalCluster::start(folder.path(), 5);
    must(&cluster, folder.path(), block(PAGE, "cargo new"));
    let here = folder.path().join("words");
    assert!(must(&cluster, &here, block(PAGE, "cargo test")).contains("1 passed"));
    for commands in ["--local", "fs put"] {
        let said = must(&cluster, &here, block(PAGE, commands));
        assert!(said.ends_with("be\t2\nnot\t1\nor\t1\nto\t2\n"), "{said}");
    }

    let words = text(300_000);
    std::fs::write(here.join("many"), &words).expect("writable");
    must(
        &cluster,
        &here,
        "onefold fs put many /texts/many; onefold fs put words.wasm /texts/words.wasm",
    );
    let endless = cluster.must(&["mr", "run", LOOPS, "/texts/hamlet", "/texts/never", "--detach"]);
    let run = "onefold mr run /texts/words.wasm /texts/many /texts/survived --maps 300 --detach";
    let job = must(&cluster, &here, run);
    cluster.wait_for("a finished map", |it| status(it, &job)["maps"]["done"].as_u64() > Some(0));
    let first = coordinator(&cluster);
    eprintln!("node {first} dies at {}", status(&cluster, &job)["maps"]);
    cluster.act("kill", first);
    cluster.act("kill", (first + rand::random_range(0..4)) % 5 + 1);
    cluster.wait_for("the job to end", |it| !status(it, &job)["ended"].is_null());
    assert_eq!(output(&cluster, "/texts/survived"), count(&words));
    cluster.must(&["mr", "cancel", endless.trim()]);
    cluster.wait_for("the loop to end", |it| !status(it, &endless)["ended"].is_null());
    cluster.stop();
}
