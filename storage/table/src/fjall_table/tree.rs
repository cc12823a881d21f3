//! The files of a table: fjall's log-structured merge tree, without its journal, memtables and threads.
//!
//! fjall lays the folder out and opens it. From then on sorted changes are added as files, all of one flush
//! at once, and merging is asked for.

use std::fs;
use std::path::Path;
use std::sync::{Arc, Weak};

use bytes::{Buf, Bytes};
use fjall::{Database, Keyspace, KeyspaceCreateOptions, KvSeparationOptions, PersistMode};
use lsm_tree::compaction::Leveled;
use lsm_tree::{
    AbstractTree, AnyTree, Guard as _, InternalValue, SeqNo, SequenceNumberCounter, ValueType,
};
use parking_lot::Mutex;

use super::folder::{Folder, io_error};
use super::guard::{Guard, is_disk_full};
use super::seeks::SlowSeeks;
use super::synced::SyncedFile;
use super::syncs::{FailedSync, Syncs};
use super::writeback::Writeback;
use super::{TableOptions, journal, pieces, verify};
use crate::buffer::Change;
use crate::{KeyRange, Order, Scan, TableError, joined, with_joined};

/// fjall's keyspace that holds everything.
pub(super) const KEYSPACE: &str = "table";
/// The key of the number of the newest flush. It shares the keyspace with the data, so that both
/// reach the disk together.
pub(super) const SEQUENCE_KEY: &[u8] = b"\0sequence";
/// What stands in front of each key of the caller.
pub(super) const DATA_PREFIX: &[u8] = b"\x01";
/// Bytes of the files that merging makes. Nobody reads while the last one of a merge is synced.
pub(super) const FILE_BYTES: u64 = 32 << 20;
/// Flushes that are merged together: each merge writes the level below them anew.
pub(super) const FLUSHES_MERGED: u8 = 8;

/// The tree. The folder stays locked for as long as anybody reads from it.
pub(super) struct Tree {
    // Dropped first: the files are let go before the lock is released.
    pub(super) lsm: AnyTree,
    /// The tree's own numbers: the next to be given, and the one at which its newest files are read.
    next: SequenceNumberCounter,
    visible: SequenceNumberCounter,
    /// Who may still read, oldest first.
    readers: Mutex<Vec<(SeqNo, Weak<Files>)>>,
    /// Has the number of the newest flush.
    synced: Mutex<SyncedFile>,
    syncs: Syncs,
    pub(super) slow_seeks: SlowSeeks,
    pub(super) guard: Guard,
    pub(super) folder: Folder,
}

impl Tree {
    /// Opens the tree of a table, and takes into its files what a journal holds.
    pub(super) fn open(path: &Path, options: TableOptions) -> Result<Arc<Self>, TableError> {
        let folder = Folder::open(path, options.owner, |store| create(store, options))?;
        let store = folder.store_path();
        let mut synced = SyncedFile::open(&folder.synced_path())?;
        verify::check_manifests(&store)?;
        let journals = journal::check(&store, synced.sequence())?;
        let guard = Guard::new(&store);
        let syncs = Syncs::default();
        let (database, keyspace) = guard.run(|| open_database(&store, options, &syncs))?;
        let sequence =
            match guard.run(|| keyspace.get(SEQUENCE_KEY))? {
                Some(bytes) => u64::from_be_bytes(bytes[..].try_into().map_err(|_| {
                    guard.corrupt(format!("a batch number of {} bytes", bytes.len()))
                })?),
                None => 0,
            };
        if sequence < synced.sequence() {
            return Err(guard.corrupt(format!(
                "it ends at batch {sequence}, but batch {} was synced",
                synced.sequence()
            )));
        }
        if let Some(last) = journals.last_sequence.filter(|last| *last != sequence) {
            let reason = format!("its journals end at batch {last}, but its tables at {sequence}");
            return Err(guard.corrupt(reason));
        }
        let lsm = keyspace.tree.clone();
        guard.run_write(|| {
            lsm.flush_active_memtable(0)?;
            Ok(syncs.sync_blob_folder()?)
        })?;
        let next = database.supervisor.seqno.clone();
        let visible = database.supervisor.snapshot_tracker.get_ref();
        drop((keyspace, database));
        // What was found is what counts from now on, also after the next crash.
        synced.record(sequence)?;
        if journals.last_sequence.is_some() {
            journal::empty(&store)?;
        }
        let (readers, synced) = (Mutex::default(), Mutex::new(synced));
        let slow_seeks = SlowSeeks::default();
        let tree = Arc::new(Self {
            lsm,
            next,
            visible,
            readers,
            synced,
            syncs,
            slow_seeks,
            guard,
            folder,
        });
        pieces::finish(&tree)?;
        Ok(tree)
    }

    /// The files as they are now. None of them is removed while the answer lives.
    pub(super) fn files(self: &Arc<Self>) -> Arc<Files> {
        let mut readers = self.readers.lock();
        let (at, uppermost_runs) = (self.visible.get(), self.lsm.l0_run_count());
        let files = Arc::new(Files { tree: self.clone(), at, uppermost_runs });
        readers.push((files.at, Arc::downgrade(&files)));
        files
    }

    /// Adds changes of the caller's keys, which come in the order of those: durably, and all or none.
    pub(super) fn add(
        &self,
        changes: impl Iterator<Item = Result<Change, TableError>>,
    ) -> Result<(), TableError> {
        let mut synced = self.synced.lock();
        let sequence = synced.sequence() + 1;
        let number = (SEQUENCE_KEY.into(), Some(sequence.to_be_bytes().to_vec().into()));
        let changes = changes.map(|it| it.map(|(key, value)| (joined(DATA_PREFIX, &key), value)));
        self.add_stored([Ok(number)].into_iter().chain(changes))?;
        synced.record(sequence).inspect_err(|error| self.guard.stop(error.to_string()))
    }

    /// As [`Self::add`], for keys in their stored form.
    pub(super) fn add_stored(
        &self,
        changes: impl Iterator<Item = Result<Change, TableError>>,
    ) -> Result<(), TableError> {
        let number = self.next.next();
        let mut writeback = Writeback::new(&self.lsm.tree_config().path);
        let records = changes.map(|change| {
            if let Err(error) = writeback.advance() {
                FailedSync(error).unwind();
            }
            let (key, value) = change.map_err(std::io::Error::other)?;
            let kind = if value.is_some() { ValueType::Value } else { ValueType::Tombstone };
            Ok(InternalValue::from_components(key, value.unwrap_or_default(), number, kind))
        });
        let written =
            self.guard.run_write_of_new_files(|| Ok(self.lsm.flush_to_tables(records)?))?;
        let Some((tables, values)) = written else { return Ok(()) };
        if values.as_ref().is_some_and(|files| !files.is_empty()) {
            self.guard.run_write(|| Ok(self.syncs.sync_blob_folder()?))?;
        }
        let register = || Ok(self.lsm.register_tables(&tables, values.as_deref(), None, &[], 0)?);
        self.guard.run_write_of_new_files(register)
    }

    /// Takes the step of merging that is most due. False if the files are the same afterwards.
    pub(super) fn merge(&self) -> Result<bool, TableError> {
        let strategy =
            Leveled::default().with_table_target_size(FILE_BYTES).with_l0_threshold(FLUSHES_MERGED);
        let (before, strategy) = (self.visible.get(), Arc::new(strategy));
        let compact = || Ok(self.lsm.compact(strategy, self.oldest_read())?);
        match self.guard.run_write_of_new_files(compact) {
            Err(error) if is_disk_full(&error) => self.guard.check()?,
            merged => merged?,
        }
        Ok(self.visible.get() != before)
    }

    /// Merges everything. If that fails, the files stay as they were.
    pub(super) fn merge_all(&self) -> Result<(), TableError> {
        self.guard.run(|| Ok(self.lsm.major_compact(FILE_BYTES, self.oldest_read())?))
    }

    /// Removes the files that were merged into others, and that nobody reads any more.
    pub(super) fn release(&self) -> Result<(), TableError> {
        let (path, oldest) = (&self.lsm.tree_config().path, self.oldest_read());
        self.guard.run(|| Ok(self.lsm.get_version_history_lock().maintenance(path, oldest)?))
    }

    fn oldest_read(&self) -> SeqNo {
        let mut readers = self.readers.lock();
        readers.retain(|(_, files)| files.strong_count() > 0);
        readers.first().map_or_else(|| self.visible.get(), |(at, _)| *at)
    }
}

/// Creates an empty store and closes it again.
fn create(path: &Path, options: TableOptions) -> Result<(), TableError> {
    fs::create_dir(path).map_err(io_error(path))?;
    let open = || open_database(path, options, &Syncs::default());
    Guard::new(path).run(|| open()?.0.persist(PersistMode::SyncAll))
}

fn open_database(
    path: &Path,
    options: TableOptions,
    syncs: &Syncs,
) -> fjall::Result<(Database, Keyspace)> {
    let filter = Arc::new(syncs.clone());
    let database = Database::builder(path)
        .cache_size(options.cache_bytes)
        .max_cached_files(Some(options.open_files))
        .worker_threads_unchecked(0)
        .with_compaction_filter_factories(Arc::new(move |_| Some(filter.clone())))
        .open()?;
    let keyspace = database.keyspace(KEYSPACE, || {
        // Values of a kibibyte and more lie in files of their own, which are written anew only once a good part of
        // one is given up.
        KeyspaceCreateOptions::default()
            .max_memtable_size(options.memtable_bytes)
            .with_kv_separation(Some(KvSeparationOptions::default()))
    })?;
    syncs.locate(&keyspace.tree);
    Ok((database, keyspace))
}

/// The files of a tree at one moment.
pub(super) struct Files {
    tree: Arc<Tree>,
    at: SeqNo,
    uppermost_runs: usize,
}

impl Files {
    /// How many flushes wait to be merged.
    pub(super) fn uppermost_runs(&self) -> usize {
        self.uppermost_runs
    }

    pub(super) fn slow_seeks(&self) -> &SlowSeeks {
        &self.tree.slow_seeks
    }

    pub(super) fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        let value = with_joined(DATA_PREFIX, key, |stored| {
            self.tree.guard.run(|| Ok(self.tree.lsm.get(stored, self.at)?))
        })?;
        Ok(value.map(Bytes::from))
    }

    /// The pairs of a range that is not empty.
    pub(super) fn scan(
        self: &Arc<Self>,
        range: KeyRange,
        order: Order,
    ) -> impl Iterator<Item = Result<(Bytes, Bytes), TableError>> + use<> {
        let pairs = self.scan_stored(range.under(DATA_PREFIX), order);
        pairs.map(|pair| {
            pair.map(|(mut key, value)| {
                key.advance(DATA_PREFIX.len());
                (key, value)
            })
        })
    }

    /// As [`Self::scan`], for keys in their stored form.
    pub(super) fn scan_stored(self: &Arc<Self>, range: KeyRange, order: Order) -> Scan<'static> {
        let (files, bounds) = (self.clone(), (range.start, range.end));
        let mut pairs = match self.tree.guard.run(|| Ok(self.tree.lsm.range(bounds, self.at, None)))
        {
            Ok(pairs) => Some(pairs),
            Err(error) => return Box::new(std::iter::once(Err(error))),
        };
        Box::new(std::iter::from_fn(move || {
            let left = pairs.as_mut()?;
            let pair = files.tree.guard.run(|| {
                let pair = match order {
                    Order::Ascending => left.next(),
                    Order::Descending => left.next_back(),
                };
                Ok(pair.map(|pair| pair.into_inner()).transpose()?)
            });
            if pair.is_err() {
                pairs = None;
            }
            Some(pair.transpose()?.map(|(key, value)| (key.into(), value.into())))
        }))
    }
}
