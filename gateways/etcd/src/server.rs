//! The listener: what is served, and the shutdown.

use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use onefold_kv::Kv;
use onefold_tls::Listener;
use thiserror::Error;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time;
use tokio_util::sync::CancellationToken;
use tracing::warn;

use crate::capacity::Capacity;
use crate::keyspace::{Directory, EmptyDirectory, Keyspace};
use crate::options::Options;
use crate::port::{self, Visit};
use crate::router::KeyspaceRouter;
use crate::{ClusterControl, ClusterView};

/// How long calls in work may take to end after the shutdown.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(5);

/// Why serving ended.
#[derive(Debug, Error)]
pub enum ServeError {
    /// For callers that serve with tonic themselves; [`serve`] does not end so.
    #[error("the etcd API on {address} cannot be served: {source}; restart the node")]
    Transport {
        /// Where it listened.
        address: SocketAddr,
        /// What failed.
        source: tonic::transport::Error,
    },
    /// The listener is not usable.
    #[error("the listener of the etcd API is not usable: {0}; restart the node")]
    Listener(#[from] std::io::Error),
}

/// Serves the etcd API on `listener` until `shutdown`, with the default [`Options`].
///
/// # Errors
/// When the listener fails.
pub async fn serve(
    listener: TcpListener,
    kv: Arc<dyn Kv>,
    cluster: Arc<dyn ClusterView>,
    control: Arc<dyn ClusterControl>,
    shutdown: CancellationToken,
) -> Result<(), ServeError> {
    serve_with(listener, kv, cluster, control, Options::default(), shutdown).await
}

/// Serves one keyspace on `listener` until `shutdown`, as [`serve_keyspace`] does.
///
/// # Errors
/// When the listener fails.
pub async fn serve_with(
    listener: TcpListener,
    kv: Arc<dyn Kv>,
    cluster: Arc<dyn ClusterView>,
    control: Arc<dyn ClusterControl>,
    options: Options,
    shutdown: CancellationToken,
) -> Result<(), ServeError> {
    let (name, bounds) = ("default".to_owned(), (options, Capacity::default()));
    let keyspace = Keyspace::new(name, kv, cluster, control, bounds, shutdown.clone());
    serve_keyspace(listener, Arc::new(keyspace), Arc::new(EmptyDirectory), shutdown).await
}

/// Serves a keyspace on `listener` until `shutdown`, to gRPC and to plain HTTP clients, and those of
/// `others` to clients that choose them. Calls in work then have a few seconds to end; streams are
/// told that the server stopped once their keyspace is closed.
///
/// # Errors
/// When the listener fails.
pub async fn serve_keyspace(
    listener: impl Into<Listener>,
    keyspace: Arc<Keyspace>,
    others: Arc<dyn Directory>,
    shutdown: CancellationToken,
) -> Result<(), ServeError> {
    let listener = listener.into();
    let address = listener.socket().local_addr()?;
    let metrics = Arc::clone(&keyspace.served().gateway.metrics);
    let capacity = Arc::clone(&keyspace.capacity().connections);
    let router = KeyspaceRouter::new(keyspace, others);
    // Dropping it ends them.
    let mut connections = JoinSet::new();
    while let Some((socket, client)) =
        shutdown.run_until_cancelled(port::accept(&listener, &capacity, &metrics)).await
    {
        while connections.try_join_next().is_some() {}
        // A token of its own, or all connections would share one lock.
        let (visit, shutdown) = (Visit { client, router: router.clone() }, shutdown.child_token());
        connections.spawn(port::serve(socket, visit, shutdown));
    }
    drop(listener);
    let drained = async { while connections.join_next().await.is_some() {} };
    if time::timeout(DRAIN_TIME_MAX, drained).await.is_err() {
        warn!(%address, "calls of the etcd API were cut off at the shutdown");
    }
    Ok(())
}
