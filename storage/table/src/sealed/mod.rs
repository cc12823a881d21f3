//! An encrypted table, stored in another one that sees neither its keys nor its values.
//!
//! A value lies under a keyed hash of its key. That loses the order, so the keys stand once more in a
//! B+ tree whose pages are sealed records, too. Values and pages change in one batch: crashes and
//! snapshots are the business of the table below.

mod page;
mod scan;
mod tree;

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use onefold_cipher::Key;
use onefold_types::DurationCounts;
use parking_lot::Mutex;

use self::page::{Page, PageId, ROOT};
use self::scan::Cursor;
use crate::{Batch, KeyRange, Operation, Order, Scan, Table, TableError, View};

/// Of the hash of a key; 2^64 keys would be needed for two to meet.
const HASH_BYTES: usize = 16;

/// An encrypted table.
pub struct SealedTable {
    below: Arc<dyn Table>,
    now: Records,
    /// Held from reading pages to writing them.
    writer: Mutex<()>,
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
        Self { below, now, writer: Mutex::new(()) }
    }

    fn fixed(&self) -> Records {
        Records { view: self.below.snapshot(), ..self.now.clone() }
    }
}

impl Records {
    fn name_of_value(&self, key: &[u8]) -> Vec<u8> {
        [b"v", &self.key.derive("name", key)[..HASH_BYTES]].concat()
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
        match self.read(&id.name())? {
            None if id == ROOT => Ok(Page::default()),
            found => found
                .and_then(|it| Page::decode(&it))
                .ok_or_else(|| self.corrupt("a page of its keys is lost")),
        }
    }

    fn corrupt(&self, reason: &str) -> TableError {
        TableError::Corrupt { file: self.path.to_path_buf(), reason: reason.to_owned() }
    }
}

impl View for Records {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        self.read(&self.name_of_value(key))
    }

    fn scan(&self, range: KeyRange, order: Order) -> Scan<'_> {
        Box::new(Cursor::new(self.clone(), range, order))
    }
}

impl View for SealedTable {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, TableError> {
        self.now.get(key)
    }

    fn scan(&self, range: KeyRange, order: Order) -> Scan<'_> {
        Box::new(Cursor::new(self.fixed(), range, order))
    }
}

impl Table for SealedTable {
    fn snapshot(&self) -> Arc<dyn View> {
        Arc::new(self.fixed())
    }

    fn write(&self, batch: Batch) -> Result<(), TableError> {
        batch.check_sizes()?;
        let mut latest = BTreeMap::new();
        for operation in batch.into_operations() {
            match operation {
                Operation::Put { key, value } => latest.insert(key, Some(value)),
                Operation::Delete { key } => latest.insert(key, None),
            };
        }
        let (mut sealed, mut changes) = (Batch::new(), Vec::with_capacity(latest.len()));
        for (key, value) in latest {
            let name = self.now.name_of_value(&key);
            match &value {
                Some(value) => self.now.put(&mut sealed, name, value),
                None => sealed.delete(name),
            }
            changes.push(tree::Change { key, is_present: value.is_some() });
        }
        let _alone = self.writer.lock();
        tree::change(&self.now, &changes, &mut sealed)?;
        self.below.write(sealed)
    }

    fn sync(&self) -> Result<(), TableError> {
        self.below.sync()
    }

    fn damage(&self) -> Option<TableError> {
        self.below.damage()
    }

    fn size_bytes(&self) -> u64 {
        self.below.size_bytes()
    }

    fn working_bytes(&self) -> u64 {
        self.below.working_bytes()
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
        assert_eq!(below().len(), 1, "only the number of the last page stays");
    }
}
