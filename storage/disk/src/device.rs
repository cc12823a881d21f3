//! Turns at a device that holds both the log and bulk data. [`Pacer`] decides, and this waits.

use std::collections::BTreeMap;
use std::ops::Range;
use std::os::unix::fs::MetadataExt;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};
use std::{fs, io, thread};

use onefold_fair::Pacer;
use parking_lot::{Mutex, MutexGuard};

/// What is left of a bulk write by then goes at once. Its caller gives up after 5 s, and may have waited for the
/// write before it.
const PACING_MAX: Duration = Duration::from_millis(1500);

/// A bulk write that is this old takes no rests, so that a queue shortens before its writes go unsliced.
const RESTING_MAX: Duration = Duration::from_millis(750);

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
    /// The one that holds a file or folder. One that cannot be examined shares it with no other. Blocks.
    pub fn of(path: &Path) -> Arc<Self> {
        let Ok(metadata) = fs::metadata(path) else { return Self::new() };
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

    /// Most bytes that a bulk writer should write between two syncs; `None` for any number.
    pub fn slice_bytes(&self) -> Option<u64> {
        let pacer = self.pacer.lock();
        pacer.is_pacing(self.started.elapsed()).then(|| pacer.slice_bytes())
    }

    /// Has `write` write and sync a range of a file: all at once, or slice after slice for the sake of urgent
    /// writes. That blocks for up to 1.5 s longer.
    ///
    /// # Errors
    /// The first of `write`, which is not called again.
    pub fn write_bulk(
        &self,
        mut range: Range<u64>,
        mut write: impl FnMut(Range<u64>) -> io::Result<()>,
    ) -> io::Result<()> {
        if self.slice_bytes().is_none() {
            return write(range);
        }
        PACED_WRITES.fetch_add(1, Ordering::Relaxed);
        let arrived = Instant::now();
        let Some(mut turn) = self.await_turn() else { return write(range) };
        while !range.is_empty() {
            let rests_until = (arrived + RESTING_MAX).min(*turn);
            thread::sleep(rests_until.saturating_duration_since(Instant::now()));
            let slice_bytes = self.slice_bytes().filter(|_| arrived.elapsed() < PACING_MAX);
            let end = slice_bytes.map_or(range.end, |bytes| range.end.min(range.start + bytes));
            let began = Instant::now();
            write(range.start..end)?;
            let mut pacer = self.pacer.lock();
            pacer.observe_slice(end - range.start, began.elapsed());
            *turn = Instant::now() + pacer.rest(self.started.elapsed(), began.elapsed());
            range.start = end;
        }
        MutexGuard::unlock_fair(turn);
        Ok(())
    }

    fn await_turn(&self) -> Option<MutexGuard<'_, Instant>> {
        let may_wait = self.waiters.fetch_add(1, Ordering::Relaxed) < WAITERS_MAX;
        let turn = if may_wait { self.turn.try_lock_for(PACING_MAX) } else { None };
        self.waiters.fetch_sub(1, Ordering::Relaxed);
        turn
    }

    /// One that paces for the next hour, for tests of its writers.
    #[doc(hidden)]
    pub fn pacing() -> Arc<Self> {
        let device = Self::new();
        // Delays that lie in the future are not forgotten before it.
        let future = Duration::from_secs(3600);
        device.pacer.lock().observe(future, Duration::ZERO);
        device.pacer.lock().observe(2 * future, Duration::from_secs(1));
        device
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

    const WHOLE: Range<u64> = 100..1 << 20;

    fn slices(device: &Device) -> Vec<Range<u64>> {
        let mut slices = Vec::new();
        let write = |slice| {
            slices.push(slice);
            Ok(())
        };
        device.write_bulk(WHOLE, write).unwrap();
        slices
    }

    #[test]
    fn bulk_writes_are_sliced_only_under_pressure_and_outlast_one_that_hangs() {
        assert_eq!(slices(&Device::new()), [WHOLE]);

        let device = Device::pacing();
        let paced = slices(&device);
        assert!(paced.len() > 1);
        assert!(paced.into_iter().flatten().eq(WHOLE));

        let _hanging = device.turn.lock();
        assert_eq!(slices(&device), [WHOLE]);
    }

    #[test]
    fn nothing_is_written_after_a_slice_has_failed() {
        let mut calls = 0;
        let fail = |_| {
            calls += 1;
            Err(io::ErrorKind::Other.into())
        };
        assert!(Device::pacing().write_bulk(WHOLE, fail).is_err());
        assert_eq!(calls, 1);
    }
}
