//! Large batches: whole for readers, and nobody else waits for their end.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use onefold_table::{Batch, FjallTable, KeyRange, Order, Space, Table, TableOptions, View};
use onefold_types::GroupId;

/// Enough for a buffer of their own.
const KEYS: u32 = 20_000;

/// Gives every key of a space the same value, and removes all but one key of each hundred with `None`.
fn fill(space: &Space, value: Option<u32>) {
    let mut batch = Batch::new();
    for key in 0..KEYS {
        match value {
            Some(value) => batch.put(key.to_be_bytes().to_vec(), value.to_be_bytes().to_vec()),
            None if key % 100 == 0 => batch.put(key.to_be_bytes().to_vec(), "left"),
            None => batch.delete(key.to_be_bytes().to_vec()),
        }
    }
    space.write(batch).unwrap();
}

/// The value that all keys have, and how many there are.
fn read(view: &dyn View, order: Order) -> (Option<Bytes>, usize) {
    let pairs: Vec<_> = view.scan(KeyRange::all(), order).map(Result::unwrap).collect();
    assert!(pairs.windows(2).all(|two| (two[0].0 < two[1].0) == (order == Order::Ascending)));
    assert!(pairs.windows(2).all(|two| two[0].1 == two[1].1), "a part of a batch is visible");
    (pairs.first().map(|(_, value)| value.clone()), pairs.len())
}

#[test]
fn readers_see_a_large_batch_whole_and_writers_beside_it_do_not_wait_for_its_end() {
    let folder = tempfile::tempdir().unwrap();
    let table = FjallTable::open(folder.path(), TableOptions::default()).unwrap();
    let table: Arc<dyn Table> = Arc::new(table);
    let [large, beside] = [1, 2].map(|group| Space::new(table.clone(), GroupId(group)));
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        let writer = scope.spawn(|| {
            (1..=8).for_each(|value| fill(&large, Some(value)));
            fill(&large, None);
            is_done.store(true, Ordering::Release);
        });
        scope.spawn(|| {
            while !is_done.load(Ordering::Acquire) {
                let snapshot = large.snapshot();
                let (first, count) = read(&snapshot, Order::Ascending);
                assert!([0, KEYS as usize / 100, KEYS as usize].contains(&count), "{count} keys");
                assert_eq!(read(&snapshot, Order::Descending), (first.clone(), count));
                let (one, other) = (0_u32.to_be_bytes(), (KEYS - 100).to_be_bytes());
                assert_eq!(snapshot.get(&one).unwrap(), first);
                assert_eq!(snapshot.get(&other).unwrap(), first);
                let everything = table.scan(KeyRange::all(), Order::Descending).map(Result::unwrap);
                let keys: Vec<_> = everything.map(|(key, _)| key).collect();
                assert!(keys.windows(2).all(|two| two[0] > two[1]));
            }
        });
        let mut written = 0_u32;
        while !writer.is_finished() {
            let mut batch = Batch::new();
            batch.put("counter", written.to_be_bytes().to_vec());
            beside.write(batch).unwrap();
            assert_eq!(beside.get(b"counter").unwrap().unwrap(), written.to_be_bytes()[..]);
            written += 1;
        }
        assert!(written > 9, "{written} writes beside nine large batches");
    });
    assert_eq!(read(&large, Order::Ascending), (Some("left".into()), KEYS as usize / 100));
}

#[test]
fn a_batch_is_whole_for_readers_while_buffers_are_written_out() {
    let folder = tempfile::tempdir().unwrap();
    let options = TableOptions { memtable_bytes: 64 << 10, ..TableOptions::default() };
    let table: Arc<dyn Table> = Arc::new(FjallTable::open(folder.path(), options).unwrap());
    let is_done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for _ in 0..2 {
            scope.spawn(|| {
                while !is_done.load(Ordering::Acquire) {
                    read(&*table.snapshot(), Order::Ascending);
                }
            });
        }
        for value in 0..100_u32 {
            let mut batch = Batch::new();
            for key in 0..4_000_u32 {
                batch.put(key.to_be_bytes().to_vec(), value.to_be_bytes().to_vec());
            }
            table.write(batch).unwrap();
        }
        is_done.store(true, Ordering::Release);
    });
}
