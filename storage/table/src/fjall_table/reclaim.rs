//! Drops deleted records sooner than ordinary merging would.
//!
//! fjall drops them as it merges, and merges as more is written. Until then they keep their space, and scans step
//! over them. So a thread looks now and then whether it pays to merge everything once: all keys, and the large
//! values of those files of which a good part is given up. It does when a table rests after a large deletion, when
//! the disk is nearly full, and when scans have lost as much time as the merge will take.

use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{self, Receiver, RecvTimeoutError, Sender};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

use lsm_tree::AbstractTree;

use super::store::Store;
use super::tree::Tree;
use crate::Batch;

/// Time between two looks.
const INTERVAL: Duration = Duration::from_secs(10);
/// Bytes written since the last look up to which a table is at rest.
const REST_BYTES: u64 = 1 << 20;
/// Deletions that are worth a merge, and the part of all records that they have to be, as a divisor.
const DELETIONS_MIN: u64 = 10_000;
const DELETIONS_DIVISOR: u64 = 8;
/// The same, where room is short or scans are slow.
const PRESSING_DELETIONS_MIN: u64 = 500;
const PRESSING_DELETIONS_DIVISOR: u64 = 64;
/// About what merging one record takes, and what a merge takes at least.
const MERGE_MICROS_PER_RECORD: u64 = 2;
const MERGE_TIME_MIN: Duration = Duration::from_millis(100);
/// Files of keys and files of large values beyond which merging everything would
/// keep ordinary merges waiting for too long. At most a quarter of the values' files is written anew.
const TABLES_MAX: usize = 32;
const VALUES_MAX: usize = 512;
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
        let deletions = store.tree.lsm.tombstone_count().into();
        let counts = Arc::new(Counts { deletions, ..Counts::default() });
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
                let state = seen.assess(&store.tree);
                let drops_deletions = state.has_deletions_to_drop();
                if drops_deletions || goes_on && state.may_merge() {
                    let gain = merge(&store);
                    goes_on = gain.is_some_and(|is_large| is_large || drops_deletions);
                    if gain.is_some() {
                        seen.deletions.fetch_sub(state.deletions, Ordering::Relaxed);
                        store.tree.slow_seeks.clear();
                    }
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
    fn assess(&self, tree: &Tree) -> State {
        State {
            written_bytes: self.bytes.swap(0, Ordering::Relaxed),
            deletions: self.deletions.load(Ordering::Relaxed),
            records: tree.lsm.approximate_len() as u64,
            is_small: tree.lsm.table_count() <= TABLES_MAX
                && tree.lsm.blob_file_count() <= VALUES_MAX,
            is_room_short: tree.is_room_short(),
            slow_seeks: tree.slow_seeks.total(),
        }
    }
}

/// What one look finds.
#[derive(Clone, Copy, Debug, Default)]
struct State {
    written_bytes: u64,
    deletions: u64,
    records: u64,
    is_small: bool,
    is_room_short: bool,
    slow_seeks: Duration,
}

impl State {
    /// Whether a merge of everything would disturb nobody, or room matters more.
    fn may_merge(&self) -> bool {
        self.is_room_short || self.is_small && self.written_bytes <= REST_BYTES
    }

    fn has_deletions_to_drop(&self) -> bool {
        let has_many = self.deletions >= DELETIONS_MIN.max(self.records / DELETIONS_DIVISOR);
        let has_some = self.deletions >= PRESSING_DELETIONS_MIN;
        let frees_room = has_some && self.deletions >= self.records / PRESSING_DELETIONS_DIVISOR;
        let merge_time =
            MERGE_TIME_MIN + Duration::from_micros(self.records * MERGE_MICROS_PER_RECORD);
        let speeds_scans = has_some && self.is_small && self.slow_seeks >= merge_time;
        has_many && self.may_merge() || frees_room && self.is_room_short || speeds_scans
    }
}

/// Merges everything, if there is room for it. Whether that gave back much; nothing if it was not done.
fn merge(store: &Store) -> Option<bool> {
    let tree = &store.tree;
    let before = tree.lsm.disk_space();
    // What is merged lies there twice for a while: the keys, and a part of the values.
    if !tree.make_room(tree.sizes().whole_merge_bytes() + store.layers().buffered_bytes()) {
        return None;
    }
    match store.sync().and_then(|()| tree.merge_all()).and_then(|()| store.install_merged()) {
        Ok(()) => {
            let after = tree.lsm.disk_space();
            tracing::debug!(before, after, "merged the whole table");
            Some(before.saturating_sub(after) > before / GAIN_DIVISOR)
        }
        Err(error) => {
            tracing::warn!(%error, "the space of what was deleted could not be given back");
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_busy_table_is_merged_only_for_room_or_for_slow_scans() {
        let resting =
            State { deletions: 200_000, records: 1_000_000, is_small: true, ..State::default() };
        assert!(resting.has_deletions_to_drop());
        let busy = State { written_bytes: 10 * REST_BYTES, ..resting };
        assert!(!busy.has_deletions_to_drop());
        assert!(State { is_room_short: true, is_small: false, ..busy }.has_deletions_to_drop());

        let slow = |seconds| State { slow_seeks: Duration::from_secs(seconds), ..busy };
        assert!(!slow(1).has_deletions_to_drop(), "the merge would take longer");
        assert!(slow(3).has_deletions_to_drop());
        assert!(!State { deletions: 0, ..slow(3) }.has_deletions_to_drop(), "the disk is slow");
    }
}
