//! A second site, when something else fails too.

use std::path::Path;

use onefold_hypervisor::simulated;

use crate::encrypted::site::Site;
use crate::local_cluster::LocalCluster;
use crate::namespace_groups::{places, with_groups};
use crate::readme::must;
use crate::standby::{COUNTER, caught_up, follow, two_sites, until};

/// Has a standby stop for good, and returns when its bound has closed the primary. Answers the command
/// that forgets it.
fn outrun(primary: &mut LocalCluster, here: &Path) -> String {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut standby = LocalCluster::start(folder.path(), 1);
    must(&standby, here, &follow(primary, "--lag-max 3s"));
    caught_up(&mut standby, here);
    until(primary, here, "onefold standby status | grep 'at most'");
    let id = must(primary, here, "onefold standby status | grep -oP '^standby \\K[0-9a-f]+'");
    standby.stop();
    until(primary, here, "(onefold kv put a 1 2>&1 || true) | grep 'is further behind'");
    format!("onefold standby forget {id}")
}

/// Kills two of the nodes that a listing in JSON names for a group.
fn kill_two(cluster: &mut LocalCluster, listing: &str, name: &str) -> [u64; 2] {
    let groups: Vec<serde_json::Value> = serde_json::from_str(listing).expect("it is a list");
    let group = groups.iter().find(|group| group["name"] == name).expect("it is listed");
    let holders = group.get("members").unwrap_or(&group["nodes"]);
    let killed = [0, 1].map(|place| holders[place].as_u64().expect("a node's number"));
    for node in killed {
        cluster.act("kill", node);
    }
    killed
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_lost_keyspace_does_not_keep_a_primary_closed() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let mut primary = LocalCluster::start(here, 5);
    must(&primary, here, "onefold kv keyspace create team; onefold kv --keyspace team put a 1");
    must(&primary, here, "onefold backup create saved");
    let forget = outrun(&mut primary, here);
    let restore = "onefold backup restore saved --keyspace team --to copy";
    must(&primary, here, &format!("({restore} 2>&1 || true) | grep lag-max"));

    let listing = must(&primary, here, "onefold kv keyspace list --output json");
    kill_two(&mut primary, &listing, "team");
    until(&mut primary, here, &forget);
    until(&mut primary, here, "onefold kv put a 1; onefold fs mkdir /data");
    until(&mut primary, here, "(onefold status --workers || true) | grep 'team.*stays closed'");
    until(&mut primary, here, "onefold kv keyspace remove team --yes --discard-survivors");
    until(&mut primary, here, "onefold standby status | grep 'takes writes'");
    until(&mut primary, here, restore);
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_group_of_buckets_that_returns_is_opened_after_the_others() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let mut primary = with_groups(here, 5, 1);
    must(&primary, here, "for name in one two three four; do onefold fs mkdir /$name; done");
    let buckets = places(&primary);
    let (apart, group) = buckets.iter().find(|(_, group)| *group != "files").expect("one is apart");
    let forget = outrun(&mut primary, here);

    let listing = must(&primary, here, "onefold fs groups --output json");
    let killed = kill_two(&mut primary, &listing, group);
    until(&mut primary, here, &forget);
    until(&mut primary, here, "onefold kv put a 1; onefold kv keyspace create team");
    for node in killed {
        primary.act("start", node);
    }
    until(&mut primary, here, &format!("echo x | onefold fs put - /{apart}/x"));
    until(&mut primary, here, "onefold standby status | grep 'takes writes'");
}

#[simulated]
#[test]
fn a_standby_and_its_bound_go_on_while_a_switch_waits_for_a_service() {
    let mut site = two_sites();
    site.must(&format!(
        "onefold --endpoint $PEER1 service deploy --name pair --port ${{HTTP9##*:}} {COUNTER}
        onefold --endpoint $PEER2 standby follow --from $PEER1 --interval 300ms --lag-max 3s"
    ));
    site.until("onefold --endpoint $PEER1 standby status | grep 'at most'");
    // The service's snapshot cannot be written.
    site.must("onefold --endpoint $PEER1 fs quota /onefold-services --bytes 1");
    site.must("onefold --endpoint $PEER2 standby switch >switch.said 2>&1 &");
    site.until("onefold --endpoint $PEER1 standby status | grep closing");
    site.must("sleep 5; onefold --endpoint $PEER1 kv put colour blue");
    site.until("onefold --endpoint $PEER2 kv get colour | grep blue");
    site.kill(2);
    site.must(
        "sleep 4; fails onefold --endpoint $PEER1 kv put colour red 2>said; grep lag-max said",
    );
}

#[simulated]
#[test]
fn a_promotion_beside_a_primary_that_refuses_the_login_is_refused_or_reported() {
    let (mut first, mut second) = (Site::new(), Site::new());
    first.found(1, "");
    second.found(1, "");
    first.must("onefold user add link --role admin | onefold login --login link.pem");
    let login = first.path("link.pem");
    second.must(&format!("onefold standby follow --from-login {}", login.display()));
    second.until("onefold standby status | grep following");
    first.must("onefold user remove link");
    second.refuses("onefold standby promote", "refuses this site's login");
    second.must("onefold standby promote --force");
    second.until("(onefold doctor || true) | grep 'warning.*may take writes too'");
}
