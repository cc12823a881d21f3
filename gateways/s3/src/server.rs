//! The listener and its connections.

use std::hash::{BuildHasher, RandomState};
use std::net::{IpAddr, SocketAddr};
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use bytes::Bytes;
use futures::future::BoxFuture;
use hyper::body::{Body, Incoming};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::{TokioIo, TokioTimer};
use onefold_files::{VersionedFiles, validate_bucket_name};
use onefold_tls::{Listener, Stream};
use s3s::config::{S3Config, StaticConfigProvider};
use s3s::service::S3ServiceBuilder;
use s3s::validation::NameValidation;
use tokio::io::AsyncReadExt;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use crate::StallGuard;
use crate::access::{Access, Request, Rights};
use crate::addressing::Addressing;
use crate::admission::{Admission, Connection};
use crate::body::{LINGER, LINGER_BYTES_MAX};
use crate::config::Config;
use crate::credentials::{AccessKeys, ConnectionAuth, Peer, Secret, UnusableKey};
use crate::front::{Front, Shared};
use crate::gateway::Gateway;
use crate::notifications::{ListenRoute, Listeners};
use crate::policy::{Action, Needed, Resource};
use crate::relaxed::Relaxed;
use crate::sts::StsRoute;
use crate::verified::Verified;

/// Bytes of a connection's read buffer, and so the bound on a request's headers.
const READ_BUFFER_BYTES: usize = 256 << 10;
/// Most headers of a request.
const HEADERS_MAX: usize = 200;

/// Serves S3 until `shutdown` is cancelled and the open requests are answered, or
/// [`Config::shutdown_grace`] is over.
///
/// The future is boxed so that the path of a request is compiled in this crate, at its level of
/// optimisation, and not in the caller's.
pub fn serve(
    listener: Listener,
    files: Arc<dyn VersionedFiles>,
    credentials: Arc<dyn AccessKeys>,
    config: Config,
    shutdown: CancellationToken,
) -> BoxFuture<'static, ()> {
    Box::pin(accept_all(listener, files, credentials, config, shutdown))
}

async fn accept_all(
    listener: Listener,
    files: Arc<dyn VersionedFiles>,
    credentials: Arc<dyn AccessKeys>,
    config: Config,
    shutdown: CancellationToken,
) {
    let places = Arc::new(Semaphore::new(config.connections_max));
    let grace = config.shutdown_grace;
    let listeners = Some(Arc::new(Listeners::new(shutdown.clone())));
    let listening = Arc::new(Listening { listeners, ..Listening::new(files, credentials, config) });
    listening.shared.config.traffic.admission.show(&listening.admission);
    let mut connections = JoinSet::new();
    loop {
        let accepted = tokio::select! {
            accepted = accept(&listener, &places) => accepted,
            () = shutdown.cancelled() => break,
        };
        let Some((stream, peer, place)) = accepted else { continue };
        let yielding = listening.shared.config.yielding.clone();
        let (listening, shutdown) = (Arc::clone(&listening), shutdown.clone());
        let connection = Box::pin(async move {
            listening.connection(stream, peer, shutdown).await;
            drop(place);
        });
        connections.spawn(async move {
            match yielding {
                Some(yielding) => yielding.run(connection).await,
                None => connection.await,
            }
        });
        while connections.try_join_next().is_some() {}
    }
    drop(listener);
    let ended = async { while connections.join_next().await.is_some() {} };
    if tokio::time::timeout(grace, ended).await.is_err() {
        tracing::warn!("S3 requests were cut off by the shutdown");
    }
}

async fn accept(
    listener: &Listener,
    places: &Arc<Semaphore>,
) -> Option<(Stream, SocketAddr, OwnedSemaphorePermit)> {
    let place = Arc::clone(places).acquire_owned().await.ok()?;
    let (stream, peer) = listener.accept().await;
    Some((stream, peer, place))
}

/// The gateway without a port, for a server that finds out in its own way who asks.
pub struct Embedded(Listening);

impl Embedded {
    /// One with bounds of its own.
    pub fn new(
        files: Arc<dyn VersionedFiles>,
        credentials: Arc<dyn AccessKeys>,
        config: Config,
    ) -> Self {
        Self(Listening::new(files, credentials, config))
    }

    /// Answers an unsigned request as if that key had signed it: the same rules hold, and the audit log
    /// hears the same.
    ///
    /// # Errors
    /// When the key does not work for a client at `address`, or is damaged.
    pub async fn answer(
        &self,
        mut request: hyper::Request<Incoming>,
        (address, is_encrypted): (IpAddr, bool),
        (access_key, secret): (&str, Secret),
    ) -> Result<
        hyper::Response<impl Body<Data = Bytes, Error = s3s::StdError> + Send + Unpin + use<>>,
        UnusableKey,
    > {
        let client = Peer { address, is_encrypted };
        let front = self.0.front(client);
        let requester = front.auth.assume(access_key, secret)?;
        request.extensions_mut().insert(client);
        request.extensions_mut().insert(Verified::from(requester));
        let Ok(response) = front.handle_boxed(request).await;
        Ok(response)
    }

    /// False if that key would be denied the action. The bucket without a name stands for some bucket.
    pub async fn might(
        &self,
        (address, is_encrypted): (IpAddr, bool),
        (access_key, secret): (&str, Secret),
        action: Action,
        resource: Resource<'_>,
    ) -> bool {
        let (peer, files) = (Peer { address, is_encrypted }, &*self.0.shared.files);
        let auth = ConnectionAuth::new(Arc::clone(&self.0.credentials), peer);
        let Ok(requester) = auth.assume(access_key, secret) else { return false };
        if resource.bucket.is_empty() {
            return requester.might(action);
        }
        let request =
            Request { requester, peer, headers: &Default::default(), uri: &Default::default() };
        let Ok(rights) = Rights::load(files, resource.bucket, &request).await else { return true };
        let admitted = rights.admit(files, &Needed::on(action, &resource)).await;
        !admitted.is_err_and(|error| *error.code() == s3s::S3ErrorCode::AccessDenied)
    }
}

/// What every connection is made from.
struct Listening {
    gateway: Gateway,
    admission: Arc<Admission>,
    /// Those that listen to the events of buckets; only on a port.
    listeners: Option<Arc<Listeners>>,
    credentials: Arc<dyn AccessKeys>,
    library_config: Arc<StaticConfigProvider>,
    shared: Arc<Shared>,
}

fn library_config(config: &Config) -> S3Config {
    let mut library = S3Config::default();
    library.xml_max_body_size = config.xml_bytes_max;
    // The gateway bounds bodies itself, and objects pass through its route too.
    library.put_object_max_size = None;
    library.custom_route_max_body_size = None;
    // An upload without a length is refused, as by S3.
    library.normalize_content_length = false;
    // The gateway's checks look at the method and the subresource, so `x-id` must not choose another operation.
    library.operation_id_routing = false;
    // The signature binds it in any case.
    library.unsigned_amz_header_allowlist = vec!["x-amz-date".to_owned()];
    library
}

impl Listening {
    fn new(
        files: Arc<dyn VersionedFiles>,
        credentials: Arc<dyn AccessKeys>,
        config: Config,
    ) -> Self {
        let admission = Arc::new(Admission::new(&config.admission_limits()));
        let library = library_config(&config);
        let random = RandomState::new().hash_one(());
        Self {
            gateway: Gateway::new(
                Arc::clone(&files),
                Arc::clone(&credentials),
                config.destinations.clone(),
            ),
            listeners: None,
            admission,
            credentials,
            library_config: Arc::new(StaticConfigProvider::new(Arc::new(library))),
            shared: Arc::new(Shared {
                addressing: Addressing::new(config.domain.clone()),
                config,
                files,
                last_settings: Arc::default(),
                // Requests of different nodes, and of different lives of one, have different ids.
                next_request: AtomicU64::new((random << 32) | 1),
            }),
        }
    }

    /// The service as this peer sees it: some keys work only on the node's own machine.
    fn front(&self, peer: Peer) -> Front {
        let auth = ConnectionAuth::new(Arc::clone(&self.credentials), peer);
        let library = || {
            let mut builder = S3ServiceBuilder::new(self.gateway.clone());
            builder.set_config(Arc::clone(&self.library_config) as Arc<_>);
            builder.set_auth(auth.clone());
            let files = Arc::clone(&self.shared.files);
            let last_settings = Arc::clone(&self.shared.last_settings);
            builder.set_access(Access { auth: auth.clone(), files, last_settings });
            builder.set_validation(BucketNames);
            builder.set_host(self.shared.addressing.clone());
            builder
        };
        let mut service = library();
        let relaxed = Relaxed {
            service: library().build(),
            auth: auth.clone(),
            addressing: self.shared.addressing.clone(),
            xml_bytes_max: self.shared.config.xml_bytes_max,
        };
        let listen = ListenRoute {
            next: relaxed,
            files: Arc::clone(&self.shared.files),
            listeners: self.listeners.clone(),
        };
        service.set_route(StsRoute { auth: auth.clone(), next: listen });
        let connection = Arc::new(Connection::new(Arc::clone(&self.admission)));
        Front { service: service.build(), auth, connection, shared: Arc::clone(&self.shared) }
    }

    async fn connection(&self, stream: Stream, peer: SocketAddr, shutdown: CancellationToken) {
        let client = Peer { address: peer.ip(), is_encrypted: stream.is_encrypted() };
        let config = &self.shared.config;
        let mut stream = StallGuard::new(stream, config.response_stall_timeout);
        let front = self.front(client);
        let service = service_fn(move |mut request: hyper::Request<_>| {
            let (address, is_encrypted) = config.trusted_proxies.client(
                client.address,
                client.is_encrypted,
                request.headers(),
            );
            let client = Peer { address, is_encrypted };
            front.auth.set_peer(client);
            request.extensions_mut().insert(client);
            // Boxed, so that a connection does not keep its room while it only sends.
            front.clone().handle_boxed(request)
        });
        let mut connection = http1::Builder::new()
            .timer(TokioTimer::new())
            .header_read_timeout(config.header_timeout)
            .max_buf_size(READ_BUFFER_BYTES)
            .max_headers(HEADERS_MAX)
            .serve_connection(TokioIo::new(&mut stream), service);
        let outcome = match shutdown.run_until_cancelled(&mut connection).await {
            Some(outcome) => outcome,
            None => {
                Pin::new(&mut connection).graceful_shutdown();
                (&mut connection).await
            }
        };
        drop(connection);
        if let Err(error) = outcome {
            return tracing::debug!(%error, %peer, "an S3 connection ended");
        }
        // A client need not wait for `100 Continue`, and may still be sending what was refused.
        let (mut rest, mut sink) = (stream.take(LINGER_BYTES_MAX), tokio::io::sink());
        let lingering = tokio::time::timeout(LINGER, tokio::io::copy(&mut rest, &mut sink));
        shutdown.run_until_cancelled(lingering).await;
    }
}

/// The one set of rules for bucket names.
struct BucketNames;

impl NameValidation for BucketNames {
    fn validate_bucket_name(&self, name: &str) -> bool {
        validate_bucket_name(name).is_ok()
    }
}
