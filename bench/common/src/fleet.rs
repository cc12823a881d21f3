//! Connections to servers, driven by one thread.

use std::io::{self, BufRead, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use rustix::event::{Timespec, epoll};
use rustix::fd::OwnedFd;
use rustix::io::Errno;
use rustls::ClientConnection;

use crate::tls::TlsClient;

/// A client's side of one connection: bytes in, bytes out, no socket of its own.
pub trait Protocol {
    /// A connection to a host and port; what it says first is in [`Self::out`].
    fn new(address: &str) -> Self;

    /// Bytes to be written to the socket. Whoever writes them removes them.
    fn out(&mut self) -> &mut Vec<u8>;

    /// Takes bytes from the socket and hands out what they bring, with the token of the operation.
    ///
    /// # Errors
    ///
    /// The server ended the connection or broke the protocol.
    fn receive(&mut self, bytes: &[u8], on: &mut impl FnMut(u32, Event<'_>)) -> Result<()>;
}

/// What an operation came to.
#[derive(Debug, PartialEq, Eq)]
pub enum Event<'a> {
    /// One message of the answer.
    Message(&'a [u8]),
    /// It is over.
    End { succeeded: bool },
}

/// What is read from a socket at once, and so how many answers are handled before new requests go
/// out in one write.
const READ_BYTES: usize = 256 << 10;
/// Sockets that are looked at in one turn.
const EVENTS_MAX: usize = 1024;

/// Longest wait for a socket that callers should ask for, so that the end of a run is seen.
pub const TURN_MAX: Duration = Duration::from_millis(20);

struct Link<W> {
    socket: TcpStream,
    tls: Option<ClientConnection>,
    wire: W,
    /// Whether it stands in the list of those with something to write.
    is_dirty: bool,
    /// Whether the socket takes no more for now.
    is_blocked: bool,
}

impl<W: Protocol> Link<W> {
    /// Hands bytes from the socket to the protocol.
    fn receive(&mut self, mut bytes: &[u8], on: &mut impl FnMut(u32, Event<'_>)) -> Result<()> {
        let Some(tls) = &mut self.tls else { return self.wire.receive(bytes, on) };
        while !bytes.is_empty() {
            ensure!(tls.read_tls(&mut bytes)? > 0, "the server closed a connection");
            let mut unread = tls.process_new_packets()?.plaintext_bytes_to_read();
            let mut reader = tls.reader();
            while unread > 0 {
                // Each record is handled where it was decrypted.
                let record = reader.fill_buf()?;
                let length = record.len();
                self.wire.receive(record, on)?;
                reader.consume(length);
                unread -= length;
            }
        }
        Ok(())
    }

    fn has_output(&mut self) -> bool {
        !self.wire.out().is_empty() || self.tls.as_ref().is_some_and(|tls| tls.wants_write())
    }

    /// Writes until nothing is left, or the socket would block.
    fn send(&mut self) -> io::Result<()> {
        let out = self.wire.out();
        if let Some(tls) = &mut self.tls {
            tls.writer().write_all(out)?;
            out.clear();
            while tls.wants_write() {
                tls.write_tls(&mut self.socket)?;
            }
        }
        while !out.is_empty() {
            let length = self.socket.write(out)?;
            out.drain(..length);
        }
        Ok(())
    }
}

/// All connections of a run.
pub struct Fleet<W> {
    epoll: OwnedFd,
    links: Vec<Link<W>>,
    dirty: Vec<usize>,
    buffer: Vec<u8>,
    events: Vec<epoll::Event>,
}

impl<W: Protocol> Fleet<W> {
    /// Connects to one address after the other, without TLS.
    ///
    /// # Errors
    ///
    /// A server cannot be reached.
    pub fn connect<'a>(addresses: impl Iterator<Item = &'a str>) -> Result<Self> {
        Self::connect_with(None, addresses)
    }

    /// As [`Self::connect`], with TLS if there are settings for it. All handshakes are over after it.
    ///
    /// # Errors
    ///
    /// A server cannot be reached, or a handshake fails.
    pub fn connect_with<'a>(
        tls: Option<&TlsClient>,
        addresses: impl Iterator<Item = &'a str>,
    ) -> Result<Self> {
        let epoll = epoll::create(epoll::CreateFlags::CLOEXEC)?;
        let mut links = Vec::new();
        for address in addresses {
            let mut socket = TcpStream::connect(address)
                .with_context(|| format!("{address} cannot be reached"))?;
            socket.set_nodelay(true)?;
            let mut tls = tls.map(|tls| tls.handshake(&mut socket)).transpose()?;
            if let Some(tls) = &mut tls {
                // The requests under way bound what waits in it.
                tls.set_buffer_limit(None);
            }
            socket.set_nonblocking(true)?;
            let data = epoll::EventData::new_u64(links.len() as u64);
            epoll::add(&epoll, &socket, data, epoll::EventFlags::IN)?;
            let wire = W::new(address);
            links.push(Link { socket, tls, wire, is_dirty: true, is_blocked: false });
        }
        let dirty = (0..links.len()).collect();
        let events = Vec::with_capacity(EVENTS_MAX);
        Ok(Self { epoll, links, dirty, buffer: vec![0; READ_BYTES], events })
    }

    pub fn len(&self) -> usize {
        self.links.len()
    }

    /// A connection to send on; what is sent goes out with the next [`Self::turn`].
    pub fn wire(&mut self, link: usize) -> &mut W {
        self.mark(link);
        &mut self.links[link].wire
    }

    fn mark(&mut self, at: usize) {
        let link = &mut self.links[at];
        if !link.is_dirty && !link.is_blocked {
            link.is_dirty = true;
            self.dirty.push(at);
        }
    }

    /// Writes what is to be written, waits at most so long for anything to come, and hands it out:
    /// which connection, whose call, what.
    ///
    /// # Errors
    ///
    /// A server closed a connection or broke the protocol.
    pub fn turn(
        &mut self,
        wait_max: Duration,
        on: &mut impl FnMut(usize, u32, Event<'_>),
    ) -> Result<()> {
        while let Some(at) = self.dirty.pop() {
            self.links[at].is_dirty = false;
            self.write(at)?;
        }
        let timeout = Timespec {
            tv_sec: wait_max.as_secs() as i64,
            tv_nsec: i64::from(wait_max.subsec_nanos()),
        };
        let mut events = std::mem::take(&mut self.events);
        events.clear();
        let spare = rustix::buffer::spare_capacity(&mut events);
        match epoll::wait(&self.epoll, spare, Some(&timeout)) {
            // A program that is stopped and continued has waited enough.
            Ok(_) | Err(Errno::INTR) => {}
            Err(error) => return Err(error).context("sockets cannot be waited for"),
        }
        for epoll::Event { data, flags } in events.iter().copied() {
            let at = data.u64() as usize;
            if flags.contains(epoll::EventFlags::OUT) {
                self.links[at].is_blocked = false;
                self.interest(at, epoll::EventFlags::IN)?;
                self.mark(at);
            }
            if flags
                .intersects(epoll::EventFlags::IN | epoll::EventFlags::HUP | epoll::EventFlags::ERR)
            {
                self.read(at, on)?;
            }
        }
        self.events = events;
        Ok(())
    }

    fn read(&mut self, at: usize, on: &mut impl FnMut(usize, u32, Event<'_>)) -> Result<()> {
        let link = &mut self.links[at];
        match link.socket.read(&mut self.buffer) {
            Ok(0) => bail!("the server closed a connection"),
            Ok(length) => {
                let bytes = &self.buffer[..length];
                link.receive(bytes, &mut |token, event| on(at, token, event))?;
            }
            Err(error) if error.kind() == ErrorKind::WouldBlock => {}
            Err(error) => return Err(error).context("a connection broke"),
        }
        if link.has_output() {
            self.mark(at);
        }
        Ok(())
    }

    fn write(&mut self, at: usize) -> Result<()> {
        match self.links[at].send() {
            Err(error) if error.kind() == ErrorKind::WouldBlock => {
                self.links[at].is_blocked = true;
                self.interest(at, epoll::EventFlags::IN | epoll::EventFlags::OUT)
            }
            sent => sent.context("a connection broke"),
        }
    }

    fn interest(&self, at: usize, flags: epoll::EventFlags) -> Result<()> {
        let data = epoll::EventData::new_u64(at as u64);
        Ok(epoll::modify(&self.epoll, &self.links[at].socket, data, flags)?)
    }
}
