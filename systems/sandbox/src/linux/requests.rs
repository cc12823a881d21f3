//! The commands of a session, as process 1 gets them on its standard input.
//!
//! A request is a byte that carries three descriptors, then a line of JSON with the command and its variables. The
//! answer is the wait status, and a byte that says whether the command has left all as it was.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io::{self, IoSlice, IoSliceMut, Write};
use std::mem::MaybeUninit;
use std::os::fd::{AsFd, OwnedFd};
use std::os::unix::fs::MetadataExt;
use std::os::unix::net::UnixStream;
use std::process::Command;

use rustix::net::{
    RecvAncillaryBuffer, RecvAncillaryMessage, RecvFlags, SendAncillaryBuffer,
    SendAncillaryMessage, SendFlags, recvmsg, sendmsg,
};

use super::During;
use crate::{Job, Plan};

const CONTROL_BYTES: usize = rustix::cmsg_space!(ScmRights(3));

/// A folder with more entries counts as changed.
const ENTRIES_MAX: usize = 4096;

pub(crate) fn send(mut socket: &UnixStream, job: &Job<'_>, streams: &[File; 3]) -> io::Result<()> {
    let (streams, mut space) =
        (streams.each_ref().map(File::as_fd), [MaybeUninit::uninit(); CONTROL_BYTES]);
    let mut control = SendAncillaryBuffer::new(&mut space);
    assert!(control.push(SendAncillaryMessage::ScmRights(&streams)), "the space is for three");
    let request =
        format!(" {}\n", serde_json::to_string(&(job.line, job.environment))?).into_bytes();
    let sent = sendmsg(socket, &[IoSlice::new(&request)], &mut control, SendFlags::NOSIGNAL)?;
    socket.write_all(&request[sent..])
}

/// The next command; nothing when the node has closed the socket.
fn receive() -> io::Result<Option<Command>> {
    let (mut space, mut line) = ([MaybeUninit::uninit(); CONTROL_BYTES], String::new());
    let mut control = RecvAncillaryBuffer::new(&mut space);
    recvmsg(io::stdin(), &mut [IoSliceMut::new(&mut [0])], &mut control, RecvFlags::CMSG_CLOEXEC)?;
    let Some(RecvAncillaryMessage::ScmRights(streams)) = control.drain().next() else {
        return Ok(None);
    };
    let [input, output, error]: [OwnedFd; 3] =
        Vec::from_iter(streams).try_into().map_err(|_| io::ErrorKind::InvalidData)?;
    io::stdin().read_line(&mut line)?;
    let (line, variables): (String, Vec<(String, String)>) = serde_json::from_str(&line)?;
    let mut shell = crate::shell(line, variables);
    shell.stdin(input).stdout(output).stderr(error);
    Ok(Some(shell))
}

/// Has `run` make a wait status of each command, until there are no more.
pub(super) fn serve(
    plan: &Plan,
    run: impl Fn(Command) -> Result<i32, String>,
) -> Result<(), String> {
    let before = own_files(plan);
    while let Some(shell) = receive().during("reading a command")? {
        let status = run(shell)?.to_ne_bytes();
        let is_clean = before.is_some() && own_files(plan) == before;
        rustix::io::write(io::stdin(), &[&status[..], &[is_clean.into()]].concat())
            .during("answering")?;
    }
    Ok(())
}

/// Inode, size and time of change of what lies in the folders that belong to the sandbox alone.
fn own_files(plan: &Plan) -> Option<BTreeSet<(u64, u64, i64, i64)>> {
    let mut files = BTreeSet::new();
    for folder in [".", "/dev/shm"].into_iter().chain(plan.strict.then_some("/tmp")) {
        for (count, entry) in fs::read_dir(folder).ok()?.enumerate() {
            let it = entry.ok().filter(|_| count < ENTRIES_MAX)?.metadata().ok()?;
            files.insert((it.ino(), it.size(), it.ctime(), it.ctime_nsec()));
        }
    }
    Some(files)
}
