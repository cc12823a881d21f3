//! Real power cuts under fjall, whose own writes and syncs no model sees.
//!
//! A process writes to a table on a loop-mounted ext4. It is stopped at arbitrary moments, and the file
//! behind the loop device is copied: the copy has what reached the disk, and nothing of the page cache.

#![cfg(target_os = "linux")]

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use bytes::Bytes;
use onefold_table::{Batch, FjallTable, KeyRange, Order, Table, TableOptions, View};
use rustix::process::{Pid, Signal, kill_process};

const TEST: &str = "power_cut::a_table_keeps_what_was_synced_through_power_cuts";
/// Makes the test's program the writer, in the folder that it names.
const WRITER: &str = "ONEFOLD_TEST_WRITER";
const CUTS: u64 = 40;
/// Enough for several merges, which move large values.
const FLUSHES_MIN: u64 = 100;
const KEYS: u64 = 64;

/// Each flush overwrites some keys of many and one of few, so that files of values go stale in part.
fn writes(flush: u64) -> [(Bytes, Bytes); 3] {
    let value = |copies| Bytes::from(flush.to_be_bytes().repeat(copies));
    [
        ("flush".into(), value(1)),
        (format!("cold {}", flush % KEYS).into(), value(500)),
        (format!("hot {}", flush % 2).into(), value(500)),
    ]
}

/// Flushes until it is killed. The length of the file `acknowledged` is the number of flushes.
fn write(folder: &Path) {
    let acknowledged = fs::File::options().write(true).open(folder.join("acknowledged")).unwrap();
    let table = FjallTable::open(&folder.join("live/table"), TableOptions::default()).unwrap();
    for flush in 1..u64::MAX {
        let mut batch = Batch::default();
        writes(flush).into_iter().for_each(|(key, value)| batch.put(key, value));
        table.write(batch).unwrap();
        table.sync().unwrap();
        acknowledged.set_len(flush).unwrap();
    }
}

fn run(command: &mut Command) {
    assert!(command.status().unwrap().success(), "{command:?} failed");
}

struct Mount(PathBuf);

impl Mount {
    fn new(image: &Path, at: PathBuf) -> Self {
        fs::create_dir_all(&at).unwrap();
        // The kernel writes nothing by itself while the image is copied.
        let options = "loop,noinit_itable,commit=600";
        run(Command::new("mount").args(["-o", options]).arg(image).arg(&at));
        Self(at)
    }
}

impl Drop for Mount {
    fn drop(&mut self) {
        let _ = Command::new("umount").arg("--lazy").arg(&self.0).status();
    }
}

struct Writer(Child);

impl Writer {
    fn signal(&mut self, signal: Signal) {
        assert!(self.0.try_wait().unwrap().is_none(), "the writer has failed");
        kill_process(Pid::from_child(&self.0), signal).unwrap();
    }

    /// A thread stops only once its system call has ended.
    fn stop(&mut self) {
        self.signal(Signal::STOP);
        let deadline = Instant::now() + Duration::from_secs(120);
        let runs = |task: fs::DirEntry| {
            fs::read_to_string(task.path().join("stat")).is_ok_and(|stat| !stat.contains(") T "))
        };
        while fs::read_dir(format!("/proc/{}/task", self.0.id())).unwrap().flatten().any(runs) {
            assert!(Instant::now() < deadline, "the writer does not stop");
            thread::sleep(Duration::from_millis(1));
        }
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn check(path: &Path, acknowledged: u64) {
    let table = FjallTable::open(path, TableOptions::default()).unwrap();
    let found: BTreeMap<_, _> =
        table.scan(KeyRange::all(), Order::Ascending).map(Result::unwrap).collect();
    let after = |flushes| (1..=flushes).flat_map(writes).collect::<BTreeMap<_, _>>();
    let is_allowed = found == after(acknowledged) || found == after(acknowledged + 1);
    assert!(is_allowed, "after {acknowledged} flushes it is at {:?}", found.get(&b"flush"[..]));
}

#[test]
#[ignore = "needs root, for a loop device"]
fn a_table_keeps_what_was_synced_through_power_cuts() {
    if let Some(folder) = env::var_os(WRITER) {
        return write(Path::new(&folder));
    }
    let folder = tempfile::tempdir().unwrap();
    let [image, copy, acknowledged] =
        ["image", "copy", "acknowledged"].map(|name| folder.path().join(name));
    fs::File::create(&image).unwrap().set_len(128 << 20).unwrap();
    fs::write(&acknowledged, "").unwrap();
    run(Command::new("mkfs.ext4").args(["-q", "-E", "lazy_journal_init=1"]).arg(&image));
    let _live = Mount::new(&image, folder.path().join("live"));
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--ignored", "--exact", TEST, "--nocapture"]).env(WRITER, folder.path());
    let mut writer = Writer(command.stdout(Stdio::null()).spawn().unwrap());
    for cut in 0.. {
        // Any moment will do; these begin within the table's creation.
        thread::sleep(Duration::from_millis(5 + cut * 7 % 100));
        writer.stop();
        let flushes = acknowledged.metadata().unwrap().len();
        run(Command::new("cp").arg("--sparse=always").arg(&image).arg(&copy));
        let after = Mount::new(&copy, folder.path().join("after"));
        check(&after.0.join("table"), flushes);
        drop(after);
        fs::remove_file(&copy).unwrap();
        if cut >= CUTS && flushes >= FLUSHES_MIN {
            break;
        }
        writer.signal(Signal::CONT);
    }
}
