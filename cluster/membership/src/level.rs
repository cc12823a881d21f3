//! The cluster's level. Until it is raised, nodes write nothing that the release before cannot read.
//!
//! A new cluster raises it by itself; in an older one an administrator does, when there shall be no way back.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};
use std::time::Duration;

use futures::future::{BoxFuture, join_all};
use onefold_admin::{FinishUpgrade, GetLevel, GetUpgrade, LEVEL, LEVEL_2, Upgrade};
use onefold_data_dir::SharedDataDir;
use onefold_kv::{Kv, KvError, RangeRequest, RoutedKv};
use onefold_node_core::registry::NodeRecord;
use onefold_records::Consistency::{self, Linearizable, Serializable};
use onefold_records::encoding::{Encoding, Text};
use onefold_records::schema;
use onefold_transport::{CallError, Peers, RemoteCode, RemoteError, Router};
use onefold_types::{Feature, NodeId};
use onefold_worker::Worker;
use tokio::sync::watch;

use crate::damaged::DamagedRecord;
use crate::records::WatchedRecords;

/// How long another node may take to report its status or its level.
pub const STATUS_TIMEOUT: Duration = Duration::from_secs(2);

/// Of clusters and builds that do not know of levels.
const FIRST_LEVEL: u32 = 1;
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// What else an administrator's `upgrade finish` depends on than the cluster's own nodes.
pub trait UpgradeGuard: Send + Sync {
    /// Is asked just before the level rises, and refuses that with an error.
    fn check(&self) -> BoxFuture<'_, Result<(), RemoteError>>;
}

/// What a node knows of the cluster's level. Cheap to clone; clones share that knowledge.
#[derive(Clone)]
pub struct Level {
    node: NodeId,
    peers: Peers,
    system: RoutedKv,
    registry: Arc<WatchedRecords<NodeRecord>>,
    /// It never falls.
    seen: Arc<AtomicU32>,
    /// Whether this process founded the cluster.
    is_founding: bool,
    known: watch::Sender<Option<u32>>,
}

impl Level {
    pub(crate) fn new(
        node: NodeId,
        peers: Peers,
        system: RoutedKv,
        registry: Arc<WatchedRecords<NodeRecord>>,
        is_founding: bool,
    ) -> Self {
        let (seen, known) = (Arc::new(FIRST_LEVEL.into()), watch::Sender::new(None));
        Self { node, peers, system, registry, seen, is_founding, known }
    }

    /// Answers `onefold upgrade`.
    pub fn register(&self, guard: Arc<dyn UpgradeGuard>, router: &mut Router) {
        router.answer(GetUpgrade, self, async |level, ()| level.status().await);
        router.answer(FinishUpgrade, self, move |level: Self, ()| level.finish(guard.clone()));
    }

    async fn finish(self, guard: Arc<dyn UpgradeGuard>) -> Result<Upgrade, RemoteError> {
        let finished = self.raise(Some(guard)).await?;
        // What the caller does next may go to any node.
        tokio::time::sleep(2 * POLL_INTERVAL).await;
        Ok(finished)
    }

    /// Whether the cluster's level has a feature, as far as this node has heard.
    pub fn has(&self, feature: Feature) -> bool {
        feature.is_in(self.seen.load(Ordering::Relaxed))
    }

    /// The same after asking the leader, if this node has not heard so yet.
    pub async fn confirm(&self, feature: Feature) -> bool {
        self.has(feature)
            || Box::pin(self.refresh(Linearizable)).await.is_ok_and(|level| feature.is_in(level))
    }

    /// The level as far as this node has heard; none until the leader has answered once.
    pub fn known(&self) -> watch::Receiver<Option<u32>> {
        self.known.subscribe()
    }

    /// Waits until this node has heard that the cluster's level has a feature.
    pub async fn until_has(&self, feature: Feature) {
        let has_feature = |level: &Option<u32>| level.is_some_and(|level| feature.is_in(level));
        self.known().wait_for(has_feature).await.expect("the sender lives as long as `self`");
    }

    /// The level that the cluster uses.
    ///
    /// # Errors
    /// When the system keyspace does not answer; `Corrupt` when the record of the level is damaged.
    pub async fn current(&self, consistency: Consistency) -> Result<u32, RemoteError> {
        if self.seen.load(Ordering::Relaxed) < LEVEL {
            let request = consistency.of(RangeRequest::key(schema::LEVEL.key));
            let found = self.system.range(request).await.map_err(unavailable)?;
            if let Some(record) = found.kvs.first() {
                self.seen.fetch_max(parse_level(&record.value)?, Ordering::Relaxed);
            }
        }
        Ok(self.seen.load(Ordering::Relaxed))
    }

    /// Checks that the cluster's level has a feature. `what` names it in the refusal.
    ///
    /// # Errors
    /// When it does not, or the system keyspace does not answer.
    pub async fn require(&self, feature: Feature, what: &str) -> Result<(), RemoteError> {
        if self.has(feature) || feature.is_in(Box::pin(self.refresh(Linearizable)).await?) {
            return Ok(());
        }
        let reason = format!(
            "{what} is off, so that nodes can go back to the release before; when all are upgraded, run `onefold upgrade finish`"
        );
        Err(RemoteError::new(RemoteCode::Conflict, reason))
    }

    /// Closes the data directory to the builds that do not know the cluster's level. Never ends.
    pub async fn watch(&self, data_dir: &SharedDataDir, worker: &Worker) {
        let mut written = FIRST_LEVEL;
        loop {
            let level = worker.until_done(|| self.poll()).await;
            if level > written {
                worker.until_done(|| data_dir.write(move |dir| dir.raise_format(level))).await;
                written = level;
            }
            if written >= LEVEL {
                return std::future::pending().await;
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    /// Asks the nearest replica; and the leader, until that has answered once.
    async fn poll(&self) -> Result<u32, RemoteError> {
        let level = self.refresh(Serializable).await?;
        let is_known = self.known.borrow().is_some();
        if is_known { Ok(level) } else { self.refresh(Linearizable).await }
    }

    async fn refresh(&self, consistency: Consistency) -> Result<u32, RemoteError> {
        let mut level = self.current(consistency).await?;
        if level < LEVEL && self.is_founding && self.raise(None).await.is_ok() {
            level = self.seen.fetch_max(LEVEL, Ordering::Relaxed).max(LEVEL);
        }
        // A replica that lags may not have heard of it.
        if level >= LEVEL_2 || consistency == Linearizable {
            self.known.send_if_modified(|known| {
                let now = (*known).max(Some(level));
                std::mem::replace(known, now) != now
            });
        }
        Ok(level)
    }

    async fn status(&self) -> Result<Upgrade, RemoteError> {
        let level = self.current(Linearizable).await?;
        Ok(self.with_nodes(level).await)
    }

    /// A level of the cluster, beside those of its nodes' builds.
    async fn with_nodes(&self, level: u32) -> Upgrade {
        let registry = self.registry.get();
        let ask = |id| async move {
            if id == self.node {
                return (id, Some(LEVEL));
            }
            (id, level_of_build(self.peers.ask::<GetLevel>(id, &(), STATUS_TIMEOUT).await).ok())
        };
        let nodes = join_all(registry.members().map(|it| ask(it.id))).await;
        Upgrade { level, nodes: nodes.into_iter().collect() }
    }

    /// A cluster that has just been founded needs no guard.
    async fn raise(&self, guard: Option<Arc<dyn UpgradeGuard>>) -> Result<Upgrade, RemoteError> {
        let level = match self.current(Linearizable).await {
            // This is how a damaged record is written anew.
            Err(error) if error.code == RemoteCode::Corrupt => FIRST_LEVEL,
            level => level?,
        };
        let status = self.with_nodes(level).await;
        if status.level >= LEVEL {
            return Ok(status);
        }
        if let Some((id, level)) = status.nodes.iter().find(|(_, level)| **level < Some(LEVEL)) {
            let reason = level.map_or(
                "does not answer; start or remove it",
                |_| "runs an older release; upgrade it",
            );
            return Err(RemoteError::new(
                RemoteCode::Conflict,
                format!("node {id} {reason} first"),
            ));
        }
        if let Some(guard) = guard {
            guard.check().await?;
        }
        schema::LEVEL.of().set(&self.system, &LEVEL).await.map_err(unavailable)?;
        Ok(Upgrade { level: LEVEL, ..status })
    }
}

/// Were a damaged record taken for the first level, older builds could join, and stop at what they cannot read.
fn parse_level(value: &[u8]) -> Result<u32, RemoteError> {
    Text::decode(value).ok_or_else(|| {
        let remedy = "run `onefold upgrade finish` with this node as the endpoint";
        let damaged = DamagedRecord::new(schema::LEVEL.key, remedy);
        RemoteError::new(RemoteCode::Corrupt, damaged.to_string())
    })
}

/// The level of a build, by its answer to [`GetLevel`].
pub(crate) fn level_of_build(answer: Result<u32, CallError>) -> Result<u32, CallError> {
    match answer {
        Err(error) if error.remote_code() == Some(RemoteCode::Unsupported) => Ok(FIRST_LEVEL),
        answer => answer,
    }
}

pub(crate) fn unavailable(error: KvError) -> RemoteError {
    RemoteError::new(RemoteCode::Unavailable, error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_level_is_not_the_first() {
        assert_eq!(parse_level(b"3").unwrap(), 3);
        let error = parse_level(b"three").unwrap_err();
        assert_eq!(error.code, RemoteCode::Corrupt);
        assert!(error.message.contains(schema::LEVEL.key), "{}", error.message);
    }
}
