//! The same random requests go to etcd and to Onefold, and the answers are compared.
//!
//! `ONEFOLD_TEST_ETCD` names another etcd than Debian's, and `ONEFOLD_TEST_SEED` another seed than 0.

use std::net::{SocketAddr, TcpListener};
use std::process::Stdio;
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio::process::Command;
use tokio::time::{sleep, timeout};

use crate::fixture::{LONG, Node};
use crate::http::send;

const REQUESTS: usize = 4000;
/// Fewer than twelve: up to there Go's sort keeps the order of equals.
const KEYS: [&str; 6] = ["\0", "a", "a/", "a/b", "b", "c"];

struct Generator {
    random: StdRng,
    revision: i64,
}

impl Generator {
    fn below(&mut self, end: i64) -> i64 {
        self.random.random_range(0..end)
    }

    fn key(&mut self) -> String {
        let key = KEYS[self.random.random_range(0..KEYS.len())];
        STANDARD.encode(if self.below(60) == 0 { "" } else { key })
    }

    fn value(&mut self, field: &str) -> Value {
        match field {
            "key" | "range_end" | "value" => self.key().into(),
            "lease" | "ID" => (1 + self.below(3)).into(),
            "limit" | "version" => (self.below(5) - 1).into(),
            "sort_order" => self.below(3).into(),
            "sort_target" => self.below(5).into(),
            _ if field.ends_with("revision") => (self.revision + 1 - self.below(12)).max(1).into(),
            _ => true.into(),
        }
    }

    /// A message with all of the first fields, and some of the others.
    fn message(&mut self, always: &str, sometimes: &str) -> Value {
        let chosen: Vec<_> = sometimes.split_whitespace().filter(|_| self.below(6) == 0).collect();
        always.split_whitespace().chain(chosen).map(|field| (field, self.value(field))).collect()
    }

    /// Its path, its name within a transaction, and its message.
    fn operation(&mut self) -> (&'static str, &'static str, Value) {
        let of_range = "limit revision sort_order sort_target serializable keys_only count_only \
            min_mod_revision max_mod_revision min_create_revision max_create_revision";
        match self.below(9) {
            0..3 => ("kv/put", "request_put", self.message("key value", "lease prev_kv")),
            3 => (
                "kv/put",
                "request_put",
                self.message("key", "value lease ignore_value ignore_lease"),
            ),
            4 => {
                ("kv/deleterange", "request_delete_range", self.message("key", "range_end prev_kv"))
            }
            5 => ("kv/range", "request_range", self.message("key", of_range)),
            _ => ("kv/range", "request_range", self.message("key range_end", of_range)),
        }
    }

    fn compare(&mut self) -> Value {
        let target = self.below(5) as usize;
        let field = ["version", "create_revision", "mod_revision", "value", "lease"][target];
        let mut compare = self.message(&format!("key {field}"), "range_end");
        (compare["target"], compare["result"]) = (target.into(), self.below(4).into());
        compare
    }

    fn txn(&mut self, may_nest: bool) -> Value {
        let compare: Value = (0..self.below(3)).map(|_| self.compare()).collect();
        let [success, failure]: [Value; 2] = [(); 2].map(|()| {
            let operations = (0..self.below(3)).map(|_| match self.operation() {
                _ if may_nest && self.below(6) == 0 => json!({ "request_txn": self.txn(false) }),
                (_, name, message) => json!({ name: message }),
            });
            operations.collect()
        });
        json!({ "compare": compare, "success": success, "failure": failure })
    }

    fn request(&mut self) -> (&'static str, Value) {
        match self.below(40) {
            0 => ("kv/compaction", self.message("revision physical", "")),
            1 => ("lease/revoke", self.message("ID", "")),
            2 => ("lease/timetolive", self.message("ID keys", "")),
            3..6 => ("lease/grant", json!({ "ID": self.value("ID"), "TTL": 100_000 })),
            6..18 => ("kv/txn", self.txn(true)),
            _ => {
                let (path, _, message) = self.operation();
                (path, message)
            }
        }
    }
}

/// An answer without what names the server or depends on time.
async fn ask(address: SocketAddr, path: &str, request: &Value) -> Value {
    let mut answer =
        send(address, "POST", &format!("/v3/{path}"), "", &request.to_string()).await.json();
    answer["header"] = answer["header"]["revision"].take();
    (answer["error"], answer["TTL"]) = (Value::Null, Value::Null);
    if let Some(keys) = answer["keys"].as_array_mut() {
        keys.sort_by_key(Value::to_string);
    }
    // etcd leaves the header of a nested transaction empty, and Onefold fills it in.
    let responses = answer["responses"].as_array_mut().into_iter().flatten();
    for nested in responses.filter_map(|response| response.get_mut("response_txn")) {
        nested["header"] = Value::Null;
    }
    if request.to_string().contains(r#""keys_only":true"#) {
        drop_leases(&mut answer);
    }
    answer
}

/// With `keys_only`, etcd 3.4 and Onefold name a key's lease; etcd 3.7 does not.
fn drop_leases(answer: &mut Value) {
    match answer {
        Value::Array(items) => items.iter_mut().for_each(drop_leases),
        Value::Object(fields) => {
            fields.remove("lease");
            fields.values_mut().for_each(drop_leases);
        }
        _ => {}
    }
}

#[tokio::test]
#[ignore = "slow: thousands of synced writes to two stores"]
async fn random_requests_get_the_answers_of_etcd() {
    let program = std::env::var("ONEFOLD_TEST_ETCD").ok();
    let Some(program) = program.or_else(|| onefold_untested::program("/usr/bin/etcd")) else {
        return;
    };
    let seed = std::env::var("ONEFOLD_TEST_SEED").map_or(0, |it| it.parse().expect("a number"));
    let (node, folder) = (Node::start().await, tempfile::tempdir().unwrap());
    let ports = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").unwrap());
    let [etcd, peer] = ports.map(|port| port.local_addr().unwrap());
    let flags = format!(
        "--listen-client-urls=http://{etcd} --advertise-client-urls=http://{etcd} --listen-peer-urls=http://{peer} \
         --initial-advertise-peer-urls=http://{peer} --initial-cluster=default=http://{peer}"
    );
    let mut command = Command::new(program);
    command.args(flags.split(' ')).current_dir(&folder).stderr(Stdio::null());
    let _etcd = command.kill_on_drop(true).spawn().unwrap();
    let listening = async {
        while TcpStream::connect(etcd).await.is_err() {
            sleep(Duration::from_millis(50)).await;
        }
    };
    timeout(LONG, listening).await.expect("etcd starts");

    let mut generator = Generator { random: StdRng::seed_from_u64(seed), revision: 1 };
    let mut differences = Vec::new();
    for number in 0..REQUESTS {
        let (path, request) = generator.request();
        let (theirs, ours) =
            tokio::join!(ask(etcd, path, &request), ask(node.address, path, &request));
        if let Some(revision) = theirs["header"].as_str() {
            generator.revision = revision.parse().unwrap();
        }
        if theirs != ours {
            differences.push(format!("{number} {path} {request}\n  etcd {theirs}\n  ours {ours}"));
        }
    }
    let first = differences[..differences.len().min(8)].join("\n");
    assert!(differences.is_empty(), "seed {seed}, {} differences:\n{first}", differences.len());
    assert!(generator.revision > REQUESTS as i64 / 10, "most requests were refused");
}
