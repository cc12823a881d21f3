//! Erasure codes, as those see them who run the cluster.

use crate::local_cluster::LocalCluster;
use onefold_hypervisor::simulated;

#[simulated]
#[test]
#[ignore = "slow"]
fn files_beyond_their_code_are_named_and_come_back_with_their_fragments() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let (source, text) = (folder.path().join("source"), "0123456789\n".repeat(500_000));
    std::fs::write(&source, &text).expect("the folder is writable");
    cluster.must(&["fs", "mkdir", "/coded"]);
    cluster.must(&["fs", "mkdir", "/copied"]);
    assert!(cluster.must(&["fs", "storage", "/copied"]).contains("auto (now copies)"));
    for (setting, is_taken, says) in
        [("4+2", false, "needs 6 disks"), ("2", false, "K+M"), ("2+1", true, "warning")]
    {
        let output = cluster.run(&["fs", "storage", "/coded", setting]);
        assert_eq!(output.status.success(), is_taken, "{output:?}");
        assert!(String::from_utf8_lossy(&output.stderr).contains(says), "{output:?}");
    }
    for target in ["/copied/x", "/coded/x"] {
        cluster.must(&["fs", "put", source.to_str().expect("text"), target]);
    }
    let status =
        |it: &LocalCluster| String::from_utf8_lossy(&it.run(&["status"]).stdout).into_owned();
    cluster.wait_for("the margin to show", |it| status(it).contains("loss of 1 disk or 1 node"));
    let json = cluster.must(&["status", "--output", "json"]);
    let json: serde_json::Value = serde_json::from_str(&json).expect("it is JSON");
    assert_eq!(json["namespace_tolerance"], 1);

    cluster.act("kill", 2);
    cluster.wait_for("the margin to be gone", |it| {
        status(it).contains("some files would not survive")
    });
    assert!(cluster.must(&["fs", "cat", "/coded/x"]) == text);

    cluster.act("kill", 3);
    let aside = [2, 3].map(|node| {
        let chunks = std::fs::read_dir(cluster.data_dir().join(format!("node{node}/chunks")));
        let chunks = chunks.expect("it exists").map(|entry| entry.expect("readable"));
        let fragments = chunks.filter(|it| it.file_name().to_string_lossy().starts_with('8'));
        let (path, aside) = (
            fragments.map(|it| it.path()).min().expect("a fragment"),
            folder.path().join(format!("aside{node}")),
        );
        std::fs::rename(&path, &aside).expect("the folder is writable");
        (path, aside)
    });
    [2, 3].into_iter().for_each(|node| cluster.act("start", node));
    cluster.wait_for("the file to be named", |it| {
        it.run(&["fs", "unavailable"]).stdout == b"/coded/x\n"
    });
    assert_eq!(cluster.must(&["fs", "unavailable", "/copied", "--output", "json"]).trim(), "[]");
    let checked = cluster.run(&["fs", "check", "--output", "json"]);
    assert_eq!(checked.status.code(), Some(1));
    let checked: serde_json::Value = serde_json::from_slice(&checked.stdout).expect("one document");
    assert_eq!(checked["unreadable"][0]["path"], "/coded/x");
    cluster.wait_for("the doctor to count the file", |cluster| {
        String::from_utf8_lossy(&cluster.run(&["doctor"]).stdout).contains("1 file cannot be read")
    });
    assert!(cluster.must(&["fs", "cat", "/copied/x"]) == text);

    cluster.act("kill", 2);
    std::fs::rename(&aside[0].1, &aside[0].0).expect("the folder is writable");
    cluster.act("start", 2);
    cluster.wait_for("the other fragment to be rebuilt", |_| aside[1].0.exists());
    assert!(cluster.must(&["fs", "cat", "/coded/x"]) == text);
    cluster.stop();
}
