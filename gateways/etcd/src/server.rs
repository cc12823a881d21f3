//! The listener: what is served, and the shutdown.

use std::net::SocketAddr;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use axum::middleware::map_request;
use onefold_kv::Kv;
use onefold_kv::limits::{REQUEST_BYTES_MAX, TXN_OPERATIONS_MAX};
use onefold_tls::Listener;
use thiserror::Error;
use tokio::net::TcpListener;
use tokio::task::JoinSet;
use tokio::time;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tracing::warn;

use crate::capacity::Capacity;
use crate::gateway::Gateway;
use crate::keyspace::{Directory, EmptyDirectory, Keyspace};
use crate::port::{self, Visit};
use crate::proto::etcdserverpb::auth_server::AuthServer;
use crate::proto::etcdserverpb::cluster_server::ClusterServer;
use crate::proto::etcdserverpb::kv_server::KvServer;
use crate::proto::etcdserverpb::lease_server::LeaseServer;
use crate::proto::etcdserverpb::maintenance_server::MaintenanceServer;
use crate::proto::health::health_server::HealthServer;
use crate::proto::v3electionpb::election_server::ElectionServer;
use crate::proto::v3lockpb::lock_server::LockServer;
use crate::router::KeyspaceRouter;
use crate::truncation::refuse_truncated;
use crate::watch::WatchServer;
use crate::{ClusterControl, ClusterView};

/// How long calls in work may take to end after the shutdown.
const DRAIN_TIME_MAX: Duration = Duration::from_secs(5);

/// What kubeadm sets for etcd, whose own default is ten minutes. A quiet watch that has not heard of progress
/// since the last compaction cannot be resumed.
const PROGRESS_INTERVAL_DEFAULT: Duration = Duration::from_secs(5);

/// What can be chosen about the service.
#[derive(Clone, Debug)]
pub struct Options {
    /// How often a watch that asked for it hears of progress when it has no events. Etcd's
    /// `--watch-progress-notify-interval`; not zero.
    pub progress_interval: Duration,
    /// Where a snapshot is put together before it is sent: it takes as much room as the store.
    pub scratch_dir: PathBuf,
    /// Most bytes in a request. Etcd's `--max-request-bytes`.
    pub request_bytes_max: usize,
    /// Most operations in a transaction. Etcd's `--max-txn-ops`.
    pub txn_operations_max: usize,
    /// Whether a call without a token is that of the user whom the client's certificate names. Etcd's
    /// `--client-cert-auth`.
    pub certificates_name_users: bool,
    /// Who decides before etcd's own users do, and keeps the audit log.
    pub authorization: Option<Arc<crate::Authorization>>,
}

impl Options {
    /// Most bytes of a message that are read at all. Between the bound of requests and this one a
    /// client gets etcd's own error.
    pub(crate) fn message_bytes_max(&self) -> usize {
        2 * self.request_bytes_max
    }
}

impl Default for Options {
    fn default() -> Self {
        Self {
            progress_interval: PROGRESS_INTERVAL_DEFAULT,
            scratch_dir: std::env::temp_dir(),
            request_bytes_max: REQUEST_BYTES_MAX,
            txn_operations_max: TXN_OPERATIONS_MAX,
            certificates_name_users: false,
            authorization: None,
        }
    }
}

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

/// The gRPC services of a keyspace.
pub(crate) fn services(gateway: &Gateway) -> Routes {
    let maximum = gateway.options.message_bytes_max();
    let with_streams = Routes::default()
        .add_service(WatchServer(gateway.clone()))
        .add_service(LeaseServer::new(gateway.clone()).max_decoding_message_size(maximum));
    Routes::from(with_streams.into_axum_router().route_layer(map_request(refuse_truncated)))
        .add_service(KvServer::new(gateway.clone()).max_decoding_message_size(maximum))
        .add_service(ClusterServer::new(gateway.clone()).max_decoding_message_size(maximum))
        .add_service(MaintenanceServer::new(gateway.clone()).max_decoding_message_size(maximum))
        .add_service(AuthServer::new(gateway.clone()).max_decoding_message_size(maximum))
        .add_service(LockServer::new(gateway.clone()).max_decoding_message_size(maximum))
        .add_service(ElectionServer::new(gateway.clone()).max_decoding_message_size(maximum))
        .add_service(HealthServer::new(gateway.clone()).max_decoding_message_size(maximum))
}
