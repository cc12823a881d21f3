//! The calls that work on every kind of descriptor, and those of sockets.

use std::net::Shutdown;

use bytes::Bytes;

use super::{Call, Errno, Failure, Returned, close_descriptor, descriptor, files, open_descriptor};
use crate::limits::{HANDLES_MAX, INBOX_BYTES_MAX};
use crate::wasi::channels::{Peer, Received};
use crate::wasi::conditions::Condition;
use crate::wasi::resources::Descriptor;
use crate::wasi::system::System;

/// Of `filetype`. C libraries write each line to a character device at once.
const CHARACTER_DEVICE: u8 = 2;
const SOCKET_STREAM: u8 = 6;

/// Of `fdflags`.
const NONBLOCK: u32 = 1 << 2;

/// Of `riflags`.
const PEEK: u32 = 1;
const WAIT_FOR_ALL: u32 = 2;

/// All `rights` but those to seek and tell, by whose absence `isatty` knows a terminal.
const RIGHTS: u64 = ((1 << 30) - 1) & !(1 << 2 | 1 << 5);

/// A tag of `prestat` that is not that of a directory. C libraries and Go look for those at the descriptors from 3
/// on, pass over other tags, and stop at an error.
const NOT_A_DIRECTORY: u8 = 1;

pub(super) fn prestat(system: &mut System, call: &mut Call<'_>) -> Returned {
    match descriptor(system, call.u32(0))? {
        Descriptor::Listener { .. } => call.put(1, &u64::from(NOT_A_DIRECTORY).to_le_bytes()),
        Descriptor::File(_) => files::prestat(system, call),
        _ => Err(Errno::BADF.into()),
    }
}

pub(super) fn fdstat(system: &mut System, call: &mut Call<'_>) -> Returned {
    let mut status = [0; 24];
    match descriptor(system, call.u32(0))? {
        Descriptor::File(_) => return files::fdstat(system, call),
        Descriptor::Empty | Descriptor::Log => status[0] = CHARACTER_DEVICE,
        Descriptor::Listener { is_blocking } | Descriptor::Connection { is_blocking, .. } => {
            status[0] = SOCKET_STREAM;
            status[2] = if *is_blocking { 0 } else { NONBLOCK as u8 };
        }
    }
    status[8..16].copy_from_slice(&RIGHTS.to_le_bytes());
    call.put(1, &status)
}

pub(super) fn filestat(system: &mut System, call: &mut Call<'_>) -> Returned {
    let mut status = [0; 64];
    status[16] = match descriptor(system, call.u32(0))? {
        Descriptor::File(_) => return files::filestat(system, call),
        Descriptor::Empty | Descriptor::Log => CHARACTER_DEVICE,
        Descriptor::Listener { .. } | Descriptor::Connection { .. } => SOCKET_STREAM,
    };
    call.put(1, &status)
}

pub(super) fn set_flags(system: &mut System, call: &mut Call<'_>) -> Returned {
    match descriptor(system, call.u32(0))? {
        Descriptor::File(_) => return files::set_flags(system, call),
        // They never block.
        Descriptor::Empty | Descriptor::Log => {}
        Descriptor::Listener { is_blocking } | Descriptor::Connection { is_blocking, .. } => {
            *is_blocking = call.u32(1) & NONBLOCK == 0;
        }
    }
    Ok(())
}

pub(super) fn renumber(system: &mut System, call: &mut Call<'_>) -> Returned {
    let from = call.u32(0);
    let to = call.u32(1);
    descriptor(system, from)?;
    descriptor(system, to)?;
    if from == to {
        return Ok(());
    }
    let moved = std::mem::replace(descriptor(system, from)?, Descriptor::Empty);
    let replaced = std::mem::replace(descriptor(system, to)?, moved);
    *descriptor(system, from)? = replaced;
    close_descriptor(system, from)
}

/// Waits for a condition, or fails as a socket does that must not block.
fn require(system: &mut System, condition: Condition, is_blocking: bool) -> Returned {
    if !is_blocking && !system.holds(condition) {
        return Err(Errno::AGAIN.into());
    }
    Ok(system.require(condition)?)
}

pub(super) fn read(system: &mut System, call: &mut Call<'_>) -> Returned {
    let length = match descriptor(system, call.u32(0))? {
        Descriptor::File(_) => return files::read(system, call),
        Descriptor::Empty => 0,
        Descriptor::Log => return Err(Errno::BADF.into()),
        _ => read_connection(system, call, 0)?,
    };
    call.put_size(3, length)
}

pub(super) fn receive(system: &mut System, call: &mut Call<'_>) -> Returned {
    let length = read_connection(system, call, call.u32(3))?;
    call.put_size(4, length)?;
    call.put(5, &[0; 2])
}

/// The connection of the first argument, and whether it blocks.
fn connection(system: &mut System, call: &Call<'_>) -> Result<(onefold_pair::Number, bool), Errno> {
    match descriptor(system, call.u32(0))? {
        Descriptor::Connection { number, is_blocking } => Ok((*number, *is_blocking)),
        Descriptor::Listener { .. } => Err(Errno::NOTCONN),
        _ => Err(Errno::NOTSOCK),
    }
}

fn read_connection(system: &mut System, call: &mut Call<'_>, flags: u32) -> Result<usize, Failure> {
    let (number, is_blocking) = connection(system, call)?;
    let peer = Peer::Client(number);
    let buffers = call.buffers(1)?;
    let most = buffers.capacity();
    if most == 0 {
        return Ok(0);
    }
    require(system, Condition::Readable(peer), is_blocking)?;
    if is_blocking && flags & WAIT_FOR_ALL != 0 {
        system.require(Condition::Buffered(peer, most.min(INBOX_BYTES_MAX)))?;
    }
    let received =
        if flags & PEEK == 0 { system.receive(peer, most)? } else { system.peek(peer, most)? };
    let bytes = match received {
        Received::Bytes(bytes) => bytes,
        Received::Nothing | Received::End => Bytes::new(),
        Received::Failed(_) => return Err(Errno::CONNRESET.into()),
    };
    call.scatter(&buffers, &bytes)?;
    Ok(bytes.len())
}

pub(super) fn write(system: &mut System, call: &mut Call<'_>) -> Returned {
    let length = match descriptor(system, call.u32(0))? {
        Descriptor::File(_) => return files::write(system, call),
        Descriptor::Empty => return Err(Errno::BADF.into()),
        Descriptor::Log => {
            let buffers = call.buffers(1)?;
            system.print(&call.gather(&buffers)?);
            buffers.capacity()
        }
        _ => write_connection(system, call)?,
    };
    call.put_size(3, length)
}

pub(super) fn send(system: &mut System, call: &mut Call<'_>) -> Returned {
    let length = write_connection(system, call)?;
    call.put_size(4, length)
}

/// A write may exceed the window, since many programs do not expect a short one.
fn write_connection(system: &mut System, call: &mut Call<'_>) -> Result<usize, Failure> {
    let (number, is_blocking) = connection(system, call)?;
    require(system, Condition::ConnectionWritable(number), is_blocking)?;
    system.connection_credit(number).ok_or(Errno::PIPE)?;
    let buffers = call.buffers(1)?;
    system.send(number, &call.gather(&buffers)?);
    Ok(buffers.capacity())
}

pub(super) fn accept(system: &mut System, call: &mut Call<'_>) -> Returned {
    let Descriptor::Listener { is_blocking } = *descriptor(system, call.u32(0))? else {
        return Err(Errno::NOTSOCK.into());
    };
    require(system, Condition::Backlog, is_blocking)?;
    if system.handles.descriptors.len() >= HANDLES_MAX {
        return Err(Errno::MFILE.into());
    }
    let (number, _) = system.accept()?.ok_or(Errno::AGAIN)?;
    let connection = Descriptor::Connection { number, is_blocking: call.u32(1) & NONBLOCK == 0 };
    call.put(2, &open_descriptor(system, connection).to_le_bytes())
}

pub(super) fn shutdown(system: &mut System, call: &mut Call<'_>) -> Returned {
    let (number, _) = connection(system, call)?;
    // The bits of `sdflags`.
    let direction = match call.u32(1) {
        1 => Shutdown::Read,
        2 => Shutdown::Write,
        3 => Shutdown::Both,
        _ => return Err(Errno::INVAL.into()),
    };
    system.shut_down(number, direction);
    Ok(())
}
