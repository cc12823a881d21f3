//! A second site follows the first, takes its place, and gives it back.

use std::path::Path;

use onefold_client::kv::PutRequest;
use onefold_hypervisor::simulated;
use onefold_standby::api::{Forget, Report, Standby};
use onefold_standby::standbys_not_upgraded;
use onefold_types::ClusterId;

use crate::encrypted::site::Site;
use crate::images::{client, content, fill, reach, refuses, s3};
use crate::local_cluster::LocalCluster;
use crate::namespace_groups::with_groups;
use crate::readme::{bash, must};

pub(crate) const COUNTER: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/modules/counter.wat");

pub(crate) fn until(cluster: &mut LocalCluster, folder: &Path, commands: &str) {
    cluster.wait_for(commands, |cluster| bash(cluster, folder, commands).status.success());
}

/// Waits until a standby has all that its primary has now.
pub(crate) fn caught_up(standby: &mut LocalCluster, folder: &Path) {
    let now = std::time::UNIX_EPOCH.elapsed().expect("after 1970").as_millis() as u64;
    let holds = |cluster: &mut LocalCluster| {
        let status = bash(cluster, folder, "onefold standby status --output json").stdout;
        serde_json::from_slice::<serde_json::Value>(&status).unwrap_or_default()["following"]["holds"].as_u64()
    };
    standby.wait_for("a round", |cluster| holds(cluster) > Some(now));
}

pub(crate) fn follow(primary: &LocalCluster, flags: &str) -> String {
    format!("onefold standby follow --from {} --interval 300ms {flags}", primary.nodes[0].peer)
}

/// Two clusters of one node each, at `$PEER1` and `$PEER2`.
pub(crate) fn two_sites() -> Site {
    let mut site = Site::new();
    for node in [1, 2] {
        site.start(node, "");
        site.until(&format!("grep 'is ready' n{node}.log"));
    }
    site
}

/// What each of two counters answers next.
fn count(cluster: &mut LocalCluster, folder: &Path) -> String {
    let ask = r#"for name in pair durable; do
        address=$(onefold service status $name --output json | grep -m1 -oE '127.0.0.1:[0-9]+')
        /usr/bin/curl -sSf --retry 30 --retry-all-errors --retry-delay 1 -H "idempotency-key: $$" -d '' http://$address/
    done"#;
    until(cluster, folder, "[ $(onefold service list | grep -cE 'protected|alone') = 2 ]");
    must(cluster, folder, ask)
}

#[simulated]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_standby_is_switched_to_and_back_and_promoted() {
    let folders = [(); 2].map(|()| tempfile::tempdir().expect("a temporary folder"));
    let here = folders[0].path();
    // When the first site follows in its turn, its buckets are in several groups.
    let (mut first, mut second) =
        (with_groups(here, 1, 2), LocalCluster::start(folders[1].path(), 3));
    fill(&first, here);
    let has_curl = onefold_untested::program("/usr/bin/curl").is_some();
    if has_curl {
        for (name, port) in [("pair", 60), ("durable", 70)] {
            let port = first.base_port() + port;
            must(
                &first,
                here,
                &format!(
                    "onefold service deploy --name {name} --mode {name} --port {port} {COUNTER}"
                ),
            );
        }
        assert_eq!(count(&mut first, here), "1\n1\n");
    }
    refuses(&first, here, &follow(&second, ""), "first save it with `onefold backup create`");
    must(&second, here, &follow(&first, ""));
    caught_up(&mut second, here);
    for write in ["kv put a 1", "fs put words /data/x", "kv keyspace create other", "s3 key create"]
    {
        refuses(&second, here, &format!("onefold {write}"), "is a standby");
    }
    refuses(&second, here, "onefold standby promote", "the primary answers");

    // Another node goes on with the following.
    let follower = second.leader(1);
    second.act("kill", follower);
    let changes = "onefold kv del colour; onefold kv keyspace create late; onefold kv --keyspace late put b 2
        onefold kv keyspace delete team --force; onefold fs mv /data/monday /data/tuesday; echo x | onefold fs append /data/log";
    must(&first, here, changes);
    if let Some(s3) = s3(&first) {
        must(&first, here, &(s3 + "s3 PUT kept/secret -d replaced"));
    }
    second.act("start", follower);
    caught_up(&mut second, here);
    assert_eq!(content(&reach(&second)).await, content(&reach(&first)).await);

    // A planned switch under writes loses none that was acknowledged.
    if has_curl {
        assert_eq!(count(&mut first, here), "2\n2\n");
    }
    let kv = client(&first).kv();
    let writing = tokio::spawn(async move {
        let mut number = 0;
        loop {
            match kv.put(PutRequest::new("last", (number + 1).to_string())).await {
                Ok(_) => number += 1,
                Err(error) => return (number, error.to_string()),
            }
        }
    });
    assert!(must(&second, here, "onefold standby switch").contains("with all of it"));
    let (last, refusal) = writing.await.expect("the writer ends");
    assert!(refusal.contains("is a standby"), "{refusal}");
    assert!(must(&second, here, "onefold kv get last").ends_with(&format!("{last}\n")));
    if has_curl {
        assert_eq!(count(&mut second, here), "3\n3\n");
    }
    must(
        &second,
        here,
        "onefold kv put there 1; onefold mr run wordcount --input /data/in/words --output /data/there",
    );
    caught_up(&mut first, here);
    must(&first, here, "onefold standby switch; onefold kv put back 1; onefold fs ls /data/there");
    if has_curl {
        assert_eq!(count(&mut first, here), "4\n4\n");
    }
    caught_up(&mut second, here);
    assert_eq!(content(&reach(&second)).await, content(&reach(&first)).await);

    // An unplanned one says what it lacks, and the old primary follows.
    must(&second, here, "onefold standby promote --force");
    must(
        &first,
        here,
        "onefold kv put lost 1; onefold fs put words /data/lost; onefold fs rm /data/in/words",
    );
    must(&second, here, "onefold kv put new 1; onefold fs put words /data/new");
    let missing =
        must(&second, here, &format!("onefold standby missing --from {}", first.nodes[0].peer));
    let lines: Vec<_> = missing.lines().filter(|line| !line.contains("services")).collect();
    let wanted = [": put \"lost\"", "\"/data/in/words\"", "\"/data/lost\""];
    assert!(
        lines.len() == 3 && lines.iter().zip(wanted).all(|(line, it)| line.contains(it)),
        "{missing}"
    );
    must(&first, here, &follow(&second, "--overwrite"));
    caught_up(&mut first, here);
    assert_eq!(content(&reach(&first)).await, content(&reach(&second)).await);

    // With a bound, a primary takes no writes that its standby cannot get in time.
    must(&first, here, &follow(&second, "--lag-max 1s"));
    until(&mut second, here, "onefold standby status | grep 'at most'");
    let standby =
        must(&second, here, "onefold standby status | grep -oE '^standby [0-9a-f]+' | cut -c9-");
    first.stop();
    until(&mut second, here, "(onefold kv put a 1 2>&1 || true) | grep lag-max");
    until(&mut second, here, "(onefold doctor || true) | grep 'failure *writes.*lag-max'");
    must(&second, here, &format!("onefold standby forget {standby}"));
    until(&mut second, here, "onefold kv put a 1");
}

#[simulated]
#[test]
fn a_switch_brings_the_last_write_and_closes_the_former_primary() {
    let site = two_sites();
    site.must("onefold --endpoint $PEER2 standby follow --from $PEER1");
    site.must("onefold --endpoint $PEER1 kv put colour blue");
    site.must("export ONEFOLD_ENDPOINT=$PEER2; onefold standby switch; onefold kv put size 1");
    site.must("onefold --endpoint $PEER2 kv get colour | grep blue");
    site.must("fails onefold --endpoint $PEER1 kv put colour red 2>said; grep 'is a standby' said");
}

#[simulated]
#[test]
fn a_standby_keeps_what_its_primary_has_lost_until_it_is_told() {
    let mut site = Site::new();
    let start = |site: &mut Site, node: u16| {
        site.start(node, "");
        site.until(&format!("grep 'is ready' n{node}.log"));
    };
    start(&mut site, 1);
    start(&mut site, 2);
    let follow = "onefold --endpoint $PEER2 standby follow --from $PEER1 --interval 200ms";
    site.must("export ONEFOLD_ENDPOINT=$PEER1; onefold fs mkdir /data; onefold kv put a 1");
    site.kill(1);
    site.must("cp -a n1 old");
    start(&mut site, 1);
    site.must(follow);
    for round in 0..5 {
        site.must(&format!(
            "export ONEFOLD_ENDPOINT=$PEER1; onefold kv put b 2; echo x | onefold fs put - /data/{round}"
        ));
        site.until(&format!("onefold --endpoint $PEER2 fs cat /data/{round}"));
    }

    // The primary's machine is reset to a snapshot of its disk.
    site.kill(1);
    site.must("rm -r n1; mv old n1");
    start(&mut site, 1);
    site.until("onefold --endpoint $PEER2 standby status | grep 'primary has lost data'");
    site.must("onefold --endpoint $PEER2 standby status >said; grep ': does not follow' said");
    let worker = "onefold --endpoint $PEER2 status --workers | grep standby-replication | grep";
    site.must(&format!("{worker} 'failing.*primary has lost data'"));
    // The old disk has no report of the standby.
    site.until(
        "(onefold --endpoint $PEER1 doctor || true) | grep 'warning.*has stopped following'",
    );
    site.must("for n in $(seq 6); do onefold --endpoint $PEER1 kv put c 3; done");
    site.must("export ONEFOLD_ENDPOINT=$PEER2; onefold fs cat /data/4; onefold kv get b | grep 2");

    site.must(&format!("{follow} --overwrite"));
    site.until(
        "export ONEFOLD_ENDPOINT=$PEER2; onefold kv get c | grep 3; fails onefold fs cat /data/4",
    );
    site.must("onefold --endpoint $PEER2 kv get b --prefix >seen; absent 2 seen");
    site.until(&format!("{worker} idle"));
    site.until(
        "onefold --endpoint $PEER1 doctor >said || true; grep 'nodes answer' said; absent following said",
    );
}

#[simulated]
#[test]
fn a_primary_that_was_set_back_is_noticed_although_it_has_more_revisions_by_now() {
    let mut site = Site::new();
    let start = |site: &mut Site, node: u16| {
        site.start(node, "");
        site.until(&format!("onefold --endpoint $PEER{node} fs ls"));
    };
    start(&mut site, 1);
    start(&mut site, 2);
    site.must("export ONEFOLD_ENDPOINT=$PEER1; onefold fs mkdir /data; onefold kv put a 1");
    site.must("onefold --endpoint $PEER2 standby follow --from $PEER1 --interval 2s");
    site.until("onefold --endpoint $PEER2 kv get a | grep 1");
    site.kill(1);
    site.must("cp -a n1 old");
    start(&mut site, 1);
    site.must("echo x | onefold --endpoint $PEER1 fs put - /data/only");
    site.until("onefold --endpoint $PEER2 fs cat /data/only");

    site.kill(2);
    site.kill(1);
    site.must("rm -r n1; mv old n1");
    start(&mut site, 1);
    // Each of these writes to the system keyspace.
    site.must(
        "for n in $(seq 20); do for verb in pause resume; do onefold --endpoint $PEER1 rebalance $verb; done; done",
    );
    start(&mut site, 2);
    site.until("onefold --endpoint $PEER2 standby status | grep 'primary has lost data'");
    site.must("onefold --endpoint $PEER2 fs cat /data/only");
}

#[simulated]
#[test]
fn encrypted_sites_keep_their_own_administrators_and_share_the_other_users() {
    let (mut first, mut second) = (Site::new(), Site::new());
    for site in [&mut first, &mut second] {
        site.start(1, "--tls");
        site.until("grep 'is ready' n1.log");
        site.must("onefold user add link --role admin | onefold login --login link.pem");
    }
    let (there, here) = (first.must("pwd"), second.must("pwd"));
    let (there, here) = (there.trim(), here.trim());
    first.must("onefold kv put colour blue; onefold user add ann --role reader | onefold login --login ann.pem");
    second
        .refuses(&format!("onefold standby follow --from-login {there}/ann.pem"), "does not allow");
    second.must(&format!("onefold standby follow --from-login {there}/link.pem --interval 300ms"));
    second.until("onefold standby status | grep following");
    second.must("onefold user add ann --role reader | onefold login --login ann.pem; onefold kv get colour --login ann.pem | grep blue");
    second.refuses("onefold user add bob", "is a standby");
    second.must("onefold user add link --role admin | onefold login --login lost.pem");
    second.must("onefold kv get colour --login lost.pem");
    first.must(&format!("onefold user revoke-login link --certificate {here}/lost.pem"));
    second.until("fails onefold kv get colour --login lost.pem");
    second.refuses("onefold standby switch", "--login-back");
    second.must(&format!(
        "onefold standby switch --login-back {here}/link.pem; onefold kv put colour red"
    ));
    first.until("onefold kv get colour --login link.pem | grep red");
    second.kill(1);
    first.must("onefold standby promote | grep 'may be missing'; onefold kv put colour green");
    first.must(
        "grep standby.promote n1/audit/changes.jsonl; absent -r 'PRIVATE KEY' n1/audit n1.log",
    );
}

/// Images go by this record. The nodes themselves keep the level that they have seen, until they restart.
pub(crate) async fn record_level(cluster: &LocalCluster, level: &'static str) {
    let request = PutRequest::new("cluster/level", level);
    reach(cluster).system().put(request).await.expect("the system keyspace answers");
}

#[simulated]
#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_below_level_4_takes_no_records_of_that_level() {
    let folders = [(); 2].map(|()| tempfile::tempdir().expect("a temporary folder"));
    let here = folders[0].path();
    let mut first = LocalCluster::start(here, 1);
    let mut second = LocalCluster::start(folders[1].path(), 1);
    for cluster in [&mut first, &mut second] {
        until(cluster, here, "onefold upgrade status | grep -E 'uses level ([4-9]|[0-9]{2})'");
    }
    record_level(&second, "3").await;
    must(&first, here, "onefold kv put colour red; onefold backup create saved");
    refuses(&second, here, "onefold backup restore saved", "upgrade finish");
    must(&second, here, "onefold kv put open yes");
    must(&second, here, "onefold backup restore saved --keyspace default --to part");

    record_level(&first, "3").await;
    first.act("stop", 1);
    first.act("start", 1);
    until(&mut first, here, "onefold upgrade status | grep 'uses level 3'");
    must(&second, here, &follow(&first, "--overwrite"));
    // The primary hears of a round after its end.
    caught_up(&mut second, here);
    caught_up(&mut second, here);
    let primary = reach(&first);
    let behind = standbys_not_upgraded(&primary).await.expect("it answers");
    assert_eq!(behind.len(), 1);

    // The node itself refuses, and only for a standby that would stop its writes.
    let bounded = Standby { cluster: ClusterId(7), lag_max_ms: Some(3_600_000), ..behind[0] };
    primary.ask::<Report>(&bounded).await.expect("it takes the report");
    let refusal = client(&first).finish_upgrade().await.expect_err("its writes would stop");
    assert!(refusal.to_string().contains("--lag-max"), "{refusal}");
    primary.ask::<Forget>(&bounded.cluster).await.expect("it answers");
    must(&first, here, "onefold upgrade finish 2> said; grep 'warning: standby' said");
    until(&mut second, here, "{ onefold standby status || true; } | grep 'upgrade finish'");
    record_level(&second, "5").await;
    caught_up(&mut second, here);
    assert!(standbys_not_upgraded(&primary).await.expect("it answers").is_empty());
}
