//! When a disk counts as hanging, and when one that was lost is tried again. Time is counted in ticks, about
//! one a second: a process that stood still must not blame its disks.

use alloc::collections::BTreeMap;

/// The longest pause of a disk that is lost again and again.
const PAUSE_TICKS_MAX: u64 = 64;

/// Earlier losses are forgotten after so long without one.
const FORGET_TICKS: u64 = 600;

/// Watches the operations of one disk. Each counts by itself: reads from the cache go on while writes hang.
#[derive(Debug, Default)]
pub struct Watchdog {
    now: u64,
    begun: u64,
    /// When each operation that runs last made progress.
    running: BTreeMap<u64, u64>,
    lost_at: u64,
    pause: u64,
}

impl Watchdog {
    /// A disk hangs when an operation has made no progress for so many ticks.
    pub const HANG_TICKS: u64 = 20;

    /// An operation begins; returns its number.
    pub fn begin(&mut self) -> u64 {
        self.begun += 1;
        self.progress(self.begun);
        self.begun
    }

    /// A long operation has done a part of its work.
    pub fn progress(&mut self, operation: u64) {
        self.running.insert(operation, self.now);
    }

    /// An operation has ended.
    pub fn end(&mut self, operation: u64) {
        self.running.remove(&operation);
    }

    /// A tick has passed; says whether the disk hangs.
    pub fn tick(&mut self) -> bool {
        self.now += 1;
        self.running.values().any(|since| self.now - since >= Self::HANG_TICKS)
    }

    /// The disk is taken out of service; returns the ticks for which it stays so at least. Each return
    /// costs a reading of all its headers, and a round of reports.
    pub fn lost(&mut self) -> u64 {
        let before = if self.now - self.lost_at < FORGET_TICKS { self.pause } else { 0 };
        (self.lost_at, self.pause) = (self.now, (2 * before).clamp(1, PAUSE_TICKS_MAX));
        self.pause
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_operation_without_progress_is_a_hang_whatever_the_others_do() {
        let mut watchdog = Watchdog::default();
        let (stuck, long) = (watchdog.begin(), watchdog.begin());
        for tick in 1..=Watchdog::HANG_TICKS {
            watchdog.progress(long);
            assert_eq!(watchdog.tick(), tick == Watchdog::HANG_TICKS);
        }
        watchdog.end(stuck);
        assert!(!watchdog.tick());
    }

    #[test]
    fn a_disk_that_flaps_stays_out_for_longer_each_time() {
        let mut watchdog = Watchdog::default();
        assert_eq!([(); 8].map(|()| watchdog.lost()), [1, 2, 4, 8, 16, 32, 64, 64]);
        assert!((0..FORGET_TICKS).all(|_| !watchdog.tick()));
        assert_eq!(watchdog.lost(), 1);
    }
}
