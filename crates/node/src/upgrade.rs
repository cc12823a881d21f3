//! The cluster's level. Until it is raised, nodes write nothing that the release before cannot read.
//!
//! A new cluster raises it by itself; in an older one an administrator does, when there shall be no way back.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures::future::join_all;
use onefold_admin::{FinishUpgrade, GetLevel, GetUpgrade, LEVEL, Upgrade};
use onefold_kv::{Kv, KvError, PutRequest, RangeRequest};
use onefold_transport::{CallError, RemoteCode, RemoteError, Router};
use tokio::sync::watch;

use crate::admin::STATUS_TIMEOUT;
use crate::folder::Folder;
use crate::node::Node;

const KEY: &str = "cluster/level";
/// Of clusters and builds that do not know of levels.
const FIRST_LEVEL: u32 = 1;
const LOOK_INTERVAL: Duration = Duration::from_millis(200);

/// What a node knows of it.
pub(crate) struct Level {
    /// It never falls.
    seen: AtomicU32,
    /// Whether this process founded the cluster.
    is_founding: bool,
    /// Whether it is that of this build; nothing until the cluster has told.
    pub(crate) is_raised: watch::Sender<Option<bool>>,
}

impl Level {
    pub(crate) fn new(is_founding: bool) -> Self {
        Self { seen: FIRST_LEVEL.into(), is_founding, is_raised: watch::Sender::new(None) }
    }
}

pub(crate) fn register(node: &Arc<Node>, router: &mut Router) {
    router.answer(GetUpgrade, node, async |node, ()| status(&node).await);
    router.answer(FinishUpgrade, node, async |node, ()| {
        let finished = finish(&node).await?;
        // What the caller does next may go to any node.
        tokio::time::sleep(2 * LOOK_INTERVAL).await;
        Ok(finished)
    });
}

fn unavailable(error: KvError) -> RemoteError {
    RemoteError::new(RemoteCode::Unavailable, error.to_string())
}

/// What the cluster uses.
pub(crate) async fn level(node: &Node, serializable: bool) -> Result<u32, RemoteError> {
    if node.level.seen.load(Ordering::Relaxed) < LEVEL {
        let found = node
            .system
            .range(RangeRequest { serializable, ..RangeRequest::key(KEY) })
            .await
            .map_err(unavailable)?;
        let stored = found.kvs.first().and_then(|it| str::from_utf8(&it.value).ok()?.parse().ok());
        node.level.seen.fetch_max(stored.unwrap_or(FIRST_LEVEL), Ordering::Relaxed);
    }
    Ok(node.level.seen.load(Ordering::Relaxed))
}

/// The level of a build, by its answer to [`GetLevel`].
pub(crate) fn told(answer: Result<u32, CallError>) -> Result<u32, CallError> {
    match answer {
        Err(error) if error.remote_code() == Some(RemoteCode::Unsupported) => Ok(FIRST_LEVEL),
        answer => answer,
    }
}

async fn status(node: &Node) -> Result<Upgrade, RemoteError> {
    let (level, registry) = (level(node, false).await?, node.registry.get());
    let ask = |id| async move {
        (
            id,
            if id == node.id {
                Some(LEVEL)
            } else {
                told(node.peers.ask::<GetLevel>(id, &(), STATUS_TIMEOUT).await).ok()
            },
        )
    };
    Ok(Upgrade {
        level,
        nodes: join_all(registry.members().map(|it| ask(it.id))).await.into_iter().collect(),
    })
}

async fn finish(node: &Node) -> Result<Upgrade, RemoteError> {
    let status = status(node).await?;
    if status.level >= LEVEL {
        return Ok(status);
    }
    if let Some((id, level)) = status.nodes.iter().find(|(_, level)| **level < Some(LEVEL)) {
        let reason = level
            .map_or("does not answer; start or remove it", |_| "runs an older release; upgrade it");
        return Err(RemoteError::new(RemoteCode::Conflict, format!("node {id} {reason} first")));
    }
    node.system.put(PutRequest::new(KEY, LEVEL.to_string())).await.map_err(unavailable)?;
    Ok(Upgrade { level: LEVEL, ..status })
}

async fn is_reached(node: &Node, serializable: bool) -> Result<bool, RemoteError> {
    let is_reached = level(node, serializable).await? >= LEVEL
        || node.level.is_founding && finish(node).await.is_ok();
    // A replica that lags may not have heard of it.
    if is_reached || !serializable {
        node.level.is_raised.send_modify(|known| *known = (*known).max(Some(is_reached)));
    }
    Ok(is_reached)
}

/// Refuses something that needs the level of this build.
pub(crate) async fn require(node: &Node, what: &str) -> Result<(), RemoteError> {
    if is_reached(node, false).await? {
        return Ok(());
    }
    let reason = format!(
        "{what} is off, so that nodes can go back to the release before; when all are upgraded, run `onefold upgrade finish`"
    );
    Err(RemoteError::new(RemoteCode::Conflict, reason))
}

/// Asks this node's replica; and the leader, until that has answered once.
async fn look(node: &Node) -> Result<bool, RemoteError> {
    let is_told = node.level.is_raised.borrow().is_some();
    Ok(is_reached(node, true).await? || !is_told && is_reached(node, false).await?)
}

/// Closes the data folder to older builds once the level is raised. Never ends.
pub(crate) async fn follow(node: &Node) {
    while !(look(node).await.unwrap_or_default()
        && node.write_folder(Folder::raise_format).await.is_ok())
    {
        tokio::time::sleep(LOOK_INTERVAL).await;
    }
    std::future::pending().await
}
