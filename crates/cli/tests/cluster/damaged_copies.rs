//! One damaged file, in a cluster, a backup or a standby, costs no other file and no last copy.

use std::fs;
use std::os::unix::fs::FileExt;

use async_trait::async_trait;
use onefold_client::files::image::{LoadStep, Slot};
use onefold_client::{Client, kv};
use onefold_hypervisor::simulated;
use onefold_image::{
    Cluster, Copier, Damage, Image, ImageError, Loader, Plan, Sink, Source, Step, Watermarks,
};
use onefold_standby::api::{Following, GetStandby, GiveWay, Link};
use onefold_types::Revision;

use crate::encrypted::site::Site;
use crate::images::reach;
use crate::local_cluster::LocalCluster;
use crate::readme::must;
use crate::standby::COUNTER;

/// Two clusters of one node, and three files of random bytes.
fn two_clusters() -> Site {
    let mut site = Site::new();
    start(&mut site, 1);
    start(&mut site, 2);
    site.must("for name in a b c; do head -c 700000 /dev/urandom >$name; done");
    site.until(&at(1, "onefold upgrade status | grep -E 'uses level ([5-9]|[0-9]{2})'"));
    site.must(&at(1, "onefold fs mkdir /docs"));
    site
}

fn start(site: &mut Site, node: u16) {
    site.start(node, "--s3-key tester:tester-secret");
    site.until(&at(node, "onefold fs ls"));
}

fn at(node: u16, commands: &str) -> String {
    format!("export ONEFOLD_ENDPOINT=$PEER{node}; {commands}")
}

/// Flips a bit wherever a folder has the middle of a file.
fn flip(site: &Site, folder: &str, file: &str) {
    let content = fs::read(site.path(file)).expect("the test has made it");
    let middle = &content[350_000..350_016];
    let mut flipped = 0;
    for path in site.must(&format!("find {folder} -type f")).lines() {
        let stored = fs::read(site.path(path)).expect("it was listed");
        if let Some(offset) = stored.windows(middle.len()).position(|window| window == middle) {
            let open = fs::File::options().write(true).open(site.path(path)).expect("it was read");
            open.write_all_at(&[middle[0] ^ 1], offset as u64).expect("it needs no room");
            flipped += 1;
        }
    }
    assert!(flipped > 0, "{folder} lacks {file}");
}

fn rot(site: &mut Site, node: u16, file: &str) {
    site.kill(node);
    flip(site, &format!("n{node}/chunks"), file);
    start(site, node);
}

#[simulated]
#[test]
fn a_backup_and_a_restore_name_what_is_damaged_and_bring_the_rest() {
    let mut site = two_clusters();
    site.must(&at(1, "for name in a b c; do onefold fs put $name /docs/$name; done"));
    site.until(&at(1, "(onefold doctor || :) | grep 'note.*knows of no backup'"));
    rot(&mut site, 1, "a");
    site.refuses(&at(1, "onefold backup create saved"), "lacks /docs/a, which");
    site.until(&at(1, "(onefold doctor || :) | grep 'warning.*backup lacks 1 file'"));
    site.must("onefold backup ls saved /docs >listed; grep '/docs/a  (missing)' listed; grep '/docs/b$' listed");

    // The two blobs of b share a piece, which has parity. Most of c is a piece by itself.
    flip(&site, "saved/packs", "b");
    flip(&site, "saved/packs", "c");
    site.must("truncate -s 20 saved/backups/*");
    site.refuses("onefold backup verify saved", "missing: /docs/c");
    site.refuses(&at(2, "onefold backup restore saved"), "all is restored but /docs/");
    site.must(&at(2, "onefold fs cat /docs/b | cmp - b; fails onefold fs stat /docs/c"));
    site.must(&at(2, "onefold kv put open yes; onefold fs mkdir /vault"));

    let inside = "AWS_ACCESS_KEY_ID=tester AWS_SECRET_ACCESS_KEY=tester-secret AWS_SESSION_TOKEN= AWS_PROFILE= \
        AWS_CA_BUNDLE= onefold backup create s3://vault/own --s3-endpoint http://$S32 2>&1 | grep warning:";
    site.must(&at(2, inside));
    site.until(&at(2, "(onefold doctor || :) | grep 'warning.*bucket of this cluster'"));
}

#[simulated]
#[test]
fn intact_files_leave_an_open_chunk_whose_end_is_lost_and_the_chunk_goes() {
    let mut site = Site::new();
    start(&mut site, 1);
    site.until(&at(1, "onefold upgrade status | grep -E 'uses level ([5-9]|[0-9]{2})'"));
    site.must(&at(
        1,
        "for name in a b; do head -c 100000 /dev/urandom >$name; done
         onefold fs mkdir /docs; onefold fs put a /docs/a
         chunk=$(find n1/chunks -name '*.chunk'); echo $chunk >name; cp $chunk older
         onefold fs put b /docs/b",
    ));
    site.kill(1);
    site.must("cp older $(<name)");
    start(&mut site, 1);
    site.until(&at(1, "(onefold fs check || :) | grep /docs/b"));
    site.until(&at(1, "onefold fs df --output json | grep '\"chunks_unavailable\": *1'"));

    site.must(&at(1, "onefold fs rm --for-good /docs/b"));
    site.until(&at(1, "onefold doctor >/dev/null || :; grep 'moved intact files' n1.log"));
    site.until(&at(1, "onefold fs df --output json | grep '\"garbage_bytes\": *200000'"));
    site.must(&at(1, "onefold fs cat /docs/a | cmp - a"));
}

#[simulated]
#[test]
fn sync_replaces_an_unreadable_file_and_doctor_finds_a_backup_without_its_packs() {
    let mut site = Site::new();
    start(&mut site, 1);
    site.until(&at(1, "onefold upgrade status | grep -E 'uses level ([5-9]|[0-9]{2})'"));
    site.must("mkdir docs; for name in a b; do head -c 700000 /dev/urandom >docs/$name; done");
    site.must(&at(1, "onefold fs mkdir /docs; onefold fs sync docs s3://docs"));
    rot(&mut site, 1, "docs/a");
    site.until(&at(1, "(onefold fs unavailable --read || :) | grep /docs/a"));
    site.until(&at(1, "onefold fs sync docs s3://docs; onefold fs cat /docs/a | cmp - docs/a"));

    site.must(&at(1, "onefold backup schedule set saved --every 24h"));
    site.until(&at(1, "onefold backup schedule show --output json | grep stored_bytes"));
    site.must("rm -r saved/packs/*");
    site.until(&at(1, "(onefold doctor || :) | grep 'schedule is damaged'"));
    site.must(&at(1, "onefold backup create saved"));
    site.until(&at(1, "(onefold doctor || :) | grep '^ok.*backups'"));
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_standby_heals_itself_and_keeps_its_copy_of_what_the_primary_cannot_read() {
    let mut site = two_clusters();
    site.must(&at(1, "onefold fs put a /docs/a; onefold fs put c /docs/kept"));
    site.must(&at(2, "onefold standby follow --from $PEER1 --interval 200ms"));
    site.until(&at(2, "onefold fs cat /docs/kept | cmp - c"));
    site.must(&at(1, "onefold fs put c /docs/last"));
    site.until(&at(2, "onefold fs stat /docs/last"));
    rot(&mut site, 2, "a");
    site.until(&at(2, "onefold fs cat /docs/a | cmp - a"));

    site.kill(2);
    site.must(&at(1, "onefold fs mv /docs/a /docs/moved; onefold fs put b /docs/kept; onefold fs put c /docs/new"));
    flip(&site, "n1/chunks", "a");
    rot(&mut site, 1, "b");
    start(&mut site, 2);
    site.until(&at(2, "onefold fs cat /docs/new | cmp - c"));
    site.must(&at(2, "onefold fs cat /docs/a | cmp - a; onefold fs cat /docs/kept | cmp - c"));
    site.must(&at(2, "onefold standby status | grep 'missing: /docs/moved'"));
    site.refuses(&at(2, "onefold standby switch"), "first run `onefold backup create` here");

    site.must(&at(1, "onefold fs put a /docs/moved; onefold fs put b /docs/kept"));
    site.until(&at(2, "onefold fs cat /docs/kept | cmp - b; fails onefold fs stat /docs/a"));
    site.must(&at(2, "onefold standby switch; onefold fs cat /docs/moved | cmp - a"));
}

#[simulated]
#[test]
fn a_standby_keeps_a_damaged_log_that_was_rotated_and_its_backups_name_the_gap() {
    let mut site = two_clusters();
    site.must(&at(
        1,
        "onefold fs put a /docs/log; onefold fs put b /docs/other; onefold fs put c /docs/intact",
    ));
    site.must(&at(2, "onefold standby follow --from $PEER1 --interval 200ms"));
    site.until(&at(2, "onefold standby status | grep 'has all until'"));
    site.kill(2);
    site.must(&at(
        1,
        "echo line | onefold fs append /docs/log; onefold fs mv /docs/log /docs/log.1
         cat b c | onefold fs put - /docs/log",
    ));
    rot(&mut site, 1, "a");
    start(&mut site, 2);
    site.until(&at(2, "onefold standby status | grep 'missing: /docs/log.1'"));
    site.must(&at(1, "onefold fs rm /docs/other"));
    site.until(&at(2, "fails onefold fs stat /docs/other"));
    site.must(&at(2, "onefold fs cat /docs/log | cmp - a"));

    site.refuses(&at(2, "onefold backup create saved"), "/docs/log.1");
    site.refuses("onefold backup verify saved", "missing: /docs/log.1");
    site.refuses(&at(1, "onefold backup restore saved --path /docs --to all"), "/docs/log.1");
    site.must(&at(1, "onefold backup restore saved --path /docs/intact --to one"));

    site.must(&at(1, "onefold fs rm /docs/log.1"));
    site.until(&at(2, "onefold fs cat /docs/log | cmp - <(cat b c)"));
}

#[simulated]
#[test]
fn a_standby_keeps_the_last_good_copy_in_a_bucket_with_versions() {
    let mut site = two_clusters();
    let set_versioning = |status: &str| {
        format!(
            "/usr/bin/curl -sS --fail-with-body --aws-sigv4 aws:amz:us-east-1:s3 -u tester:tester-secret -X PUT \
             -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -H 'content-type: text/xml' \"http://$S31/docs?versioning=\" \
             -d '<VersioningConfiguration><Status>{status}</Status></VersioningConfiguration>'"
        )
    };
    site.must(&set_versioning("Suspended"));
    site.must(&at(1, "onefold fs put a /docs/a"));
    site.must(&at(2, "onefold standby follow --from $PEER1 --interval 200ms"));
    site.until(&at(2, "onefold standby status | grep 'has all until'"));
    site.kill(2);
    site.must(&at(1, "onefold fs mv /docs/a /docs/moved"));
    rot(&mut site, 1, "a");
    start(&mut site, 2);
    site.until(&at(2, "onefold standby status | grep 'missing: /docs/moved'"));

    site.must(&set_versioning("Enabled"));
    site.must(&at(1, "onefold fs put b /docs/later"));
    site.until(&at(2, "onefold fs stat /docs/later"));
    site.must(&at(2, "onefold fs cat /docs/a | cmp - a"));

    site.must(&at(1, "onefold fs put a /docs/moved"));
    site.until(&at(2, "onefold fs cat /docs/moved | cmp - a"));
}

#[simulated]
#[test]
fn a_keyspace_is_restored_only_from_a_backup_that_has_it_whole() {
    let site = two_clusters();
    site.must(&at(
        1,
        "for n in $(seq 12); do onefold kv put $n $(head -c 60000 /dev/urandom | base64 -w0); done",
    ));
    site.must(&at(1, "onefold backup create saved; cp -r saved damaged"));
    site.must(
        "pack=$(ls -S damaged/packs/* | sed -n 1p)
         dd if=/dev/zero of=$pack bs=1000 count=30 seek=$(($(stat -c %s $pack) / 1500)) conv=notrunc",
    );
    site.refuses(
        &at(2, "onefold backup restore damaged --keyspace default"),
        "take an earlier one",
    );
    site.must(&at(2, "onefold kv put open yes"));
}

/// Leaves the keyspace `shop` of the first cluster as a restore does that has just begun.
async fn begin_restore_of_shop(site: &Site) {
    site.must(&at(1, "onefold kv keyspace create shop"));
    let client = Client::new(vec![site.must("printf %s $PEER1")]).expect("an address");
    let cluster = Cluster::new(client.any_node().clone());
    let loader = Loader::claim(&cluster).await.expect("the cluster answers");
    let closure = kv::Closure { reason: "a restore has begun".to_owned(), prefixes: Vec::new() };
    let begin = kv::LoadStep::Begin { line: 7, revision: Revision(9), compacted: Revision(1) };
    for step in [kv::LoadStep::Close(closure), begin] {
        loader.apply(Step::Keys("shop".to_owned(), step)).await.expect("the load goes on");
    }
}

#[simulated]
#[tokio::test(flavor = "multi_thread")]
async fn a_backup_does_not_pass_off_a_keyspace_under_restore_as_empty() {
    let site = two_clusters();
    begin_restore_of_shop(&site).await;
    site.refuses(&at(1, "onefold backup create saved"), "shop");
    site.refuses(&at(1, "onefold backup restore saved --keyspace shop"), "had not ended");
}

#[simulated]
#[tokio::test(flavor = "multi_thread")]
async fn a_standby_does_not_pass_off_a_keyspace_under_restore_as_empty() {
    let site = two_clusters();
    site.must(&at(1, "onefold kv put colour blue; onefold backup create earlier"));
    begin_restore_of_shop(&site).await;
    site.must(&at(2, "onefold standby follow --from $PEER1 --interval 300ms"));
    site.until(&at(2, "onefold standby status | grep ': following'"));
    site.refuses(&at(2, "onefold standby switch"), "has not ended at the primary");
    site.refuses(&at(2, "onefold backup create saved"), "shop");

    site.must(&at(2, "onefold standby promote --force; onefold kv put colour red"));
    site.must(&at(2, "fails onefold kv --keyspace shop get colour"));
    site.must(&at(2, "(onefold doctor || true) | grep shop"));
    site.must(&at(2, "onefold backup restore earlier --keyspace default --to shop"));
    site.must(&at(2, "onefold kv --keyspace shop get colour | grep blue"));
}

#[simulated]
#[test]
fn neither_an_export_nor_a_partial_backup_displaces_the_last_good_copy() {
    let mut site = two_clusters();
    let export = at(
        1,
        "AWS_ACCESS_KEY_ID=tester AWS_SECRET_ACCESS_KEY=tester-secret AWS_SESSION_TOKEN= AWS_PROFILE= \
        AWS_CA_BUNDLE= onefold fs export /docs s3://copy --s3-endpoint http://$S32 --delete",
    );
    site.must(&at(1, "onefold fs put a /docs/a; onefold backup create saved"));
    site.must(&export);
    rot(&mut site, 1, "a");
    site.must(&at(1, "onefold fs mv /docs/a /docs/moved; echo x | onefold fs put - /docs/new"));
    site.refuses(&export, "last good copy");
    site.must(&at(2, "onefold fs cat /copy/a | cmp - a"));

    // A rotation gives the name to another file, also where the unreadable one replaces an object itself.
    site.must(&at(1, "onefold fs put b /docs/a"));
    site.refuses(&export, "last good copy");
    site.must(&at(1, "onefold fs mv /docs/moved /docs/new"));
    site.refuses(&export, "last good copy");
    site.must(&at(2, "onefold fs cat /copy/a | cmp - a"));

    site.kill(1);
    site.must("rm n1/chunks/*.chunk; onefold backup create saved --data-dir n1 --allow-missing");
    site.must("onefold backup prune saved --keep-last 1 2>&1 | grep 'stays.*left out'");
}

#[simulated]
#[test]
fn an_export_deletes_nothing_that_a_rollback_has_taken() {
    let mut site = two_clusters();
    let export = at(
        1,
        "AWS_ACCESS_KEY_ID=tester AWS_SECRET_ACCESS_KEY=tester-secret AWS_SESSION_TOKEN= AWS_PROFILE= \
        AWS_CA_BUNDLE= onefold fs export /docs s3://copy --s3-endpoint http://$S32 --delete",
    );
    site.must(&at(1, "onefold fs put a /docs/a"));
    site.kill(1);
    site.must("cp -a n1 old");
    start(&mut site, 1);
    site.must(&at(1, "onefold fs put b /docs/b"));
    site.must(&export);

    site.kill(1);
    site.must("cp -an n1/chunks/*.chunk old/chunks || :; rm -r n1; mv old n1");
    start(&mut site, 1);
    site.until(&at(1, "(onefold doctor || :) | grep 'newer than the metadata'"));
    site.refuses(&export, "rolled back");
    site.must(&at(2, "onefold fs cat /copy/b | cmp - b"));
}

#[simulated]
#[test]
fn a_take_over_holds_the_backups_unless_the_cluster_was_restored_from_the_newest() {
    let site = two_clusters();
    site.must(&at(1, "onefold kv put a old; onefold backup create saved; cp -r saved older"));
    site.must(&at(1, "onefold kv put a new; onefold backup create saved"));
    site.must(&at(2, "onefold backup restore older"));
    for (target, left) in [("older", "1"), ("saved", "3")] {
        site.must(&at(2, &format!("onefold backup create {target} --take-over")));
        site.must(&format!("onefold backup prune {target} --keep-last 1"));
        assert_eq!(site.must(&format!("ls {target}/backups | wc -l")).trim(), left);
    }
}

#[simulated]
#[test]
fn a_schedule_asks_for_the_removal_of_a_held_backup_only_until_that_is_done() {
    let site = two_clusters();
    site.must(&at(1, "onefold backup create saved"));
    site.must(&at(2, "onefold backup create saved --take-over"));
    site.must(&at(2, "onefold backup schedule set saved --every 24h --keep-last 1"));
    let doctor = "(onefold doctor || :) >found";
    site.until(&at(2, &format!("{doctor}; grep 'has expired and stays' found")));
    site.must(&at(2, &format!("sleep 20; {doctor}; grep 'has expired and stays' found")));

    site.must("$(grep -om1 'onefold backup remove [^`]*' found | sed s/TARGET/saved/)");
    site.until(&at(2, &format!("{doctor}; grep 'nodes answer' found; absent expired found")));
    site.until(&at(2, "onefold status --workers | grep 'backup-schedule *idle'"));
}

#[simulated]
#[test]
fn a_primary_that_is_set_back_to_before_its_switch_sends_the_operator_to_the_other_site() {
    let mut site = two_clusters();
    let follow = "onefold standby follow --from $PEER1 --interval 200ms";
    site.must(&at(2, &format!("{follow} --lag-max 1h")));
    site.until(&at(2, "onefold standby status | grep 'has all until'"));
    site.must(&at(2, &format!("{follow} --overwrite | grep 'at most 3600'")));
    site.must(&at(2, &format!("{follow} 2>&1 | grep 'warning.*no longer limited'")));
    site.kill(2);
    site.must("cp -a n2 old");
    start(&mut site, 2);
    site.must(&at(2, "onefold standby switch; onefold fs put a /docs/a"));
    site.until(&at(1, "onefold fs stat /docs/a"));

    site.kill(2);
    site.must("rm -r n2; mv old n2");
    start(&mut site, 2);
    site.until(&at(1, "(onefold doctor || :) | grep 'promote. here'"));
    site.until(&at(2, "(onefold doctor || :) | grep 'promote. there'"));
    site.refuses(&at(2, "onefold standby promote"), "the other site has the newer data");
    site.must(&at(1, "onefold standby promote"));
    site.until(&at(2, "onefold fs cat /docs/a | cmp - a"));

    site.until(&at(2, "onefold standby promote --force"));
    site.until(&at(2, "(onefold doctor || :) >found; grep 'warning.*takes writes too' found"));
    site.until(&at(1, "(onefold doctor || :) | grep 'away from this cluster'"));
    site.refuses(&at(1, "onefold standby missing --from $PEER2"), "promoted last");
    site.refuses(&at(2, follow), "have that one follow it instead");
    site.must(&at(2, "$(grep -om1 'onefold standby forget [0-9a-f]*' found)"));
    site.must(&at(2, "(onefold doctor || :) >found; absent 'takes writes too' found"));
}

#[simulated]
#[test]
fn a_fenced_primary_is_told_of_its_successor_and_not_advised_to_take_writes_again() {
    let mut site = two_clusters();
    site.must(&at(2, "onefold standby follow --from $PEER1 --interval 200ms --lag-max 5s"));
    site.until(&at(2, "onefold standby status | grep 'has all until'"));
    site.kill(1);
    site.must(&at(2, "onefold standby promote; sleep 40"));
    site.start(1, "");
    let write = "onefold kv put late 1 2>said || grep -q lag-max said";
    site.must(&at(1, &format!("for _ in $(seq 500); do if {write}; then break; fi; done")));
    site.must(&at(1, "grep lag-max said; onefold kv get --prefix late >found; absent late found"));

    let doctor = "(onefold doctor || :) >found";
    site.until(&at(1, &format!("{doctor}; grep 'has taken the place of this one' found")));
    site.must("absent 'if it is gone' found");
    site.must(&at(2, &format!("{doctor}; grep 'nodes answer' found; absent 'writes too' found")));

    site.must(&at(
        1,
        "onefold standby follow --from $PEER2 --interval 200ms --lag-max 5s --overwrite",
    ));
    site.until(&at(1, "onefold standby status | grep 'has all until'"));
    site.must(&at(1, &format!("onefold standby switch; {doctor}; absent 'taken the place' found")));
}

#[simulated]
#[test]
fn the_bound_on_the_lag_holds_after_a_switch_and_a_backup_of_the_standby_tells_its_age() {
    let mut site = two_clusters();
    site.must(&at(2, "onefold standby follow --from $PEER1 --interval 20s --lag-max 60s"));
    site.until(&at(2, "onefold standby status | grep 'has all until'"));
    site.must(&at(2, "onefold backup create saved | grep 'is of a standby'"));
    site.must(&at(2, "onefold backup list saved | grep 'a standby with'"));

    site.must(&at(2, "onefold standby switch"));
    site.kill(1);
    let port = site.base_port + 60;
    site.must(&at(2, &format!("onefold service deploy {COUNTER} --name tally --port {port}")));
    let count = format!("/usr/bin/curl -sSf --max-time 5 -d '' http://127.0.0.1:{}/", port + 2);
    site.must(&at(2, &format!("{count}; onefold kv put a 1; sleep 60")));
    site.refuses(&at(2, "onefold kv put a 2"), "--lag-max");
    site.must(&format!("fails {count}"));

    let forget = "(onefold doctor || :) | grep -om1 'onefold standby forget [0-9a-f]\\+'";
    site.must(&at(2, &format!("$( {forget})")));
    site.until(&count);
}

#[simulated]
#[tokio::test(flavor = "multi_thread")]
async fn a_site_that_has_given_way_keeps_its_last_writes_if_the_other_one_is_promoted_without_them()
{
    let site = two_clusters();
    site.must(&at(2, "onefold standby follow --from $PEER1 --interval 1h"));
    site.until(&at(2, "onefold standby status | grep 'has all until'"));
    site.must(&at(1, "onefold kv put last 1"));

    // The first step of a switch.
    let [first, second] = [1, 2].map(|node| site.must(&format!("printf %s $PEER{node}")));
    let standby = Client::new(vec![second.clone()]).expect("an address");
    let cluster = standby.ask::<GetStandby>(&()).await.expect("it answers").cluster;
    let primary = Link { cluster, addresses: vec![second], login: None };
    let following = Following { primary, interval_ms: 200, lag_max_ms: None, overwrites: true };
    let former = Client::new(vec![first]).expect("an address");
    former.ask::<GiveWay>(&following).await.expect("it gives way");
    site.must(&at(2, "onefold standby promote --force"));

    site.until(&at(1, "(onefold doctor || :) | grep 'before the switch had ended'"));
    site.must(&at(2, "onefold standby missing --from $PEER1 | grep last"));
    site.must(&at(1, "onefold standby follow --from $PEER2 --overwrite"));
    site.until(&at(1, "onefold standby status | grep 'has all until'"));
}

#[simulated]
#[tokio::test(flavor = "multi_thread")]
async fn each_group_that_was_set_back_is_found_although_it_has_more_entries_by_now() {
    let mut site = Site::new();
    let restart = |site: &mut Site, meanwhile: &str| {
        site.kill(1);
        site.must(meanwhile);
        site.start(1, "--namespace-groups 1");
        site.until(&at(1, "onefold fs groups | grep files/1"));
    };
    let write = |count: u32| {
        at(
            1,
            &format!(
                "for n in $(seq {count}); do onefold kv put $n x; echo x | onefold fs put - /docs/$n; done"
            ),
        )
    };
    let address = site.must("printf %s $PEER1");
    let lineage = async |earlier: &Watermarks| {
        let client = Client::new(vec![address.clone()]).expect("an address");
        let image = Image::take(&Cluster::new(client.any_node().clone())).await.expect("an image");
        image.lineage(earlier).await.expect("the image is held")
    };
    restart(&mut site, ":");
    site.until(&at(1, "onefold fs mkdir /docs"));
    site.until(&at(
        1,
        "onefold fs groups --move /docs --to files/1 || onefold fs groups --buckets | grep files/1",
    ));
    let first = lineage(&Watermarks::new()).await;
    restart(&mut site, "cp -a n1 old");
    site.must(&write(1));
    site.must(&at(1, "onefold backup create saved"));
    let second = lineage(&first.watermarks).await;
    assert_eq!(second.loss(), None, "a restart loses nothing");

    restart(&mut site, "rm -r n1; mv old n1");
    site.must(&write(5));
    let names = Vec::from_iter(lineage(&second.watermarks).await.rolled_back.into_values());
    for name in ["the keyspace default", "the group files/1"] {
        assert!(names.iter().any(|found| found == name), "{names:?}");
    }

    // A backup of stopped nodes looks for no mark, so only the watermarks can hold its predecessor.
    site.kill(1);
    site.must("onefold backup create saved --data-dir n1");
    site.must("onefold backup prune saved --keep-last 1 2>&1 | grep 'stays.*set back'");
}

struct Recorder(Vec<Step>);

#[async_trait]
impl Sink for Recorder {
    async fn push(&mut self, step: Step) -> Result<(), ImageError> {
        self.0.push(step);
        Ok(())
    }
}

#[simulated]
#[tokio::test(flavor = "multi_thread")]
async fn a_full_standby_deletes_what_was_deleted_and_not_what_was_renamed() {
    let folder = tempfile::tempdir().expect("a folder");
    let nodes = LocalCluster::start(folder.path(), 1);
    let run = |commands| must(&nodes, folder.path(), commands);
    let cluster = reach(&nodes);
    run(
        "onefold fs mkdir /docs; for name in a b c; do echo $name | onefold fs put - /docs/$name; done
         echo b | onefold fs put - /docs/b2",
    );
    let target = &Image::take(&cluster).await.expect("an image");
    run(
        "onefold fs mv /docs/a /docs/z; onefold fs rm /docs/b /docs/b2; echo b | onefold fs put - /docs/new",
    );
    let source = &Image::take(&cluster).await.expect("an image");

    let plan = Plan {
        source,
        target,
        copier: &Copier::new(&cluster),
        damage: &Damage::default(),
        reason: "",
    };
    let mut steps = Recorder(Vec::new());
    plan.deletions(&mut steps).await.expect("both images are held");
    // The new file may be a copy of one of the two.
    let deleted = LoadStep::Drop("docs".to_owned(), Slot { key: "b2".to_owned(), sequence: None });
    assert_eq!(steps.0, [Step::Files(vec![deleted])]);
}
