//! Services serve whenever a majority does, and never keep a node from stopping.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::path::PathBuf;
use std::process::{Child, Command, ExitStatus, Output, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{fs, thread};

use onefold_hypervisor::simulated;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::Value;

use crate::local_cluster::{TIMEOUT, free_base_port, onefold};
use crate::services::{COUNTER, ask, node};

/// Stands before a node's peer port. Once closed it swallows all that comes, as a firewall does; connections
/// that the node opens itself do not pass it.
struct Firewall {
    address: String,
    is_closed: Arc<AtomicBool>,
}

impl Firewall {
    fn before(target: String) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let address = listener.local_addr().expect("it is bound").to_string();
        let is_closed = Arc::new(AtomicBool::new(false));
        let shared = Arc::clone(&is_closed);
        thread::spawn(move || {
            for outside in listener.incoming().flatten() {
                let Ok(inside) = TcpStream::connect(&target) else { continue };
                for (from, to) in [(&outside, &inside), (&inside, &outside)] {
                    let (Ok(from), Ok(to)) = (from.try_clone(), to.try_clone()) else { continue };
                    let is_closed = Arc::clone(&shared);
                    thread::spawn(move || Self::forward(from, to, &is_closed));
                }
            }
        });
        Self { address, is_closed }
    }

    fn forward(mut from: TcpStream, mut to: TcpStream, is_closed: &AtomicBool) {
        let _ = to.set_nodelay(true);
        let mut buffer = vec![0; 64 << 10];
        while let Ok(count @ 1..) = from.read(&mut buffer) {
            if !is_closed.load(Ordering::Relaxed) && to.write_all(&buffer[..count]).is_err() {
                break;
            }
        }
        let _ = to.shutdown(std::net::Shutdown::Both);
    }
}

/// Nodes that were each started by hand. Dropping it kills them.
pub struct Nodes {
    folder: tempfile::TempDir,
    base_port: u16,
    flags: Vec<String>,
    firewalls: Vec<Firewall>,
    /// By place, which gives a node its ports.
    processes: BTreeMap<u16, Child>,
    places: BTreeMap<u64, u16>,
    /// Of the next service.
    service_port: u16,
}

impl Nodes {
    pub fn start(count: u16, flags: &[&str]) -> Self {
        let base_port = free_base_port();
        let firewall = |place| Firewall::before(format!("127.0.0.1:{}", base_port + 10 * place));
        let mut nodes = Self {
            folder: tempfile::tempdir().expect("a temporary folder"),
            base_port,
            flags: flags.iter().map(ToString::to_string).collect(),
            firewalls: (0..count).map(firewall).collect(),
            processes: BTreeMap::new(),
            places: BTreeMap::new(),
            service_port: free_base_port(),
        };
        (0..count).for_each(|place| nodes.spawn(place));
        for place in 0..count {
            let id = nodes.until("a node is ready", || {
                let log = nodes.log(place);
                let line = log.lines().find(|line| line.ends_with("is ready"))?;
                line.split(' ').nth(1)?.parse().ok()
            });
            nodes.places.insert(id, place);
        }
        nodes
    }

    fn address(&self, place: u16, port: u16) -> String {
        format!("127.0.0.1:{}", self.base_port + 10 * place + port)
    }

    fn spawn(&mut self, place: u16) {
        let join: Vec<_> = self.firewalls.iter().map(|it| it.address.as_str()).collect();
        // Only so many can found a cluster; the others join them.
        let founders = join[..join.len().min(7)].join(",");
        let path = self.folder.path().join(format!("{place}.log"));
        let log = fs::File::options().create(true).append(true).open(path).expect("writable");
        let process = onefold()
            .args(["start", "--join", &founders, "--advertise", join[usize::from(place)]])
            .args(["--listen", &self.address(place, 0), "--etcd-listen", &self.address(place, 1)])
            .args(["--s3-listen", &self.address(place, 2)])
            .args(["--http-listen", &self.address(place, 3)])
            .args(["--keyspace-port-offset", &place.to_string(), "--data-dir"])
            .arg(self.folder.path().join(place.to_string()))
            .args(&self.flags)
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a file can be shared"))
            .stderr(log)
            .spawn();
        self.processes.insert(place, process.expect("the program starts"));
    }

    fn log(&self, place: u16) -> String {
        fs::read_to_string(self.folder.path().join(format!("{place}.log"))).unwrap_or_default()
    }

    /// What all processes have logged so far.
    pub fn logs(&self) -> String {
        (0..).zip(&self.firewalls).map(|(place, _)| self.log(place)).collect()
    }

    pub fn data_dir(&self, node: u64) -> PathBuf {
        self.folder.path().join(self.places[&node].to_string())
    }

    pub fn until<T>(&self, what: &str, found: impl Fn() -> Option<T>) -> T {
        let give_up = Instant::now() + TIMEOUT;
        loop {
            if let Some(found) = found() {
                return found;
            }
            assert!(Instant::now() < give_up, "waited in vain until {what}:\n{}", self.logs());
            thread::sleep(Duration::from_millis(100));
        }
    }

    pub fn restart(&mut self, node: u64) {
        self.spawn(self.places[&node]);
    }

    /// Sends a signal, and waits until the node has ended.
    pub fn end(&mut self, node: u64, signal: Signal) -> ExitStatus {
        let mut process = self.processes.remove(&self.places[&node]).expect("the node runs");
        kill_process(Pid::from_child(&process), signal).expect("it runs");
        process.wait().expect("a child can be waited for")
    }

    fn close_firewall(&self, node: u64) {
        self.firewalls[usize::from(self.places[&node])].is_closed.store(true, Ordering::Relaxed);
    }

    pub fn run(&self, arguments: &[&str]) -> Output {
        let running: Vec<_> = self.processes.keys().map(|place| self.address(*place, 0)).collect();
        let output = onefold().args(["--endpoint", &running.join(",")]).args(arguments).output();
        output.expect("the program starts")
    }

    fn json(&self, arguments: &[&str]) -> Value {
        let output = self.run(&[arguments, &["--output", "json"]].concat());
        serde_json::from_slice(&output.stdout).unwrap_or_default()
    }

    /// The nodes that hold a keyspace with logs of durable services.
    fn log_holders(&self, name: &str) -> BTreeSet<u64> {
        let keyspaces = self.json(&["kv", "keyspace", "list"]);
        let mut keyspaces = keyspaces.as_array().into_iter().flatten();
        let log = keyspaces.find(|it| it["name"] == name).expect("it was created");
        serde_json::from_value(log["members"].clone()).expect("nodes")
    }

    /// The nodes that hold the system group, once they are five.
    fn system_holders(&self) -> BTreeSet<u64> {
        self.until("the system group is on five nodes", || {
            let status = self.json(&["status", "--placement"]);
            let system =
                status["placement"]["groups"].as_array()?.iter().find(|it| it["group"] == 1)?;
            let voters: BTreeSet<u64> = serde_json::from_value(system["voters"].clone()).ok()?;
            (voters.len() == 5).then_some(voters)
        })
    }

    /// Deploys a counter, and waits until it has a backup.
    pub fn deploy(&mut self, name: &str, mode: &str) -> Counter {
        let port = self.service_port;
        self.service_port += 10;
        let flags = ["--name", name, "--port", &port.to_string(), "--mode", mode];
        let output = self.run(&[&["service", "deploy", COUNTER], &flags[..]].concat());
        assert!(output.status.success(), "{output:?}\n{}", self.logs());
        let counter = Counter { name: name.to_owned(), port, count: 0 };
        self.members(&counter);
        counter
    }

    /// The primary and the backup, once there are both.
    pub fn members(&self, counter: &Counter) -> (u64, u64) {
        let status = self.until("the service has a backup", || {
            let status = self.json(&["service", "status", &counter.name]);
            (status["state"] == "protected").then_some(status)
        });
        (node(&status, "primary"), node(&status, "backup"))
    }

    /// Asks at a node, and checks that no earlier request was lost or done twice.
    pub fn count(&self, counter: &mut Counter, node: u64) {
        counter.count += 1;
        let answer = ask(&format!("127.0.0.1:{}", counter.port + self.places[&node]), "");
        assert_eq!(answer, format!("{}\n", counter.count), "{}", self.logs());
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        for process in self.processes.values_mut() {
            let _ = process.kill();
            let _ = process.wait();
        }
    }
}

/// A service that counts its requests.
pub struct Counter {
    name: String,
    port: u16,
    count: u64,
}

#[simulated]
#[test]
#[ignore = "slow"]
fn durable_services_run_away_from_their_log_and_nodes_stop_while_it_has_no_majority() {
    let mut nodes = Nodes::start(7, &[]);
    let mut counters = ["a", "b", "c"].map(|name| nodes.deploy(name, "durable"));
    let holders = nodes.log_holders("onefold-services");

    // Three pairs use six nodes, and each member leads once.
    let mut primaries = BTreeSet::new();
    for counter in &mut counters {
        primaries.insert(nodes.members(counter).0);
        nodes.count(counter, 1);
        assert!(nodes.run(&["service", "move", &counter.name]).status.success());
        primaries.insert(nodes.members(counter).0);
        nodes.count(counter, 5);
    }
    assert!(!primaries.is_subset(&holders), "{primaries:?} all hold the log");

    // Three holders of the log die, the primary last. The system group has to keep its majority.
    assert_eq!(holders.len(), 5);
    let system = nodes.system_holders();
    let (counter, victims, backup) = nodes.until("a primary holds the log", || {
        counters.iter().find_map(|counter| {
            let (primary, backup) = nodes.members(counter);
            let mut victims = Vec::from_iter(&holders - &[primary, backup].into());
            victims.sort_by_key(|node| system.contains(node));
            let victims = [victims[0], victims[1], primary];
            let spares_system = victims.iter().any(|node| !system.contains(node));
            if holders.contains(&primary) && spares_system {
                return Some((counter, victims, backup));
            }
            nodes.run(&["service", "move", &counter.name]);
            None
        })
    });
    for victim in victims {
        nodes.end(victim, Signal::KILL);
    }
    nodes.until("the backup takes over, and says why it cannot", || {
        let status = nodes.json(&["service", "status", &counter.name]);
        let is_explained = status["problem"].as_str()?.contains("its log has no majority");
        (is_explained && status["primary"] == backup && status["state"] == "unavailable")
            .then_some(())
    });
    assert!(nodes.end(backup, Signal::TERM).success(), "{}", nodes.logs());
}

#[simulated]
#[test]
#[ignore = "slow"]
fn a_durable_service_goes_on_with_whichever_of_its_nodes_returns() {
    let mut nodes = Nodes::start(3, &[]);
    let mut counter = nodes.deploy("tally", "durable");
    for backup_returns in [true, false] {
        let (primary, backup) = nodes.members(&counter);
        let third = 6 - primary - backup;
        nodes.count(&mut counter, third);
        // Without a majority the view cannot change between the two deaths.
        for node in [third, primary, backup] {
            nodes.end(node, Signal::KILL);
        }
        let (first, last) = if backup_returns { (backup, primary) } else { (primary, backup) };
        nodes.restart(third);
        nodes.restart(first);
        nodes.count(&mut counter, third);
        nodes.restart(last);
    }
}

#[simulated]
#[test]
fn a_pair_goes_on_from_the_state_that_its_backup_kept() {
    let mut nodes = Nodes::start(3, &[]);
    let mut counter = nodes.deploy("tally", "pair");
    let (primary, backup) = nodes.members(&counter);
    let third = 6 - primary - backup;
    (0..3).for_each(|_| nodes.count(&mut counter, third));
    nodes.end(third, Signal::KILL);
    nodes.end(primary, Signal::KILL);
    assert!(nodes.end(backup, Signal::TERM).success());
    nodes.restart(third);
    nodes.restart(backup);
    nodes.count(&mut counter, third);
    assert!(!nodes.logs().contains("nobody runs the service"), "it waited for the primary");
}

#[simulated]
#[test]
fn services_leave_a_node_that_lets_nothing_in() {
    let mut nodes = Nodes::start(3, &[]);
    let mut counters = [("a", "pair"), ("b", "durable"), ("c", "pair")]
        .map(|(name, mode)| nodes.deploy(name, mode));
    let (closed, open) = nodes.members(&counters[0]);
    // It is the primary of one service, and probably a backup or primary of another.
    counters.iter_mut().for_each(|counter| nodes.count(counter, open));
    nodes.close_firewall(closed);
    counters.iter_mut().for_each(|counter| nodes.count(counter, open));
    assert!(!nodes.logs().contains("begun anew"), "{}", nodes.logs());
}

#[test]
#[ignore = "slow: ten nodes, and a restore into three"]
fn durable_services_of_ten_nodes_have_two_logs_and_keep_them_through_a_restore() {
    let mut nodes = Nodes::start(10, &[]);
    nodes.until("all nodes are active", || {
        let listed = nodes.json(&["node", "list"]);
        let active = listed.as_array()?.iter().filter(|it| it["state"] == "active");
        (active.count() == 10).then_some(())
    });
    let mut counters = ["a", "b"].map(|name| nodes.deploy(name, "durable"));
    // A log has a sixth member while one of its replicas moves.
    nodes.until("two different sets of five nodes hold the logs", || {
        let holders = ["onefold-services", "onefold-services/1"].map(|it| nodes.log_holders(it));
        (holders.iter().all(|it| it.len() == 5) && holders[0] != holders[1]).then_some(())
    });
    assert_eq!(nodes.json(&["fs", "groups", "--buckets"])[0]["group"], "files");
    let moved = nodes.run(&["fs", "groups", "--move", "/onefold-services", "--to", "files/1"]);
    assert!(!moved.status.success(), "{moved:?}");

    let (primary, backup) = nodes.members(&counters[1]);
    let third = (1..=10).find(|node| ![primary, backup].contains(node)).expect("there are ten");
    counters.iter_mut().for_each(|counter| nodes.count(counter, third));
    nodes.end(primary, Signal::KILL);
    counters.iter_mut().for_each(|counter| nodes.count(counter, third));

    let folder = tempfile::tempdir().expect("a temporary folder");
    let target = folder.path().to_str().expect("it is text");
    let made = nodes.run(&["backup", "create", target]);
    assert!(made.status.success(), "{made:?}");
    drop(nodes);
    let small = Nodes::start(3, &[]);
    let restored = small.run(&["backup", "restore", target]);
    assert!(restored.status.success(), "{restored:?}");
    for counter in &mut counters {
        small.members(counter);
        small.count(counter, 1);
    }
}

#[test]
#[ignore = "slow: seven nodes, two of which fail"]
fn services_of_a_large_cluster_leave_nodes_that_hang_or_let_nothing_in() {
    let mut nodes = Nodes::start(7, &[]);
    // Three pairs use six nodes, so also one without a replica of the system group.
    let mut counters = [("a", "durable"), ("b", "pair"), ("c", "pair")]
        .map(|(name, mode)| nodes.deploy(name, mode));
    let (hanging, _) = nodes.members(&counters[0]);
    assert!(nodes.run(&["service", "move", "c"]).status.success());
    let (closed, _) = nodes.members(&counters[2]);
    let open = (1..=7).rfind(|node| ![hanging, closed].contains(node)).expect("there are seven");
    counters.iter_mut().for_each(|counter| nodes.count(counter, open));
    nodes.close_firewall(closed);
    counters.iter_mut().for_each(|counter| nodes.count(counter, open));
    let process = Pid::from_child(&nodes.processes[&nodes.places[&hanging]]);
    kill_process(process, Signal::STOP).expect("it runs");
    counters.iter_mut().for_each(|counter| nodes.count(counter, open));
    assert!(!nodes.logs().contains("begun anew"), "{}", nodes.logs());
}

/// Such a node keeps its leases, so jobs stand still if it cannot use the files.
#[test]
#[ignore = "slow: waits until seven nodes have further groups of the namespace"]
fn a_node_that_lets_nothing_in_reaches_a_group_through_its_other_holders() {
    let nodes = Nodes::start(7, &[]);
    let system = nodes.system_holders();
    for bucket in ["/first", "/second", "/third", "/fourth"] {
        nodes.until("a bucket is made", || {
            nodes.run(&["fs", "mkdir", bucket]).status.success().then_some(())
        });
    }
    let (closed, bucket) = nodes.until("a node without the system group holds a bucket", || {
        let groups = nodes.json(&["fs", "groups"]);
        groups.as_array()?.iter().find_map(|group| {
            let holders: BTreeSet<u64> = serde_json::from_value(group["nodes"].clone()).ok()?;
            let closed = *holders.difference(&system).next()?;
            Some((closed, group["buckets"][0]["name"].as_str()?.to_owned()))
        })
    });
    let file = nodes.folder.path().join("text");
    let path = format!("/{bucket}/text");
    fs::write(&file, "some text").expect("the folder is writable");
    // At the node's own port, behind the firewall.
    let endpoint = nodes.address(nodes.places[&closed], 0);
    let fs_there = || {
        let mut command = onefold();
        command.args(["--endpoint", &endpoint, "fs"]);
        command
    };
    let stores_and_reads = || {
        let stored = fs_there().arg("put").arg(&file).arg(&path).output().ok()?;
        let read = fs_there().args(["cat", &path]).output().ok()?;
        (stored.status.success() && read.stdout == b"some text").then_some(())
    };
    nodes.until("the node serves the bucket", stores_and_reads);
    nodes.close_firewall(closed);
    nodes.until("the node serves the bucket behind its firewall", stores_and_reads);
}

#[test]
#[ignore = "slow: five nodes, two of which are drained and removed"]
fn a_pair_outlives_the_removal_of_both_its_nodes_at_once() {
    let mut nodes = Nodes::start(5, &[]);
    let mut counters =
        [("a", "pair"), ("b", "durable")].map(|(name, mode)| nodes.deploy(name, mode));
    let (primary, backup) = nodes.members(&counters[0]);
    let stays = (1..=5).find(|node| ![primary, backup].contains(node)).expect("there are five");
    counters.iter_mut().for_each(|counter| nodes.count(counter, stays));
    thread::scope(|scope| {
        for node in [primary, backup] {
            let nodes = &nodes;
            scope.spawn(move || {
                nodes.until("the node is removed", || {
                    nodes.run(&["node", "remove", &node.to_string()]).status.success().then_some(())
                });
            });
        }
    });
    counters.iter_mut().for_each(|counter| nodes.count(counter, stays));
    assert!(!nodes.logs().contains("begun anew"), "{}", nodes.logs());
}

#[test]
#[ignore = "slow: waits until deploy gives up"]
fn deploy_fails_and_leaves_nothing_when_the_service_cannot_serve() {
    let mut nodes = Nodes::start(7, &[]);
    nodes.deploy("first", "durable");
    let (mut victims, system) =
        (Vec::from_iter(nodes.log_holders("onefold-services")), nodes.system_holders());
    victims.sort_by_key(|node| system.contains(node));
    for node in victims.into_iter().take(3) {
        nodes.end(node, Signal::KILL);
    }
    let port = (nodes.base_port + 80).to_string();
    let flags = ["--name", "second", "--port", &port, "--mode", "durable"];
    let output = nodes.run(&[&["service", "deploy", COUNTER], &flags[..]].concat());
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.code() == Some(1) && said.contains("its log has no majority"), "{said}");
    nodes.until("it is removed", || {
        (nodes.json(&["service", "list"]).as_array()?.len() == 1).then_some(())
    });
}

#[test]
#[ignore = "slow: waits for the deadline of a stop"]
fn a_node_whose_disk_does_not_answer_ends_all_the_same() {
    let mut nodes = Nodes::start(1, &[]);
    assert!(nodes.end(1, Signal::TERM).success());
    let file = nodes.data_dir(1).join("onefold.json");
    fs::remove_file(&file).expect("it is there");
    assert!(Command::new("mkfifo").arg(&file).status().expect("mkfifo is there").success());
    nodes.restart(1);
    // This returns once the node reads, which then waits for bytes that never come.
    let _writer = fs::File::options().write(true).open(&file).expect("writable");
    assert_eq!(nodes.end(1, Signal::TERM).code(), Some(1));
    assert!(nodes.logs().contains("has not stopped in time"), "{}", nodes.logs());
}
