//! The table on disk: buffers in memory over fjall's log-structured merge tree.
//!
//! ```text
//! write ──► buffer ── full, or sync ──► frozen ── flush ──► tree of files ── merge ──► fewer files
//! read  ──► layers: the buffers from the newest on, the cache of values, the files
//! ```
//!
//! There is no journal: what is not flushed yet stands in the log of whoever wrote it, and is applied
//! again after a crash. Each flush carries a number, and the newest is also kept in a file of its own, so
//! that a tree which has lost one is noticed. Damage that fjall meets may panic: a panic becomes an error
//! that stops the table.

mod flips;
mod folder;
mod guard;
mod journal;
mod layers;
mod pieces;
#[cfg(test)]
mod power_loss;
mod pressure;
mod reclaim;
mod room;
mod seeks;
mod store;
mod synced;
mod syncs;
mod tree;
mod values;
mod verify;
mod writeback;

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Instant;

use bytes::Bytes;
use lsm_tree::AbstractTree;
use onefold_types::{DurationCounts, DurationHistogram};

use self::layers::Snapshot;
use self::reclaim::Reclaimer;
use self::store::Store;
use self::tree::Tree;
use crate::{Batch, KeyRange, Order, Scan, Table, TableError, View};

/// What the table's threads do. Two merge, so that a long merge below leaves one for fresh files.
const THREADS: [(&str, Work); 3] =
    [("table-flush", Store::flush), ("table-merge", Store::merge), ("table-merge", Store::merge)];

type Work = fn(&Store) -> Result<(), TableError>;

/// Whose a table is, and how much memory it may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableOptions {
    /// A number that stays the same for as long as the table is used, and that no other table of the
    /// same program has: a table is opened only for its owner. Entered when it is created.
    pub owner: u64,
    /// Bytes of the cache of blocks.
    pub cache_bytes: u64,
    /// Bytes of the cache of single values that were read from files.
    pub values_bytes: u64,
    /// Bytes of writes that are buffered in memory before they are written out; up to three such
    /// buffers exist at a time, beside those that snapshots hold.
    pub memtable_bytes: u64,
    /// Files that are kept open between reads.
    pub open_files: usize,
}

impl Default for TableOptions {
    fn default() -> Self {
        Self {
            owner: 0,
            cache_bytes: 32 << 20,
            values_bytes: 64 << 20,
            // More than a group writes between two syncs, each of which flushes anyhow.
            memtable_bytes: 48 << 20,
            open_files: 512,
        }
    }
}

/// A table on disk. Only one process can have it open. Dropping it makes all writes durable.
pub struct FjallTable {
    // Dropped first: its thread uses the store.
    reclaimer: Reclaimer,
    store: Arc<Store>,
    threads: Vec<JoinHandle<()>>,
    write_durations: DurationHistogram,
}

impl FjallTable {
    /// Opens the table in a folder, which is created when it does not exist.
    ///
    /// # Errors
    /// When the folder is in use, foreign, another owner's, of a newer format, damaged or not
    /// accessible. A damaged one is left as it is.
    pub fn open(path: &Path, options: TableOptions) -> Result<Self, TableError> {
        let store = Arc::new(Store::new(Tree::open(path, options)?, options));
        let (reclaimer, write_durations) = (Reclaimer::start(&store), DurationHistogram::default());
        let mut table = Self { reclaimer, store, threads: Vec::new(), write_durations };
        for (name, work) in THREADS {
            let store = table.store.clone();
            let thread = thread::Builder::new().name(name.to_owned()).spawn(move || {
                if let Err(error) = store.signal.serve(|| work(&store)) {
                    // The next write tells of it.
                    store.tree.guard.stop(error.to_string());
                }
            });
            table.threads.push(thread.map_err(folder::io_error(path))?);
        }
        Ok(table)
    }

    /// Reads all of a closed table, whose files are otherwise verified only where they are read.
    ///
    /// # Errors
    /// Those of [`open`](Self::open).
    pub fn verify(path: &Path, owner: u64) -> Result<(), TableError> {
        let table = Self::open(path, TableOptions { owner, ..TableOptions::default() })?;
        for pair in table.scan(KeyRange::all(), Order::Ascending) {
            pair?;
        }
        Ok(())
    }

    /// Rewrites those small files of a closed table that are damaged and hold no data, and names them. The table is
    /// then taken for the owner's, so this is only for one that no other node can replace.
    ///
    /// # Errors
    /// When the table is in use, of a newer format or not accessible.
    pub fn restore_markers(path: &Path, owner: u64) -> Result<Vec<PathBuf>, TableError> {
        folder::restore_markers(path, owner)
    }

    /// Rewrites those files of a closed table whose only damage is one flipped bit in some of their blocks or values,
    /// and names them. Reads all files.
    ///
    /// # Errors
    /// When the table is in use, or a file cannot be written.
    pub fn correct_flips(path: &Path) -> Result<Vec<PathBuf>, TableError> {
        folder::correct_flips(path)
    }

    /// The folder of the table.
    pub fn path(&self) -> &Path {
        self.store.tree.folder.path()
    }
}

impl Drop for FjallTable {
    fn drop(&mut self) {
        self.store.stop_waiting_for_room();
        // Without its threads nothing would make room for a flush. What is not flushed is in the log.
        if self.threads.len() == THREADS.len()
            && let Err(error) = self.store.sync()
        {
            tracing::debug!(%error, "the table closes without its last writes");
        }
        self.store.signal.close();
        for thread in self.threads.drain(..) {
            // One that panicked has said so.
            let _ = thread.join();
        }
    }
}

impl View for FjallTable {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        self.store.layers().get(key)
    }

    fn prefetch(&self, prefix: &[u8], keys: &[&[u8]]) {
        self.store.layers().prefetch(prefix, keys);
    }

    fn scan(&self, range: KeyRange, order: Order) -> Scan<'_> {
        Snapshot::of(self.store.layers()).pairs(range, order)
    }
}

impl Table for FjallTable {
    fn snapshot(&self) -> Arc<dyn View> {
        Arc::new(Snapshot::of(self.store.layers()))
    }

    fn write(&self, batch: Batch) -> Result<(), TableError> {
        batch.check_sizes()?;
        if batch.is_empty() {
            return Ok(());
        }
        let began = Instant::now();
        self.reclaimer.note(&batch);
        self.store.write(batch)?;
        self.write_durations.add(began.elapsed());
        Ok(())
    }

    fn sync(&self) -> Result<(), TableError> {
        self.store.sync()
    }

    fn damage(&self) -> Option<TableError> {
        self.store.tree.guard.damage()
    }

    fn size_bytes(&self) -> u64 {
        self.store.tree.lsm.disk_space() + self.store.layers().buffered_bytes()
    }

    fn working_bytes(&self) -> u64 {
        self.store.tree.sizes().worst_step_bytes() + self.store.layers().buffered_bytes()
    }

    fn write_durations(&self) -> DurationCounts {
        self.write_durations.counts()
    }
}
