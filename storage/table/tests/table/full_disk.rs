//! Another program fills the disk while the table writes its files.

#![cfg(target_os = "linux")]

use std::fs::{self, File};
use std::io::Write;
use std::path::Path;
use std::process::Command;
use std::thread;
use std::time::Duration;

use bytes::Bytes;
use onefold_table::{Batch, FjallTable, Table, TableOptions, View};

const KEYS: u32 = 4_000;

struct Mount<'a>(&'a Path);

impl Drop for Mount<'_> {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("-l").arg(self.0).status();
    }
}

/// Bytes that do not compress.
fn value(key: u32) -> Bytes {
    let words = (0..1_000).map(|place| (key * 1_000 + place).wrapping_mul(2_654_435_761));
    words.flat_map(u32::to_le_bytes).collect()
}

#[test]
#[ignore = "needs root, for a small file system"]
fn a_flush_whose_room_is_taken_meanwhile_is_repeated() {
    let folder = tempfile::tempdir().unwrap();
    let mut mount = Command::new("mount");
    mount.args(["-t", "tmpfs", "-o", "size=160m", "table"]).arg(folder.path());
    assert!(mount.status().unwrap().success());
    let _mount = Mount(folder.path());
    let path = folder.path().join("table");
    let table = FjallTable::open(&path, TableOptions::default()).unwrap();

    // All but 24 MiB are taken beforehand, so that the rest goes quickly.
    let ballast_path = folder.path().join("ballast");
    let mut ballast = File::create(&ballast_path).unwrap();
    let block = vec![1; 1 << 20];
    while ballast.write_all(&block).is_ok() {}
    let full_bytes = ballast.metadata().unwrap().len();
    ballast.set_len(full_bytes - (24 << 20)).unwrap();
    let mut ballast = File::options().append(true).open(&ballast_path).unwrap();

    let mut batch = Batch::default();
    for key in 0..KEYS {
        batch.put(Bytes::from(key.to_string()), value(key));
    }
    let free_blocks = || rustix::fs::statvfs(folder.path()).unwrap().f_bavail;
    let before = free_blocks();
    thread::scope(|scope| {
        let flush = scope.spawn(|| table.write(batch).and_then(|()| table.sync()));
        while free_blocks() == before && !flush.is_finished() {
            thread::yield_now();
        }
        while ballast.write_all(&block).is_ok() {}
        thread::sleep(Duration::from_millis(500));
        ballast.set_len(0).unwrap();
        flush.join().unwrap().unwrap();
    });
    fs::remove_file(&ballast_path).unwrap();

    drop(table);
    let table = FjallTable::open(&path, TableOptions::default()).unwrap();
    for key in 0..KEYS {
        assert_eq!(table.get(key.to_string().as_bytes()).unwrap(), Some(value(key)));
    }
}
