//! Symbolic links on other file systems, through which a blocked thread may have reached this mount.

use std::ffi::OsStr;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::mpsc;
use std::time::Duration;

use rustix::fs::{Mode, OFlags, ResolveFlags, open, openat2, readlinkat};
use rustix::io::Errno;
use tokio::sync::Semaphore;

use crate::callers::read_of_thread;
use crate::mountpoint::unescaped;

/// How long a file system may take to answer, and the threads that may be left waiting for those that hang.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(1);
static ASKERS: Semaphore = Semaphore::const_new(4);

/// The target of a symbolic link as a thread sees it. Its absolute path has no other link.
pub(crate) fn outer_link(thread: u32, path: &Path) -> Option<PathBuf> {
    // No signal ends the wait for a FUSE process, so this one could not exit.
    if is_below_fuse(&read_of_thread(thread, "mountinfo")?, path) {
        return None;
    }
    let below = path.strip_prefix("/").ok()?.to_owned();
    match read_link(thread, &below, ResolveFlags::CACHED) {
        // 9p checks each use of a name, and NFS each after some seconds.
        Err(Errno::AGAIN) => read_uncached_link(thread, below),
        cached => cached.ok(),
    }
}

fn read_uncached_link(thread: u32, below: PathBuf) -> Option<PathBuf> {
    let permit = ASKERS.try_acquire().ok()?;
    let (sender, answer) = mpsc::sync_channel(1);
    let ask = move || {
        let target = read_link(thread, &below, ResolveFlags::NO_SYMLINKS);
        drop(permit);
        // It fails if the answer is too late.
        let _ = sender.send(target);
    };
    std::thread::Builder::new().spawn(ask).ok()?;
    answer.recv_timeout(ANSWER_TIME_MAX).ok()?.ok()
}

fn read_link(thread: u32, below: &Path, resolve: ResolveFlags) -> Result<PathBuf, Errno> {
    let flags = OFlags::PATH | OFlags::CLOEXEC;
    let root = open(format!("/proc/{thread}/root"), flags, Mode::empty())?;
    let link = openat2(root, below, flags | OFlags::NOFOLLOW, Mode::empty(), resolve)?;
    let target = readlinkat(link, "", Vec::new())?;
    Ok(OsStr::from_bytes(target.as_bytes()).into())
}

/// By the table of proc_pid_mountinfo(5).
fn is_below_fuse(table: &str, path: &Path) -> bool {
    let mounts = table.lines().filter(|line| line.contains(" - fuse"));
    mounts.filter_map(|line| line.split(' ').nth(4)).any(|at| path.starts_with(unescaped(at)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::callers::own_thread;

    #[test]
    fn nothing_below_a_fuse_mount_is_asked_for() {
        let table = "20 1 8:1 / / rw - 9p\n31 20 0:47 / /my\\040data rw - fuse.sshfs\n";
        assert!(is_below_fuse(table, Path::new("/my data/link")));
        assert!(!is_below_fuse(table, Path::new("/my database/link")));
    }

    #[test]
    fn a_link_is_read_and_not_followed() {
        let folder = tempfile::tempdir().unwrap();
        let link = folder.path().canonicalize().unwrap().join("link");
        std::os::unix::fs::symlink("nowhere", &link).unwrap();
        let below = link.strip_prefix("/").unwrap();
        assert_eq!(read_link(own_thread(), below, ResolveFlags::NO_SYMLINKS), Ok("nowhere".into()));
    }
}
