//! A server for one test. With `ONEFOLD_TEST_THROUGH=relay` it runs on a node without a replica.

use std::net::SocketAddr;
use std::sync::Arc;

use futures::future::BoxFuture;
use onefold_files::VersionedFiles;
use onefold_files::testing::MemoryFiles;
use onefold_kv::testing::is_through_relay;
use onefold_s3::{AccessKeys, Account, Config, KeysUnavailable, Secret, serve};
use tokio::net::TcpListener;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::client::Client;
use crate::relay::Nodes;

pub(crate) const ACCESS_KEY: &str = "onefold";
pub(crate) const SECRET_KEY: &str = "onefold-secret";

/// What the key `reader` may do.
const READER: &str = r#"{"Version":"2012-10-17","Statement":[{"Effect":"Allow",
    "Action":["s3:Get*","s3:List*"],"Resource":["arn:aws:s3:::bucket","arn:aws:s3:::bucket/*"]}]}"#;

struct Keys;

impl AccessKeys for Keys {
    fn secret<'a>(
        &'a self,
        access_key: &'a str,
    ) -> BoxFuture<'a, Result<Option<Secret>, KeysUnavailable>> {
        Box::pin(async move {
            match access_key {
                ACCESS_KEY => Ok(Some(Secret::new(SECRET_KEY, true))),
                "remote" => Ok(Some(Secret::new(SECRET_KEY, false))),
                "reader" => {
                    Ok(Some(Secret::new(SECRET_KEY, true).with_policy(Some(READER.to_owned()))))
                }
                "anna" | "otto" => {
                    let account = Account::named(access_key).unwrap();
                    Ok(Some(Secret::new(SECRET_KEY, true).with_account(account)))
                }
                "broken" => Err(KeysUnavailable { reason: "no leader".to_owned() }),
                _ => Ok(None),
            }
        })
    }

    fn accounts(&self) -> BoxFuture<'_, Result<Vec<Account>, KeysUnavailable>> {
        Box::pin(
            async move { Ok(["anna", "otto"].map(|name| Account::named(name).unwrap()).into()) },
        )
    }
}

pub(crate) struct Server {
    pub(crate) address: SocketAddr,
    pub(crate) files: Arc<dyn VersionedFiles>,
    shutdown: DropGuard,
    _nodes: Option<Nodes>,
}

impl Server {
    pub(crate) async fn start() -> Self {
        Self::start_with(Config::default()).await
    }

    /// Shuts the gateway down, and leaves the nodes behind it running.
    pub(crate) fn shut_down(&self) {
        self.shutdown.token().cancel();
    }

    pub(crate) async fn start_with_bucket() -> (Self, Client) {
        let server = Self::start().await;
        let client = server.with_bucket().await;
        (server, client)
    }

    pub(crate) async fn start_with(config: Config) -> Self {
        Self::start_on(config, is_through_relay()).await
    }

    /// On real nodes, or else on files in memory.
    pub(crate) async fn start_on(config: Config, has_nodes: bool) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let shutdown = CancellationToken::new();
        let nodes = if has_nodes { Some(Box::pin(Nodes::start()).await) } else { None };
        let in_memory = || -> Arc<dyn VersionedFiles> { Arc::new(MemoryFiles::new()) };
        let files = nodes.as_ref().map_or_else(in_memory, Nodes::files);
        let served = nodes.as_ref().map_or_else(|| Arc::clone(&files), Nodes::for_gateway);
        tokio::spawn(serve(listener.into(), served, Arc::new(Keys), config, shutdown.clone()));
        Self { address, files, shutdown: shutdown.drop_guard(), _nodes: nodes }
    }

    pub(crate) fn client(&self) -> Client {
        Client::new(self.address, ACCESS_KEY, SECRET_KEY)
    }

    /// A client of the account with this name.
    pub(crate) fn client_of(&self, account: &str) -> Client {
        Client::new(self.address, account, SECRET_KEY)
    }

    /// A client and an empty bucket named `bucket`.
    pub(crate) async fn with_bucket(&self) -> Client {
        let client = self.client();
        assert_eq!(client.put("/bucket", b"").await.status, 200);
        client
    }
}
