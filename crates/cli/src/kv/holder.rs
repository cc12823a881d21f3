//! The command that runs under `onefold kv lock`. It must not go on once the lock is given up or lost.

use std::fs::File;
use std::os::unix::process::ExitStatusExt;
use std::process::{ExitCode, Stdio};

use anyhow::Context;
use onefold_local::interrupted;
use rustix::process::{Pid, Signal, kill_process, kill_process_group};
use tokio::process::{Child, Command};

/// The command's process, and without a terminal all that it starts.
struct Processes {
    id: Pid,
    is_group: bool,
    /// A shell that kills them when its input ends, which is when this process dies in any way.
    watcher: Option<Child>,
    has_ended_by_itself: bool,
}

impl Processes {
    fn watch(id: Pid, is_group: bool) -> Self {
        let target = if is_group { -id.as_raw_pid() } else { id.as_raw_pid() };
        let mut shell = Command::new("sh");
        shell.args(["-c", &format!("read line; kill -s KILL -- {target}")]).process_group(0);
        shell.stdin(Stdio::piped()).stdout(Stdio::null()).stderr(Stdio::null());
        // A machine without a shell has only the other guards.
        let watcher = shell.spawn().ok();
        Self { id, is_group, watcher, has_ended_by_itself: false }
    }

    fn signal(&self, signal: Signal) {
        let kill = if self.is_group { kill_process_group } else { kill_process };
        if let Err(error) = kill(self.id, signal) {
            tracing::debug!("the command gets no signal: {error}");
        }
    }
}

impl Drop for Processes {
    fn drop(&mut self) {
        if self.is_group && !self.has_ended_by_itself {
            self.signal(Signal::KILL);
        }
        if let Some(Err(error)) = self.watcher.as_mut().map(Child::start_kill) {
            tracing::debug!("the watcher of the command has ended: {error}");
        }
    }
}

/// Runs the command, and answers its exit code. A first Ctrl-C or SIGTERM asks it to end, and a second one kills it, as
/// dropping the future does.
pub(super) async fn run(
    program: &str,
    arguments: &[String],
    key: &str,
) -> anyhow::Result<ExitCode> {
    let mut command = Command::new(program);
    command.args(arguments).env("ONEFOLD_LOCK_KEY", key).kill_on_drop(true);
    // A process group of its own could not read from the terminal.
    let is_group = File::open("/dev/tty").is_err();
    if is_group {
        command.process_group(0);
    }
    let mut child = command.spawn().with_context(|| format!("cannot run {program:?}"))?;
    let id = child.id().and_then(|id| Pid::from_raw(id.cast_signed()));
    let mut processes = Processes::watch(id.expect("nobody has waited for it"), is_group);
    let mut next_signal = Signal::TERM;
    let status = loop {
        tokio::select! {
            status = child.wait() => break status?,
            () = stop_signal() => processes.signal(next_signal),
        }
        next_signal = Signal::KILL;
    };
    processes.has_ended_by_itself = next_signal == Signal::TERM;
    // The exit code after a signal is 128 plus its number, as in a shell.
    let code = status.code().or_else(|| Some(128 + status.signal()?));
    let code = code.and_then(|code| u8::try_from(code).ok());
    Ok(code.map_or(ExitCode::FAILURE, ExitCode::from))
}

/// Waits for Ctrl-C or SIGTERM.
pub(super) async fn stop_signal() {
    if interrupted().await.is_err() {
        // Without the one signal there is still the other.
        tokio::signal::ctrl_c().await.unwrap_or_default();
    }
}
