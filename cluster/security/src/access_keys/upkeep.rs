//! Writes down when access keys were last used, and removes those that have expired.

use std::time::Duration;

use onefold_kv::KvError;
use onefold_worker::Worker;

use super::changes::remove_if;
use crate::AccessControl;
use crate::key_store::record::StoredKey;

const INTERVAL: Duration = Duration::from_secs(10);

impl AccessControl {
    /// Never ends.
    pub(crate) async fn keep_keys(&self, worker: &Worker) {
        worker.run_every(INTERVAL, || self.tend_keys()).await;
    }

    async fn tend_keys(&self) -> Result<(), KvError> {
        match self.keys.write_uses().await.and(self.remove_expired().await) {
            // A standby gets the removals from its primary.
            Err(error) if error.is_closed() => Ok(()),
            outcome => outcome,
        }
    }

    async fn remove_expired(&self) -> Result<(), KvError> {
        for access_key in self.keys.expired() {
            remove_if(self, &access_key, StoredKey::has_expired).await?;
        }
        Ok(())
    }
}
