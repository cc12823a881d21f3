//! Backups: the drill, parts of one, what goes wrong, and the schedule.

use std::fs;

use onefold_hypervisor::simulated;
use serde_json::Value;

use crate::encrypted::site::Site;
use crate::encrypted::{S3, has};
use crate::local_cluster::LocalCluster;
use crate::readme::{block, must};
use crate::surface::try_send;

const COUNTER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/modules/counter.wat");
const PAGE: &str = include_str!("../../../../docs/backup.md");

/// Prints all that the drill compares.
const LOOK: &str = r#"look() {
    onefold kv get --prefix fixed --output json
    onefold kv get fixed/colour --rev 2
    onefold kv --keyspace team get --prefix ''; onefold kv --keyspace team user list
    onefold fs ls -r /data --output json; onefold fs cat /data/large /data/out/part-r-00000 | cksum
    s3 ann GET 'kept?versions='; s3 ann GET "kept/note?versionId=$(<version)"
    onefold mr list --output json; onefold user list; onefold s3 key list | grep ann
};"#;

fn json(text: &str) -> Value {
    serde_json::from_str(text).unwrap_or_else(|_| panic!("no JSON: {text}"))
}

/// What leads to the bucket `vault` of a cluster of its own.
fn vault(cluster: &LocalCluster) -> String {
    cluster.must(&["fs", "mkdir", "/vault"]);
    format!(
        "export AWS_ACCESS_KEY_ID=onefold AWS_SECRET_ACCESS_KEY=onefold-secret AWS_SESSION_TOKEN= \
         AWS_PROFILE= AWS_CA_BUNDLE= AWS_CONFIG_FILE=/dev/null AWS_SHARED_CREDENTIALS_FILE=/dev/null \
         ONEFOLD_BACKUP_S3_ENDPOINT=http://{};",
        cluster.nodes[0].s3
    )
}

#[simulated]
#[test]
#[ignore = "slow"]
fn three_nodes_under_load_are_backed_up_to_s3_wiped_and_restored_as_two() {
    if !has(&["curl"]) {
        return;
    }
    let elsewhere = tempfile::tempdir().expect("a folder");
    let elsewhere = LocalCluster::start(elsewhere.path(), 1);
    let mut site = Site::of_three("");
    let (port, vault) = (site.base_port + 60, vault(&elsewhere));
    let count = format!(
        "count() {{ /usr/bin/curl -sSf -m 20 --cacert n1/tls/ca.pem -X POST https://127.0.0.1:{}; }};",
        port + 1
    );
    let sh =
        |it: &str| format!("{vault} export ONEFOLD_BACKUP_KEY_FILE=key; {S3} {LOOK} {count} {it}");
    site.must(&sh(&format!(
        "(umask 077; head -c 32 /dev/urandom >key); head -c 9000000 /dev/urandom >large
         onefold kv put fixed/colour blue; onefold kv put fixed/colour red; onefold kv put fixed/gone 1; onefold kv del fixed/gone
         onefold kv keyspace create team; onefold kv --keyspace team put a 1; onefold kv --keyspace team user add eve --no-password
         onefold user add ann; onefold user grant ann 'own:bucket/kept'; onefold s3 key create --user ann --access-key ann --secret-key ann-secret
         s3 ann PUT kept; s3 ann PUT 'kept?versioning=' -d '<VersioningConfiguration><Status>Enabled</Status></VersioningConfiguration>'
         s3 ann PUT kept/note -d first -D - | tr -d '\\r' | sed -n 's/^x-amz-version-id: //p' >version
         s3 ann PUT kept/note -d second; s3 ann PUT kept/gone -d third; s3 ann DELETE kept/gone
         mkdir in; for n in $(seq 40); do seq $((n * 60)) >in/$n; done
         onefold fs mkdir /data; onefold fs mkdir /load; onefold fs put -r in /data/in; onefold fs put large /data/large
         onefold mr run wordcount --reducers 1 /data/in/ /data/out
         onefold service deploy --name tally --port {port} --mode durable {COUNTER}"
    )));
    site.until(&sh("count"));
    let counted: u64 = site.must(&sh("count")).trim().parse().expect("a number");
    let before = site.must(&sh("look"));
    // Each file is acknowledged before its key, and that before the next file.
    let second = site.must(&sh(
        "(n=0; until [ -e stop ]; do n=$((n + 1)); onefold fs put in/40 /load/$n; onefold kv put load $n; touch began; done) >&2 &
         trap 'touch stop; wait' EXIT; until [ -e began ] || ! kill -0 $!; do sleep 0.1; done
         onefold backup create s3://vault/site >&2; onefold backup create s3://vault/site --output json",
    ));
    assert!(json(&second)["read_bytes"].as_u64().expect("a number") < 4_000_000, "{second}");

    (1..=3).for_each(|node| site.kill(node));
    site.must(&sh("rm -r n1 n2 n3 onefold; onefold backup verify s3://vault/site"));
    site.start(1, "--tls");
    site.until("grep 'is ready' n1.log; onefold node invite >token");
    site.start(2, "--token $(<token)");
    site.until("[ $(onefold node list | grep -c active) = 2 ]");
    site.must(&sh("onefold backup restore s3://vault/site"));

    assert_eq!(site.must(&sh("look")), before);
    assert!(
        before.contains("blue") && before.contains("first") && before.contains("eve"),
        "{before}"
    );
    site.must(
        "key=$(onefold kv get load | tail -1); files=$(onefold fs ls /load/ --output json | grep -c '\"path\"')
         echo $key $files; [ $files = $key ] || [ $files = $((key + 1)) ]; onefold fs cat /load/$key | cmp - in/40",
    );
    site.until(&sh("count >counted"));
    assert_eq!(site.must("cat counted").trim(), (counted + 1).to_string());
    site.must("onefold kv put more 1; onefold mr run wordcount --reducers 1 /data/in/ /data/again");
    site.refuses(&sh("onefold backup restore s3://vault/site"), "has data");
    site.refuses(&sh("onefold backup create s3://vault/site"), "another cluster");
    for flags in ["--take-over", ""] {
        let made =
            site.must(&sh(&format!("onefold backup create s3://vault/site --output json {flags}")));
        assert!(json(&made)["stored_bytes"].as_u64().expect("a number") < 1_000_000, "{made}");
    }
    site.must(&sh("onefold backup prune s3://vault/site --keep-last 1
                   onefold backup restore s3://vault/site --path /data/large --to one; onefold fs cat /one/large | cmp - large"));

    site.refuses(&sh("onefold backup list s3://missing"), "create the bucket");
    site.refuses(&sh("AWS_SECRET_ACCESS_KEY=other onefold backup list s3://vault/site"), "403");
    elsewhere.must(&["fs", "quota", "/vault", "--bytes", "15M"]);
    site.refuses(&sh("onefold backup create s3://vault/site --full"), "the target is full");
    site.must(&sh("onefold backup verify s3://vault/site"));
}

#[simulated]
#[test]
fn parts_come_back_beside_what_is_there_and_bad_backups_are_refused() {
    let mut site = Site::new();
    site.start(1, "--tls");
    site.until("grep 'is ready' n1.log");
    site.must(
        "for key in key other; do (umask 077; head -c 32 /dev/urandom >$key); done; head -c 3000000 /dev/urandom >large
         for colour in blue red green; do onefold kv put colour $colour; done
         onefold fs mkdir /texts; onefold fs put large /texts/in/a; onefold fs put key /texts/out/b
         onefold backup create plain; onefold backup create sealed --key-file key; onefold fs rm -r --for-good /texts/in
         onefold backup restore plain --keyspace default --to then --revision 3; onefold kv --keyspace then get colour | grep red
         onefold backup restore sealed --key-command 'cat key' --keyspace default --to later --bump-revision 100 --mark-compacted | grep 'revision 104'
         onefold backup restore plain --path /texts/in --to rescued; onefold fs mv /rescued/in /texts/in; onefold fs cat /texts/in/a | cmp - large
         onefold backup ls plain | grep texts; onefold backup ls plain /texts | grep 'folder  /texts/in/$'
         onefold backup ls sealed /texts/in/a --key-file key --output json | grep 3000000
         cp -r plain flipped; printf 'damage' | dd of=$(ls flipped/packs/*) bs=1 seek=1500000 conv=notrunc
         cp -r plain cut; truncate -s 1000 cut/packs/*; cp -r plain newer; sed -i 's/\"format\": 1/\"format\": 2/' newer/*.json",
    );
    for (command, words) in [
        ("kv --keyspace later get colour --rev 3", "compacted"),
        ("fs cat /rescued/out/b", "rescued"),
        ("backup restore plain", "has data"),
        ("backup restore plain --keyspace default", "has data"),
        ("backup restore plain --path /texts", "exists"),
        ("backup restore plain --keyspace missing", "lacks"),
        ("backup restore plain --at 2001-01-01", "no backup of that moment"),
        ("backup restore plain --backup ../../key", "a backup's name"),
        ("backup restore flipped --path /texts --to half", "does not match its checksum"),
        ("fs cat /half/in/a", "no file"),
        ("backup verify flipped", "does not match its checksum"),
        ("backup verify cut --quick", "cut off"),
        ("backup restore cut --path /texts/in/a --to short", "cut off"),
        ("backup ls plain /texts/i", "has no"),
        ("backup restore plain --path /texts/i --to none", "has no file"),
        ("backup list newer", "newer release"),
        ("backup list nowhere", "no backups"),
        ("backup create large", "directory"),
        ("backup list sealed", "--key-file"),
        ("backup create sealed --key-file other", "not that of the backups"),
        ("backup create plain --key-file key", "not encrypted"),
    ] {
        site.refuses(&format!("onefold {command}"), words);
    }
    site.must(
        "onefold backup discard; onefold user add ann --role operator | onefold --login ann login
         onefold backup create killed --bytes-per-second 1K &
         until [ -n \"$(ls killed/locks)\" ]; do sleep 0.1; done 2>/dev/null; kill -9 $!",
    );
    site.refuses("onefold backup restore killed", "no whole backup");
    site.must("onefold backup create killed; onefold backup verify killed");
    site.refuses("onefold --login ann backup create stolen", "role operator does not allow");
    site.refuses("onefold --login ann backup schedule set stolen --every 1h", "does not allow");
}

#[simulated]
#[test]
#[ignore = "slow"]
fn the_schedule_outlives_the_node_that_runs_it_and_tells_of_failures() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let run = |cluster: &LocalCluster, commands: &str| must(cluster, folder.path(), commands);
    let shown = |cluster: &LocalCluster| {
        let output = cluster.run(&["backup", "schedule", "show", "--output", "json"]);
        serde_json::from_slice::<Value>(&output.stdout).unwrap_or_default()
    };
    // So slow that it runs for good, and is due again all the time.
    run(&cluster, "head -c 3000000 /dev/urandom >large; onefold fs mkdir /texts; onefold fs put large /texts/in/a
                   onefold backup schedule set slow --every 1s --bytes-per-second 1K");
    cluster.wait_for("a run", |it| shown(it)["running_on"].is_u64());
    let locks = || fs::read_dir(folder.path().join("slow/locks")).map_or(0, Iterator::count);
    cluster.wait_for("its lock", |_| locks() > 0);
    let first = shown(&cluster)["running_on"].as_u64().expect("it runs");
    assert_eq!(locks(), 1);
    cluster.act("kill", first);
    cluster.wait_for("another node", |it| {
        shown(it)["running_on"].as_u64().is_some_and(|id| id != first)
    });

    run(&cluster, "onefold backup schedule set quick --every 1s --keep-last 2");
    let mut made = std::collections::BTreeSet::new();
    cluster.wait_for("three backups", |it| {
        made.extend(shown(it)["last_success"]["backup"].as_str().map(str::to_owned));
        made.len() == 3
    });
    run(&cluster, "mv quick moved");
    cluster.wait_for("a failure", |it| {
        shown(it)["last_failure"]["reason"].to_string().contains("mounted")
    });
    let listed = run(&cluster, "[ ! -e quick ]; onefold backup verify moved");
    assert!(!listed.contains(made.first().expect("there are three")), "{listed}");
    let http = cluster.nodes.iter().find(|node| node.id != first).expect("two run").http.clone();
    cluster.wait_for("the metric", |_| {
        let (_, page) = try_send(&http, "GET", "/metrics", "").expect("it answers");
        page.lines().any(|it| it.starts_with("onefold_backup_last_failure") && !it.ends_with(" 0"))
    });
    run(&cluster, block(PAGE, "schedule remove"));
    assert_eq!(shown(&cluster), Value::Null);
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_backup_names_the_keyspace_that_has_lost_its_majority_and_status_shows_the_failing_worker() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut cluster = LocalCluster::start(folder.path(), 5);
    let target = |name: &str| folder.path().join(name).display().to_string();
    cluster.must(&["kv", "keyspace", "create", "team"]);
    cluster.must(&["backup", "create", &target("once")]);
    let keyspaces = json(&cluster.must(&["kv", "keyspace", "list", "--output", "json"]));
    let team = keyspaces.as_array().expect("a list").iter().find(|it| it["name"] == "team");
    let holders = team.and_then(|it| it["members"].as_array()).expect("its nodes");
    for node in &holders[1..] {
        cluster.act("kill", node.as_u64().expect("a number"));
    }
    cluster.wait_for("only the keyspace lacks a leader", |cluster| {
        let status = String::from_utf8_lossy(&cluster.run(&["status"]).stdout).into_owned();
        status.contains("team has no leader") && status.matches("has no leader").count() == 1
    });

    cluster.must(&["backup", "schedule", "set", &target("scheduled"), "--every", "1h"]);
    let refused = cluster.run(&["backup", "create", &target("once")]);
    let error = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success(), "{error}");
    for words in ["the keyspace team has no leader", "kv keyspace remove team --force"] {
        assert!(error.contains(words), "{error}");
    }
    cluster.wait_for("the schedule's worker fails", |cluster| {
        let shown = cluster.run(&["status", "--workers"]).stdout;
        let words = ["backup-schedule", "failing", "the keyspace team"];
        String::from_utf8_lossy(&shown).lines().any(|it| words.iter().all(|word| it.contains(word)))
    });

    let spared = cluster.run(&["kv", "keyspace", "delete", "team", "--force"]);
    assert!(String::from_utf8_lossy(&spared.stderr).contains("onefold node revive"), "{spared:?}");
    cluster.must(&["kv", "keyspace", "delete", "team", "--force", "--discard-survivors"]);
    cluster.must(&["backup", "create", &target("once")]);
    let pruned = cluster.must(&["backup", "prune", &target("once"), "--keep-last", "1"]);
    assert!(pruned.contains("was deleted while it had no leader"), "{pruned}");
}

#[simulated]
#[test]
fn a_cluster_that_was_set_back_stores_the_new_bytes_of_chunk_numbers_that_it_gives_again() {
    let mut site = Site::new();
    let start = |site: &mut Site, node: u16| {
        site.start(node, "");
        site.until(&format!("onefold --endpoint $PEER{node} fs ls"));
    };
    start(&mut site, 1);
    site.must("for name in lost new; do head -c 200000 /dev/urandom >$name; done");
    site.must("onefold --endpoint $PEER1 fs mkdir /data");
    site.kill(1);
    site.must("cp -a n1 old");
    start(&mut site, 1);
    site.must("export ONEFOLD_ENDPOINT=$PEER1; onefold fs put lost /data/lost; onefold backup create $PWD/target");

    site.kill(1);
    site.must("rm -r n1; mv old n1");
    start(&mut site, 1);
    site.must("export ONEFOLD_ENDPOINT=$PEER1; onefold fs put new /data/new; onefold backup create $PWD/target");
    for _ in 0..2 {
        site.must("onefold backup prune target --keep-last 1 | grep 'stays.*set back'");
    }

    start(&mut site, 2);
    site.must("export ONEFOLD_ENDPOINT=$PEER2; onefold backup restore $PWD/target; onefold fs cat /data/new | cmp - new");
}

#[simulated]
#[test]
fn a_bucket_that_is_restored_under_another_name_keeps_the_meaning_of_its_policy() {
    if !has(&["curl"]) {
        return;
    }
    let mut site = Site::new();
    site.start(1, "--s3-key tester:tester-secret");
    site.until("onefold --endpoint $PEER1 --login none fs mkdir /data");
    site.must(
        r#"export ONEFOLD_ENDPOINT=$PEER1 ONEFOLD_LOGIN=none
         for name in open closed; do echo $name | onefold fs put - /data/$name; done
         curl --fail --aws-sigv4 aws:amz:us-east-1:s3 --user tester:tester-secret \
           --header x-amz-content-sha256:UNSIGNED-PAYLOAD --request PUT "http://$S31/data?policy=" --data \
           '{"Statement":{"Effect":"Allow","Principal":"*","Action":"s3:GetObject","Resource":"arn:aws:s3:::data/o*"}}'
         onefold backup create backups; onefold backup restore backups --path /data --to copy
         curl http://$S31/copy/open | grep -x open; curl http://$S31/copy/closed | grep AccessDenied"#,
    );
}
