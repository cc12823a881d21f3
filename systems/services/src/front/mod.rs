//! A service's own port, which is the same on every node: clients connect to whichever they like.
//!
//! ```text
//!                    ┌─ http         requests; a handler's may stream ───┐
//! client ── route ───┼─ stream       bytes, for a module with events ────┼─ channel ─▶ Upstream ─▶ primary
//!           (hosts)  └─ connection   bytes within windows, for a command ┘
//! ```
//!
//! A connection is one task and one channel of the service. It reads no more from a client than the service takes, and
//! asks the service for no more than the client reads. Only for a handler, which serves one request at a time, it
//! buffers bodies. A front keeps nothing that counts. Its messages are numbered, so whatever is asked again after a
//! fail-over happens once.

mod channel;
mod connection;
mod framing;
mod hosts;
mod http;
mod limits;
mod output;
mod route;
mod sniff;
mod stream;

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use async_trait::async_trait;
use bytes::BytesMut;
use onefold_pair::process::ProcessKind;
use onefold_pair::{ChannelId, Inbound, Reply};
use onefold_tls::{Listener, Stream as Connection};
use onefold_types::share::{Pool, Share, Taken};
use onefold_worker::{Yielding, boxed};
use rustix::net::sockopt;
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

pub use limits::Limits;
pub use onefold_types::service::Protocol;
pub use route::{Route, Routes};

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

/// What the connections to one port share.
struct Port {
    front: Front,
    routes: watch::Receiver<Routes>,
    /// The places of clients that have not named a service.
    unrouted: Share,
    refused: Share,
    shutdown: CancellationToken,
}

/// Where a connection comes from.
#[derive(Clone, Copy)]
struct Peer {
    address: SocketAddr,
    is_encrypted: bool,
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

    fn limits(&self) -> &Limits {
        &self.shared.limits
    }

    /// Serves the clients of one port until `shutdown`, and then those whose requests are open for up
    /// to [`Limits::shutdown_time`].
    pub async fn serve(
        self,
        listener: impl Into<Listener>,
        routes: watch::Receiver<Routes>,
        shutdown: CancellationToken,
    ) {
        let listener = listener.into();
        watch_for_dead_machines(listener.socket());
        let port = Arc::new(Port {
            front: self.clone(),
            routes,
            unrouted: self.shared.connections.share(),
            refused: self.shared.refused.share(),
            shutdown: shutdown.clone(),
        });
        let mut connections = JoinSet::new();
        loop {
            let (client, address) = tokio::select! {
                accepted = listener.accept() => accepted,
                Some(_) = connections.join_next() => continue,
                () = shutdown.cancelled() => break,
            };
            let route = port.routes.borrow().find(None);
            let Some(admitted) = port.admit(route) else { continue };
            let port = Arc::clone(&port);
            let serving = boxed(async move { port.serve(client, address, admitted).await });
            connections.spawn(match self.yielding.clone() {
                Some(yielding) => boxed(async move { yielding.run(serving).await }),
                None => serving,
            });
        }
        drop(listener);
        let ended = async { while connections.join_next().await.is_some() {} };
        if timeout(self.limits().shutdown_time, ended).await.is_err() {
            tracing::warn!("requests to a service were cut off, since its port was closed");
        }
    }
}

/// A client that has a place.
struct Admitted {
    /// Its service, once that is known.
    route: Option<Arc<Route>>,
    /// Where its HTTP requests go.
    routes: watch::Receiver<Routes>,
    _place: Taken,
}

impl Port {
    /// Gives a client one of its service's places, or one in which it is told that there is none.
    fn admit(&self, route: Option<Arc<Route>>) -> Option<Admitted> {
        let places = route.as_ref().map_or(&self.unrouted, |route| &route.connections);
        if let Some(place) = places.take(1) {
            return Some(Admitted { route, routes: self.routes.clone(), _place: place });
        }
        let place = self.refused.take(1)?;
        let protocol = route.map_or(Protocol::Http, |route| route.protocol());
        let refusing = self.front.route(Arc::new(Overloaded), protocol, None);
        let routes = Routes::Only(Arc::clone(&refusing)).fixed();
        Some(Admitted { route: Some(refusing), routes, _place: place })
    }

    async fn serve(&self, mut client: Connection, address: SocketAddr, mut admitted: Admitted) {
        let address = SocketAddr::new(address.ip().to_canonical(), address.port());
        let mut first = BytesMut::new();
        loop {
            if admitted.route.is_none() {
                let reading = hosts::read_host(&mut client, &mut first);
                let reading = timeout(self.front.limits().request_time, reading);
                let Some(Ok(host)) = self.shutdown.run_until_cancelled(reading).await else {
                    return;
                };
                let route = self.routes.borrow().find(host.as_deref());
                drop(admitted);
                let Some(routed) = self.admit(route) else { return };
                admitted = routed;
            }
            let is_command = |route: &mut Arc<Route>| route.kind() == Some(ProcessKind::Command);
            let Some(route) = admitted.route.take_if(is_command) else {
                return self.serve_messages(client, address, first, &admitted).await;
            };
            let serving =
                connection::serve(&route, &self.routes, client, address, first, &self.shutdown);
            let Some(Some(left)) = route.closed.run_until_cancelled(Box::pin(serving)).await else {
                return;
            };
            (client, first) = left;
        }
    }

    /// Serves a client of a handler, of a module with events, or of no service.
    async fn serve_messages(
        &self,
        client: Connection,
        address: SocketAddr,
        first: BytesMut,
        admitted: &Admitted,
    ) {
        let peer = Peer { address, is_encrypted: client.is_encrypted() };
        // Each protocol is in a box, so that a connection does not carry the room for the others.
        let http = |client, first| {
            Box::pin(http::serve(self, admitted.routes.clone(), client, peer, first))
        };
        let Some(route) =
            admitted.route.as_ref().filter(|route| route.protocol() != Protocol::Http)
        else {
            return http(client, first.freeze()).await;
        };
        let serving = Box::pin(Stream::new(route, client, first).run(&self.shutdown));
        let ended = route.closed.run_until_cancelled(serving).await;
        if let Some(Ended::Http { client, first, channel }) = ended {
            tokio::join!(http(client, first), channel.close());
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

/// Chooses whether closing the socket resets the connection, or ends it in order.
fn set_reset_on_close(client: &Connection, resets: bool) {
    let linger = resets.then_some(Duration::ZERO);
    if let Err(error) = sockopt::set_socket_linger(client.socket(), linger) {
        tracing::debug!(%error, "SO_LINGER was refused");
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
