//! Nodes that are started by hand, and the shell of whoever starts them.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use onefold_kv::testing::is_through_relay;
use onefold_types::GroupId;
use tempfile::TempDir;

use crate::local_cluster::{TIMEOUT, free_base_port};
use crate::readme::shell;

/// The highest number that a node may have in its variables.
const NODE_MAX: u16 = 9;

/// Node 1 has the folder `n1`, the log `n1.log`, and `$PEER1`, `$ETCD1`, `$S31` and `$HTTP1`.
pub struct Site {
    folder: TempDir,
    pub base_port: u16,
    nodes: BTreeMap<u16, Child>,
}

impl Site {
    pub fn new() -> Self {
        Self {
            folder: tempfile::tempdir().expect("a folder"),
            base_port: free_base_port(),
            nodes: BTreeMap::new(),
        }
    }

    /// Three nodes with the cluster's own authority; their tokens stay in `token2` and `token3`.
    pub fn of_three(flags: &str) -> Self {
        let mut site = Self::new();
        site.found(1, flags);
        site.add(&[2, 3], flags);
        site
    }

    /// A cluster whose nodes 1 to 3 serve the clients of a test, after the commands `setup`. With
    /// `ONEFOLD_TEST_THROUGH=relay` they have no replica, not even of a keyspace that `setup` creates.
    pub fn for_clients(setup: &str) -> Self {
        if !is_through_relay() {
            let site = Self::of_three("");
            site.must(setup);
            return site;
        }
        // Further groups of the namespace would be spread over all nodes.
        let flags = "--namespace-groups 0";
        let mut site = Self::new();
        site.found(5, flags);
        site.add(&[6, 7, 8, 9], flags);
        site.until_holders_are(&[1, 2, 3, 4, 5]);
        site.must("onefold rebalance pause");
        site.must(setup);
        site.add(&[1, 2, 3], flags);
        site.until_holders_are(&[1, 2, 3, 4, 5]);
        site
    }

    /// Starts the first node of an encrypted cluster.
    pub fn found(&mut self, node: u16, flags: &str) {
        self.start(node, &format!("--tls {flags}"));
        self.until(&format!("grep 'is ready' n{node}.log"));
    }

    /// Has further nodes join it.
    pub fn add(&mut self, nodes: &[u16], flags: &str) {
        for &node in nodes {
            self.must(&format!("onefold node invite >token{node}"));
            self.start(node, &format!("--token $(<token{node}) {flags}"));
            // Nodes get their numbers in the order in which they join.
            self.until(&format!("grep 'is ready' n{node}.log"));
        }
        self.until(&format!("[ $(onefold node list | grep -c active) = {} ]", self.nodes.len()));
    }

    /// Waits until just these nodes have a replica of any group. They are named by their numbers in the cluster.
    pub fn until_holders_are(&self, expected: &[u64]) {
        self.until_held_by(|_| true, expected);
    }

    /// Waits until just these nodes have a replica of a group that is meant. A retired replica does not count.
    pub fn until_held_by(&self, is_meant: impl Fn(GroupId) -> bool, expected: &[u64]) {
        let is_holder = |report: &&serde_json::Value| {
            let replicas = report["status"]["groups"].as_array().into_iter().flatten();
            replicas.filter_map(|it| it["group"].as_u64()).map(GroupId).any(&is_meant)
        };
        let give_up = Instant::now() + TIMEOUT;
        loop {
            let said = self.must("onefold status --output json || true");
            let status: serde_json::Value = serde_json::from_str(&said).unwrap_or_default();
            let reports = status["nodes"].as_array().into_iter().flatten();
            let holders = reports.filter(is_holder);
            let holders: Vec<u64> = holders.filter_map(|report| report["node"].as_u64()).collect();
            if holders == expected {
                return;
            }
            assert!(Instant::now() < give_up, "the replicas are on the nodes {holders:?}: {said}");
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    pub fn start_command(node: u16, flags: &str) -> String {
        format!(
            "exec onefold start --data-dir n{node} --listen $PEER{node} --etcd-listen $ETCD{node} \
             --s3-listen $S3{node} --http-listen $HTTP{node} --keyspace-port-offset {node} {flags}"
        )
    }

    pub fn start(&mut self, node: u16, flags: &str) {
        self.start_after(":", node, flags);
    }

    /// The same in a shell that has run these commands.
    pub fn start_after(&mut self, commands: &str, node: u16, flags: &str) {
        self.kill(node);
        let log = File::create(self.folder.path().join(format!("n{node}.log"))).expect("a log");
        let mut command = self.command(&format!(
            "{commands}; {} --stop-with-stdin 2>&1",
            Self::start_command(node, flags)
        ));
        self.nodes
            .insert(node, command.stdin(Stdio::piped()).stdout(log).spawn().expect("it starts"));
    }

    /// Shuts a node down gracefully: waiting for it closes its standard input.
    pub fn stop(&mut self, node: u16) {
        self.nodes.remove(&node).expect("it runs").wait().expect("it ends");
    }

    pub fn kill(&mut self, node: u16) {
        if let Some(mut child) = self.nodes.remove(&node) {
            drop(child.kill());
            drop(child.wait());
        }
    }

    /// A file in the folder where commands run.
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    fn command(&self, commands: &str) -> Command {
        let mut command = shell(self.folder.path(), commands);
        command
            .env("XDG_CONFIG_HOME", self.folder.path())
            .env("XDG_CACHE_HOME", self.folder.path());
        for node in 1..=NODE_MAX {
            for (name, port) in
                ["PEER", "ETCD", "S3", "HTTP"].iter().zip(self.base_port + 10 * node..)
            {
                command.env(format!("{name}{node}"), format!("127.0.0.1:{port}"));
            }
        }
        command
    }

    fn run(&self, commands: &str) -> Result<String, String> {
        let output = self.command(commands).output().expect("bash");
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        if output.status.success() {
            Ok(text(&output.stdout))
        } else {
            Err(text(&output.stderr) + &text(&output.stdout))
        }
    }

    #[track_caller]
    pub fn must(&self, commands: &str) -> String {
        self.run(commands).expect(commands)
    }

    #[track_caller]
    pub fn refuses(&self, commands: &str, words: &str) {
        let said = self.run(commands).expect_err(commands);
        assert!(said.contains(words), "{commands}: {said}");
    }

    #[track_caller]
    pub fn until(&self, commands: &str) {
        let give_up = Instant::now() + TIMEOUT;
        while let Err(said) = self.run(commands) {
            assert!(Instant::now() < give_up, "{commands}: {said}");
            std::thread::sleep(Duration::from_millis(200));
        }
    }
}

impl Drop for Site {
    fn drop(&mut self) {
        for node in 1..=NODE_MAX {
            self.kill(node);
            // Shown only if the test fails.
            if let Ok(log) = fs::read_to_string(self.folder.path().join(format!("n{node}.log"))) {
                eprintln!("node {node}:\n{log}");
            }
        }
    }
}
