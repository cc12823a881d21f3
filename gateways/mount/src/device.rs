//! Has the kernel mount a directory, and gets the descriptor of `/dev/fuse` on which its requests come.
//!
//! fuser could do this. But unless it mounts with `allow_other`, it refuses the `close` of a file that the mounter has
//! opened for another user's program. Here only the kernel keeps other users out, and it lets that call through.

use std::ffi::CString;
use std::fs::File;
use std::io::{self, IoSliceMut};
use std::mem::MaybeUninit;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::process::Command;

use rustix::io::Errno;
use rustix::mount::MountFlags;
use rustix::net::{RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags};

use crate::Options;
use crate::mountpoint::{DEVICE, SUBTYPE};

/// The flags of mount(2), as fusermount3 spells them.
const FLAG_NAMES: [(MountFlags, &str); 6] = [
    (MountFlags::NOSUID, "nosuid"),
    (MountFlags::NODEV, "nodev"),
    (MountFlags::NOATIME, "noatime"),
    (MountFlags::RDONLY, "ro"),
    (MountFlags::NOEXEC, "noexec"),
    (MountFlags::SYNCHRONOUS, "sync"),
];

fn flags(options: &Options) -> MountFlags {
    // Whoever may write into the bucket chooses modes and owners.
    let mut flags = MountFlags::NOSUID | MountFlags::NODEV | MountFlags::NOATIME;
    flags.set(MountFlags::RDONLY, options.is_read_only);
    flags.set(MountFlags::NOEXEC, !options.allows_exec);
    flags.set(MountFlags::SYNCHRONOUS, options.is_synchronous);
    flags
}

/// Mounts by itself if it has the privilege, and else through fusermount3.
pub(crate) fn mount(directory: &Path, options: &Options) -> io::Result<OwnedFd> {
    let source = options.source.to_string().trim_end_matches('/').replace([',', '\\', '\0'], "_");
    let flags = flags(options);
    let mut settings = format!("subtype={SUBTYPE},default_permissions");
    if options.allows_others {
        settings.push_str(",allow_other");
    }
    let device = File::options().read(true).write(true).open(DEVICE)?;
    let data = CString::new(format!(
        "fd={},rootmode={:o},user_id={},group_id={},{settings}",
        device.as_raw_fd(),
        libc::S_IFDIR,
        rustix::process::getuid().as_raw(),
        rustix::process::getgid().as_raw(),
    ))?;
    match rustix::mount::mount(source.as_str(), directory, "fuse", flags, data.as_c_str()) {
        Ok(()) => Ok(device.into()),
        Err(Errno::PERM) => mount_by_helper(directory, &helper_options(&source, &settings, flags)),
        Err(error) => Err(error.into()),
    }
}

fn helper_options(source: &str, settings: &str, flags: MountFlags) -> String {
    let mut options = format!("fsname={source},{settings}");
    for (flag, name) in FLAG_NAMES {
        if flags.contains(flag) {
            options.push(',');
            options.push_str(name);
        }
    }
    options
}

/// fusermount3 sends the descriptor over the socket that `_FUSE_COMMFD` names, which here is its standard input.
fn mount_by_helper(directory: &Path, options: &str) -> io::Result<OwnedFd> {
    let (ours, theirs) = UnixStream::pair()?;
    let output = Command::new("fusermount3")
        .args(["-o", options, "--"])
        .arg(directory)
        .env("_FUSE_COMMFD", "0")
        .stdin(OwnedFd::from(theirs))
        .output()?;
    if !output.status.success() {
        return Err(io::Error::other(String::from_utf8_lossy(&output.stderr)));
    }
    receive_descriptor(&ours)
}

fn receive_descriptor(socket: &UnixStream) -> io::Result<OwnedFd> {
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut control = RecvAncillaryBuffer::new(&mut space);
    let mut byte = [0];
    let mut buffers = [IoSliceMut::new(&mut byte)];
    rustix::net::recvmsg(socket, &mut buffers, &mut control, RecvFlags::CMSG_CLOEXEC)?;
    for message in control.drain() {
        if let RecvAncillaryMessage::ScmRights(mut descriptors) = message
            && let Some(descriptor) = descriptors.next()
        {
            return Ok(descriptor);
        }
    }
    Err(io::Error::other("fusermount3 has sent no descriptor"))
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;
    use std::os::fd::AsFd;

    use rustix::io::{FdFlags, fcntl_getfd};
    use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};

    use super::*;

    #[test]
    fn the_helper_is_told_the_flags() {
        let flags = MountFlags::NODEV | MountFlags::RDONLY;
        assert_eq!(helper_options("/b", "allow_other", flags), "fsname=/b,allow_other,nodev,ro");
    }

    #[test]
    fn a_descriptor_is_received_and_not_passed_on_to_the_guard() {
        let (ours, theirs) = UnixStream::pair().unwrap();
        let file = File::open("/dev/null").unwrap();
        let sent = [file.as_fd()];
        let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
        let mut control = SendAncillaryBuffer::new(&mut space);
        assert!(control.push(SendAncillaryMessage::ScmRights(&sent)));
        sendmsg(&theirs, &[IoSlice::new(&[0])], &mut control, SendFlags::empty()).unwrap();
        drop(theirs);

        let received = receive_descriptor(&ours).unwrap();
        assert!(fcntl_getfd(&received).unwrap().contains(FdFlags::CLOEXEC));
        assert!(receive_descriptor(&ours).is_err());
    }
}
