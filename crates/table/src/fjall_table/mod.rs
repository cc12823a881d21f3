//! The table on disk, over fjall, a log-structured merge tree in Rust.
//!
//! fjall keeps whole batches apart by a journal, and checksums its blocks. Two things it does not
//! do are done here. It cuts its journal at the first damaged batch without a word, which could
//! lose writes of which the log was already cleaned: so each batch carries a number, the newest
//! synced number is kept in a file of its own, and the journals are checked against it before fjall
//! may touch them. And damage that it meets may panic: a panic becomes an error that stops the
//! table.

mod folder;
mod guard;
mod journal;
mod large;
mod pressure;
mod synced;
mod tidy;
mod values;
mod verify;

use std::fs;
use std::ops::Bound;
use std::path::Path;
use std::sync::Arc;
use std::time::Instant;

use bytes::Bytes;
use fjall::{
    Database, Keyspace, KeyspaceCreateOptions, KvSeparationOptions, OwnedWriteBatch, PersistMode,
    Readable, Snapshot,
};
use onefold_types::{DurationCounts, DurationHistogram};
use parking_lot::{Mutex, MutexGuard};

use self::folder::Folder;
use self::guard::Guard;
use self::large::{Hidden, Parts, is_large};
use self::synced::SyncedFile;
use self::tidy::Tidier;
use self::values::Values;
use crate::{
    Batch, KEY_BYTES_MAX, KeyRange, Operation, Order, Part, Scan, Table, TableError, View, joined,
};

/// fjall's keyspace that holds everything.
const KEYSPACE: &str = "table";
/// The key of the number of the newest batch. It shares the keyspace with the data, so that both
/// reach the disk together.
const SEQUENCE_KEY: &[u8] = b"\0sequence";
/// What stands in front of each key of the caller.
const DATA_PREFIX: &[u8] = b"\x01";
/// Most bytes of all journals together; beyond it fjall writes out buffers to shorten them.
const JOURNAL_BYTES_MAX: u64 = 256 << 20;
/// Threads of a table that write out buffers and compact. One of them leaves compactions to the
/// others, and turns in a circle while it waits for one of them to be free: with one other thread
/// during each compaction, with two for much of the time in which many gigabytes are written, with
/// four for a third of that.
const WORKER_THREADS: usize = 5;

/// Whose a table is, and how much memory it may use.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TableOptions {
    /// A number that stays the same for as long as the table is used, and that no other table of the
    /// same program has: a table is opened only for its owner. Entered when it is created.
    pub owner: u64,
    /// Bytes of the cache of blocks.
    pub cache_bytes: u64,
    /// Bytes of the cache of single values that were read from the table itself, not from a
    /// snapshot of it: what state machines change again and again.
    pub values_bytes: u64,
    /// Bytes of writes that are buffered in memory before they are written out; up to a few such
    /// buffers exist at a time. Fixed when the table is created.
    pub memtable_bytes: u64,
    /// Files that are kept open between reads.
    pub open_files: usize,
}

impl Default for TableOptions {
    fn default() -> Self {
        Self {
            owner: 0,
            cache_bytes: 32 << 20,
            values_bytes: 32 << 20,
            memtable_bytes: 32 << 20,
            open_files: 512,
        }
    }
}

/// A table on disk. Only one process can have it open.
pub struct FjallTable {
    // Dropped first: its thread uses the store.
    tidier: Tidier,
    store: Arc<Store>,
    values: Values,
    write_durations: DurationHistogram,
}

/// fjall's handles. Snapshots share them, so the folder stays locked while one lives.
struct Store {
    // Dropped first: fjall lets go of its files before the lock is released.
    handles: Option<(Database, Keyspace)>,
    guard: Guard,
    folder: Folder,
    writer: Mutex<Writer>,
    hidden: Hidden,
}

/// What the one writer at a time needs.
struct Writer {
    /// The number of the newest batch.
    sequence: u64,
    /// Large batches since the table was opened, which leaves none of them unfinished.
    large: u64,
    synced: SyncedFile,
}

impl FjallTable {
    /// Opens the table in a folder, which is created when it does not exist.
    ///
    /// # Errors
    /// When the folder is in use, foreign, another owner's, of a newer format, damaged or not
    /// accessible. A damaged one is left as it is.
    pub fn open(path: &Path, options: TableOptions) -> Result<Self, TableError> {
        let folder = Folder::open(path, options.owner, |store| create_store(store, options))?;
        let synced = SyncedFile::open(&folder.synced_path())?;
        verify::check_manifests(&folder.store_path())?;
        let journals = journal::check(&folder.store_path(), synced.sequence())?;
        let guard = Guard::new(&folder.store_path());
        let (handles, sequence) = guard.run(|| {
            let handles = open_store(&folder.store_path(), options)?;
            let sequence = handles.1.get(SEQUENCE_KEY)?;
            Ok((handles, sequence))
        })?;
        let sequence =
            match sequence {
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
        if journals.last_sequence.is_some_and(|last| last != sequence) {
            return Err(guard.corrupt(format!(
                "its journals end at batch {:?}, but its tables at {sequence}",
                journals.last_sequence
            )));
        }
        // What was found is what counts from now on, also after the next crash.
        let writer = Mutex::new(Writer { sequence, large: 0, synced });
        let hidden = Hidden::default();
        let store = Arc::new(Store { handles: Some(handles), guard, folder, writer, hidden });
        store.finish_large()?;
        store.persist()?;
        let mut writer = store.writer();
        let sequence = writer.sequence;
        writer.synced.record(sequence)?;
        drop(writer);
        let values = Values::new(options.values_bytes);
        let tidier = Tidier::start(&store);
        Ok(Self { tidier, store, values, write_durations: DurationHistogram::default() })
    }

    /// The folder of the table.
    pub fn path(&self) -> &Path {
        self.store.folder.path()
    }
}

/// What a batch holds, as far as those who look after the table want to know.
#[derive(Default)]
struct Written {
    /// Of keys and values.
    bytes: usize,
    deletions: u64,
}

impl Written {
    fn count(&mut self, key: &Bytes, value: Option<&Bytes>) {
        self.bytes += key.len() + value.map_or(0, Bytes::len);
        self.deletions += u64::from(value.is_none());
    }
}

impl FjallTable {
    /// Writes a batch at once.
    fn write_small(&self, batch: Batch) -> Result<(), TableError> {
        // One writer at a time: the numbers in the journal have no gaps.
        let mut writer = self.store.writer_under(batch.common_prefix());
        let (mut change, mut written) = (self.values.change(), Written::default());
        self.store.hidden.writes(self.store.database().snapshot());
        self.store.write(&mut writer, batch.len(), |fjall_batch, keyspace| {
            for part in batch.into_parts() {
                add(part, fjall_batch, keyspace, |key, value| {
                    written.count(key, value);
                    change.note(key, value);
                });
            }
        })?;
        self.store.hidden.written();
        change.done();
        drop(writer);
        self.tidier.note(&written);
        self.pause(written.bytes);
        Ok(())
    }

    /// Holds up who has written so many bytes while merging falls behind.
    fn pause(&self, bytes: usize) {
        std::thread::sleep(pressure::pause(self.store.keyspace().l0_table_count(), bytes));
    }
}

/// Adds the operations of a part to a batch, and tells `see` of the key and new value of each.
fn add(
    part: Part,
    batch: &mut OwnedWriteBatch,
    keyspace: &Keyspace,
    mut see: impl FnMut(&Bytes, Option<&Bytes>),
) {
    let prefix = joined(DATA_PREFIX, &part.prefix);
    for operation in part.operations {
        let key = joined(&prefix, operation.key());
        match operation {
            Operation::Put { value, .. } => {
                see(&key, Some(&value));
                batch.insert(keyspace, key, value);
            }
            Operation::Delete { .. } => {
                see(&key, None);
                batch.remove(keyspace, key);
            }
        }
    }
}

/// Creates an empty store and closes it again.
fn create_store(path: &Path, options: TableOptions) -> Result<(), TableError> {
    fs::create_dir(path).map_err(folder::io_error(path))?;
    let guard = Guard::new(path);
    guard.run(|| {
        let (database, keyspace) = open_store(path, options)?;
        database.persist(PersistMode::SyncAll)?;
        drop(keyspace);
        drop(database);
        Ok(())
    })
}

fn open_store(path: &Path, options: TableOptions) -> fjall::Result<(Database, Keyspace)> {
    let database = Database::builder(path)
        .cache_size(options.cache_bytes)
        .max_cached_files(Some(options.open_files))
        .max_journaling_size(JOURNAL_BYTES_MAX)
        .worker_threads(WORKER_THREADS)
        .open()?;
    let keyspace = database.keyspace(KEYSPACE, || {
        // Values of a kibibyte and more lie in files of their own, which are written anew only once a good part of
        // one is given up.
        KeyspaceCreateOptions::default()
            .max_memtable_size(options.memtable_bytes)
            .with_kv_separation(Some(KvSeparationOptions::default()))
    })?;
    Ok((database, keyspace))
}

impl Store {
    fn database(&self) -> &Database {
        &self.handles.as_ref().expect("the handles are there until the store is dropped").0
    }

    fn keyspace(&self) -> &Keyspace {
        &self.handles.as_ref().expect("the handles are there until the store is dropped").1
    }

    fn writer(&self) -> MutexGuard<'_, Writer> {
        self.writer.lock()
    }

    /// Writes the next batch: so many operations, which `fill` adds.
    fn write(
        &self,
        writer: &mut Writer,
        operations: usize,
        fill: impl FnOnce(&mut OwnedWriteBatch, &Keyspace),
    ) -> Result<(), TableError> {
        let sequence = writer.sequence + 1;
        self.guard.run_write(|| {
            let database = self.database().clone();
            let mut batch = OwnedWriteBatch::with_capacity(database, operations + 1)
                .durability(Some(PersistMode::Buffer));
            fill(&mut batch, self.keyspace());
            batch.insert(self.keyspace(), SEQUENCE_KEY, &sequence.to_be_bytes()[..]);
            batch.commit()
        })?;
        writer.sequence = sequence;
        Ok(())
    }

    fn persist(&self) -> Result<(), TableError> {
        self.guard.run_write(|| self.database().persist(PersistMode::SyncAll))
    }

    fn get(&self, snapshot: &Snapshot, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        let key = joined(DATA_PREFIX, key);
        let value = self.guard.run(|| snapshot.get(self.keyspace(), &key))?;
        Ok(value.map(Bytes::from))
    }

    fn scan(&self, state: &State, range: KeyRange, order: Order) -> Scan<'static> {
        let State { now, hidden } = state;
        if hidden.is_empty() {
            return self.scan_snapshot(now, range, order);
        }
        let mut cut = hidden.cut(now, &range);
        if order == Order::Descending {
            cut.reverse();
        }
        let scan = |(snapshot, range)| self.scan_snapshot(snapshot, range, order);
        let scans: Vec<_> = cut.into_iter().map(scan).collect();
        let mut has_failed = false;
        // After an error comes nothing more.
        let goes_on = move |pair: &Result<_, _>| !std::mem::replace(&mut has_failed, pair.is_err());
        Box::new(scans.into_iter().flatten().take_while(goes_on))
    }

    fn scan_snapshot(&self, snapshot: &Snapshot, range: KeyRange, order: Order) -> Scan<'static> {
        let range = range.of_possible_keys();
        if range.is_empty() {
            return Box::new(std::iter::empty());
        }
        let KeyRange { start, end } = range.under(DATA_PREFIX);
        let bounds: (Bound<Bytes>, Bound<Bytes>) = (start, end);
        match self.guard.run(|| Ok(snapshot.range(self.keyspace(), bounds))) {
            Ok(pairs) => {
                Box::new(FjallScan { pairs: Some(pairs), order, guard: self.guard.clone() })
            }
            Err(error) => Box::new(std::iter::once(Err(error))),
        }
    }
}

impl Drop for Store {
    fn drop(&mut self) {
        let handles = self.handles.take();
        // fjall's own drop may stumble over what a panic left behind.
        let _ = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| drop(handles)));
    }
}

impl View for FjallTable {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        // fjall panics when it is asked for a key that cannot be.
        if key.len() > KEY_BYTES_MAX {
            return Ok(None);
        }
        // Held while the table is read: a large batch begins before that or after it.
        let hidden = self.store.hidden.parts();
        if let Some(before) = hidden.before(key) {
            return self.store.get(before, key);
        }
        let key = joined(DATA_PREFIX, key);
        self.values.get(&key, || {
            let value = self.store.guard.run(|| self.store.keyspace().get(&key))?;
            Ok(value.map(Bytes::from))
        })
    }

    fn scan(&self, range: KeyRange, order: Order) -> Scan<'_> {
        self.store.scan(&self.store.state(), range, order)
    }
}

impl Table for FjallTable {
    fn snapshot(&self) -> Arc<dyn View> {
        Arc::new(FjallSnapshot { state: self.store.state(), store: self.store.clone() })
    }

    fn write(&self, batch: Batch) -> Result<(), TableError> {
        batch.check_sizes()?;
        if batch.is_empty() {
            return Ok(());
        }
        let began = Instant::now();
        if is_large(&batch) { self.write_large(batch) } else { self.write_small(batch) }?;
        self.write_durations.add(began.elapsed());
        Ok(())
    }

    fn sync(&self) -> Result<(), TableError> {
        let sequence = self.store.writer().sequence;
        self.store.persist()?;
        let mut writer = self.store.writer();
        if sequence > writer.synced.sequence() {
            let recorded = writer.synced.record(sequence);
            recorded.inspect_err(|error| self.store.guard.stop(error.to_string()))?;
        }
        Ok(())
    }

    fn damage(&self) -> Option<TableError> {
        self.store.guard.damage()
    }

    fn size_bytes(&self) -> u64 {
        self.store.keyspace().disk_space() + self.store.database().write_buffer_size()
    }

    fn write_durations(&self) -> DurationCounts {
        self.write_durations.counts()
    }
}

/// One state of the table, in which each batch is whole or absent.
struct State {
    now: Snapshot,
    /// What is hidden behind a large batch that was being written.
    hidden: Parts,
}

struct FjallSnapshot {
    state: State,
    store: Arc<Store>,
}

impl View for FjallSnapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        if key.len() > KEY_BYTES_MAX {
            return Ok(None);
        }
        self.store.get(self.state.hidden.before(key).unwrap_or(&self.state.now), key)
    }

    fn scan(&self, range: KeyRange, order: Order) -> Scan<'_> {
        self.store.scan(&self.state, range, order)
    }
}

struct FjallScan {
    /// `None` after an error.
    pairs: Option<fjall::Iter>,
    order: Order,
    guard: Guard,
}

impl Iterator for FjallScan {
    type Item = Result<(Bytes, Bytes), TableError>;

    fn next(&mut self) -> Option<Self::Item> {
        let pairs = self.pairs.as_mut()?;
        let pair = self.guard.run(|| {
            let pair = match self.order {
                Order::Ascending => pairs.next(),
                Order::Descending => pairs.next_back(),
            };
            pair.map(fjall::Guard::into_inner).transpose()
        });
        match pair.transpose()? {
            Ok((key, value)) => {
                let key = Bytes::from(key).slice(DATA_PREFIX.len()..);
                Some(Ok((key, value.into())))
            }
            Err(error) => {
                self.pairs = None;
                Some(Err(error))
            }
        }
    }
}
