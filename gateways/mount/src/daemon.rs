//! The process of a mount that runs in the background, and the signals that end any mount.

use std::fs;
use std::io;
use std::os::unix::net::UnixDatagram;
use std::time::Duration;

use tokio::signal::unix::{SignalKind, signal};

/// Where journald and syslogd take messages.
const SYSLOG_SOCKET: &str = "/dev/log";
const RECONNECT_PAUSE: Duration = Duration::from_secs(1);

/// Leaves the terminal and the directory from which this process was started.
///
/// # Errors
/// When it leads a process group, or cannot enter the root directory.
pub fn leave_session() -> io::Result<()> {
    rustix::process::setsid()?;
    std::env::set_current_dir("/")
}

/// Sends what this process logs to the machine's log, whenever it has one. It never ends.
pub async fn log_to_syslog() {
    let Ok(socket) = UnixDatagram::unbound() else { return };
    loop {
        // A syslog daemon that starts later, or anew, has another socket under the same name.
        let connected = socket.connect(SYSLOG_SOCKET);
        if let Err(error) = connected.and_then(|()| Ok(rustix::stdio::dup2_stderr(&socket)?)) {
            tracing::trace!(%error, "the machine has no syslog");
        }
        tokio::time::sleep(RECONNECT_PAUSE).await;
    }
}

/// Whether this process was started with SIGHUP ignored, as by nohup(1).
fn ignores_hangups() -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let mask = mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    mask.is_some_and(|mask| mask & (1 << (libc::SIGHUP - 1)) != 0)
}

/// Takes the signals over, and waits for one that asks the mount to end. SIGHUP does so only `in_foreground`, where it
/// means that the terminal is gone.
///
/// # Errors
/// When a signal cannot be handled.
pub fn stop_signal(in_foreground: bool) -> io::Result<impl Future<Output = ()>> {
    let heeds_hangups = in_foreground && !ignores_hangups();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut hangup = signal(SignalKind::hangup())?;
    Ok(async move {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
            _ = hangup.recv(), if heeds_hangups => {}
        }
    })
}
