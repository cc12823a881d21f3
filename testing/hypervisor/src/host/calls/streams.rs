//! Reading and writing at a descriptor's own position. On pipes and sockets these calls may have to wait.

use std::os::fd::OwnedFd;

use rustix::fs::{FileType, OFlags};
use rustix::io::Errno;
use rustix::net::sockopt::{Timeout, socket_timeout};

use super::caller::{Answer, Caller, Step, wait};
use super::{files, orders, system};
use crate::host::kernel::is_ready;
use crate::host::scheduler::Event;

/// The device numbers of `/dev/random` and `/dev/urandom`.
const RANDOM_DEVICES: [u64; 2] = [libc::makedev(1, 8), libc::makedev(1, 9)];

/// A pipe or socket that is writable takes so many bytes without waiting.
const WRITABLE_BYTES: u64 = libc::PIPE_BUF as u64;

pub(super) fn read(caller: &mut Caller<'_>) -> Answer {
    let file = caller.file()?;
    let about = rustix::fs::fstat(&file)?;
    if RANDOM_DEVICES.contains(&about.st_rdev) {
        let [_, address, length, ..] = caller.call.arguments;
        return system::fill_randomly(caller, address, length);
    }
    if FileType::from_raw_mode(about.st_mode) != FileType::RegularFile {
        return pass_when_readable(caller, file);
    }
    // The files of `/proc` have no size.
    if about.st_size == 0 {
        system::replace_measurements(caller, &file)?;
    }
    Ok(Step::Pass)
}

pub(super) fn read_vectored(caller: &mut Caller<'_>) -> Answer {
    pass_when_readable(caller, caller.file()?)
}

pub(super) fn receive(caller: &mut Caller<'_>) -> Answer {
    if caller.call.int(3) & libc::MSG_DONTWAIT != 0 {
        return Ok(Step::Pass);
    }
    pass_when_readable(caller, caller.file()?)
}

pub(super) fn receive_message(caller: &mut Caller<'_>) -> Answer {
    if caller.call.int(2) & libc::MSG_DONTWAIT != 0 {
        return Ok(Step::Pass);
    }
    pass_when_readable(caller, caller.file()?)
}

pub(super) fn pass_when_readable(caller: &Caller<'_>, file: OwnedFd) -> Answer {
    if !is_blocking(&file)? || is_ready(&file, libc::POLLIN)? {
        return Ok(Step::Pass);
    }
    await_file(caller, file, libc::POLLIN)
}

pub(super) fn is_blocking(file: &OwnedFd) -> Result<bool, Errno> {
    Ok(!rustix::fs::fcntl_getfl(file)?.contains(OFlags::NONBLOCK))
}

/// Waits for an event of a file that blocks, as long as the timeout of a socket allows.
pub(super) fn await_file(caller: &Caller<'_>, file: OwnedFd, event: i16) -> Answer {
    let direction = if event == libc::POLLIN { Timeout::Recv } else { Timeout::Send };
    let timeout = socket_timeout(&file, direction).ok().flatten();
    let deadline = timeout.map(|timeout| caller.began + timeout);
    if caller.has_passed(deadline) {
        return Err(Errno::AGAIN);
    }
    wait(Event::Files(vec![(file, event)]), deadline)
}

pub(super) fn write(caller: &mut Caller<'_>) -> Answer {
    write_slices(caller, |caller| Ok(vec![[caller.call.arguments[1], caller.call.arguments[2]]]))
}

pub(super) fn write_vectored(caller: &mut Caller<'_>) -> Answer {
    write_slices(caller, |caller| {
        caller.read_slices(caller.call.arguments[1], caller.call.arguments[2])
    })
}

pub(super) fn send(caller: &mut Caller<'_>) -> Answer {
    if caller.call.int(3) & libc::MSG_DONTWAIT != 0 {
        return Ok(Step::Pass);
    }
    write(caller)
}

fn write_slices(
    caller: &mut Caller<'_>,
    slices_of: fn(&Caller<'_>) -> Result<Vec<[u64; 2]>, Errno>,
) -> Answer {
    let file = caller.file()?;
    if !is_blocking(&file)? {
        return Ok(Step::Pass);
    }
    let slices = slices_of(caller)?;
    let length = slices.iter().map(|[_, length]| length).sum();
    let about = rustix::fs::fstat(&file)?;
    match FileType::from_raw_mode(about.st_mode) {
        FileType::RegularFile if about.st_ino == caller.world.orders_inode => orders::obey(caller),
        FileType::RegularFile => files::pass_write(caller, file, None, length),
        FileType::Fifo | FileType::Socket => write_without_waiting(caller, file, &slices, length),
        _ => Ok(Step::Pass),
    }
}

/// The kernel would wait until all is written, while no reader runs. So a long write takes only what fits now.
fn write_without_waiting(
    caller: &Caller<'_>,
    file: OwnedFd,
    slices: &[[u64; 2]],
    length: u64,
) -> Answer {
    let is_writable = || is_ready(&file, libc::POLLOUT);
    if !is_writable()? {
        return await_file(caller, file, libc::POLLOUT);
    }
    if length <= WRITABLE_BYTES {
        return Ok(Step::Pass);
    }
    let mut written = 0;
    'slices: for &[start, length] in slices {
        for offset in (0..length).step_by(WRITABLE_BYTES as usize) {
            if !is_writable()? {
                break 'slices;
            }
            let piece_bytes = WRITABLE_BYTES.min(length - offset) as usize;
            match rustix::io::write(&file, &caller.guest().read(start + offset, piece_bytes)?) {
                Ok(count) => written += count,
                // The kernel tells the guest that the reader is gone, also by a signal.
                Err(_) if written == 0 => return Ok(Step::Pass),
                Err(_) => break 'slices,
            }
        }
    }
    Ok(Step::Return(written as i64))
}
