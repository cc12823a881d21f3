//! Services outlive the machines that they run on.

use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::{Duration, Instant};

use onefold_hypervisor::{Machine, Order, simulated};
use serde_json::Value;

use crate::encrypted::site::Site;
use crate::local_cluster::{LocalCluster, TIMEOUT, free_base_port};

pub const COUNTER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/modules/counter.wat");
const READER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cluster/modules/reader.wat");

/// A service of a cluster.
struct Service<'a> {
    cluster: &'a mut LocalCluster,
    name: &'static str,
}

impl<'a> Service<'a> {
    fn deploy(cluster: &'a mut LocalCluster, name: &'static str, arguments: &[&str]) -> Self {
        let port = (cluster.base_port() + 60).to_string();
        let deploy = ["service", "deploy", "--name", name, "--port", &port];
        cluster.must(&[&deploy, arguments].concat());
        let mut service = Self { cluster, name };
        service.wait_for_backup();
        service
    }

    fn status(&self) -> Value {
        let output = self.cluster.run(&["service", "status", self.name, "--output", "json"]);
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    fn wait_for_backup(&mut self) {
        let name = self.name;
        self.cluster.wait_for("a backup", |cluster| {
            let output = cluster.run(&["service", "status", name, "--output", "json"]);
            let status: Value = serde_json::from_slice(&output.stdout).unwrap_or_default();
            status["state"] == "protected"
        });
    }

    /// Asks at a node, as long as it takes; says what the service answered.
    fn ask(&self, node: u64, body: &str) -> String {
        let give_up = Instant::now() + TIMEOUT;
        loop {
            let status = self.status();
            let mut endpoints = status["endpoints"].as_array().into_iter().flatten();
            let endpoint = endpoints.find(|endpoint| endpoint["node"] == node);
            if let Some(address) = endpoint.and_then(|it| it["address"].as_str()) {
                return ask(address, body);
            }
            assert!(Instant::now() < give_up, "it is not served at node {node}: {status}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    fn counts(&self, node: u64, expected: u64) {
        assert_eq!(self.ask(node, ""), format!("{expected}\n"), "{}", self.status());
    }
}

/// One request; what did not come back is asked again under the same key.
pub fn ask(address: &str, body: &str) -> String {
    static ASKED: std::sync::atomic::AtomicU64 = std::sync::atomic::AtomicU64::new(0);
    let number = ASKED.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
    let request = format!(
        "POST / HTTP/1.1\r\nhost: {address}\r\nidempotency-key: test-{number}\r\n\
         connection: close\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    let give_up = Instant::now() + TIMEOUT;
    loop {
        let mut answer = String::new();
        let asked = TcpStream::connect(address).and_then(|mut stream| {
            stream.set_read_timeout(Some(Duration::from_secs(40)))?;
            stream.write_all(request.as_bytes())?;
            stream.read_to_string(&mut answer)
        });
        if let (Ok(_), true) = (&asked, answer.starts_with("HTTP/1.1 200")) {
            return answer.split_once("\r\n\r\n").expect("a whole answer").1.to_owned();
        }
        assert!(Instant::now() < give_up, "{asked:?}: {answer}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

pub fn node(status: &Value, role: &str) -> u64 {
    status[role].as_u64().unwrap_or_else(|| panic!("no {role}: {status}"))
}

#[simulated]
#[test]
fn a_service_goes_on_where_it_was_when_its_primary_is_killed() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let mut service = Service::deploy(&mut cluster, "tally", &[COUNTER]);
    let mut expected = 0;
    for _ in 0..3 {
        let status = service.status();
        let (primary, backup) = (node(&status, "primary"), node(&status, "backup"));
        let third = 6 - primary - backup;
        for node in [primary, backup, third] {
            expected += 1;
            service.counts(node, expected);
        }
        service.cluster.act("kill", primary);
        expected += 1;
        service.counts(third, expected);
        service.cluster.act("start", primary);
        service.wait_for_backup();
    }
    let moved = service.cluster.must(&["service", "move", "tally"]);
    assert!(moved.contains("tally"), "{moved}");
    service.counts(1, expected + 1);
    cluster.stop();
}

#[simulated]
#[test]
fn one_key_is_one_request_at_every_node_and_for_one_host() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 2);
    let service = Service::deploy(&mut cluster, "tally", &[COUNTER]);
    service.counts(1, 1);
    let address = service.status()["endpoints"][0]["address"].as_str().expect("one").to_owned();
    let post = |host: &str, key: &str| {
        let head = format!("host: {host}\r\nidempotency-key: {key}\r\nconnection: close");
        let mut stream = TcpStream::connect(&address).expect("it is served");
        write!(stream, "POST / HTTP/1.1\r\n{head}\r\ncontent-length: 0\r\n\r\n").expect("sent");
        let mut answer = String::new();
        stream.read_to_string(&mut answer).expect("an answer");
        answer
    };
    for host in ["10.0.0.1:7100", "10.0.0.2:7100", "node-3"] {
        assert!(post(host, "one").ends_with("\r\n2\n"), "{host}");
    }
    assert!(post("ann.shop.example", "two").ends_with("\r\n3\n"));
    assert!(post("bob.shop.example", "two").starts_with("HTTP/1.1 422"));
    cluster.stop();
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_primary_goes_to_its_preferred_zone_and_returns_there() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster =
        LocalCluster::start_with(folder.path(), 3, free_base_port(), &["--zones", "3"]);
    let mut service = Service::deploy(&mut cluster, "tally", &[COUNTER]);
    let status = service.status();
    let third = 6 - node(&status, "primary") - node(&status, "backup");
    service.cluster.must(&["zone", "prefer", &format!("z{third}"), "--service", "tally"]);
    let is_there = |cluster: &mut LocalCluster| {
        node(&Service { cluster, name: "tally" }.status(), "primary") == third
    };
    service.cluster.wait_for("the primary is in that zone", is_there);
    service.wait_for_backup();
    service.counts(1, 1);

    service.cluster.act("kill", third);
    service.counts(third % 3 + 1, 2);
    let said = String::from_utf8(service.cluster.run(&["status"]).stdout).expect("text");
    assert!(said.contains("no active node there answers"), "{said}");
    service.cluster.act("start", third);
    service.cluster.wait_for("the primary is back", is_there);
    service.counts(third, 3);
    cluster.stop();
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_backup_leaves_the_zone_of_its_primary_when_another_is_back() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster =
        LocalCluster::start_with(folder.path(), 3, free_base_port(), &["--zones", "2"]);
    let service = Service::deploy(&mut cluster, "tally", &[COUNTER]);
    service.counts(1, 1);
    let has_node_2 = |cluster: &mut LocalCluster| {
        let status = Service { cluster, name: "tally" }.status();
        status["primary"] == 2 || status["backup"] == 2
    };
    service.cluster.act("kill", 2);
    service.cluster.wait_for("doctor warns", |cluster| {
        let said = String::from_utf8(cluster.run(&["doctor"]).stdout).expect("text");
        said.contains("its primary and its backup in the zone z1")
    });
    service.cluster.act("start", 2);
    service.cluster.wait_for("the other zone has a member", has_node_2);
    service.counts(3, 2);
    cluster.stop();
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_stopped_cluster_goes_on_with_its_services_and_a_durable_one_survives_the_loss_of_power() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let base_port = cluster.base_port();
    let service = Service::deploy(&mut cluster, "safe", &[COUNTER, "--mode", "durable"]);
    (1..=5).for_each(|expected| service.counts(expected % 3 + 1, expected));
    cluster.stop();

    let mut cluster = LocalCluster::start_at(folder.path(), 3, base_port);
    let mut service = Service { cluster: &mut cluster, name: "safe" };
    service.wait_for_backup();
    service.counts(1, 6);
    cluster.kill_dev();

    let mut cluster = LocalCluster::start_at(folder.path(), 3, base_port);
    let mut service = Service { cluster: &mut cluster, name: "safe" };
    service.wait_for_backup();
    service.counts(2, 7);
    cluster.stop();
}

/// A node resumes its services soon after it is ready, and a slow disk draws that out. Each shutdown comes a little
/// later than the last.
#[simulated]
#[test]
fn a_shutdown_while_a_service_resumes_loses_nothing() {
    const SYNC_TIME: Duration = Duration::from_millis(200);
    let mut site = Site::new();
    let port = site.base_port + 60;
    // Node 1 adds its number to the port.
    let address = format!("127.0.0.1:{}", port + 1);
    let start = |site: &mut Site| {
        Order::StartOn(Machine(1)).give();
        site.start(1, "");
        Order::StartOn(Machine::default()).give();
        site.until("grep 'is ready' n1.log");
    };
    start(&mut site);
    site.must(&format!(
        "onefold --endpoint $PEER1 service deploy {COUNTER} --name counter --port {port}"
    ));
    assert_eq!(ask(&address, ""), "1\n");
    site.stop(1);

    Order::SetSyncTime(Machine(1), SYNC_TIME).give();
    for syncs in [0, 1, 6] {
        start(&mut site);
        std::thread::sleep(SYNC_TIME * syncs);
        site.stop(1);
    }

    start(&mut site);
    assert_eq!(ask(&address, ""), "2\n");
    let status = site.must("onefold --endpoint $PEER1 service status counter");
    assert!(!status.contains("begun anew"), "{status}");
}

#[simulated]
#[test]
#[ignore = "slow"]
fn what_a_program_read_of_the_cluster_comes_back_from_an_increment_and_a_large_record() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    let base_port = cluster.base_port();
    let files = |cluster: &LocalCluster| cluster.must(&["fs", "ls", "-r", "/onefold-services"]);
    cluster.must(&["kv", "put", "colour", "green"]);
    let service = Service::deploy(&mut cluster, "reader", &[READER, "--mode", "durable"]);
    assert_eq!(service.ask(1, ""), "blank");
    cluster.wait_for("its order", |it| it.run(&["kv", "get", "seen"]).stdout.ends_with(b"green\n"));
    cluster.wait_for("an increment", |cluster| {
        assert_eq!(Service { cluster, name: "reader" }.ask(2, ""), "green");
        files(cluster).contains("+00000000")
    });
    cluster.must(&["kv", "put", "colour", "white"]);
    let larger_than_a_command = "x".repeat(6 << 20);
    let service = Service { cluster: &mut cluster, name: "reader" };
    assert_eq!(service.ask(3, &larger_than_a_command), "green");
    cluster.must(&["kv", "put", "colour", "black"]);
    cluster.stop();

    let mut cluster = LocalCluster::start_at(folder.path(), 3, base_port);
    assert_eq!(Service { cluster: &mut cluster, name: "reader" }.ask(1, ""), "white");
    cluster.must(&["service", "remove", "reader"]);
    assert!(!files(&cluster).contains(".wasm"));
    cluster.stop();
}

#[simulated]
#[test]
fn ports_do_not_overlap_and_without_a_majority_nobody_is_said_to_serve() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 3);
    Service::deploy(&mut cluster, "one", &[COUNTER]);
    let next = (cluster.base_port() + 61).to_string();
    let refused = cluster.run(&["service", "deploy", COUNTER, "--name", "two", "--port", &next]);
    assert!(String::from_utf8_lossy(&refused.stderr).contains("further away"), "{refused:?}");
    cluster.act("kill", 2);
    cluster.act("kill", 3);
    let status = cluster.run(&["service", "status", "one"]);
    assert!(String::from_utf8_lossy(&status.stdout).contains("unavailable"), "{status:?}");
    assert_eq!(status.status.code(), Some(1));
}

#[simulated]
#[test]
fn what_cannot_be_deployed_is_refused_with_the_reason() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let mut cluster = LocalCluster::start(folder.path(), 1);
    let port = (cluster.base_port() + 60).to_string();
    let other = (cluster.base_port() + 61).to_string();
    let broken = folder.path().join("broken.wasm");
    std::fs::write(&broken, "not a module").expect("writable");
    let broken = broken.to_str().expect("a plain path");
    let refused = |cluster: &LocalCluster, arguments: &[&str], reason: &str| {
        let output = cluster.run(arguments);
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert_eq!(output.status.code(), Some(1), "{arguments:?}: {said}");
        assert!(said.contains(reason) && said.lines().count() == 1, "{arguments:?}: {said}");
    };
    let deploy = |module, name, port| ["service", "deploy", module, "--name", name, "--port", port];
    refused(&cluster, &deploy(broken, "broken", &port), "module");
    cluster.must(&deploy(COUNTER, "one", &port));
    refused(&cluster, &deploy(COUNTER, "one", &other), "there is a service \"one\" already");
    refused(&cluster, &deploy(COUNTER, "two", &port), "is that of the service \"one\"");
    refused(&cluster, &deploy(COUNTER, "Two", &other), "cannot be a service's name");
    refused(&cluster, &["service", "move", "one"], "has no backup");
    refused(&cluster, &["service", "upgrade", "one", broken], "module");
    refused(&cluster, &["service", "remove", "two"], "there is no service \"two\"");
    let service = Service { cluster: &mut cluster, name: "one" };
    service.counts(1, 1);
    cluster.must(&["service", "remove", "one"]);
    cluster.must(&deploy(COUNTER, "one", &port));
    Service { cluster: &mut cluster, name: "one" }.counts(1, 1);
    cluster.stop();
}
