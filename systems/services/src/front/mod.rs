//! A service's own port, which is the same on every node: clients connect to whichever they like.
//!
//! ```text
//!            ┌─ http     requests, each a message with one answer ─┐
//! client ── first bytes                                            ├─▶ Upstream ─▶ present primary
//!            └─ stream   bytes, either way at any time ────────────┘
//! ```
//!
//! A connection is one task and one channel of the service. What waits at a front waits nowhere else: it
//! reads no more from a client than the service takes, and asks the service for no more than the client
//! reads. A front keeps nothing that counts. Its messages are numbered, so whatever is asked again after a
//! fail-over happens once.

mod http;
mod limits;
mod output;
mod sniff;
mod stream;

use std::io::ErrorKind;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use onefold_pair::{ChannelId, ChannelKind, Inbound, Reply};
use onefold_tls::{Listener, Stream as Connection};
use onefold_types::share::{Pool, Share};
use onefold_worker::{Yielding, boxed};
use rustix::net::sockopt;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

pub use limits::Limits;
pub use onefold_types::service::Protocol;

use crate::{Upstream, UpstreamError};
use stream::{Ended, Stream};

/// The ports of all services on one node. Cheap to clone; clones are the same front.
#[derive(Clone, Debug)]
pub struct Front {
    shared: Arc<Shared>,
    yielding: Option<Yielding>,
}

#[derive(Debug)]
struct Shared {
    /// Tells the channels of this process from all others.
    id: u64,
    channels: AtomicU64,
    connections: Pool,
    refused: Pool,
    bytes: Pool,
    limits: Limits,
}

/// What the connections to one service share.
struct Port {
    front: Front,
    protocol: Protocol,
    bytes: Share,
}

impl Front {
    /// The front of a process: it must have one only.
    #[must_use]
    pub fn new(limits: Limits) -> Self {
        let shared = Arc::new(Shared {
            id: rand::random(),
            channels: AtomicU64::new(0),
            connections: Pool::new(limits.connections_max),
            refused: Pool::new(Limits::REFUSED_MAX),
            bytes: Pool::new(limits.bytes_max),
            limits,
        });
        Self { shared, yielding: None }
    }

    /// The same front, whose connections move to a lower runtime while there is more urgent work.
    #[must_use]
    pub fn yielding(self, yielding: Yielding) -> Self {
        Self { yielding: Some(yielding), ..self }
    }

    /// What the channels of this front have in common.
    #[must_use]
    pub fn id(&self) -> u64 {
        self.shared.id
    }

    /// Serves the clients of one service until `shutdown`, and then those whose requests are open for up
    /// to [`Limits::shutdown_time`].
    pub async fn serve(
        self,
        listener: impl Into<Listener>,
        upstream: Arc<dyn Upstream>,
        protocol: Protocol,
        shutdown: CancellationToken,
    ) {
        let listener = listener.into();
        watch_for_dead_machines(listener.socket());
        let (places, refused) = (self.shared.connections.share(), self.shared.refused.share());
        let yielding = self.yielding.clone();
        let port = Arc::new(Port { bytes: self.shared.bytes.share(), front: self, protocol });
        let crowded: Arc<dyn Upstream> = Arc::new(Overloaded);
        let mut connections = JoinSet::new();
        loop {
            let (client, _) = tokio::select! {
                accepted = listener.accept() => accepted,
                Some(_) = connections.join_next() => continue,
                () = shutdown.cancelled() => break,
            };
            let (upstream, place) = match places.take(1) {
                Some(place) => (Arc::clone(&upstream), place),
                None => match refused.take(1) {
                    Some(place) => (Arc::clone(&crowded), place),
                    None => continue,
                },
            };
            let (port, shutdown) = (Arc::clone(&port), shutdown.clone());
            let serving = boxed(async move {
                port.connection(&*upstream, client, &shutdown).await;
                drop(place);
            });
            connections.spawn(match yielding.clone() {
                Some(yielding) => boxed(async move { yielding.run(serving).await }),
                None => serving,
            });
        }
        drop(listener);
        let ended = async { while connections.join_next().await.is_some() {} };
        if timeout(port.limits().shutdown_time, ended).await.is_err() {
            tracing::warn!("requests to a service were cut off, since its port was closed");
        }
    }
}

impl Port {
    fn limits(&self) -> &Limits {
        &self.front.shared.limits
    }

    fn next_channel(&self) -> ChannelId {
        let number = self.front.shared.channels.fetch_add(1, Ordering::Relaxed) + 1;
        ChannelId { front: self.front.shared.id, number }
    }

    async fn connection(
        &self,
        upstream: &dyn Upstream,
        client: Connection,
        shutdown: &CancellationToken,
    ) {
        if self.protocol == Protocol::Http {
            return http::serve(self, upstream, client, bytes::Bytes::new(), shutdown).await;
        }
        let stream = Stream::new(self, upstream, client);
        if let Ended::Http { client, first, opened } = stream.run(shutdown).await {
            // In a box, so that plain connections do not carry the room for it.
            let http = Box::pin(http::serve(self, upstream, client, first, shutdown));
            tokio::join!(http, close(upstream, opened));
        }
    }
}

/// Has the system ask the machines of silent clients whether they live, on every connection that the
/// listener accepts.
fn watch_for_dead_machines(listener: &TcpListener) {
    let set = sockopt::set_socket_keepalive(listener, true)
        .and_then(|()| sockopt::set_tcp_keepidle(listener, Limits::KEEP_ALIVE_TIME))
        .and_then(|()| sockopt::set_tcp_keepintvl(listener, Limits::KEEP_ALIVE_PAUSE))
        .and_then(|()| sockopt::set_tcp_keepcnt(listener, Limits::KEEP_ALIVE_TRIES));
    if let Err(error) = set {
        tracing::debug!(%error, "keep-alive was refused");
    }
}

/// A mere question for replies behind those that a front has.
fn poll_message(channel: ChannelId, kind: ChannelKind, received: u64) -> Inbound {
    Inbound { channel, kind, sequence: 0, received, key: None, bytes: bytes::Bytes::new() }
}

/// Tells a service that a client is gone, if it ever heard of it.
async fn close(upstream: &dyn Upstream, channel: Option<ChannelId>) {
    if let Some(channel) = channel
        && timeout(Limits::CLOSE_TIME, upstream.close(channel)).await.is_err()
    {
        tracing::debug!(?channel, "a service was not told in time that a client is gone");
    }
}

/// Ends a connection so that the client gets all that was written: closing it while there are bytes that
/// nobody read would take them back.
async fn close_gracefully(mut client: Connection) {
    let parted = async {
        client.shutdown().await?;
        loop {
            client.socket().readable().await?;
            match client.socket().try_read(&mut [0; 4096]) {
                Ok(0) => return Ok(()),
                Err(error) if error.kind() != ErrorKind::WouldBlock => return Err(error),
                _ => {}
            }
        }
    };
    drop(timeout(Limits::PARTING_TIME, parted).await);
}

/// Answers clients for whom there is no place.
struct Overloaded;

#[async_trait]
impl Upstream for Overloaded {
    async fn exchange(&self, _: Inbound, _: Duration) -> Result<Vec<(u64, Reply)>, UpstreamError> {
        let reason = "this node has as many connections as it may; try again in a moment";
        Err(UpstreamError::Unavailable { reason: reason.to_owned() })
    }

    async fn close(&self, _: ChannelId) {}
}
