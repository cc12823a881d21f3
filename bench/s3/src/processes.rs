//! What a cluster runs on this machine.

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use onefold_bench_common::process;
use tempfile::TempDir;

/// Longest wait for a server's first answer.
const READY_MAX: Duration = Duration::from_secs(60);
/// Between two attempts.
const ATTEMPT_INTERVAL: Duration = Duration::from_millis(500);

/// The processes of a cluster and the folder of all their data; dropping it kills and removes them.
pub(crate) struct Processes {
    children: Vec<Child>,
    folder: TempDir,
}

impl Processes {
    /// None yet, with a new folder below another one.
    pub(crate) fn new(name: &str, below: &Path) -> Result<Self> {
        let below = fs::canonicalize(below)?;
        let folder =
            tempfile::Builder::new().prefix(&format!("{name}-bench-")).tempdir_in(below)?;
        Ok(Self { children: Vec::new(), folder })
    }

    /// Where they keep their data, from the root on.
    pub(crate) fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Starts one that stays. What it says is kept with the data.
    pub(crate) fn spawn(&mut self, mut command: Command) -> Result<()> {
        let log = File::create(self.folder().join(format!("output-{}", self.children.len())))?;
        command.stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        self.children.push(command.spawn().with_context(|| cannot_start(&command))?);
        Ok(())
    }

    /// Kills the one that was started last.
    pub(crate) fn kill_last(&mut self) -> Result<()> {
        let mut child = self.children.pop().context("none runs")?;
        child.kill()?;
        Ok(child.wait().map(drop)?)
    }

    /// Bytes that their data takes on the disk.
    pub(crate) fn disk_bytes(&self) -> Result<u64> {
        // It fails when a file vanishes under it, and has counted the others all the same.
        let output = Command::new("du").args(["-s", "-B1"]).arg(self.folder()).output()?.stdout;
        Ok(String::from_utf8(output)?.split('\t').next().unwrap_or_default().parse()?)
    }

    /// Has the kernel drop what it caches of their large files.
    pub(crate) fn evict_pages(&self) -> Result<()> {
        let mut find = Command::new("find");
        find.arg(self.folder()).args(["-ignore_readdir_race", "-type", "f", "-size", "+1M"]);
        find.args(["-exec", "dd", "if={}", "iflag=nocache", "count=0", "status=none", ";"]);
        run(find, "").map(drop)
    }

    /// CPU time of all.
    ///
    /// # Errors
    ///
    /// One has ended.
    pub(crate) fn cpu_time(&self) -> Result<Duration> {
        self.children.iter().map(|child| process::cpu_time(child.id())).sum()
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        for child in &mut self.children {
            // Both fail only when it has already ended.
            let _ = child.kill();
            let _ = child.wait();
        }
    }
}

/// Runs a program to its end, and answers what it says.
pub(crate) fn run(mut command: Command, input: &str) -> Result<String> {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
    let mut child = command.spawn().with_context(|| cannot_start(&command))?;
    child.stdin.take().context("a program without input")?.write_all(input.as_bytes())?;
    let output = child.wait_with_output()?;
    let message = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{command:?}: {message}");
    Ok(String::from_utf8(output.stdout)?)
}

/// Repeats a call until its server is ready for it.
pub(crate) fn until_ready<T>(call: impl Fn() -> Result<T>) -> Result<T> {
    let start = Instant::now();
    loop {
        match call() {
            Err(_) if start.elapsed() < READY_MAX => std::thread::sleep(ATTEMPT_INTERVAL),
            outcome => return outcome.context("the server did not get ready"),
        }
    }
}

fn cannot_start(command: &Command) -> String {
    format!("{} cannot be started", command.get_program().display())
}
