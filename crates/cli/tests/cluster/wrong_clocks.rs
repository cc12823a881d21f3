//! A node whose only clock is wrong for a while. Clusters of several clocks are tested in `onefold-replica-core`.

use onefold_hypervisor::simulated;

use crate::encrypted::has;
use crate::encrypted::site::Site;

const A_YEAR_AHEAD: &str = "export LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1) \
                            FAKETIME=+400d FAKETIME_DONT_FAKE_MONOTONIC=1";

/// `s3` prints the status of its answer, and leaves the body in `answer`.
const CLIENTS: &str = r#"export ONEFOLD_ENDPOINT=$PEER1
    s3() {
        /usr/bin/curl -sS -o answer -w '%{http_code}' --aws-sigv4 aws:amz:us-east-1:s3 -u all:all-secret \
            -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' -X $1 "http://$S31/$2" "${@:3}"
    }
    put_locked() {
        [ $(s3 PUT vault/$1 -d record -D $1.head -H 'x-amz-object-lock-mode: COMPLIANCE' \
            -H "x-amz-object-lock-retain-until-date: $(date -u -d '30 days' +%FT%TZ)") = 200 ]
    }
    stays_locked() {
        version=$(grep -i x-amz-version-id $1.head | cut -d' ' -f2 | tr -d '\r')
        [ $(s3 DELETE "vault/$1?versionId=$version") = 403 ]
        [ $(s3 PUT "vault/$1?retention=" -d '<Retention></Retention>') = 403 ]
    }"#;

fn start(site: &mut Site, clock: &str) {
    site.start_after(clock, 1, "--s3-key all:all-secret");
    site.until("grep 'is ready' n1.log");
}

#[test]
fn a_boot_with_a_wrong_clock_ends_no_lock_and_leaves_the_time_right() {
    if !has(&["faketime", "curl"]) {
        return;
    }
    let mut site = Site::new();
    start(&mut site, ":");
    site.until("onefold --endpoint $PEER1 upgrade status | grep -E 'uses level ([4-9]|[0-9]{2})'");
    site.must(&format!(
        "{CLIENTS}
         [ $(s3 PUT vault -H 'x-amz-bucket-object-lock-enabled: true') = 200 ]; put_locked before
         onefold fs mkdir /data; echo a | onefold fs put - /data/removed; onefold fs rm /data/removed"
    ));

    start(&mut site, A_YEAR_AHEAD);
    site.must(&format!(
        "{A_YEAR_AHEAD}; {CLIENTS}
         stays_locked before; echo b | onefold fs put - /data/meanwhile
         (onefold doctor || true) | grep 'warning *clock .* ahead of the last time'
         /usr/bin/curl -sS http://$HTTP1/metrics | grep -E '^onefold_cluster_time_doubt_seconds.* 345[0-9]{{5}}'"
    ));

    start(&mut site, ":");
    site.must(&format!(
        "{CLIENTS}
         put_locked after; stays_locked after; stays_locked before
         [ $(s3 GET 'vault?list-type=2&prefix=after') = 200 ]
         written=$(grep -oP '(?<=<LastModified>)[^<]*' answer); [ $(date -d $written +%s) -le $(($(date +%s) + 60)) ]
         onefold fs undelete /data/removed
         (onefold doctor || true) | grep '^ok .*clock'"
    ));
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_restore_to_a_moment_after_an_outage_has_no_later_write() {
    let flags = "--etcd-auto-compaction-retention 300s";
    let mut site = Site::new();
    site.found(1, flags);
    site.until("onefold upgrade finish");
    site.must("onefold bench kv put --clients 1 --seconds 4; onefold kv put k before; sleep 35");
    site.stop(1);
    site.must("sleep 70");
    site.start(1, flags);
    site.until("onefold kv put k good");
    site.must(
        "sleep 35; moment=$(date -u '+%F %T'); sleep 2; onefold kv put k bad; sleep 35
         onefold backup create saved; onefold backup restore saved --keyspace default --to then --at \"$moment\"
         onefold kv get k --keyspace then | grep -E 'before|good'",
    );
}
