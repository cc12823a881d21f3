//! Events of buckets reach webhooks in order, whatever happens to the nodes and to the receivers.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpListener;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use onefold_hypervisor::simulated;
use serde_json::Value;

use crate::encrypted::has;
use crate::encrypted::site::Site;
use crate::images::refuses;
use crate::local_cluster::LocalCluster;
use crate::namespace_groups::{places, with_groups};
use crate::readme::must;
use crate::standby::{caught_up, follow, record_level, until};

/// `subscribe URL WEBHOOK…` sets the rules of a bucket. `add NAME` adds a webhook at the receiver's path of that name.
const FUNCTIONS: &str = r#"
    s3() {
        /usr/bin/curl -sSN --fail-with-body --aws-sigv4 aws:amz:us-east-1:s3 -u ${key:-onefold:onefold-secret} \
            -H x-amz-content-sha256:UNSIGNED-PAYLOAD ${ca:+--cacert $ca} "$@"
    }
    subscribe() {
        rules=; for name in "${@:2}"; do
            rules+="<QueueConfiguration><Queue>arn:aws:sqs:::$name</Queue><Event>s3:ObjectCreated:*</Event>"
            rules+="<Event>s3:ObjectRemoved:*</Event></QueueConfiguration>"
        done
        s3 -X PUT "$1?notification=" -d "<NotificationConfiguration>$rules</NotificationConfiguration>" >&2
    }
    add() { onefold s3 webhook add $1 http://127.0.0.1:$(<port)/$1 "${@:2}"; }
    put() { for name in "$@"; do onefold fs put port /data/$name; done; };"#;

/// `clients/webhook.py`, and the folder that it shares with the test's commands.
struct Receiver {
    process: Child,
    folder: PathBuf,
}

impl Receiver {
    fn start(folder: &Path, certificate: Option<&str>) -> Option<Self> {
        if !has(&["curl", "python3"]) {
            return None;
        }
        let mut command = Command::new("/usr/bin/python3");
        command.args(["-c", include_str!("clients/webhook.py")]).args(certificate);
        command.current_dir(folder).stdin(Stdio::piped()).stdout(Stdio::piped());
        let process = command.spawn().expect("Python starts");
        let mut receiver = Self { process, folder: folder.to_owned() };
        let output = receiver.process.stdout.as_mut().expect("a pipe");
        output.read_exact(&mut [0]).expect("the receiver listens");
        Some(receiver)
    }

    fn run(&self, cluster: &LocalCluster, commands: &str) {
        let bucket = format!("http://{}/data", cluster.nodes[0].s3);
        must(cluster, &self.folder, &format!("{FUNCTIONS} data={bucket}; {commands}"));
    }

    /// The records that a webhook has got, each in the place of its first arrival.
    fn got(&self, webhook: &str) -> Vec<String> {
        let text = std::fs::read_to_string(self.folder.join(format!("{webhook}.got")));
        let text = text.unwrap_or_default().replace("ObjectCreated:Put ", "");
        let mut seen = BTreeSet::new();
        text.lines().filter(|line| seen.insert(*line)).map(str::to_owned).collect()
    }

    #[track_caller]
    fn expect(&self, cluster: &mut LocalCluster, webhook: &str, expected: &[&str]) {
        let last = *expected.last().expect("a record");
        cluster.wait_for(last, |_| self.got(webhook).iter().any(|record| record == last));
        assert_eq!(self.got(webhook), expected);
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        // This closes its standard input.
        let _ = self.process.wait();
    }
}

fn sending_node(cluster: &mut LocalCluster) -> u64 {
    let mut node = None;
    cluster.wait_for("a sender", |cluster| {
        let output = cluster.run(&["s3", "webhook", "status", "--output=json"]);
        let listed: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
        node = listed[0]["node"].as_u64();
        node.is_some()
    });
    node.expect("it was found")
}

/// Only once: a group does not take a bucket back that has just left it.
fn move_bucket(cluster: &mut LocalCluster) {
    let group = if places(cluster)["data"] == "files/1" { "files/2" } else { "files/1" };
    cluster.wait_for("the move", |cluster| {
        cluster.run(&["fs", "groups", "--move", "/data", "--to", group]).status.success()
    });
}

/// Accepts one request, and returns its first record.
fn accept_record(listener: &TcpListener) -> Value {
    let (mut stream, _) = listener.accept().expect("a node connects");
    let mut request = BufReader::new(&stream);
    let head = request.by_ref().lines().map_while(Result::ok);
    head.take_while(|line| !line.is_empty()).count();
    let mut bodies = serde_json::Deserializer::from_reader(request).into_iter::<Value>();
    let body = bodies.next().expect("a body").expect("it is JSON");
    stream.write_all(b"HTTP/1.1 204 OK\r\nconnection: close\r\n\r\n").expect("the node waits");
    body["Records"][0].clone()
}

fn accept_event(listener: &TcpListener) -> String {
    accept_record(listener)["s3"]["object"]["key"].as_str().expect("a key").to_owned()
}

#[simulated]
#[test]
fn another_node_sends_the_events_when_their_sender_dies() {
    if !has(&["curl"]) {
        return;
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = listener.local_addr().expect("it is bound").port();
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let bucket = format!("http://{}/data", cluster.nodes[0].s3);
    let commands =
        format!("echo {port} >port; s3 -X PUT {bucket}; add hook; subscribe {bucket} hook");
    must(&cluster, folder.path(), &format!("{FUNCTIONS} {commands}; put before"));
    assert_eq!(accept_event(&listener), "before");

    let sender = sending_node(&mut cluster);
    cluster.act("kill", sender);
    must(&cluster, folder.path(), &format!("{FUNCTIONS} put after"));
    // The last event before a failover may come again.
    let mut keys = std::iter::repeat_with(|| accept_event(&listener));
    assert_eq!(keys.find(|key| key != "before").as_deref(), Some("after"));
}

#[simulated]
#[test]
fn a_receiver_that_was_down_hears_of_a_gap_although_its_announcement_was_skipped() {
    if !has(&["curl"]) {
        return;
    }
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let mut cluster = LocalCluster::start(here, 1);
    let port = cluster.base_port() + 60;
    let bucket = format!("http://{}/data", cluster.nodes[0].s3);
    let commands =
        format!("echo {port} >port; s3 -X PUT {bucket}; add hook; subscribe {bucket} hook");
    must(&cluster, here, &format!("{FUNCTIONS} {commands}; put lost"));
    let worker = "onefold status --workers | grep event-delivery | grep";
    until(&mut cluster, here, &format!("{worker} failing >shown; absent lost shown"));

    for record in ["lost", "onefold:Gap"] {
        until(&mut cluster, here, &format!("onefold s3 webhook status | grep {record}"));
        cluster.must(&["s3", "webhook", "skip", "hook", "data"]);
    }
    until(&mut cluster, here, &format!("{worker} idle"));
    must(&cluster, here, "sleep 5");
    let listener = TcpListener::bind(("127.0.0.1", port)).expect("the port is free");
    must(&cluster, here, &format!("{FUNCTIONS} put later"));
    assert_eq!(accept_event(&listener), "later");
    assert_eq!(accept_record(&listener)["gapCause"], "skipped");
}

#[test]
fn a_bucket_is_deleted_only_after_its_last_event() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let Some(receiver) = Receiver::start(here, None) else { return };
    let mut cluster = with_groups(here, 1, 2);
    receiver.run(
        &cluster,
        "onefold fs mkdir /data; add down; touch down.refuses; subscribe $data down; put a",
    );
    refuses(&cluster, here, "onefold fs rm -r /data", "has not yet received all events");
    receiver.run(&cluster, "rm down.refuses");
    until(&mut cluster, here, "onefold fs rm -r /data");
    assert_eq!(receiver.got("down")[..2], ["a", "ObjectRemoved:Delete a"]);
}

#[test]
fn an_event_says_what_the_user_did() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let Some(receiver) = Receiver::start(here, None) else { return };
    let mut cluster = LocalCluster::start(here, 1);
    let create = r#"onefold fs mkdir /data
        s3 -X PUT "$data?notification=" -d '<NotificationConfiguration><QueueConfiguration>
            <Queue>arn:minio:sqs::details:webhook</Queue><Event>s3:ObjectCreated:*</Event>
            <Event>s3:ObjectRemoved:*</Event></QueueConfiguration></NotificationConfiguration>'"#;
    receiver.run(
        &cluster,
        &format!(
            "add details; {create}; echo | onefold fs put - /data/first; onefold fs rm /data/first; onefold fs rm -r /data"
        ),
    );
    receiver.run(
        &cluster,
        &format!(
            r#"{create}
            for status in Enabled Suspended; do
                s3 -X PUT "$data?versioning=" -d "<VersioningConfiguration><Status>$status</Status></VersioningConfiguration>"
            done
            s3 -X DELETE $data/a; s3 -X PUT $data/a -d x -H content-type:image/png -H x-amz-meta-album:spring
            s3 -X PUT $data/b -H x-amz-copy-source:data/a -H x-amz-server-side-encryption:AES256
            s3 -X PUT "$data?policy=" -d '{{"Statement": {{"Effect": "Allow", "Principal": "*",
                "Action": "s3:PutObject", "Resource": "arn:aws:s3:::data/*"}}}}'
            /usr/bin/curl -sSf $data -F key=form -F content-type=text/plain -F file=@port"#
        ),
    );
    let expected = [
        "s3:first 0.0.0.0",
        "s3:ObjectRemoved:Delete first 0.0.0.0",
        "s3:ObjectRemoved:DeleteMarkerCreated a 127.0.0.1",
        "s3:a 127.0.0.1 spring image/png",
        "s3:ObjectCreated:Copy b 127.0.0.1 spring image/png",
        "s3:ObjectCreated:Post form 127.0.0.1 text/plain",
    ];
    receiver.expect(&mut cluster, "details", &expected);
    receiver.run(&cluster, "LC_ALL=C sort --check sequencers");
}

#[test]
fn events_outlast_an_outage_a_move_of_their_bucket_and_the_death_of_its_leader() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let Some(receiver) = Receiver::start(here, None) else { return };
    let mut cluster = with_groups(here, 3, 2);
    receiver.run(&cluster, "onefold rebalance pause; onefold fs mkdir /data; put before");
    receiver.run(
        &cluster,
        "add up; add down --batch 2; add hangs; touch down.refuses; subscribe $data up down hangs; put c b",
    );
    receiver.expect(&mut cluster, "up", &["c", "b"]);

    move_bucket(&mut cluster);
    receiver.run(&cluster, "put a");
    receiver.expect(&mut cluster, "up", &["c", "b", "a"]);
    let leader = sending_node(&mut cluster);
    let other = &cluster.nodes.iter().find(|node| node.id != leader).expect("a node").peer;
    let skip = format!("onefold --endpoint {other} s3 webhook skip hangs data --all");
    until(&mut cluster, here, &skip);
    cluster.act("kill", leader);
    cluster.must(&["fs", "rm", "/data/b"]);
    let all = ["c", "b", "a", "ObjectRemoved:Delete b"];
    receiver.expect(&mut cluster, "up", &all);

    assert!(receiver.got("down").is_empty());
    receiver.run(&cluster, "rm down.refuses");
    receiver.expect(&mut cluster, "down", &all);
    let port = std::fs::read_to_string(here.join("port")).expect("the receiver wrote it");
    let url = format!("http://127.0.0.1:{port}/repaired");
    cluster.must(&["s3", "webhook", "add", "hangs", &url, "--replace"]);
    receiver.expect(&mut cluster, "repaired", &["onefold:Gap skipped", "ObjectRemoved:Delete b"]);
}

#[test]
fn a_refused_record_holds_up_its_webhook_until_it_is_skipped() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let here = folder.path();
    let Some(receiver) = Receiver::start(here, None) else { return };
    let mut cluster = LocalCluster::start(here, 1);
    receiver.run(
        &cluster,
        "onefold fs mkdir /data; add picky --batch 9; add redirects; subscribe $data picky redirects
         echo poison >picky.refuses; put a poison b",
    );
    let doctor = "{ onefold doctor || true; } | grep";
    until(&mut cluster, here, &format!("{doctor} 'poison.*500.*webhook skip picky data'"));
    until(&mut cluster, here, &format!("{doctor} 'redirects.*307'"));
    assert_eq!(receiver.got("picky"), ["a"]);
    assert!(receiver.got("elsewhere").is_empty());

    cluster.must(&["s3", "webhook", "skip", "picky", "data"]);
    receiver.expect(&mut cluster, "picky", &["a", "onefold:Gap skipped", "b"]);
    until(&mut cluster, here, &format!("{doctor} 'picky has missed events'"));
    until(&mut cluster, here, "onefold status | grep 'webhooks: 2, backlog 3'");
    let metrics = format!("/usr/bin/curl -s http://{}/metrics", cluster.nodes[0].http);
    must(&cluster, here, &format!("{metrics} | grep 'backlog_changes.*redirects.* 3$'"));

    for (command, words) in [
        ("onefold s3 webhook skip picky data", "is held up"),
        ("onefold s3 webhook skip picky other", "no node"),
        ("onefold s3 webhook remove other", "there is no webhook"),
        ("onefold s3 webhook add new 127.0.0.1:$(<port)", "URL is malformed"),
        ("onefold s3 webhook add new http://a:b@127.0.0.1:$(<port)", "--token-file"),
        ("add picky", "--replace"),
        ("add a:b", "letters, digits"),
        ("add new --batch 0", "1 to 250"),
        ("add new --buckets '*s'", "matches no bucket"),
        ("add new --ca-bundle port", "needs a URL with https"),
        ("add new --token-file picky.got", "one line"),
    ] {
        refuses(&cluster, here, &format!("{FUNCTIONS} {command}"), words);
    }
}

#[test]
fn copies_of_a_cluster_send_nothing_of_what_they_have_loaded() {
    let folders = [(); 3].map(|()| tempfile::tempdir().expect("a temporary folder"));
    let here = folders[0].path();
    let Some(receiver) = Receiver::start(here, None) else { return };
    let [mut primary, mut standby, mut restored] =
        folders.each_ref().map(|folder| LocalCluster::start(folder.path(), 1));
    receiver.run(
        &primary,
        "onefold fs mkdir /data; add hook; subscribe $data hook; put old; onefold backup create $PWD/backups
         onefold backup restore $PWD/backups --path /data --to data-copy; onefold fs put port /data-copy/copied
         s3 $data-copy?notification= >rules; absent Queue rules",
    );
    let add_own = "onefold s3 webhook add hook http://127.0.0.1:$(<port)";

    receiver.run(&restored, "onefold backup restore $PWD/backups; put drill");
    until(&mut restored, here, "{ onefold doctor || true; } | grep 'names the webhook hook'");
    receiver.run(&restored, &format!("{add_own}/restored"));
    receiver.expect(&mut restored, "restored", &["onefold:Gap restored", "drill"]);

    receiver.run(&standby, &format!("{}; {add_own}/standby", follow(&primary, "")));
    receiver.run(&primary, "put new");
    receiver.expect(&mut primary, "hook", &["old", "new"]);
    caught_up(&mut standby, here);
    until(&mut standby, here, "onefold status | grep 'webhooks: 1, backlog 0'");
    assert!(receiver.got("standby").is_empty());
    receiver.run(&standby, "onefold standby promote --force; put promoted");
    receiver.expect(&mut standby, "standby", &["onefold:Gap restored", "promoted"]);
}

#[simulated]
#[test]
fn a_primary_that_gives_way_sends_none_of_its_backlog() {
    if !has(&["curl"]) {
        return;
    }
    let folders = [(); 2].map(|()| tempfile::tempdir().expect("a temporary folder"));
    let here = folders[0].path();
    let [mut first, mut second] =
        folders.each_ref().map(|folder| LocalCluster::start(folder.path(), 1));
    let port = first.base_port() + 60;
    let bucket = format!("http://{}/data", first.nodes[0].s3);
    let commands =
        format!("echo {port} >port; s3 -X PUT {bucket}; add hook; subscribe {bucket} hook");
    must(&first, here, &format!("{FUNCTIONS} {commands}; put unsent"));
    must(&second, here, &follow(&first, ""));
    caught_up(&mut second, here);

    must(&second, here, "onefold standby switch");
    until(&mut first, here, "onefold status | grep 'webhooks: 1, backlog 0'");
    let listener = TcpListener::bind(("127.0.0.1", port)).expect("the port is free");
    caught_up(&mut first, here);
    must(&first, here, &format!("{FUNCTIONS} onefold standby switch; put later"));
    assert_eq!(accept_record(&listener)["gapCause"], "restored");
    assert_eq!(accept_event(&listener), "later");
}

#[test]
fn a_forced_cluster_calls_nobody_until_its_webhooks_are_added_again() {
    let mut site = Site::new();
    let Some(receiver) = Receiver::start(&site.path(""), None) else { return };
    let shell = format!("{FUNCTIONS} export ONEFOLD_ENDPOINT=$PEER1; data=http://$S31/data;");
    for node in 1..=3 {
        site.start(node, "--join $PEER1,$PEER2,$PEER3");
    }
    site.until("grep 'is ready' n1.log");
    site.until(&format!(
        "{shell} onefold s3 key create --access-key anna --secret-key anna-secret"
    ));
    let shell = format!("{shell} key=anna:anna-secret;");
    site.must(&format!(
        "{shell} onefold fs mkdir /data; add who; subscribe $data who; s3 -X PUT $data/a -d x"
    ));
    site.until("grep 'Put a anna' who.got");

    for node in 1..=3 {
        site.kill(node);
    }
    site.start(1, "--force-new-cluster");
    site.until(&format!("{shell} put forced"));
    site.until(&format!("{shell} {{ onefold doctor || true; }} | grep 'names the webhook who'"));
    assert_eq!(receiver.got("who"), ["a anna"]);
    site.must(&format!("{shell} add who"));
    site.until("grep 'Put forced' who.got");
}

#[test]
fn a_user_with_one_bucket_gets_events_over_tls_and_no_token_is_shown() {
    if !has(&["openssl"]) {
        return;
    }
    let mut site = Site::new();
    site.must(
        "for name in right wrong; do
             openssl req -x509 -newkey ed25519 -nodes -keyout $name.key -out $name.pem -subj /CN=$name \
                 -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
         done; cat right.pem right.key >served.pem",
    );
    let Some(_receiver) = Receiver::start(&site.path(""), Some("served.pem")) else { return };
    site.start(1, "--tls");
    site.until("grep 'is ready' n1.log");
    let anna = format!("{FUNCTIONS} key=anna:anna-secret ca=n1/tls/ca.pem data=https://$S31/data;");
    let add =
        "onefold s3 webhook add hook https://127.0.0.1:$(<port)/hook --token-file token --replace";
    site.must(&format!(
        "{anna} onefold fs mkdir /data; onefold user add anna --role member; onefold user grant anna own:bucket/data
         onefold s3 key create --user anna --access-key anna --secret-key anna-secret
         echo hunter2 >token; {add} --ca-bundle wrong.pem --buckets 'da*'; add foreign --buckets other
         subscribe $data hook; put a"
    ));
    site.refuses(&format!("{anna} subscribe $data foreign"), "for this bucket");
    site.until("onefold s3 webhook status | grep certificate");
    site.must(&format!("{add} --ca-bundle right.pem"));
    site.until("grep 'Put a Bearer hunter2' hook.got");
    site.must(
        "onefold s3 webhook list --output json >shown; cat n1.log n1/audit/* >>shown
         grep 's3.webhook_add.*127.0.0.1' shown; absent hunter2 shown",
    );

    // A listener's stream ends with its user's grant, and with its key.
    for revocation in ["user revoke anna own:bucket/data", "s3 key remove anna"] {
        site.must(&format!(
            r#"{anna} onefold user grant anna own:bucket/data; : >heard
               s3 -m 120 "$data?events=s3%3AObjectCreated%3A%2A" >heard &
               until grep seen heard; do kill -0 $!; put seen; done
               onefold {revocation}; put hidden; wait $!; absent hidden heard"#
        ));
    }
}

#[simulated]
#[tokio::test(flavor = "multi_thread")]
async fn below_level_4_only_the_empty_configuration_is_taken() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let Some(receiver) = Receiver::start(folder.path(), None) else { return };
    let mut cluster = LocalCluster::start(folder.path(), 1);
    record_level(&cluster, "3").await;
    cluster.act("stop", 1);
    cluster.act("start", 1);
    until(&mut cluster, folder.path(), "onefold upgrade status | grep 'uses level 3'");
    receiver.run(
        &cluster,
        "onefold fs mkdir /data; subscribe $data; s3 $data?notification=
         fails add hook 2>said; grep 'upgrade finish' said
         fails subscribe $data hook 2>said; grep 'upgrade finish' said
         onefold upgrade finish; add hook; subscribe $data hook; put a",
    );
    receiver.expect(&mut cluster, "hook", &["a"]);
}
