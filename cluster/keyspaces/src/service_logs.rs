//! Finds or creates the keyspace that holds the durable logs of services.

use std::sync::Arc;
use std::time::{Duration, Instant};

use onefold_admin::{CreateKeyspace, FindKeyspace, History, KeyspaceLimits, NewKeyspace};
use onefold_node_core::catalog::{Catalog, change};
use onefold_node_core::grants::RESERVED_NAME;
use onefold_services::Journals;
use onefold_transport::{CallError, Peers, RemoteCode};
use onefold_types::{GroupId, NodeId};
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
}

/// Finds the keyspace, and creates it when the first service needs it.
pub fn journals(node: NodeId, peers: Peers, catalog: watch::Receiver<Arc<Catalog>>) -> Journals {
    let logs = Arc::new(Logs { node, peers, catalog });
    Box::new(move || {
        let logs = Arc::clone(&logs);
        Box::pin(async move {
            logs.open().await.map_err(|error| {
                format!("the keyspace for the logs of durable services cannot be had: {error}")
            })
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
}
