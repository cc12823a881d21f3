//! The inbound side: the listener, and who may come in.

use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use onefold_tls::{Listener, Stream};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::frame::{DecodeError, Kind, PAYLOAD_BYTES_MAX, VERSION};
use crate::hello::{self, HELLO_BYTES_MAX, Hello, Refusal};
use crate::interceptor::client_context;
use crate::link::hello_frame;
use crate::log_throttle::SharedLogThrottle;
use crate::registry::{Registered, Registry};
use crate::session::{self, Accepted};
use crate::wire::{Activity, End, FrameReader, ReadHalf, WriteHalf};
use crate::{Class, IdentityCell, Limits, Router, Scheduler, ServeError, TransportStatus};

/// Connections beyond [`Limits::connections_max`] that are being told so; more are just closed.
const REFUSALS_MAX: usize = 64;
/// How long a refused peer may take to read why.
const REFUSAL_LINGER: Duration = Duration::from_secs(1);
/// Connections without a certificate that gives a role. They take no place of the others.
const ANONYMOUS_MAX: usize = 64;
/// How long one of them may stay: it has only a token to show.
const ANONYMOUS_LIFETIME: Duration = Duration::from_secs(15);

/// A listener on the peer port.
pub struct Server {
    listener: TcpListener,
    local_address: SocketAddr,
    limits: Limits,
    status: Arc<TransportStatus>,
    bulk_runtime: Option<Handle>,
    scheduler: Option<Arc<dyn Scheduler>>,
}

impl Server {
    /// Listens on `host:port` with the default limits; port 0 takes a free one.
    ///
    /// # Errors
    /// When the port is in use or the address is not one of this machine.
    pub async fn bind(address: &str) -> Result<Self, ServeError> {
        Self::bind_with(address, Limits::default()).await
    }

    /// Listens on `host:port` within `limits`.
    ///
    /// # Errors
    /// As [`bind`](Self::bind).
    pub async fn bind_with(address: &str, limits: Limits) -> Result<Self, ServeError> {
        let failed = |source: io::Error| {
            let address = address.to_owned();
            match source.kind() {
                ErrorKind::AddrInUse => ServeError::AddressInUse { address },
                _ => ServeError::Bind { address, source },
            }
        };
        let listener = TcpListener::bind(address).await.map_err(failed)?;
        let local_address = listener.local_addr().map_err(failed)?;
        let status = Arc::default();
        Ok(Self { listener, local_address, limits, status, bulk_runtime: None, scheduler: None })
    }

    /// Has this runtime read, answer and write the calls of [`Class::Bulk`], so that they hold up no others.
    #[must_use]
    pub fn with_bulk_runtime(self, runtime: Handle) -> Self {
        Self { bulk_runtime: Some(runtime), ..self }
    }

    /// Has this scheduler decide when the small calls of clients run.
    #[must_use]
    pub fn with_scheduler(self, scheduler: Arc<dyn Scheduler>) -> Self {
        Self { scheduler: Some(scheduler), ..self }
    }

    /// Where it listens, with the port that was taken.
    pub fn local_address(&self) -> SocketAddr {
        self.local_address
    }

    /// What was received and answered so far.
    pub fn status(&self) -> Arc<TransportStatus> {
        Arc::clone(&self.status)
    }

    /// Serves connections until `shutdown` is cancelled; then closes them all, drops the handlers
    /// that still run, and returns.
    pub async fn serve(
        self,
        identity: Arc<IdentityCell>,
        router: Router,
        shutdown: CancellationToken,
    ) {
        let permits = |bound: usize| Arc::new(Semaphore::new(bound.min(Semaphore::MAX_PERMITS)));
        let shared = Arc::new(Shared {
            handler_bytes: permits(self.limits.handler_bytes_max),
            handlers: permits(self.limits.handlers_max),
            registry: Registry::default(),
            log_throttle: SharedLogThrottle::default(),
            identity,
            router,
            limits: self.limits,
            status: self.status,
            bulk_runtime: self.bulk_runtime,
            scheduler: self.scheduler,
            shutdown,
        });
        let hint = "that node is encrypted; commands need `onefold login` or --login, and nodes a \
                    --token from `onefold node invite`";
        let hint = hello_frame(Kind::Refusal, &Refusal::Untrusted(hint.to_owned())).prefix;
        let listener =
            Listener::new(self.listener, shared.identity.acceptor.clone()).with_hint(&hint);
        accept_until_shutdown(&listener, &shared).await;
    }
}

/// What all connections of a server share.
pub(crate) struct Shared {
    pub(crate) identity: Arc<IdentityCell>,
    pub(crate) router: Router,
    pub(crate) limits: Limits,
    pub(crate) status: Arc<TransportStatus>,
    /// Bytes of requests that handlers may still be given.
    pub(crate) handler_bytes: Arc<Semaphore>,
    /// Handlers that may still be started.
    pub(crate) handlers: Arc<Semaphore>,
    pub(crate) scheduler: Option<Arc<dyn Scheduler>>,
    bulk_runtime: Option<Handle>,
    pub(crate) registry: Registry,
    log_throttle: SharedLogThrottle,
    shutdown: CancellationToken,
}

async fn accept_until_shutdown(listener: &Listener, shared: &Arc<Shared>) {
    let connections = Arc::new(Semaphore::new(shared.limits.connections_max));
    let refusals = Arc::new(Semaphore::new(REFUSALS_MAX));
    let anonymous = Arc::new(Semaphore::new(ANONYMOUS_MAX));
    let mut tasks = JoinSet::new();
    loop {
        let (stream, address) = tokio::select! {
            () = shared.shutdown.cancelled() => break,
            Some(ended) = tasks.join_next() => {
                note_panic(ended, &shared.status);
                continue;
            }
            accepted = listener.accept() => accepted,
        };
        let shared = Arc::clone(shared);
        if client_context(&stream, address).is_some_and(|client| client.role().is_none()) {
            let Ok(permit) = Arc::clone(&anonymous).try_acquire_owned() else { continue };
            tasks.spawn(async move {
                let _ = timeout(ANONYMOUS_LIFETIME, run_connection(stream, address, &shared, None))
                    .await;
                drop(permit);
            });
        } else if let Ok(permit) = Arc::clone(&connections).try_acquire_owned() {
            tasks.spawn(async move {
                run_connection(stream, address, &shared, None).await;
                drop(permit);
            });
        } else if let Ok(permit) = Arc::clone(&refusals).try_acquire_owned() {
            let connections_max = shared.limits.connections_max as u64;
            let full = Refusal::Full { connections_max };
            tasks.spawn(async move {
                run_connection(stream, address, &shared, Some(full)).await;
                drop(permit);
            });
        }
    }
    while let Some(ended) = tasks.join_next().await {
        note_panic(ended, &shared.status);
    }
}

/// A panic in a one-way handler ends its connection and nothing else.
fn note_panic(ended: Result<(), tokio::task::JoinError>, status: &TransportStatus) {
    if ended.is_err_and(|error| error.is_panic()) {
        status.handlers_panicked_total.increment();
    }
}

/// The whole life of one connection. `refusal` is given when it must not stay in any case.
async fn run_connection(
    stream: Stream,
    address: SocketAddr,
    shared: &Arc<Shared>,
    refusal: Option<Refusal>,
) {
    let end = tokio::select! {
        () = shared.shutdown.cancelled() => End::ShuttingDown,
        end = handshake_and_serve(stream, address, shared, refusal) => end,
    };
    match &end {
        End::Malformed(error) => {
            shared.status.frames_malformed_total.increment(error.kind());
            if shared.log_throttle.should_log(&address.ip().to_string(), error.kind()) {
                tracing::warn!(
                    %address, reason = %end,
                    "closed a connection; more of this kind from there is only counted"
                );
            }
        }
        End::Silent => {
            shared.status.connections_silent_total.increment();
            tracing::debug!(%address, %end, "closed a connection");
        }
        _ => tracing::debug!(%address, %end, "closed a connection"),
    }
}

async fn handshake_and_serve(
    stream: Stream,
    address: SocketAddr,
    shared: &Arc<Shared>,
    refusal: Option<Refusal>,
) -> End {
    let accepting = handshake(stream, address, shared, refusal);
    match timeout(shared.limits.handshake_timeout, accepting).await {
        Ok(Ok(accepted)) => {
            let _open = Open::new(&shared.status);
            serve_by_class(accepted, shared).await
        }
        Ok(Err(end)) => end,
        Err(_) => End::Silent,
    }
}

/// Serves a connection on the runtime of its class. A panic there continues here.
async fn serve_by_class(accepted: Accepted, shared: &Arc<Shared>) -> End {
    let is_bulk = accepted.hello.class == Class::Bulk;
    let Some(runtime) = shared.bulk_runtime.as_ref().filter(|_| is_bulk) else {
        return session::serve(accepted, shared).await;
    };
    let server = Arc::clone(shared);
    let serving = async move { session::serve(accepted.into_current_runtime(), &server).await };
    match AbortOnDropHandle::new(runtime.spawn(serving)).await {
        Ok(end) => end,
        Err(error) if error.is_panic() => std::panic::resume_unwind(error.into_panic()),
        Err(_) => End::ShuttingDown,
    }
}

/// The listener's half of the handshake.
async fn handshake(
    stream: Stream,
    address: SocketAddr,
    shared: &Arc<Shared>,
    refusal: Option<Refusal>,
) -> Result<Accepted, End> {
    let client = client_context(&stream, address);
    let activity = Arc::new(Activity::default());
    let status = Arc::clone(&shared.status);
    let (reader, mut writer) = tokio::io::split(stream);
    let mut reader = FrameReader::new(reader, HELLO_BYTES_MAX, Arc::clone(&activity), status);

    let identity = shared.identity.get();
    let process = shared.identity.process();
    let verdict = match read_hello(&mut reader).await {
        Ok(hello) => match refusal {
            Some(refusal) => Err(refusal),
            None if client.is_some() && (hello.node.is_some() || hello.expected.is_some()) => {
                Err(Refusal::no_node("that connected"))
            }
            None => hello::check(&shared.identity, &hello, hello.expected, false).map(|()| hello),
        },
        Err(End::Malformed(DecodeError::Version(dialler))) => {
            Err(Refusal::OtherVersion { dialler, listener: VERSION })
        }
        Err(end) => return Err(end),
    };
    let admitted = match verdict {
        Ok(hello) => shared.register(&hello).await.map(|registered| (hello, registered)),
        Err(refusal) => Err(refusal),
    };
    let (hello, registered) = match admitted {
        Ok(admitted) => admitted,
        Err(refusal) => return Err(shared.refuse(refusal, address, reader, writer).await),
    };

    let welcome =
        Hello { cluster: identity.cluster, node: identity.node, process, ..hello.clone() };
    writer.write_all(&hello_frame(Kind::Hello, &welcome).prefix).await?;
    writer.flush().await?;
    if client.as_ref().is_none_or(|client| client.role().is_some()) {
        reader.set_payload_max(PAYLOAD_BYTES_MAX);
    }
    Ok(Accepted { address, hello, client, reader, writer, activity, registered })
}

async fn read_hello(reader: &mut FrameReader<ReadHalf>) -> Result<Hello, End> {
    let header = reader.header().await?;
    if header.kind != Kind::Hello {
        return Err(DecodeError::Unexpected(header.kind).into());
    }
    let (head, _) = reader.payload(&header).await?;
    postcard::from_bytes(&head).map_err(|_| DecodeError::Hello.into())
}

impl Shared {
    /// Enters a dialling node, unless another process is connected as the same node.
    async fn register(&self, hello: &Hello) -> Result<Option<Registered>, Refusal> {
        let Some(node) = hello.node else {
            return Ok(None);
        };
        match self.registry.enter(node, hello.process).await {
            Some(registered) => Ok(Some(registered)),
            None => Err(Refusal::DuplicateNode { node }),
        }
    }

    /// Tells a peer why it cannot stay, and lets it read that before the socket closes.
    async fn refuse(
        &self,
        refusal: Refusal,
        address: SocketAddr,
        mut reader: FrameReader<ReadHalf>,
        mut writer: WriteHalf,
    ) -> End {
        self.status.handshakes_refused_total.increment(refusal.kind());
        if refusal.is_of_a_start() {
            tracing::debug!(%address, reason = %refusal, "refused a connection");
        } else if self.log_throttle.should_log(&address.ip().to_string(), refusal.kind()) {
            tracing::warn!(%address, reason = %refusal, "refused a connection");
        }
        let goodbye = async {
            writer.write_all(&hello_frame(Kind::Refusal, &refusal).prefix).await?;
            writer.shutdown().await?;
            // Closing with unread bytes would reset the connection and take the reason along.
            reader.drain().await
        };
        // Whether the peer stayed to hear the reason changes nothing.
        let _ = timeout(REFUSAL_LINGER, goodbye).await;
        End::Refused(refusal)
    }
}

/// Counts a connection as open for as long as it lives.
struct Open<'a>(&'a TransportStatus);

impl<'a> Open<'a> {
    fn new(status: &'a TransportStatus) -> Self {
        status.connections_total.increment();
        status.connections_open.increment();
        Self(status)
    }
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        self.0.connections_open.decrement();
    }
}
