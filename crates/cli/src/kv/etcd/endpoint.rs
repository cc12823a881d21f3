//! A connection to an etcd, or to a node's etcd API.

use std::path::PathBuf;
use std::time::Duration;

use anyhow::{Context, bail, ensure};
use hyper_util::rt::TokioIo;
use onefold_client::Client;
use onefold_etcd::KEYSPACE_METADATA;
use onefold_etcd::proto::etcdserverpb::AuthenticateRequest;
use onefold_etcd::proto::etcdserverpb::auth_client::AuthClient;
use onefold_tls::{Connector, KeyFiles, Protocol};
use tokio::net::TcpStream;
use tonic::Request;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::{Channel, Endpoint};

/// How long a connection may take to come about.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);

/// A connection that is silent for so long is asked whether it is there.
const KEEP_ALIVE: Duration = Duration::from_secs(10);

/// Most bytes of one message: a page of large values, or all events of a large revision.
pub const MESSAGE_BYTES_MAX: usize = 512 << 20;

/// How an encrypted etcd API is reached, with the flags of `etcdctl`.
#[derive(clap::Args)]
pub struct TlsArgs {
    /// The authority of the etcd API's certificate.
    #[arg(long, value_name = "FILE")]
    cacert: Option<PathBuf>,
    /// The certificate to show there.
    #[arg(long, value_name = "FILE", requires_all = ["cacert", "key"])]
    cert: Option<PathBuf>,
    /// Its key.
    #[arg(long, value_name = "FILE", requires = "cert")]
    key: Option<PathBuf>,
}

impl TlsArgs {
    /// Nothing without the flags.
    pub fn connector(&self) -> anyhow::Result<Option<Connector>> {
        if self.cacert.is_none() {
            return Ok(None);
        }
        let files =
            KeyFiles { own: self.cert.clone().zip(self.key.clone()), trusted: self.cacert.clone() };
        Ok(Some(Connector::new(Protocol::Grpc, &files.read()?)?))
    }
}

/// The etcd API of some servers. Cheap to clone.
#[derive(Clone)]
pub struct EtcdEndpoint {
    pub channel: Channel,
    token: Option<MetadataValue<Ascii>>,
    /// The keyspace of a cluster of ours; none at an etcd, or for the default one.
    keyspace: Option<MetadataValue<Ascii>>,
}

impl EtcdEndpoint {
    /// Connects to one of these servers, given as `HOST:PORT` or as URLs; as a user, if
    /// there is one, given as `NAME:PASSWORD`.
    pub async fn connect(
        addresses: &[String],
        tls: Option<Connector>,
        user: Option<&str>,
    ) -> anyhow::Result<Self> {
        Self::connect_to(addresses, tls, None, user).await
    }

    async fn connect_to(
        addresses: &[String],
        tls: Option<Connector>,
        keyspace: Option<MetadataValue<Ascii>>,
        user: Option<&str>,
    ) -> anyhow::Result<Self> {
        let mut refused = anyhow::anyhow!("no address of an etcd was given; give one as HOST:PORT");
        for address in addresses {
            match connect(address, tls.clone()).await {
                Ok(channel) => {
                    return Self { channel, token: None, keyspace }.login(user).await;
                }
                Err(error) => refused = error,
            }
        }
        Err(refused)
    }

    /// Connects to the etcd API of a node of the cluster, for a keyspace or the default one.
    pub async fn of_cluster(
        client: &Client,
        tls: Option<Connector>,
        keyspace: Option<&str>,
        user: Option<&str>,
    ) -> anyhow::Result<Self> {
        let keyspace = keyspace.map(str::parse).transpose().context("no name of a keyspace")?;
        let nodes = client.status().await?.nodes;
        let addresses: Vec<String> = nodes
            .into_iter()
            .filter_map(|node| {
                Some(onefold_node::client_address(&node.address, &node.status?.etcd))
            })
            .collect();
        ensure!(!addresses.is_empty(), "no node of the cluster answers; see `onefold status`");
        let of_login =
            client.keys().map(|keys| Connector::new(Protocol::Grpc, keys)).transpose()?;
        Self::connect_to(&addresses, tls.or(of_login), keyspace, user).await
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

    async fn login(mut self, user: Option<&str>) -> anyhow::Result<Self> {
        let Some(user) = user else { return Ok(self) };
        let Some((name, password)) = user.split_once(':') else {
            bail!("--user lacks a colon; write NAME:PASSWORD");
        };
        let request = AuthenticateRequest { name: name.to_owned(), password: password.to_owned() };
        let answer = AuthClient::new(self.channel.clone())
            .authenticate(self.request(request))
            .await
            .map_err(|status| told(&status))?;
        let token = answer.into_inner().token;
        self.token = Some(token.parse().context("the server's token is no text")?);
        Ok(self)
    }
}

async fn connect(address: &str, tls: Option<Connector>) -> anyhow::Result<Channel> {
    let scheme = if tls.is_some() { "https://" } else { "http://" };
    let bare = address.strip_prefix(scheme).unwrap_or(address).to_owned();
    ensure!(!bare.contains("://"), "{address} needs https:// with --cacert, or http:// without");
    let url = format!("{scheme}{bare}");
    let endpoint = Endpoint::from_shared(url)
        .with_context(|| format!("{address:?} is no address; write it as HOST:PORT"))?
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
        let cause = anyhow::Error::new(error).root_cause().to_string();
        anyhow::anyhow!("cannot connect to the etcd at {address}: {cause}; is it running?")
    })
}

async fn dial(tls: Connector, address: String) -> std::io::Result<TokioIo<onefold_tls::Stream>> {
    let socket = TcpStream::connect(address.trim_end_matches('/')).await?;
    socket.set_nodelay(true)?;
    let explained = |error| onefold_tls::explain(&error).map_or(error, std::io::Error::other);
    tls.connect(&address, socket).await.map(TokioIo::new).map_err(explained)
}

/// What a server answered instead.
pub fn told(status: &tonic::Status) -> anyhow::Error {
    anyhow::anyhow!("the server says: {} ({:?})", status.message(), status.code())
}
