//! One node's process.

use std::fs::{File, OpenOptions};
use std::io::{Read, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use anyhow::Context;
use rustix::process::{Pid, Resource, Rlimit, Signal, getrlimit, kill_process, setrlimit};
use tokio::process::{Child, ChildStdin, Command};

use crate::layout::NodeEntry;

/// How long a node may take to stop by itself before it is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(15);

/// A running node. It stops by itself when this process dies, however that happens: the pipe to
/// its standard input closes with it.
pub struct NodeProcess {
    child: Child,
    log_path: PathBuf,
    _stdin: Option<ChildStdin>,
}

impl NodeProcess {
    /// The command that runs a node from `program`, still without how it finds its cluster.
    pub fn command(program: &Path, entry: &NodeEntry) -> Command {
        let mut command = Command::new(program);
        command
            .arg("start")
            .arg("--data-dir")
            .arg(&entry.data_dir)
            .args(["--listen", &entry.peer, "--etcd-listen", &entry.etcd])
            .args(["--s3-listen", &entry.s3, "--http-listen", &entry.http])
            .args(["--no-initial-s3-key", "--stop-with-stdin"])
            .env_remove("ONEFOLD_CONFIG");
        command
    }

    /// Starts the node. It writes its messages to its log file.
    pub fn spawn(mut command: Command, entry: &NodeEntry) -> anyhow::Result<Self> {
        let log_path = entry.log_path();
        let log = OpenOptions::new()
            .create(true)
            .append(true)
            .open(&log_path)
            .with_context(|| format!("cannot write {}", log_path.display()))?;
        let mut child = command
            .stdin(Stdio::piped())
            .stdout(log.try_clone().context("cannot share the log file")?)
            .stderr(log)
            // A Ctrl-C at the terminal is for `dev`, which then stops its nodes in order.
            .process_group(0)
            .spawn()
            .context("cannot start a node process")?;
        let stdin = child.stdin.take();
        Ok(Self { child, log_path, _stdin: stdin })
    }

    /// The process's number, 0 once it has ended.
    pub fn pid(&self) -> u32 {
        self.child.id().unwrap_or(0)
    }

    /// Why the process has ended, if it has: its last words, or the signal.
    pub fn ended(&mut self) -> Option<String> {
        let status = self.child.try_wait().ok().flatten()?;
        Some(status.code().map_or_else(|| status.to_string(), |_| last_line(&self.log_path)))
    }

    /// Kills the process on the spot, as a crash would.
    pub async fn kill(mut self) {
        if self.child.kill().await.is_err() {
            tracing::debug!("the process had ended by itself");
        }
    }

    /// Asks the process to stop, and kills it if it takes too long.
    pub async fn stop(self) {
        self.stop_within(STOP_TIMEOUT).await;
    }

    /// Asks the process to stop, and kills it after `timeout`. Says whether it stopped by itself.
    pub async fn stop_within(mut self, timeout: Duration) -> bool {
        self.ask_to_stop();
        let has_stopped = tokio::time::timeout(timeout, self.child.wait()).await.is_ok();
        if !has_stopped {
            self.kill().await;
        }
        has_stopped
    }

    /// Sends SIGTERM.
    pub fn ask_to_stop(&self) {
        self.signal(Signal::TERM);
    }

    /// Lets the process do nothing, as if its machine stood still, until [`resume`](Self::resume).
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Lets the process go on.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        let pid = self.child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
        if let Some(pid) = pid
            && let Err(error) = kill_process(pid, signal)
        {
            tracing::debug!("the process had ended by itself: {error}");
        }
    }
}

/// Lets this process open as many files as the system allows it. The usual 1,024 are too few for the pipes,
/// connections and relays of many nodes.
pub fn raise_open_files_limit() {
    let maximum = getrlimit(Resource::Nofile).maximum;
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum }) {
        tracing::debug!("the limit of open files stays: {error}");
    }
}

/// The last line of a log file that says what went wrong, for an error message.
fn last_line(path: &Path) -> String {
    const TAIL_BYTES: u64 = 4096;
    let read = || -> std::io::Result<String> {
        let mut file = File::open(path)?;
        let length = file.metadata()?.len();
        file.seek(SeekFrom::Start(length.saturating_sub(TAIL_BYTES)))?;
        let mut tail = Vec::new();
        file.read_to_end(&mut tail)?;
        Ok(String::from_utf8_lossy(&tail).into_owned())
    };
    let tail = read().unwrap_or_default();
    let mut lines = tail.lines().rev().filter(|line| !line.trim().is_empty());
    let line = lines.clone().find(|line| line.starts_with("error:")).or_else(|| lines.next());
    line.unwrap_or("it said nothing").trim_start_matches("error: ").to_owned()
}
