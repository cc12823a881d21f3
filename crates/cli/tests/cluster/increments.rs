//! Standbys and backups read only what a bucket's journal names, and still equal their source.

use std::path::Path;

use onefold_hypervisor::simulated;
use rand::rngs::SmallRng;
use rand::{RngExt, SeedableRng};

use crate::images::{content, reach, s3};
use crate::local_cluster::LocalCluster;
use crate::namespace_groups::with_groups;
use crate::readme::must;
use crate::standby::{caught_up, follow};

/// `double FOLDER N` leaves 2^N copies of each file in a folder.
const DOUBLE: &str = "double() { for n in $(seq $2); do onefold fs snapshot $1 /data/half; onefold fs mv /data/half/ $1/$n/; done; };";

/// The files of `/data/still`, which no change touches.
const STILL_FILES: u64 = 4096;

fn entries_read(cluster: &LocalCluster, folder: &Path) -> u64 {
    let scrape = format!(
        "/usr/bin/curl -sSf http://{}/metrics | sed -n 's/^onefold_image_entries_read_total.* //p'",
        cluster.nodes[0].http
    );
    must(cluster, folder, &scrape).trim().parse().expect("a count")
}

/// Commands of which some fail, since they name what is not there.
fn random_changes(random: &mut SmallRng) -> String {
    let mut commands = String::new();
    for _ in 0..25 {
        let folder = format!("data/{}", random.random_range(0..3));
        let other = format!("data/{}", random.random_range(0..5));
        let file = format!("{folder}/f{}", random.random_range(0..2));
        let number = random.random_range(1..2000);
        let tags = format!(
            "<Tagging><TagSet><Tag><Key>k</Key><Value>{number}</Value></Tag></TagSet></Tagging>"
        );
        commands += &match random.random_range(0..16) {
            0 => format!("seq {number} | onefold fs append --lines /{file}"),
            1 => format!("echo {number} | onefold fs write /{file} - --offset 1"),
            2 => format!("onefold fs truncate /{file} --size {number}"),
            3 => format!("onefold fs mv /{folder}/ /{other}/"),
            4 => format!("onefold fs snapshot /{folder} /{other}/s{number}"),
            5 => format!("onefold fs mv /{file} /other/{number}"),
            6 => format!("onefold fs rm -r /{folder}"),
            7 => format!("onefold fs undelete /{file}"),
            8 => format!("onefold fs mkdir /{other}/{number}"),
            9 => format!("s3 PUT '{file}?tagging=' -d '{tags}'"),
            10 => format!("s3 PUT 'data?tagging=' -d '{tags}'"),
            11 => format!("s3 DELETE {file}"),
            12 => format!("s3 DELETE '{file}?versionId=null'"),
            _ => format!("seq {number} | s3 PUT {file} --data-binary @-"),
        };
        commands += " || true\n";
    }
    commands
}

#[simulated]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn a_standby_and_backups_read_only_the_changes_and_miss_none() {
    let folders = [(); 3].map(|()| tempfile::tempdir().expect("a temporary folder"));
    let here = folders[0].path();
    let primary = with_groups(here, 1, 3);
    let Some(s3) = s3(&primary) else { return };
    let run = |commands: &str| must(&primary, here, &format!("{s3} {DOUBLE} {commands}"));
    // The sparse file keeps the changes small beside the bucket, so that backups go on with layers.
    run("onefold fs mkdir /data /other; for file in still/f wide/f sparse {0,1,2}/f{0,1}; do s3 PUT data/$file -d x; done
         double /data/still 12; double /data/wide 9; onefold fs truncate /data/sparse --size 4M
         onefold backup create $PWD/backups");
    let mut standby = LocalCluster::start(folders[1].path(), 1);
    must(&standby, here, &follow(&primary, ""));
    caught_up(&mut standby, here);

    let rounds = [
        "onefold fs mv /data/wide/ /data/renamed/",
        "onefold fs groups --buckets >used; for group in files/{1,2,3}; do grep $group used || break; done
         onefold fs groups --move /data --to $group; onefold fs mv /data/renamed/ /other/wide/",
        // More keys than one request names, and more bytes than one answer has.
        "seq 800 | onefold fs put - /data/many/f; double /data/many 6
         for copy in $(seq 16); do onefold fs snapshot /data/many /data/many$copy; done",
        "s3 PUT 'data?versioning=' -d '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'",
    ];
    let mut random = SmallRng::seed_from_u64(1);
    let mut cheap_rounds = 0;
    for commands in rounds {
        let before = [&primary, &standby].map(|cluster| entries_read(cluster, here));
        run(commands);
        run(&random_changes(&mut random));
        caught_up(&mut standby, here);
        run(
            "onefold backup create $PWD/backups; head -n1 $(ls backups/backups/* | tail -n1) | grep -x 'onefold backup 3'",
        );
        let after = [&primary, &standby].map(|cluster| entries_read(cluster, here));
        eprintln!("entries read: from {before:?} to {after:?}");
        cheap_rounds += usize::from((after[0] - before[0]).max(after[1] - before[1]) < STILL_FILES);
    }
    // On an overloaded machine a round may fail, and the next one then reads whole listings.
    assert!(
        cheap_rounds >= rounds.len() - 1,
        "only {cheap_rounds} rounds have left the still files unread"
    );

    let wanted = content(&reach(&primary)).await;
    assert!(content(&reach(&standby)).await == wanted, "the standby differs");
    standby.stop();
    run("onefold backup prune $PWD/backups --keep-last 1; onefold backup verify $PWD/backups");
    let restored = LocalCluster::start(folders[2].path(), 1);
    must(&restored, here, "onefold backup restore $PWD/backups");
    assert!(content(&reach(&restored)).await == wanted, "the restored cluster differs");
}
