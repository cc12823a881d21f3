//! `onefold doctor` names what was done to a real cluster, and its bundle keeps the secrets.

use std::net::TcpListener;
use std::time::Duration;

use onefold_admin::{MemberReport, ReportParts};
use onefold_client::Client;
use onefold_hypervisor::{Machine, Order, is_guest, simulated};
use onefold_types::NodeId;
use serde_json::Value;

use crate::encrypted::has;
use crate::encrypted::site::Site;
use crate::local_cluster::LocalCluster;

fn on_three_machines() -> Site {
    let mut site = Site::new();
    for node in 1..=3 {
        Order::StartOn(Machine(node)).give();
        site.start(node, "--join $PEER1,$PEER2,$PEER3");
    }
    Order::StartOn(Machine::default()).give();
    site
}

#[simulated]
#[test]
fn a_broken_link_is_named_by_its_ends_whose_workers_are_busy_with_it() {
    if !is_guest() {
        return;
    }
    let site = on_three_machines();
    let doctor = "onefold --endpoint $PEER1 doctor --fail-on failure";
    site.until(&format!("{doctor} >said"));
    site.must("absent 'broken link' said");

    Order::Cut(Machine(2), Machine(3)).give();
    Order::Cut(Machine(3), Machine(2)).give();
    let finding = "warning *ports *node 2 has a broken link, and reaches node 3 through node 1";
    site.until(&format!("sleep 3; ({doctor} || :) | grep '{finding}'"));
    site.must("(onefold --endpoint $PEER1 status --workers || :) | grep 'relay-search *busy'");
}

#[simulated]
#[test]
fn a_node_whose_disk_hangs_goes_on_learning_of_removed_keys() {
    if !is_guest() || !has(&["curl"]) {
        return;
    }
    let site = on_three_machines();
    let run = |site: &Site, commands: &str| {
        site.until(&format!(
            "export ONEFOLD_ENDPOINT=$PEER1
             s3() {{ /usr/bin/curl -sS --aws-sigv4 aws:amz:us-east-1:s3 -u $1:${{2:-$1-secret}} \\
                 -H x-amz-content-sha256:UNSIGNED-PAYLOAD http://$S33/ >answer; }}
             {commands}"
        ))
    };
    run(&site, "onefold status");
    for key in ["first", "second", "third"] {
        run(&site, &format!("onefold s3 key create --access-key {key} --secret-key {key}-secret"));
    }
    run(&site, "s3 first wrong; grep SignatureDoesNotMatch answer");

    Order::SetSyncTime(Machine(3), Duration::from_secs(600)).give();
    // Only for a key that it knows does a node say that the signature is wrong.
    run(&site, "onefold s3 key remove first; s3 first wrong");
    site.must("absent SignatureDoesNotMatch answer");
    run(&site, "sleep 10; onefold s3 key remove second; s3 second");
    site.must("grep InvalidAccessKeyId answer");
    run(&site, "s3 third; grep ListAllMyBuckets answer");
}

#[simulated]
#[test]
fn troubles_are_named_with_their_remedies_until_no_node_is_left() {
    let mut site = Site::of_three("--memory 2G");
    site.refuses("onefold start --memory 512", "a node needs at least 1");
    site.until("onefold status --output json | grep '\"budget_bytes\": 2147483648'");
    // A busy machine may well deserve a warning.
    site.until("onefold doctor --fail-on failure");
    let report: Value =
        serde_json::from_str(&site.must("onefold doctor --fail-on failure --output json"))
            .expect("JSON");
    for check in ["nodes", "leaders", "clock", "versions", "certificates"] {
        assert!(report["passed"].as_array().expect("a list").contains(&check.into()), "{report}");
    }

    let port = site.base_port + 60;
    let _taken = TcpListener::bind(("127.0.0.1", port + 2)).expect("it is free");
    site.must(&format!("onefold kv keyspace create small --port {port} --quota 100KiB"));
    site.must("head -c 88000 /dev/zero | tr '\\0' x | onefold kv --keyspace small put key");
    site.until("(onefold doctor || :) | grep 'warning *space *keyspace small is 8. % full'");
    site.refuses("onefold doctor", "node 2 does not listen for keyspace small");

    site.kill(3);
    site.refuses("onefold doctor --fail-on failure", "run `onefold node remove 3`");
    site.refuses("onefold doctor", "the loss of one more node can stop system and 3 more groups");
    site.kill(2);
    site.until("(onefold doctor || :) | grep 'failure *leaders *group system has no leader'");
    site.must("(onefold doctor || :) | grep ^ok >passed; absent workers passed");
    let said = site.must("onefold doctor --bundle b.tar.gz && tar -tf b.tar.gz");
    for words in
        ["not in it: node 2", "report.json", "facts.json", "node-1/log.txt", "node-3/missing.txt"]
    {
        assert!(said.contains(words), "{said}");
    }
    site.refuses("onefold doctor --bundle b.tar.gz", "exists");
    site.kill(1);
    site.refuses("onefold doctor --output json", "\"problem\": \"no cluster answers");
}

#[simulated]
#[test]
fn a_report_has_the_wanted_parts_and_the_released_calls_tell_the_same() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    cluster.act("kill", 3);
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    let address = cluster.nodes[0].peer.clone();
    let client = runtime.block_on(async { Client::new(vec![address]) }).expect("an address");
    let running = [NodeId(1), NodeId(2)];

    let bare = runtime.block_on(client.report(ReportParts::default())).expect("node 1 answers");
    assert_eq!(bare.nodes.len(), 3);
    assert!(bare.nodes[2].error.is_some());
    assert!(bare.files.is_none() && bare.delays.is_none() && bare.placement.is_none());
    for member in &bare.nodes {
        assert!(member.status.is_none() && member.workers.is_none() && member.health.is_none());
    }

    // On a busy machine a node may answer late.
    cluster.wait_for("both nodes to tell all", |_| {
        let report = runtime.block_on(client.report(ReportParts::for_doctor()));
        let is_whole = |member: &MemberReport| {
            member.status.is_some() && member.health.is_some() && member.disks.is_some()
        };
        report.is_ok_and(|report| report.nodes[..2].iter().all(is_whole))
    });
    cluster.wait_for("the released facts to have both", |_| {
        let facts = runtime.block_on(client.facts()).expect("node 1 answers");
        assert_eq!(facts.members.len(), 3);
        assert!(facts.status.nodes[2].error.is_some());
        facts.health.keys().eq(&running) && facts.status.nodes[1].status.is_some()
    });
    cluster.wait_for("the released details to have both", |_| {
        let details = runtime.block_on(client.status_details()).expect("node 1 answers");
        assert!(details.workers[&NodeId(1)].iter().any(|worker| worker.name == "space-watch"));
        details.workers.keys().eq(&running) && details.disks.keys().eq(&running)
    });
    cluster.stop();
}

#[simulated]
#[test]
fn a_machine_is_checked_without_a_cluster() {
    let site = Site::new();
    site.refuses("ulimit -n 1000; onefold doctor --machine .", "may have only 1000 files open");
    site.refuses("onefold doctor --machine nowhere", "cannot write in \"nowhere\"");
    assert_eq!(site.must("ls -A"), "");
}

#[simulated]
#[test]
fn a_bundle_has_none_of_the_secrets_that_went_through_the_nodes() {
    let mut site = Site::new();
    site.must("umask 077; head -c 32 /dev/urandom | base64 >key");
    let flags = "--encryption-key-command 'cat key # planted-command'";
    site.start(1, "--tls");
    site.until("grep 'first S3 access key' n1.log && onefold node invite >token");
    site.start(2, &format!("--token $(<token) {flags}"));
    site.until("[ $(onefold node list | grep -c active) = 2 ]");
    site.must(
        "onefold kv put planted-key planted-value
         echo planted-password | onefold kv user add ann
         onefold s3 key create --access-key backups --secret-key planted-secret-of-s3
         onefold fs mkdir /texts; echo planted-content | onefold fs put - /texts/in
         fails onefold mr run --mapper 'echo planted-output >&2; exit 1' --input /texts/in --output /texts/out
         onefold user add olga --role operator >login-token
         onefold login --login olga.pem <login-token",
    );
    site.must("ONEFOLD_TOKEN=planted-variable onefold doctor --bundle b.tar.gz; tar -xf b.tar.gz");
    let bundle = site.must("cat onefold-bundle/*.* onefold-bundle/*/*");
    for words in
        ["listens at", "onefold_log_fsyncs_total{node=\"2\"}", "\"encrypted-at-rest\": \"true\""]
    {
        assert!(bundle.contains(words), "{words}");
    }
    let secrets = site.must(
        "cat key token login-token; sed -n 's/.*secret: \\([^ ]*\\).*/\\1/p' n1.log
         sed -s -n '/BEGIN PRIVATE/{n;n;p}' n1/tls/authority.pem n1/tls/admin.pem",
    );
    assert_eq!(secrets.lines().count(), 6, "{secrets}");
    for secret in secrets.lines().chain(["planted"]) {
        assert!(!bundle.contains(secret), "{secret} is in\n{bundle}");
    }
    assert_eq!(
        site.must("stat -c %a b.tar.gz; grep -c node.dossier n1/audit/changes.jsonl"),
        "600\n4\n"
    );
    let said = site.must("onefold doctor --login olga.pem --bundle olga.tar.gz");
    assert!(
        said.contains("2 of 2 nodes") && said.contains("does not allow node.dossier"),
        "{said}"
    );
}
