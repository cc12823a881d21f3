//! When a majority is gone for good: forcing a new cluster, and reading the folders of stopped nodes.

use std::time::{Duration, Instant};

use onefold_hypervisor::simulated;
use serde_json::{Value, json};

use crate::encrypted::site::Site;
use crate::local_cluster::TIMEOUT;
use crate::surface::try_send;

const COUNTER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/modules/counter.wat");
const FOUNDERS: &str = "--join $PEER1,$PEER2,$PEER3";
const FORCE: &str = "--force-new-cluster";

const FILL: &str = "onefold kv put colour blue; onefold kv keyspace create team
    onefold kv --keyspace team put size 7; seq 60000 >numbers; onefold fs mkdir /data
    onefold fs put numbers /data/numbers; echo tiny | onefold fs put - /data/tiny";
const IS_FILLED: &str =
    "onefold kv get colour | grep blue; onefold kv --keyspace team get size | grep 7
    onefold fs cat /data/numbers | cmp - numbers; onefold fs cat /data/tiny | grep tiny";

/// Names, times and contents of everything in the nodes' folders.
const FINGERPRINT: &str = "find n? -printf '%p %T@\\n' -type f -exec cksum {} \\; | sort";

/// Commands for the plain cluster of this node.
fn at(node: u16, commands: &str) -> String {
    format!("export ONEFOLD_ENDPOINT=$PEER{node}; {commands}")
}

fn plain_three() -> Site {
    let mut site = Site::new();
    (1..=3).for_each(|node| site.start(node, FOUNDERS));
    site.until("grep 'is ready' n1.log; grep 'is ready' n2.log; grep 'is ready' n3.log");
    site.until(&at(1, "onefold status"));
    site
}

/// Waits until every replica has applied what its leader has committed, and kills all nodes.
fn lose_all(site: &mut Site, prefix: &str) {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let status = json_of(site, &format!("{prefix} onefold status --output json || true"));
        let nodes = status["nodes"].as_array().expect("a list").iter();
        let groups: Vec<_> =
            nodes.filter_map(|node| node["status"]["groups"].as_array()).flatten().collect();
        let is_behind = |replica: &&Value| {
            let mut peers = groups.iter().filter(|it| it["group"] == replica["group"]);
            peers.any(|it| it["commit"].as_u64() > replica["applied"].as_u64())
        };
        if !groups.iter().any(is_behind) {
            break;
        }
        assert!(Instant::now() < give_up, "a replica stays behind: {status}");
    }
    (1..=4).for_each(|node| site.kill(node));
}

fn json_of(site: &Site, commands: &str) -> Value {
    serde_json::from_str(&site.must(commands)).expect("JSON")
}

/// Starts a node, and answers what it has said when it is ready.
fn start_ready(site: &mut Site, node: u16, flags: &str) -> String {
    site.start(node, flags);
    site.until(&format!("grep -E 'is ready|^error' n{node}.log"));
    let said = site.must(&format!("cat n{node}.log"));
    assert!(said.contains("is ready"), "{said}");
    said
}

/// The body of the answer to a POST, once there is one.
fn post(port: u16, path: &str, body: &str) -> String {
    let give_up = Instant::now() + TIMEOUT;
    loop {
        match try_send(&format!("127.0.0.1:{port}"), "POST", path, body) {
            Ok((200, body)) => return body,
            other => assert!(Instant::now() < give_up, "{other:?}"),
        }
        std::thread::sleep(Duration::from_millis(100));
    }
}

/// Nodes 2 and 3 are a majority of their cluster, and have to stop all the same.
fn lost_nodes_return(site: &mut Site, flags: &str) {
    site.start(2, flags);
    site.start(3, flags);
    for node in [2, 3] {
        // Nodes that joined at once got their numbers in either order.
        site.until(&format!("grep '^error.*node [23].* was removed' n{node}.log"));
    }
}

#[simulated]
#[test]
#[ignore = "slow"]
fn one_survivor_serves_everything_grows_again_and_ignores_a_flag_that_is_left_in_place() {
    let mut site = plain_three();
    let port = site.base_port + 60;
    site.must(&at(1, FILL));
    site.must(&at(
        1,
        &format!("onefold service deploy '{COUNTER}' --name tally --port {port} --mode durable"),
    ));
    let counted: u64 = post(port + 1, "/", "").trim().parse().expect("a number");
    site.must(&at(1, "onefold fs watch /data --no-wait | cut -d' ' -f1 >cursor"));

    site.kill(3);
    site.refuses(&Site::start_command(3, FORCE), "is not lost");
    site.refuses(&Site::start_command(4, FORCE), "holds no data");
    site.kill(2);
    site.until(&at(1, &format!("(onefold doctor || true) | grep -e {FORCE}")));
    site.kill(1);

    let said = start_ready(&mut site, 1, &format!("{FORCE} {FOUNDERS}"));
    for words in ["removed for good: node 2, 3", "may be missing", "team 2", "every chunk"] {
        assert!(said.contains(words), "{words}: {said}");
    }
    site.must(&at(1, IS_FILLED));
    site.refuses(&at(1, "onefold fs watch /data --no-wait --from $(<cursor)"), "or recovered");
    site.must(&at(1, "(onefold status || true) | grep 'forced with .* from node 1 of cluster'"));
    let status = json_of(&site, &at(1, "onefold status --output json || true"));
    assert_eq!(status["forced"]["survivor"], 1, "{status}");
    site.must(&at(
        1,
        "onefold mr run wordcount --reducers 1 /data/numbers /data/counted
        [ $(onefold fs cat /data/counted/part-r-00000 | wc -l) = 60000 ]",
    ));
    assert!(post(port + 1, "/", "").trim().parse::<u64>().expect("a number") > counted);

    site.refuses(&Site::start_command(2, FORCE), "has gone on without this one");
    lost_nodes_return(&mut site, FOUNDERS);

    // The new node has a copy of the survivor's unit file.
    site.start(4, &format!("{FORCE} --join $PEER1"));
    let is_grown = at(1, "[ $(onefold node list | grep -c active) = 2 ]; onefold status");
    site.until(&is_grown);
    site.until("ls n4/chunks/*.chunk");
    site.until(&at(
        1,
        "onefold kv keyspace show team --output json | tr -d ' \\n' | grep '\\[1,4\\]'",
    ));
    lose_all(&mut site, "ONEFOLD_ENDPOINT=$PEER1");
    for node in [1, 4] {
        site.start(node, FORCE);
        site.until(&format!("grep 'changes nothing' n{node}.log"));
    }
    site.until(&is_grown);

    // A second loss: a start without the flag lets it act again.
    lose_all(&mut site, "ONEFOLD_ENDPOINT=$PEER1");
    site.start(4, "");
    site.until("grep 'listens at' n4.log");
    let said = start_ready(&mut site, 4, FORCE);
    assert!(said.contains("removed for good: node 1\n"), "{said}");
    site.must(&at(4, "onefold kv get colour | grep blue; onefold kv --keyspace team put size 8"));
}

#[simulated]
#[test]
#[ignore = "slow"]
fn an_encrypted_survivor_is_read_and_forced_with_its_key() {
    let (key, mut site) = ("--encryption-key-file key", Site::new());
    site.must("(umask 077; head -c 32 /dev/urandom | base64 >key)");
    start_ready(&mut site, 1, &format!("--tls {key}"));
    for node in [2, 3] {
        site.start(node, &format!("--token $(onefold node invite) {key}"));
    }
    site.until("[ $(onefold node list | grep -c active) = 3 ]");
    site.must(FILL);
    site.refuses(&format!("onefold node inspect n1 {key}"), "in use");
    site.kill(3);
    site.refuses(&Site::start_command(3, &format!("{FORCE} {key}")), "is not lost");
    lose_all(&mut site, "");

    site.refuses("onefold node inspect n1", "is encrypted");
    site.refuses(&format!("onefold backup create saved {key}"), "--data-dir");
    start_ready(&mut site, 1, &format!("{FORCE} {key}"));
    site.must(IS_FILLED);
    lost_nodes_return(&mut site, key);
    site.must("[ ! -e n2/tls/authority.sealed ]");

    // What a removed node has can still be had.
    site.must(&format!(
        "onefold backup create saved --data-dir n2 {key}; onefold backup restore saved --path /data --to again
         onefold fs cat /again/numbers | cmp - numbers"
    ));
    site.refuses("onefold backup create saved", "--take-over");
    site.refuses(&format!("onefold node inspect n2 n2 {key}"), "the same node");
    site.start(4, &format!("--token $(onefold node invite) {key}"));
    site.until("[ $(onefold node list | grep -c active) = 2 ]");
}

#[simulated]
#[test]
fn stopped_nodes_with_keys_of_their_own_are_read_together() {
    let mut site = Site::new();
    site.must("umask 077; for n in 1 2; do head -c 32 /dev/urandom | base64 >key$n; done");
    site.found(1, "--encryption-key-file key1");
    site.add(&[2], "--encryption-key-file key2");
    site.must(FILL);
    lose_all(&mut site, "");

    site.refuses("onefold node inspect n1 n2 --encryption-key-file key1", "repeat the flag");
    let keys = "--encryption-key-file key1 --encryption-key-file key2";
    site.must(&format!(
        "onefold node inspect n1 n2 {keys}; onefold backup create saved --data-dir n1 --data-dir n2 {keys}
         onefold backup ls saved /data | grep numbers"
    ));
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_learner_says_what_it_lacks_and_the_other_folders_bring_that_back() {
    let mut site = plain_three();
    site.must(&at(1, FILL));
    let url = format!("http://127.0.0.1:{}", site.base_port + 40);
    let learner = json!({ "peerURLs": [url], "isLearner": true });
    post(site.base_port + 11, "/v3/cluster/member/add", &learner.to_string());
    start_ready(&mut site, 4, "--join $PEER1");
    site.until(&at(1, "[ $(onefold node list | grep -c active) = 4 ]"));
    site.kill(3);
    site.until(&at(1, "onefold kv put late yes"));
    lose_all(&mut site, "ONEFOLD_ENDPOINT=$PEER1");

    let before = site.must(FINGERPRINT);
    let found = json_of(&site, "onefold node inspect n4 n2 --output json");
    assert_eq!(found["best"], 2, "{found}");
    let worst = &found["nodes"][1];
    assert_eq!(worst["missing"]["keyspaces"], json!(["team"]), "{found}");
    assert_eq!(worst["missing"]["paths"], json!(["/data/numbers"]), "{found}");
    site.refuses("onefold backup create part --data-dir n4", "--allow-missing");
    site.must("onefold backup create part --data-dir n4 --allow-missing");
    site.must(
        "onefold backup create whole --data-dir n3 --data-dir n4; onefold backup verify whole",
    );
    assert_eq!(site.must(FINGERPRINT), before);

    // The first attempt fails after the logs were rewritten. The next start goes on without being told to.
    site.must("mv n4/chunks chunks; touch n4/chunks");
    site.refuses(&Site::start_command(4, FORCE), "chunk folder");
    site.must("rm n4/chunks; mv chunks n4/chunks");
    let said = start_ready(&mut site, 4, "");
    for words in ["node 1, 2, 3", "no replica of the keyspace team", "  /data/numbers"] {
        assert!(said.contains(words), "{words}: {said}");
    }
    site.until(&at(4, "onefold kv keyspace list >listed; absent team listed"));
    site.must(&at(
        4,
        "onefold kv get late | grep yes; onefold backup restore part --path /data --to small
         onefold fs cat /small/tiny | grep tiny; [ -z \"$(onefold fs ls /small | grep numbers)\" ]
         onefold backup restore whole --keyspace default --to merged; onefold kv --keyspace merged get late | grep yes
         onefold backup restore whole --keyspace team; onefold backup restore whole --path /data --to rescued
         onefold fs rm /data/numbers; onefold fs mv /rescued/numbers /data/numbers",
    ));
    site.must(&at(4, IS_FILLED));
}

#[simulated]
#[test]
#[ignore = "slow"]
fn survivors_that_run_are_taken_along_with_their_chunks() {
    let (founders, mut site) = ("--join $PEER1,$PEER2,$PEER3,$PEER4", Site::new());
    (1..=4).for_each(|node| site.start(node, founders));
    site.until(&at(1, "onefold status; onefold upgrade status | grep 'uses level [4-9]'"));
    site.must(&at(1, FILL));
    // Two fragments of four are left, one on each survivor.
    site.must(&at(1, "head -c 4194304 /dev/urandom >coded; onefold fs put coded /data/coded"));
    site.until("ls n1/chunks/8*.chunk n2/chunks/8*.chunk");
    site.must(&at(1, "onefold backup create saved"));
    let team = json_of(&site, &at(1, "onefold kv keyspace show team --output json"));
    assert!(team["members"].as_array().expect("a list").len() == 3, "one of them survives: {team}");
    lose_all(&mut site, "ONEFOLD_ENDPOINT=$PEER1");

    site.start(2, founders);
    site.until("grep 'listens at' n2.log");
    site.start(1, &format!("{FORCE} {founders}"));
    site.until("grep 'removed for good: node 3, 4' n1.log");
    site.must("grep 'gives up node 3, 4' n1.log; grep 'cannot be read without them: 0' n1.log");
    site.until(&at(2, &format!("{IS_FILLED}; onefold fs cat /data/coded | cmp - coded")));

    // No revision is given twice, and the cluster is still the one that its backups know.
    let put = json_of(&site, &at(2, "onefold kv put colour red --output json"));
    assert!(put.to_string().contains("1000000003"), "{put}");
    site.must(&at(
        2,
        "onefold backup create saved; onefold backup restore saved --keyspace default --to later
         onefold kv --keyspace later get colour | grep red",
    ));
    site.start(3, founders);
    site.until("grep '^error.*node 3.* was removed' n3.log");
}

#[simulated]
#[test]
fn a_keyspace_that_is_restored_alone_keeps_its_number_of_replicas() {
    let (founders, mut site) = ("--join $PEER1,$PEER2,$PEER3,$PEER4", Site::new());
    (1..=4).for_each(|node| site.start(node, founders));
    site.until(&at(1, "onefold status; onefold upgrade status | grep 'uses level [4-9]'"));
    site.must(&at(
        1,
        "onefold kv keyspace create safe --replicas 5; onefold kv --keyspace safe put a 1
         onefold backup create saved; onefold backup restore saved --keyspace safe --to again",
    ));
    // Three would be the default, and there is no fifth node.
    site.until(&at(
        1,
        "onefold kv keyspace show again --output json | tr -d ' \\n' | grep '\\[1,2,3,4\\]'",
    ));
}

#[simulated]
#[test]
fn survivors_that_are_named_are_waited_for() {
    let (founders, mut site) = ("--join $PEER1,$PEER2,$PEER3,$PEER4", Site::new());
    (1..=4).for_each(|node| site.start(node, founders));
    site.until(&at(1, "onefold status; onefold upgrade status | grep 'uses level [4-9]'"));
    site.must(&at(1, FILL));
    site.must(&at(1, "head -c 4194304 /dev/urandom >coded; onefold fs put coded /data/coded"));
    site.until("ls n1/chunks/8*.chunk n2/chunks/8*.chunk");
    lose_all(&mut site, "ONEFOLD_ENDPOINT=$PEER1");

    let mistaken = format!("{FORCE} --survivors 9 {founders}");
    site.refuses(&Site::start_command(1, &mistaken), "not a member of this cluster");
    site.start(1, &format!("{FORCE} --survivors 2 {founders}"));
    site.until("grep 'waiting for the survivors 2' n1.log");
    site.start(2, founders);
    site.until("grep 'removed for good: node 3, 4' n1.log");
    site.until(&at(2, &format!("{IS_FILLED}; onefold fs cat /data/coded | cmp - coded")));
}

#[simulated]
#[test]
fn a_survivor_that_was_left_out_gives_its_chunks_to_the_forced_node() {
    let (founders, mut site) = ("--join $PEER1,$PEER2,$PEER3,$PEER4", Site::new());
    (1..=4).for_each(|node| site.start(node, founders));
    site.until(&at(1, "onefold status; onefold upgrade status | grep 'uses level [4-9]'"));
    site.must(&at(1, FILL));
    site.must(&at(1, "head -c 4194304 /dev/urandom >coded; onefold fs put coded /data/coded"));
    site.until("ls n1/chunks/8*.chunk n2/chunks/8*.chunk");
    lose_all(&mut site, "ONEFOLD_ENDPOINT=$PEER1");

    site.must("onefold node inspect n1 >seen; grep 'gives up node 2, 3, 4' seen");
    let said = start_ready(&mut site, 1, &format!("{FORCE} {founders}"));
    for words in ["gives up node 2, 3, 4", "  /data/coded", "disk add 1 FOLDER --take-over"] {
        assert!(said.contains(words), "{words}: {said}");
    }
    // Node 2 may have chunks that node 1 has never heard of, so new ones get numbers that are 2^32 greater.
    site.until(&at(1, "onefold fs put numbers /data/later"));
    site.until(
        "later=$(ls n1/chunks | grep '^0.*chunk$' | tail -n 1 | cut -c 1-16)
         coded=$(ls n2/chunks | grep '^8.*chunk$' | tail -n 1 | cut -c 2-12)
         test $((0x$later - 0x$coded)) -ge $((1 << 32))",
    );

    site.start(2, founders);
    site.until("grep '^error.*was removed.*disk add NODE FOLDER --take-over' n2.log");
    site.must(&at(1, "onefold disk add 1 $PWD/n2/chunks --take-over"));
    site.until(&at(1, "timeout 5 onefold fs cat /data/coded | cmp - coded"));
}

#[simulated]
#[test]
fn a_cluster_that_was_forced_twice_takes_the_disk_of_its_first_survivor() {
    let mut site = plain_three();
    site.must(&at(1, FILL));
    lose_all(&mut site, "ONEFOLD_ENDPOINT=$PEER1");
    start_ready(&mut site, 1, &format!("{FORCE} {FOUNDERS}"));
    start_ready(&mut site, 4, "--join $PEER1");
    site.until(&at(4, "onefold node list | grep '^ *4 .*active.*system default files team'"));
    lose_all(&mut site, "ONEFOLD_ENDPOINT=$PEER4");

    start_ready(&mut site, 4, &format!("{FORCE} --join $PEER1"));
    site.must(&at(4, "onefold disk add 4 $PWD/n1/chunks --take-over"));
    site.until(&at(4, IS_FILLED));
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_drain_that_meets_a_lost_chunk_says_so_and_ends() {
    let site = plain_three();
    site.must(&at(1, FILL));
    site.must("for file in n?/chunks/*.chunk; do printf rotten | dd of=$file bs=1 seek=300000 conv=notrunc; done");
    site.must(&at(1, "onefold fs scrub; sleep 20"));
    site.refuses(&at(2, "onefold node drain 1"), "no intact copy of 1");
    site.must(&at(2, "onefold node remove 1 --force"));
}

#[simulated]
#[test]
fn a_dry_run_names_keyspaces_although_system_has_no_majority() {
    let mut site = plain_three();
    site.must(&at(1, FILL));
    lose_all(&mut site, "ONEFOLD_ENDPOINT=$PEER1");
    site.start(1, FOUNDERS);
    site.until(&at(1, "(onefold node revive || true) | grep '^team would go on from node 1'"));
}
