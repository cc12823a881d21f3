//! An HTTP connection: its requests go to the service one after the other, each as one message.

mod answer;
mod refusal;
mod request;
mod session;

use std::pin::pin;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use onefold_tls::{StallGuard, Stream as Connection};
use tokio::time::{Instant, sleep};
use tokio_util::sync::CancellationToken;

use super::{Limits, Port, close, close_gracefully};
use crate::Upstream;
use session::Session;

/// Serves a client that speaks HTTP and has sent `first` already.
pub(super) async fn serve(
    port: &Port,
    upstream: &dyn Upstream,
    client: Connection,
    first: Bytes,
    shutdown: &CancellationToken,
) {
    let session = Session::new(port, upstream);
    let client = StallGuard::new(client, port.limits().stall_time).beginning_with(first);
    let client = serve_requests(&session, client, shutdown).await;
    let parted = async {
        if let Some(client) = client {
            close_gracefully(client).await;
        }
    };
    tokio::join!(parted, close(upstream, session.end()));
}

/// Answers a client's requests until either side has enough. The client is left if it may still be reading.
async fn serve_requests(
    session: &Session<'_>,
    client: StallGuard,
    shutdown: &CancellationToken,
) -> Option<Connection> {
    let written = client.writes();
    let mut connection = http1::Builder::new()
        .header_read_timeout(None)
        .max_header_size(Limits::HEAD_BYTES_MAX)
        .serve_connection(TokioIo::new(client), service_fn(|request| session.answer(request)));
    let mut closing = pin!(async {
        tokio::select! {
            biased;
            error = session.release() => {
                tracing::debug!(%error, "a service does not know an HTTP connection any more");
            }
            () = shutdown.cancelled() => {}
        }
    });
    let mut is_closing = false;
    // One timer for a connection's life, instead of one for each request.
    let request_time = session.request_time();
    let mut alarm = pin!(sleep(request_time));
    let mut seen = 0;
    loop {
        tokio::select! {
            biased;
            outcome = &mut connection => {
                if let Err(error) = outcome {
                    tracing::debug!(%error, "an HTTP connection to a service ended");
                }
                return Some(connection.into_parts().io.into_inner().into_stream());
            }
            () = &mut closing, if !is_closing => {
                is_closing = true;
                std::pin::Pin::new(&mut connection).graceful_shutdown();
            }
            () = &mut alarm => {
                let now = written.load(Ordering::Relaxed);
                if now == seen && !session.is_busy() {
                    return None;
                }
                seen = now;
                alarm.as_mut().reset(Instant::now() + request_time);
            }
        }
    }
}
