//! A process that ends the kernel's connection to a mount which was killed and cannot finish dying.
//!
//! A thread that has the kernel forget pages waits, past any signal, for reads that the mount has yet to answer. The
//! kernel fails those reads when the mount closes `/dev/fuse`, which happens only when its last thread has ended.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Write};
use std::os::fd::OwnedFd;
use std::os::unix::process::{CommandExt, parent_id};
use std::process::{Command, Stdio};
use std::time::Duration;

use rustix::fs::{Mode, OFlags};
use rustix::mount::{FsMountFlags, FsOpenFlags, MountAttrFlags};

/// The name under which the program is the guard of the process in its argument.
const PROGRAM_NAME: &str = "onefold-mount-guard";

const LOOK_EVERY: Duration = Duration::from_millis(250);

/// Root needs no mounted `fusectl`.
fn open_connections() -> io::Result<OwnedFd> {
    let Ok(control) = rustix::mount::fsopen("fusectl", FsOpenFlags::FSOPEN_CLOEXEC) else {
        return Ok(File::open("/sys/fs/fuse/connections")?.into());
    };
    rustix::mount::fsconfig_create(&control)?;
    Ok(rustix::mount::fsmount(&control, FsMountFlags::FSMOUNT_CLOEXEC, MountAttrFlags::empty())?)
}

/// Starts the guard of this process, whose mount has this minor device number. It ends when this process has.
pub(crate) fn start(device: u32) -> io::Result<()> {
    // Once it is open it stands for this connection, even if a later one gets the number.
    let flags = OFlags::WRONLY | OFlags::CLOEXEC;
    let abort =
        rustix::fs::openat(open_connections()?, format!("{device}/abort"), flags, Mode::empty())?;
    let mut command = Command::new(std::env::current_exe()?);
    command.arg0(PROGRAM_NAME).arg(std::process::id().to_string());
    command.current_dir("/").process_group(0);
    command.stdin(Stdio::null()).stdout(abort).stderr(Stdio::null());
    command.spawn().map(drop)
}

/// Does the work of a guard, if this command line is that of one, and says whether it was.
pub fn run_if_guard(arguments: &[OsString]) -> bool {
    let [name, mount] = arguments else { return false };
    if name != PROGRAM_NAME {
        return false;
    }
    while *mount == *parent_id().to_string() {
        if is_parent_dying() {
            // It fails only if the connection has ended.
            let _ = io::stdout().write_all(b"1\n");
            break;
        }
        std::thread::sleep(LOOK_EVERY);
    }
    true
}

/// Whether its first thread has ended. It is found through `/proc`, which may be that of another PID namespace.
fn is_parent_dying() -> bool {
    let field = |process: &str, name: &str| {
        let status = std::fs::read_to_string(format!("/proc/{process}/status")).ok()?;
        status.lines().find_map(|line| Some(line.strip_prefix(name)?.trim().to_owned()))
    };
    let state = field("self", "PPid:").and_then(|parent| field(&parent, "State:"));
    state.is_some_and(|state| state.starts_with('Z'))
}
