//! The keyspace that holds the durable logs of services, reached from any node.

use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_admin::{CreateKeyspace, FindKeyspace, History, KeyspaceLimits, NewKeyspace};
use onefold_kv::{Kv, RemoteKv};
use onefold_node_core::catalog::{Catalog, change};
use onefold_node_core::grants::RESERVED_NAME;
use onefold_replica::LivenessMap;
use onefold_services::{Journals, LogKeyspace};
use onefold_transport::{CallError, Peers, RemoteCode};
use onefold_types::{GroupId, NodeId};
use parking_lot::Mutex;
use tokio::sync::watch;

/// How long finding or creating the keyspace may take.
const OPEN_TIMEOUT: Duration = Duration::from_secs(20);

/// Pause before it is looked for again.
const RETRY_PAUSE: Duration = Duration::from_millis(100);

/// Revisions of it that are kept: what a log gave up is of no use.
const REVISIONS: u64 = 1;

struct Logs {
    node: NodeId,
    peers: Peers,
    catalog: watch::Receiver<Arc<Catalog>>,
    lives: watch::Receiver<LivenessMap>,
    client: Mutex<Option<Client>>,
}

/// A client, and what it was made for.
struct Client {
    group: GroupId,
    addresses: Vec<String>,
    kv: Arc<dyn Kv>,
}

/// Finds the keyspace, and creates it when the first service needs it.
pub fn journals(
    node: NodeId,
    peers: Peers,
    catalog: watch::Receiver<Arc<Catalog>>,
    lives: watch::Receiver<LivenessMap>,
) -> Journals {
    let logs = Arc::new(Logs { node, peers, catalog, lives, client: Mutex::default() });
    Box::new(move || {
        let logs = Arc::clone(&logs);
        Box::pin(async move {
            let group = logs.open().await.map_err(|error| {
                format!("the keyspace for the logs of durable services cannot be had: {error}")
            })?;
            Ok(Arc::new(move || logs.client(group)) as LogKeyspace)
        })
    })
}

impl Logs {
    async fn open(&self) -> Result<GroupId, CallError> {
        let known = change::serving(&self.catalog.borrow(), RESERVED_NAME);
        if let Ok(group) = known {
            return Ok(group);
        }
        let (name, give_up) = (RESERVED_NAME.to_owned(), Instant::now() + OPEN_TIMEOUT);
        loop {
            match self.peers.ask::<FindKeyspace>(self.node, &name, OPEN_TIMEOUT).await {
                Ok(group) => return Ok(group),
                Err(error) if Instant::now() >= give_up => return Err(error),
                Err(error) if error.remote_code() == Some(RemoteCode::NotFound) => {
                    self.create().await?;
                }
                // Another node may be creating it.
                Err(error) => tracing::debug!("looking for the logs of services: {error}"),
            }
            tokio::time::sleep(RETRY_PAUSE).await;
        }
    }

    async fn create(&self) -> Result<(), CallError> {
        let history = Some(History::Revisions(REVISIONS));
        let limits = KeyspaceLimits { quota_bytes: Some(0), history };
        let new = NewKeyspace { name: RESERVED_NAME.to_owned(), port: None, limits };
        match self.peers.ask::<CreateKeyspace>(self.node, &new, OPEN_TIMEOUT).await {
            Err(CallError::Remote(error)) if error.code != RemoteCode::AlreadyExists => {
                Err(error.into())
            }
            _ => Ok(()),
        }
    }

    /// A client for the nodes that hold the keyspace now: other nodes do not pass a node's calls on.
    fn client(&self, group: GroupId) -> Arc<dyn Kv> {
        let addresses: Vec<String> =
            self.holders(group).into_iter().filter_map(|node| self.peers.address(node)).collect();
        let mut client = self.client.lock();
        client.take_if(|client| client.group != group || client.addresses != addresses);
        let client = client.get_or_insert_with(|| {
            let kv = Arc::new(RemoteKv::new(self.peers.clone(), group, addresses.clone()));
            Client { group, addresses, kv }
        });
        Arc::clone(&client.kv)
    }

    /// The nodes to ask: this one first, silent ones last. All of them while the catalog lags here.
    fn holders(&self, group: GroupId) -> Vec<NodeId> {
        let mut nodes: Vec<NodeId> = match self.catalog.borrow().of_group(group) {
            Some(record) => record.members.iter().copied().collect(),
            None => self.peers.addresses().into_keys().collect(),
        };
        let lives = self.lives.borrow();
        let is_down = |node: &NodeId| lives.get(node).is_some_and(|life| life.is_down);
        nodes.sort_by_key(|node| (is_down(node), *node != self.node));
        nodes
    }
}
