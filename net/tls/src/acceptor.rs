//! The server's half of a handshake.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, PoisonError, RwLock};
use std::{fmt, io};

use rustls::ServerConfig;
use rustls::server::NoServerSessionStorage;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsAcceptor;

use crate::keys::PROVIDER;
use crate::stream::buffered;
use crate::verifiers::ClientVerifier;
use crate::{Keys, Protocol, Stream, Subject, TlsError, explain};

/// The first byte of every TLS connection.
const HANDSHAKE: u8 = 0x16;

/// Most bytes that are read of a client who was refused.
const REFUSED_BYTES_MAX: u64 = 64 << 10;

/// Knows which of the certificates that verify are still valid. What their holders may do is not decided here.
pub trait Authenticator: fmt::Debug + Send + Sync {
    /// The subject with the role that it has now, and what ends its connection; none if it was revoked.
    fn authenticate(&self, subject: &Subject) -> Option<(Subject, Revocation)>;

    /// Reports a failed handshake at that port.
    fn refused(&self, client: SocketAddr, port: u16, reason: &str);
}

/// Ends a connection from outside. Clones share their state.
#[derive(Clone, Debug, Default)]
pub struct Revocation(Arc<AtomicBool>);

impl Revocation {
    /// Fails every further read and write of the connection.
    pub fn revoke(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    /// Whether this is the last clone, so that the connection is gone.
    pub fn is_unused(&self) -> bool {
        Arc::strong_count(&self.0) == 1
    }

    pub(crate) fn check(&self) -> io::Result<()> {
        if self.0.load(Ordering::Relaxed) {
            Err(io::ErrorKind::PermissionDenied.into())
        } else {
            Ok(())
        }
    }
}

/// How a port is encrypted. Clones share their keys.
#[derive(Clone)]
pub struct Acceptor {
    config: Arc<RwLock<Arc<ServerConfig>>>,
    protocol: Protocol,
    authenticator: Arc<dyn Authenticator>,
}

impl Acceptor {
    /// A server with these keys.
    ///
    /// # Errors
    /// When they have no certificate, or an authority cannot be used.
    pub fn new(
        protocol: Protocol,
        keys: &Keys,
        authenticator: Arc<dyn Authenticator>,
    ) -> Result<Self, TlsError> {
        Ok(Self {
            config: Arc::new(config(protocol, keys, &authenticator)?.into()),
            protocol,
            authenticator,
        })
    }

    /// Uses other keys for the connections to come.
    ///
    /// # Errors
    /// As [`new`](Self::new); the former keys stay then.
    pub fn replace(&self, keys: &Keys) -> Result<(), TlsError> {
        let new = config(self.protocol, keys, &self.authenticator)?;
        *self.config.write().unwrap_or_else(PoisonError::into_inner) = new;
        Ok(())
    }

    /// Takes as long as the client likes. One that speaks no TLS is sent `hint`.
    pub(crate) async fn accept(&self, socket: TcpStream, hint: &[u8]) -> Option<Stream> {
        let (client, port) = (socket.peer_addr().ok()?, socket.local_addr().ok()?.port());
        let mut first = [0];
        socket.peek(&mut first).await.ok().filter(|count| *count > 0)?;
        if first != [HANDSHAKE] {
            self.authenticator.refused(client, port, "it does not speak TLS");
            close_gracefully(socket, hint).await;
            return None;
        }
        let current = self.config.read().unwrap_or_else(PoisonError::into_inner).clone();
        let acceptor = TlsAcceptor::from(current);
        match acceptor.accept(buffered(socket)).into_fallible().await {
            Ok(tls) => Stream::encrypted(tls.into())
                .authenticated(|it| self.authenticator.authenticate(it)),
            Err((error, socket)) => {
                self.authenticator.refused(client, port, &explain(&error)?);
                close_gracefully(socket, &[]).await;
                None
            }
        }
    }
}

/// Closing with unread bytes would reset the connection, and take the reason along.
async fn close_gracefully(mut socket: impl AsyncRead + AsyncWrite + Unpin, last_words: &[u8]) {
    if socket.write_all(last_words).await.is_ok() && socket.shutdown().await.is_ok() {
        drop(tokio::io::copy(&mut socket.take(REFUSED_BYTES_MAX), &mut tokio::io::sink()).await);
    }
}

fn config(
    protocol: Protocol,
    keys: &Keys,
    authenticator: &Arc<dyn Authenticator>,
) -> Result<Arc<ServerConfig>, TlsError> {
    let builder = ServerConfig::builder_with_provider(PROVIDER.clone())
        .with_protocol_versions(protocol.versions())?;
    let roots = keys.roots()?;
    let builder = if roots.is_empty() || protocol == Protocol::Web {
        builder.with_no_client_auth()
    } else {
        builder.with_client_cert_verifier(Arc::new(ClientVerifier {
            hints: roots.subjects(),
            roots,
            protocol,
            authenticator: authenticator.clone(),
        }))
    };
    let mut config =
        builder.with_cert_resolver(keys.own().ok_or(TlsError::Missing("certificate"))?);
    config.alpn_protocols = protocol.alpn();
    if protocol != Protocol::Web {
        // A resumed session would outlive the client's certificate.
        config.session_storage = Arc::new(NoServerSessionStorage {});
        config.send_tls13_tickets = 0;
    }
    Ok(Arc::new(config))
}

impl fmt::Debug for Acceptor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Acceptor").field(&self.protocol).finish()
    }
}
