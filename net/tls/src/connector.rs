//! The client's half of a handshake.

use std::sync::{Arc, PoisonError, RwLock};
use std::{fmt, io};

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ConfigBuilder, WantsVerifier};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use crate::keys::PROVIDER;
use crate::stream::buffered;
use crate::verifiers::Pinned;
use crate::{Keys, Protocol, Stream, TlsError, Token};

/// How connections to others are encrypted. Clones share their keys.
#[derive(Clone)]
pub struct Connector {
    current: Arc<RwLock<Current>>,
    protocol: Protocol,
}

#[derive(Clone)]
struct Current {
    config: Arc<ClientConfig>,
    /// What that was made of, if it came from files.
    renewable: Option<Keys>,
}

impl Current {
    fn new(protocol: Protocol, keys: &Keys) -> Result<Self, TlsError> {
        let renewable = keys.origin.is_some().then(|| keys.clone());
        Ok(Self { config: config(protocol, keys)?, renewable })
    }
}

impl Connector {
    /// A client with these keys. If they came from files, it reads those again for each connection, so
    /// that a program can run for longer than its first certificate lasts.
    ///
    /// # Errors
    /// When an authority cannot be used.
    pub fn new(protocol: Protocol, keys: &Keys) -> Result<Self, TlsError> {
        Ok(Self { current: Arc::new(Current::new(protocol, keys)?.into()), protocol })
    }

    /// A client without a certificate, which believes only nodes of the token's cluster.
    pub fn invited(token: &Token) -> Self {
        let (protocol, pinned) = (Protocol::Peer, Arc::new(Pinned(token.authority)));
        let config = builder(protocol)
            .dangerous()
            .with_custom_certificate_verifier(pinned)
            .with_no_client_auth();
        let current = Current { config: Arc::new(config), renewable: None };
        Self { current: Arc::new(current.into()), protocol }
    }

    /// Uses other keys for the connections to come.
    ///
    /// # Errors
    /// As [`new`](Self::new); the former keys stay then.
    pub fn replace(&self, keys: &Keys) -> Result<(), TlsError> {
        let new = Current::new(self.protocol, keys)?;
        *self.current.write().unwrap_or_else(PoisonError::into_inner) = new;
        Ok(())
    }

    fn current(&self) -> Current {
        self.current.read().unwrap_or_else(PoisonError::into_inner).clone()
    }

    async fn renewed_config(&self) -> Arc<ClientConfig> {
        let Current { config, renewable } = self.current();
        let Some(former) = renewable else { return config };
        let read = move || former.read_again().filter(|now| *now != former);
        match tokio::task::spawn_blocking(read).await {
            Ok(Some(keys)) if self.replace(&keys).is_ok() => self.current().config,
            _ => config,
        }
    }

    /// Encrypts a connection to the server that is known as `address`, `HOST:PORT`. Has no timeout.
    ///
    /// # Errors
    /// See [`explain`](crate::explain). A server's refusal of this client may come only with the first read.
    pub async fn connect(&self, address: &str, socket: TcpStream) -> io::Result<Stream> {
        let name = server_name(address)?;
        let connector = TlsConnector::from(self.renewed_config().await);
        match connector.connect(name, buffered(socket)).await {
            Ok(tls) => Ok(Stream::encrypted(tls.into())),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Err(io::Error::new(
                error.kind(),
                "it hung up at the TLS handshake, so it may not be encrypted",
            )),
            Err(error) => Err(error),
        }
    }
}

fn builder(protocol: Protocol) -> ConfigBuilder<ClientConfig, WantsVerifier> {
    ClientConfig::builder_with_provider(PROVIDER.clone())
        .with_protocol_versions(protocol.versions())
        .expect("the provider has cipher suites for each version")
}

fn config(protocol: Protocol, keys: &Keys) -> Result<Arc<ClientConfig>, TlsError> {
    let builder = builder(protocol).with_root_certificates(keys.roots()?);
    let mut config = match keys.own() {
        Some(own) => builder.with_client_cert_resolver(own),
        None => builder.with_no_client_auth(),
    };
    config.alpn_protocols = protocol.alpn();
    // Only servers fall back to HTTP/1.1.
    config.alpn_protocols.truncate(1);
    Ok(Arc::new(config))
}

impl fmt::Debug for Connector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Connector").field(&self.protocol).finish()
    }
}

/// The name that a server at `HOST:PORT` has to prove.
pub(crate) fn server_name(address: &str) -> io::Result<ServerName<'static>> {
    ServerName::try_from(onefold_types::address::bare_host(address).to_owned())
        .map_err(io::Error::other)
}
