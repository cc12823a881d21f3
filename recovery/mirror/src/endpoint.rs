//! A connection to an etcd, or to a node's etcd API.

use std::error::Error as _;
use std::io;
use std::time::Duration;

use hyper_util::rt::TokioIo;
use onefold_etcd::KEYSPACE_METADATA;
use onefold_etcd::proto::etcdserverpb::AuthenticateRequest;
use onefold_etcd::proto::etcdserverpb::auth_client::AuthClient;
use onefold_tls::{Connector, KeyFiles, Protocol};
use tokio::net::TcpStream;
use tonic::Request;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};

use crate::{Error, Result};

/// How long a connection may take to come about.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection that is silent for so long is asked whether it is there.
const KEEP_ALIVE: Duration = Duration::from_secs(10);

/// Most bytes of one message: a page of large values, or all events of a large revision.
pub const MESSAGE_BYTES_MAX: usize = 512 << 20;

/// Reads the files with which connections are encrypted.
///
/// # Errors
/// When they cannot be read or used.
pub fn connector(files: &KeyFiles) -> Result<Connector> {
    let keys = files.read().map_err(|error| Error::Refused(error.to_string()))?;
    Connector::new(Protocol::Grpc, &keys).map_err(|error| Error::Refused(error.to_string()))
}

/// The etcd API of some servers. Cheap to clone.
#[derive(Clone)]
pub struct EtcdEndpoint {
    /// The connection.
    pub channel: Channel,
    token: Option<MetadataValue<Ascii>>,
    /// The keyspace of a cluster of ours; none at an etcd, or for the default one.
    keyspace: Option<MetadataValue<Ascii>>,
}

impl EtcdEndpoint {
    /// Connects to one of these servers, given as `HOST:PORT` or as URLs.
    ///
    /// # Errors
    /// When none answers.
    pub async fn connect(addresses: &[String], tls: Option<Connector>) -> Result<Self> {
        let mut refused =
            Error::Refused("no address of an etcd was given; give one as HOST:PORT".to_owned());
        for address in addresses {
            match connect(address, tls.clone()).await {
                Ok(channel) => return Ok(Self { channel, token: None, keyspace: None }),
                Err(error) => refused = error,
            }
        }
        Err(refused)
    }

    /// The same for a keyspace of a cluster of ours, or for its default one.
    ///
    /// # Errors
    /// When no keyspace can have that name.
    pub fn in_keyspace(self, name: Option<&str>) -> Result<Self> {
        let keyspace = name.map(str::parse).transpose();
        let keyspace =
            keyspace.map_err(|_| Error::Refused("that is no name of a keyspace".to_owned()))?;
        Ok(Self { keyspace, ..self })
    }

    /// A request of this user to this keyspace.
    pub fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(token) = &self.token {
            request.metadata_mut().insert("token", token.clone());
        }
        if let Some(keyspace) = &self.keyspace {
            request.metadata_mut().insert(KEYSPACE_METADATA, keyspace.clone());
        }
        request
    }

    /// The same as a user, if there is one, given as `NAME:PASSWORD`.
    ///
    /// # Errors
    /// When the server refuses that user.
    pub async fn login(mut self, user: Option<&str>) -> Result<Self> {
        let Some(user) = user else { return Ok(self) };
        let Some((name, password)) = user.split_once(':') else {
            return Err(Error::Source("--user lacks a colon; write NAME:PASSWORD".to_owned()));
        };
        let request = AuthenticateRequest { name: name.to_owned(), password: password.to_owned() };
        let answer = AuthClient::new(self.channel.clone())
            .authenticate(self.request(request))
            .await
            .map_err(|status| status_error(&status))?;
        let token = answer.into_inner().token;
        self.token = Some(
            token
                .parse()
                .map_err(|_| Error::Source("the server's token is not text".to_owned()))?,
        );
        Ok(self)
    }
}

async fn connect(address: &str, tls: Option<Connector>) -> Result<Channel> {
    let scheme = if tls.is_some() { "https://" } else { "http://" };
    let bare = address.strip_prefix(scheme).unwrap_or(address).to_owned();
    if bare.contains("://") {
        return Err(Error::Source(format!(
            "{address} needs https:// with --cacert, or http:// without"
        )));
    }
    let url = format!("{scheme}{bare}");
    let endpoint = Endpoint::from_shared(url)
        .map_err(|_| {
            Error::Refused(format!("{address:?} is not an address; write it as HOST:PORT"))
        })?
        .connect_timeout(CONNECT_TIMEOUT)
        .http2_keep_alive_interval(KEEP_ALIVE)
        .keep_alive_timeout(KEEP_ALIVE);
    let channel = match tls {
        None => endpoint.connect().await,
        Some(tls) => {
            endpoint
                .connect_with_connector(tower::service_fn(move |_| dial(tls.clone(), bare.clone())))
                .await
        }
    };
    channel.map_err(|error| {
        let causes = Vec::from_iter(std::iter::successors(error.source(), |&cause| cause.source()));
        let is_tls = |cause: &io::Error| cause.kind() == io::ErrorKind::InvalidData;
        let is_explained = causes.iter().any(|cause| cause.downcast_ref().is_some_and(is_tls));
        let hint = if is_explained { "" } else { "; is it running?" };
        let reason = causes.last().map_or_else(|| error.to_string(), ToString::to_string);
        Error::Source(format!("cannot connect to the etcd at {address}: {reason}{hint}"))
    })
}

async fn dial(tls: Connector, address: String) -> io::Result<TokioIo<onefold_tls::Stream>> {
    let socket = TcpStream::connect(address.trim_end_matches('/')).await?;
    socket.set_nodelay(true)?;
    let explained = |error| {
        onefold_tls::explain(&error)
            .map_or(error, |text| io::Error::new(io::ErrorKind::InvalidData, text))
    };
    tls.connect(&address, socket).await.map(TokioIo::new).map_err(explained)
}

/// What a server answered instead.
pub fn status_error(status: &tonic::Status) -> Error {
    Error::Source(describe_status("server", status))
}

/// The same as text. A server that refuses TLS, or its lack, shows it only by breaking the first call.
pub(crate) fn describe_status(who: &str, status: &tonic::Status) -> String {
    match std::iter::successors(status.source(), |&cause| cause.source()).last() {
        Some(cause) => format!(
            "the connection to the {who} broke ({cause}); if it is encrypted, give --cacert, and \
             a --cert and --key that it trusts"
        ),
        None => format!("the {who} says: {} ({:?})", status.message(), status.code()),
    }
}
