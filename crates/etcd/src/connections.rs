//! Accepting connections, up to a bound.

use std::io;
use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::{Stream, stream};
use onefold_tls::Listener;
use onefold_types::Seldom;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time;
use tonic::transport::server::Connected;
use tracing::warn;

use crate::authority::{self, AuthorityRepair};
use crate::metrics::Metrics;

/// How long to wait after the system had no room for a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Complaints that a flood of clients would repeat.
static NOT_ACCEPTED: Seldom = Seldom::new();
static FULL: Seldom = Seldom::new();

/// The connections that come in on `listener`, without end. Those without `room` are closed as soon
/// as they are made.
pub(crate) fn accept(
    listener: Listener,
    room: Arc<Semaphore>,
    metrics: Arc<Metrics>,
) -> impl Stream<Item = io::Result<Connection>> {
    stream::unfold((listener, room, metrics), |(listener, room, metrics)| async move {
        let connection = next(&listener, &room, &metrics).await;
        Some((Ok(connection), (listener, room, metrics)))
    })
}

async fn next(listener: &Listener, room: &Arc<Semaphore>, metrics: &Arc<Metrics>) -> Connection {
    loop {
        let (stream, address) = match listener.accept().await {
            Ok(accepted) => accepted,
            Err(error) => {
                if NOT_ACCEPTED.is_due() {
                    warn!(%error, "cannot accept a connection of the etcd API; trying again");
                }
                time::sleep(ACCEPT_PAUSE).await;
                continue;
            }
        };
        let Ok(permit) = Arc::clone(room).try_acquire_owned() else {
            metrics.refused_connections.add(1);
            if FULL.is_due() {
                warn!(
                    "closed a connection of the etcd API: this node has as many as it may; let \
                     clients share connections, or raise its limit of open files"
                );
            }
            continue;
        };
        let subject = stream.subject().cloned().map(Arc::new);
        let (authority, metrics) = (AuthorityRepair::new(), Arc::clone(metrics));
        return Connection {
            stream,
            client: Client { address, subject },
            authority,
            metrics,
            _permit: permit,
        };
    }
}

/// Who is at the other end. Each call has it among its extensions.
#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) address: SocketAddr,
    /// Whom its verified certificate names.
    pub(crate) subject: Option<Arc<onefold_tls::Subject>>,
}

/// A connection, counted while it is open, as are its bytes.
pub(crate) struct Connection {
    stream: onefold_tls::Stream,
    client: Client,
    authority: AuthorityRepair,
    metrics: Arc<Metrics>,
    _permit: OwnedSemaphorePermit,
}

impl Connected for Connection {
    type ConnectInfo = Client;

    fn connect_info(&self) -> Client {
        self.client.clone()
    }
}

impl Connection {
    fn sent(&self, written: Poll<io::Result<usize>>) -> Poll<io::Result<usize>> {
        if let Poll::Ready(Ok(bytes)) = &written {
            self.metrics.sent_bytes.add(*bytes as u64);
        }
        written
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let Self { stream, authority, .. } = &mut *self;
        let outcome = authority::poll_read(stream, authority, context, buffer);
        self.metrics.received_bytes.add((buffer.filled().len() - before) as u64);
        outcome
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write(context, bytes);
        self.sent(written)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let written = Pin::new(&mut self.stream).poll_write_vectored(context, slices);
        self.sent(written)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {

    use tokio::io::AsyncReadExt;
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    #[tokio::test]
    async fn a_connection_without_room_is_closed_and_the_next_has_room_again() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let listener = listener.into();
        let (room, metrics) = (Arc::new(Semaphore::new(1)), Arc::new(Metrics::default()));
        let mut first = TcpStream::connect(address).await.unwrap();
        let served = next(&listener, &room, &metrics).await;

        let mut second = TcpStream::connect(address).await.unwrap();
        let third = TcpStream::connect(address);
        let accept = next(&listener, &room, &metrics);
        let closed = async {
            // Its end comes from the node, which accepts nobody else before.
            assert_eq!(second.read(&mut [0; 1]).await.unwrap(), 0);
            drop(served);
            assert_eq!(first.read(&mut [0; 1]).await.unwrap(), 0);
            third.await.unwrap()
        };
        let (_served, _third) = tokio::join!(accept, closed);
        assert_eq!(metrics.refused_connections.get(), 1);
    }
}
