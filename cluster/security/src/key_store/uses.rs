//! When access keys were last used.

use onefold_kv::KvError;
use onefold_records::commit;

use super::S3Keys;
use super::record::USES;
use crate::now;

/// A node writes the use of a busy key no more often.
const USE_RESOLUTION_S: u64 = 600;
/// In one transaction.
const USES_AT_ONCE: usize = 100;

/// What this node has seen of a key, in seconds since 1970.
#[derive(Clone, Copy, Default)]
pub(super) struct Use {
    pub(super) last_s: u64,
    /// The last use that it has written to the system keyspace.
    pub(super) written_s: u64,
}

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

    /// Writes the uses that are due.
    pub(crate) async fn write_uses(&self) -> Result<(), KvError> {
        for some in self.due_uses().chunks(USES_AT_ONCE) {
            let writes =
                some.iter().map(|(access_key, last_s)| USES.record(access_key).put(last_s));
            commit(&*self.kv, Vec::new(), writes.collect()).await?;
            let mut seen = self.uses.lock();
            for (access_key, last_s) in some {
                seen.entry(access_key.clone()).or_default().written_s = *last_s;
            }
        }
        Ok(())
    }
}
