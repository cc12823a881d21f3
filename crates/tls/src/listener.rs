//! A port whose connections come with their handshakes done.
//!
//! Handshakes run beside each other, and take none of the places of a port's clients. When there are too
//! many, the oldest gives way: who never finishes cannot keep out who does.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use rustix::process::{Resource, getrlimit};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::task::{AbortHandle, JoinSet};
use tokio::time::{Instant, sleep_until, timeout};

use crate::{Acceptor, Stream};

const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a handshake may take before it gives way to another.
const HANDSHAKE_GRACE: Duration = Duration::from_millis(500);
const HANDSHAKES_MAX: u64 = 4096;

/// Handshakes that all ports of the process may have under way. Each may have as many as are still free.
static ROOM: LazyLock<usize> = LazyLock::new(|| {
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
        Self { socket, acceptor, hint: HTTP_HINT.into(), handshakes: Mutex::default() }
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
    ///
    /// # Errors
    /// When the system cannot accept one now.
    pub async fn accept(&self) -> io::Result<(Stream, SocketAddr)> {
        let Some(acceptor) = &self.acceptor else {
            return self.next_socket().await.map(|(socket, client)| (socket.into(), client));
        };
        let Handshakes { tasks, begun } = &mut *self.handshakes.lock().await;
        loop {
            let is_full = begun.len() + UNDER_WAY.load(Ordering::Relaxed) >= *ROOM;
            let room_at = begun.front().filter(|_| is_full).map(|(at, _)| *at + HANDSHAKE_GRACE);
            let next = async {
                if let Some(at) = room_at.filter(|at| *at > Instant::now()) {
                    sleep_until(at).await;
                }
                self.next_socket().await
            };
            tokio::select! {
                biased;
                Some(ended) = tasks.join_next() => {
                    begun.retain(|(_, task)| !task.is_finished());
                    if let Ok(Some(connection)) = ended {
                        return Ok(connection);
                    }
                }
                next = next => {
                    let (socket, client) = next?;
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

    async fn next_socket(&self) -> io::Result<(TcpStream, SocketAddr)> {
        loop {
            let (socket, client) = self.socket.accept().await?;
            // Where this fails, the client is gone already.
            if socket.set_nodelay(true).is_ok() {
                return Ok((socket, client));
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
