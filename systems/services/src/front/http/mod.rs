//! An HTTP connection: its requests go to their services one after the other.

mod answer;
mod forwarded;
mod handler;
mod idempotency;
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
use tokio::sync::watch;
use tokio::time::{Instant, sleep};

use super::{Limits, Peer, Port, Routes, close_gracefully, set_reset_on_close};
use session::Session;

/// Serves a client that speaks HTTP and has sent `first` already.
pub(super) async fn serve(
    port: &Port,
    routes: watch::Receiver<Routes>,
    client: Connection,
    peer: Peer,
    first: Bytes,
) {
    let session = Session::new(routes, peer);
    let client = StallGuard::new(client, port.front.limits().stall_time).beginning_with(first);
    let client = serve_requests(port, &session, client).await;
    let parted = async {
        if let Some(client) = client {
            close_gracefully(client).await;
        }
    };
    tokio::join!(parted, session.end());
}

/// Answers a client's requests until either side has enough. The client is left if it may still be reading.
async fn serve_requests(port: &Port, session: &Session, client: StallGuard) -> Option<Connection> {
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
            () = port.shutdown.cancelled() => {}
        }
    });
    let mut is_closing = false;
    // One timer for a connection's life, instead of one for each request.
    let request_time = port.front.limits().request_time;
    let mut alarm = pin!(sleep(request_time));
    let mut seen = 0;
    loop {
        tokio::select! {
            biased;
            outcome = &mut connection => {
                let client = connection.into_parts().io.into_inner().into_stream();
                if let Err(error) = outcome {
                    tracing::debug!(%error, "an HTTP connection to a service ended");
                    // A streamed answer broke off. In HTTP/1.0 a clean close would say that it is complete.
                    if error.is_user() {
                        set_reset_on_close(&client, true);
                        return None;
                    }
                }
                return Some(client);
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
