//! Wrong clocks, slow disks and failing syncs for the process of one node, and for no other.
//!
//! `interposer.c` is compiled when a run begins, and preloaded into each node. It reads what to do from
//! a file of that node's machine, which [`Controls`] writes.

use std::ffi::OsStr;
use std::fs::File;
use std::os::unix::ffi::OsStrExt;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, ensure};
use parking_lot::Mutex;

use crate::compiler;

const SOURCE: &str = include_str!("interposer.c");

/// The fields of `struct controls`, in its order. Each has eight bytes, except for the last.
#[derive(Clone, Copy)]
enum Field {
    WallAheadSeconds,
    MonotonicAheadSeconds,
    DelayMicros,
    SyncsFail,
    SyncsHeld,
    Loads,
    FailedLogSyncs,
    SlowFolder,
}

impl Field {
    const fn offset(self) -> u64 {
        self as u64 * size_of::<i64>() as u64
    }
}

/// `PATH_MAX` of Linux.
const PATH_BYTES_MAX: u64 = 4096;

/// Compiles the library into a folder, and returns its path.
pub async fn compile(folder: &Path) -> anyhow::Result<PathBuf> {
    let library = folder.join("interposer.so");
    compiler::compile(SOURCE, &library, &["-O2", "-shared", "-fPIC", "-ldl"]).await?;
    Ok(library)
}

#[derive(Default)]
struct Clocks {
    /// By how much all clocks have been moved on for good.
    skipped_seconds: i64,
    /// By how much the wall clock is wrong beyond that.
    error_seconds: i64,
}

/// The clocks and disks of one machine. What is set outlasts the node's process.
pub struct Controls {
    library: PathBuf,
    path: PathBuf,
    file: File,
    clocks: Mutex<Clocks>,
}

impl Controls {
    /// Creates the file, which says that nothing is wrong.
    pub fn create(library: &Path, path: PathBuf) -> anyhow::Result<Self> {
        let file =
            File::create_new(&path).with_context(|| format!("cannot create {}", path.display()))?;
        file.set_len(Field::SlowFolder.offset() + PATH_BYTES_MAX)?;
        Ok(Self { library: library.to_owned(), path, file, clocks: Mutex::default() })
    }

    /// The variables that put a process under these controls.
    pub fn environment(&self) -> [(&str, &OsStr); 2] {
        [
            ("LD_PRELOAD", self.library.as_os_str()),
            ("ONEFOLD_TORTURE_CONTROLS", self.path.as_os_str()),
        ]
    }

    /// Fails unless a process has loaded the library. Faults would silently not happen otherwise.
    pub fn check_loaded(&self) -> anyhow::Result<()> {
        ensure!(
            self.get(Field::Loads)? > 0,
            "the nodes have not loaded {}; give a --node-program that is linked dynamically, and a \
             --data-dir without spaces and colons in which programs may run",
            self.library.display()
        );
        Ok(())
    }

    /// By how much the machine's wall clock is ahead of the true one.
    pub fn wall_ahead_seconds(&self) -> i64 {
        let clocks = self.clocks.lock();
        clocks.skipped_seconds + clocks.error_seconds
    }

    /// Makes the wall clock wrong by so much, or right again with 0.
    pub fn set_clock_error(&self, seconds: i64) -> anyhow::Result<()> {
        self.clocks.lock().error_seconds = seconds;
        self.set(Field::WallAheadSeconds, self.wall_ahead_seconds())
    }

    /// Moves the wall clock and the monotonic clocks on for good.
    pub fn skip(&self, seconds: i64) -> anyhow::Result<()> {
        self.clocks.lock().skipped_seconds += seconds;
        self.set(Field::WallAheadSeconds, self.wall_ahead_seconds())?;
        self.set(Field::MonotonicAheadSeconds, self.clocks.lock().skipped_seconds)
    }

    /// Delays each sync, positioned read and positioned write below a folder. No delay ends that.
    pub fn slow_down(&self, folder: &Path, delay: Duration) -> anyhow::Result<()> {
        let terminated = [folder.as_os_str().as_bytes(), &[0]].concat();
        self.file.write_all_at(&terminated, Field::SlowFolder.offset())?;
        self.set(Field::DelayMicros, delay.as_micros().try_into()?)
    }

    /// Has every sync fail with `EIO`, or none.
    pub fn fail_syncs(&self, do_fail: bool) -> anyhow::Result<()> {
        self.set(Field::SyncsFail, do_fail.into())
    }

    /// Has every sync wait before it begins, or none.
    pub fn hold_syncs(&self, do_hold: bool) -> anyhow::Result<()> {
        self.set(Field::SyncsHeld, do_hold.into())
    }

    /// How many syncs of a log's segments have failed on this machine.
    pub fn failed_log_syncs(&self) -> anyhow::Result<i64> {
        self.get(Field::FailedLogSyncs)
    }

    fn set(&self, field: Field, value: i64) -> anyhow::Result<()> {
        let written = self.file.write_all_at(&value.to_ne_bytes(), field.offset());
        written.with_context(|| format!("cannot write {}", self.path.display()))
    }

    fn get(&self, field: Field) -> anyhow::Result<i64> {
        let mut bytes = [0; size_of::<i64>()];
        let read = self.file.read_exact_at(&mut bytes, field.offset());
        read.with_context(|| format!("cannot read {}", self.path.display()))?;
        Ok(i64::from_ne_bytes(bytes))
    }
}

#[cfg(test)]
mod tests {
    use tokio::process::Command;

    use super::*;

    const DAY_SECONDS: i64 = 24 * 60 * 60;

    async fn controls(folder: &Path) -> Controls {
        Controls::create(&compile(folder).await.unwrap(), folder.join("controls")).unwrap()
    }

    #[tokio::test]
    async fn a_process_sees_the_clock_that_was_set() {
        let folder = tempfile::tempdir().unwrap();
        let controls = controls(folder.path()).await;
        assert!(controls.check_loaded().is_err());
        controls.skip(100 * DAY_SECONDS).unwrap();
        controls.set_clock_error(-500 * DAY_SECONDS).unwrap();

        let mut date = Command::new("date");
        let output = date.arg("+%s").envs(controls.environment()).output().await.unwrap();
        let shown: i64 = String::from_utf8(output.stdout).unwrap().trim().parse().unwrap();
        assert_eq!((jiff::Timestamp::now().as_second() - shown) / DAY_SECONDS, 400);
        controls.check_loaded().unwrap();
    }

    #[tokio::test]
    async fn syncs_fail_while_they_are_told_to_and_those_of_a_log_are_counted() {
        let folder = tempfile::tempdir().unwrap();
        let controls = controls(folder.path()).await;
        std::fs::create_dir(folder.path().join("log")).unwrap();
        let syncs = async |name: &str| {
            let path = folder.path().join(name);
            std::fs::write(&path, "text").unwrap();
            let mut sync = Command::new("sync");
            sync.arg(path).envs(controls.environment()).output().await.unwrap().status.success()
        };
        controls.fail_syncs(true).unwrap();
        assert!(!syncs("log/1.log").await);
        assert!(!syncs("other").await);
        controls.fail_syncs(false).unwrap();
        assert!(syncs("log/1.log").await);
        assert_eq!(controls.failed_log_syncs().unwrap(), 1);
    }
}
