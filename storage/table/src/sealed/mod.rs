//! An encrypted table, stored in another one that sees neither its keys nor its values.
//!
//! A value lies under a keyed hash of its key. That loses the order, so the keys stand once more in a
//! B+ tree whose pages are sealed records, too. Values and pages change in one batch: crashes and
//! snapshots are the business of the table below.
//!
//! Writes gather in a buffer first, and are sealed together. A key that is written often is then sealed once, a page
//! is rewritten once for many keys, and reading a recent key takes no cipher.

mod leaf;
mod page;
mod scan;
mod tree;

use std::iter;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use onefold_cipher::Key;
use onefold_types::DurationCounts;
use parking_lot::{Mutex, RwLock};

use self::page::{Page, PageId, ROOT};
use self::scan::Cursor;
use crate::buffer::{ALL, Buffer, pairs_over};
use crate::{Batch, KeyRange, Order, Scan, Table, TableError, View};

/// Of the hash of a key; 2^64 keys would be needed for two to meet.
const HASH_BYTES: usize = 16;

/// Bytes of writes that are sealed together. The next write waits for that, for some milliseconds.
const BUFFER_BYTES_MAX: usize = 1 << 20;

/// An encrypted table. Dropping it hands all writes to the table below.
pub struct SealedTable {
    below: Arc<dyn Table>,
    now: Records,
    /// The writes that are not sealed yet. It is replaced after each write to the table below.
    buffer: RwLock<Arc<Buffer>>,
    /// Held to write to the buffer, and from reading pages to writing them.
    writer: Mutex<()>,
}

/// One state of the table.
struct Snapshot {
    records: Records,
    buffer: Arc<Buffer>,
    /// The buffer's writes before this position belong to it.
    end: usize,
}

/// One view of the table below, and what opens it.
#[derive(Clone)]
struct Records {
    view: Arc<dyn View>,
    key: Arc<Key>,
    path: Arc<PathBuf>,
}

impl SealedTable {
    /// The table within `below`, which nobody else writes to. Errors name `path`.
    pub fn new(below: Arc<dyn Table>, key: Key, path: PathBuf) -> Self {
        let now = Records { view: below.clone(), key: key.into(), path: path.into() };
        Self { below, now, buffer: RwLock::default(), writer: Mutex::new(()) }
    }

    fn buffer(&self) -> Arc<Buffer> {
        self.buffer.read().clone()
    }

    fn fixed(&self) -> Snapshot {
        let buffer = self.buffer.read();
        // The records come first. If they have this buffer's writes already, its end then covers them all.
        let records = Records { view: self.below.snapshot(), ..self.now.clone() };
        Snapshot { records, end: buffer.end(), buffer: buffer.clone() }
    }

    /// Seals writes into the table below, and begins a new buffer. The caller holds `writer`.
    fn store(&self, writes: &Arc<Buffer>) -> Result<(), TableError> {
        writes.sort_all();
        let Some(latest) = writes.scan(&KeyRange::all(), Order::Ascending, ALL) else {
            return Ok(());
        };
        let mut sealed = Batch::new();
        let mut changes = Vec::new();
        for (key, value) in latest {
            let name = self.now.name_of_value(&key);
            match &value {
                Some(value) => self.now.put(&mut sealed, name, value),
                None => sealed.delete(name),
            }
            changes.push(leaf::Change { key, is_present: value.is_some() });
        }
        tree::change(&self.now, &changes, &mut sealed)?;
        self.below.write(sealed)?;
        *self.buffer.write() = Arc::default();
        Ok(())
    }

    fn flush(&self) -> Result<(), TableError> {
        let _alone = self.writer.lock();
        self.store(&self.buffer())
    }
}

impl Drop for SealedTable {
    fn drop(&mut self) {
        // What is not flushed is in the log.
        if let Err(error) = self.flush() {
            tracing::debug!(%error, "the encrypted table closes without its last writes");
        }
    }
}

impl Snapshot {
    fn pairs(&self, range: KeyRange, order: Order) -> Scan<'static> {
        if range.is_empty() {
            return Box::new(iter::empty());
        }
        let stored = Cursor::new(self.records.clone(), range.clone(), order);
        pairs_over(stored, iter::once((&self.buffer, self.end)), &range, order)
    }
}

impl Records {
    fn name_of_value(&self, key: &[u8]) -> Vec<u8> {
        [b"v", &self.key.derive("name", key)[..HASH_BYTES]].concat()
    }

    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        self.read(&self.name_of_value(key))
    }

    fn read(&self, name: &[u8]) -> Result<Option<Bytes>, TableError> {
        let Some(sealed) = self.view.get(name)? else { return Ok(None) };
        let plain = self.key.open(name, &sealed);
        Ok(Some(plain.ok_or_else(|| self.corrupt("a record does not fit the node's key"))?.into()))
    }

    fn put(&self, batch: &mut Batch, name: Vec<u8>, plain: &[u8]) {
        let sealed = self.key.seal(&name, plain);
        batch.put(name, sealed);
    }

    fn page(&self, id: PageId) -> Result<Page, TableError> {
        let Some(stored) = self.stored_page(id)? else { return Ok(Page::default()) };
        Page::decode(&stored).ok_or_else(|| self.lost_page())
    }

    /// Nothing for the root of an empty table.
    fn stored_page(&self, id: PageId) -> Result<Option<Bytes>, TableError> {
        match self.read(&id.name())? {
            None if id != ROOT => Err(self.lost_page()),
            found => Ok(found),
        }
    }

    fn lost_page(&self) -> TableError {
        self.corrupt("a page of its keys is lost")
    }

    fn corrupt(&self, reason: &str) -> TableError {
        TableError::Corrupt { file: self.path.to_path_buf(), reason: reason.to_owned() }
    }
}

impl View for Snapshot {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        self.buffer.get(key, self.end).map_or_else(|| self.records.get(key), Ok)
    }

    fn scan(&self, range: KeyRange, order: Order) -> Scan<'_> {
        self.pairs(range, order)
    }
}

impl View for SealedTable {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        self.buffer().get(key, ALL).map_or_else(|| self.now.get(key), Ok)
    }

    fn scan(&self, range: KeyRange, order: Order) -> Scan<'_> {
        self.fixed().pairs(range, order)
    }
}

impl Table for SealedTable {
    fn snapshot(&self) -> Arc<dyn View> {
        Arc::new(self.fixed())
    }

    fn write(&self, batch: Batch) -> Result<(), TableError> {
        batch.check_sizes()?;
        let _alone = self.writer.lock();
        let is_large = batch.bytes() >= BUFFER_BYTES_MAX;
        if is_large || self.buffer().bytes() >= BUFFER_BYTES_MAX {
            self.store(&self.buffer())?;
        }
        if is_large {
            // At once, since the table below refuses a value that sealing makes too long.
            let own = Arc::new(Buffer::default());
            own.write(batch);
            return self.store(&own);
        }
        self.buffer().write(batch);
        Ok(())
    }

    fn sync(&self) -> Result<(), TableError> {
        self.flush()?;
        self.below.sync()
    }

    fn damage(&self) -> Option<TableError> {
        self.below.damage()
    }

    fn size_bytes(&self) -> u64 {
        self.below.size_bytes() + self.buffer().bytes() as u64
    }

    fn working_bytes(&self) -> u64 {
        self.below.working_bytes() + self.buffer().bytes() as u64
    }

    fn write_durations(&self) -> DurationCounts {
        self.below.write_durations()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{MemoryTable, conformance};

    fn table() -> SealedTable {
        SealedTable::new(Arc::new(MemoryTable::default()), Key::random(), PathBuf::new())
    }

    fn pairs(view: &dyn View, range: KeyRange, order: Order) -> Vec<(Bytes, Bytes)> {
        view.scan(range, order).map(Result::unwrap).collect()
    }

    #[test]
    fn it_is_a_table() {
        conformance::check_all(table);
    }

    #[test]
    fn a_deep_tree_grows_and_shrinks_like_the_model_and_shows_nothing() {
        let (table, model) = (table(), MemoryTable::default());
        let mut draws = (0_u64..).map(|it| xxhash_rust::xxh3::xxh3_64(&it.to_le_bytes()));
        let mut draw = |below| draws.next().unwrap() % below;
        let key =
            |number: u64| format!("secret{number:04}{}", "-".repeat((number % 7).pow(4) as usize));
        for round in 0..300 {
            let (mut batch, first) = (Batch::new(), draw(2000));
            match round % 3 {
                0 => (first..first + draw(600)).for_each(|it| batch.delete(key(it))),
                _ => (0..draw(150))
                    .for_each(|_| batch.put(key(draw(2000)), format!("secret{round}"))),
            }
            table.write(batch.clone()).unwrap();
            model.write(batch).unwrap();
            if draw(3) == 0 {
                table.sync().unwrap();
            }
            let range = KeyRange::until(key(draw(2200))).rest_after(key(draw(500)));
            for order in [Order::Ascending, Order::Descending] {
                assert_eq!(
                    pairs(&table, range.clone(), order),
                    pairs(&model, range.clone(), order)
                );
            }
        }
        let below = || pairs(&*table.below, KeyRange::all(), Order::Ascending);
        assert!(
            !below()
                .into_iter()
                .flat_map(<[_; 2]>::from)
                .any(|it| it.windows(6).any(|it| it == b"secret"))
        );
        let mut batch = Batch::new();
        (0..2000).for_each(|it| batch.delete(key(it)));
        table.write(batch).unwrap();
        table.sync().unwrap();
        assert_eq!(below().len(), 1, "only the number of the last page stays");
    }

    fn put(table: &SealedTable, key: &str, value: Vec<u8>) {
        let mut batch = Batch::new();
        batch.put(key.to_owned(), value);
        table.write(batch).unwrap();
    }

    #[test]
    fn writes_are_sealed_when_the_buffer_is_full_or_the_table_is_dropped() {
        let (below, key) = (Arc::new(MemoryTable::default()), Key::random());
        let open = || SealedTable::new(below.clone(), key.clone(), PathBuf::new());
        let table = open();
        for _ in 0..16 {
            put(&table, "often", vec![1; BUFFER_BYTES_MAX / 16]);
            assert_eq!(below.size_bytes(), 0);
        }
        put(&table, "last", vec![2]);
        let stored = pairs(&*below, KeyRange::all(), Order::Ascending);
        assert_eq!(stored.len(), 2, "one value and one page");
        drop(table);
        assert_eq!(open().get(b"last").unwrap(), Some(vec![2].into()));
    }

    #[test]
    fn a_snapshot_outlasts_the_sealing_of_its_buffer() {
        let table = table();
        put(&table, "a", vec![1]);
        let snapshot = table.snapshot();
        put(&table, "a", vec![2]);
        put(&table, "large", vec![3; BUFFER_BYTES_MAX]);
        let seen = pairs(&*snapshot, KeyRange::all(), Order::Ascending);
        assert_eq!(seen, [("a".into(), vec![1].into())]);
        assert_eq!(table.get(b"a").unwrap(), Some(vec![2].into()));
    }
}
