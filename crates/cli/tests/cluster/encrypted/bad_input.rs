//! Wrong clocks and stalled clients at whole nodes. Bad certificates are tested in `onefold-tls`.

use super::{CTL, S3, Site, has};

/// What sets the wall clock of a shell's programs off.
fn clock(offset: &str) -> String {
    format!(
        "export LD_PRELOAD=$(echo /usr/lib/*/faketime/libfaketimeMT.so.1) FAKETIME={offset} \
         FAKETIME_DONT_FAKE_MONOTONIC=1"
    )
}

#[test]
fn a_clock_may_be_a_day_off_and_one_that_is_further_off_is_named() {
    if !has(&["faketime"]) {
        return;
    }
    let mut site = Site::new();
    site.start(1, "--tls");
    site.until("grep 'is ready' n1.log");
    for (node, offset) in [(2, "+1d"), (3, "-23h")] {
        site.must(&format!("onefold node invite >token{node}"));
        site.start_after(&clock(offset), node, &format!("--token $(<token{node})"));
    }
    site.until("[ $(onefold node list | grep -c active) = 3 ]");
    site.must("onefold user add ann --role client | onefold login --login ann");
    site.kill(1);
    site.until("for at in $PEER2 $PEER3; do onefold --login ann --endpoint $at kv put a 1; done");
    for offset in ["+1d", "-1d"] {
        site.must(&format!("{}; onefold --login ann --endpoint $PEER3 kv get a", clock(offset)));
    }
    site.refuses(&format!("{}; onefold --login ann kv get a", clock("-5d")), "clock");
    site.refuses(
        &format!("{}; onefold --login ann --endpoint $PEER3 kv get a", clock("+40d")),
        "clock",
    );
}

#[test]
fn handshakes_that_never_end_keep_nobody_out_of_any_port() {
    if !has(&["etcdctl", "curl"]) {
        return;
    }
    let mut site = Site::new();
    // As `CTL` and `S3` have it. With so few files, not all of the handshakes get a place.
    site.start_after("ulimit -n 2048", 2, "--tls");
    site.until("grep 'is ready' n2.log");
    site.must("ln -s n2 n1; onefold s3 key create --access-key all --secret-key all-secret");
    // Each sends the head of a record that never comes.
    let stall = r"ulimit -n 2048; for round in $(seq 250); do for at in $PEER2 $ETCD2 $S32 $HTTP2; do
        exec {socket}<>/dev/tcp/${at/://}; printf '\x16\x03\x01\x02\x00' >&$socket; done; done;";
    site.must(&format!(
        "{stall} {CTL} {S3} onefold kv put a 1; ctl n1/tls/admin.pem get a --dial-timeout 30s --command-timeout 30s | grep 1; s3 all PUT data
         /usr/bin/curl -fsS --cacert n1/tls/ca.pem https://$HTTP2/readyz; onefold user add ann | onefold login --login ann"
    ));
}
