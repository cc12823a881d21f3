//! Packing changes nothing that users, listeners, backups or a standby can see.

use onefold_hypervisor::simulated;
use std::path::Path;

use crate::images::{content, reach, s3};
use crate::local_cluster::{LocalCluster, free_base_port, onefold};
use crate::readme::must;
use crate::standby::{caught_up, follow, until};

fn start(folder: &Path) -> LocalCluster {
    let mut program = onefold();
    program.env("ONEFOLD_NAMESPACE_GROUPS", "2").env("ONEFOLD_PACK_AFTER", "1s");
    LocalCluster::start_from(program, folder, 1, free_base_port(), &[])
}

/// A command that succeeds if a metric of files has this value.
fn has_metric(cluster: &LocalCluster, name: &str, value: u64) -> String {
    let address = &cluster.nodes[0].http;
    format!("/usr/bin/curl -sSf http://{address}/metrics | grep '^onefold_files_{name}.* {value}$'")
}

#[simulated]
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow"]
async fn packed_files_cause_no_events_and_are_not_copied_again() {
    let folders = [(); 3].map(|()| tempfile::tempdir().expect("a temporary folder"));
    let here = folders[0].path();
    let mut primary = start(here);
    let Some(s3) = s3(&primary) else { return };
    until(&mut primary, here, "onefold fs groups | grep files/2");
    must(
        &primary,
        here,
        &format!(
            "{s3} onefold rebalance pause; onefold fs mkdir /data; mkdir in
             for n in $(seq 300); do seq $n $((n + 700)) >in/$n; done; onefold fs put -r in /data/in
             s3 PUT data/secret -H x-amz-server-side-encryption:AES256 --data-binary @in/1
             onefold fs snapshot /data/in /data/monday
             onefold fs watch /data --no-wait | cut -d' ' -f1 >cursor"
        ),
    );
    let is_packed = has_metric(&primary, "packed_total", 301);
    until(&mut primary, here, &is_packed);
    must(
        &primary,
        here,
        &format!(
            "{s3} onefold fs watch /data --from $(<cursor) --no-wait >changes; test $(wc -l <changes) = 1
             onefold fs groups --buckets >used; for group in files/{{1,2}}; do grep $group used || break; done
             onefold fs groups --move /data --to $group
             onefold fs get -r /data/monday out; diff -r in out; s3 GET data/secret | cmp - in/1
             onefold backup create $PWD/backups"
        ),
    );
    let wanted = content(&reach(&primary)).await;

    // Images have the bytes in their entries as before, so a restore needs no chunk.
    let restored = LocalCluster::start(folders[1].path(), 1);
    must(&restored, here, "onefold backup restore $PWD/backups");
    assert!(content(&reach(&restored)).await == wanted, "the restored cluster differs");
    must(&restored, here, &has_metric(&restored, "replica_bytes", 0));
    restored.stop();

    let mut standby = start(folders[2].path());
    must(&standby, here, &follow(&primary, ""));
    caught_up(&mut standby, here);
    let is_packed = has_metric(&standby, "packed_total", 601);
    until(&mut standby, here, &is_packed);
    must(&primary, here, "onefold fs put in/2 /data/in/1");
    // The steps of this round make a staged file as small as a packed one.
    until(&mut standby, here, "onefold fs cat /data/in/1 | cmp - in/2");
    let copied = content(&reach(&standby)).await;
    let wanted = content(&reach(&primary)).await;
    assert_eq!(copied.iter().zip(&wanted).find(|(copied, wanted)| copied != wanted), None);
    assert_eq!(copied.len(), wanted.len());
}
