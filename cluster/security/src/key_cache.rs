//! This node's copy of the access keys, so that no S3 request asks the system keyspace for its key.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use onefold_kv::{Kv, KvError, RangeRequest, WatchRequest};
use onefold_types::Revision;
use onefold_worker::Worker;
use parking_lot::RwLock;

/// Where the system keyspace has the keys.
pub(crate) const KEY_PREFIX: &str = "s3/keys/";

const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The stored records of all access keys at one revision, by their keys in the system keyspace.
#[derive(Default)]
pub(crate) struct KeyCache(RwLock<(Revision, BTreeMap<Bytes, Bytes>)>);

impl KeyCache {
    pub(crate) fn get(&self, stored_key: &str) -> Option<Bytes> {
        self.0.read().1.get(stored_key.as_bytes()).cloned()
    }

    pub(crate) fn all(&self) -> BTreeMap<Bytes, Bytes> {
        self.0.read().1.clone()
    }

    /// Reads the keys: from the nearest replica, or with every change that was acknowledged. An older state than
    /// the one that is known is not taken. Answers the revision that is known afterwards.
    pub(crate) async fn load(
        &self,
        system: &dyn Kv,
        serializable: bool,
    ) -> Result<Revision, KvError> {
        let request = RangeRequest { serializable, ..RangeRequest::prefix(KEY_PREFIX) };
        let found = system.range(request).await?;
        let keys = found.kvs.into_iter().map(|record| (record.key, record.value)).collect();
        let mut known = self.0.write();
        if found.header.revision > known.0 {
            *known = (found.header.revision, keys);
        }
        Ok(known.0)
    }

    /// Reads the keys after each change. Never ends.
    pub(crate) async fn follow(&self, system: &dyn Kv, worker: &Worker) {
        loop {
            if let Err(error) = self.load_until_changed(system, worker).await {
                worker.fail(&error);
                tracing::debug!("following the access keys: {error}");
                tokio::time::sleep(RETRY_PAUSE).await;
            }
        }
    }

    async fn load_until_changed(&self, system: &dyn Kv, worker: &Worker) -> Result<(), KvError> {
        let from_revision = self.load(system, true).await?.next();
        let request = WatchRequest { from_revision, ..WatchRequest::prefix(KEY_PREFIX) };
        let mut watcher = system.watch(request).await?;
        worker.recover();
        watcher.next().await.map(drop)
    }
}
