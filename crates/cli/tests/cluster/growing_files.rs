//! Files that grow, folders that are copied at once, removals that are taken back: through the program.

use onefold_hypervisor::simulated;
use std::fmt::Write;
use std::process::Stdio;

use crate::local_cluster::{LocalCluster, onefold};

fn lines(writer: usize, count: usize) -> String {
    let mut text = String::new();
    for number in 0..count {
        let line = format!("{writer} {number} {}", "x".repeat(number % 50));
        writeln!(text, "{line}").expect("a String takes everything");
    }
    text
}

fn json(cluster: &LocalCluster, arguments: &[&str]) -> serde_json::Value {
    let printed = cluster.must(&[arguments, &["--output", "json"]].concat());
    serde_json::from_str(&printed).expect("JSON")
}

#[simulated]
#[test]
fn lines_of_many_writers_are_there_once_and_whoever_follows_sees_them() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    cluster.must(&["fs", "mkdir", "/logs"]);
    cluster.must(&["fs", "append", "--lines", "/logs/all", "/dev/null"]);
    let first = folder.path().join("first");
    std::fs::write(&first, "the first line\n").expect("writable");
    let first = first.to_str().expect("a plain path");
    assert_eq!(json(&cluster, &["fs", "append", "/logs/all", first])["first"], 0);

    let seen = folder.path().join("seen");
    let mut following = onefold()
        .args(["--endpoint", &cluster.endpoints(), "fs", "tail", "-f", "/logs/all"])
        .args(["--from-record", "1"])
        .stdout(std::fs::File::create(&seen).expect("writable"))
        .spawn()
        .expect("the program starts");
    let mut writers = Vec::new();
    for writer in 0..4 {
        let source = folder.path().join(format!("writer{writer}"));
        std::fs::write(&source, lines(writer, 20_000)).expect("writable");
        let append = onefold()
            .args(["--endpoint", &cluster.endpoints(), "fs", "append", "--lines", "/logs/all"])
            .arg(&source)
            .stdout(Stdio::null())
            .spawn();
        writers.push(append.expect("the program starts"));
    }
    let leader = cluster.leader(3);
    cluster.act("kill", leader);
    for mut writer in writers {
        assert!(writer.wait().expect("a child can be waited for").success());
    }
    cluster.act("start", leader);

    let all = cluster.must(&["fs", "cat", "/logs/all"]);
    let all: Vec<&str> = all.lines().skip(1).collect();
    assert_eq!(all.len(), 80_000);
    for writer in 0..4 {
        let own = format!("{writer} ");
        let found: Vec<_> = all.iter().copied().filter(|line| line.starts_with(&own)).collect();
        assert_eq!(found, lines(writer, 20_000).lines().collect::<Vec<_>>(), "in their order");
    }
    cluster.wait_for("the follower to have seen everything", |_| {
        let seen = std::fs::read_to_string(&seen).unwrap_or_default();
        seen.lines().eq(all.iter().copied())
    });
    cluster.must(&["fs", "mv", "/logs/all", "/logs/all.1"]);
    cluster.must(&["fs", "append", "/logs/all", first]);
    cluster.wait_for("the follower to have gone on in the new file", |_| {
        let seen = std::fs::read_to_string(&seen).unwrap_or_default();
        seen.lines().skip(80_000).eq(["the first line"])
    });
    following.kill().expect("it runs");
    following.wait().expect("it ended");
    assert_eq!(cluster.must(&["fs", "tail", "-n", "1", "/logs/all.1"]).trim_end(), all[79_999]);
}

#[simulated]
#[test]
fn folders_are_copied_at_once_bounded_and_brought_back() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let cluster = LocalCluster::start(folder.path(), 3);
    let source = folder.path().join("source");
    std::fs::create_dir_all(source.join("sub")).expect("writable");
    for (name, length) in [("a", 10_usize), ("sub/b", 100_000), ("sub/c", 2_000_000)] {
        std::fs::write(source.join(name), "z".repeat(length)).expect("writable");
    }
    let source = source.to_str().expect("a plain path");
    cluster.must(&["fs", "mkdir", "/data"]);
    cluster.must(&["fs", "put", "-r", source, "/data/in"]);
    cluster.must(&["fs", "snapshot", "/data/in", "/data/monday"]);
    cluster.must(&["fs", "snapshot", "/data", "/data-copy"]);
    cluster.must(&["fs", "truncate", "--size", "3", "/data/in/sub/b"]);
    assert_eq!(cluster.must(&["fs", "cat", "/data/in/sub/b"]), "zzz");
    assert_eq!(cluster.must(&["fs", "cat", "/data/monday/sub/b"]).len(), 100_000);
    assert_eq!(json(&cluster, &["fs", "du", "/data-copy"])[0]["bytes"], 2 * 2_100_010);

    let refused = |arguments: &[&str], why: &str| {
        let error = cluster.run(arguments).stderr;
        let error = String::from_utf8_lossy(&error);
        assert!(error.contains(why), "{arguments:?}: {error}");
    };
    refused(&["fs", "cat", "/data/in"], "is a folder");
    let twice = format!("{source}/a");
    refused(&["fs", "put", &twice, &twice, "/data/two/"], "would both become /data/two/a");
    cluster.must(&["fs", "rm", "-r", "/data/in"]);
    assert!(!cluster.run(&["fs", "ls", "/data/in"]).status.success());
    let removed = json(&cluster, &["fs", "ls", "--removed", "/data"]);
    assert_eq!(removed[0]["key"], "in/");
    cluster.must(&["fs", "undelete", "/data/in"]);
    assert_eq!(json(&cluster, &["fs", "du", "/data/in"])[0]["files"], 3);
    cluster.must(&["fs", "rm", "/data/in/a", "/data/in/sub/b"]);
    cluster.must(&["fs", "undelete", "-r", "/data/in"]);
    assert_eq!(json(&cluster, &["fs", "du", "/data/in"])[0]["files"], 3);
    cluster.must(&["fs", "rm", "-r", "--for-good", "/data/in"]);
    let gone = cluster.run(&["fs", "undelete", "/data/in"]);
    assert!(String::from_utf8_lossy(&gone.stderr).contains("can be brought back"));

    cluster.must(&["fs", "quota", "/data", "--bytes", "3M", "--files", "100"]);
    let large = format!("{source}/sub/c");
    let refused = cluster.run(&["fs", "put", &large, "/data/more"]);
    let error = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(!refused.status.success() && error.contains("quota"), "{error}");
    cluster.must(&["fs", "rm", "/data/monday/sub/c"]);
    cluster.must(&["fs", "put", &large, "/data/more"]);
    assert_eq!(json(&cluster, &["fs", "quota", "/data"])["quota"]["bytes"], 3 << 20);
}
