//! Writes down when access keys were last used, and removes those that have expired.

use std::time::Duration;

use onefold_kv::KvError;
use onefold_records::commit;
use onefold_worker::Worker;

use super::changes::remove_if;
use super::record::{StoredKey, USES};
use super::store::{S3Keys, Use};
use crate::{AccessControl, now};

const INTERVAL: Duration = Duration::from_secs(10);
/// A node writes the use of a busy key no more often.
const USE_RESOLUTION_S: u64 = 600;
/// In one transaction.
const USES_AT_ONCE: usize = 100;

impl S3Keys {
    /// Hears of a request that a key has signed. Temporary keys are not counted.
    pub(crate) fn note_use(&self, access_key: &str) {
        let last_s = now().as_secs();
        if let Some(seen) = self.uses.lock().get_mut(access_key) {
            seen.last_s = last_s;
            return;
        }
        if self.cache.with(|cache| cache.0.contains_key(access_key)) {
            self.uses.lock().insert(access_key.to_owned(), Use { last_s, written_s: 0 });
        }
    }

    /// The uses that are to be written now. Keys that are gone are forgotten.
    fn due_uses(&self) -> Vec<(String, u64)> {
        let cache = self.cache.get();
        let mut due = Vec::new();
        self.uses.lock().retain(|access_key, &mut Use { last_s, written_s }| {
            let Some(Some(key)) = cache.0.get(access_key) else { return false };
            let is_stale =
                written_s + USE_RESOLUTION_S <= now().as_secs() || Some(written_s) < key.created_s;
            if last_s > written_s && is_stale {
                due.push((access_key.clone(), last_s));
            }
            true
        });
        due
    }
}

impl AccessControl {
    /// Never ends.
    pub(crate) async fn keep_keys(&self, worker: &Worker) {
        worker.run_every(INTERVAL, || self.tend_keys()).await;
    }

    async fn tend_keys(&self) -> Result<(), KvError> {
        match self.write_uses(&self.keys.due_uses()).await.and(self.remove_expired().await) {
            // A standby gets the removals from its primary.
            Err(error) if error.is_closed() => Ok(()),
            outcome => outcome,
        }
    }

    async fn remove_expired(&self) -> Result<(), KvError> {
        for (access_key, key) in &self.keys.cache.get().0 {
            if key.as_ref().is_some_and(StoredKey::has_expired) {
                remove_if(self, access_key, StoredKey::has_expired).await?;
            }
        }
        Ok(())
    }

    async fn write_uses(&self, uses: &[(String, u64)]) -> Result<(), KvError> {
        for some in uses.chunks(USES_AT_ONCE) {
            let writes =
                some.iter().map(|(access_key, last_s)| USES.record(access_key).put(last_s));
            commit(&self.system, Vec::new(), writes.collect()).await?;
            let mut seen = self.keys.uses.lock();
            for (access_key, last_s) in some {
                seen.entry(access_key.clone()).or_default().written_s = *last_s;
            }
        }
        Ok(())
    }
}
