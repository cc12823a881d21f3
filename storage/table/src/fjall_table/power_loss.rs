//! Every state that a power loss can leave of a table, across its creation, flushes and merges.
//!
//! fjall's own syncs cannot be seen here, so what its source says that it syncs is trusted.
//! `tests/table/power_cut.rs` cuts the power under it.

#![allow(clippy::unwrap_used)]

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;
use std::fs;

use onefold_cipher::Key;
use onefold_crash::{Crash, Recording, Violation, scratch_folder};

use super::*;
use crate::SealedTable;

/// More than the number from which flushes are merged.
const FLUSHES: usize = 10;

type Pairs = BTreeMap<Bytes, Bytes>;

fn is_synced_by_fjall(path: &Path) -> bool {
    path.iter().any(|part| part == "store")
        && !path.ends_with("blobs")
        && !path.ends_with("keyspaces")
}

/// A table without threads: the test flushes and merges, and dropping it syncs nothing.
fn open(root: &Path) -> Result<Arc<FjallTable>, TableError> {
    let options = TableOptions::default();
    let store = Arc::new(Store::new(Tree::open(&root.join("table"), options)?, options));
    let (reclaimer, write_durations) = (Reclaimer::start(&store), DurationHistogram::default());
    Ok(Arc::new(FjallTable { reclaimer, store, threads: Vec::new(), write_durations }))
}

fn sealed(table: Arc<FjallTable>, key: Option<&Key>) -> Arc<dyn Table> {
    match key {
        Some(key) => Arc::new(SealedTable::new(table, key.clone(), "table".into())),
        None => table,
    }
}

/// Half of each flush's large values are overwritten by the next, so that merges move the other half.
fn writes(flush: usize) -> [(Bytes, Bytes); 3] {
    let value = |bytes| Bytes::from(vec![flush as u8 + 1; bytes]);
    [
        (format!("large {flush}").into(), value(1500)),
        (format!("small {flush}").into(), value(10)),
        ("overwritten".into(), value(1500)),
    ]
}

fn flush(table: &dyn Table, flush: usize) -> Result<(), TableError> {
    let mut batch = Batch::default();
    writes(flush).into_iter().for_each(|(key, value)| batch.put(key, value));
    table.write(batch)?;
    table.sync()
}

fn check(crash: Crash<'_>, key: Option<&Key>) -> Result<(), Box<dyn Error>> {
    let table = sealed(open(crash.root)?, key);
    let found: Pairs = table.scan(KeyRange::all(), Order::Ascending).collect::<Result<_, _>>()?;
    let after = |flushes| (0..flushes).flat_map(writes).collect::<Pairs>();
    if found == after(crash.acknowledged) || found == after(crash.acknowledged + 1) {
        return Ok(());
    }
    Err(format!("it holds {:?}", found.keys()).into())
}

fn blob_files(table: &FjallTable) -> BTreeSet<std::ffi::OsString> {
    let folder = table.store.tree.lsm.tree_config().path.join("blobs");
    fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name()).collect()
}

fn flush_and_merge(key: Option<&Key>, is_ignored: fn(&Path) -> bool) -> Result<usize, Violation> {
    let root = scratch_folder();
    let plain = open(root.path()).unwrap();
    let recording =
        Recording::start(root.path()).trusting(is_synced_by_fjall).ignoring_syncs(is_ignored);
    let table = sealed(plain.clone(), key);
    for number in 0..FLUSHES {
        flush(&*table, number).unwrap();
        recording.acknowledge();
        plain.store.merge().unwrap();
    }
    let flushed = blob_files(&plain);
    // The first finds out which values are stale.
    for _ in 0..2 {
        plain.store.tree.merge_all().unwrap();
        plain.store.install_merged().unwrap();
    }
    assert!(!blob_files(&plain).is_subset(&flushed), "a merge wrote a file of values");
    recording.finish().check(|crash| check(crash, key))
}

#[test]
fn flushes_and_merges_keep_what_was_synced_with_and_without_encryption() {
    flush_and_merge(None, |_| false).unwrap();
    flush_and_merge(Some(&Key::random()), |_| false).unwrap();
}

#[test]
fn a_missing_sync_of_the_folder_of_large_values_is_found() {
    flush_and_merge(None, |path| path.ends_with("blobs")).unwrap_err();
}

#[test]
fn a_new_table_is_whole_or_absent_and_keeps_its_first_flush() {
    let root = scratch_folder();
    let recording = Recording::start(root.path()).trusting(is_synced_by_fjall);
    flush(&*open(root.path()).unwrap(), 0).unwrap();
    recording.acknowledge();
    recording.finish().check(|crash| check(crash, None)).unwrap();
}

#[test]
fn a_merge_whose_folder_cannot_be_synced_is_not_committed_and_is_no_damage() {
    let root = scratch_folder();
    let table = open(root.path()).unwrap();
    (0..2).for_each(|number| flush(&*table, number).unwrap());
    let current = table.store.tree.lsm.tree_config().path.join("current");
    let before = fs::read(&current).unwrap();
    let recording = Recording::start(root.path()).failing_sync(0);
    let error = table.store.tree.merge_all().unwrap_err();
    assert!(matches!(error, TableError::Io { .. }) && table.damage().is_none(), "{error}");
    assert!(matches!(flush(&*table, 2), Err(TableError::Stopped { .. })));
    assert_eq!(fs::read(&current).unwrap(), before);
    drop((table, recording));
    check(Crash { root: root.path(), acknowledged: 2 }, None).unwrap();
}
