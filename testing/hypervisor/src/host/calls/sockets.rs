//! The calls that set up TCP connections. Those on Unix sockets go to the kernel.

use std::net::{Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::{AsFd, OwnedFd};

use rustix::io::Errno;

use super::caller::{Answer, Caller, Step};
use super::streams::{await_file, is_blocking, pass_when_readable};
use crate::host::kernel::UNTRAPPED_SOCKETS;
use crate::host::network::SocketId;

const IPV4_ADDRESS_BYTES: usize = size_of::<libc::sockaddr_in>();
const IPV6_ADDRESS_BYTES: usize = size_of::<libc::sockaddr_in6>();

/// No socket of a guest can reach the real network.
pub(super) fn socket(caller: &mut Caller<'_>) -> Answer {
    let flags = caller.call.int(1);
    let kind = flags & !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC);
    match (caller.call.int(0), kind) {
        (libc::AF_UNIX, _) => Ok(Step::Pass),
        (libc::AF_INET | libc::AF_INET6, libc::SOCK_STREAM) => {
            let (_, guest_end) = caller.world.network.create(caller.machine)?;
            install(caller, &guest_end, flags)
        }
        _ => Err(Errno::AFNOSUPPORT),
    }
}

fn install(caller: &Caller<'_>, guest_end: &OwnedFd, flags: i32) -> Answer {
    let never_waits = flags & libc::SOCK_NONBLOCK != 0;
    rustix::io::ioctl_fionbio(guest_end, never_waits)?;
    let is_free =
        |number: &i32| caller.guest().file(*number).is_err_and(|errno| errno == Errno::BADF);
    let mut candidates = UNTRAPPED_SOCKETS.filter(|_| never_waits);
    let closes_on_exec = flags & libc::SOCK_CLOEXEC != 0;
    let install =
        |number| caller.world.trap.install(&caller.call, guest_end.as_fd(), number, closes_on_exec);
    // A guest may have lowered its limit of open files.
    let number = install(candidates.find(is_free)).or_else(|_| install(None))?;
    Ok(Step::Return(number.into()))
}

fn inode_of(file: &OwnedFd) -> Result<u64, Errno> {
    Ok(rustix::fs::fstat(file)?.st_ino)
}

/// The TCP socket that the first argument names, if it is one.
fn tcp_socket(caller: &Caller<'_>) -> Result<Option<SocketId>, Errno> {
    Ok(caller.world.network.find(inode_of(&caller.file()?)?))
}

pub(super) fn bind(caller: &mut Caller<'_>) -> Answer {
    // The caller may have just closed a listener on the same port.
    let world = &mut *caller.world;
    world.network.advance(world.now, &mut world.trace)?;
    let Some(socket) = tcp_socket(caller)? else { return Ok(Step::Pass) };
    let address = read_address(caller)?;
    caller.world.network.bind(socket, address)?;
    Ok(Step::Return(0))
}

pub(super) fn listen(caller: &mut Caller<'_>) -> Answer {
    let Some(socket) = tcp_socket(caller)? else { return Ok(Step::Pass) };
    caller.world.network.listen(socket)?;
    Ok(Step::Return(0))
}

pub(super) fn accept(caller: &mut Caller<'_>) -> Answer {
    let file = caller.file()?;
    let Some(listener) = tcp_socket(caller)? else { return pass_when_readable(caller, file) };
    match caller.world.network.accept(listener, &file) {
        Ok((guest_end, client)) => {
            write_address(caller, client)?;
            let has_flags = caller.call.number == libc::SYS_accept4;
            install(caller, &guest_end, if has_flags { caller.call.int(3) } else { 0 })
        }
        Err(Errno::AGAIN) if is_blocking(&file)? => await_file(caller, file, libc::POLLIN),
        Err(errno) => Err(errno),
    }
}

pub(super) fn connect(caller: &mut Caller<'_>) -> Answer {
    let file = caller.file()?;
    if caller.world.network.take_refusal(inode_of(&file)?) {
        return Err(Errno::CONNREFUSED);
    }
    let Some(socket) = tcp_socket(caller)? else {
        return if caller.has_waited { Err(Errno::CONNRESET) } else { Ok(Step::Pass) };
    };
    if caller.world.network.is_connected(socket) {
        return Ok(Step::Return(0));
    }
    if caller.world.network.remote_address(socket).is_none() {
        let destination = read_address(caller)?;
        caller.world.network.connect(caller.world.now, socket, &file, destination)?;
    }
    if !is_blocking(&file)? {
        return Err(Errno::INPROGRESS);
    }
    await_file(caller, file, libc::POLLOUT)
}

pub(super) fn local_address(caller: &mut Caller<'_>) -> Answer {
    let Some(socket) = tcp_socket(caller)? else { return Ok(Step::Pass) };
    let unbound = SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0));
    write_address(caller, caller.world.network.local_address(socket).unwrap_or(unbound))?;
    Ok(Step::Return(0))
}

pub(super) fn remote_address(caller: &mut Caller<'_>) -> Answer {
    let Some(socket) = tcp_socket(caller)? else { return Ok(Step::Pass) };
    write_address(caller, caller.world.network.remote_address(socket).ok_or(Errno::NOTCONN)?)?;
    Ok(Step::Return(0))
}

pub(super) fn get_option(caller: &mut Caller<'_>) -> Answer {
    let asks_for_error =
        [caller.call.int(1), caller.call.int(2)] == [libc::SOL_SOCKET, libc::SO_ERROR];
    let inode = inode_of(&caller.file()?)?;
    if asks_for_error && caller.world.network.take_refusal(inode) {
        caller.guest().write(caller.call.arguments[3], &libc::ECONNREFUSED.to_ne_bytes())?;
        return Ok(Step::Return(0));
    }
    Ok(Step::Pass)
}

/// The options of TCP and IP tune what the virtual network does not have.
pub(super) fn set_option(caller: &mut Caller<'_>) -> Answer {
    let is_general = caller.call.int(1) == libc::SOL_SOCKET;
    if is_general && caller.call.int(2) != libc::SO_REUSEPORT {
        return Ok(Step::Pass);
    }
    Ok(Step::Return(0))
}

/// Reads the `sockaddr` that the second and third argument give.
fn read_address(caller: &Caller<'_>) -> Result<SocketAddr, Errno> {
    let mut bytes = [0; IPV6_ADDRESS_BYTES];
    let length = IPV6_ADDRESS_BYTES.min(caller.call.int(2) as usize);
    caller.guest().read_into(caller.call.arguments[1], &mut bytes[..length])?;
    let family = u16::from_ne_bytes([bytes[0], bytes[1]]);
    let port = u16::from_be_bytes([bytes[2], bytes[3]]);
    match i32::from(family) {
        libc::AF_INET => Ok((Ipv4Addr::new(bytes[4], bytes[5], bytes[6], bytes[7]), port).into()),
        libc::AF_INET6 => {
            let host: [u8; 16] = bytes[8..24].try_into().expect("the range has 16 bytes");
            Ok((Ipv6Addr::from(host), port).into())
        }
        _ => Err(Errno::AFNOSUPPORT),
    }
}

/// Writes a `sockaddr` to where the second argument points, and its length to where the third does.
fn write_address(caller: &Caller<'_>, address: SocketAddr) -> Result<(), Errno> {
    let [_, to, length_at, ..] = caller.call.arguments;
    if to == 0 {
        return Ok(());
    }
    let mut bytes = [0; IPV6_ADDRESS_BYTES];
    let (family, length) = match address {
        SocketAddr::V4(address) => {
            bytes[4..8].copy_from_slice(&address.ip().octets());
            (libc::AF_INET, IPV4_ADDRESS_BYTES)
        }
        SocketAddr::V6(address) => {
            bytes[8..24].copy_from_slice(&address.ip().octets());
            (libc::AF_INET6, IPV6_ADDRESS_BYTES)
        }
    };
    bytes[..2].copy_from_slice(&(family as u16).to_ne_bytes());
    bytes[2..4].copy_from_slice(&address.port().to_be_bytes());
    let room = caller.guest().read_u32(length_at)? as usize;
    caller.guest().write(to, &bytes[..length.min(room)])?;
    caller.guest().write(length_at, &(length as u32).to_ne_bytes())
}
