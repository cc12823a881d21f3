//! The table on disk: what is kept, and what damage does.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bytes::Bytes;
use onefold_table::{Batch, FjallTable, KeyRange, Order, Table, TableError, TableOptions, View};

/// Flips tried in each file.
const FLIPS_MAX: usize = 16;

/// Small buffers, so that a short run reaches all kinds of files.
const SMALL: TableOptions = TableOptions {
    owner: 0,
    cache_bytes: 1 << 20,
    values_bytes: 8 << 10,
    memtable_bytes: 32 << 10,
    open_files: 16,
};

use crate::folder::{copy, files, used_bytes};

type Pairs = Vec<(Bytes, Bytes)>;

fn open(path: &Path) -> Result<FjallTable, TableError> {
    FjallTable::open(path, SMALL)
}

fn put(table: &FjallTable, key: &str, value: &str) {
    let mut batch = Batch::new();
    batch.put(key.to_owned(), value.to_owned());
    table.write(batch).unwrap();
}

fn read_all(table: &dyn View) -> Result<Pairs, TableError> {
    table.scan(KeyRange::all(), Order::Ascending).collect()
}

/// Writes enough for tables of several levels and files of large values.
fn populate(path: &Path) -> Pairs {
    let table = open(path).unwrap();
    for number in 0..600_u64 {
        let mut batch = Batch::new();
        for step in 0..4 {
            let key = (number * 7919 + step * 104_729) % 2000;
            // By the key, so that many of the large ones stay.
            let times = if key % 4 == 0 { 150 } else { 20 };
            batch.put(format!("key {key:06}"), format!("value {number} ").repeat(times));
        }
        batch.delete(format!("key {:06}", number * 31 % 2000));
        table.write(batch).unwrap();
    }
    table.sync().unwrap();
    read_all(&table).unwrap()
}

/// Flips bits of one byte of a file.
fn flip(file: &Path, offset: u64, bits: u8) {
    let file = fs::File::options().read(true).write(true).open(file).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[byte[0] ^ bits], offset).unwrap();
}

/// Opens a damaged copy and reads everything: the same pairs, or an error. Never other pairs.
fn check_damaged(path: &Path, pairs: &Pairs, what: &str) -> Option<TableError> {
    let read = open(path).and_then(|table| {
        read_all(&table).inspect_err(|error| {
            let is_noted = table.damage().is_some();
            assert!(is_noted || !matches!(error, TableError::Corrupt { .. }), "{what}: {error}");
        })
    });
    match read {
        Ok(found) => {
            assert!(found == *pairs, "{what}: other pairs were read");
            None
        }
        Err(error) => {
            let is_expected = matches!(
                error,
                TableError::Corrupt { .. }
                    | TableError::Foreign(_)
                    | TableError::Newer { .. }
                    // A compaction came upon the damage first.
                    | TableError::Stopped { .. }
            );
            assert!(is_expected, "{what}: {error}");
            Some(error)
        }
    }
}

#[test]
fn writes_are_there_after_reopening() {
    let folder = tempfile::tempdir().unwrap();
    let pairs = populate(folder.path());
    assert!(files(folder.path()).iter().any(|file| file.parent().unwrap().ends_with("tables")));
    for _ in 0..3 {
        let table = open(folder.path()).unwrap();
        assert!(read_all(&table).unwrap() == pairs);
    }
    let table = open(folder.path()).unwrap();
    put(&table, "another", "value");
    drop(table);
    let table = open(folder.path()).unwrap();
    assert_eq!(table.get(b"another").unwrap(), Some("value".into()));
    assert_eq!(read_all(&table).unwrap().len(), pairs.len() + 1);
}

#[test]
fn a_flipped_bit_anywhere_is_an_error_or_harmless() {
    let folder = tempfile::tempdir().unwrap();
    let pairs = populate(folder.path());
    let damaged = tempfile::tempdir().unwrap();
    let mut errors: BTreeMap<PathBuf, usize> = BTreeMap::new();
    for file in files(folder.path()) {
        let relative = file.strip_prefix(folder.path()).unwrap();
        let used = used_bytes(&file);
        for step in 0..FLIPS_MAX.min(used) {
            let byte = step * used / FLIPS_MAX.min(used);
            let path = damaged.path().join("copy");
            copy(folder.path(), &path);
            flip(&path.join(relative), byte as u64, 1 << (step % 8));
            let what = format!("bit of byte {byte} of {}", relative.display());
            let error = check_damaged(&path, &pairs, &what);
            if let Some(TableError::Corrupt { file, reason }) = &error {
                let named = file.strip_prefix(&path).unwrap();
                // Of two files that contradict each other it can't be said which one is damaged.
                let is_near = named.parent() == relative.parent() && reason.contains("current");
                assert!(named == relative || is_near, "{what}: {named:?} is named: {reason}");
                *errors.entry(relative.to_owned()).or_default() += 1;
            }
            fs::remove_dir_all(&path).unwrap();
        }
    }
    let is_noticed = |part: &str| errors.keys().any(|file| file.to_string_lossy().contains(part));
    for part in ["format", "version", "current", "/v", "tables/", "blobs/"] {
        assert!(is_noticed(part), "no flip in {part} was noticed: {errors:?}");
    }
}

#[test]
fn a_truncated_or_missing_file_is_an_error_or_harmless() {
    let folder = tempfile::tempdir().unwrap();
    let pairs = populate(folder.path());
    let damaged = tempfile::tempdir().unwrap();
    for file in files(folder.path()) {
        let relative = file.strip_prefix(folder.path()).unwrap();
        let used = used_bytes(&file);
        for length in [Some(0), Some(used / 3), Some(used.saturating_sub(1)), None] {
            let path = damaged.path().join("copy");
            copy(folder.path(), &path);
            let what = format!("{} cut to {length:?}", relative.display());
            match length {
                Some(length) => {
                    let file = fs::File::options().write(true).open(path.join(relative)).unwrap();
                    file.set_len(length as u64).unwrap();
                }
                None => fs::remove_file(path.join(relative)).unwrap(),
            }
            check_damaged(&path, &pairs, &what);
            fs::remove_dir_all(&path).unwrap();
        }
    }
}

#[test]
fn a_sync_puts_writes_into_files_and_a_tree_that_lacks_them_is_refused() {
    let [folder, before] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    put(&open(folder.path()).unwrap(), "a", "earlier");
    copy(folder.path(), before.path());
    let is_stored = || {
        // Merging may remove a file meanwhile.
        let mut contents = files(folder.path()).into_iter().filter_map(|it| fs::read(it).ok());
        contents.any(|bytes| bytes.windows(10).any(|it| it == b"the latest"))
    };
    let table = open(folder.path()).unwrap();
    put(&table, "b", "the latest");
    assert!(!is_stored());
    table.sync().unwrap();
    assert!(is_stored());
    fs::copy(folder.path().join("data/synced"), before.path().join("data/synced")).unwrap();
    let error = open(before.path()).err().unwrap();
    assert!(matches!(error, TableError::Corrupt { .. }), "{error}");
}

#[test]
fn a_table_in_use_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let table = open(folder.path()).unwrap();
    assert!(matches!(open(folder.path()), Err(TableError::InUse(_))));
    let snapshot = table.snapshot();
    drop(table);
    assert!(matches!(open(folder.path()), Err(TableError::InUse(_))), "a snapshot still reads");
    drop(snapshot);
    assert!(open(folder.path()).is_ok());
}

#[test]
fn a_foreign_folder_is_refused_and_left_alone() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("thesis.txt"), "mine").unwrap();
    assert!(matches!(open(folder.path()), Err(TableError::Foreign(_))));
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
}

#[test]
fn an_unfinished_creation_is_begun_again() {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir_all(folder.path().join("new/store")).unwrap();
    fs::write(folder.path().join("new/store/0.jnl"), "half").unwrap();
    let table = open(folder.path()).unwrap();
    assert!(read_all(&table).unwrap().is_empty());
    assert!(!folder.path().join("new").exists());
}

#[test]
fn a_newer_format_is_refused_by_its_number() {
    let folder = tempfile::tempdir().unwrap();
    drop(open(folder.path()).unwrap());
    let path = folder.path().join("data/format");
    write_format(&path, 9, &[]);
    assert!(matches!(open(folder.path()), Err(TableError::Newer { found: 9, .. })));
}

/// Writes a format file as programs do: magic, format, what else the format has, checksum.
fn write_format(path: &Path, format: u32, rest: &[u8]) {
    let mut bytes = [&b"OFTABLE\0"[..], &format.to_le_bytes(), rest].concat();
    let checksum = crc_fast::checksum(crc_fast::CrcAlgorithm::Crc32Iscsi, &bytes) as u32;
    bytes.extend_from_slice(&checksum.to_le_bytes());
    fs::write(path, bytes).unwrap();
}

#[test]
fn a_table_of_another_owner_is_refused_and_one_without_an_owner_gets_one() {
    let folder = tempfile::tempdir().unwrap();
    let open = |owner| FjallTable::open(folder.path(), TableOptions { owner, ..SMALL });
    put(&open(7).unwrap(), "a", "of 7");
    let refused = open(8).err().unwrap();
    assert!(matches!(refused, TableError::OtherOwner { found: 7, expected: 8, .. }), "{refused}");
    assert_eq!(read_all(&open(7).unwrap()).unwrap().len(), 1);

    write_format(&folder.path().join("data/format"), 1, &[]);
    assert_eq!(read_all(&open(8).unwrap()).unwrap().len(), 1);
    assert!(matches!(open(7), Err(TableError::OtherOwner { found: 8, .. })));

    write_format(&folder.path().join("data/format"), 2, &8_u64.to_le_bytes());
    assert!(matches!(open(7), Err(TableError::OtherOwner { found: 8, .. })));
    assert_eq!(read_all(&open(8).unwrap()).unwrap().len(), 1);
}

#[test]
fn every_snapshot_shows_its_own_values_while_the_cache_follows_flushes() {
    let folder = tempfile::tempdir().unwrap();
    let table = open(folder.path()).unwrap();
    let number = |view: &dyn View, key: &str| {
        let value = view.get(key.as_bytes()).unwrap().unwrap_or("0".into());
        str::from_utf8(&value).unwrap().parse::<u32>().unwrap()
    };
    std::thread::scope(|scope| {
        let mut before = (table.snapshot(), 0);
        let writer = scope.spawn(|| {
            for round in 1..=300 {
                let mut batch = Batch::new();
                ["a", "b"].into_iter().for_each(|key| batch.put(key, round.to_string()));
                table.write(batch).unwrap();
                if round % 3 > 0 {
                    table.sync().unwrap();
                }
                assert_eq!(number(&table, "a"), round);
            }
        });
        while !writer.is_finished() {
            let now = table.snapshot();
            let seen = number(&*now, "a");
            assert!(seen >= before.1 && number(&*now, "b") == seen);
            assert_eq!(number(&*before.0, "b"), before.1);
            if seen > before.1 + 5 {
                before = (now, seen);
            }
        }
    });
}

/// Values of every size come, change and go while the table merges, with snapshots that outlive them.
#[test]
fn nothing_is_lost_while_values_come_and_go() {
    let folder = tempfile::tempdir().unwrap();
    let mut chance = 88_172_645_463_325_252_u64;
    let mut below = |limit: u64| {
        chance ^= chance << 13;
        chance ^= chance >> 7;
        chance ^= chance << 17;
        chance % limit
    };
    let mut expected = BTreeMap::new();
    for _ in 0..3 {
        let table = open(folder.path()).unwrap();
        let mut snapshots = Vec::new();
        for step in 0..1500 {
            let mut batch = Batch::new();
            for _ in 0..5 {
                let key = Bytes::from(format!("key {:04}", below(400)));
                if below(3) == 0 {
                    batch.delete(key.clone());
                    expected.remove(&key);
                } else {
                    let value = Bytes::from(vec![below(256) as u8; below(4000) as usize]);
                    batch.put(key.clone(), value.clone());
                    expected.insert(key, value);
                }
            }
            table.write(batch).unwrap();
            if step % 300 == 0 {
                snapshots.push((table.snapshot(), expected.clone()));
            }
        }
        snapshots.push((table.snapshot(), expected.clone()));
        for (snapshot, expected) in snapshots {
            assert!(read_all(&*snapshot).unwrap().into_iter().eq(expected));
        }
    }
    let table = open(folder.path()).unwrap();
    assert!(read_all(&table).unwrap().into_iter().eq(expected));
}

/// Bytes of the files in a folder and those within it, except journals.
fn bytes_in(folder: &Path) -> u64 {
    let entries = std::fs::read_dir(folder).unwrap().filter_map(Result::ok);
    let bytes = entries.map(|entry| match entry.file_type() {
        Ok(kind) if kind.is_dir() => bytes_in(&entry.path()),
        _ if entry.path().extension().is_some_and(|extension| extension == "jnl") => 0,
        _ => entry.metadata().map_or(0, |metadata| metadata.len()),
    });
    bytes.sum()
}

#[test]
fn the_space_of_what_was_deleted_comes_back_though_nothing_else_is_written() {
    let folder = tempfile::tempdir().unwrap();
    let table = open(folder.path()).unwrap();
    let keys = || (0..12_000).map(|number| format!("key {number:05}"));
    let mut batch = Batch::new();
    keys().for_each(|key| batch.put(key, vec![7; 2000]));
    table.write(batch).unwrap();
    let mut batch = Batch::new();
    keys().for_each(|key| batch.delete(key));
    let until = Instant::now() + Duration::from_secs(120);
    let wait = |is_done: &dyn Fn(u64) -> bool| {
        while !is_done(bytes_in(folder.path())) {
            assert!(Instant::now() < until, "{} bytes are there", bytes_in(folder.path()));
            std::thread::sleep(Duration::from_millis(100));
        }
    };
    // Values of one byte again and again are stored as a fraction of what they are.
    wait(&|bytes| bytes > 300_000);
    table.write(batch).unwrap();
    wait(&|bytes| bytes < 30_000);
}
