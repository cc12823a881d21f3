//! Reaching an etcd API from the command line: the flags of its TLS, and finding that of a node.

use std::path::PathBuf;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use onefold_client::{Client, Members};
use onefold_mirror::endpoint::{EtcdEndpoint, connector};
use onefold_tls::{Connector, KeyFiles, Protocol};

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
    pub fn files(&self) -> Option<KeyFiles> {
        let trusted = Some(self.cacert.clone()?);
        Some(KeyFiles { own: self.cert.clone().zip(self.key.clone()), trusted })
    }
}

/// Connects to the etcd API of a node of the cluster, for a keyspace or the default one.
pub async fn of_cluster(
    client: &Client,
    tls: &TlsArgs,
    keyspace: Option<&str>,
    user: Option<&str>,
) -> anyhow::Result<EtcdEndpoint> {
    let of_flags = tls.files().as_ref().map(connector).transpose()?;
    let of_login = client.keys().map(|keys| Connector::new(Protocol::Grpc, keys)).transpose()?;
    let tls = of_flags.or(of_login);
    // Each node by itself: the owner of a keyspace may not see the status of the cluster.
    let Members { cluster, addresses } = client.members().await?;
    let find = async |peer: &String| {
        let status = client.at(Some(cluster), vec![peer.clone()])?.node_status().await?;
        anyhow::Ok(onefold_node::client_address(peer, &status.etcd))
    };
    let mut found: FuturesUnordered<_> = addresses.iter().map(find).collect();
    let mut refused = anyhow::anyhow!("no node of the cluster answers; see `onefold status`");
    while let Some(address) = found.next().await {
        let Ok(address) = address else { continue };
        match EtcdEndpoint::connect(&[address], tls.clone()).await {
            Ok(endpoint) => return Ok(endpoint.in_keyspace(keyspace)?.login(user).await?),
            Err(error) => refused = error.into(),
        }
    }
    Err(refused)
}
