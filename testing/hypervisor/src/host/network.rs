//! TCP on loopback addresses, without any packet on the real machine.
//!
//! A guest's TCP socket is one end of a pair of Unix sockets, so reading, writing and polling it are the kernel's
//! own. The network holds the other end, and carries what it reads there over a [link](Links).

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::os::fd::OwnedFd;
use std::time::Duration;

use chacha20::ChaCha8Rng;
use rustix::io::Errno;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, Shutdown, SocketFlags, SocketType};

use super::far_end::{FarEnd, Written};
use super::kernel::{Poller, is_ready};
use super::links::{Links, Route};
use super::trace::Trace;
use crate::order::Machine;

/// Most bytes of one direction of a connection that the receiver's socket has not taken yet.
const WINDOW_BYTES: usize = 512 << 10;

const PACKET_BYTES_MAX: usize = 64 << 10;

/// Peeked bytes are consumed this soon, since a few hundred tiny writes fill a guest's buffer.
const CONSUMING_DELAY: Duration = Duration::from_secs(1);

/// The ports of sockets that ask for none.
const EPHEMERAL_PORTS: std::ops::RangeInclusive<u16> = 32768..=60999;

/// Sockets are numbered in the order of their creation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct SocketId(u64);

pub(super) struct Packet {
    from: SocketId,
    content: Content,
}

enum Content {
    Connect { source: SocketAddr, destination: SocketAddr },
    Accepted { to: SocketId },
    Data { to: SocketId, bytes: Vec<u8> },
    End { to: SocketId },
    Reset { to: SocketId },
}

struct Socket {
    far_end: FarEnd,
    /// The inode of the guest's end.
    inode: u64,
    machine: Machine,
    local: Option<SocketAddr>,
    remote: Option<SocketAddr>,
    state: SocketState,
    /// Whether the guest has closed its end.
    is_closed: bool,
}

enum SocketState {
    Unconnected,
    /// The connections that wait for `accept`, with the ends that guests get.
    Listening(VecDeque<(OwnedFd, SocketAddr)>),
    Connecting,
    Connected(Connection),
}

struct Connection {
    peer: SocketId,
    route: Route,
    /// Bytes that this socket has sent, and that the peer's has not taken.
    unacknowledged_bytes: usize,
    has_sent_end: bool,
    /// Bytes that have arrived, and that do not fit the guest's end yet.
    received: VecDeque<u8>,
    has_received_end: bool,
}

impl Connection {
    fn new(peer: SocketId, route: Route) -> Self {
        Self {
            peer,
            route,
            unacknowledged_bytes: 0,
            has_sent_end: false,
            received: VecDeque::new(),
            has_received_end: false,
        }
    }
}

pub(super) struct Network {
    pub(super) links: Links<Packet>,
    sockets: BTreeMap<SocketId, Socket>,
    by_inode: BTreeMap<u64, SocketId>,
    /// The inodes of sockets whose guests have yet to hear that their connection was refused.
    refused: BTreeSet<u64>,
    listeners: BTreeMap<SocketAddr, SocketId>,
    /// Who has listened on each port last. A refusal comes from there, and so not over a link that is cut.
    port_owners: BTreeMap<u16, Machine>,
    created: u64,
    ephemeral_ports: std::iter::Cycle<std::ops::RangeInclusive<u16>>,
    /// When the peeked bytes of all sockets are consumed.
    consuming_time: Option<Duration>,
    poller: Poller,
    buffer: Vec<u8>,
}

impl Network {
    pub(super) fn new(random: ChaCha8Rng) -> Result<Self, Errno> {
        Ok(Self {
            links: Links::new(random),
            sockets: BTreeMap::new(),
            by_inode: BTreeMap::new(),
            refused: BTreeSet::new(),
            listeners: BTreeMap::new(),
            port_owners: BTreeMap::new(),
            created: 0,
            ephemeral_ports: EPHEMERAL_PORTS.cycle(),
            consuming_time: None,
            poller: Poller::new()?,
            buffer: vec![0; PACKET_BYTES_MAX],
        })
    }

    /// Makes a socket, and returns the end that a guest gets.
    pub(super) fn create(&mut self, machine: Machine) -> Result<(SocketId, OwnedFd), Errno> {
        let flags = SocketFlags::CLOEXEC;
        let (guest_end, far_end) =
            rustix::net::socketpair(AddressFamily::UNIX, SocketType::STREAM, flags, None)?;
        self.created += 1;
        let id = SocketId(self.created);
        self.poller.watch(&far_end, libc::EPOLLIN | libc::EPOLLOUT | libc::EPOLLRDHUP, id.0)?;
        let far_end = FarEnd::new(far_end);
        let inode = rustix::fs::fstat(&guest_end)?.st_ino;
        let state = SocketState::Unconnected;
        let socket =
            Socket { far_end, inode, machine, local: None, remote: None, state, is_closed: false };
        self.sockets.insert(id, socket);
        self.by_inode.insert(inode, id);
        Ok((id, guest_end))
    }

    /// The socket whose guest's end has this inode.
    pub(super) fn find(&self, inode: u64) -> Option<SocketId> {
        self.by_inode.get(&inode).copied()
    }

    /// Whether the connection of the socket with this inode was refused. That is told once.
    pub(super) fn take_refusal(&mut self, inode: u64) -> bool {
        self.refused.remove(&inode)
    }

    fn socket(&mut self, id: SocketId) -> &mut Socket {
        self.sockets.get_mut(&id).expect("the caller has found it")
    }

    pub(super) fn local_address(&self, id: SocketId) -> Option<SocketAddr> {
        self.sockets[&id].local
    }

    pub(super) fn remote_address(&self, id: SocketId) -> Option<SocketAddr> {
        self.sockets[&id].remote
    }

    pub(super) fn is_connected(&self, id: SocketId) -> bool {
        matches!(self.sockets[&id].state, SocketState::Connected(_))
    }

    pub(super) fn bind(&mut self, id: SocketId, mut address: SocketAddr) -> Result<(), Errno> {
        if !is_local(address.ip()) {
            return Err(Errno::ADDRNOTAVAIL);
        }
        if address.port() == 0 {
            address.set_port(self.ephemeral_port());
        }
        let overlaps = |taken: &SocketAddr| {
            let is_any = taken.ip().is_unspecified() || address.ip().is_unspecified();
            taken.port() == address.port() && (is_any || taken.ip() == address.ip())
        };
        if self.listeners.keys().any(overlaps) {
            return Err(Errno::ADDRINUSE);
        }
        self.socket(id).local = Some(address);
        Ok(())
    }

    fn ephemeral_port(&mut self) -> u16 {
        let is_free = |port: &u16| !self.port_owners.contains_key(port);
        self.ephemeral_ports.find(is_free).expect("the ports repeat")
    }

    pub(super) fn listen(&mut self, id: SocketId) -> Result<(), Errno> {
        let Socket { local, machine, .. } = self.sockets[&id];
        let address = local.ok_or(Errno::DESTADDRREQ)?;
        if let Some(&listener) = self.listeners.get(&address) {
            return if listener == id { Ok(()) } else { Err(Errno::ADDRINUSE) };
        }
        self.listeners.insert(address, id);
        self.port_owners.insert(address.port(), machine);
        self.socket(id).state = SocketState::Listening(VecDeque::new());
        Ok(())
    }

    /// Takes a connection from a listener. Its guest's end is readable exactly while it has some.
    pub(super) fn accept(
        &mut self,
        id: SocketId,
        guest_end: &OwnedFd,
    ) -> Result<(OwnedFd, SocketAddr), Errno> {
        let SocketState::Listening(backlog) = &mut self.socket(id).state else {
            return Err(Errno::INVAL);
        };
        let accepted = backlog.pop_front().ok_or(Errno::AGAIN)?;
        if backlog.is_empty() {
            rustix::net::recv(guest_end, &mut [0; 1], RecvFlags::DONTWAIT)?;
        }
        Ok(accepted)
    }

    /// Begins a connection. The guest's end is not writable until that has succeeded or failed.
    pub(super) fn connect(
        &mut self,
        now: Duration,
        id: SocketId,
        guest_end: &OwnedFd,
        destination: SocketAddr,
    ) -> Result<(), Errno> {
        if !is_local(destination.ip()) {
            return Err(Errno::NETUNREACH);
        }
        while is_ready(guest_end, libc::POLLOUT)? {
            rustix::net::send(guest_end, &self.buffer, SendFlags::DONTWAIT)?;
        }
        let source = SocketAddr::new(loopback_like(destination.ip()), self.ephemeral_port());
        let socket = self.socket(id);
        socket.local = Some(source);
        socket.remote = Some(destination);
        socket.state = SocketState::Connecting;
        let machine = socket.machine;
        let owner = self.port_owners.get(&destination.port()).copied().unwrap_or(machine);
        let content = Content::Connect { source, destination };
        self.links.send(now, (machine, owner), Packet { from: id, content });
        Ok(())
    }

    /// Sends what guests have written, and delivers what has arrived.
    pub(super) fn advance(&mut self, now: Duration, trace: &mut Trace) -> Result<(), Errno> {
        self.send_written(now, trace)?;
        self.deliver_arrived(now, trace)
    }

    fn send_written(&mut self, now: Duration, trace: &mut Trace) -> Result<(), Errno> {
        for (token, events) in self.poller.take_events()? {
            let id = SocketId(token);
            let Some(socket) = self.sockets.get_mut(&id) else { continue };
            socket.is_closed |= events & libc::EPOLLHUP != 0;
            socket.far_end.is_shut_down |= events & libc::EPOLLRDHUP != 0;
            self.hand_to_guest(now, id, trace);
            if events & (libc::EPOLLIN | libc::EPOLLHUP) != 0 {
                self.take_from_guest(now, id, trace);
            }
        }
        Ok(())
    }

    /// The half of [`advance`](Self::advance) that is enough when only time has passed.
    pub(super) fn deliver_arrived(
        &mut self,
        now: Duration,
        trace: &mut Trace,
    ) -> Result<(), Errno> {
        while let Some((route, packet)) = self.links.receive(now) {
            self.deliver(now, route, packet, trace)?;
        }
        if self.consuming_time.take_if(|time| *time <= now).is_some() {
            for socket in self.sockets.values_mut() {
                socket.far_end.consume(&mut self.buffer);
            }
        }
        Ok(())
    }

    /// When the network next has something to do by itself.
    pub(super) fn next_event(&self) -> Option<Duration> {
        self.links.next_arrival().into_iter().chain(self.consuming_time).min()
    }

    fn deliver(
        &mut self,
        now: Duration,
        (sender, receiver): Route,
        Packet { from, content }: Packet,
        trace: &mut Trace,
    ) -> Result<(), Errno> {
        let back = (receiver, sender);
        let is_taken = match content {
            Content::Connect { source, destination } => {
                self.admit(now, from, back, source, destination)?
            }
            Content::Accepted { to } => self.establish(to, Connection::new(from, back)),
            Content::Data { to, bytes } => {
                self.receive(now, to, trace, |connection| connection.received.extend(&bytes))
            }
            Content::End { to } => {
                self.receive(now, to, trace, |connection| connection.has_received_end = true);
                true
            }
            Content::Reset { to } => {
                self.reset(to);
                true
            }
        };
        if !is_taken {
            self.links.send(now, back, Packet { from, content: Content::Reset { to: from } });
        }
        Ok(())
    }

    /// Makes the server's side of a connection. Returns `false` if nobody listens.
    fn admit(
        &mut self,
        now: Duration,
        client: SocketId,
        route: Route,
        source: SocketAddr,
        destination: SocketAddr,
    ) -> Result<bool, Errno> {
        let hosts = [destination.ip(), Ipv4Addr::UNSPECIFIED.into(), Ipv6Addr::UNSPECIFIED.into()];
        let listening = |host| self.listeners.get(&SocketAddr::new(host, destination.port()));
        let Some(&listener) = hosts.into_iter().find_map(listening) else { return Ok(false) };

        let (id, guest_end) = self.create(route.0)?;
        let socket = self.socket(id);
        socket.local = Some(destination);
        socket.remote = Some(source);
        socket.state = SocketState::Connected(Connection::new(client, route));
        self.links.send(now, route, Packet { from: id, content: Content::Accepted { to: client } });

        let Socket { far_end, state: SocketState::Listening(backlog), .. } = self.socket(listener)
        else {
            unreachable!("listeners listen")
        };
        if backlog.is_empty() {
            rustix::net::send(far_end, &[0], SendFlags::DONTWAIT | SendFlags::NOSIGNAL)?;
        }
        backlog.push_back((guest_end, source));
        Ok(true)
    }

    /// Completes the client's side of a connection. Returns `false` if the client has given up.
    fn establish(&mut self, id: SocketId, connection: Connection) -> bool {
        let Some(socket) = self.sockets.get_mut(&id) else { return false };
        // These bytes have only kept the guest's end from being writable.
        while let Ok((1.., _)) =
            rustix::net::recv(&socket.far_end, &mut self.buffer[..], RecvFlags::DONTWAIT)
        {}
        socket.state = SocketState::Connected(connection);
        true
    }

    /// Returns `false` if the socket is gone.
    fn receive(
        &mut self,
        now: Duration,
        id: SocketId,
        trace: &mut Trace,
        enter: impl FnOnce(&mut Connection),
    ) -> bool {
        let Some(connection) = self.connection(id) else { return false };
        enter(connection);
        self.hand_to_guest(now, id, trace);
        true
    }

    fn connection(&mut self, id: SocketId) -> Option<&mut Connection> {
        match &mut self.sockets.get_mut(&id)?.state {
            SocketState::Connected(connection) => Some(connection),
            _ => None,
        }
    }

    fn reset(&mut self, id: SocketId) {
        let Some(socket) = self.sockets.get(&id) else { return };
        if matches!(socket.state, SocketState::Connecting) {
            self.refused.insert(socket.inode);
        }
        self.remove(id);
    }

    /// Writes what has arrived into the guest's end, as far as it fits, and opens the sender's window.
    fn hand_to_guest(&mut self, now: Duration, id: SocketId, trace: &mut Trace) {
        let Socket { far_end, state: SocketState::Connected(connection), .. } = self.socket(id)
        else {
            return;
        };
        let waiting_bytes = connection.received.len();
        while !connection.received.is_empty() {
            let (front, _) = connection.received.as_slices();
            match rustix::net::send(&far_end, front, SendFlags::DONTWAIT | SendFlags::NOSIGNAL) {
                Ok(count) => drop(connection.received.drain(..count)),
                Err(Errno::AGAIN) => break,
                // The guest reads no more.
                Err(_) => connection.received.clear(),
            }
        }
        if connection.received.is_empty() && std::mem::take(&mut connection.has_received_end) {
            rustix::net::shutdown(&far_end, Shutdown::Write).expect("a pair stays connected");
        }
        let taken_bytes = waiting_bytes - connection.received.len();
        let peer = connection.peer;
        let Some(sender) = self.connection(peer) else { return };
        let was_full = sender.unacknowledged_bytes >= WINDOW_BYTES;
        sender.unacknowledged_bytes -= taken_bytes;
        if was_full {
            self.take_from_guest(now, peer, trace);
        }
    }

    /// Sends what the guest has written, as far as the window allows. Removes a socket that has nothing left to do.
    fn take_from_guest(&mut self, now: Duration, id: SocketId, trace: &mut Trace) {
        let Some(socket) = self.sockets.get_mut(&id) else { return };
        let mut is_done = socket.is_closed;
        if let SocketState::Connected(connection) = &mut socket.state {
            let to = connection.peer;
            while !connection.has_sent_end && connection.unacknowledged_bytes < WINDOW_BYTES {
                let content = match socket.far_end.take(&mut self.buffer) {
                    Written::Nothing => break,
                    Written::Bytes(bytes) => {
                        trace.note_bytes(now, id.0, &bytes);
                        connection.unacknowledged_bytes += bytes.len();
                        Content::Data { to, bytes }
                    }
                    Written::End => {
                        connection.has_sent_end = true;
                        Content::End { to }
                    }
                };
                self.links.send(now, connection.route, Packet { from: id, content });
                // A peek that was not consumed has seen all there is.
                if socket.far_end.has_peeked() && !socket.far_end.is_shut_down {
                    self.consuming_time.get_or_insert(now + CONSUMING_DELAY);
                    break;
                }
            }
            is_done &= connection.has_sent_end;
        }
        if is_done {
            self.remove_closed(now, id);
        }
    }

    /// A sender whose bytes will never be taken is reset, or it would wait for its window forever.
    fn remove_closed(&mut self, now: Duration, id: SocketId) {
        if let Some(Connection { peer, route, received, .. }) = self.connection(id)
            && !received.is_empty()
        {
            let packet = Packet { from: id, content: Content::Reset { to: *peer } };
            let route = *route;
            self.links.send(now, route, packet);
        }
        self.remove(id);
    }

    fn remove(&mut self, id: SocketId) {
        let socket = self.sockets.remove(&id).expect("the caller has found it");
        self.by_inode.remove(&socket.inode);
        if let (SocketState::Listening(_), Some(address)) = (&socket.state, socket.local) {
            self.listeners.remove(&address);
        }
    }
}

fn is_local(host: IpAddr) -> bool {
    host.to_canonical().is_loopback() || host.is_unspecified()
}

fn loopback_like(host: IpAddr) -> IpAddr {
    if host.is_ipv4() { Ipv4Addr::LOCALHOST.into() } else { Ipv6Addr::LOCALHOST.into() }
}
