//! `onefold fs watch` on real nodes.

use std::fs::{self, File};
use std::process::Child;

use onefold_hypervisor::simulated;
use serde_json::Value;

use crate::images::refuses;
use crate::local_cluster::{LocalCluster, onefold};
use crate::namespace_groups::with_groups;
use crate::readme::must;

/// Ends a watch, also when the test fails.
struct Watch(Child);

impl Drop for Watch {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

#[simulated]
#[test]
fn a_watch_goes_on_when_its_bucket_moves_and_its_node_dies() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let mut cluster = with_groups(here, 3, 1);
    let start = "onefold fs mkdir /data; onefold fs watch /data --no-wait | cut -d' ' -f1";
    let start = must(&cluster, here, start);
    let mut program = onefold();
    program.args(["--endpoint", &cluster.endpoints(), "--output=json"]);
    program.args(["fs", "watch", "/data/in/", "--from", start.trim()]);
    program.stdout(File::create(here.join("told")).expect("a new file"));
    let _watch = Watch(program.spawn().expect("it starts"));
    let told = || fs::read_to_string(here.join("told")).expect("it is there");
    let await_lines = |cluster: &mut LocalCluster, lines| {
        cluster.wait_for("the changes", |_| told().matches('\n').count() >= lines);
    };

    must(&cluster, here, "echo a >a; onefold fs put a /data/out; onefold fs put a /data/in/a");
    await_lines(&mut cluster, 1);
    cluster.wait_for("the move", |cluster| {
        cluster.run(&["fs", "groups", "--move", "/data", "--to", "files"]).status.success()
    });
    must(&cluster, here, "onefold fs mv /data/in/a /data/in/b");
    await_lines(&mut cluster, 3);
    cluster.act("kill", 1);
    cluster.wait_for("the removal", |cluster| {
        cluster.run(&["fs", "rm", "-f", "/data/in/b"]).status.success()
    });
    await_lines(&mut cluster, 4);

    let parse = |line| serde_json::from_str::<Value>(line).expect("a line of JSON");
    let text = told();
    let lines = Vec::from_iter(text.lines().map(parse));
    let column = |name| Vec::from_iter(lines.iter().filter_map(|line| line[name].as_str()));
    assert_eq!(column("kind"), ["created", "deleted", "created", "deleted"]);
    assert_eq!(column("key"), ["in/a", "in/a", "in/b", "in/b"]);
    assert_eq!(column("cause"), ["put", "rename", "rename", "delete"]);
    let resume = format!("onefold fs watch /data --no-wait --from {}", column("cursor")[2]);
    assert_eq!(must(&cluster, here, &format!("{resume} | awk '{{print $2}}'")), "deleted\nend\n");

    must(&cluster, here, "onefold fs rm -r /data; onefold fs mkdir /data");
    refuses(&cluster, here, &resume, "list the bucket again");
    refuses(&cluster, here, "onefold fs watch /data --from 7", "is not a cursor");
    cluster.stop();
}
