//! A cluster survives the losses that it claims to, and is revived in place after greater ones.

use std::path::Path;

use onefold_hypervisor::simulated;
use serde_json::Value;

use crate::images::refuses;
use crate::local_cluster::{LocalCluster, free_base_port, onefold};
use crate::readme::{bash, must};

const FILL: &str = "onefold fs mkdir /data; head -c 5000000 /dev/urandom >large; echo tiny >tiny
    onefold fs put large /data/large; onefold fs put tiny /data/tiny";
const IS_SERVED: &str =
    "onefold fs cat /data/large | cmp - large; onefold fs cat /data/tiny | cmp - tiny
    onefold fs put tiny /data/another";

fn json(cluster: &LocalCluster, arguments: &[&str]) -> Value {
    let output = cluster.run(&[arguments, &["--output=json"]].concat());
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

fn numbers(list: &Value) -> Vec<u64> {
    list.as_array().into_iter().flatten().filter_map(Value::as_u64).collect()
}

fn nodes_survived(cluster: &LocalCluster) -> Value {
    json(cluster, &["fs", "storage", "/data"])["tolerance"]["nodes"].clone()
}

fn act_on(cluster: &mut LocalCluster, action: &str, nodes: &[u64]) {
    for node in nodes {
        cluster.act(action, *node);
    }
}

/// Commands that ask any of the nodes that run.
fn anywhere(cluster: &LocalCluster, commands: &str) -> String {
    format!("export ONEFOLD_ENDPOINT={}; {commands}", cluster.endpoints())
}

fn wait_until(cluster: &mut LocalCluster, folder: &Path, commands: &str) {
    cluster.wait_for(commands, |cluster| {
        bash(cluster, folder, &anywhere(cluster, commands)).status.success()
    });
}

#[test]
#[ignore = "kills fifteen pairs of nodes"]
fn a_bucket_on_six_nodes_serves_without_any_two() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let mut cluster = LocalCluster::start(here, 6);
    wait_until(&mut cluster, here, "onefold fs groups | grep files/2");
    must(&cluster, here, FILL);
    for (first, second) in
        (1..=6).flat_map(|first| (first + 1..=6).map(move |second| (first, second)))
    {
        wait_until(
            &mut cluster,
            here,
            "onefold status | grep 'survive the loss of 2 disks or 2 nodes'",
        );
        act_on(&mut cluster, "kill", &[first, second]);
        wait_until(&mut cluster, here, IS_SERVED);
        act_on(&mut cluster, "start", &[first, second]);
    }
    cluster.stop();
}

#[test]
#[ignore = "waits for seven nodes to get their replicas"]
fn a_code_with_three_parity_fragments_survives_three_of_seven_nodes() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let mut cluster = LocalCluster::start(here, 7);
    wait_until(&mut cluster, here, "onefold fs groups | grep files/2");
    must(
        &cluster,
        here,
        "onefold fs mkdir /data; onefold fs storage /data 4+3; head -c 8M /dev/urandom >large
        echo tiny >tiny; onefold fs put large /data/large; onefold fs put tiny /data/tiny",
    );
    cluster.wait_for("the groups to follow the code", |cluster| nodes_survived(cluster) == 3);
    act_on(&mut cluster, "kill", &[1, 2, 3]);
    wait_until(&mut cluster, here, IS_SERVED);
    cluster.stop();
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_small_file_on_nine_nodes_is_coded_to_survive_three() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let mut cluster = LocalCluster::start(here, 9);
    wait_until(&mut cluster, here, "onefold fs groups | grep files/3");
    let fill = "onefold fs mkdir /data; head -c 100K /dev/urandom >small; onefold fs put small /data/small";
    must(&cluster, here, fill);
    // An open chunk is coded after two minutes at the latest.
    std::thread::sleep(std::time::Duration::from_secs(120));
    wait_until(
        &mut cluster,
        here,
        "onefold status | grep 'survive the loss of 3 disks or 3 nodes'",
    );
    // The census has had time to take the code back.
    std::thread::sleep(std::time::Duration::from_secs(30));
    must(
        &cluster,
        here,
        "onefold fs storage | grep 'auto  *6+3'; onefold fs cat /data/small | cmp - small",
    );
    cluster.stop();
}

#[test]
#[ignore = "waits for six nodes to get their groups"]
fn a_moved_bucket_serves_without_its_former_group() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let mut program = onefold();
    program.env("ONEFOLD_NAMESPACE_REPLICAS", "3");
    let mut cluster = LocalCluster::start_from(program, here, 6, free_base_port(), &[]);
    wait_until(&mut cluster, here, "onefold fs groups | grep files/2");
    must(&cluster, here, FILL);
    let groups = json(&cluster, &["fs", "groups"]);
    let (former, target) = if groups[1]["buckets"][0]["name"] == "data" { (1, 2) } else { (2, 1) };
    cluster.must(&["fs", "groups", "--move", "/data", "--to", &format!("files/{target}")]);
    let mut victims = numbers(&groups[former]["nodes"]);
    victims.sort_by_key(|node| numbers(&groups[target]["nodes"]).contains(node));
    act_on(&mut cluster, "kill", &victims[..2]);
    wait_until(&mut cluster, here, IS_SERVED);
    cluster.stop();
}

#[simulated]
#[test]
#[ignore = "slow"]
fn groups_without_a_majority_are_revived_while_the_rest_serves() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let mut program = onefold();
    program.env("ONEFOLD_NAMESPACE_GROUPS", "1").env("ONEFOLD_NAMESPACE_REPLICAS", "3");
    let mut cluster = LocalCluster::start_from(program, here, 5, free_base_port(), &[]);
    wait_until(&mut cluster, here, "onefold fs groups | grep files/1");
    must(&cluster, here, FILL);
    must(
        &cluster,
        here,
        "onefold kv keyspace create safe --replicas 5; onefold kv --keyspace safe put a 1",
    );
    refuses(&cluster, here, "onefold kv keyspace set safe --replicas 4", "3, 5, 7 or 9");
    wait_until(&mut cluster, here, "[ $(onefold node list | grep -cw safe) = 5 ]");
    assert_eq!(nodes_survived(&cluster), 1, "its chunks survive two nodes, and its metadata one");

    let holders = numbers(&json(&cluster, &["fs", "groups"])[1]["nodes"]);
    let (first, second) = (holders[0], holders[1]);
    act_on(&mut cluster, "kill", &[first, second]);
    wait_until(&mut cluster, here, "onefold kv --keyspace safe put a 2");
    let refused =
        |commands: &str, words: &str| refuses(&cluster, here, &anywhere(&cluster, commands), words);
    refused("onefold node revive", &format!("--lost {first},{second}"));
    refused(&format!("onefold node revive --lost {first}"), "does not answer either");
    refused(&format!("onefold node revive --lost {first},{second},{}", holders[2]), "is not lost");

    // A survivor that has led the group appends for some seconds more, and the command then asks to be repeated.
    let revive = format!("onefold node revive --lost {first},{second}");
    let said =
        must(&cluster, here, &anywhere(&cluster, &format!("{revive} || {{ sleep 5; {revive}; }}")));
    for words in [&format!("files/1 goes on from node {}; may be missing", holders[2]), "/data"] {
        assert!(said.contains(words), "{words}: {said}");
    }
    wait_until(&mut cluster, here, IS_SERVED);
    cluster
        .wait_for("the group to have three voters again", |cluster| nodes_survived(cluster) == 1);
    cluster.stop();
}
