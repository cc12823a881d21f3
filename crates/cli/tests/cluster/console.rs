//! What the console's page asks of a node, and what it is refused. `tests/console` has the page in a browser.

use std::io::{Read, Write};
use std::net::TcpStream;

use onefold_hypervisor::simulated;
use serde_json::{Value, json};

use crate::local_cluster::{LocalCluster, TIMEOUT};

struct Answer {
    status: u16,
    head: String,
    body: String,
}

impl Answer {
    fn header(&self, name: &str) -> &str {
        let found = self.head.lines().find_map(|it| it.strip_prefix(name)?.strip_prefix(": "));
        found.unwrap_or_default()
    }

    #[track_caller]
    fn ok(self) -> Self {
        assert!((200..300).contains(&self.status), "{}\n{}", self.head, self.body);
        self
    }

    #[track_caller]
    fn json(self) -> Value {
        serde_json::from_str(&self.ok().body).expect("JSON")
    }

    #[track_caller]
    fn is(&self, status: u16, words: &str) {
        assert!(self.status == status && self.body.contains(words), "{}\n{}", self.head, self.body);
    }
}

/// Where it asks, and the headers that it sends.
#[derive(Clone)]
struct Browser {
    address: String,
    headers: Vec<(&'static str, String)>,
}

impl Browser {
    fn new(cluster: &LocalCluster) -> Self {
        let address = cluster.nodes[0].http.clone();
        Self { headers: Vec::new(), address: address.clone() }
            .with("host", &address)
            .with("content-type", "application/json")
    }

    fn with(&self, name: &'static str, value: &str) -> Self {
        let mut changed = self.clone();
        changed.headers.retain(|it| it.0 != name);
        changed.headers.push((name, value.to_owned()));
        changed
    }

    /// As through a load balancer.
    fn at(&self, cluster: &LocalCluster, place: usize) -> Self {
        Self { address: cluster.nodes[place].http.clone(), ..self.clone() }
    }

    fn send(&self, method: &str, path: &str, body: &str) -> Answer {
        let mut request = format!("{method} {path} HTTP/1.0\r\ncontent-length: {}\r\n", body.len());
        request.extend(self.headers.iter().map(|(name, value)| format!("{name}: {value}\r\n")));
        let mut stream = TcpStream::connect(&self.address).expect("the port is open");
        stream.set_read_timeout(Some(TIMEOUT)).expect("a socket");
        stream.write_all(format!("{request}\r\n{body}").as_bytes()).expect("it is sent");
        let mut text = String::new();
        stream.read_to_string(&mut text).expect("an answer");
        let (head, body) = text.split_once("\r\n\r\n").expect("a head");
        Answer {
            status: head[9..12].parse().expect("a status"),
            head: head.into(),
            body: body.into(),
        }
    }

    fn get(&self, path: &str) -> Answer {
        self.send("GET", path, "")
    }

    fn post(&self, path: &str, body: Value) -> Answer {
        self.send("POST", &format!("/api/{path}"), &body.to_string())
    }

    #[track_caller]
    fn signed_in(&self, shown: Value) -> Self {
        let answer = self.post("session", shown).ok();
        let (cookie, attributes) = answer.header("set-cookie").split_once(';').expect("a cookie");
        assert!(attributes.contains("HttpOnly; SameSite=Strict"), "{attributes}");
        let with_cookie = self.with("cookie", &format!("other=1; {cookie}"));
        with_cookie.with("onefold-proof", answer.json()["proof"].as_str().expect("a proof"))
    }
}

fn key(name: &str) -> Value {
    json!({ "key": { "access_key": name, "secret_key": format!("{name}-secret") } })
}

fn link(cluster: &LocalCluster) -> Value {
    json!({ "link": cluster.must(&["console"]).trim().split_once("/#link=").expect("a link").1 })
}

fn run(cluster: &LocalCluster, commands: &[&str]) {
    for command in commands {
        cluster.must(&Vec::from_iter(command.split(' ')));
    }
}

#[simulated]
#[test]
fn a_session_holds_at_every_node_until_it_ends_and_needs_no_majority() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let stranger = Browser::new(&cluster);
    let page = stranger.get("/").ok();
    assert!(page.header("content-security-policy").contains("script-src 'self';"));
    stranger.with("if-none-match", page.header("etag")).get("/").is(304, "");
    stranger.get("/page/../Cargo.toml").is(404, "no such page");
    stranger.post("call/health", json!(null)).is(401, "sign in");
    stranger.get("/api/ports").is(401, "sign in");
    stranger.post("session", key("nobody")).is(401, "wrong");
    stranger.post("session", json!({ "link": "9.x" })).is(401, "onefold console");
    stranger.post("session", json!([])).is(400, "not understood");

    // What pages of other sites can make a browser send.
    stranger.with("host", "rebound.example").post("session", key("onefold")).is(421, "--tls-name");
    stranger.with("host", "rebound.example").get("/livez").is(200, "ok");
    stranger.with("content-type", "text/plain").post("session", key("onefold")).is(415, "json");
    stranger
        .with("sec-fetch-site", "same-site")
        .post("session", key("onefold"))
        .is(403, "own page");

    let once = link(&cluster);
    let root = stranger.at(&cluster, 1).signed_in(once.clone());
    stranger.post("session", once).is(401, "used already");
    let other = stranger.signed_in(key("onefold"));
    for place in 0..3 {
        assert_eq!(root.at(&cluster, place).get("/api/session").json()["role"], "admin");
    }
    let half = |it: &Browser| it.headers.last().expect("a proof").1.clone();
    root.with("onefold-proof", "").get("/api/session").is(401, "sign in");
    root.with("onefold-proof", &half(&other)).get("/api/session").is(401, "sign in");
    root.with("cookie", "").get("/api/session").is(401, "sign in");
    root.post("call/node.join", json!(null)).is(404, "no such");

    other.send("DELETE", "/api/session", "").ok();
    other.get("/api/session").is(401, "has ended");
    cluster.wait_for("the end at another node", |it| {
        other.at(it, 2).get("/api/session").status == 401
    });

    cluster.wait_for("a chart", |_| {
        let chart = root.post("call/console.history", json!({ "seconds": 900 })).json();
        chart["points"][0]["used_bytes"].as_u64().is_some_and(|it| it > 0)
    });

    cluster.wait_for("each node's processor and memory", |_| {
        let health = root.post("call/health", json!(null)).json();
        let nodes = health["status"]["nodes"].as_array().expect("nodes");
        nodes.iter().all(|node| {
            node["processor"]["cores"].as_u64() > Some(0)
                && node["memory"]["budget_bytes"].as_u64() > Some(0)
        })
    });

    cluster.act("kill", 2);
    cluster.act("kill", 3);
    for shown in [link(&cluster), key("onefold")] {
        let health = stranger.signed_in(shown).post("call/health", json!(null)).json();
        assert_eq!(health["findings"][0]["severity"], "failure", "{health}");
    }
}

#[simulated]
#[test]
fn users_get_what_their_commands_would_and_their_files_run_nowhere() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut cluster = LocalCluster::start(folder.path(), 1);
    run(
        &cluster,
        &[
            "user add ann",
            "user grant ann own:bucket/ann-* read:keyspace/default",
            "s3 key create --user ann --access-key ann --secret-key ann-secret",
            "s3 key create --user ann --access-key less --secret-key less-secret --read-only --bucket ann-data",
            "s3 key create --access-key files --secret-key files-secret",
            "fs mkdir /other",
            "kv put a 1",
        ],
    );
    let stranger = Browser::new(&cluster);
    let [root, ann, less, files] =
        ["onefold", "ann", "less", "files"].map(|it| stranger.signed_in(key(it)));

    let file = "/api/s3?bucket=ann-data&key=a/../%3Cb%3E%0D%0A%E2%80%AE.html";
    ann.send("PUT", "/api/s3?bucket=ann-data", "").ok();
    ann.with("content-type", "text/html").send("PUT", file, "<script>1</script>").ok();
    let got = less.get(&format!("{file}&as=text/html&response-content-type=text/html")).ok();
    assert_eq!(
        (&*got.body, got.header("content-type")),
        ("<script>1</script>", "application/octet-stream")
    );
    assert_eq!(got.header("content-disposition"), "attachment; filename*=UTF-8''%3Cb%3E___.html");
    assert!(got.header("content-security-policy").contains("sandbox"));
    less.send("DELETE", file, "").is(403, "AccessDenied");
    ann.get("/api/s3?bucket=other&list-type=2").is(403, "AccessDenied");
    ann.get("/api/s3?bucket=ann-data/../other").is(400, "");
    files.get("/api/s3?bucket=other&list-type=2").ok();
    for limited in [&less, &files] {
        limited.post("call/keyspace.list", json!(null)).is(403, "only for files");
    }

    assert_eq!(
        ann.post("call/files.buckets", json!(null)).json().as_array().map(Vec::len),
        Some(1)
    );
    ann.post("call/health", json!(null)).is(403, "role member");
    ann.post("call/console.history", json!({ "seconds": 1 })).is(403, "role member");
    ann.post("call/mapreduce.status", json!(1)).is(403, "has no job");
    root.post("call/mapreduce.status", json!(1)).is(404, "job-000001");
    ann.post("call/mapreduce.timeline", json!(1)).is(403, "has no job");
    ann.post("call/mapreduce.describe", json!(1)).is(403, "has no job");
    ann.post("call/user.remove", json!("ann")).is(403, "role member");
    let quota = json!({ "files": 7, "bytes": null });
    ann.post("call/files.set_quota", json!(["ann-data", quota])).is(400, "role member");
    assert_eq!(
        ann.post("call/files.bucket", json!("ann-data")).json()["quota"]["files"],
        json!(null)
    );
    root.post("call/files.set_quota", json!(["ann-data", quota])).ok();
    assert_eq!(ann.post("call/files.bucket", json!("ann-data")).json()["quota"], quota);
    root.post("call/files.set_quota", json!(["absent", quota])).is(404, "no bucket");
    root.post("call/files.set_quota", json!(["other", { "files": -1 }])).is(400, "not understood");
    let ports = files.get("/api/ports").json();
    assert_eq!(ports["s3"]["address"], cluster.nodes[0].s3);
    assert_eq!(ports["s3"]["issuer"], json!(null));
    let seen = ann.post("kv/get", json!({ "keyspace": "default", "key": "YQ==" })).json();
    let put = json!({ "keyspace": "default", "key": "YQ==", "value": "Mg==", "revision": seen["revision"] });
    ann.post("kv/put", put.clone()).is(403, "");
    root.post("kv/put", put.clone()).ok();
    root.post("kv/put", put).is(409, "meanwhile");
    let watch = json!({ "keyspace": "default", "revision": seen["revision"] });
    assert_eq!(ann.post("kv/watch", watch).json()["events"][1]["value"], "Mg==");

    let share = |key: &str, seconds: u64| {
        ann.post("share", json!([{ "bucket": "ann-data", "key": key }, seconds]))
    };
    share("", 60).is(400, "one file");
    share("a", u64::MAX).is(400, "a week");
    let [brief, long] = [1, 600].map(|seconds| {
        share("a/../<b>\r\n\u{202e}.html", seconds).json()["path"]
            .as_str()
            .expect("a path")
            .to_owned()
    });
    stranger.get(&long).is(200, "<script>");
    stranger.send("PUT", &long, "").is(405, "only be read");
    stranger.get(&long[..long.len() - 2]).is(410, "has ended");
    cluster.wait_for("the link's end", |_| stranger.get(&brief).status == 410);

    root.post("call/rights.change", json!([{ "user": "ann" }, { "revoke": ["own:bucket/ann-*"] }]))
        .ok();
    ann.get(file).is(403, "AccessDenied");
    stranger.get(&long).is(410, "not shared any more");
    root.post("call/user.remove", json!("ann")).ok();
    run(
        &cluster,
        &["user add ann", "s3 key create --access-key files --secret-key another-secret"],
    );
    for ended in [&ann, &less, &files] {
        ended.get("/api/session").is(401, "has ended");
    }
}

#[test]
fn a_job_that_has_failed_has_no_running_tasks() {
    let folder = tempfile::tempdir().expect("a folder");
    let cluster = LocalCluster::start(folder.path(), 1);
    let input = folder.path().join("input");
    std::fs::write(&input, "slow\nbad\n").expect("a file");
    cluster.must(&["fs", "mkdir", "/texts"]);
    cluster.must(&["fs", "put", input.to_str().expect("a name"), "/texts/in"]);
    let mut job =
        Vec::from_iter("mr run --lines-per-map 1 --input /texts/in --output /texts/out".split(' '));
    job.extend(["--mapper", "if grep -q slow; then sleep 20; fi; exit 3"]);
    assert!(!cluster.run(&job).status.success());

    let root = Browser::new(&cluster).signed_in(key("onefold"));
    let state = root.post("call/mapreduce.status", json!(1)).json();
    assert_eq!(state["summary"]["phase"], "Failed");
    assert_eq!(state["summary"]["maps"]["running"], 0);
}
