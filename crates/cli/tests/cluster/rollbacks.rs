//! Machines that are rolled back to older copies of their disks.

use onefold_hypervisor::simulated;
use serde_json::Value;

use crate::encrypted::site::Site;
use crate::standby::COUNTER;

const SYSTEM_NODES: [u16; 5] = [1, 2, 3, 4, 5];
const SEVEN_NODES: [u16; 7] = [1, 2, 3, 4, 5, 6, 7];

/// Further groups of the namespace would be spread over all nodes.
const ONE_GROUP: &str = "--namespace-groups 0";

const SAVE: &str = "cp -a n$n older$n";
const ROLL_BACK: &str = "rm -r n$n; mv older$n n$n";

/// Kills the nodes, and runs the commands once for each as `$n`.
fn kill_and(site: &mut Site, nodes: &[u16], commands: &str) {
    for &node in nodes {
        site.kill(node);
    }
    for node in nodes {
        site.must(&format!("n={node}; {commands}"));
    }
}

/// An administrator's command that goes through one node.
fn through(node: u16, command: &str) -> String {
    format!("onefold --login n1/tls/admin.pem --endpoint $PEER{node} {command}")
}

fn start(site: &mut Site, nodes: &[u16], flags: &str) {
    for &node in nodes {
        site.start(node, flags);
    }
}

/// Seven nodes whose three groups of the namespace have five nodes each.
fn seven_nodes() -> Site {
    let mut site = Site::new();
    site.found(1, "");
    site.add(&SEVEN_NODES[1..], "");
    site.until("[ $(onefold fs groups --output json | tr -d ' \\n' | grep -oE 'nodes\":.([0-9],){4}[0-9].' | wc -l) = 3 ]");
    site.until("onefold status");
    site.must("onefold rebalance pause");
    site
}

/// The nodes of the first group of the namespace that meets a condition.
fn nodes_of_group(site: &Site, is_meant: impl Fn(&Value) -> bool) -> Vec<u16> {
    let listed = site.must("onefold fs groups --output json");
    let groups: Vec<Value> = serde_json::from_str(&listed).expect("a list");
    let group = groups.into_iter().find(is_meant).expect(&listed);
    serde_json::from_value(group["nodes"].clone()).expect("numbers")
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_running_node_outside_system_follows_that_group_back() {
    let mut site = Site::new();
    site.found(1, ONE_GROUP);
    site.add(&SYSTEM_NODES[1..], ONE_GROUP);
    site.until_holders_are(&[1, 2, 3, 4, 5]);
    site.must("onefold rebalance pause");
    site.add(&[6], ONE_GROUP);
    site.until_holders_are(&[1, 2, 3, 4, 5]);
    let add =
        |user| format!("onefold user add {user} --role reader | onefold --login {user} login");
    let list_as = |user| format!("onefold --login {user} --endpoint $PEER6 fs ls /");
    site.must(&add("ann"));

    kill_and(&mut site, &SYSTEM_NODES, SAVE);
    start(&mut site, &SYSTEM_NODES, ONE_GROUP);
    site.until("onefold status");
    site.must(&add("bob"));
    site.until(&list_as("bob"));
    site.must("onefold kv keyspace create payroll; onefold kv --keyspace payroll put salary 7");
    // Node 6 renews its watermark once a second.
    site.must("for n in $(seq 20); do onefold s3 key create; sleep 0.2; done");
    kill_and(&mut site, &SYSTEM_NODES, ROLL_BACK);
    start(&mut site, &SYSTEM_NODES, ONE_GROUP);

    site.until("(onefold doctor || true) | grep 'system has lost writes'");
    let is_refused = |user| format!("({} 2>&1 || true) | grep 'removed or revoked'", list_as(user));
    site.until(&is_refused("bob"));
    site.until(&list_as("ann"));
    site.must("onefold user remove ann");
    site.until(&is_refused("ann"));

    site.until("onefold kv keyspace list | grep onefold-recovered");
    site.refuses("onefold node revive", "--lost-replicas");
    site.must("onefold node revive --lost-replicas");
    site.until(&through(6, "kv --keyspace onefold-recovered-16 get salary | grep 7"));
    site.until("onefold kv keyspace create notes");
    site.until(&through(6, "kv --keyspace notes put own 1"));
    let keys = site.must(&through(6, "kv --keyspace notes get --prefix ''"));
    assert!(keys.contains("own") && !keys.contains("salary"), "{keys}");
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_durable_service_whose_snapshot_was_set_back_goes_on_from_it_once_it_is_told() {
    let mut site = Site::new();
    site.found(1, ONE_GROUP);
    site.add(&SEVEN_NODES[1..], ONE_GROUP);
    site.until_holders_are(&[1, 2, 3, 4, 5]);
    site.must("onefold rebalance pause");
    let port = site.base_port + 90;
    site.must(&format!(
        "onefold service deploy {COUNTER} --name tally --port {port} --mode durable"
    ));
    let count = format!(
        "/usr/bin/curl -sSf --cacert n1/tls/ca.pem --max-time 10 -d '' https://localhost:{}/",
        port + 7
    );
    site.until(&count);
    site.must("sleep 15");
    let listed = site.must("onefold kv keyspace list --output json");
    let keyspaces: Vec<Value> = serde_json::from_str(&listed).expect("a list");
    let log = keyspaces.iter().find(|it| it["name"] == "onefold-services").expect(&listed);
    let holders: Vec<u16> = serde_json::from_value(log["members"].clone()).expect("numbers");
    let stale = SYSTEM_NODES.into_iter().find(|node| !holders.contains(node)).expect(&listed);

    // Only this node's replica of the snapshots survives, and it misses the newer ones.
    site.kill(stale);
    for _ in 0..3 {
        site.until(&format!("{count}; sleep 15"));
    }
    kill_and(&mut site, &SEVEN_NODES, ":");
    start(&mut site, &[stale, 6, 7], ONE_GROUP);
    let lost = SYSTEM_NODES.iter().filter(|node| **node != stale).map(u16::to_string);
    site.until(&through(stale, &format!("node revive --lost {}", Vec::from_iter(lost).join(","))));

    let restart = through(stale, "service restart tally");
    site.until(&format!("({} || :) | grep 'restart tally --lose-log'", through(stale, "doctor")));
    site.refuses(&format!("{restart} --lose-memory"), "loses what came after its last snapshot");
    site.must(&format!("{restart} --lose-log"));
    site.until(&count);
}

#[simulated]
#[test]
#[ignore = "slow"]
fn two_survivors_with_two_histories_are_told_how_to_choose_one() {
    let mut site = Site::of_three("");
    kill_and(&mut site, &[1, 2], SAVE);
    start(&mut site, &[1, 2], "");
    site.until("onefold status");
    site.until(&through(3, "kv put history first"));
    site.must(&through(3, "s3 key create"));
    site.must(&through(3, "s3 key list"));
    site.kill(3);
    kill_and(&mut site, &[1, 2], ROLL_BACK);
    start(&mut site, &[1, 2], "");
    site.until("onefold kv put history second; onefold s3 key create; onefold s3 key create");
    site.kill(2);
    site.start(3, "");
    site.until("(onefold node revive 2>&1 || true) | grep 'two histories'");
}

#[test]
#[ignore = "starts seven nodes three times"]
fn buckets_that_a_rolled_back_root_does_not_know_are_found_again() {
    let mut site = seven_nodes();
    let root = nodes_of_group(&site, |group| group["name"] == "files");
    kill_and(&mut site, &SEVEN_NODES, SAVE);
    start(&mut site, &SEVEN_NODES, "");
    site.until("onefold status");
    site.must(
        "for b in aaa bbb; do onefold fs mkdir /$b; echo $b | onefold fs put - /$b/note; done",
    );
    site.until("onefold status");
    kill_and(&mut site, &SEVEN_NODES, ":");
    kill_and(&mut site, &root, ROLL_BACK);
    // The newer nodes have to run first, or the others of their groups would serve alone.
    let mut order = SEVEN_NODES;
    order.sort_by_key(|node| root.contains(node));
    start(&mut site, &order, "");

    site.until("(onefold doctor || true) | grep 'older data directories'");
    site.until("for b in aaa bbb; do onefold fs cat /$b/note | grep $b; done");
}

#[simulated]
#[test]
#[ignore = "slow"]
fn readers_of_a_journal_get_a_gap_when_a_rollback_is_accepted() {
    let mut site = Site::of_three("--namespace-groups 1");
    site.until("onefold fs groups | grep files/1");
    site.until("onefold status; onefold fs mkdir /docs; echo old | onefold fs put - /docs/a");
    kill_and(&mut site, &[1, 2], SAVE);
    start(&mut site, &[1, 2], "");
    site.until("echo lost | onefold fs put - /docs/a; onefold kv put a lost; onefold status");
    site.stop(3);
    kill_and(&mut site, &[1, 2], ROLL_BACK);
    start(&mut site, &[1, 2], "");
    site.until("echo new | onefold fs put - /docs/a; onefold kv put a new");
    site.start(3, "");
    site.until(
        "grep '^error.*another history' n3.log; (onefold doctor || :) | grep 'another history'",
    );
    site.must("onefold node remove 3 --force");
    site.until("(onefold doctor || :) | grep 'not accepted yet'");

    let end = site.must("onefold fs watch /docs --no-wait --output json");
    let end: Value = serde_json::from_str(&end).expect(&end);
    let watch = format!("onefold fs watch /docs --no-wait --from {}", end["cursor"]);
    site.must(&format!("{watch}; onefold node revive --accept-rollback"));
    site.must(&format!("fails {watch} >told; grep gap told"));
}

#[test]
#[ignore = "starts seven nodes three times"]
fn a_forked_node_outside_system_gives_its_files_as_it_advises() {
    let mut site = seven_nodes();
    site.must("onefold fs mkdir /docs; onefold fs storage /docs copies; seq 60000 >numbers");
    let root = nodes_of_group(&site, |group| group["name"] == "files");
    let holders = nodes_of_group(&site, |group| group["buckets"][0]["name"] == "docs");
    let kept = holders.into_iter().find(|node| !root.contains(node)).expect("the groups differ");
    let others = Vec::from_iter(SEVEN_NODES.into_iter().filter(|node| *node != kept));
    kill_and(&mut site, &SEVEN_NODES, SAVE);
    start(&mut site, &SEVEN_NODES, "");
    site.until("onefold status");
    site.must("echo tiny | onefold fs put - /docs/tiny");
    site.must(&through(kept, "fs put numbers /docs/numbers"));
    site.until("onefold status");
    site.stop(kept);
    kill_and(&mut site, &others, ROLL_BACK);
    start(&mut site, &others, "");
    site.until("echo other | onefold fs put - /docs/other");
    site.start(kept, "");
    site.until(&format!("grep '^error.*another history' n{kept}.log"));

    site.must(&format!(
        "onefold backup create rescued --data-dir n{kept} --allow-missing
         onefold backup restore rescued --path /docs --to docs-rescued
         onefold fs cat /docs-rescued/tiny | grep tiny; onefold fs cat /docs-rescued/numbers | cmp - numbers"
    ));
}

#[simulated]
#[test]
fn a_disk_is_removed_although_a_rollback_took_the_record_of_its_open_chunk() {
    let mut site = Site::new();
    let flags = "--chunk-dir $PWD/first";
    site.found(1, flags);
    site.must("seq 60000 >numbers; onefold fs mkdir /data; onefold fs put numbers /data/old");
    site.stop(1);
    site.must("cp -a n1 older");
    site.found(1, flags);
    site.until("onefold fs put numbers /data/new");
    site.kill(1);
    site.must("mv n1 newer; mv older n1");
    site.found(1, flags);
    site.until("(onefold doctor || true) | grep 'older data directories'");

    let chunks = site.must("cd first; ls *.chunk");
    site.must("onefold disk add 1 $PWD/second; timeout 100 onefold disk remove 1 $PWD/first");
    assert_eq!(site.must("cd second; ls *.chunk"), chunks);
    site.must("onefold fs cat /data/old | cmp - numbers");
}
