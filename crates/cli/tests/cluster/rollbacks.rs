//! Machines that are rolled back to older copies of their disks.

use crate::encrypted::site::Site;

const SYSTEM_NODES: [u16; 5] = [1, 2, 3, 4, 5];

/// Further groups of the namespace would be spread over all nodes.
const ONE_GROUP: &str = "--namespace-groups 0";

/// Kills the nodes of the system group, runs the commands once for each as `$n`, and starts the nodes again.
fn while_system_is_down(site: &mut Site, commands: &str) {
    for node in SYSTEM_NODES {
        site.kill(node);
    }
    site.must(&format!("for n in 1 2 3 4 5; do {commands}; done"));
    for node in SYSTEM_NODES {
        site.start(node, ONE_GROUP);
    }
}

#[test]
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

    while_system_is_down(&mut site, "cp -a n$n older$n");
    site.until("onefold status");
    site.must(&add("bob"));
    site.until(&list_as("bob"));
    // Node 6 renews its watermark once a second.
    site.must("for n in $(seq 20); do onefold s3 key create; sleep 0.2; done");
    while_system_is_down(&mut site, "rm -r n$n; mv older$n n$n");

    site.until("(onefold doctor || true) | grep 'system has lost writes'");
    site.until(&format!("({} 2>&1 || true) | grep bob", list_as("bob")));
    site.until(&list_as("ann"));
    site.must("onefold user remove ann");
    site.until(&format!("({} 2>&1 || true) | grep ann", list_as("ann")));
    site.must("onefold node revive --accept-rollback");
    site.until("onefold status");
}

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
