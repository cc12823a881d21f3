//! One sandbox for several commands in turn: making it costs several times as much as a short command does.

use std::fs::{File, Permissions};
use std::io::{self, PipeReader, PipeWriter, Read};
use std::net::Shutdown;
use std::os::fd::OwnedFd;
use std::os::unix::fs::PermissionsExt;
use std::os::unix::net::UnixStream;
use std::os::unix::process::{CommandExt, ExitStatusExt};
use std::process::{Child, Command, ExitStatus, Stdio};

use crate::{Cgroup, Job, system};

/// What is kept of the helper's own messages.
const MESSAGE_BYTES_MAX: u64 = 4 << 10;

/// A running sandbox. Dropping it waits for the command in it, if there is one.
pub struct Session {
    helper: Child,
    socket: UnixStream,
    /// Holds the limits, which all its commands share.
    pub cgroup: Cgroup,
}

/// How a command has ended, with all that it had started.
pub struct Ended {
    /// That of its shell.
    pub status: ExitStatus,
    /// Whether its folder and the sandbox's temporary folders are as they were.
    pub is_clean: bool,
}

impl Session {
    pub(crate) fn spawn((mut helper, cgroup): (Command, Cgroup)) -> io::Result<Self> {
        let (socket, far) = UnixStream::pair()?;
        helper.stdin(OwnedFd::from(far)).stdout(Stdio::null()).stderr(Stdio::piped());
        Ok(Self { helper: helper.process_group(0).spawn()?, socket, cgroup })
    }

    /// The process group whose death ends the sandbox.
    pub fn group(&self) -> u32 {
        self.helper.id()
    }

    /// Starts the line of a job with its variables; answers its standard input, output and error.
    ///
    /// # Errors
    /// When there are no pipes to be had. Of a sandbox that has died, [`wait`](Self::wait) tells.
    pub fn start(&mut self, job: &Job<'_>) -> io::Result<(PipeWriter, PipeReader, PipeReader)> {
        let (input, output, error) = (io::pipe()?, io::pipe()?, io::pipe()?);
        let far = [OwnedFd::from(input.0), output.1.into(), error.1.into()].map(File::from);
        // So that a command which runs as another user can open /dev/stdout.
        far.iter().try_for_each(|it| it.set_permissions(Permissions::from_mode(0o666)))?;
        if system::send(&self.socket, job, &far).is_err() {
            let _ = self.socket.shutdown(Shutdown::Both);
        }
        Ok((input.1, output.0, error.0))
    }

    /// Waits for the command; nothing if the sandbox has died.
    pub fn wait(&mut self) -> Option<Ended> {
        let mut answer = [0; 5];
        self.socket.read_exact(&mut answer).ok()?;
        let [status @ .., is_clean] = answer;
        Some(Ended {
            status: ExitStatus::from_raw(i32::from_ne_bytes(status)),
            is_clean: is_clean == 1,
        })
    }

    /// How a sandbox has died, and what it said.
    ///
    /// # Errors
    /// When it cannot be waited for.
    pub fn cause_of_death(&mut self) -> io::Result<(ExitStatus, Vec<u8>)> {
        let mut message = Vec::new();
        if let Some(stderr) = self.helper.stderr.take() {
            stderr.take(MESSAGE_BYTES_MAX).read_to_end(&mut message)?;
        }
        Ok((self.helper.wait()?, message))
    }
}

impl Drop for Session {
    fn drop(&mut self) {
        // Both fail only if it is gone already.
        let _ = self.socket.shutdown(Shutdown::Both);
        let _ = self.helper.wait();
    }
}
