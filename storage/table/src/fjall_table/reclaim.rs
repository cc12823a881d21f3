//! Gives back the space of what was deleted when writes stop.
//!
//! fjall drops deleted records as it merges, and merges as more is written. A table that rests after a
//! large deletion would keep their space for as long as it rests. So a thread looks now and then
//! whether there is much to give back, little to merge and nothing else to do, and merges everything
//! once: all keys, and the large values of those files of which a good part is given up.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use lsm_tree::{AbstractTree, AnyTree};
use rustix::fs::statvfs;

use super::store::Store;
use super::tree::FILE_BYTES;
use crate::Batch;

/// Time between two looks.
const INTERVAL: Duration = Duration::from_secs(10);
/// Bytes written since the last look up to which a table is at rest.
const REST_BYTES: u64 = 1 << 20;
/// Deletions that are worth a merge, and the part of all records that they have to be, as a divisor.
const DELETIONS_MIN: u64 = 10_000;
const DELETIONS_DIVISOR: u64 = 8;
/// Files of keys and files of large values beyond which merging everything would
/// keep ordinary merges waiting for too long. At most a quarter of the values' files is written anew.
const TABLES_MAX: usize = 32;
const VALUES_MAX: usize = 512;
const KEYS_BYTES_MAX: u64 = TABLES_MAX as u64 * FILE_BYTES;
/// The part of a table's space that a merge has to give back for another one to follow, as a divisor. The
/// first one only finds out which values nobody needs.
const GAIN_DIVISOR: u64 = 16;
/// How long closing a table waits for a merge. One that is cut off by the end of the process loses nothing.
const CLOSING: Duration = Duration::from_secs(10);

/// The thread, which ends when this is dropped, and what it has to know of the writes.
pub(super) struct Reclaimer {
    counts: Arc<Counts>,
    /// Nothing is ever sent: dropping the one ends the thread, and the other ends with it.
    thread: Option<(Sender<()>, Mutex<Receiver<()>>)>,
}

#[derive(Default)]
struct Counts {
    /// Since the last look.
    bytes: AtomicU64,
    /// Since the last merge of everything.
    deletions: AtomicU64,
}

impl Reclaimer {
    pub(super) fn start(store: &Arc<Store>) -> Self {
        let counts = Arc::new(Counts::default());
        let (end, ended) = mpsc::channel();
        let (runs, has_ended) = mpsc::channel::<()>();
        let (seen, store) = (counts.clone(), Arc::downgrade(store));
        let look = move || {
            let _runs = runs;
            let mut goes_on = false;
            while ended.recv_timeout(INTERVAL) == Err(RecvTimeoutError::Timeout) {
                let Some(store) = store.upgrade() else { return };
                // Of files whose last reader outlived their merge.
                if let Err(error) = store.tree.release() {
                    tracing::debug!(%error, "merged files could not be removed");
                }
                let (is_at_rest, has_deletions) = seen.assess(&store.tree.lsm);
                if is_at_rest && (goes_on || has_deletions) {
                    let gain = merge(&store);
                    goes_on = gain.is_some_and(|is_large| is_large || has_deletions);
                }
            }
        };
        let thread = thread::Builder::new().name("table-tidier".to_owned()).spawn(look);
        let thread = thread.inspect_err(|error| {
            tracing::warn!(%error, "a table at rest will keep the space of what is deleted");
        });
        Self { counts, thread: thread.ok().map(|_| (end, Mutex::new(has_ended))) }
    }

    /// Notes a write.
    pub(super) fn note(&self, batch: &Batch) {
        self.counts.bytes.fetch_add(batch.bytes() as u64, Ordering::Relaxed);
        self.counts.deletions.fetch_add(batch.deletions() as u64, Ordering::Relaxed);
    }
}

impl Drop for Reclaimer {
    fn drop(&mut self) {
        if let Some((end, has_ended)) = self.thread.take() {
            drop(end);
            // So that who opens the table again finds it free.
            let has_ended = has_ended.into_inner().unwrap_or_else(PoisonError::into_inner);
            let _ = has_ended.recv_timeout(CLOSING);
        }
    }
}

impl Counts {
    /// Whether a merge of everything would disturb nobody, and whether it would drop much.
    fn assess(&self, tree: &AnyTree) -> (bool, bool) {
        let written = self.bytes.swap(0, Ordering::Relaxed);
        let is_at_rest = written <= REST_BYTES
            && tree.table_count() <= TABLES_MAX
            && tree.blob_file_count() <= VALUES_MAX;
        let records = tree.approximate_len() as u64;
        let is_worth_it = DELETIONS_MIN.max(records / DELETIONS_DIVISOR);
        let has_deletions = self.deletions.load(Ordering::Relaxed) >= is_worth_it;
        if is_at_rest && has_deletions {
            self.deletions.store(0, Ordering::Relaxed);
        }
        (is_at_rest, has_deletions)
    }
}

/// Merges everything, if there is room for it. Whether that gave back much; nothing if it was not done.
fn merge(store: &Store) -> Option<bool> {
    let tree = &store.tree;
    let before = tree.lsm.disk_space();
    // What is merged lies there twice for a while: the keys, and a part of the values.
    let disk = statvfs(tree.folder.path()).ok()?;
    if disk.f_bavail.saturating_mul(disk.f_frsize) < before.min(before / 2 + KEYS_BYTES_MAX) {
        return None;
    }
    match store.sync().and_then(|()| tree.merge_all()).and_then(|()| store.install_merged()) {
        Ok(()) => {
            let after = tree.lsm.disk_space();
            tracing::debug!(before, after, "merged a table at rest");
            Some(before.saturating_sub(after) > before / GAIN_DIVISOR)
        }
        Err(error) => {
            tracing::warn!(%error, "the space of what was deleted could not be given back");
            None
        }
    }
}
