//! One machine with its node. All its files are in one folder, so that a copy of that is a snapshot of the machine.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use onefold_hypervisor::{Machine, Order};
use rustix::process::{Pid, Signal};
use tokio::process::Child;

use crate::command::{PANIC_CODE, onefold};
use crate::plan::Plan;

/// The key of all nodes that encrypt their data.
pub(crate) const KEY_FILE: &str = "nodes.key";

/// The node promises 15 seconds.
const STOP_TIME_MAX: Duration = Duration::from_secs(20);

#[derive(Clone, Copy)]
pub(crate) enum Port {
    Peer,
    Etcd,
    S3,
    Http,
}

pub(crate) struct Node {
    pub(crate) machine: Machine,
    /// What it starts.
    pub(crate) program: PathBuf,
    /// Its number in the cluster, as last seen.
    pub(crate) id: Option<u64>,
    /// The flags by which it finds its cluster.
    pub(crate) joining: String,
    /// The names of its disks for chunks, within its folder.
    pub(crate) disks: Vec<String>,
    process: Option<Child>,
    /// Where the messages of its latest start begin in its log.
    log_start: usize,
}

impl Node {
    pub(crate) fn new(
        machine: Machine,
        program: PathBuf,
        plan: &Plan,
        joining: String,
    ) -> anyhow::Result<Self> {
        let disks = Vec::from_iter(plan.has_chunk_disks.then(|| "disk0".to_owned()));
        let node = Self { machine, program, id: None, joining, disks, process: None, log_start: 0 };
        for disk in &node.disks {
            fs::create_dir_all(node.path(disk))?;
        }
        Ok(node)
    }

    pub(crate) fn port(&self, port: Port) -> u16 {
        10_000 + 10 * self.machine.0 + port as u16
    }

    pub(crate) fn address(&self, port: Port) -> String {
        format!("127.0.0.1:{}", self.port(port))
    }

    pub(crate) fn zone(&self) -> u16 {
        self.machine.0 % 3
    }

    pub(crate) fn folder(&self) -> String {
        format!("{}/m{}", std::env::temp_dir().display(), self.machine.0)
    }

    pub(crate) fn path(&self, name: &str) -> String {
        format!("{}/{name}", self.folder())
    }

    /// The folders that hold its chunks.
    pub(crate) fn chunk_folders(&self) -> Vec<String> {
        let disks = self.disks.iter().map(|disk| self.path(disk));
        let folders = disks.chain([self.path("data/chunks")]);
        folders.filter(|folder| Path::new(folder).join("chunks.format").exists()).collect()
    }

    fn log_path(&self) -> String {
        format!("m{}.log", self.machine.0)
    }

    /// Starts the node with its usual flags and these.
    pub(crate) fn start(&mut self, plan: &Plan, flags: &str) -> anyhow::Result<()> {
        assert!(self.process.is_none(), "a machine runs one node");
        let log = File::options().create(true).append(true).open(self.log_path())?;
        self.log_start = log.metadata()?.len() as usize;
        let mut command = onefold(&self.program);
        command
            .arg("start")
            .args(self.flags(plan).split_whitespace())
            .args(flags.split_whitespace());
        command.stdout(log.try_clone()?).stderr(log);
        Order::StartOn(self.machine).give();
        let spawned = command.spawn();
        Order::StartOn(Machine::default()).give();
        self.process = Some(spawned?);
        Ok(())
    }

    fn flags(&self, plan: &Plan) -> String {
        let [peer, etcd, s3, http] =
            [Port::Peer, Port::Etcd, Port::S3, Port::Http].map(|port| self.address(port));
        let mut flags = vec![
            format!("--data-dir {} {}", self.path("data"), self.joining),
            format!("--listen {peer} --etcd-listen {etcd} --s3-listen {s3} --http-listen {http}"),
            format!("--keyspace-port-offset {}", self.machine.0),
            "--memory 1G --no-initial-s3-key".to_owned(),
        ];
        flags.extend(self.disks.iter().map(|disk| format!("--chunk-dir {}", self.path(disk))));
        flags
            .extend(plan.is_encrypted_at_rest.then(|| format!("--encryption-key-file {KEY_FILE}")));
        flags.extend(plan.zone_distance.map(|_| format!("--zone zone{}", self.zone())));
        flags.extend(
            plan.is_impatient.then(|| "--pack-after 5s --replace-dead-after 20s".to_owned()),
        );
        flags.join(" ")
    }

    /// What the node has said since its latest start.
    pub(crate) fn log(&self) -> String {
        let log = fs::read(self.log_path()).unwrap_or_default();
        String::from_utf8_lossy(&log[self.log_start..]).into_owned()
    }

    pub(crate) fn is_started(&self) -> bool {
        self.process.is_some()
    }

    /// The last words of a node that has ended by itself, once. A crash is a violation.
    pub(crate) fn take_ending(&mut self) -> anyhow::Result<Option<String>> {
        let Some(process) = &mut self.process else { return Ok(None) };
        let Some(status) = process.try_wait()? else { return Ok(None) };
        self.process = None;
        let log = self.log();
        let has_crashed = status.code().is_none_or(|code| code == PANIC_CODE);
        ensure!(!has_crashed, "machine {} has crashed with {status}:\n{log}", self.machine.0);
        Ok(Some(log.rsplit("error: ").next().unwrap_or_default().trim().to_owned()))
    }

    /// A panic is a violation also where the node survives it.
    pub(crate) fn check_log(&self) -> anyhow::Result<()> {
        let log = fs::read_to_string(self.log_path()).unwrap_or_default();
        let from_panic = log.lines().skip_while(|line| !line.contains("panicked"));
        let panic = from_panic.take(3).collect::<Vec<_>>().join("\n");
        ensure!(panic.is_empty(), "machine {} has panicked: {panic}", self.machine.0);
        Ok(())
    }

    pub(crate) fn signal(&self, signal: Signal) -> anyhow::Result<()> {
        let pid = self.process.as_ref().and_then(Child::id);
        if let Some(pid) = pid.and_then(|pid| Pid::from_raw(pid.cast_signed())) {
            rustix::process::kill_process(pid, signal)?;
        }
        Ok(())
    }

    /// Shuts the node down gracefully.
    pub(crate) async fn stop(&mut self) -> anyhow::Result<()> {
        self.signal(Signal::TERM)?;
        let Some(mut process) = self.process.take() else { return Ok(()) };
        let ended = tokio::time::timeout(STOP_TIME_MAX, process.wait()).await;
        ended.with_context(|| format!("machine {} does not stop", self.machine.0))??;
        Ok(())
    }

    /// Kills the process. Its writes stay in the machine's cache, which a later power loss can still take.
    pub(crate) async fn kill(&mut self) -> anyhow::Result<()> {
        if let Some(mut process) = self.process.take() {
            process.kill().await?;
        }
        Ok(())
    }

    pub(crate) async fn lose_power(&mut self) -> anyhow::Result<()> {
        Order::LosePower(self.machine).give();
        self.kill().await
    }
}
