//! The node's HTTP port: whether it lives, whether it is ready, its metrics, and the console.
//!
//! It answers from the first moment of the process to the last, on a thread of its own: a liveness
//! probe must not take a node that waits, recovers or has a slow disk for a dead one.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;

use axum::extract::State;
use axum::http::{Request, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use axum::{BoxError, Json, Router};
use futures::FutureExt;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use onefold_admin::{NodeStatus, StatusScope, group_name};
use onefold_console::Console;
use onefold_etcd::Directory;
use onefold_membership::placement::LocalNode;
use onefold_s3::StallGuard;
use onefold_tls::{Acceptor, Listener, Stream};
use onefold_types::GroupId;
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::lifecycle::Lifecycle;
use crate::metrics::Metrics;

/// Longest time from a connection's start, or from its last answer, to a request's last header line.
const HEADER_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest time in which a client takes no byte of an answer.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// How long an answer may go on once the port closes.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);
/// What is not the console's.
const PROBES: [&str; 4] = ["/livez", "/readyz", "/status", "/metrics"];
/// How long the node may take to say how it is.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// Questions to the node at once. If it is stuck, each may keep a thread.
const QUESTIONS_MAX: usize = 8;
/// Seconds that the disk may take for one write before the node counts as not ready.
const WRITE_DURATION_S_MAX: u64 = 5;

/// The open port. Closes when it is dropped.
pub struct HttpPort {
    thread: JoinHandle<()>,
    stop: DropGuard,
}

impl HttpPort {
    /// Serves on a thread of its own, with at most `connections_max` connections at once; further ones
    /// wait.
    ///
    /// # Errors
    /// When the system gives no thread.
    pub fn open(
        listener: TcpListener,
        acceptor: Option<Acceptor>,
        (lifecycle, console): (Lifecycle, Console),
        connections_max: usize,
    ) -> io::Result<Self> {
        let listener = listener.into_std()?;
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .max_blocking_threads(QUESTIONS_MAX)
            .build()?;
        let stop = CancellationToken::new();
        let until = stop.clone();
        let run = move || {
            let serving = async {
                match TcpListener::from_std(listener) {
                    Ok(listener) => {
                        let probes = TowerToHyperService::new(router(lifecycle.clone()));
                        let service = |client, is_encrypted| {
                            let (probes, lifecycle) = (probes.clone(), lifecycle.clone());
                            let console = console.connection(client, is_encrypted);
                            service_fn(move |request: Request<Incoming>| {
                                if PROBES.contains(&request.uri().path()) {
                                    return probes.call(request).boxed();
                                }
                                console
                                    .clone()
                                    .answer(request, lifecycle.phase().obstacle())
                                    .map(Ok)
                                    .boxed()
                            })
                        };
                        serve(&Listener::new(listener, acceptor), service, connections_max, &until)
                            .await;
                    }
                    Err(error) => tracing::error!(%error, "the HTTP port cannot be served"),
                }
            };
            runtime.block_on(serving);
            // What is stuck must not keep the process.
            runtime.shutdown_background();
        };
        let thread = std::thread::Builder::new().name("onefold-http".to_owned()).spawn(run)?;
        Ok(Self { thread, stop: stop.drop_guard() })
    }

    /// Answers what was asked, and returns when the port is free.
    pub async fn close(self) {
        drop(self.stop);
        let thread = self.thread;
        // A panic there was reported by the thread.
        let _ = tokio::task::spawn_blocking(move || thread.join()).await;
    }
}

fn router(lifecycle: Lifecycle) -> Router {
    let questions = Arc::new(Semaphore::new(QUESTIONS_MAX));
    Router::new()
        .route("/livez", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .route("/status", get(status))
        .route("/metrics", get(metrics_page))
        .with_state(Port { lifecycle, questions })
}

/// Serves HTTP/1 until `shutdown` is cancelled and what was asked is answered. `service` gets each
/// connection's client, and whether it is encrypted.
pub(crate) async fn serve<S>(
    listener: &Listener,
    service: impl Fn(SocketAddr, bool) -> S,
    connections_max: usize,
    shutdown: &CancellationToken,
) where
    S: Service<Request<Incoming>, Response = Response, Future: Send, Error: Into<BoxError>>,
    S: Send + 'static,
{
    let mut connections = JoinSet::new();
    loop {
        let (stream, client) = tokio::select! {
            () = shutdown.cancelled() => break,
            Some(_) = connections.join_next() => continue,
            accepted = listener.accept(), if connections.len() < connections_max => accepted,
        };
        let service = service(client, stream.is_encrypted());
        connections.spawn(connection(stream, service, shutdown.clone()));
    }
    while connections.join_next().await.is_some() {}
}

async fn connection<S>(stream: Stream, service: S, shutdown: CancellationToken)
where
    S: Service<Request<Incoming>, Response = Response, Error: Into<BoxError>>,
{
    let connection = http1::Builder::new()
        .timer(TokioTimer::new())
        .header_read_timeout(HEADER_TIMEOUT)
        .serve_connection(TokioIo::new(StallGuard::new(stream, STALL_TIMEOUT)), service);
    let mut connection = std::pin::pin!(connection);
    let outcome = tokio::select! {
        outcome = connection.as_mut() => outcome,
        () = shutdown.cancelled() => {
            connection.as_mut().graceful_shutdown();
            tokio::time::timeout(CLOSE_TIMEOUT, connection).await.unwrap_or(Ok(()))
        }
    };
    if let Err(error) = outcome {
        tracing::debug!(%error, "a connection to the HTTP port ended");
    }
}

/// What the port answers from.
#[derive(Clone)]
struct Port {
    lifecycle: Lifecycle,
    questions: Arc<Semaphore>,
}

impl Port {
    /// Asks the node, or says why it cannot be asked.
    async fn ask<T: Send + 'static>(
        &self,
        question: impl FnOnce(&Metrics) -> T + Send + 'static,
    ) -> Result<T, Response> {
        let phase = self.lifecycle.phase();
        let obstacle = phase.obstacle().unwrap_or_default();
        let metrics = phase.metrics().ok_or_else(|| unavailable(obstacle))?;
        let questions = Arc::clone(&self.questions);
        let asked = async {
            let permit = questions.acquire_owned().await.ok()?;
            let answer = tokio::task::spawn_blocking(move || {
                let _permit = permit;
                question(&metrics)
            });
            answer.await.ok()
        };
        let answer = tokio::time::timeout(ANSWER_TIMEOUT, asked).await;
        answer.ok().flatten().ok_or_else(|| {
            unavailable(format!(
                "stuck: no part said how it is within {} s",
                ANSWER_TIMEOUT.as_secs()
            ))
        })
    }
}

fn unavailable(reason: impl std::fmt::Display) -> Response {
    (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n")).into_response()
}

async fn ready(State(port): State<Port>) -> Response {
    if let Some(obstacle) = port.lifecycle.phase().obstacle() {
        return unavailable(obstacle);
    }
    let judge = |Metrics { local, .. }: &Metrics| {
        (
            obstacles(&local.status(StatusScope::Replicas), &local.member.leaderless()),
            local.served.is_complete(),
        )
    };
    match port.ask(judge).await {
        Ok((obstacles, _)) if !obstacles.is_empty() => unavailable(obstacles.join("\n")),
        Ok((_, false)) => unavailable("starting: learning which keyspaces there are"),
        Ok((_, true)) => "ok\n".into_response(),
        Err(refusal) => refusal,
    }
}

/// Ready means: each of the cluster's own groups has a leader, and the disk works. One keyspace without
/// a leader keeps nobody from the others.
fn obstacles(status: &NodeStatus, leaderless: &[GroupId]) -> Vec<String> {
    let named = |what: &str, groups: &[GroupId]| {
        let names: Vec<_> = groups.iter().copied().map(group_name).collect();
        (!names.is_empty()).then(|| format!("{what}: {}", names.join(", ")))
    };
    let lost = status.groups.iter().filter(|it| !it.group.is_in_catalog() && it.is_state_lost);
    let writing_s = status.log_writing_s;
    let slow_disk = || format!("the disk has been at one write to the log for {writing_s} s");
    let obstacles = [
        named("no leader", leaderless),
        named("state lost", &Vec::from_iter(lost.map(|it| it.group))),
        (writing_s >= WRITE_DURATION_S_MAX).then(slow_disk),
    ];
    obstacles.into_iter().flatten().collect()
}

async fn status(State(port): State<Port>) -> Response {
    port.ask(|it| it.local.status(StatusScope::Full))
        .await
        .map_or_else(|refusal| refusal, |s| Json(s).into_response())
}

async fn metrics_page(State(port): State<Port>) -> Response {
    let page = port.ask(Metrics::render_with_process).await;
    page.map_or_else(
        |refusal| refusal,
        |page| ([(header::CONTENT_TYPE, onefold_metrics::CONTENT_TYPE)], page).into_response(),
    )
}
