//! A port's connections, from their first bytes to the services.
//!
//! ```text
//! accept ──► HTTP/1.1, by hyper ─────────────────────────┐
//!        └─► http2 ── any call, with a streamed body ────┴─► call ───► interceptor ──► tonic ──► Gateway
//!                  └─ a whole small call on keys ──────────► unary ──► interceptor ────────────► Gateway
//! ```
//!
//! HTTP/2 is served by [`onefold_http2`], since the general libraries cost several times what a read does.

mod accept;
mod call;
mod encoded;
mod http2;
mod request_body;
mod unary;

use std::convert::Infallible;
use std::io::{self, Cursor};
use std::pin::pin;
use std::time::Duration;

use axum::http::Request;
use bytes::BytesMut;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use onefold_http2::PREFACE;
use tokio::io::AsyncReadExt;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;

use crate::client::Client;
use crate::router::KeyspaceRouter;

use self::accept::Socket;
pub(crate) use self::accept::accept;

/// How long a new connection may take to show which protocol it speaks.
const FIRST_BYTES_TIMEOUT: Duration = Duration::from_secs(60);

/// Who calls, and at which port.
pub(crate) struct Visit {
    pub(crate) client: Client,
    pub(crate) router: KeyspaceRouter,
}

/// Serves a connection until it ends. After `shutdown` it does so as soon as its calls are answered.
pub(crate) async fn serve(mut socket: Socket, visit: Visit, shutdown: CancellationToken) {
    let first = timeout(FIRST_BYTES_TIMEOUT, first_bytes(&mut socket));
    let Some(Ok(Ok(mut first))) = shutdown.run_until_cancelled(first).await else { return };
    let address = visit.client.address;
    let served = if first.starts_with(PREFACE) {
        http2::serve(socket, first.split_off(PREFACE.len()), visit, &shutdown).await
    } else {
        serve_http1(socket, first, visit, &shutdown).await.map_err(io::Error::other)
    };
    if let Err(error) = served {
        tracing::debug!(%address, %error, "a connection of the etcd API failed");
    }
}

/// Reads until it is known whether the client begins with the preface of HTTP/2.
async fn first_bytes(socket: &mut Socket) -> io::Result<BytesMut> {
    let mut first = BytesMut::new();
    while first.len() < PREFACE.len() && PREFACE.starts_with(&first) {
        if socket.read_buf(&mut first).await? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }
    Ok(first)
}

async fn serve_http1(
    socket: Socket,
    first: BytesMut,
    visit: Visit,
    shutdown: &CancellationToken,
) -> hyper::Result<()> {
    let (reader, writer) = tokio::io::split(socket);
    let socket = TokioIo::new(tokio::io::join(Cursor::new(first).chain(reader), writer));
    let service = service_fn(|request: Request<_>| {
        let answer = call::answer(&visit, request.map(Body::new));
        async { Ok::<_, Infallible>(answer.await) }
    });
    let mut connection = pin!(http1::Builder::new().serve_connection(socket, service));
    if let Some(served) = shutdown.run_until_cancelled(connection.as_mut()).await {
        return served;
    }
    connection.as_mut().graceful_shutdown();
    connection.await
}
