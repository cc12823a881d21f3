//! A process that makes system calls on a mount, so that it can be killed in the middle of one. Torture itself never
//! touches a mount, and so outlives one that hangs.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, ensure};
use rustix::fs::OFlags;
use rustix::io::Errno;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{Child, ChildStdin, ChildStdout, Command};

pub const SOURCE: &str = include_str!("caller.c");

const READ_BYTES: u64 = 256 << 10;

/// A running `caller.c`. An error of a system call has its [`Errno`] as its cause.
pub struct Process {
    child: Child,
    requests: ChildStdin,
    answers: BufReader<ChildStdout>,
    /// The file that it has opened last.
    file: String,
    /// The call that has not returned.
    pub pending: Option<&'static str>,
}

impl Process {
    pub fn spawn(program: &Path) -> anyhow::Result<Self> {
        let mut command = Command::new(program);
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
        let spawned = command.kill_on_drop(true).spawn();
        let mut child = spawned.with_context(|| format!("cannot start {}", program.display()))?;
        let requests = child.stdin.take().expect("it is piped");
        let answers = BufReader::new(child.stdout.take().expect("it is piped"));
        Ok(Self { child, requests, answers, file: String::new(), pending: None })
    }

    async fn exchange(
        &mut self,
        call: &'static str,
        [first, second]: [u64; 2],
        bytes: &[u8],
    ) -> anyhow::Result<u64> {
        self.pending = Some(call);
        let mut request = format!("{call} {first} {second} {}\n", bytes.len()).into_bytes();
        request.extend_from_slice(bytes);
        self.requests.write_all(&request).await?;
        let mut line = String::new();
        self.answers.read_line(&mut line).await?;
        self.pending = None;
        let result: i32 = line.trim().parse().context("the caller has ended")?;
        let result = u64::try_from(result).map_err(|_| Errno::from_raw_os_error(-result));
        result.with_context(|| format!("{call} of {} fails", self.file))
    }

    /// A call that takes only the open file.
    pub async fn call(&mut self, call: &'static str) -> anyhow::Result<u64> {
        self.exchange(call, [0, 0], &[]).await
    }

    /// Fails unless the directory is there, so it also tells a mount from the empty directory below it.
    pub async fn enter(&mut self, directory: &Path) -> anyhow::Result<()> {
        self.file = directory.display().to_string();
        self.exchange("chdir", [0, 0], directory.as_os_str().as_bytes()).await.map(drop)
    }

    pub async fn open(&mut self, file: &str, flags: OFlags) -> anyhow::Result<()> {
        self.file = file.to_owned();
        self.exchange("open", [flags.bits().into(), 0], file.as_bytes()).await.map(drop)
    }

    pub async fn close(&mut self) -> anyhow::Result<()> {
        self.call("close").await.map(drop)
    }

    pub async fn rename(&mut self, from: &str, to: &str) -> anyhow::Result<()> {
        self.exchange("rename", [0, 0], format!("{from}\0{to}").as_bytes()).await.map(drop)
    }

    pub async fn make_directory(&mut self, directory: &str) -> anyhow::Result<()> {
        self.exchange("mkdir", [0, 0], directory.as_bytes()).await.map(drop)
    }

    pub async fn unlink(&mut self, file: &str) -> anyhow::Result<()> {
        self.exchange("unlink", [0, 0], file.as_bytes()).await.map(drop)
    }

    pub async fn truncate(&mut self, size: u64) -> anyhow::Result<()> {
        self.exchange("ftruncate", [size, 0], &[]).await.map(drop)
    }

    /// Waits for the lock of the whole file, or gives it up, by `flock` or `lockf`.
    pub async fn set_lock(&mut self, call: &'static str, is_held: bool) -> anyhow::Result<()> {
        self.exchange(call, [is_held.into(), 0], &[]).await.map(drop)
    }

    /// Writes by `pwrite` or `store`, or by `write` or `pwritev2`, which ignore the offset.
    pub async fn write(
        &mut self,
        call: &'static str,
        offset: u64,
        bytes: &[u8],
    ) -> anyhow::Result<()> {
        let written = self.exchange(call, [offset, 0], bytes).await?;
        ensure!(written == bytes.len() as u64, "{call} of {} is short", self.file);
        Ok(())
    }

    /// Reads by `pread` or `load`.
    pub async fn read(
        &mut self,
        call: &'static str,
        offset: u64,
        length: u64,
    ) -> anyhow::Result<Vec<u8>> {
        let length = self.exchange(call, [offset, length], &[]).await?;
        let mut bytes = vec![0; length as usize];
        self.answers.read_exact(&mut bytes).await?;
        Ok(bytes)
    }

    pub async fn read_to_end(&mut self, offset: u64) -> anyhow::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        loop {
            let more = self.read("pread", offset + bytes.len() as u64, READ_BYTES).await?;
            if more.is_empty() {
                return Ok(bytes);
            }
            bytes.extend(more);
        }
    }

    /// Fails unless it ends in time.
    pub async fn kill(mut self, timeout: Duration) -> anyhow::Result<()> {
        let call = self.pending.unwrap_or("no call");
        let killed = kill(&mut self.child, timeout).await;
        killed.with_context(|| format!("a caller in {call} of {}", self.file))
    }
}

/// Sends SIGKILL, and fails unless the process ends in time.
pub async fn kill(child: &mut Child, timeout: Duration) -> anyhow::Result<()> {
    // It fails only if the process has ended.
    let _ = child.start_kill();
    await_end(child, timeout).await
}

async fn await_end(child: &mut Child, timeout: Duration) -> anyhow::Result<()> {
    let _ = tokio::time::timeout(timeout, child.wait()).await;
    let Some(pid) = child.id() else { return Ok(()) };
    let place = tokio::fs::read_to_string(format!("/proc/{pid}/wchan")).await.unwrap_or_default();
    anyhow::bail!("it still waits in the kernel's {place} {timeout:?} after SIGKILL")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::TIMEOUT;

    #[tokio::test]
    async fn a_process_that_stays_is_noticed() {
        let mut child = Command::new("sleep").arg("1000").kill_on_drop(true).spawn().unwrap();
        assert!(await_end(&mut child, Duration::from_millis(10)).await.is_err());
        kill(&mut child, TIMEOUT).await.unwrap();
    }
}
