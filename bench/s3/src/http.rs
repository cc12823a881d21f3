//! As much of HTTP/1.1 as a client of S3 needs.

use std::io::{self, BufReader, IoSlice, Read, Write};
use std::net::TcpStream;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use onefold_bench_common::fleet::{Event, Protocol};
use onefold_bench_common::tls::TlsClient;
use rustls::StreamOwned;

use crate::signature::{Head, Signer, UNSIGNED};

/// Longest head of an answer.
const HEAD_BYTES_MAX: usize = 64 << 10;
/// What is read from a socket at once.
const READ_BYTES: usize = 1 << 20;
/// The same below TLS, whose library would read 4 KiB.
const TLS_READ_BYTES: usize = 64 << 10;
/// Longest silence of a server.
const PATIENCE: Duration = Duration::from_secs(60);

/// One request after the other on one connection, each answered before the next.
pub(crate) struct Connection {
    signer: Signer,
    out: Vec<u8>,
    answer: Answer,
    token: u32,
}

impl Protocol for Connection {
    fn new(address: &str) -> Self {
        Self { signer: Signer::new(address), out: Vec::new(), answer: Answer::new(false), token: 0 }
    }

    fn out(&mut self) -> &mut Vec<u8> {
        &mut self.out
    }

    fn receive(&mut self, bytes: &[u8], on: &mut impl FnMut(u32, Event<'_>)) -> Result<()> {
        let token = self.token;
        let rest = self.answer.take(bytes, &mut |body| on(token, Event::Message(body)))?;
        ensure!(rest.is_empty(), "the server said more than it was asked");
        if self.answer.is_over() {
            on(token, Event::End { succeeded: self.answer.succeeded() });
        }
        Ok(())
    }
}

impl Connection {
    /// Sends a request with its body; the token comes back with the answer.
    pub(crate) fn request(&mut self, token: u32, head: &Head<'_>, body: &[u8]) {
        self.token = token;
        self.answer = Answer::new(head.method == "HEAD");
        self.signer.head(head, &mut self.out);
        self.out.extend_from_slice(body);
    }
}

/// An answer as it comes.
struct Answer {
    /// Of a request whose answer has no body, whatever its head says.
    is_bare: bool,
    head: Vec<u8>,
    status: u16,
    rest: Rest,
}

/// What is still to come.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Rest {
    Head,
    /// So many bytes, and then the end.
    Bytes(u64),
    /// A chunk's length, digit by digit; a chunk of nothing is the last.
    ChunkLength {
        so_far: u64,
        has_digits: bool,
    },
    /// So many bytes of a chunk, with the line end behind it.
    Chunk(u64),
    /// The line behind the last chunk.
    LastLine,
}

impl Answer {
    fn new(is_bare: bool) -> Self {
        Self { is_bare, head: Vec::new(), status: 0, rest: Rest::Head }
    }

    fn is_over(&self) -> bool {
        self.rest == Rest::Bytes(0)
    }

    fn succeeded(&self) -> bool {
        (200..300).contains(&self.status)
    }

    /// Takes in what came and hands out what belongs to the body; answers what lies behind the end.
    fn take<'a>(
        &mut self,
        mut bytes: &'a [u8],
        on_body: &mut impl FnMut(&[u8]),
    ) -> Result<&'a [u8]> {
        while !bytes.is_empty() && !self.is_over() {
            bytes = match self.rest {
                Rest::Head => self.take_head(bytes)?,
                Rest::Bytes(left) => {
                    let (now, rest) = bytes.split_at(bytes.len().min(left as usize));
                    on_body(now);
                    self.rest = Rest::Bytes(left - now.len() as u64);
                    rest
                }
                Rest::ChunkLength { so_far, has_digits } => {
                    self.rest = match char::from(bytes[0]).to_digit(16) {
                        Some(digit) => {
                            let so_far = so_far * 16 + u64::from(digit);
                            Rest::ChunkLength { so_far, has_digits: true }
                        }
                        None if bytes[0] != b'\n' || !has_digits => self.rest,
                        None if so_far == 0 => Rest::LastLine,
                        None => Rest::Chunk(so_far),
                    };
                    &bytes[1..]
                }
                Rest::Chunk(left) => {
                    let (now, rest) = bytes.split_at(bytes.len().min(left as usize));
                    on_body(now);
                    let left = left - now.len() as u64;
                    let next = Rest::ChunkLength { so_far: 0, has_digits: false };
                    self.rest = if left == 0 { next } else { Rest::Chunk(left) };
                    rest
                }
                Rest::LastLine => {
                    if bytes[0] == b'\n' {
                        self.rest = Rest::Bytes(0);
                    }
                    &bytes[1..]
                }
            };
        }
        Ok(bytes)
    }

    fn take_head<'a>(&mut self, bytes: &'a [u8]) -> Result<&'a [u8]> {
        let before = self.head.len();
        self.head.extend_from_slice(&bytes[..bytes.len().min(HEAD_BYTES_MAX)]);
        let from = before.saturating_sub(3);
        let end = self.head[from..].windows(4).position(|window| window == b"\r\n\r\n");
        let Some(end) = end else {
            ensure!(self.head.len() < HEAD_BYTES_MAX, "an answer's head has no end");
            return Ok(&[]);
        };
        let end = from + end + 4;
        self.head.truncate(end);
        self.read_head()?;
        Ok(&bytes[end - before..])
    }

    fn read_head(&mut self) -> Result<()> {
        let head = std::str::from_utf8(&self.head)?;
        let status = head.get(9..12).context("an answer has no status")?;
        self.status = status.parse()?;
        let mut length = 0;
        let mut is_chunked = false;
        for line in head.lines().skip(1) {
            let Some((name, value)) = line.split_once(':') else { continue };
            if name.eq_ignore_ascii_case("content-length") {
                length = value.trim().parse()?;
            } else if name.eq_ignore_ascii_case("transfer-encoding") {
                is_chunked = true;
            }
        }
        self.rest = if self.is_bare || self.status == 204 {
            Rest::Bytes(0)
        } else if is_chunked {
            Rest::ChunkLength { so_far: 0, has_digits: false }
        } else {
            Rest::Bytes(length)
        };
        Ok(())
    }

    fn header(&self, name: &str) -> Option<&str> {
        let head = std::str::from_utf8(&self.head).ok()?;
        let mut lines = head.lines().filter_map(|line| line.split_once(':'));
        lines.find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, value)| value.trim())
    }
}

trait Socket: Read + Write {}

impl<T: Read + Write> Socket for T {}

/// A socket whose reads are buffered.
struct Buffered(BufReader<TcpStream>);

impl Read for Buffered {
    fn read(&mut self, bytes: &mut [u8]) -> io::Result<usize> {
        self.0.read(bytes)
    }
}

impl Write for Buffered {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.get_mut().write(bytes)
    }

    fn write_vectored(&mut self, slices: &[IoSlice<'_>]) -> io::Result<usize> {
        self.0.get_mut().write_vectored(slices)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A connection that blocks its thread.
pub(crate) struct Blocking {
    socket: Box<dyn Socket>,
    signer: Signer,
    buffer: Vec<u8>,
}

/// What a request came to.
pub(crate) struct Outcome {
    pub(crate) etag: String,
    /// Bytes of the body.
    pub(crate) bytes: u64,
}

impl Blocking {
    /// # Errors
    ///
    /// The server cannot be reached.
    pub(crate) fn connect(address: &str, tls: Option<&TlsClient>) -> Result<Self> {
        let mut socket =
            TcpStream::connect(address).with_context(|| format!("{address} cannot be reached"))?;
        socket.set_nodelay(true)?;
        socket.set_read_timeout(Some(PATIENCE))?;
        socket.set_write_timeout(Some(PATIENCE))?;
        let socket: Box<dyn Socket> = match tls {
            Some(tls) => {
                let session = tls.handshake(&mut socket)?;
                let socket = Buffered(BufReader::with_capacity(TLS_READ_BYTES, socket));
                Box::new(StreamOwned::new(session, socket))
            }
            None => Box::new(socket),
        };
        Ok(Self { socket, signer: Signer::new(address), buffer: vec![0; READ_BYTES] })
    }

    /// Sends a request whose body consists of pieces; hands out what the answer's body consists of.
    ///
    /// # Errors
    ///
    /// The connection broke, or the server refused.
    pub(crate) fn call<'a>(
        &mut self,
        (method, path, query): (&'static str, &str, &str),
        mut body: impl Iterator<Item = &'a [u8]> + Clone,
        mut on_body: impl FnMut(&[u8]),
    ) -> Result<Outcome> {
        let body_bytes = body.clone().map(|piece| piece.len() as u64).sum();
        let head = Head { method, path, query, body_bytes, body_sha256: UNSIGNED };
        let mut out = Vec::new();
        self.signer.head(&head, &mut out);
        self.socket.write_all(&out)?;
        // A server that refuses midway closes the connection, and its answer says why.
        let sent =
            body.try_for_each(|it| self.socket.write_all(it)).and_then(|()| self.socket.flush());
        let (mut answer, mut bytes, mut refusal) = (Answer::new(method == "HEAD"), 0, Vec::new());
        while !answer.is_over() {
            let count = self.socket.read(&mut self.buffer)?;
            ensure!(count > 0, "the server closed the connection");
            answer.take(&self.buffer[..count], &mut |piece| {
                bytes += piece.len() as u64;
                if refusal.len() < HEAD_BYTES_MAX && bytes < HEAD_BYTES_MAX as u64 {
                    refusal.extend_from_slice(piece);
                }
                on_body(piece);
            })?;
        }
        if !answer.succeeded() {
            let status = answer.status;
            bail!("{method} {path}: {status} {}", String::from_utf8_lossy(&refusal));
        }
        sent?;
        Ok(Outcome { etag: answer.header("etag").unwrap_or_default().to_owned(), bytes })
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    fn body(answer: &[u8], step: usize) -> (u16, Vec<u8>) {
        let (mut taken, mut body) = (Answer::new(false), Vec::new());
        for piece in answer.chunks(step) {
            let rest = taken.take(piece, &mut |bytes| body.extend_from_slice(bytes)).unwrap();
            assert!(rest.is_empty());
        }
        assert!(taken.is_over());
        (taken.status, body)
    }

    #[test]
    fn bodies_come_whole_however_they_are_cut() {
        let counted = b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello".as_slice();
        let chunked = b"HTTP/1.1 404 No\r\ntransfer-encoding: chunked\r\n\r\n3\r\nhel\r\n2\r\nlo\r\n0\r\n\r\n";
        for step in 1..counted.len() {
            assert_eq!(body(counted, step), (200, b"hello".to_vec()));
            assert_eq!(body(chunked, step), (404, b"hello".to_vec()));
        }
    }
}
