//! A port whose connections come with their handshakes done.
//!
//! Handshakes run beside each other, and take none of the places of a port's clients. When there are too
//! many, the oldest gives way: clients that never finish cannot keep out those that do.

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use onefold_types::Seldom;
use rustix::process::{Resource, getrlimit};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::{Acceptor, Stream};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a handshake may take before it gives way to another.
const HANDSHAKE_GRACE: Duration = Duration::from_millis(500);
const HANDSHAKES_MAX: u64 = 4096;

/// Pause after the system had no file descriptor or memory for a connection.
const ACCEPT_PAUSE: Duration = Duration::from_millis(100);

/// Handshakes that all ports of the process may have under way. Each may have as many as are still free.
static HANDSHAKES_IN_PROCESS_MAX: LazyLock<usize> = LazyLock::new(|| {
    let open_files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    (open_files / 8).min(HANDSHAKES_MAX) as usize
});
static UNDER_WAY: AtomicUsize = AtomicUsize::new(0);

const HTTP_HINT: &[u8] =
    b"HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain\r\n\r\n\
                           This port is encrypted; use https://.\n";

/// An open port.
pub struct Listener {
    socket: TcpListener,
    acceptor: Option<Acceptor>,
    hint: Arc<[u8]>,
    handshakes: Mutex<Handshakes>,
    not_accepted: Seldom,
}

#[derive(Default)]
struct Handshakes {
    tasks: JoinSet<Option<(Stream, SocketAddr)>>,
    /// The oldest first.
    begun: VecDeque<(Instant, AbortHandle)>,
}

impl From<TcpListener> for Listener {
    fn from(socket: TcpListener) -> Self {
        Self::new(socket, None)
    }
}

impl Listener {
    /// A port that is encrypted if there is an acceptor.
    pub fn new(socket: TcpListener, acceptor: Option<Acceptor>) -> Self {
        let (handshakes, not_accepted) = Default::default();
        Self { socket, acceptor, hint: HTTP_HINT.into(), handshakes, not_accepted }
    }

    /// The same with what a client without TLS is answered, where HTTP would mean nothing to it.
    #[must_use]
    pub fn with_hint(self, hint: &[u8]) -> Self {
        Self { hint: hint.into(), ..self }
    }

    /// The socket below, for its address and options.
    pub fn socket(&self) -> &TcpListener {
        &self.socket
    }

    /// The next connection, with `TCP_NODELAY`. Dropping the future loses none.
    pub async fn accept(&self) -> (Stream, SocketAddr) {
        let Some(acceptor) = &self.acceptor else {
            let (socket, client) = self.next_socket().await;
            return (socket.into(), client);
        };
        let Handshakes { tasks, begun } = &mut *self.handshakes.lock().await;
        loop {
            let is_full =
                begun.len() + UNDER_WAY.load(Ordering::Relaxed) >= *HANDSHAKES_IN_PROCESS_MAX;
            let free_at = begun.front().filter(|_| is_full).map(|(at, _)| *at + HANDSHAKE_GRACE);
            let next = async {
                if let Some(at) = free_at.filter(|at| *at > Instant::now()) {
                    sleep_until(at).await;
                }
                self.next_socket().await
            };
            tokio::select! {
                biased;
                Some(ended) = tasks.join_next() => {
                    begun.retain(|(_, task)| !task.is_finished());
                    if let Ok(Some(connection)) = ended {
                        return connection;
                    }
                }
                (socket, client) = next => {
                    if let Some((_, oldest)) = begun.pop_front_if(|_| is_full) {
                        oldest.abort();
                    }
                    let (acceptor, hint) = (acceptor.clone(), self.hint.clone());
                    let counted = Counted::new();
                    let task = tasks.spawn(async move {
                        let stream = timeout(HANDSHAKE_TIMEOUT, acceptor.accept(socket, &hint)).await;
                        drop(counted);
                        Some((stream.ok()??, client))
                    });
                    begun.push_back((Instant::now(), task));
                }
            }
        }
    }

    async fn next_socket(&self) -> (TcpStream, SocketAddr) {
        loop {
            match self.socket.accept().await {
                Ok((socket, client)) if socket.set_nodelay(true).is_ok() => {
                    return (socket, client);
                }
                // The client is gone already.
                Ok(_) => {}
                Err(error) => {
                    if self.not_accepted.is_due() {
                        let port = self.socket.local_addr().map_or(0, |address| address.port());
                        tracing::warn!(%error, port, "cannot accept connections; trying again");
                    }
                    sleep(ACCEPT_PAUSE).await;
                }
            }
        }
    }
}

/// One of those that are [`UNDER_WAY`].
struct Counted;

impl Counted {
    fn new() -> Self {
        UNDER_WAY.fetch_add(1, Ordering::Relaxed);
        Self
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        UNDER_WAY.fetch_sub(1, Ordering::Relaxed);
    }
}
