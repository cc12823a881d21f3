//! Buckets in several groups of the namespace.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use onefold_client::files::{AppendRequest, Condition, FilePath};
use onefold_hypervisor::simulated;
use onefold_image::{Image, Source};
use onefold_types::GroupId;
use serde_json::Value;

use crate::encrypted::site::Site;
use crate::images::{client, content, fill, reach, refuses};
use crate::local_cluster::{LocalCluster, free_base_port, onefold};
use crate::readme::must;

/// A cluster whose namespace has so many groups beside `files`.
pub fn with_groups(folder: &Path, nodes: usize, groups: usize) -> LocalCluster {
    let mut program = onefold();
    program.env("ONEFOLD_NAMESPACE_GROUPS", groups.to_string());
    let mut cluster = LocalCluster::start_from(program, folder, nodes, free_base_port(), &[]);
    cluster.wait_for("the groups", |cluster| listed(cluster, &[]).len() == groups + 1);
    cluster
}

fn listed(cluster: &LocalCluster, flags: &[&str]) -> Vec<Value> {
    let output = cluster.run(&[&["fs", "groups", "--output=json"], flags].concat());
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

/// The group of each bucket.
pub fn places(cluster: &LocalCluster) -> BTreeMap<String, String> {
    let text = |value: &Value| value.as_str().expect("a name").to_owned();
    listed(cluster, &["--buckets"])
        .iter()
        .map(|it| (text(&it["bucket"]), text(&it["group"])))
        .collect()
}

fn path(text: &str) -> FilePath {
    text.parse().expect("a valid path")
}

#[simulated]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn buckets_spread_as_the_cluster_grows_and_a_lost_group_is_restored() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let mut program = onefold();
    // A group of five cannot be lost among six nodes while `files` keeps its majority.
    program.env("ONEFOLD_NAMESPACE_REPLICAS", "3");
    let mut cluster = LocalCluster::start_from(program, here, 3, free_base_port(), &[]);
    fill(&cluster, here);
    must(
        &cluster,
        here,
        "onefold fs mkdir /logs /other; onefold fs put words /other/w; onefold fs rm /other/w",
    );
    let before = content(&reach(&cluster)).await;

    let (files, is_over) = (client(&cluster).files(), std::sync::Arc::new(AtomicBool::new(false)));
    let is_stopped = is_over.clone();
    let appending = tokio::spawn(async move {
        let mut count = 0;
        while !is_stopped.load(Ordering::Relaxed) {
            let request = AppendRequest {
                bucket: "logs".into(),
                key: "log".into(),
                lengths: vec![5],
                options: Default::default(),
                offset: None,
            };
            let appended = files.append(request, "line\n".into()).await.expect("no client notices");
            assert_eq!(appended.first, count, "each record is appended once");
            count += 1;
            tokio::time::sleep(std::time::Duration::from_millis(20)).await;
        }
        count
    });
    (0..3).for_each(|_| cluster.act_on_nodes(&["add"]));
    cluster.wait_for("the buckets to leave the root", |cluster| {
        let places = places(cluster);
        places.len() >= 3 && places.values().all(|group| group != "files")
    });
    is_over.store(true, Ordering::Relaxed);
    let count = appending.await.expect("the writer ends");
    assert_eq!(must(&cluster, here, "onefold fs cat /logs/log | wc -l").trim(), count.to_string());
    must(
        &cluster,
        here,
        "onefold fs rm /logs/log; onefold fs undelete /other/w; onefold fs cat /other/w | cmp - words; onefold fs rm /other/w",
    );
    assert_eq!(content(&reach(&cluster)).await, before);

    // Every node answers for every bucket, and a job finds its input.
    for node in &cluster.nodes {
        let commands = "onefold fs cat /data/in/large | cmp - large; onefold fs ls | grep other";
        must(&cluster, here, &format!("export ONEFOLD_ENDPOINT={}; {commands}", node.peer));
    }
    must(
        &cluster,
        here,
        "onefold mr run wordcount --input /data/in/words --output /logs/counts; onefold backup create $PWD/backups",
    );

    let groups = listed(&cluster, &[]);
    let lost = places(&cluster).remove("logs").expect("it is there");
    let give_up = format!("onefold fs groups --give-up {lost}");
    refuses(&cluster, here, &give_up, "is not lost");
    let holders =
        groups.iter().find(|it| it["name"] == lost.as_str()).expect("it is listed")["nodes"]
            .clone();
    for holder in &holders.as_array().expect("a list")[1..] {
        cluster.act("kill", holder.as_u64().expect("a number"));
    }
    cluster.wait_for("a status that has the chunks", |cluster| {
        let status = cluster.run(&["status", "--output", "json"]).stdout;
        serde_json::from_slice::<Value>(&status).is_ok_and(|it| it["files"].is_object())
    });
    cluster.wait_for("the group to be shown without a leader", |cluster| {
        let said = cluster.run(&["status", "--placement"]).stdout;
        String::from_utf8_lossy(&said).contains(&format!("{lost} has no leader; it is on nodes"))
    });
    refuses(&cluster, here, "onefold fs unavailable", "/logs was not searched");
    refuses(&cluster, here, &give_up, "onefold node revive");
    cluster.wait_for("the group to be given up", |cluster| {
        let said = cluster.run(&["fs", "groups", "--give-up", &lost, "--discard-survivors"]).stdout;
        String::from_utf8_lossy(&said).contains("deleted /logs")
    });
    cluster.wait_for("its buckets to be gone", |cluster| {
        let listing = cluster.run(&["fs", "ls"]);
        listing.status.success() && !String::from_utf8_lossy(&listing.stdout).contains("logs")
    });
    let restore =
        ["backup", "restore", &here.join("backups").display().to_string(), "--path", "/logs"]
            .map(str::to_owned);
    cluster.wait_for("the restore", |cluster| {
        cluster.run(&restore.each_ref().map(String::as_str)).status.success()
    });
    must(&cluster, here, "onefold fs ls -r /logs | grep counts");
    cluster.stop();
}

#[simulated]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn what_works_across_buckets_works_across_groups() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let mut cluster = with_groups(here, 1, 2);
    let commands = r#"
        onefold fs mkdir /one; onefold fs mkdir /two
        head -c 3000000 /dev/urandom >large; onefold fs put large /one/d/large; seq 9 | onefold fs append --lines /one/d/log
        stored() { du -sb --apparent-size $(find . -name chunks -type d) | cut -f1; }; before=$(stored)
        onefold fs cp /one/d/large /two/copy; onefold fs snapshot /one/d /two/monday; onefold fs mv /one/d/ /two/moved/
        onefold fs mv /two/copy /one/back; onefold fs snapshot /two /three
        [ $(stored) = $before ]
        for file in /one/back /two/monday/large /two/moved/large /three/moved/large; do onefold fs cat $file | cmp - large; done
        [ $(onefold fs tail --records 1 /two/moved/log) = 9 ]
        onefold fs df --output json | grep '"buckets": *3'"#;
    must(&cluster, here, commands);
    let placed = places(&cluster);
    assert!(placed["one"] != placed["two"] && placed["three"] == placed["two"], "{placed:?}");
    refuses(&cluster, here, "onefold fs cat /one/d/log", "no file");
    refuses(
        &cluster,
        here,
        "onefold fs quota /one --files 1; onefold fs mv /two/moved/ /one/d/",
        "quota",
    );
    refuses(&cluster, here, "onefold fs groups --move /one --to files/9", "no group");
    refuses(
        &cluster,
        here,
        &format!("onefold kv keyspace delete {} --force", placed["one"]),
        "no keyspace",
    );
    must(
        &cluster,
        here,
        "onefold fs quota /one --files 100; onefold fs cat /two/moved/large | cmp - large",
    );

    // An image has a file that is being renamed once.
    let (files, is_over) = (client(&cluster).files(), AtomicBool::new(false));
    let renaming = async {
        let mut paths = [path("/one/back"), path("/two/back")];
        while !is_over.load(Ordering::Relaxed) {
            files.rename(&paths[0], &paths[1], Condition::IfAbsent).await.expect("it is there");
            paths.reverse();
        }
    };
    let looking = async {
        for _ in 0..25 {
            let image = Image::take(&reach(&cluster)).await.expect("an image");
            assert_eq!(image.manifest().buckets.iter().map(|it| it.files).sum::<u64>(), 9);
            image.release().await;
        }
        is_over.store(true, Ordering::Relaxed);
    };
    tokio::join!(renaming, looking);

    // The folder of a stopped node has all groups.
    let before = content(&reach(&cluster)).await;
    cluster.act("kill", 1);
    must(
        &cluster,
        here,
        "onefold backup create $PWD/backups --data-dir $(dirname $(find . -name chunks -type d))",
    );
    cluster.act("start", 1);
    cluster.wait_for("the node", |cluster| cluster.run(&["fs", "ls"]).status.success());
    assert_eq!(content(&reach(&cluster)).await, before);
    cluster.stop();
    let elsewhere = tempfile::tempdir().expect("a temporary folder");
    let restored = with_groups(elsewhere.path(), 1, 1);
    must(&restored, here, "onefold backup restore $PWD/backups");
    assert_eq!(content(&reach(&restored)).await, before);
    restored.stop();
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_group_moves_back_to_a_node_that_was_restarted_since_it_left() {
    let flags = "--namespace-groups 1 --namespace-replicas 3";
    let is_further = |group: GroupId| group.namespace_index().is_some();
    let mut site = Site::of_three(flags);
    site.until_held_by(is_further, &[1, 2, 3]);
    site.add(&[4], flags);
    site.must("onefold fs mkdir /kept; echo words >words; onefold fs put words /kept/words");

    site.must("onefold node drain 3");
    site.until_held_by(is_further, &[1, 2, 4]);
    site.stop(3);
    site.start(3, flags);
    site.until("grep 'is ready' n3.log");
    site.must("onefold node drain 3 --undo; onefold node drain 4");
    site.until_held_by(is_further, &[1, 2, 3]);

    let at_returned = "onefold --login n1/tls/admin.pem --endpoint $PEER3";
    site.must(&format!("{at_returned} fs cat /kept/words | cmp - words"));
    site.until("[ $(onefold status --workers | grep -c 'namespace-reconciler *idle') = 4 ]");
}
