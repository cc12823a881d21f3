//! A connection, encrypted or not.

use std::io::{self, IoSlice};
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, BufReader, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::TlsStream;

use crate::subject::subject_of;
use crate::{Revocation, Subject};

/// The library reads 4 KiB at a time, which would be a system call each.
const READ_BYTES: usize = 32 << 10;

/// Bytes that are encrypted for one system call. Not the library's 64 KiB, with which every record of a large buffer
/// would start on a page boundary and be copied to five bytes past one: AMD's Zen 3 takes twenty times as long for
/// such a copy. With the records' headers and tags they also fit one TCP segment on loopback.
const WRITE_BYTES: usize = (64 << 10) - 192;

/// Enough to keep a fast link busy between two writes. Bytes in flight do not count.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 128 << 10;

pub(crate) fn buffered(socket: TcpStream) -> BufReader<TcpStream> {
    BufReader::with_capacity(READ_BYTES, socket)
}

/// A connection. Unlike a socket it may hold written bytes back until it is flushed.
pub struct Stream(Kind);

enum Kind {
    Plain(TcpStream),
    Encrypted(Box<Encrypted>),
}

struct Encrypted {
    tls: TlsStream<BufReader<TcpStream>>,
    subject: Option<Subject>,
    revocation: Revocation,
}

impl From<TcpStream> for Stream {
    fn from(socket: TcpStream) -> Self {
        Self(Kind::Plain(socket))
    }
}

impl Stream {
    pub(crate) fn encrypted(mut tls: TlsStream<BufReader<TcpStream>>) -> Self {
        match &mut tls {
            TlsStream::Client(tls) => tls.get_mut().1.set_buffer_limit(Some(WRITE_BYTES)),
            TlsStream::Server(tls) => tls.get_mut().1.set_buffer_limit(Some(WRITE_BYTES)),
        }
        let subject =
            tls.get_ref().1.peer_certificates().and_then(|chain| subject_of(chain.first()?));
        Self(Kind::Encrypted(Box::new(Encrypted {
            tls,
            subject,
            revocation: Revocation::default(),
        })))
    }

    /// Nothing if the other side has a certificate that was revoked.
    pub(crate) fn authenticated(
        mut self,
        authenticate: impl FnOnce(&Subject) -> Option<(Subject, Revocation)>,
    ) -> Option<Self> {
        if let Kind::Encrypted(encrypted) = &mut self.0
            && let Some(subject) = &mut encrypted.subject
        {
            (*subject, encrypted.revocation) = authenticate(subject)?;
        }
        Some(self)
    }

    /// Whether it is encrypted.
    pub fn is_encrypted(&self) -> bool {
        matches!(self.0, Kind::Encrypted(_))
    }

    /// Who the other side has proved to be.
    pub fn subject(&self) -> Option<&Subject> {
        match &self.0 {
            Kind::Plain(_) => None,
            Kind::Encrypted(encrypted) => encrypted.subject.as_ref(),
        }
    }

    /// The socket below, for its addresses and options.
    pub fn socket(&self) -> &TcpStream {
        match &self.0 {
            Kind::Plain(socket) => socket,
            Kind::Encrypted(encrypted) => encrypted.tls.get_ref().0.get_ref(),
        }
    }

    /// Has the caller's runtime watch the socket from now on. The one that accepted it would otherwise wake up
    /// for all that arrives.
    ///
    /// # Errors
    /// When the process has no file descriptor to spare. The stream is then as it was.
    #[cfg(feature = "node")]
    pub fn move_to_current_runtime(&mut self) -> io::Result<()> {
        let socket: &mut TcpStream = match &mut self.0 {
            Kind::Plain(socket) => socket,
            Kind::Encrypted(encrypted) => encrypted.tls.get_mut().0.get_mut(),
        };
        let duplicate = std::os::fd::AsFd::as_fd(&*socket).try_clone_to_owned()?;
        *socket = TcpStream::from_std(std::net::TcpStream::from(duplicate))?;
        Ok(())
    }

    /// Has the kernel hold little that it cannot send yet. It would otherwise take megabytes for a slow reader and
    /// then nothing for minutes, as if the reader were dead.
    pub fn limit_unsent(&self) {
        #[cfg(target_os = "linux")]
        if let Err(error) =
            socket2::SockRef::from(self.socket()).set_tcp_notsent_lowat(UNSENT_BYTES_MAX)
        {
            tracing::debug!(%error, "TCP_NOTSENT_LOWAT cannot be set");
        }
    }

    /// Pending while a read would certainly find nothing.
    pub fn poll_read_ready(&self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &self.0 {
            Kind::Plain(socket) => socket.poll_read_ready(context),
            Kind::Encrypted(_) => Poll::Ready(Ok(())),
        }
    }
}

macro_rules! either {
    ($stream:ident.$method:ident($($argument:expr),*)) => {
        match &mut $stream.get_mut().0 {
            Kind::Plain(socket) => Pin::new(socket).$method($($argument),*),
            Kind::Encrypted(encrypted) => {
                encrypted.revocation.check()?;
                Pin::new(&mut encrypted.tls).$method($($argument),*)
            }
        }
    };
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Poll::Ready(match ready!(either!(self.poll_read(context, buffer))) {
            // Many close without TLS's goodbye. The protocols above notice a message that is cut off.
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(()),
            outcome => outcome,
        })
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        either!(self.poll_write(context, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        either!(self.poll_write_vectored(context, slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self.poll_flush(context))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        either!(self.poll_shutdown(context))
    }
}
