//! The process of one mount.

use std::fs::File;
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use onefold_local::retry_for;
use rustix::mount::UnmountFlags;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::{Child, Command};
use tokio::sync::Mutex;

use super::process::kill;
use crate::cluster::TIMEOUT;
use crate::program::Program;

pub const BUCKET: &str = "mounted";

/// So short that the locks of a killed mount are taken within a round, and that faults of nodes end leases.
pub const LEASE: Duration = Duration::from_secs(4);

pub struct Daemon {
    /// Its log lies beside it.
    pub directory: PathBuf,
    program: Program,
    bucket: &'static str,
    is_exclusive: bool,
    is_contained: bool,
    child: Mutex<Option<Child>>,
}

impl Daemon {
    pub fn new(program: Program, directory: PathBuf) -> anyhow::Result<Self> {
        std::fs::create_dir(&directory)?;
        Ok(Self {
            directory,
            program,
            bucket: BUCKET,
            is_exclusive: false,
            is_contained: false,
            child: Mutex::default(),
        })
    }

    /// The only writer of another bucket.
    pub fn exclusive(self, bucket: &'static str) -> Self {
        Self { bucket, is_exclusive: true, ..self }
    }

    /// In a PID namespace of its own, from which it cannot see its callers.
    pub fn contained(self) -> Self {
        Self { is_contained: true, ..self }
    }

    /// Mounts as soon as the cluster answers, over what a killed process has left.
    pub async fn start(&self) -> anyhow::Result<()> {
        let child = retry_for(TIMEOUT, || self.spawn()).await?;
        *self.child.lock().await = Some(child);
        Ok(())
    }

    async fn spawn(&self) -> anyhow::Result<Child> {
        let log_path = self.directory.with_extension("log");
        let log = File::options().create(true).append(true).open(&log_path)?;
        // It ends with torture, however that ends.
        let mut command = Command::new("setpriv");
        command.args(["--pdeathsig", "KILL", "--"]);
        if self.is_contained {
            command.args(["unshare", "--pid", "--kill-child"]);
        }
        command.arg(&self.program.path);
        self.program.configure(&mut command);
        command.args(["fs", "mount", &format!("/{}", self.bucket)]).arg(&self.directory);
        command.args(self.is_exclusive.then_some("--exclusive"));
        command.arg(format!("--lease-seconds={}", LEASE.as_secs()));
        command.stdout(Stdio::piped()).stderr(log);
        let mut child =
            command.spawn().context("mounts need the program setpriv; install util-linux")?;
        let mut printed = BufReader::new(child.stdout.as_mut().expect("it is piped"));
        let length = printed.read_line(&mut String::new()).await?;
        ensure!(length > 0, "the bucket cannot be mounted; see {}", log_path.display());
        Ok(child)
    }

    /// Fails if the process has ended by itself.
    pub async fn check_running(&self) -> anyhow::Result<()> {
        if let Some(child) = &mut *self.child.lock().await
            && let Some(status) = child.try_wait()?
        {
            anyhow::bail!("the mount on {} has ended: {status}", self.directory.display());
        }
        Ok(())
    }

    /// Fails unless the process ends in time.
    pub async fn kill(&self, timeout: Duration) -> anyhow::Result<()> {
        let Some(mut child) = self.child.lock().await.take() else { return Ok(()) };
        let killed = kill(&mut child, timeout).await;
        if killed.is_err() {
            self.abort();
        }
        killed.with_context(|| format!("the mount on {}", self.directory.display()))
    }

    /// Unmounts, and frees all that wait for the mount.
    pub fn abort(&self) {
        // It fails if nothing is mounted.
        let _ = rustix::mount::unmount(&self.directory, UnmountFlags::FORCE | UnmountFlags::DETACH);
    }
}
