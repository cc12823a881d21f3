//! A module is compiled once in a cluster, whatever happens to its nodes.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::PathBuf;

use rustix::process::Signal;

use crate::services_liveness::Nodes;

/// The file with the one module's machine code on a node, once it is there.
fn code_file(nodes: &Nodes, node: u64) -> PathBuf {
    nodes.until("the node has the code", || {
        let files = fs::read_dir(nodes.data_dir(node).join("services/compiled")).ok()?;
        let is_whole = |path: &PathBuf| path.extension().is_some_and(|it| it != "new");
        files.flatten().map(|file| file.path()).find(is_whole)
    })
}

#[test]
fn encrypted_nodes_compile_once_and_mend_damaged_code_from_each_other() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let key = folder.path().join("key");
    fs::write(&key, "k".repeat(42) + "A=").expect("writable");
    fs::set_permissions(&key, fs::Permissions::from_mode(0o600)).expect("it is ours");
    let mut nodes = Nodes::start(3, &["--encryption-key-file", key.to_str().expect("plain")]);
    let mut counter = nodes.deploy("tally", "durable");
    let (primary, _) = nodes.members(&counter);
    nodes.count(&mut counter, primary);
    for node in 1..=3 {
        let code = fs::read(code_file(&nodes, node)).expect("readable");
        assert!(!code.windows(4).any(|bytes| bytes == b"\x7fELF"), "it lies there in the clear");
    }

    for node in 1..=3 {
        nodes.end(node, Signal::KILL);
    }
    fs::write(code_file(&nodes, primary), "torn").expect("writable");
    (1..=3).for_each(|node| nodes.restart(node));
    nodes.count(&mut counter, primary);
    nodes.members(&counter);
    let logs = nodes.logs();
    assert_eq!(logs.matches("compiled a module").count(), 1, "{logs}");
}
