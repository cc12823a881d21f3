//! Tables as version 0.1.0 left them, with batches in fjall's journal.

use std::fs;
use std::path::{Path, PathBuf};

use fjall::{Database, KeyspaceCreateOptions, PersistMode};
use onefold_table::{Batch, FjallTable, KeyRange, Order, Table, TableError, TableOptions, View};

use crate::folder::{copy, files, used_bytes};

/// Keys as they are stored, and their values.
type Stored = Vec<(Vec<u8>, Vec<u8>)>;

fn open(path: &Path) -> Result<FjallTable, TableError> {
    FjallTable::open(path, TableOptions::default())
}

/// Writes batches as that version did, and notes the first so many as synced.
fn journalled(path: &Path, batches: Vec<Stored>, synced: u64) {
    drop(open(path).unwrap());
    let database = Database::builder(path.join("data/store")).open().unwrap();
    let keyspace = database.keyspace("table", KeyspaceCreateOptions::default).unwrap();
    let before = keyspace.get(b"\0sequence").unwrap();
    let before = before.map_or(0, |it| u64::from_be_bytes(it[..].try_into().unwrap()));
    for (sequence, pairs) in (before + 1..).zip(batches) {
        let mut batch = database.batch().durability(Some(PersistMode::Buffer));
        pairs.into_iter().for_each(|(key, value)| batch.insert(&keyspace, key, value));
        batch.insert(&keyspace, &b"\0sequence"[..], &sequence.to_be_bytes()[..]);
        batch.commit().unwrap();
    }
    let number = (before + synced).to_le_bytes();
    let slot = [&number[..], &crc_fast::crc32_iscsi(&number).to_le_bytes(), &[0; 4]].concat();
    fs::write(path.join("data/synced"), slot.repeat(2)).unwrap();
}

fn pair(key: &str, value: &str) -> Stored {
    vec![([b"\x01", key.as_bytes()].concat(), value.into())]
}

fn text(table: &FjallTable) -> String {
    let pairs = table.scan(KeyRange::all(), Order::Ascending).map(Result::unwrap);
    let pairs = pairs.map(|(key, value)| [&key[..], b"=", &value[..], b" "].concat());
    String::from_utf8(pairs.collect::<Vec<_>>().concat()).unwrap()
}

fn journal(folder: &Path) -> PathBuf {
    let is_journal = |file: &PathBuf| file.extension().is_some_and(|it| it == "jnl");
    files(folder).into_iter().find(is_journal).unwrap()
}

#[test]
fn a_journal_is_taken_into_files_and_that_version_can_go_on_behind_them() {
    let folder = tempfile::tempdir().unwrap();
    journalled(folder.path(), vec![pair("a", "old"), pair("b", "old")], 2);
    let table = open(folder.path()).unwrap();
    assert_eq!((&*text(&table), used_bytes(&journal(folder.path()))), ("a=old b=old ", 0));
    let mut batch = Batch::new();
    batch.put("a", "new");
    batch.put("b", "new");
    table.write(batch).unwrap();
    drop(table);
    journalled(folder.path(), vec![pair("b", "again")], 1);
    assert_eq!(text(&open(folder.path()).unwrap()), "a=new b=again ");
}

#[test]
fn a_torn_tail_that_was_not_synced_is_cut_and_a_synced_one_is_an_error() {
    let folder = tempfile::tempdir().unwrap();
    journalled(folder.path(), vec![pair("a", "durable"), pair("b", "not synced")], 1);
    let damaged = |needle: &[u8]| {
        let damaged = tempfile::tempdir().unwrap();
        copy(folder.path(), damaged.path());
        let mut bytes = fs::read(journal(damaged.path())).unwrap();
        let at = bytes.windows(needle.len()).position(|window| window == needle).unwrap();
        bytes[at] ^= 1;
        fs::write(journal(damaged.path()), bytes).unwrap();
        damaged
    };
    assert_eq!(text(&open(damaged(b"not synced").path()).unwrap()), "a=durable ");
    let damaged = damaged(b"durable");
    for _ in 0..2 {
        let (error, journal) = (open(damaged.path()).err().unwrap(), journal(damaged.path()));
        assert!(matches!(&error, TableError::Corrupt { file, .. } if *file == journal), "{error}");
    }
}

#[test]
fn a_large_batch_that_was_put_aside_whole_is_written_and_another_one_is_forgotten() {
    let key = |batch: u64, piece: u32| {
        [&b"\0large"[..], &batch.to_be_bytes(), &piece.to_be_bytes()].concat()
    };
    // Under the prefix `p`: `a` gets the value `1`, and `b` is deleted.
    let piece = b"\x01\0\0\0p\x01\0\0\0a\x02\0\0\x001\x01\0\0\0b\0\0\0\0";
    let other = b"\x01\0\0\0q\x01\0\0\0a\x02\0\0\x001";
    let [piece, other] = [&piece[..], other].map(lz4_flex::block::compress_prepend_size);
    let aside = vec![(key(1, 0), piece), (key(1, u32::MAX), Vec::new()), (key(2, 0), other)];
    let folder = tempfile::tempdir().unwrap();
    journalled(folder.path(), vec![pair("pb", "old"), aside], 2);
    let table = open(folder.path()).unwrap();
    assert_eq!(text(&table), "pa=1 ");
    let mut batch = Batch::new();
    batch.put("pa", "2");
    table.write(batch).unwrap();
    drop(table);
    assert_eq!(text(&open(folder.path()).unwrap()), "pa=2 ", "it is written once");
}
