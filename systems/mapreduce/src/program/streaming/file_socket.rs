//! Lets commands read the cluster's files with the rights of their job's owner, and with neither a network nor
//! a credential: each attempt listens at a Unix socket that only its job's sandboxes show.
//!
//! A client sends a path and closes its side. The answer is a line with the size and then the bytes, an empty
//! line if there is no such file, or a line with the reason of a refusal.

use std::fs::{self, File, Permissions};
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::Shutdown;
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::{PermissionsExt, symlink};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Weak};

use super::shared::{create_readable, shared_folder};
use crate::api::RESERVED_NAME;
use crate::attempt::{Attempt, TaskFiles};

/// The variable that tells the commands of a job in a cluster where their socket is.
pub const TASK_SOCKET: &str = "ONEFOLD_TASK_SOCKET";

/// Files that the commands of one attempt read at once.
const READS_MAX: usize = 16;

/// Bytes of a request; more than any path has.
const REQUEST_BYTES_MAX: u64 = 4 << 10;

/// Opens a file of the cluster for a command of a job.
///
/// # Errors
/// `NotFound` if there is no such file; others when the job's owner may not read it, or reading breaks off.
pub fn open_in_task(socket: &Path, path: &str) -> io::Result<Box<dyn Read + Send>> {
    let connected = by_short_name(socket, UnixStream::connect);
    let mut stream = connected
        .map_err(|error| io::Error::other(format!("the task's node does not answer: {error}")))?;
    // A node that refuses may not have waited for the request.
    let _ = stream.write_all(path.as_bytes()).and_then(|()| stream.shutdown(Shutdown::Write));
    let (mut stream, mut line) = (BufReader::new(stream), String::new());
    stream.read_line(&mut line)?;
    match line.trim_end().parse() {
        Ok(size) => Ok(Box::new(Whole(stream.take(size)))),
        Err(_) if line == "\n" => Err(io::ErrorKind::NotFound.into()),
        Err(_) => Err(io::Error::other(line.trim_end())),
    }
}

/// A stream that may not end before its limit.
struct Whole(io::Take<BufReader<UnixStream>>);

impl Read for Whole {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        match self.0.read(into)? {
            0 if self.0.limit() > 0 && !into.is_empty() => {
                Err(io::Error::other("reading broke off"))
            }
            bytes => Ok(bytes),
        }
    }
}

/// The address of a socket has about 100 bytes, and a data directory may have a longer path.
fn by_short_name<T>(socket: &Path, action: fn(PathBuf) -> io::Result<T>) -> io::Result<T> {
    match socket.parent().zip(socket.file_name()) {
        Some((folder, name)) if cfg!(target_os = "linux") => {
            let folder = File::open(folder)?;
            action(Path::new(&format!("/proc/self/fd/{}", folder.as_raw_fd())).join(name))
        }
        _ => action(socket.to_owned()),
    }
}

/// Where the sockets are, and this program under the name `hadoop`.
pub(super) fn own_folder(attempt: &Attempt) -> PathBuf {
    shared_folder(attempt).join(RESERVED_NAME)
}

pub(super) fn socket_path(attempt: &Attempt) -> PathBuf {
    own_folder(attempt).join(format!("{}-{}", attempt.task, attempt.attempt))
}

/// Serves an attempt's commands while `work` runs, which must not panic.
pub(crate) fn serve_during<T>(
    attempt: &Attempt,
    files: &dyn TaskFiles,
    work: impl FnOnce() -> T,
) -> T {
    if attempt.is_local || !attempt.spec.starts_processes() {
        return work();
    }
    let (listener, handle) = match listen(attempt) {
        Ok(listening) => listening,
        Err(error) => {
            tracing::debug!(%error, "the commands of an attempt cannot read the cluster's files");
            return work();
        }
    };
    let is_over = AtomicBool::new(false);
    std::thread::scope(|scope| {
        scope.spawn(|| accept(&listener, &is_over, attempt, files));
        let result = work();
        is_over.store(true, Ordering::SeqCst);
        // Shutting a listener down wakes it only on Linux.
        if handle.shutdown(Shutdown::Both).is_err() {
            let _ = UnixStream::connect(socket_path(attempt));
        }
        let _ = fs::remove_file(socket_path(attempt));
        result
    })
}

/// The listener, and a handle to shut it down.
fn listen(attempt: &Attempt) -> io::Result<(UnixListener, UnixStream)> {
    let (folder, socket) = (own_folder(attempt), socket_path(attempt));
    // The socket is open to the user of a sandbox, so the way to it is closed to the machine's other users.
    fs::set_permissions(attempt.scratch.join(".."), Permissions::from_mode(0o700))?;
    create_readable(&shared_folder(attempt))?;
    create_readable(&folder)?;
    // Another attempt may have made it.
    let _ = symlink(onefold_sandbox::program(), folder.join("hadoop"));
    let listener = by_short_name(&socket, UnixListener::bind)?;
    fs::set_permissions(&socket, Permissions::from_mode(0o666))?;
    let handle = OwnedFd::from(listener.try_clone()?).into();
    Ok((listener, handle))
}

fn accept(listener: &UnixListener, is_over: &AtomicBool, attempt: &Attempt, files: &dyn TaskFiles) {
    std::thread::scope(|scope| {
        let mut open: Vec<Weak<UnixStream>> = Vec::new();
        while let Ok((mut stream, _)) = listener.accept()
            && !is_over.load(Ordering::SeqCst)
        {
            open.retain(|stream| stream.strong_count() > 0);
            if open.len() == READS_MAX {
                let _ = writeln!(stream, "a task reads at most {READS_MAX} files at once");
                continue;
            }
            let stream = Arc::new(stream);
            open.push(Arc::downgrade(&stream));
            // The client sees a failure as an answer that is too short.
            scope.spawn(move || answer(&stream, attempt, files));
        }
        for stream in open.iter().filter_map(Weak::upgrade) {
            let _ = stream.shutdown(Shutdown::Both);
        }
    });
}

fn answer(mut stream: &UnixStream, attempt: &Attempt, files: &dyn TaskFiles) -> io::Result<()> {
    let path = io::read_to_string(stream.take(REQUEST_BYTES_MAX))?;
    let file = match files.authorize_read(&path).and_then(|()| files.open_path(&path)) {
        Ok(Some(file)) => file,
        Ok(None) => return writeln!(stream),
        Err(error) => return writeln!(stream, "{error}"),
    };
    writeln!(stream, "{}", file.size())?;
    let mut pieces = file.read(0..file.size());
    while let Some(piece) = pieces.next().map_err(io::Error::other)? {
        attempt.stop.note_activity();
        stream.write_all(&piece)?;
    }
    Ok(())
}
