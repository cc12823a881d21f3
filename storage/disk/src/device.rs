//! Turns at a device that holds both the log and bulk data. [`Pacer`] decides, and this waits.

use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{fs, thread};

use onefold_fair::Pacer;
use parking_lot::{Mutex, MutexGuard};

/// A bulk write that has had no turn by then goes without one. Its caller gives up after 5 s, and may have waited
/// for the write before it.
const TURN_WAIT_MAX: Duration = Duration::from_secs(1);

/// Further bulk writes go without a turn, so that half of a disk's threads remain for other work.
const WAITERS_MAX: usize = 32;

/// By their numbers. There is one for each file system that the process has used.
static DEVICES: Mutex<BTreeMap<u64, Arc<Device>>> = Mutex::new(BTreeMap::new());

static PACED_WRITES: AtomicU64 = AtomicU64::new(0);

/// How many bulk writes of this process had to ask for a turn.
pub fn paced_writes() -> u64 {
    PACED_WRITES.load(Ordering::Relaxed)
}

/// What the writers of one file system know of each other.
#[derive(Debug)]
pub struct Device {
    /// What the pacer counts its times from.
    started: Instant,
    pacer: Mutex<Pacer>,
    /// When the last rest ends. Who holds the lock has the turn, also across I/O.
    turn: Mutex<Instant>,
    waiters: AtomicUsize,
}

impl Device {
    /// The one that holds a folder. A folder that cannot be examined shares it with no other. Blocks.
    pub fn of(folder: &Path) -> Arc<Self> {
        let Ok(metadata) = fs::metadata(folder) else { return Self::new() };
        Arc::clone(DEVICES.lock().entry(metadata.dev()).or_insert_with(Self::new))
    }

    fn new() -> Arc<Self> {
        let started = Instant::now();
        Arc::new(Self {
            started,
            pacer: Mutex::default(),
            turn: Mutex::new(started),
            waiters: AtomicUsize::new(0),
        })
    }

    /// Takes in how long a write and its sync took that bulk writes should not delay.
    pub fn observe_urgent(&self, duration: Duration) {
        self.pacer.lock().observe(self.started.elapsed(), duration);
    }

    /// Does a large write and its sync. While urgent writes are delayed, it first blocks for up to a second.
    pub fn write_bulk<T>(&self, write: impl FnOnce() -> T) -> T {
        let is_pacing = self.pacer.lock().is_pacing(self.started.elapsed());
        if !is_pacing {
            return write();
        }
        PACED_WRITES.fetch_add(1, Ordering::Relaxed);
        let Some(mut turn) = self.await_turn() else { return write() };
        let began = Instant::now();
        let outcome = write();
        let rest = self.pacer.lock().rest(self.started.elapsed(), began.elapsed());
        *turn = Instant::now() + rest;
        MutexGuard::unlock_fair(turn);
        outcome
    }

    fn await_turn(&self) -> Option<MutexGuard<'_, Instant>> {
        let deadline = Instant::now() + TURN_WAIT_MAX;
        let may_wait = self.waiters.fetch_add(1, Ordering::Relaxed) < WAITERS_MAX;
        let turn = if may_wait { self.turn.try_lock_until(deadline) } else { None };
        self.waiters.fetch_sub(1, Ordering::Relaxed);
        let turn = turn?;
        thread::sleep(deadline.min(*turn).saturating_duration_since(Instant::now()));
        Some(turn)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn folders_of_one_file_system_share_a_device() {
        let folder = tempfile::tempdir().unwrap();
        let inner = folder.path().join("inner");
        assert!(!Arc::ptr_eq(&Device::of(folder.path()), &Device::of(&inner)));
        fs::create_dir(&inner).unwrap();
        assert!(Arc::ptr_eq(&Device::of(folder.path()), &Device::of(&inner)));
    }

    #[test]
    fn bulk_writes_take_turns_only_under_pressure_and_outlast_one_that_hangs() {
        let device = Device::new();
        assert!(!device.write_bulk(|| device.turn.is_locked()));

        // Delays that lie in the future, so that their pressure lasts for the test.
        let future = Duration::from_secs(3600);
        device.pacer.lock().observe(future, Duration::ZERO);
        device.pacer.lock().observe(2 * future, Duration::from_secs(1));
        assert!(device.write_bulk(|| device.turn.is_locked()));

        let _hanging = device.turn.lock();
        let written = thread::scope(|scope| scope.spawn(|| device.write_bulk(|| 7)).join());
        assert_eq!(written.unwrap(), 7);
    }
}
