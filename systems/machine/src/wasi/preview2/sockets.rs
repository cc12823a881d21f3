//! `wasi:sockets`. A socket that listens gets the connections to the service's port; none can connect.

use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, Shutdown, SocketAddr};

use onefold_pair::Fault;

use super::{Function, Returned, create};
use crate::abi::{Arguments, Value};
use crate::wasi::channels::Peer;
use crate::wasi::conditions::Condition;
use crate::wasi::resources::{Resource, Socket, SocketState};
use crate::wasi::system::System;

/// What a socket gets that is bound to port 0.
const EPHEMERAL_PORT: u16 = 49152;

pub(super) fn find(name: &str) -> Option<Function> {
    use SocketState::{BindStarted, Bound, ListenStarted, Listening};
    Some(match name.trim_start_matches("[method]tcp-socket.") {
        "instance-network" => |system, _| create(system, Resource::Network),
        "network-error-code" => error_code,
        "create-tcp-socket" => create_socket,
        "create-udp-socket" => |system, _| refuse(system, "UDP"),
        "start-connect" => |system, _| refuse(system, "an outgoing TCP connection"),
        "finish-connect" => |_, _| error("not-in-progress"),
        "start-bind" => start_bind,
        "finish-bind" => |system, arguments| finish(socket(system, arguments)?, BindStarted, Bound),
        "start-listen" => start_listen,
        "finish-listen" => {
            |system, arguments| finish(socket(system, arguments)?, ListenStarted, Listening)
        }
        "accept" => accept,
        "shutdown" => shutdown,
        "subscribe" => |system, arguments| {
            create(system, Resource::Pollable(Condition::Socket(arguments[0].handle()?)))
        },
        "is-listening" => {
            |system, arguments| Ok((socket(system, arguments)?.state == Listening).into())
        }
        "address-family" => |system, arguments| {
            Ok(Value::named(if socket(system, arguments)?.address.is_ipv4() {
                "ipv4"
            } else {
                "ipv6"
            }))
        },
        "local-address" => |system, arguments| match socket(system, arguments)? {
            Socket { state: SocketState::Unbound, .. } => error("invalid-state"),
            socket => Ok(Value::ok(socket.address)),
        },
        "remote-address" => |system, arguments| match socket(system, arguments)?.state {
            SocketState::Connected(_, address) => Ok(Value::ok(address)),
            _ => error("invalid-state"),
        },
        // The real sockets are those of the fronts. WASI lets a host treat these as hints; the defaults are Linux's.
        "set-listen-backlog-size" => |_, _| Ok(Value::ok(())),
        "keep-alive-enabled" => option::<0, 0>,
        "set-keep-alive-enabled" => set_option::<0>,
        "keep-alive-idle-time" => option::<1, 7_200_000_000_000>,
        "set-keep-alive-idle-time" => set_option::<1>,
        "keep-alive-interval" => option::<2, 75_000_000_000>,
        "set-keep-alive-interval" => set_option::<2>,
        "keep-alive-count" => option::<3, 9>,
        "set-keep-alive-count" => set_option::<3>,
        "hop-limit" => option::<4, 64>,
        "set-hop-limit" => set_option::<4>,
        "receive-buffer-size" => option::<5, 131_072>,
        "set-receive-buffer-size" => set_option::<5>,
        "send-buffer-size" => option::<6, 16_384>,
        "set-send-buffer-size" => set_option::<6>,
        _ => return None,
    })
}

fn socket<'a>(system: &'a mut System, arguments: &Arguments) -> Result<&'a mut Socket, Fault> {
    Ok(resource!(system, arguments[0], Resource::Socket(socket) => socket))
}

/// What a stream's error means to a socket. The input of a connection fails only by a reset.
fn error_code(system: &mut System, arguments: &Arguments) -> Returned {
    let error = system.handles.resources.get(&arguments[0].handle()?);
    if system.outside.version2.is_some() && matches!(error, Some(Resource::StreamError(_))) {
        return Ok(Value::some(Value::named("connection-reset")));
    }
    Ok(Value::none())
}

pub(super) fn error(code: &'static str) -> Returned {
    Ok(Value::error(Value::named(code)))
}

pub(super) fn refuse(system: &mut System, what: &str) -> Returned {
    system.log(&format!("{what} is not supported in a service; listen on an IP address, and call others through wasi:http"));
    error("not-supported")
}

fn create_socket(system: &mut System, arguments: &Arguments) -> Returned {
    let (family, _) = arguments[0].case()?;
    let any: IpAddr =
        if family == 0 { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = Socket {
        state: SocketState::Unbound,
        address: SocketAddr::new(any, 0),
        options: BTreeMap::new(),
    };
    create(system, Resource::Socket(socket.into())).map(Value::ok)
}

fn start_bind(system: &mut System, arguments: &Arguments) -> Returned {
    let mut address = read_address(&arguments[2])?;
    let socket = socket(system, arguments)?;
    if socket.state != SocketState::Unbound {
        return error("invalid-state");
    }
    if address.is_ipv4() != socket.address.is_ipv4() {
        return error("invalid-argument");
    }
    if address.port() == 0 {
        address.set_port(EPHEMERAL_PORT);
    }
    socket.address = address;
    socket.state = SocketState::BindStarted;
    Ok(Value::ok(()))
}

fn start_listen(system: &mut System, arguments: &Arguments) -> Returned {
    let first_port = system.handles.listeners.values().next().copied();
    let socket = socket(system, arguments)?;
    let port = socket.address.port();
    if socket.state != SocketState::Bound {
        return error("invalid-state");
    }
    if let Some(first) = first_port.filter(|first| *first != port) {
        system.log(&format!(
            "it cannot listen at port {port} beside port {first}: a service has one port"
        ));
        return error("address-in-use");
    }
    socket.state = SocketState::ListenStarted;
    system.handles.listeners.insert(arguments[0].handle()?, port);
    Ok(Value::ok(()))
}

fn finish(socket: &mut Socket, started: SocketState, finished: SocketState) -> Returned {
    if socket.state != started {
        return error("not-in-progress");
    }
    socket.state = finished;
    Ok(Value::ok(()))
}

fn accept(system: &mut System, arguments: &Arguments) -> Returned {
    let mut socket = socket(system, arguments)?.clone();
    if socket.state != SocketState::Listening {
        return error("invalid-state");
    }
    let Some((number, mut client)) = system.accept()? else { return error("would-block") };
    // C libraries have room only for an address of the socket's own family.
    client.set_ip(match (client.ip().to_canonical(), socket.address) {
        (IpAddr::V4(ip), SocketAddr::V6(_)) => ip.to_ipv6_mapped().into(),
        (IpAddr::V6(_), SocketAddr::V4(_)) => Ipv4Addr::UNSPECIFIED.into(),
        (ip, _) => ip,
    });
    socket.state = SocketState::Connected(number, client);
    let socket = system.insert(Resource::Socket(socket.into()))?;
    let input = system.insert(Resource::InputStream(Peer::Client(number)))?;
    let output = system.insert(Resource::ConnectionStream(number))?;
    Ok(Value::ok(Value::list([socket, input, output])))
}

fn shutdown(system: &mut System, arguments: &Arguments) -> Returned {
    let SocketState::Connected(number, _) = socket(system, arguments)?.state else {
        return error("invalid-state");
    };
    let direction = match arguments[1].case()?.0 {
        0 => Shutdown::Read,
        1 => Shutdown::Write,
        _ => Shutdown::Both,
    };
    system.shut_down(number, direction);
    Ok(Value::ok(()))
}

fn option<const PLACE: usize, const DEFAULT: u64>(
    system: &mut System,
    arguments: &Arguments,
) -> Returned {
    Ok(Value::ok(socket(system, arguments)?.options.get(&PLACE).copied().unwrap_or(DEFAULT)))
}

fn set_option<const PLACE: usize>(system: &mut System, arguments: &Arguments) -> Returned {
    socket(system, arguments)?.options.insert(PLACE, arguments[1].integer()?);
    Ok(Value::ok(()))
}

/// Reads an `ip-socket-address`.
fn read_address(value: &Value) -> Result<SocketAddr, Fault> {
    fn parts<const N: usize>(tuple: &Value) -> Result<[u16; N], Fault> {
        let mut parts = [0; N];
        for (index, part) in parts.iter_mut().enumerate() {
            *part = tuple.field(index)?.integer()? as u16;
        }
        Ok(parts)
    }
    let (family, record) = value.case()?;
    let ip = if family == 0 {
        IpAddr::from(parts::<4>(record.field(1)?)?.map(|part| part as u8))
    } else {
        IpAddr::from(parts::<8>(record.field(2)?)?)
    };
    Ok(SocketAddr::new(ip, record.field(0)?.integer()? as u16))
}

impl From<SocketAddr> for Value {
    fn from(address: SocketAddr) -> Self {
        let port = Self::from(address.port());
        match address {
            SocketAddr::V4(address) => {
                Self::named_with("ipv4", Self::list([port, Self::list(address.ip().octets())]))
            }
            SocketAddr::V6(address) => {
                // Flow and scope are not in an image, so the program never sees them.
                let ip = Self::list(address.ip().segments());
                Self::named_with("ipv6", Self::list([port, Self::Integer(0), ip, Self::Integer(0)]))
            }
        }
    }
}
