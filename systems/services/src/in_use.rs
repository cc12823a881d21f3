//! Tells the file system and the catalog of keyspaces what services need, so that nobody tidies it away.
//!
//! The answers come from the leader: this node's copy may lack a service that was just deployed.

use futures::future::BoxFuture;
use onefold_files::{FilesError, ServiceFolders};
use onefold_kv::{KvError, RangeRequest};
use onefold_pair::Mode;

use crate::bucket;
use crate::node::ServicesNode;
use crate::store::{Deployment, ENTRIES, LOG_SHARDS, Store, decode};

async fn deployments(store: &Store) -> Result<Vec<Deployment>, KvError> {
    let found = store.kv().range(RangeRequest::prefix(ENTRIES)).await?;
    found.kvs.iter().map(|record| decode(&record.key, &record.value)).collect()
}

impl ServiceFolders for Store {
    fn in_use(&self) -> BoxFuture<'_, Result<Vec<(String, String)>, FilesError>> {
        Box::pin(async move {
            let all = deployments(self).await.map_err(|error| FilesError::Unavailable {
                reason: format!("it is not known which files services need: {error}"),
            })?;
            Ok(all.iter().map(|service| (service.name.clone(), bucket::folder(service))).collect())
        })
    }
}

impl ServicesNode {
    /// The name of each durable service, and the shard that has its log.
    ///
    /// # Errors
    /// When the system keyspace does not answer, or a record is damaged.
    pub async fn log_shards(&self) -> Result<Vec<(String, u16)>, KvError> {
        let store = &self.supervisor.context.store;
        let mut durable = deployments(store).await?;
        durable.retain(|service| service.mode == Mode::Durable);
        let records = store.kv().range(RangeRequest::prefix(LOG_SHARDS)).await?.kvs;
        let mut shards = Vec::new();
        for service in durable {
            let key = format!("{LOG_SHARDS}{}", service.name);
            let record = records.iter().find(|record| record.key == key.as_bytes());
            let shard = record.map(|record| decode(&record.key, &record.value)).transpose()?;
            shards.push((service.name, shard.unwrap_or(0)));
        }
        Ok(shards)
    }
}
