//! The directory that is mounted on.

use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

use onefold_files::limits::PIECE_BYTES_MAX;
use rustix::fs::{AtFlags, CWD, StatxFlags, statx};
use rustix::io::Errno;
use rustix::mount::UnmountFlags;

use crate::MountFailure;

/// The mount table shows `fuse.onefold`.
pub(crate) const SUBTYPE: &str = "onefold";

/// Characters of `HOST:DIRECTORY` that the cluster keeps.
const DESCRIPTION_CHARS_MAX: usize = 100;

/// With several requests under way, a reader makes room for pages while the mount fills others. Without a cache this
/// would cost too much, since the kernel also reads so much around each fault of a mapping.
const CACHED_AHEAD_BYTES: usize = 4 * PIECE_BYTES_MAX;

pub(crate) const DEVICE: &str = "/dev/fuse";

/// The major and the minor device number of a mount.
pub(crate) type Device = (u32, u32);

/// A path as proc_pid_mountinfo(5) has it.
pub(crate) fn unescaped(path: &str) -> PathBuf {
    let spaced = path.replace("\\040", " ").replace("\\011", "\t").replace("\\012", "\n");
    spaced.replace("\\134", "\\").into()
}

/// The real path of a directory, freed of a mount whose process has died.
pub(crate) fn prepare(given: &Path) -> Result<PathBuf, MountFailure> {
    let unusable = |error| {
        MountFailure(format!("cannot mount on {given:?}: {error}; give a directory that exists"))
    };
    // A slash at the end would have the dead mount asked whether it is a directory.
    let directory = PathBuf::from_iter(given.components()).canonicalize().map_err(unusable)?;
    if is_ours(&std::fs::read_to_string("/proc/self/mounts").unwrap_or_default(), &directory) {
        if !matches!(rustix::fs::statfs(&directory), Err(Errno::NOTCONN | Errno::CONNABORTED)) {
            return Err(MountFailure(format!("{given:?} is mounted already; unmount it first")));
        }
        detach(&directory).map_err(|error| explain(&directory, &error))?;
    }
    directory.read_dir().map_err(unusable)?;
    Ok(directory)
}

/// Whether the uppermost mount on a directory is of this program.
fn is_ours(table: &str, directory: &Path) -> bool {
    let escape = |it| {
        if matches!(it, ' ' | '\t' | '\n' | '\\') {
            format!("\\{:03o}", u32::from(it))
        } else {
            String::from(it)
        }
    };
    let path: String = directory.to_string_lossy().chars().map(escape).collect();
    let kind = table
        .lines()
        .rfind(|line| line.split(' ').nth(1) == Some(&path))
        .and_then(|line| line.split(' ').nth(2));
    kind.and_then(|it| it.strip_prefix("fuse.")) == Some(SUBTYPE)
}

/// Unmounts, although programs may still have files open.
pub(crate) fn detach(directory: &Path) -> io::Result<()> {
    match rustix::mount::unmount(directory, UnmountFlags::DETACH) {
        Err(Errno::PERM) => {}
        outcome => return Ok(outcome?),
    }
    let output = Command::new("fusermount3").arg("-uz").arg(directory).output()?;
    output
        .status
        .success()
        .then_some(())
        .ok_or_else(|| io::Error::other(String::from_utf8_lossy(&output.stderr)))
}

pub(crate) fn device(directory: &Path) -> io::Result<Device> {
    // Nobody answers the kernel's requests yet.
    let found = statx(CWD, directory, AtFlags::STATX_DONT_SYNC, StatxFlags::empty())?;
    Ok((found.stx_dev_major, found.stx_dev_minor))
}

/// Has the kernel read ahead by whole pieces instead of 128 KiB, which only root may ask for.
pub(crate) fn widen_read_ahead(directory: &Path, has_cache: bool) -> io::Result<()> {
    let (major, minor) = device(directory)?;
    let setting = format!("/sys/class/bdi/{major}:{minor}/read_ahead_kb");
    let bytes = if has_cache { CACHED_AHEAD_BYTES } else { PIECE_BYTES_MAX };
    std::fs::write(setting, (bytes >> 10).to_string())
}

pub(crate) fn describe(directory: &Path) -> String {
    let text =
        format!("{}:{}", rustix::system::uname().nodename().to_string_lossy(), directory.display());
    text.chars().take(DESCRIPTION_CHARS_MAX).collect()
}

pub(crate) fn explain(directory: &Path, error: &io::Error) -> MountFailure {
    let remedy = if !Path::new(DEVICE).exists() {
        "this machine has no FUSE: install the package fuse3 and run `modprobe fuse`; a container needs `--device /dev/fuse --cap-add SYS_ADMIN`"
    } else if error.kind() == io::ErrorKind::NotFound {
        "without root it takes fusermount3: install the package fuse3"
    } else {
        "it takes root, or the package fuse3, access to /dev/fuse and a directory of one's own"
    };
    MountFailure(format!("cannot mount on {directory:?}: {}; {remedy}", error.to_string().trim()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_uppermost_mount_counts_and_only_if_it_is_ours() {
        let table = "/b /a\\040b fuse.onefold rw 0 0\n/b /c fuse.onefold rw 0 0\nhost: /c fuse.sshfs rw 0 0\n";
        assert_eq!(
            ["/a b", "/c", "/a"].map(|it| is_ours(table, Path::new(it))),
            [true, false, false]
        );
    }
}
